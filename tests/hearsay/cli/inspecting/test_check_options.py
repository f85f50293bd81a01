"""Every option of ``hearsay check`` has an effect, or is refused: none is silently ignored."""

from __future__ import annotations

from pathlib import Path

import pytest
from typer.main import get_command

from hearsay.base.errors import BadInput, ExitCode
from hearsay.cli.main import app

FOR_FILES = {
    "--model": "register",
    "--initial": "1",
    "--format": "notation",
    "--staleness-max": "0",
    "--jobs": "1",
    "--workload": "bank",
    "--option": "funds=given",
    "--rename": "read=write",
    "--time-unit": "ms",
    "--consistency-model": "serializable",
    "--sequential-keys": None,
    "--linearizable-keys": None,
    "--draw": "pictures",
}
"""The options of ``hearsay check`` that apply to history files, and are an error for a stored run.

Each has a sample value, or ``None`` for a flag. Some samples are the option's default, to test that
giving the option is an error even then.
"""

COMMANDS = get_command(app)
HISTORY = "0: txn { read a; read b } -> 7 | 3 [0, 1]\n0: txn { read a; read b } -> 4 | 6 [2, 3]\n"


def check(*arguments: str) -> object:
    """Run ``hearsay check`` and return its exit code; errors such as ``BadInput`` propagate."""
    return COMMANDS.main(["check", *arguments], standalone_mode=False)


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        (("--consistency-model", "linearizable"), "has its own condition"),
        (("--staleness-max", "0"), "needs --consistency-model bounded-staleness"),
        (("--jobs", "0"), "--jobs: 0 is too small; it must be at least 1"),
        (("--option", "accounts=3"), "--option accounts: it tells the clients"),
        (("--rename", "raed=read"), "--rename: "),
        (("--sequential-keys",), "needs a workload of general transactions"),
        (("--draw", "pictures"), "--draw works only for transactions"),
    ],
)
def test_an_option_that_changes_nothing_is_refused(
    typed: tuple[str, ...], problem: str, tmp_path: Path
) -> None:
    path = tmp_path / "bank.txt"
    path.write_text(HISTORY)
    assert check(str(path), "--workload", "bank") == ExitCode.VALID
    with pytest.raises(BadInput, match=problem):
        check(str(path), "--workload", "bank", *typed)
