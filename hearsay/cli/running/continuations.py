"""``hearsay replay --then`` and ``hearsay bisect``, which try other continuations of a run.

A *continuation* is identical to a deterministic or simulated run up to some moment, and then goes
on with another seed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.operating_system import cpu_count
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.checker.verdicts.anomalies import title_of
from hearsay.checker.verdicts.verdict import Invalid, Verdict
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.running.progress_line import ProgressLine
from hearsay.cli.running.replay import parse_until_ns
from hearsay.cli.signals import interrupted_once
from hearsay.options.limits import parse_seeds
from hearsay.shrinking.bisection import CONTINUATIONS_AT_END, Bisection, BranchPoint
from hearsay.shrinking.target_failure import stored_verdicts, target_signature
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.continuations import Continuations, bisect, exact_seconds
from hearsay.worlds.live.shrink import scratch_dir
from hearsay.worlds.pool import imap_unordered
from hearsay.worlds.run_result import analyze_run

DEFAULT_SEEDS: Final = "0..99"
"""The default of ``--then`` for a simulated run."""


def run_continuations(
    run: RunDirectory, store: Path, *, until: str | None, then: str | None, jobs: int
) -> ExitCode:
    """Replay a run up to ``until``, then continue and check it once per seed.

    Keep the continuations that are not valid, and return the worst exit code of all.

    Raises:
        BadInput: An option is wrong, or the run is a live one.
        EnvironmentFailure: See ``Continuations.run``.
    """
    if until is None:
        raise BadOption(
            "--then", "needs --until SECONDS, to say how much of the run to replay first"
        )

    console = Terminal()
    runs = RunStore(store)
    continuations = Continuations(run)
    at_ns = parse_until_ns(run, store, until)
    if at_ns > continuations.end_ns:
        raise BadOption(
            "--until",
            f"{run.path} ends after {continuations.end_ns / 1e9:.3f} s; choose an earlier time",
        )
    try:
        seeds = parse_seeds(DEFAULT_SEEDS if then is None else then)
    except BadInput as error:
        raise BadOption("--then", str(error)) from error

    def run_seed(scratch: Path, seed: int) -> _Outcome:
        with continuations.run(scratch, at_ns, seed) as result:
            message = f"seed {seed}: {result.message}"
            if result.exit_code is not ExitCode.VALID and result.directory is not None:
                kept = runs.adopt(result.directory)
                message += f"\n  repeat  {kept.command('replay')}"
            return _Outcome(result.exit_code, _first_anomaly_name(result.overall), message)

    outcomes: list[_Outcome] = []
    with interrupted_once(), scratch_dir(runs) as scratch, suppress(KeyboardInterrupt):
        jobs = min(jobs or cpu_count(), len(seeds))
        for _, outcome in imap_unordered(partial(run_seed, scratch), seeds, jobs):
            outcomes.append(outcome)
            if outcome.code is not ExitCode.VALID:
                console.print(outcome.message)

    console.print(_summary(at_ns / 1e9, outcomes), style="bold")
    codes = [outcome.code for outcome in outcomes]
    # The seeds that never ran might have failed, so an interrupted search is not valid.
    if len(outcomes) < len(seeds):
        console.print("The search was interrupted.", style="yellow")
        codes.append(ExitCode.INCONCLUSIVE)
    return worst(codes)


def bisect_run(run: RunDirectory, store: Path, *, anomaly: str | None, jobs: int) -> ExitCode:
    """Find when the failure of ``run`` became nearly certain, and add that to its report.

    Raises:
        BadInput: The run is a live one, or has not failed in that way.
        EnvironmentFailure: See ``Continuations.run``.
    """
    console = Terminal()
    runs = RunStore(store)
    continuations = Continuations(run)
    anomaly = target_signature(run, stored_verdicts(run), anomaly)
    console.print(f"Bisecting {run.name} ({anomaly}).", style="dim")

    started_s = monotonic_seconds()
    point: BranchPoint | None = None
    with interrupted_once(), suppress(KeyboardInterrupt), ProgressLine(console) as line:

        def refresh() -> None:
            message = "trying the first continuations" if point is None else point.describe()
            line.show(monotonic_seconds() - started_s, message)

        refresh()
        jobs = min(jobs or cpu_count(), CONTINUATIONS_AT_END)
        for point in bisect(runs, continuations, anomaly, jobs, refresh):  # noqa: B007  refresh reads it.
            refresh()
    if point is None:  # Ctrl-C came before the first result, so there is nothing to show.
        raise KeyboardInterrupt

    bisection = read_document(run.bisection, formats.BISECTION, Bisection)
    console.print(bisection.describe(), style="bold")
    result = analyze_run(runs, run, budget_of(CHECK_SECONDS, CheckProgress()))
    console.print("\n".join(result.report_lines()))
    if (interval_ns := bisection.interval_ns()) is not None:
        begin, end = map(exact_seconds, interval_ns)
        console.print(f"log     {run.command('log', '--from', begin, '--until', end)}")
    return ExitCode.INVALID if bisection.is_finished else ExitCode.INCONCLUSIVE


class _Outcome(NamedTuple):
    """The result of one seed.

    ``anomaly_name`` is the rule that its worst violation breaks, or "".
    """

    code: ExitCode
    anomaly_name: str
    message: str


def _first_anomaly_name(verdict: Verdict) -> str:
    if not isinstance(verdict, Invalid):
        return ""
    return title_of(verdict.anomalies[0])


def _summary(until_s: float, outcomes: Sequence[_Outcome]) -> str:
    """Return how many continuations failed, and in which ways."""
    found = Counter(outcome.anomaly_name for outcome in outcomes if outcome.anomaly_name)
    share = f"{found.total():,} of {len(outcomes):,}"
    text = f"{share} continuations that branch off at {until_s:g} s fail"
    if found:
        text += ": " + ", ".join(f"{label} {count:,}" for label, count in found.most_common())

    not_valid = sum(outcome.code is not ExitCode.VALID for outcome in outcomes)
    if undecided := not_valid - found.total():
        text += f"; {undecided:,} are inconclusive"
    return text
