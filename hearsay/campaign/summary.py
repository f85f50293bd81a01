"""Summarize a campaign: the contents of ``summary.json``, and the verdict of the whole."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from importlib import metadata
from pathlib import Path
from typing import Final

from msgspec import Struct, structs

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode, worst
from hearsay.base.files import read_json
from hearsay.campaign.coverage import Coverage, _impact, coverage_of
from hearsay.campaign.groups import Group
from hearsay.campaign.known import entries_for
from hearsay.campaign.records import (
    CODES,
    KNOWN,
    NO_EFFECT,
    TOLERATED,
    CampaignRecord,
    Findings,
    Ran,
)
from hearsay.campaign.sampling import Choices
from hearsay.campaign.spec import NO_CANARY, first_seed
from hearsay.campaign.task import Task, required_of
from hearsay.checker.causes import RULES, Cause
from hearsay.checker.failover import FailoverAttempt, missing_failover
from hearsay.checker.outages import Impact
from hearsay.checker.verdict import Inconclusive
from hearsay.histories.quantities import format_count
from hearsay.runs.options import RunOptions
from hearsay.runs.store import CAMPAIGNS

SCHEMA_VERSION: Final = 2
MEMBERS_MAX: Final = 20
"""At most this many failures of a group are listed; ``records.jsonl`` has all of them."""

STEPS_MAX: Final = 12
"""List at most this many steps of a shrunk run; an unfinished shrink may leave hundreds."""

VERDICTS: Final = (*CODES, KNOWN, NO_EFFECT, TOLERATED)
NOT_RUN: Final = "not run"


class Ending(Enum):
    COMPLETE = "complete"
    BUDGET_SPENT = "budget spent"
    ENOUGH_FAILURES = "enough failures"
    INTERRUPTED = "interrupted"


class FailedRun(Struct, frozen=True, kw_only=True):
    """One failed run.  ``run`` is its path relative to the store, or "" if it was not kept."""

    title: str
    verdict: str
    sentence: str
    description: str = ""
    run: str
    command: str


@dataclass(frozen=True, slots=True)
class Doubt(Inconclusive):
    """A reason why a campaign cannot be valid; ``headline`` abridges a long ``detail``."""

    headline: str = ""


class FailureGroup(Struct, frozen=True, kw_only=True):
    """Failures with the same signature.

    Attributes:
        signature: Their signature; or the verdict and its cause if no violation was proven.
        shape: The kinds of faults that are enough to reproduce the failure, in order of time;
            ``None`` if that is unknown.
        size: The number of failures; ``members`` lists some of them.
        first_seen: The age of the campaign in seconds when the first of them was judged.
        failed_again, run_again: A live run was repeated ``run_again`` times, and failed in the
            same way ``failed_again`` times.
        story: The first steps of the shrunk run.
        shrunk_run: The shrunk run's path relative to the run store, or empty.
        not_shrunk: The reason why there is no shrunk run, or empty.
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


class CanarySummary(Struct, frozen=True, kw_only=True):
    bug: str
    caught: bool
    found: tuple[str, ...]
    runs: int


class Cell(Struct, frozen=True, kw_only=True):
    """One row of the summary table: the verdict counts of all runs that share these options.

    The value "random" means that each run's seed chose the option.  ``is_random`` is true for
    live runs whose options the campaign has chosen.
    """

    world: str
    workload: str
    faults: str
    nodes: str
    bug: str
    counts: dict[str, int]
    is_random: bool = False

    @property
    def has_runs(self) -> bool:
        return sum(self.counts.values()) > self.counts[NOT_RUN]


