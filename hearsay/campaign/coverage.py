"""Say what the random runs of a campaign have covered, and what they have not. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from hearsay.campaign.records import (
    CampaignResults,
    TaskResult,
)
from hearsay.campaign.sampling import FAULTS, NO_FAULTS, WORKLOAD, Choices, pairs_in
from hearsay.campaign.startup import StartupTracker
from hearsay.campaign.task import Task
from hearsay.checker.impact import Impact
from hearsay.nemesis.kinds import is_default_variant, without_variant


def impact_summary(runs: Iterable[TaskResult]) -> Impact:
    return sum((result.impact for result in runs if result.impact is not None), Impact())


class Coverage(Struct, frozen=True, kw_only=True):
    """The values that the random runs of one system have tried, by option.

    Attributes:
        fixed: The options that the user has set for all of them, in words.
        reached: The values of runs that were checked valid or invalid; of faults, only those that
            took effect, and that caused a failover if they hit the leader.
        not_reached: The other values that could have been chosen.
        left_out: What is never tried, by the reason for that.
        dropped: The values with which the system does not start, each with the error.
    """

    fixed: str
    reached: dict[str, tuple[str, ...]]
    not_reached: dict[str, tuple[str, ...]]
    left_out: dict[str, tuple[str, ...]]
    dropped: dict[str, str] = {}


def coverage_of(
    all_choices: Sequence[Choices], tasks: Sequence[Task], results: CampaignResults
) -> Iterator[Coverage]:
    """Yield the coverage of each system among a campaign's ``Choices``."""
    by_system: dict[str | None, dict[int, Choices]] = {}
    for number, choices in enumerate(all_choices):
        by_system.setdefault(choices.fixed.get("system"), {})[number] = choices
    return (_coverage(numbered, tasks, results) for numbered in by_system.values())


def _coverage(
    numbered: Mapping[int, Choices], tasks: Sequence[Task], results: CampaignResults
) -> Coverage:
    startup = StartupTracker(tasks, results)
    all_choices = list(numbered.values())
    runs = [(tasks[result.task], result) for result in results.by_task.values()]
    system_runs = [
        (it, task, result)
        for n, it in numbered.items()
        for task, result in runs
        if task.choices_index == n
    ]
    impact = impact_summary(result for _, _, result in system_runs)
    seen = {
        it
        for choices, task, result in system_runs
        if result.is_conclusive
        for it in _covered_values(choices, task, result)
    }
    seen -= {
        (FAULTS, kind)
        for choices in all_choices
        for kind, names in choices.kinds.items()
        if impact.attempt_kinds.intersection(names) and impact.failed_over.isdisjoint(names)
    }
    dropped = {
        value: result.cause for it in numbered for value, result in startup.dropped(it) if value
    }
    values = dict.fromkeys(
        (name, text) for it in all_choices for name, texts in it.values.items() for text in texts
    )
    reached: dict[str, tuple[str, ...]] = {}
    not_reached: dict[str, tuple[str, ...]] = {}
    for name, text in (value for value in values if value not in dropped):
        listed = reached if (name, text) in seen else not_reached
        option = name.replace("_", "-")
        listed[option] = (*listed.get(option, ()), text)
    first = all_choices[0]
    return Coverage(
        fixed=" ".join(
            f"{name}={_format_value(value)}"
            for name, value in first.fixed.items()
            if all(it.fixed.get(name) == value for it in all_choices)
        ),
        reached=reached,
        not_reached=not_reached,
        left_out={
            reason: never
            for choices in all_choices
            for reason, names in choices.left_out.items()
            if (never := tuple(it for it in names if (FAULTS, it) not in values))
        },
        dropped={"=".join(value): reason for value, reason in dropped.items()},
    )


def _covered_values(choices: Choices, task: Task, result: TaskResult) -> Iterator[tuple[str, str]]:
    yield from ((name, text) for name, text in task.sampled.items() if name != FAULTS)
    if WORKLOAD in choices.fixed:  # Another matrix may have it among its choices.
        yield WORKLOAD, choices.fixed[WORKLOAD]
    named = task.sampled[FAULTS].split(",") if FAULTS in task.sampled else []
    usual = (it for it in choices.kinds if without_variant(it) in named and is_default_variant(it))
    for kind in (*map(choices.listed_as, named), *usual):
        if kind == NO_FAULTS or not frozenset(result.effective).isdisjoint(choices.kinds[kind]):
            yield FAULTS, kind
            if is_default_variant(kind):
                yield FAULTS, without_variant(kind)


def _format_value(value: object) -> str:
    return ",".join(pairs_in(value)) if isinstance(value, list | dict) else str(value)
