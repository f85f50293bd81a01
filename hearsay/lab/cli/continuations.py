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
from hearsay.base.operating_system import cpu_count
from hearsay.checker.anomalies import name_of_kind
from hearsay.checker.verdict import Invalid, Verdict
from hearsay.cli.signals import interrupted_once
from hearsay.cli.terminal import Terminal
from hearsay.histories.journal import read_journal
from hearsay.lab.cli.simulate import CHECK_SECONDS
from hearsay.lab.simulated.plan import Plan, branch, read_plan
from hearsay.lab.simulated.run import simulate
from hearsay.lab.simulated.store import analyze_simulated
from hearsay.runs.limits import check_number, parse_seeds, read_duration
from hearsay.runs.pool import imap_unordered
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.verdict_file import exit_code_of

DEFAULT_SEEDS: Final = "0..99"
"""The default of ``--then``: the seeds of the continuations to try."""


def run_continuations(
    run: RunDirectory,
    store: Path,
    arguments: tuple[str, ...],
    *,
    until: str | None,
    then: str | None,
    jobs: int,
) -> ExitCode:
    """Replay a simulated run up to ``until``, then continue and check it once per seed.

    Return the worst exit code of all continuations.

    Raises:
        BadInput: An option is wrong, or the run is not simulated.
    """
    if until is None:
        raise BadOption(
            "--then", "needs --until SECONDS, to say how much of the run to replay first"
        )
    console = Terminal()
    check_number("until", until_s := read_duration("until", until))
    plan = _load_plan(run, until_s, console)
    try:
        seeds = parse_seeds(DEFAULT_SEEDS if then is None else then)
    except BadInput as error:
        raise BadOption("--then", str(error)) from error
    command = ("hearsay", "replay", str(run.path), "--until", str(until_s), "--then")

    def run_seed(seed: int) -> _Continuation:
        simulated = simulate(branch(plan, round(until_s * 1e9), seed))
        repeat_command = shlex.join((*command, str(seed)))
        result = analyze_simulated(
            RunStore(store),
            simulated,
            repeat_command,
            check_seconds=CHECK_SECONDS,
            arguments=arguments,
        )
        message = (
            f"seed {seed}: {result.message}\n  run     {result.path}\n  repeat  {repeat_command}"
        )
        return _Continuation(
            exit_code_of(result.overall), _first_anomaly_name(result.overall), message
        )

    continuations: list[_Continuation] = []
    with interrupted_once(), suppress(KeyboardInterrupt):
        for _, continuation in imap_unordered(
            run_seed, seeds, min(jobs or cpu_count(), len(seeds))
        ):
            continuations.append(continuation)
            if continuation.code is not ExitCode.VALID:
                console.print(continuation.message)
    console.print(_summary(until_s, continuations), style="bold")
    codes = [continuation.code for continuation in continuations]
    if len(continuations) < len(seeds):
        console.print("interrupted", style="yellow")
        codes.append(ExitCode.INCONCLUSIVE)
    return worst(codes)


class _Continuation(NamedTuple):
    """The result of one seed.

    ``anomaly_name`` is the rule that its first violation breaks, or "".
    """

    code: ExitCode
    anomaly_name: str
    message: str


def _load_plan(run: RunDirectory, until_s: float, console: Terminal) -> Plan:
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
    rerun = simulate(plan)
    if round(until_s * 1e9) >= rerun.time:
        raise BadOption(
            "--until", f"{run.path} ends after {rerun.time / 1e9:.3f} s; choose an earlier time"
        )
    if read_journal(run.journal).events != tuple(rerun.events):
        console.print(
            f"{run.path.name} no longer replays exactly: the code has changed since it was made.",
            style="yellow",
        )
    return plan


def _first_anomaly_name(verdict: Verdict) -> str:
    if not isinstance(verdict, Invalid):
        return ""
    return name_of_kind(verdict.anomalies[0].kind)


def _summary(until_s: float, continuations: Sequence[_Continuation]) -> str:
    """Return how many continuations failed, and in which ways."""
    found = Counter(
        continuation.anomaly_name for continuation in continuations if continuation.anomaly_name
    )
    undecided = (
        sum(continuation.code is not ExitCode.VALID for continuation in continuations)
        - found.total()
    )
    findings = ", ".join(f"{label} {count:,}" for label, count in found.most_common())
    return (
        f"{found.total():,} of {len(continuations):,} futures that branch off at {until_s:g} s fail"
        + (f": {findings}" if findings else "")
        + (f"; {undecided:,} are inconclusive" if undecided else "")
    )