class Summary(Struct, frozen=True, kw_only=True):
    """The contents of ``summary.json``.

    Attributes:
        commit: The commit of the user's repository, followed by "+" if files have changed since.
        versions: The version of each system that tells it.
        hearsay: Hearsay's own version.
        verdict: That of the worst run; ``KNOWN`` in place of "valid" if a known failure showed.
        tasks: The number of planned runs; of extra ones, only those that were made.
        counts: The number of runs for each verdict.
        faults: The number of live runs in which each kind of fault was injected.
        simulated_faults: The same for simulated runs.
        impact: What the faults of all live runs did.
        checked: The number of runs on which each checker came to a verdict.
        invariants: The invariants that were checked in any run.
        seed: The seed from which runs were generated, if any were.
        doubts: The reasons why the campaign cannot be valid, even if all its runs are.
    """

    schema_version: int = SCHEMA_VERSION
    campaign: str
    file: str
    commit: str | None
    versions: dict[str, str] = {}
    hearsay: str = ""
    started: str
    ended: str
    seconds: float
    ending: Ending
    verdict: str
    exit_code: int
    tasks: int
    counts: dict[str, int]
    faults: dict[str, int]
    simulated_faults: dict[str, int] = {}
    impact: Impact = Impact()
    checked: dict[str, int]
    invariants: tuple[str, ...]
    doubts: tuple[Doubt, ...] = ()
    canary: CanarySummary | None
    groups: tuple[FailureGroup, ...]
    table: tuple[Cell, ...]
    seed: int | None = None
    coverage: tuple[Coverage, ...] = ()
    known_file: str = ""
    known: tuple[KnownSummary, ...] = ()

    @property
    def page(self) -> str:
        """Return the path of the HTML page, relative to the run store."""
        return f"{CAMPAIGNS}/{self.campaign}/summary.html"

    @property
    def done(self) -> int:
        return sum(self.counts.values())

    @property
    def made(self) -> dict[str, int]:
        """Return the numbers of "live" and "simulated" runs that were made, if any were planned."""
        return {world: counts.total() for world, counts in self.by_world.items()}

    @property
    def by_world(self) -> Mapping[str, Counter[str]]:
        """Return the number of runs for each verdict, for "live" and "simulated" runs apart."""
        return _by_world(self.table)


def summarize(
    campaign: str,
    record: CampaignRecord,
    tasks: Sequence[Task],
    findings: Findings,
    groups: Iterable[Group],
    *,
    ending: Ending,
    ended: str,
    seconds: float,
    tests: Mapping[int, str] | None = None,
) -> Summary:
    """Return the summary of a campaign that has ended or was interrupted.

    ``tests`` is the result of ``write_tests``.
    """
    canary = findings.canary
    table = _table(planned(tasks, findings), findings)
    doubts = tuple(_doubts(record, tasks, findings, ending, table))
    code = _exit_code(findings, doubts)
    runs = findings.ran.values()
    counts = _counts(runs)
    return Summary(
        campaign=campaign,
        file=record.file,
        commit=record.subject.commit,
        versions=record.subject.versions,
        hearsay=metadata.version("hearsay") + (f" ({record.commit})" if record.commit else ""),
        started=record.started,
        ended=ended,
        seconds=round(seconds, 1),
        ending=ending,
        verdict=KNOWN if code is ExitCode.VALID and counts[KNOWN] else _WORDS[code],
        exit_code=code,
        tasks=len(planned(tasks, findings)),
        counts=counts,
        faults=_faults(ran for ran in runs if tasks[ran.task].live),
        simulated_faults=_faults(ran for ran in runs if not tasks[ran.task].live),
        impact=_impact(runs),
        checked=Counter(sorted(name for ran in runs for name in ran.checked)),
        invariants=tuple(sorted({name for ran in runs for name in ran.invariants})),
        doubts=doubts,
        canary=None
        if canary is None
        else CanarySummary(
            bug=canary.bug,
            caught=canary.seed is not None,
            found=canary.found,
            runs=canary.runs,
        ),
        groups=tuple(_group(group, tasks, tests or {}) for group in groups),
        table=table,
        seed=first_seed(record.spec, record.first_fresh),
        coverage=tuple(coverage_of(record.choices, tasks, findings)),
        known_file=record.spec.known,
        known=tuple(_known(record, findings)),
    )


def planned(tasks: Sequence[Task], findings: Findings) -> list[Task]:
    """Return the tasks that were made, or that should have been."""
    required = required_of(tasks)
    return [
        task
        for task in tasks
        if not task.is_extra or task.number in findings.ran or task.number in required
    ]


