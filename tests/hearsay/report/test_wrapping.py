"""Lines break between words, hang under their beginning, and stay fit to paste."""

from __future__ import annotations

import shlex

import pytest

from hearsay.report.wrapping import wrap

WORDS = "a read returns the value of the latest write that ended before it began"
COMMAND = "hearsay run --system 'my own system.py' --faults kill,pause --quiet --store ../runs"


@pytest.mark.parametrize(
    ("start", "hang"), [("", 2), ("    ", 6), ("metrics  ", 9), ("   3.5 s  n0  ", 14)]
)
def test_rows_hang_under_the_beginning_of_their_line(start: str, hang: int) -> None:
    first, *rest = rows = wrap(start + WORDS, 40)
    assert first.startswith(start + "a read")
    assert {len(row) - len(row.lstrip()) for row in rest} == {hang}
    assert max(map(len, rows)) <= 40
    assert " ".join(rows).split() == (start + WORDS).split()
    assert wrap(start + WORDS, 100) == [start + WORDS]


def test_wide_characters_take_two_columns() -> None:
    assert wrap("読む 読む 読む", 10) == ["読む 読む", "  読む"]


@pytest.mark.parametrize("path", ["/home/me/runs/a-b/1", "/home/my own runs/a/1", "my runs/a/1"])
def test_a_path_is_never_broken(path: str) -> None:
    for width in range(16, 40):
        assert any(path in row for row in wrap(f"report  {path}", width)), width
        if path.startswith("/"):
            assert any(path in row for row in wrap(f"n0 died; see {path}, or try again", width))


@pytest.mark.parametrize("label", ["", "repeat  ", "One run shows little; to try many: ", "... | "])
def test_a_broken_command_means_the_same_to_a_shell(label: str) -> None:
    for width in range(40, 130):
        rows = wrap(label + COMMAND, width)
        pasted = "\n".join(rows)[len(label) - 1 if label else 0 :].strip().replace("\\\n", "")
        assert "\n" not in pasted
        assert shlex.split(pasted) == shlex.split(COMMAND)
        assert max(map(len, rows)) <= width
        assert any("--faults kill,pause" in row for row in rows)


def test_prose_around_a_command_gets_no_backslash() -> None:
    line = (
        f"hearsay: not checked; to judge it: hearsay check latest; {WORDS}, see 'hearsay docs ci'"
    )
    for width in range(30, 100):
        text = "\n".join(wrap(line, width))
        assert "\\" not in text
        assert "hearsay check latest" in text
        assert "'hearsay docs ci'" in text
