"""Say what the random runs of a campaign have covered, and what they have not. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from hearsay.campaign.records import (
    Findings,
    Ran,
)
from hearsay.campaign.sampling import FAULTS, NO_FAULTS, WORKLOAD, Choices, pairs_in
from hearsay.campaign.starts import Starts
from hearsay.campaign.task import Task
from hearsay.checker.outages import Impact
from hearsay.nemesis.kinds import is_usual, without_variant


def _impact(runs: Iterable[Ran]) -> Impact:
    return sum((ran.impact for ran in runs if ran.impact is not None), Impact())


class Coverage(Struct, frozen=True, kw_only=True):
    """The values that the random runs of one system have tried, by option.

    Attributes:
        fixed: The options that the user has set for all of them, in words.
        reached: The values of runs that were judged valid or invalid; of faults, only those that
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
    all_choices: Sequence[Choices], tasks: Sequence[Task], findings: Findings
) -> Iterator[Coverage]:
    """Yield the coverage of each system among a campaign's ``Choices``."""
    by_system: dict[str | None, dict[int, Choices]] = {}
    for number, choices in enumerate(all_choices):
        by_system.setdefault(choices.fixed.get("system"), {})[number] = choices
    return (_coverage(numbered, tasks, findings) for numbered in by_system.values())


def _coverage(
    numbered: Mapping[int, Choices], tasks: Sequence[Task], findings: Findings
) -> Coverage:
    starts = Starts(tasks, findings)
    every = list(numbered.values())
    runs = [(tasks[ran.task], ran) for ran in findings.ran.values()]
    own = [(it, task, ran) for n, it in numbered.items() for task, ran in runs if task.choices == n]
    impact = _impact(ran for _, _, ran in own)
    seen = {it for choices, task, ran in own if ran.is_judged for it in _tried(choices, task, ran)}
    seen -= {
        (FAULTS, kind)
        for choices in every
        for kind, names in choices.kinds.items()
        if impact.deposing.intersection(names) and impact.failed_over.isdisjoint(names)
    }
    dropped = {value: ran.cause for it in numbered for value, ran in starts.dropped(it) if value}
    values = dict.fromkeys(
        (name, text) for it in every for name, texts in it.values.items() for text in texts
    )
    reached: dict[str, tuple[str, ...]] = {}
    not_reached: dict[str, tuple[str, ...]] = {}
    for name, text in (value for value in values if value not in dropped):
        listed = reached if (name, text) in seen else not_reached
        typed = name.replace("_", "-")
        listed[typed] = (*listed.get(typed, ()), text)
    first = every[0]
    return Coverage(
        fixed=" ".join(
            f"{name}={_spelled(value)}"
            for name, value in first.fixed.items()
            if all(it.fixed.get(name) == value for it in every)
        ),
        reached=reached,
        not_reached=not_reached,
        left_out={
            why: never
            for choices in every
            for why, names in choices.left_out.items()
            if (never := tuple(it for it in names if (FAULTS, it) not in values))
        },
        dropped={"=".join(value): why for value, why in dropped.items()},
    )


def _tried(choices: Choices, task: Task, ran: Ran) -> Iterator[tuple[str, str]]:
    yield from ((name, text) for name, text in task.sampled.items() if name != FAULTS)
    if WORKLOAD in choices.fixed:  # Another matrix may have it among its choices.
        yield WORKLOAD, choices.fixed[WORKLOAD]
    named = task.sampled[FAULTS].split(",") if FAULTS in task.sampled else []
    usual = (it for it in choices.kinds if without_variant(it) in named and is_usual(it))
    for kind in (*named, *usual):
        if kind == NO_FAULTS or not frozenset(ran.effective).isdisjoint(choices.kinds[kind]):
            yield FAULTS, kind
            if is_usual(kind):
                yield FAULTS, without_variant(kind)


def _spelled(value: object) -> str:
    return ",".join(pairs_in(value)) if isinstance(value, list | dict) else str(value)
