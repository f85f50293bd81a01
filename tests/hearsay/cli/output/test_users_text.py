"""Keys, values, errors and names of nodes are readable in all output, and control no terminal."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

import pytest

from hearsay import check
from tests.commands import command
from tests.processes import TIMEOUT_S

STALE = """\
0 at né\x1b[2J: write "ключ\\u001b[2J" "раз\\u009b\\ud800" [1 s, 2 s]
0: write "ключ\\u001b[2J" "два\\u202e" [3 s, 4 s]
2: write "ключ\\u001b[2J" 3: unknown (сбой\x1b]0;title\x07) [3 s, ?]
1 at né\x1b[2J: read "ключ\\u001b[2J" -> "раз\\u009b\\ud800" [5 s, 6 s]
"""


def output_of(arguments: str, folder: Path, **variables: str) -> str:
    (folder / "stale.txt").write_text(STALE, encoding="utf-8")
    done = subprocess.run(
        command(*arguments.split(), "stale.txt"),
        cwd=folder,
        env=os.environ | variables,
        capture_output=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert done.returncode == (1 if arguments.startswith("check") else 0), done
    return done.stdout.decode()


def assert_readable(text: str) -> None:
    assert "ключ" in text
    assert "\\u043a" not in text
    assert text.replace("\r\n", "").replace("\n", "").isprintable()


def test_a_result_prints_readably_in_python(tmp_path: Path) -> None:
    (tmp_path / "stale.txt").write_text(STALE, encoding="utf-8")
    assert_readable(str(check(tmp_path / "stale.txt")))


@pytest.mark.deep
@pytest.mark.parametrize(
    "arguments",
    [
        "check --verbose --report",
        "check --json",
        "log",
        "log --json",
        "export --to csv --out -",
        "export --to perfetto --out -",
    ],
)
def test_a_command_prints_readably_even_in_the_c_locale(arguments: str, tmp_path: Path) -> None:
    assert_readable(output_of(arguments, tmp_path, LC_ALL="C"))


@pytest.mark.deep
def test_an_output_that_takes_only_ascii_loses_nothing(tmp_path: Path) -> None:
    assert "\\u043a" in output_of("check", tmp_path, PYTHONIOENCODING="ascii")

    lines = output_of("log --json", tmp_path, PYTHONIOENCODING="ascii").splitlines()
    assert json.loads(lines[0])["node"] == "né\x1b[2J"

    assert_readable(output_of("export --to csv --out -", tmp_path, PYTHONIOENCODING="ascii"))
