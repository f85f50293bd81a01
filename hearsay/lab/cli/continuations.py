"""``hearsay replay --until``: try many continuations of a simulated run, and count failures."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.operating_system import cores
from hearsay.checker.anomalies import name_of_kind
from hearsay.checker.verdict import Invalid, Verdict
from hearsay.cli.signals import interrupted_once
from hearsay.cli.terminal import Terminal
from hearsay.histories.journal import read_journal
from hearsay.lab.cli.simulate import CHECK_SECONDS
from hearsay.lab.simulated.run import Plan, branch, read_plan, simulate
from hearsay.lab.simulated.store import run_and_judge_simulated
from hearsay.runs.limits import check_number, read_duration, seeds_of
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.verdict_file import of_verdict
from hearsay.runs.workers import spread

SEEDS: Final = "0..99"
"""The default of ``--then``: the seeds of the continuations ("futures") to try."""


def try_futures(
    run: RunDirectory,
    store: Path,
    arguments: tuple[str, ...],
    *,
    until: str | None,
    then: str | None,
    jobs: int,
) -> ExitCode:
    """Replay a simulated run up to ``until``, then continue and judge it once per seed.

    Return the worst exit code of all futures.
    """
    if until is None:
        raise BadOption(
            "--then", "needs --until SECONDS, to say how much of the run to replay first"
        )
    console = Terminal()
    check_number("until", until_s := read_duration("until", until))
    plan = _plan(run, until_s, console)
    try:
        seeds = seeds_of(SEEDS if then is None else then)
    except BadInput as error:
        raise BadOption("--then", str(error)) from error
    command = ("hearsay", "replay", str(run.path), "--until", str(until_s), "--then")

    def judge(seed: int) -> _Future:
        simulated = simulate(branch(plan, round(until_s * 1e9), seed))
        again = shlex.join((*command, str(seed)))
        judged = run_and_judge_simulated(
            RunStore(store), simulated, again, check_seconds=CHECK_SECONDS, arguments=arguments
        )
        said = f"seed {seed}: {judged.sentence}\n  run     {judged.path}\n  repeat  {again}"
        return _Future(of_verdict(judged.overall), _finding(judged.overall), said)

    futures: list[_Future] = []
    with interrupted_once(), suppress(KeyboardInterrupt):
        for _, future in spread(judge, seeds, min(jobs or cores(), len(seeds))):
            futures.append(future)
            if future.code is not ExitCode.VALID:
                console.print(future.said)
    console.print(_summary(until_s, futures), style="bold")
    codes = [future.code for future in futures]
    if len(futures) < len(seeds):
        console.print("interrupted", style="yellow")
        codes.append(ExitCode.INCONCLUSIVE)
    return worst(codes)


class _Future(NamedTuple):
    """The result of one seed; ``finding`` is the rule that its first violation breaks, or ""."""

    code: ExitCode
    finding: str
    said: str


def _plan(run: RunDirectory, until_s: float, console: Terminal) -> Plan:
    """Return the plan of ``run``; warn if simulating it no longer reproduces the journal.

    Raises:
        BadInput: The run is not simulated, or it ends before ``until_s`` seconds.
    """
    if not run.read_record().is_simulated:
        raise BadOption(
            "--until",
            f"{run.path} is a live run; only deterministic runs stop at a given time, and only"
            " simulated runs can branch into futures;"
            f" to make a similar simulated run: {run.command('replay', '--simulated')}",
        )
    plan = read_plan(run)
    again = simulate(plan)
    if round(until_s * 1e9) >= again.time:
        raise BadOption(
            "--until", f"{run.path} ends after {again.time / 1e9:.3f} s; choose an earlier time"
        )
    if read_journal(run.journal).events != tuple(again.events):
        console.print(
            f"{run.path.name} no longer replays exactly: the code has changed since it was made.",
            style="yellow",
        )
    return plan


def _finding(verdict: Verdict) -> str:
    if not isinstance(verdict, Invalid):
        return ""
    return name_of_kind(verdict.anomalies[0].kind)


def _summary(until_s: float, futures: Sequence[_Future]) -> str:
    """Return how many futures failed, and in which ways."""
    found = Counter(future.finding for future in futures if future.finding)
    undecided = sum(future.code is not ExitCode.VALID for future in futures) - found.total()
    findings = ", ".join(f"{label} {count:,}" for label, count in found.most_common())
    return (
        f"{found.total():,} of {len(futures):,} futures that branch off at {until_s:g} s fail"
        + (f": {findings}" if findings else "")
        + (f"; {undecided:,} are inconclusive" if undecided else "")
    )
