"""Say which faults, workloads and options a campaign has covered, and which not.  No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from msgspec import Struct

from hearsay.campaign.records import (
    CampaignResults,
    TaskResult,
)
from hearsay.campaign.sampling.applicability import inapplicable
from hearsay.campaign.sampling.startup import StartupTracker
from hearsay.campaign.sampling.values import FAULTS, RATE, WORKLOAD, Choices, OptionValue, pairs_in
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact
from hearsay.nemesis.kinds.kinds import is_usual_variant, without_variant
from hearsay.options.parsing import system_in
from hearsay.options.system_table import BUILT_IN


class Coverage(Struct, frozen=True, kw_only=True):
    """The values that the runs of one system have tried, of those that a campaign can choose.

    ``reached`` and ``not_reached`` leave out the faults.  ``Summary.impacts`` counts those that
    were injected, and ``not_injected`` has the rest.

    Attributes:
        fixed: The options that the user has set for all random runs, as text.
        reached: For each option, the values of the runs that reached a verdict.
        not_reached: The other values that could have been chosen.
        not_injected: The kinds of faults that could have been chosen, but that no run injected.
        left_out: What is never tried, by the reason for that.
        forbidden: Those kinds of faults in ``left_out`` that this machine does not allow.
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
    for system, choices_by_index in by_system.items():
        yield _coverage(system, choices_by_index, tasks, results)


def _coverage(
    system: str,
    choices_by_index: Mapping[int, Choices],
    tasks: Sequence[Task],
    results: CampaignResults,
) -> Coverage:
    def is_of_system(task: Task) -> bool:
        """Return whether it is a random run of these choices, or a listed run of the system."""
        return task.choices_index in choices_by_index or task.options.system == system

    all_choices = list(choices_by_index.values())
    runs = [result for result in results.by_task.values() if is_of_system(tasks[result.task])]
    values = _possible_values(all_choices)
    dropped = _dropped_values(choices_by_index, StartupTracker(tasks, results))

    startable = [
        (name, text) for name, text in values if name != FAULTS and (name, text) not in dropped
    ]
    tried = _tried_values(runs, tasks)
    reached = _by_option(value for value in startable if value in tried)
    not_reached = _by_option(value for value in startable if value not in tried)
    if system == BUILT_IN:  # It can run any workload, but no campaign sets out to run them all.
        not_reached.pop(WORKLOAD, None)

    # The user has named the faults of a pool, so only the others are ever left out as useless.
    without_pool = (choices for choices in all_choices if not choices.has_named_faults)
    impact = sum((result.impact for result in runs if result.impact), Impact())
    useless = inapplicable((kind for choices in without_pool for kind in choices.kinds), impact)
    missing = (kind for kind in _not_injected(all_choices, runs) if (FAULTS, kind) in values)

    return Coverage(
        fixed=_shared_options(all_choices),
        reached=reached,
        not_reached=not_reached,
        not_injected=tuple(kind for kind in missing if kind not in useless),
        left_out=_left_out(all_choices, values),
        forbidden=tuple(
            dict.fromkeys(kind for choices in all_choices for kind in choices.forbidden)
        ),
        inapplicable=_families_by_reason(useless),
        dropped={f"{name}={text}": reason for (name, text), reason in dropped.items()},
    )


def _possible_values(all_choices: Iterable[Choices]) -> list[OptionValue]:
    values = []
    for choices in all_choices:
        for name, texts in choices.values.items():
            values += [(name, text) for text in texts]
    return list(dict.fromkeys(values))


def _dropped_values(indexes: Iterable[int], startup: StartupTracker) -> dict[OptionValue, str]:
    """Map each value with which the system does not start to the error."""
    dropped = {}
    for index in indexes:
        for value, result in startup.dropped(index):
            if value is not None:  # Otherwise the system does not start even with its defaults.
                dropped[value] = result.cause
    return dropped


def _tried_values(runs: Iterable[TaskResult], tasks: Sequence[Task]) -> set[OptionValue]:
    """Return the values of the runs that have reached a verdict."""
    tried: set[OptionValue] = set()
    for result in runs:
        if not result.is_conclusive:
            continue
        sampled = dict(tasks[result.task].sampled)
        has_lowered_rate = "rate_hz" in result.sizes
        if has_lowered_rate:  # The rate that was chosen for it was not tried, then.
            sampled.pop(RATE, None)
        tried.update(sampled.items())
        tried.add((WORKLOAD, result.workload))
    return tried


def _by_option(values: Iterable[OptionValue]) -> dict[str, tuple[str, ...]]:
    by_option: dict[str, tuple[str, ...]] = {}
    for name, text in values:
        option = name.replace("_", "-")
        by_option[option] = (*by_option.get(option, ()), text)
    return by_option


def _not_injected(all_choices: Iterable[Choices], runs: Sequence[TaskResult]) -> Iterator[str]:
    journal_names = {
        kind: names for choices in all_choices for kind, names in choices.kinds.items()
    }
    for kind, names in journal_names.items():
        if not any(_has_injected(result, kind, names) for result in runs):
            yield kind


def _shared_options(all_choices: Sequence[Choices]) -> str:
    """Describe the options that the user has set alike in all of these matrices."""
    return " ".join(
        f"{name}={_format_value(value)}"
        for name, value in all_choices[0].fixed.items()
        if all(choices.fixed.get(name) == value for choices in all_choices)
    )


def _left_out(
    all_choices: Iterable[Choices], values: Collection[OptionValue]
) -> dict[str, tuple[str, ...]]:
    left_out: dict[str, tuple[str, ...]] = {}
    for choices in all_choices:
        for reason, names in choices.left_out.items():
            # One matrix may leave out a fault that another one tries, with more nodes for example.
            if never := tuple(name for name in names if (FAULTS, name) not in values):
                left_out[reason] = tuple(dict.fromkeys((*left_out.get(reason, ()), *never)))
    return left_out


def _families_by_reason(reasons: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Group kinds of faults by their ``reasons``; "disk" stands for "disk:full" and its like."""
    by_reason: dict[str, tuple[str, ...]] = dict.fromkeys(reasons.values(), ())
    for kind, reason in reasons.items():
        family = without_variant(kind)
        if kind == family or family not in reasons:
            by_reason[reason] += (kind,)
    return by_reason


def _has_injected(result: TaskResult, kind: str, journal_names: Collection[str]) -> bool:
    """Return whether a run injected ``kind``, whose faults have these names in a journal."""
    if any(kind in (name, without_variant(name)) for name in result.faults):
        return True
    # A journal calls the faults of "kill:all" just "kill", so the run must have requested them.
    is_requested = kind in result.requested_faults or (
        is_usual_variant(kind) and without_variant(kind) in result.requested_faults
    )
    return is_requested and any(name in journal_names for name in result.faults)


def _format_value(value: object) -> str:
    return ",".join(pairs_in(value)) if isinstance(value, list | dict) else str(value)