def _exit_code(findings: Findings, doubts: Iterable[Doubt]) -> ExitCode:
    """Return the campaign's exit code: the worst of its doubts, and of the runs not tolerated."""
    codes = [CODES[ran.verdict] for ran in findings.ran.values() if ran.verdict in CODES]
    codes += [ExitCode.VALID for ran in findings.ran.values() if ran.verdict == KNOWN]
    return worst((*codes, *(RULES[doubt.cause].exit_code for doubt in doubts)))


def _doubts(
    record: CampaignRecord,
    tasks: Sequence[Task],
    findings: Findings,
    ending: Ending,
    table: Sequence[Cell],
) -> Iterator[Doubt]:
    if ending is Ending.INTERRUPTED:
        yield Doubt(Cause.INTERRUPTED, "the campaign was interrupted")
    yield from _missing_failovers(record.choices, tasks, findings)
    gaps = _gaps(table, record.spec.no_effect_percent)
    yield from (Doubt(Cause.LITTLE_TESTED, gap) for gap in gaps)
    canary = findings.canary
    if record.spec.canary != NO_CANARY and (canary is None or canary.seed is None):
        what = "was not made" if canary is None else "failed"
        yield Doubt(Cause.SELF_TEST_FAILED, f"the self-test {what}")


def _missing_failovers(
    choices: Sequence[Choices], tasks: Sequence[Task], findings: Findings
) -> Iterator[Doubt]:
    attempts: dict[str, list[FailoverAttempt]] = {}
    for ran in findings.ran.values():
        if ran.impact is not None:
            task = tasks[ran.task]
            # The few runs of one pool may have hit the leader only briefly; pools count together.
            is_pooled = task.choices is not None and choices[task.choices].has_pool
            system = task.system_name if is_pooled else task.configuration
            attempts.setdefault(system, []).extend(ran.impact.attempts)
    for system, made in attempts.items():
        if message := missing_failover(made):
            headline = "no failover was tested"
            detail = f"{headline}: in {system}, {message}"
            yield Doubt(Cause.LITTLE_TESTED, detail, headline=headline)


def _gaps(table: Sequence[Cell], no_effect_percent: float) -> Iterator[str]:
    """Say in which ways the runs have tested too little.

    Each world counts by itself; otherwise the many simulated runs would hide the few live ones.
    """
    for world, made in _by_world(cell for cell in table if not cell.is_random).items():
        if 100 * made[NO_EFFECT] > no_effect_percent * made.total():
            yield (
                f"no fault took effect in {format_count(made[NO_EFFECT], 'run')}, which is more"
                f" than the {no_effect_percent:g}% of {world} runs that are allowed"
            )
    for world, made in _by_world(table).items():
        if not made.total():
            yield f"no {world} run was made"
    for world, made in _by_world(cell for cell in table if cell.faults != "none").items():
        if world == "live" and not (made["valid"] or made["invalid"] or made[KNOWN]):
            yield "no live run with faults was judged"
        elif 2 * (made[NO_EFFECT] + made[TOLERATED]) > made.total():
            yield f"most {world} runs with faults proved nothing"


def is_finished(path: Path) -> bool:
    """Return whether the campaign in the directory ``path`` ended without an interruption."""
    try:
        return read_summary(path).ending is not Ending.INTERRUPTED
    except BadInput:
        return False


def read_summary(path: Path) -> Summary:
    """Read the summary in the directory ``path``; raise ``BadInput`` if there is no valid one."""
    return read_json(path / "summary.json", Summary)


_WORDS: Final = {code: word for word, code in CODES.items()}


def _counts(ran: Iterable[Ran]) -> dict[str, int]:
    counts = dict.fromkeys(VERDICTS, 0)
    for one in ran:
        counts[one.verdict] += 1
    return counts


def _faults(runs: Iterable[Ran]) -> dict[str, int]:
    return Counter(sorted(kind for ran in runs for kind in ran.faults))


