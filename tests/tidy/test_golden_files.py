"""Tests of ``GoldenFiles``: a failed comparison prints the command that rewrites the file."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.golden_files import GoldenFiles


def test_a_difference_is_shown_with_the_command_that_rewrites_the_file(tmp_path: Path) -> None:
    path = tmp_path / "story.txt"
    path.write_text("once\nupon a time\n")
    with pytest.raises(pytest.fail.Exception) as failed:
        GoldenFiles(rewrites=False, test="tests/test_story.py").check(path, "once\nupon a day\n")
    assert "-upon a time\n+upon a day\n" in str(failed.value)
    assert "pytest --rewrite tests/test_story.py\n" in str(failed.value)


def test_rewriting_stores_the_text_and_then_nothing_differs(tmp_path: Path) -> None:
    path = tmp_path / "new.txt"
    GoldenFiles(rewrites=True, test="").check(path, "once\n")
    GoldenFiles(rewrites=False, test="").check(path, "once\n")
    assert path.read_text() == "once\n"
