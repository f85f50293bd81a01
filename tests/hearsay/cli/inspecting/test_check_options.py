"""Every option of ``hearsay check`` has an effect, or is refused: none is silently ignored."""

from __future__ import annotations

from pathlib import Path

import pytest
from typer.main import get_command

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.cli.main import create_app
from tests.hearsay.stored import store_run, without_audits

COMMANDS = get_command(create_app())
HISTORY = "0: txn { read a; read b } -> 7 | 3 [0, 1]\n0: txn { read a; read b } -> 4 | 6 [2, 3]\n"


def check(*arguments: str) -> object:
    """Run ``hearsay check`` and return its exit code; errors such as ``BadInput`` propagate."""
    return COMMANDS.main(["check", *arguments], standalone_mode=False)


@pytest.mark.parametrize(
    ("typed", "problem"),
    [
        (("--consistency-model", "linearizable"), "its own consistency rule"),
        (("--staleness-max", "0"), "needs --consistency-model bounded-staleness"),
        (("--jobs", "0"), "--jobs: 0 is too small; it must be at least 1"),
        (("--option", "accounts=3"), "--option accounts only affects"),
        (("--rename", "raed=read"), "--rename: "),
        (("--rename", "read"), "does not have the form NAME=NAME"),
        (("--sequential-keys",), "needs a workload of read-write transactions"),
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


@pytest.mark.deep
@pytest.mark.parametrize(
    ("bug", "faults", "code"),
    [("stale-read", ("partition",), ExitCode.VALID), ("forgets-vote", ("kill",), ExitCode.INVALID)],
)
def test_a_weaker_model_tolerates_the_answers_of_a_run_but_not_its_nodes(
    tmp_path: Path, bug: str, faults: tuple[str, ...], code: ExitCode
) -> None:
    given = {"workload": "register", "nodes": 3, "bug": bug, "faults": faults, "time_s": 8.0}
    run = store_run(tmp_path, without_audits(simulate(sample_plan(0, given))))
    assert check(str(run.path)) == ExitCode.INVALID
    stored = run.verdict.read_bytes()
    weaker = ("--consistency-model", "bounded-staleness", "--staleness-max", "60")
    assert check("latest", "--store", str(tmp_path), *weaker) == code
    assert run.verdict.read_bytes() == stored
