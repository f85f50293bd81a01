"""Summarize a campaign: the contents of ``summary.json``, its verdict and its exit code."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import metadata
from pathlib import Path
from typing import Final

from msgspec import Struct

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.files import confined
from hearsay.base.installation import DISTRIBUTION
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.campaign.code_changes.line_tracker import LinesSummary, summarize_lines
from hearsay.campaign.ending.stopped_runs import StoppedRun
from hearsay.campaign.failures.earlier_failures import Recurrence, RetriedFailure
from hearsay.campaign.failures.groups import Group, pending_shrinks
from hearsay.campaign.failures.known_failures import suggest_entry
from hearsay.campaign.records import (
    EXIT_CODES,
    KNOWN,
    CampaignRecord,
    CampaignResults,
    EndReason,
    TaskResult,
)
from hearsay.campaign.spec import first_seed
from hearsay.campaign.summary.coverage import Coverage, coverage_of
from hearsay.campaign.summary.inconclusive import InconclusiveReason, inconclusive_reasons
from hearsay.campaign.summary.table import (
    VERDICTS,
    SummaryRow,
    counts_by_mode,
    summary_table,
)
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.verdicts.causes import RULES, Cause
from hearsay.nemesis.kinds.kinds import without_variant
from hearsay.store.run_warnings import WarningKind
from hearsay.store.store import CAMPAIGNS

MEMBERS_MAX: Final = 20
"""At most this many failures of a group are listed; ``records.jsonl`` has all of them."""

STEPS_MAX: Final = 12
"""List at most this many steps of a shrunk run; an unfinished shrink may leave hundreds."""

_VERDICT_BY_EXIT_CODE: Final = {code: word for word, code in EXIT_CODES.items()} | {
    ExitCode.BAD_INPUT: "environment"
}
"""Bad input has no verdict of its own; ``exit_code`` tells it from a failed environment."""


class FailedRun(Struct, frozen=True, kw_only=True):
    """One failed run.  ``run`` is its path relative to the store, or "" if it was not kept.

    ``command`` makes it anew from its options.  ``replay`` is shorter, but needs the stored run.
    """

    title: str
    verdict: str
    sentence: str
    description: str = ""
    run: str
    command: str
    replay: str = ""
    is_bad_input: bool = False


class FailureGroup(Struct, frozen=True, kw_only=True):
    """Failures with the same signature.

    Attributes:
        signature: Their signature; or the verdict and its cause if no violation was proven.
        shape: The kinds of faults that are enough to reproduce the failure, in order of time;
            ``None`` if that is unknown.
        size: The number of failures; ``members`` lists some of them.
        first_seen: The age of the campaign in seconds when the first of them was checked.
        failed_again, run_again: A live run was repeated ``run_again`` times, and failed in the
            same way ``failed_again`` times.
        story: The first steps of the shrunk run.
        shrunk_run: The shrunk run's path relative to the run store, or empty.
        not_shrunk: The reason why no run was shrunk although one should be, or empty.
        shrink_arguments: The run and the options with which ``hearsay shrink`` goes on, if the
            campaign has not finished that.
        near_misses: What keeps the first of them from counting as a known failure.
        evidence: The proof that the first of them failed.
        test: The path of its pytest file relative to the run store, or empty.
        entry: The lines that would list these failures as known.
    """

    signature: str
    verdict: str
    shape: tuple[str, ...] | None
    size: int
    members: tuple[FailedRun, ...]
    failed_again: int
    run_again: int
    story: tuple[str, ...]
    shrunk_run: str
    not_shrunk: str
    shrink_arguments: tuple[str, ...] = ()
    near_misses: tuple[str, ...] = ()
    first_seen: float = 0.0
    evidence: tuple[str, ...] = ()
    test: str = ""
    entry: tuple[str, ...] = ()


class KnownSummary(Struct, frozen=True, kw_only=True):
    """A known failure, the number of runs that showed it, and the first of them in the store."""

    signature: str
    conditions: str
    reason: str
    size: int
    run: str


class WarningSummary(Struct, frozen=True, kw_only=True):
    """The number of live runs that had a warning of one kind, and the first such warning."""

    kind: WarningKind
    runs: int
    example: str


class CanarySummary(Struct, frozen=True, kw_only=True):
    bug: str
    caught: bool
    found: tuple[str, ...]
    runs: int


class Summary(Struct, frozen=True, kw_only=True):
    """The contents of ``summary.json``.

    Attributes:
        commit: The commit of the user's repository, followed by "+" if files have changed since.
        versions: The version of each system that tells it.
        hearsay: Hearsay's own version.
        verdict: That of the worst run; ``KNOWN`` in place of "valid" if a known failure showed.
        tasks: The number of planned runs; of extra ones, only those that were made.
        left_out: The combinations of options that got no run, each with the number of its matrix.
        unfinished: The numbers of the tasks that were under way when it ended.
        stopped: The runs that did not come to their end, and have shown no violation.
        counts: The number of runs for each verdict.
        impacts: What the faults did, in the "live" and in the "simulated" runs.
        calls: The number of successful calls in the runs that were checked.
        overloaded: The number of runs that are tolerated because their rate was too high.
        checked: The number of runs on which each checker came to a verdict.
        invariants: The invariants that were checked in any run.
        seed: The seed from which runs were generated, if any were.
        inconclusive_reasons: Why the campaign cannot be valid, even if all its runs are.
        warnings: The warnings of the live runs, the most frequent kind first.
    """

    campaign: str
    file: str
    commit: str | None
    versions: dict[str, str] = {}
    hearsay: str = ""
    started: str
    ended: str
    seconds: float
    ending: EndReason
    verdict: str
    exit_code: int
    tasks: int
    left_out: tuple[str, ...] = ()
    unfinished: tuple[int, ...] = ()
    stopped: tuple[StoppedRun, ...] = ()
    counts: dict[str, int]
    impacts: dict[str, Impact] = {}
    calls: int = 0
    overloaded: int = 0
    checked: dict[str, int]
    invariants: tuple[str, ...]
    inconclusive_reasons: tuple[InconclusiveReason, ...] = ()
    warnings: tuple[WarningSummary, ...] = ()
    canary: CanarySummary | None
    groups: tuple[FailureGroup, ...]
    table: tuple[SummaryRow, ...]
    seed: int | None = None
    coverage: tuple[Coverage, ...] = ()
    changed_lines: LinesSummary | None = None
    known_file: str = ""
    known: tuple[KnownSummary, ...] = ()
    earlier: tuple[RetriedFailure, ...] = ()

    @property
    def page(self) -> str:
        """Return the path of the HTML page, relative to the run store."""
        return f"{CAMPAIGNS}/{self.campaign}/summary.html"

    @property
    def impact(self) -> Impact:
        """Return what the faults of all runs did."""
        return sum(self.impacts.values(), Impact())

    @property
    def done(self) -> int:
        return sum(self.counts.values())

    @property
    def runs_by_mode(self) -> dict[str, int]:
        """Return the numbers of "live" and "simulated" runs that were made, if any were planned."""
        return {mode: counts.total() for mode, counts in self.verdicts_by_mode.items()}

    @property
    def verdicts_by_mode(self) -> Mapping[str, Counter[str]]:
        """Return the number of runs for each verdict, for "live" and "simulated" runs apart."""
        return counts_by_mode(self.table)


def summarize(
    campaign: str,
    record: CampaignRecord,
    tasks: Sequence[Task],
    results: CampaignResults,
    groups: Sequence[Group],
    *,
    end_reason: EndReason,
    ended: str,
    seconds: float,
    tests: Mapping[int, str] | None = None,
    unplanned: Iterable[tuple[Task, int]] = (),
    unfinished: Iterable[int] = (),
    stopped: Sequence[StoppedRun] = (),
    error: tuple[str, ExitCode] | None = None,
) -> Summary:
    """Return the summary of a campaign that has ended or was interrupted.

    ``tests`` has the path of each group's pytest file, by the task number of its first run.
    ``unplanned`` counts the runs beyond ``tasks``, as ``Planner.unplanned`` does.
    ``error`` has the message and the exit code of the error that has ended the campaign.
    """
    planned = planned_tasks(tasks, results)
    missing = [(task, count) for task, count in unplanned if not task.is_extra]
    table = summary_table(planned, results, missing)
    reasons = (
        *_error_reasons(error),
        *inconclusive_reasons(record, tasks, results, end_reason, table),
        *_unchecked_reasons(stopped),
    )
    code = _campaign_exit_code(results, reasons)
    runs = results.by_task.values()
    counts = _verdict_counts(runs)

    # If the campaign has used its whole budget, a failure that is not shrunk was found too late.
    has_stopped_early = end_reason not in (EndReason.COMPLETE, EndReason.BUDGET_SPENT)
    found_too_late = [] if has_stopped_early else pending_shrinks(groups, record.spec.budget.groups)

    return Summary(
        campaign=campaign,
        file=record.file,
        commit=record.subject.commit,
        versions=record.subject.versions,
        hearsay=metadata.version(DISTRIBUTION) + (f" ({record.commit})" if record.commit else ""),
        started=record.started,
        ended=ended,
        seconds=round(seconds, 1),
        ending=end_reason,
        verdict=KNOWN if code is ExitCode.VALID and counts[KNOWN] else _VERDICT_BY_EXIT_CODE[code],
        exit_code=code,
        tasks=len(planned) + sum(count for _, count in missing),
        left_out=tuple(
            f"matrix {task.matrix + 1}: {task.user_options}" for task in _left_out(tasks, results)
        ),
        unfinished=tuple(sorted(unfinished)),
        stopped=tuple(stopped),
        counts=counts,
        impacts=_impacts_by_mode(tasks, runs),
        calls=sum(result.calls for result in runs if result.is_conclusive),
        overloaded=sum(result.is_overloaded for result in runs),
        checked=Counter(sorted(name for result in runs for name in result.checked)),
        invariants=tuple(sorted({name for result in runs for name in result.invariants})),
        inconclusive_reasons=reasons,
        warnings=tuple(_warning_summaries(runs)),
        canary=_summarize_canary(results),
        groups=tuple(
            _summarize_group(
                group, groups, tasks, tests or {}, is_out_of_time=group.first in found_too_late
            )
            for group in groups
        ),
        table=table,
        seed=first_seed(record.spec, record.first_fresh),
        coverage=tuple(coverage_of(record.choices, tasks, results)),
        changed_lines=summarize_lines(record.changes, runs) if record.changes else None,
        known_file=record.spec.known,
        known=tuple(_known_summaries(record, results, stopped)),
        earlier=tuple(retried_failures(record, tasks, results)),
    )


def _error_reasons(error: tuple[str, ExitCode] | None) -> Iterator[InconclusiveReason]:
    if error is not None:
        message, code = error
        cause = Cause.USER_ERROR if code is ExitCode.BAD_INPUT else Cause.NOT_RUN
        yield InconclusiveReason(cause, message, headline="an error ended the campaign")


def _unchecked_reasons(stopped: Sequence[StoppedRun]) -> Iterator[InconclusiveReason]:
    if any(run.command for run in stopped):
        yield InconclusiveReason(Cause.INTERRUPTED, "not all runs were checked")


def _summarize_canary(results: CampaignResults) -> CanarySummary | None:
    canary = results.canary
    if canary is None:
        return None
    return CanarySummary(
        bug=canary.bug, caught=canary.is_caught, found=canary.found, runs=canary.runs
    )


def planned_tasks(tasks: Sequence[Task], results: CampaignResults) -> list[Task]:
    """Return the tasks that were made, or that should have been."""
    expected = {*results.by_task, *(task.number for task in _left_out(tasks, results))}
    return [task for task in tasks if not task.is_extra or task.number in expected]


def _left_out(tasks: Sequence[Task], results: CampaignResults) -> list[Task]:
    """Return one task for each combination of a matrix's options that has got no run."""
    by_options: dict[tuple[int, str], list[Task]] = defaultdict(list)
    for task in tasks:
        if not task.is_startup_check:
            by_options[task.matrix, repr(task.fixed)].append(task)

    return [
        own[0]
        for own in by_options.values()
        if not any(task.number in results.by_task for task in own)
    ]


