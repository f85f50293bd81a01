"""Say which faults, workloads and options a campaign has covered, and which not.  No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from msgspec import Struct

from hearsay.campaign.records import (
    CampaignResults,
    TaskResult,
)
from hearsay.campaign.sampling.applicability import inapplicable
from hearsay.campaign.sampling.startup import StartupTracker
from hearsay.campaign.sampling.values import FAULTS, RATE, WORKLOAD, Choices, pairs_in
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact
from hearsay.nemesis.kinds.kinds import is_default_variant, without_variant
from hearsay.options.parsing import system_in
from hearsay.options.system_table import BUILT_IN


class Coverage(Struct, frozen=True, kw_only=True):
    """The values that the runs of one system have tried, of those that a campaign can choose.

    The faults that were injected are counted in ``Summary.impacts``, so only the others are here.

    Attributes:
        fixed: The options that the user has set for all random runs, as text.
        reached: For each option, the values of the runs that reached a verdict.
        not_reached: The other values that could have been chosen.
        not_injected: The kinds of faults that could have been chosen, but that no run injected.
        left_out: What is never tried, by the reason for that.
        forbidden: The kinds of faults among that which this machine does not allow.
        inapplicable: The kinds of faults that the runs have shown not to apply, by the reason.
        dropped: The values with which the system does not start, each with the error.
    """

    fixed: str
    reached: dict[str, tuple[str, ...]]
    not_reached: dict[str, tuple[str, ...]]
    not_injected: tuple[str, ...] = ()
    left_out: dict[str, tuple[str, ...]]
    forbidden: tuple[str, ...] = ()
    inapplicable: dict[str, tuple[str, ...]] = {}
    dropped: dict[str, str] = {}


def coverage_of(
    all_choices: Sequence[Choices], tasks: Sequence[Task], results: CampaignResults
) -> Iterator[Coverage]:
    """Yield the coverage of each system among a campaign's ``Choices``."""
    by_system: dict[str, dict[int, Choices]] = {}
    for number, choices in enumerate(all_choices):
        by_system.setdefault(system_in(choices.fixed), {})[number] = choices
    return (_coverage(system, numbered, tasks, results) for system, numbered in by_system.items())


def _coverage(
    system: str, numbered: Mapping[int, Choices], tasks: Sequence[Task], results: CampaignResults
) -> Coverage:
    startup = StartupTracker(tasks, results)
    all_choices = list(numbered.values())
    runs = [
        result
        for result in results.by_task.values()
        if tasks[result.task].choices_index in numbered
        or tasks[result.task].options.system == system
    ]
    seen = {
        value
        for result in runs
        if result.is_conclusive
        for value in (*tasks[result.task].sampled.items(), (WORKLOAD, result.workload))
        if not (value[0] == RATE and "rate_hz" in result.sizes)  # The run got a lower rate.
    }
    dropped = {
        value: result.cause for it in numbered for value, result in startup.dropped(it) if value
    }
    values = dict.fromkeys(
        (name, text) for it in all_choices for name, texts in it.values.items() for text in texts
    )
    reached: dict[str, tuple[str, ...]] = {}
    not_reached: dict[str, tuple[str, ...]] = {}
    for name, text in (value for value in values if value not in dropped and value[0] != FAULTS):
        listed = reached if (name, text) in seen else not_reached
        option = name.replace("_", "-")
        listed[option] = (*listed.get(option, ()), text)
    if system == BUILT_IN:  # It can run any workload, but no campaign sets out to run them all.
        not_reached.pop(WORKLOAD, None)
    kinds = {
        kind: names
        for choices in all_choices
        for kind, names in choices.kinds.items()
        if (FAULTS, kind) in values
    }
    sampled = (kind for it in all_choices if not it.has_pool for kind in it.kinds)
    useless = inapplicable(sampled, sum(filter(None, (it.impact for it in runs)), Impact()))
    families = [
        it for it in useless if it == without_variant(it) or without_variant(it) not in useless
    ]
    first = all_choices[0]
    return Coverage(
        fixed=" ".join(
            f"{name}={_format_value(value)}"
            for name, value in first.fixed.items()
            if all(it.fixed.get(name) == value for it in all_choices)
        ),
        reached=reached,
        not_reached=not_reached,
        not_injected=tuple(
            kind
            for kind, names in kinds.items()
            if kind not in useless
            and not any(_has_injected(result, kind, names) for result in runs)
        ),
        left_out={
            reason: never
            for choices in all_choices
            for reason, names in choices.left_out.items()
            if (never := tuple(it for it in names if (FAULTS, it) not in values))
        },
        forbidden=tuple(dict.fromkeys(kind for it in all_choices for kind in it.forbidden)),
        inapplicable={
            reason: tuple(it for it in families if useless[it] == reason)
            for reason in useless.values()
        },
        dropped={"=".join(value): reason for value, reason in dropped.items()},
    )


def _has_injected(result: TaskResult, kind: str, journal_names: Collection[str]) -> bool:
    """Return whether a run injected ``kind``, whose faults have these names in a journal."""
    if any(kind in (name, without_variant(name)) for name in result.faults):
        return True
    # A journal calls the faults of "kill:all" just "kill", so the run must have requested them.
    is_requested = kind in result.requested_faults or (
        is_default_variant(kind) and without_variant(kind) in result.requested_faults
    )
    return is_requested and any(name in journal_names for name in result.faults)


def _format_value(value: object) -> str:
    return ",".join(pairs_in(value)) if isinstance(value, list | dict) else str(value)
