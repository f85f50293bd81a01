"""A printed command, pasted into a shell, has exactly the arguments that were meant."""

from __future__ import annotations

import os
import subprocess

import pytest

from hearsay.base.shell_words import join_words
from hearsay.cli.output.printing import fit_text
from hearsay.options.options import RunOptions
from tests.processes import TIMEOUT_S

SETTINGS = {
    "tab": "a\tb",
    "lines": "one\r\ntwo\n",
    "blanks": "  a   b, c. (d) --e ",
    "quotes": 'it\'s "$HOME" `x` \\n !',
    "both": 'it\'s\t "a  b" \\n \\',
    "hidden": "\x1b1\x9b\u202e\u2028",
    "script": "ключ\xa0値\u3000",
    "bytes": os.fsdecode(b"\xff"),
}


def argv_of(printed: str) -> list[str]:
    """Return the arguments with which bash would call Hearsay."""
    script = f"hearsay() {{ printf '%s\\0' \"$@\"; }}\n{printed}"
    done = subprocess.run(
        ["/bin/bash", "-c", script], capture_output=True, timeout=TIMEOUT_S, check=True
    )
    return os.fsdecode(done.stdout).split("\0")[:-1]


@pytest.mark.parametrize("width", [20, 50, 80, 10_000])
def test_a_printed_command_repeats_each_setting_exactly(width: int) -> None:
    command = RunOptions(seed=1, settings=SETTINGS).command()
    argv = argv_of(fit_text(f"repeat  {command}", width).removeprefix("repeat"))
    assert [word for word in argv if "=" in word] == [
        f"{name}={value}" for name, value in SETTINGS.items()
    ]


def test_an_ordinary_command_is_written_as_for_any_shell() -> None:
    assert join_words(["check", "my file", "", "a\tb"]) == "check 'my file' '' $'a\\tb'"


def test_a_quoted_value_in_a_hint_is_not_broken() -> None:
    assert "--initial '\"a  b c\"'," in fit_text("Perhaps add --initial '\"a  b c\"', or not.", 26)
