"""Text from histories, logs and errors cannot control the terminal."""

from __future__ import annotations

import ast
import json
from pathlib import Path

import pytest
from rich.progress import Progress, TextColumn
from rich.table import Table
from rich.text import Text

from hearsay import cli
from hearsay.cli.output.printing import print_error, print_headline, print_json
from hearsay.cli.output.terminal import Terminal

NASTY = "a\x1b]0;owned\x07\x1b[2Jb\rc\x9b31md\u202ee\x00\u2028[/red]:bomb:"
SHOWN = r"a\x1b]0;owned\x07\x1b[2Jb\rc\x9b31md\u202ee\x00\u2028[/red]:bomb:"
SHOWN_BY_RICH = SHOWN.replace(r"\x07", "").replace(r"\r", "")


def test_control_characters_and_markup_are_shown_and_not_obeyed(
    capsys: pytest.CaptureFixture[str],
) -> None:
    console = Terminal()
    table = Table("x")
    table.add_row(NASTY)
    table.add_row(Text(NASTY))
    for printed in (NASTY, Text(NASTY), table):
        console.print(printed)
    with Progress(TextColumn("{task.description}", markup=False), console=console) as progress:
        progress.add_task(NASTY)
    print_error(NASTY)
    out, err = capsys.readouterr()
    assert out.replace("\n", "").isprintable()
    assert out.count("owned") == 5
    assert SHOWN_BY_RICH in out
    assert err == SHOWN + "\n"


def test_a_pipe_gets_whole_lines_unless_a_width_is_set(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    long = "word " * 300 + "end"
    Terminal().print(long)
    assert capsys.readouterr().out == long + "\n"
    monkeypatch.setenv("COLUMNS", "30")
    Terminal().print(long)
    print_error(long)
    print_json(long)
    out, err = capsys.readouterr()
    assert max(map(len, err.splitlines())) <= 30
    assert err.split() == long.split()
    assert out == f"{err}{json.dumps(long)}\n"


@pytest.mark.parametrize(
    ("width", "expected"),
    [
        (60, "op  call        answer\n7   read k1 k2  unknown, as the connection to n2 broke\n"),
        (
            44,
            "op  call        answer\n7   read k1 k2  unknown, as the connection\n"
            "                to n2 broke\n",
        ),
        (
            30,
            "op  call        answer\n7   read k1 k2\n  answer: unknown, as the\n"
            "    connection to n2 broke\n",
        ),
    ],
)
def test_a_table_loses_nothing_in_a_narrow_terminal(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, width: int, expected: str
) -> None:
    monkeypatch.setenv("COLUMNS", str(width))
    table = Table("op", "call", "answer")
    table.add_row("7", "read k1 k2", "unknown, as the connection to n2 broke")
    Terminal().print(table)
    assert capsys.readouterr().out == expected


@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({}, SHOWN),
        ({"FORCE_COLOR": "1"}, f"\x1b[31m\x1b[1m{SHOWN}\x1b[0m"),
        ({"FORCE_COLOR": "1", "NO_COLOR": "1"}, f"\x1b[1m{SHOWN}\x1b[0m"),
        ({"FORCE_COLOR": "1", "TERM": "dumb"}, SHOWN),
    ],
)
def test_a_headline_has_a_colour_only_where_that_is_wanted(
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
    variables: dict[str, str],
    expected: str,
) -> None:
    for name, value in {"TERM": "xterm", **variables}.items():
        monkeypatch.setenv(name, value)
    print_headline(NASTY, "red")
    assert capsys.readouterr().out == f"{expected}\n"


def test_json_keeps_its_meaning(capsys: pytest.CaptureFixture[str]) -> None:
    value = {"text": NASTY, "other": "é \x9b\u2028\ud800"}
    print_json(value)
    out = capsys.readouterr().out
    assert out.replace("\n", "").isprintable()
    assert json.loads(out) == value


def test_every_command_prints_through_the_terminal() -> None:
    # A plain rich Console would interpret the markup that it prints.
    for path in Path(cli.__file__ or "").parent.rglob("*.py"):
        made = {
            node.func.id
            for node in ast.walk(ast.parse(path.read_text()))
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Name)
        }
        assert "Console" not in made, path
