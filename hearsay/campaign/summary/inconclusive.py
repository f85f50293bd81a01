"""Say why a campaign cannot be valid, even if none of its runs has failed.  No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.campaign.records import (
    KNOWN,
    NO_EFFECT,
    TOLERATED,
    CampaignRecord,
    CampaignResults,
    EndReason,
    TaskResult,
)
from hearsay.campaign.sampling.applicability import has_sampled_faults, inapplicable, is_wasted
from hearsay.campaign.sampling.values import FAULTS, Choices
from hearsay.campaign.spec import NO_CANARY
from hearsay.campaign.summary.table import (
    SummaryRow,
    counts_by_mode,
)
from hearsay.campaign.task import Task
from hearsay.checker.inconclusive.failover import FailoverAttempt, explain_missing_failover
from hearsay.checker.metrics.impact import Impact
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.cluster.resources import resource_of
from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.kinds.kinds import without_variant

ANSWERS_MIN: Final = 300
"""A system was tested enough if all its live runs together got this many answers.

Measured: a store with stale reads passed with 164, because its clients kept restarting.  A system
that is merely slow, with ten answers a second, reaches this number in half a minute.
"""

ANSWERED_SHARE_MIN: Final = 0.25
"""Fewer answers are enough if they are this share of the calls planned between faults; a guess.

