"""A user's own test programs are the workload; their exit codes and assertions decide."""

from __future__ import annotations

import asyncio
import json
import shlex
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Call, Indeterminate, Node, Outcome, Programs, System
from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.units import SECOND, Nanos
from hearsay.checker.by_workload.programs import ProgramsChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.program_runs import ProgramResult, RunFinalProgram, RunProgram
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.system_under_test.programs.program_pool import ProgramError
from tests.commands import hearsay_here
from tests.ops import op_of
from tests.processes import ROOT, TIMEOUT_S, eventually, wait_until_dead

RUN, FINAL = RunProgram("a", 7), RunFinalProgram(8)
TIMED_OUT = Indeterminate("no answer in 10 s")


def ended(exit_status: int = 0, held: int = 1) -> Outcome:
    context = ("output: oops",) if exit_status else ()
    return ProgramResult(
        exit_status=exit_status, assertions_held=held, context=context
    ).as_outcome()


def verdict_of(*runs: tuple[Call, Outcome]) -> Verdict:
    ops = (
        Op(
            index=index,
            process=ProcessId(index),
            call=call,
            outcome=outcome,
            invoked=Nanos(index * SECOND),
            completed=FOREVER if outcome is TIMED_OUT else Nanos(index * SECOND + 1),
        )
        for index, (call, outcome) in enumerate(runs)
    )
    return ProgramsChecker(has_final=True).check(History.of(ops), Budget())


def test_valid_verdict_counts_the_assertions_and_tolerates_a_program_that_timed_out() -> None:
    verdict = verdict_of((RUN, ended(held=2)), (RUN, TIMED_OUT), (FINAL, ended()))
    assert isinstance(verdict, Valid)
    assert verdict.holds == "3 assertions held in 2 runs of your test programs"
    assert verdict.observed.left_out == (("runs without a result", 1),)


@pytest.mark.parametrize(("status", "end"), [(1, "exit code 1"), (-11, "signal 11")])
def test_failed_program_is_invalid_and_its_output_is_shown(status: int, end: str) -> None:
    verdict = verdict_of((RUN, ended(status)), (FINAL, ended()))
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].symptom.endswith(end)
    assert verdict.anomalies[0].details == ("output: oops",)


@pytest.mark.parametrize(
    ("runs", "cause"),
    [
        ([(RUN, ended(held=0)), (FINAL, ended(held=0))], Cause.NOTHING_TO_CHECK),
        ([(RUN, TIMED_OUT), (FINAL, ended())], Cause.NOTHING_TO_CHECK),
        ([(RUN, ended()), (FINAL, TIMED_OUT)], Cause.NOT_SERVING),
        ([(RUN, TIMED_OUT), (FINAL, TIMED_OUT)], Cause.NOT_SERVING),
        ([(RUN, ended())], Cause.INTERRUPTED),
    ],
)
def test_run_that_left_something_unchecked_is_inconclusive(
    runs: list[tuple[Call, Outcome]], cause: Cause
) -> None:
    verdict = verdict_of(*runs)
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is cause


def test_no_final_program_need_run_if_the_system_has_none() -> None:
    history = History.of([op_of(0, 0, RUN, ended(), (0, 1))])
    assert isinstance(ProgramsChecker(has_final=False).check(history, Budget()), Valid)


def asserting(*, condition: bool) -> str:
    """Return a shell command that reports an assertion."""
    fields = {"assert_type": "always", "display_type": "Always", "hit": True, "must_hit": True}
    line = json.dumps({"antithesis_assert": {**fields, "message": "m", "condition": condition}})
    return f'echo {shlex.quote(line)} >> "$ANTITHESIS_SDK_LOCAL_OUTPUT"'


def node_in(directory: Path) -> Node:
    return Node(name="n0", ports={"a": 1}, directory=directory / "n0", system_directory=directory)


def outcome_of(command: Any, directory: Path, call: Call = RUN) -> Outcome:
    node = node_in(directory)
    client = Programs({"a": command}, final=command).connect_client(node, [node, node])
    return asyncio.run(client.call(call))


def test_program_gets_a_seed_and_addresses_and_its_failure_keeps_its_output(tmp_path: Path) -> None:
    script = f"{asserting(condition=True)}; echo $HEARSAY_SEED $HEARSAY_ADDRESSES $0 >&2; exit 3"
    outcome = outcome_of(lambda node, _: ["sh", "-c", script, node.name], tmp_path)
    assert isinstance(outcome, hearsay.Ok)
    result = ProgramResult.from_outcome(outcome)
    assert (result.exit_status, result.assertions_held) == (3, 0)
    assert result.context[0].startswith("command: HEARSAY_SEED=7 sh -c")
    assert result.context[1:] == ("output: 7 127.0.0.1:1,127.0.0.1:1 n0",)