def _known(record: CampaignRecord, findings: Findings) -> Iterator[KnownSummary]:
    for number, entry in enumerate(record.known):
        runs = [ran for ran in findings.ran.values() if number in ran.known]
        yield KnownSummary(
            signature=entry.signature,
            conditions=entry.conditions,
            reason=entry.reason,
            size=len(runs),
            run=runs[0].run if runs else "",
        )


def _group(group: Group, tasks: Sequence[Task], tests: Mapping[int, str]) -> FailureGroup:
    shrunk = group.shrunk
    if shrunk is None:
        not_shrunk = "the budget did not allow it" if group.proven else "no violation was proven"
    else:
        not_shrunk = shrunk.problem
    return FailureGroup(
        signature=group.signature,
        verdict=group.first.verdict,
        shape=group.shape,
        size=len(group.members),
        members=tuple(_failure(ran, tasks[ran.task]) for ran in group.members[:MEMBERS_MAX]),
        failed_again=group.failed_again,
        run_again=len(group.again),
        story=() if shrunk is None else _beginning_of(shrunk.story),
        shrunk_run="" if shrunk is None else shrunk.run,
        not_shrunk=not_shrunk,
        first_seen=min(ran.at for ran in group.members),
        evidence=group.first.evidence,
        test=tests.get(group.first.task, ""),
        entry=tuple(entries_for(_causes(group, tasks))),
    )


def _causes(group: Group, tasks: Sequence[Task]) -> Iterator[tuple[str, Task, Collection[str]]]:
    """Yield each signature of each run, with the faults that it needs or else with all it had."""
    shape = group.shape
    for ran in group.members:
        for signature in ran.found:
            if shape is not None and signature == group.signature and set(shape) <= set(ran.faults):
                yield signature, tasks[ran.task], set(shape)
            else:
                yield signature, tasks[ran.task], ran.faults


def _beginning_of(story: tuple[str, ...]) -> tuple[str, ...]:
    if len(story) <= STEPS_MAX + 1:
        return story
    return (*story[:STEPS_MAX], f"... and {len(story) - STEPS_MAX:,} more steps")


def _failure(ran: Ran, task: Task) -> FailedRun:
    return FailedRun(
        title=task.title,
        verdict=ran.verdict,
        sentence=ran.sentence,
        description=ran.description,
        run=ran.run,
        command=task.command(),
    )


def _table(tasks: Sequence[Task], findings: Findings) -> tuple[Cell, ...]:
    """Return the rows of the summary table, sorted; tasks without a result count as "not run"."""
    cells: dict[tuple[tuple[str, ...], bool], dict[str, int]] = {}
    for task in tasks:
        ran = findings.ran.get(task.number)
        counts = cells.setdefault(
            (_place(task), task.is_random), dict.fromkeys((*VERDICTS, NOT_RUN), 0)
        )
        counts[NOT_RUN if ran is None else ran.verdict] += 1
    return tuple(
        Cell(
            world=world,
            workload=workload,
            faults=faults,
            nodes=nodes,
            bug=bug,
            counts=counts,
            is_random=is_random,
        )
        for ((world, workload, faults, nodes, bug), is_random), counts in sorted(cells.items())
    )


def _by_world(table: Iterable[Cell]) -> dict[str, Counter[str]]:
    """Count the verdicts of the live runs and of the simulated runs, as far as any were planned."""
    made: dict[str, Counter[str]] = {}
    for cell in table:
        made.setdefault(cell.world, Counter()).update(cell.counts)
        del made[cell.world][NOT_RUN]
    return made


def _place(task: Task) -> tuple[str, ...]:
    world = "live" if task.live else "simulated"
    chosen = task.given
    if task.live:
        chosen = structs.asdict(RunOptions(seed=task.seed, **task.given))
    workload, nodes = (str(chosen.get(name) or "random") for name in ("workload", "nodes"))
    workload = chosen.get("workload_alias") or workload
    faults = chosen.get("faults")
    kinds = "random" if faults is None else ", ".join(faults) or "none"
    return (world, workload, kinds, nodes, chosen.get("bug") or "")