So a small campaign can be valid, too.
"""

FUTILE_TRIES_MIN: Final = 3
"""A kind of fault is out of reach if so many had no effect, and none had one; a guess."""


@dataclass(frozen=True, slots=True)
class InconclusiveReason(Inconclusive):
    """A reason why a campaign cannot be valid; ``headline`` abridges a long ``detail``."""

    headline: str = ""


def inconclusive_reasons(
    record: CampaignRecord,
    tasks: Sequence[Task],
    results: CampaignResults,
    end_reason: EndReason,
    table: Sequence[SummaryRow],
) -> Iterator[InconclusiveReason]:
    """Yield the reasons, the most important first."""
    if end_reason is EndReason.INTERRUPTED:
        yield InconclusiveReason(Cause.INTERRUPTED, "the campaign was interrupted")
    if end_reason is EndReason.ENOUGH_FAILURES and record.spec.fail_fast:
        return  # It has found a violation, and was not meant to cover more.
    yield from _unreachable_resources(
        record.choices, tasks, results
    )  # This explains most of the others.
    yield from _missing_failovers(record.choices, tasks, results)

    wasted = _count_wasted_runs(record.choices, tasks, results)
    gaps = [
        *_too_many_misses(table, record.spec.no_effect_percent, tasks, results),
        *_coverage_gaps(table, wasted),
    ]
    has_overloaded = any(result.is_overloaded for result in results.by_task.values())
    if has_overloaded and not _has_live_verdict(tasks, results):
        gaps.insert(0, "the campaign overloaded the system; give it more time, or a low --rate")
    yield from (InconclusiveReason(Cause.LITTLE_TESTED, gap) for gap in gaps)

    yield from _untested_systems(tasks, results)
    yield from _inapplicable_requests(record.choices, tasks, results)
    yield from _missed_goals(tasks, results)
    yield from _futile_kinds(tasks, results)
    yield from _too_few_answers(tasks, results)

    canary = results.canary
    if record.spec.canary != NO_CANARY and (canary is None or not canary.is_caught):
        what = "was not made" if canary is None else "failed"
        yield InconclusiveReason(Cause.SELF_TEST_FAILED, f"the self-test {what}")


def _count_wasted_runs(
    choices: Sequence[Choices], tasks: Sequence[Task], results: CampaignResults
) -> int:
    """Count the runs with faults that only taught the campaign a rate or a fault to avoid."""
    wasted = 0
    for result in results.by_task.values():
        task = tasks[result.task]
        impact = _impact_of(result)
        had_useless_faults = result.verdict == NO_EFFECT and is_wasted(task, choices, impact)
        had_too_high_rate = result.is_overloaded and bool(task.options.faults)
        if had_useless_faults or had_too_high_rate:
            wasted += 1
    return wasted


def _has_live_verdict(tasks: Sequence[Task], results: CampaignResults) -> bool:
    live = (result for result in results.by_task.values() if tasks[result.task].live)
    return any(result.is_conclusive for result in live)


def _missing_failovers(
    choices: Sequence[Choices], tasks: Sequence[Task], results: CampaignResults
) -> Iterator[InconclusiveReason]:
    attempts: dict[str, list[FailoverAttempt]] = {}
    for result in results.by_task.values():
        if result.impact is not None:
            task = tasks[result.task]
            # Each configuration of a system must show a failover by itself.  But a matrix with a
            # fault_pool may get too few runs for that, so all such runs of a system count together.
            is_pooled = (
                task.choices_index is not None and choices[task.choices_index].has_named_faults
            )
            subject = task.options.system if is_pooled else task.configuration
            attempts.setdefault(subject, []).extend(result.impact.attempts)

    for subject, own_attempts in attempts.items():
        if message := explain_missing_failover(own_attempts):
            headline = "no failover was tested"
            detail = f"{headline}: in {subject}, {message}"
            yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)


def _live_runs(
    tasks: Sequence[Task], results: CampaignResults
) -> dict[str, list[tuple[Task, TaskResult]]]:
    """Return the live runs that were made, by the name of their system."""
    by_system: dict[str, list[tuple[Task, TaskResult]]] = {}
    for result in results.by_task.values():
        task = tasks[result.task]
        if task.live:
            by_system.setdefault(task.options.system, []).append((task, result))
    return by_system


def _untested_systems(
    tasks: Sequence[Task], results: CampaignResults
) -> Iterator[InconclusiveReason]:
    """Yield a reason for each system that got no live run, although another system did.

    A campaign may leave out some options for lack of time.  But the runs of one system say nothing
    about another.
    """
    tested = _live_runs(tasks, results)
    if not tested:
        return  # That has a reason of its own.
    for system in dict.fromkeys(task.options.system for task in tasks if task.live):
        if system not in tested:
            headline = "one of the systems got no run"
            detail = f"no run tested {system}; give the campaign more time"
            yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)


def _total_impact(runs: Iterable[tuple[Task, TaskResult]]) -> Impact:
    return sum((_impact_of(result) for _, result in runs), Impact())


def _impact_of(result: TaskResult) -> Impact:
    return result.impact or Impact()


def _example(results: Iterable[TaskResult]) -> str:
    """Return the end of a reason, which names the first kept run of ``results``; "" if none is."""
    return next((f"; see the run {result.run}" for result in results if result.run), "")


def _has_missed_with(kind: str, result: TaskResult) -> bool:
    missed = _impact_of(result).ineffective
    return kind in missed or kind in map(without_variant, missed)


def _unreachable_resources(
    choices: Sequence[Choices], tasks: Sequence[Task], results: CampaignResults
) -> Iterator[InconclusiveReason]:
    """Yield a reason for each resource that faults were to break, but could not reach.

    For example, nodes that connect directly bypass the proxies, so no partition touches them.
    """
    for system, runs in _live_runs(tasks, results).items():
        kinds: set[str] = set()
        for task, result in runs:
            kinds.update(task.faults, result.faults)
            # A campaign stops choosing such faults, but it did mean to try them.
            if task.choices_index is not None and has_sampled_faults(task, choices):
                kinds.update(choices[task.choices_index].kinds)

        for resource, reason in _total_impact(runs).bypassed.items():
            if resource in map(resource_of, kinds):
                headline = f"faults could not reach the {resource.value}"
                detail = f"{headline} of {system}: {reason}"
                detail += _example(
                    result for _, result in runs if resource in _impact_of(result).bypassed
                )
                yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)


def _inapplicable_requests(
    choices: Sequence[Choices], tasks: Sequence[Task], results: CampaignResults
) -> Iterator[InconclusiveReason]:
    """Yield a reason for each kind of fault that the user has named, but that cannot apply."""
    for system, runs in _live_runs(tasks, results).items():
        named: set[str] = set()
        for task, _ in runs:
            # The user names faults by --faults, or by a fault_pool from which they are chosen.
            has_faults = FAULTS in task.fixed or FAULTS in task.sampled
            if has_faults and not has_sampled_faults(task, choices):
                named.update(map(without_variant, task.faults))

        impact = _total_impact(runs)
        for kind, reason in inapplicable(sorted(named), impact).items():
            if resource_of(kind) in impact.bypassed:
                continue  # That has a reason of its own.
            headline = f"{kind} faults cannot apply"
            detail = f"{headline} to {system}, because {reason}"
            detail += _example(result for _, result in runs if _has_missed_with(kind, result))
            yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)


def _futile_kinds(tasks: Sequence[Task], results: CampaignResults) -> Iterator[InconclusiveReason]:
    """Yield a reason for each kind of fault that applies, but that kept missing the system.

    For example, a store writes its files, but no power loss ever finds the data in them.
    """
    for system, runs in _live_runs(tasks, results).items():
        impact = _total_impact(runs)
        tries, misses = Counter[str](), Counter[str]()
        for variant, count in impact.injected.items():
            # A slow sync must not make up for a full disk that writes to mapped memory never meet.
            kind = variant if variant == "disk:full" else without_variant(variant)
            tries[kind] += count
            misses[kind] += impact.ineffective.get(variant, 0)

        for kind, count in sorted(tries.items()):
            # Both of these have reasons of their own, if they matter.
            is_explained = inapplicable([kind], impact) or resource_of(kind) in impact.bypassed
            if misses[kind] == count >= FUTILE_TRIES_MIN and not is_explained:
                headline = f"no {kind} fault reached the system"
                detail = (
                    f"none of {count} {kind} faults reached {system}; 'hearsay run --faults {kind}'"
                    " says why; if they cannot apply, leave them out with Campaign(tolerates=...)"
                )
                detail += _example(result for _, result in runs if _has_missed_with(kind, result))
                yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)


def _too_many_misses(
    table: Sequence[SummaryRow],
    no_effect_percent: float,
    tasks: Sequence[Task],
    results: CampaignResults,
) -> Iterator[str]:
    """Say in which worlds too many runs had no fault with an effect."""
    for mode, counts in counts_by_mode(row for row in table if not row.is_random).items():
        if 100 * counts[NO_EFFECT] > no_effect_percent * counts.total():
            example = _example(
                result
                for result in results.by_task.values()
                if result.verdict == NO_EFFECT and tasks[result.task].live == (mode == "live")
            )
            yield (
                f"no fault took effect in {format_count(counts[NO_EFFECT], 'run')}, which is"
                f" more than the permitted {no_effect_percent:g}% of the {mode} runs{example}"
            )


def _coverage_gaps(table: Sequence[SummaryRow], wasted: int) -> Iterator[str]:
    """Say in which other ways the runs have tested too little.

    Live runs count separately; otherwise the many simulated runs would hide the few live ones.
    """
    for mode, counts in counts_by_mode(table).items():
        if not counts.total():
            yield f"no {mode} run was made"

    for mode, counts in counts_by_mode(row for row in table if row.faults != "none").items():
        conclusive = counts["valid"] + counts["invalid"] + counts[KNOWN]
        # Suppose that two of three live runs overload the system, and that the third is valid at a
        # lower rate.  The campaign itself chose badly in those two, so they are not counted.
        uncounted = wasted if mode == "live" else 0
        tested_too_little = counts[NO_EFFECT] + counts[TOLERATED] - uncounted
        counted = counts.total() - uncounted
        if mode == "live" and not conclusive:
            yield "no live run with faults reached a verdict"
        elif tested_too_little > counted / 2:
            yield f"most {mode} runs with faults tested too little"


def _missed_goals(tasks: Sequence[Task], results: CampaignResults) -> Iterator[InconclusiveReason]:
    """Yield a reason for each of the ``TaskResult.goals`` that no run of its system has met."""
    times_met = Counter[tuple[str, str]]()
    for result in results.by_task.values():
        for goal, is_met in result.goals.items():
            times_met[tasks[result.task].options.system, goal] += 1 if is_met else 0

    for (system, goal), count in times_met.items():
        if count:
            continue
        headline = f"no run tested {goal}"
        # A run that the budget cut short might have met the goal, so that advice comes first.
        if any(result.is_cut_short and goal in result.goals for result in results.by_task.values()):
            advice = "give the campaign more time"
        elif goal.startswith("version "):
            advice = "an upgrade test needs longer runs to reach more versions"
        else:
            advice = "'hearsay run' explains why a fault has no effect"
        detail = f"{headline} in {system}; {advice}"
        detail += _example(
            result
            for result in results.by_task.values()
            if goal in result.goals and tasks[result.task].options.system == system
        )
        yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)


def _too_few_answers(
    tasks: Sequence[Task], results: CampaignResults
) -> Iterator[InconclusiveReason]:
    answered, requested = Counter[str](), Counter[str]()
    for result in results.by_task.values():
        if result.impact is not None and tasks[result.task].live:
            system = tasks[result.task].options.system
            answered[system] += result.impact.served_during + result.impact.served_between
            requested[system] += result.calls_requested

    for system, count in answered.items():
        if count < min(ANSWERS_MIN, ANSWERED_SHARE_MIN * requested[system]):
            headline = "hardly any answers were checked"
            detail = (
                f"{headline}: {system} answered only {format_count(count, 'call')} in total,"
                f" although {requested[system]:,} were planned; it needs more time or more clients"
            )
            yield InconclusiveReason(Cause.LITTLE_TESTED, detail, headline=headline)