def _campaign_exit_code(
    results: CampaignResults, reasons: Iterable[InconclusiveReason]
) -> ExitCode:
    """Return the worst exit code of ``reasons``, and of the runs that are not tolerated."""
    codes = [
        ExitCode.BAD_INPUT if result.is_bad_input else EXIT_CODES[result.verdict]
        for result in results.by_task.values()
        if result.verdict in EXIT_CODES
    ]
    # The worst of no codes is inconclusive, so a campaign with only known failures needs these.
    codes += [ExitCode.VALID for result in results.by_task.values() if result.verdict == KNOWN]
    return worst((*codes, *(RULES[reason.cause].exit_code for reason in reasons)))


def is_finished(path: Path) -> bool:
    """Return whether the campaign in the directory ``path`` has ended for good."""
    try:
        return not read_summary(path).ending.is_resumable
    except BadInput:
        return False


def unfinished_tasks(path: Path) -> set[int]:
    """Return the tasks that were under way when the campaign in ``path`` was interrupted."""
    try:
        return set(read_summary(path).unfinished)
    except BadInput:  # It is new, or was killed.
        return set()


def read_summary(path: Path) -> Summary:
    """Read the summary in the directory ``path``; raise ``BadInput`` if there is no valid one."""
    return read_document(confined(path / "summary.json"), formats.SUMMARY, Summary)