@pytest.mark.parametrize(("call", "is_tolerated"), [(RUN, True), (FINAL, False)])
def test_only_a_repeated_program_may_find_the_system_unavailable(
    call: Call, is_tolerated: bool, tmp_path: Path
) -> None:
    outcome = outcome_of(["sh", "-c", "exit 75"], tmp_path, call)
    assert isinstance(outcome, Indeterminate) is is_tolerated


@pytest.mark.parametrize(
    "command",
    [["./missing"], [sys.executable, "missing.py"], ["sh", "-c", "missing"], lambda *_: "missing"],
)
def test_program_that_cannot_be_started_is_the_users_error(command: Any, tmp_path: Path) -> None:
    with pytest.raises(ProgramError, match="missing"):
        outcome_of(command, tmp_path)


@pytest.mark.parametrize("status", [0, 75])
def test_last_assertion_needs_no_newline_but_must_be_well_formed(
    status: int, tmp_path: Path
) -> None:
    node = node_in(tmp_path)
    script = asserting(condition=False).replace("echo", "printf %s") + f"; exit {status}"
    asyncio.run(Programs({"a": ["sh", "-c", script]}).connect_client(node, [node]).call(RUN))
    assert len(node.assertions.new_violations()) == 1
    with pytest.raises(ProgramError, match="malformed assertion"):
        outcome_of(["sh", "-c", script.replace("false", "0")], tmp_path)


def test_hanging_program_is_killed_with_its_daemon_and_its_violation_counts(tmp_path: Path) -> None:
    script = f"{asserting(condition=False)}; echo stuck; setsid sleep 999 & echo $! > pid; wait"
    node, pid = node_in(tmp_path), tmp_path / "pid"

    async def main() -> None:
        client = Programs({"a": ["sh", "-c", script]}).connect_client(node, [node])
        call = asyncio.create_task(client.call(RUN))
        await asyncio.to_thread(eventually, lambda: pid.exists() and bool(pid.read_text()))
        assert not node.assertions.new_violations(), "the output is not complete yet"
        call.cancel()
        await asyncio.wait_for(client.close(), TIMEOUT_S)

    asyncio.run(main())
    wait_until_dead(int(pid.read_text()))
    ((_, violation),) = node.assertions.new_violations()
    assert violation.context[1:] == ("output: stuck",)


@pytest.mark.parametrize(
    ("make", "problem"),
    [
        (lambda: Programs([["./a"]]), "needs a dict"),  # type: ignore[arg-type]
        (lambda: Programs({}), "needs a dict"),
        (lambda: Programs({"a": "./a -v"}), "not a list of strings"),
        (lambda: Programs({"a": ["./a"]}, final=[]), "not a list of strings"),
        (lambda: Programs({"a": ["./a"]}, timeout_s=0), "not a positive number"),
    ],
)
def test_wrong_declaration_is_refused(make: Callable[[], Programs], problem: str) -> None:
    with pytest.raises((TypeError, ValueError), match=problem):
        make()


# The file "final" is there only once the final program has begun, so it must be the last to run.
REPEATED = f'{asserting(condition=True)}; test ! -e "$HEARSAY_DIRECTORY/final"'


class WithoutClient(System):
    final_holds: bool = True

    @property
    def workloads(self) -> Sequence[Programs]:  # type: ignore[override]
        final = f'{asserting(condition=self.final_holds)}; mkdir "$HEARSAY_DIRECTORY/final"'
        return (Programs({"a": ["sh", "-c", REPEATED]}, final=["sh", "-c", final]),)

    def command(self, node: Node) -> list[str]:
        server = str(ROOT / "examples/server.py")
        return [sys.executable, "-S", server, str(node.port()), str(node.directory)]


def test_other_workloads_need_a_client(tmp_path: Path) -> None:
    class Bare(System):
        command = WithoutClient.command

    with pytest.raises(BadInput, match=r"needs a method connect\(\) .* workload register"):
        hearsay.run(Bare(), store=tmp_path)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("holds", "code", "text"),
    [("yes", ExitCode.VALID, "assertions held"), ("no", ExitCode.INVALID, "command: HEARSAY_SEED")],
)
def test_final_program_runs_once_and_last_and_the_stored_run_has_the_same_verdict(
    holds: str, code: ExitCode, text: str, tmp_path: Path
) -> None:
    options = ("--nodes", "2", "--concurrency", "1", "--faults", "none", "--time", "0.3")
    system = (f"{__name__}:WithoutClient", "--set", f"final_holds={holds}")
    for command in (("run", "--system", *system, *options), ("check", "latest")):
        done = hearsay_here(*command, "--store", tmp_path)
        assert done.returncode == code, done.stdout + done.stderr
        assert text in " ".join(done.stdout.split())