def _verdict_counts(results: Iterable[TaskResult]) -> dict[str, int]:
    counts = dict.fromkeys(VERDICTS, 0)
    for result in results:
        counts[result.verdict] += 1
    return counts


def _impacts_by_mode(tasks: Sequence[Task], runs: Iterable[TaskResult]) -> dict[str, Impact]:
    impacts: dict[str, Impact] = defaultdict(Impact)
    for result in runs:
        if result.impact is not None:
            impacts[tasks[result.task].mode] += result.impact
    return dict(sorted(impacts.items()))


def _warning_summaries(runs: Iterable[TaskResult]) -> Iterator[WarningSummary]:
    counts, examples = Counter[WarningKind](), dict[WarningKind, str]()
    for result in runs:
        counts.update({warning.kind: 1 for warning in result.warnings})
        for kind, text in result.warnings:
            examples.setdefault(kind, text)
    for kind, count in counts.most_common():
        yield WarningSummary(kind=kind, runs=count, example=examples[kind])


def _known_summaries(
    record: CampaignRecord, results: CampaignResults, stopped: Sequence[StoppedRun]
) -> Iterator[KnownSummary]:
    for number, entry in enumerate(record.known):
        runs = [result.run for result in results.by_task.values() if number in result.known]
        runs += (stopped_run.run for stopped_run in stopped if number in stopped_run.known)
        yield KnownSummary(
            signature=" and ".join(entry.signatures),
            conditions=", ".join(entry.conditions.values()),
            reason=entry.reason,
            size=len(runs),
            run=runs[0] if runs else "",
        )


def retried_failures(
    record: CampaignRecord, tasks: Sequence[Task], results: CampaignResults
) -> Iterator[RetriedFailure]:
    """Yield what the campaign has learned about each earlier failure."""
    for index, failure in enumerate(record.earlier):
        retries = [task for task in tasks if task.earlier_failure == index]
        made = filter(None, (results.by_task.get(task.number) for task in retries))
        if not retries:
            yield RetriedFailure(failure, Recurrence.OUT_OF_SCOPE)
        elif results.has_come_back(failure.signature, retries[0], tasks):
            yield RetriedFailure(failure, Recurrence.CAME_BACK)
        # Another failure, such as a crash, may have kept this one from showing.  So may the end of
        # the campaign's time.
        elif any(result.verdict in ("valid", KNOWN) and not result.is_cut_short for result in made):
            yield RetriedFailure(failure, Recurrence.DID_NOT_COME_BACK)
        else:
            yield RetriedFailure(failure, Recurrence.UNDECIDED)


def _summarize_group(
    group: Group,
    groups: Sequence[Group],
    tasks: Sequence[Task],
    tests: Mapping[int, str],
    *,
    is_out_of_time: bool,
) -> FailureGroup:
    shrunk = group.shrunk
    reason_not_begun = "too little time was left" if is_out_of_time else ""
    return FailureGroup(
        signature=group.signature,
        verdict=group.first.verdict,
        shape=group.fault_kinds,
        size=len(group.members),
        members=tuple(
            _failed_run(result, tasks[result.task]) for result in group.members[:MEMBERS_MAX]
        ),
        failed_again=group.rerun_failures,
        run_again=len(group.reruns),
        story=() if shrunk is None else _truncate_steps(shrunk.story),
        shrunk_run="" if shrunk is None else shrunk.run,
        not_shrunk=reason_not_begun if shrunk is None else shrunk.problem,
        shrink_arguments=_shrink_arguments(group),
        near_misses=group.first.near_misses,
        first_seen=min(result.at for result in group.members),
        evidence=group.first.evidence,
        test=tests.get(group.first.task, ""),
        entry=_suggested_entry(group, groups, tasks),
    )


def _shrink_arguments(group: Group) -> tuple[str, ...]:
    if not group.is_violation or group.is_fully_shrunk:
        return ()
    run = group.first.run
    if group.shrunk is not None and group.shrunk.run:
        run = group.shrunk.run

    # By default, shrinking keeps the first signature of a run, which may be a known failure.
    signatures = group.first.signatures
    is_default = not signatures or signatures[0] == group.signature
    return (run,) if is_default else (run, "--anomaly", group.signature)


def _suggested_entry(
    group: Group, groups: Sequence[Group], tasks: Sequence[Task]
) -> tuple[str, ...]:
    """Return the lines of the entry that makes the runs of ``group`` known."""
    if not group.is_violation:
        return ()
    # Use only the runs of one system.  An entry that covered two could have no condition on the
    # system, and so would accept this failure in every system.
    system = tasks[group.first.task].given.get("system")
    members = [run for run in group.members if tasks[run.task].given.get("system") == system]
    signatures = list(dict.fromkeys(signature for run in members for signature in run.proposed))

    # Other groups may show the same bug, in another workload for example.
    failed = (run for other in groups for run in other.members)
    alike = [run for run in failed if not set(run.proposed).isdisjoint(signatures)]
    faults_in_every_run = set.intersection(
        *(set(map(without_variant, run.faults)) for run in alike)
    )

    faults_kept_by_shrinking: set[str] = set()
    for other in groups:
        if other.is_fully_shrunk and other.first in alike:
            faults_kept_by_shrinking.update(map(without_variant, other.fault_kinds or ()))
    return suggest_entry(
        signatures,
        [tasks[run.task] for run in members],
        faults_in_every_run,
        faults_kept_by_shrinking,
        (cause for run in members for cause in run.loss_causes),
    )


def _truncate_steps(steps: tuple[str, ...]) -> tuple[str, ...]:
    if len(steps) <= STEPS_MAX + 1:
        return steps
    return (*steps[:STEPS_MAX], f"... and {len(steps) - STEPS_MAX:,} more steps")


def _failed_run(result: TaskResult, task: Task) -> FailedRun:
    return FailedRun(
        title=task.title,
        verdict=result.verdict,
        sentence=result.sentence,
        description=result.description,
        run=result.run or result.logs,
        command=task.command(),
        replay=result.replay,
        is_bad_input=result.is_bad_input,
    )
