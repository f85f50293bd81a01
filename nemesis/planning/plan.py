"""Sample a schedule: which faults happen, and in which order, from seeded random streams.

A *template* is a fault such as "kill the leader", or a series of faults; each kind has several.
They are put on the time line in one of three ways:

1. Without pacing, the run is divided into fixed *windows*, and each gets one template.
2. A *paced* plan gives only the earliest times. During the run, a step that ``waits`` begins when
   the system serves again, and one that ``holds`` ends when the system has reacted to it.
3. A paced plan that aims at the leader, or overlaps few kinds, is made of *sequences*: faults that
   build on each other (``SequenceSampler``).

With ``at_events``, each fault also gets a *follow-up*: a second fault that begins at an event of
the recovery, such as the next election.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple, get_args

from msgspec.structs import replace

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.errors import ImpossiblePlan
from hearsay.nemesis.faults.clock import ClockFault
from hearsay.nemesis.faults.network import Partition
from hearsay.nemesis.faults.process import StopFault
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import FaultTemplate, stays_active, steps_of
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.planning.follow_ups import add_follow_up
from hearsay.nemesis.planning.parameters import sample_parameters
from hearsay.nemesis.planning.sequences import KINDS_MAX, SequenceSampler
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.nemesis.schedules.trigger import BecomesLeader, Trigger

# All times and shares in this file are guesses.
_BRIEF_SHARE: Final = 0.2
"""This share of paced faults ends too soon for a reaction, and the next one hits the recovery."""

# The least and the most milliseconds that a paced plan allows ...
_FIRST_MS: Final = (500, 1_000)  # before the first fault;
_TAIL_MS: Final = 300  # after the last one;
_BRIEF_MS: Final = (50, 600)  # for a brief fault, and after it;
_GAP_MS: Final = (100, 400)  # after any other, since the next one also waits for service;
_SILENCING_MS: Final = (600, 2_500)  # for a fault that stops nodes or cuts them off;
_CLOCK_MS: Final = (3_000, 7_000)  # for a wrong clock, which shows only when timers expire;
_OTHER_MS: Final = (1_500, 4_000)  # for any other fault, or a series;
_EVENT_MS: Final = (2_500, 4_000)  # for a follow-up, with its wait for the event.


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultTiming:
    """The timing of the faults in a run; all fields are in nanoseconds.

    Attributes:
        first_ns: The time before the first fault, for the cluster to settle.
        duration_min_ns, duration_max_ns: The shortest and longest time that one fault is active.
        recovery_ns: The least time between two faults.
        interval_ns: The time allowed per fault, recovery included; it sets how many faults a run
            gets.
        tail_ns: The quiet time at the end, after ``HealAll``.
    """

    first_ns: int = 3 * SECOND
    duration_min_ns: int = 2 * SECOND
    duration_max_ns: int = 5 * SECOND
    recovery_ns: int = 1_500 * MS
    interval_ns: int = 4_200 * MS
    tail_ns: int = 1_500 * MS

    def __post_init__(self) -> None:
        if not 0 < self.duration_min_ns <= self.duration_max_ns:
            raise ImpossiblePlan(
                f"duration: the minimum ({self.duration_min_ns} ns) must be positive,"
                f" and at most the maximum ({self.duration_max_ns} ns)"
            )
        if min(self.first_ns, self.recovery_ns, self.tail_ns) < 0:
            raise ImpossiblePlan("first_ns, recovery_ns and tail_ns must not be negative")
        if self.interval_ns < self.duration_min_ns + self.recovery_ns:
            raise ImpossiblePlan(
                f"interval: {self.interval_ns} ns has no room for a fault of"
                f" {self.duration_min_ns} ns and a recovery of {self.recovery_ns} ns"
            )


def plan(
    rng: random.Random,
    kinds: Collection[str],
    nodes: Sequence[NodeId],
    until_ns: Nanos,
    *,
    timing: FaultTiming | None = None,
    is_paced: bool = False,
    scale: float = 1.0,
    leader_first: bool = True,
    at_once: int = 1,
    at_events: bool = False,
    at_leader: bool = False,
    lasting_ns: int = 0,
    catalogue: Catalogue = SIMULATOR_CATALOGUE,
    parameters_rng: random.Random | None = None,
) -> Schedule:
    """Sample a schedule for a run that ends at ``until_ns``; equal arguments give equal results.

    The kinds take turns, and each kind uses all its templates before it repeats one. If the run is
    too short for ``timing``, a single fault lasts from 25% to 75% of the run.

    Args:
        rng: Chooses the faults and their times.
        kinds: Kinds, or variants of kinds.  Without any there is only ``HealAll``.
        nodes: All nodes of the cluster.
        until_ns: The time at which the run ends.
        timing: The timing of the faults; the default gives six faults in 30 s.
        is_paced: True if the system's progress decides instead; see ``TimedFault``.
        scale: The factor by which the times of a paced plan are multiplied.
        leader_first: True if each kind begins with the template aimed at the leader.
        at_once: The number of faults that may be active at the same time. This many independent
            plans are sampled and merged; but a paced plan with few kinds gets ``sequences``.
        at_events: True if each fault is followed by one that begins at an event.
        at_leader: True if a paced plan forces one change of the leader after another.
        lasting_ns: If not 0, a plan with ``at_leader`` now and then holds one fault for this long.
        catalogue: The faults that the system supports.
        parameters_rng: Samples the parameters of the faults, such as delays; without it, they are
            those of the templates.

    Raises:
        ImpossiblePlan: A kind is unknown or needs more nodes, or ``until_ns`` or ``at_once`` is not
            positive.
    """
    _check_arguments(until_ns, catalogue, at_once=at_once, at_events=at_events)
    timing = timing or FaultTiming()
    # Any fixed order would do, but changing this one would change the schedule of every seed.
    ordered = sorted(frozenset(kinds), key=lambda kind: (kind == "lossy", kind.split(":")[::-1]))
    templates_by_kind = [catalogue.templates(kind, nodes) for kind in ordered]
    if not templates_by_kind:
        return _with_healing([], until_ns - timing.tail_ns)

    overlaps_few_kinds = at_once > 1 and len(templates_by_kind) <= KINDS_MAX
    has_sequences = is_paced and (at_leader or overlaps_few_kinds)
    if has_sequences:
        # A short run has only one sequence, which must not always be about the leader.
        leader_first = False

    def sample_windows_and_templates() -> tuple[list[_Window], Iterator[FaultTemplate]]:
        # A paced plan uses no windows, but skipping their draws would change every seed's schedule.
        windows = _sample_windows(rng, until_ns, timing)
        templates = _interleave(rng, templates_by_kind, leader_first=leader_first)
        if parameters_rng is not None:
            templates = map(partial(sample_parameters, parameters_rng), templates)
        return windows, templates

    # A run that is too short for ``timing`` has no time to wait for the system, either.
    waits_for_system = is_paced and (at_leader or not _is_too_short(until_ns, timing))
    paced_deadline_ns = until_ns - round(scale * _TAIL_MS) * MS
    heal_ns = until_ns - timing.tail_ns

    if waits_for_system and has_sequences:
        # The faults of a sequence already overlap, so one plan is enough.
        _windows, templates = sample_windows_and_templates()
        sampler = SequenceSampler(
            rng=rng,
            templates=templates,
            kinds=templates_by_kind,
            nodes=nodes,
            catalogue=catalogue,
            scale=scale,
            at_once=at_once,
            at_events=at_events,
            at_leader=at_leader,
            lasting_ns=lasting_ns,
        )
        first_ns = round(scale * _FIRST_MS[0]) * MS
        return _with_healing(sampler.steps(first_ns, paced_deadline_ns), heal_ns)

    steps: list[TimedFault] = []
    for _ in range(at_once):
        windows, templates = sample_windows_and_templates()
        if waits_for_system:
            steps += _plan_paced(
                rng,
                templates,
                paced_deadline_ns,
                catalogue,
                scale=scale,
                at_events=at_events,
                is_single_node=len(nodes) == 1,
            )
        elif at_events:
            steps += _fill_with_follow_ups(rng, windows, templates, catalogue, heal_ns)
        else:
            steps += _fill_windows(windows, templates, until_ns, timing)
    return _with_healing(steps, heal_ns)


class _Window(NamedTuple):
    """The time that a plan without pacing sets aside for one fault."""

    start_ns: int
    duration_ns: int

    @property
    def end_ns(self) -> int:
        return self.start_ns + self.duration_ns


def _check_arguments(until_ns: int, catalogue: Catalogue, *, at_once: int, at_events: bool) -> None:
    if until_ns <= 0:
        raise ImpossiblePlan(f"until_ns: {until_ns} is not positive")
    if at_once < 1:
        raise ImpossiblePlan(f"at_once: {at_once} is too small; it must be at least 1")
    if at_events and catalogue.unsupported_triggers.keys() >= {*get_args(Trigger)}:
        raise ImpossiblePlan(
            f"--at-events has no event to wait for: {catalogue.unsupported_triggers[BecomesLeader]}"
        )


def _with_healing(steps: Sequence[TimedFault], earliest_ns: int) -> Schedule:
    """Sort ``steps``, and heal when the last one has ended, but not before ``earliest_ns``."""
    ordered = sorted(steps, key=lambda step: step.at_ns)
    ended_ns = max((step.end_ns for step in steps), default=0)
    return Schedule(steps=(*ordered, heal_at(max(ended_ns, earliest_ns))))


def _fill_windows(
    windows: Sequence[_Window],
    templates: Iterator[FaultTemplate],
    until_ns: int,
    timing: FaultTiming,
) -> list[TimedFault]:
    """Schedule one item of ``templates`` in each time window, and return the timed faults.

    An item is a single fault, or a ``FaultSeries`` of several. If a series outlasts its window, the
    next item begins later. Faults that would last into the final ``timing.tail_ns`` of the run are
    left out.
    """
    steps: list[TimedFault] = []
    free_ns = 0
    for window in windows:
        at_ns = max(window.start_ns, free_ns)
        next_steps = steps_of(next(templates), at_ns, window.duration_ns)

        deadline_ns = max(until_ns - timing.tail_ns, window.end_ns)
        fitting = [step for step in next_steps if step.at_ns + step.duration_ns <= deadline_ns]
        if not fitting and at_ns == window.start_ns:
            # Even the first fault of the series is too long, so it is cut to fit the window.
            fitting = [replace(next_steps[0], duration_ns=Nanos(window.duration_ns))]
        steps += fitting
        free_ns = next_steps[-1].at_ns + next_steps[-1].duration_ns + timing.recovery_ns
    return steps


def _fill_with_follow_ups(
    rng: random.Random,
    windows: Sequence[_Window],
    templates: Iterator[FaultTemplate],
    catalogue: Catalogue,
    deadline_ns: int,
) -> list[TimedFault]:
    """Schedule an item of ``templates`` and its follow-up in every two windows.

    A series keeps all its steps, and delays what comes after it.  If it would last beyond
    ``deadline_ns`` it is left out, unless it is the first: that one is cut short.
    """
    steps: list[TimedFault] = []
    deadline_ns = max(deadline_ns, windows[-1].end_ns)
    overrun_ns = 0
    for number in range(0, len(windows), 2):
        at_ns, duration_ns = windows[number]
        end_ns = windows[min(number + 1, len(windows) - 1)].end_ns
        is_last_window = end_ns == at_ns + duration_ns
        if is_last_window:  # Both faults must share it.
            duration_ns = _floor_to_ms(duration_ns // 4)

        first = steps_of(next(templates), at_ns + overrun_ns, duration_ns)
        follow_up_room_ns = end_ns - at_ns - duration_ns
        # The two parts are the fault and its follow-up.  The plan ends at one that does not fit.
        for part in add_follow_up(rng, first, next(templates), follow_up_room_ns, catalogue):
            if any(step.end_ns > deadline_ns for step in part):
                return steps or _cut_to_fit(part, deadline_ns, duration_ns)
            steps += part
        overrun_ns = max(0, max(step.end_ns for step in steps) - end_ns)
    return steps


def _cut_to_fit(
    series: Sequence[TimedFault], deadline_ns: int, duration_ns: int
) -> list[TimedFault]:
    """Return the steps that end by ``deadline_ns``, or else the first, cut to ``duration_ns``."""
    fitting = [step for step in series if step.end_ns <= deadline_ns]
    return fitting or [replace(series[0], duration_ns=Nanos(duration_ns))]


def _is_too_short(until_ns: int, timing: FaultTiming) -> bool:
    """Return whether a run has no room for even one fault with ``timing``."""
    available_ns = until_ns - timing.first_ns - timing.tail_ns
    return available_ns < timing.duration_min_ns + timing.recovery_ns


def _sample_windows(rng: random.Random, until_ns: int, timing: FaultTiming) -> list[_Window]:
    """Sample the start and the duration of each fault.

    Each fault and each recovery gets its minimum time, and the time left over is shared out at
    random, so all faults always fit. Times are rounded down to whole milliseconds.
    """
    if _is_too_short(until_ns, timing):
        return [_Window(start_ns=until_ns // 4, duration_ns=until_ns // 2)]

    available_ns = until_ns - timing.first_ns - timing.tail_ns
    min_ns = timing.duration_min_ns + timing.recovery_ns
    count = max(1, available_ns // timing.interval_ns)
    # On average, a fault gets twice as much of the spare time as the recovery after it.
    shares = [(rng.expovariate(1.0), rng.expovariate(2.0)) for _ in range(count)]
    unit_ns = (available_ns - count * min_ns) / sum(map(sum, shares))
    extra_max_ns = timing.duration_max_ns - timing.duration_min_ns

    windows = []
    at_ns = timing.first_ns
    for duration_share, recovery_share in shares:
        duration_ns = timing.duration_min_ns + min(extra_max_ns, int(duration_share * unit_ns))
        windows.append(_Window(_floor_to_ms(at_ns), _floor_to_ms(duration_ns)))
        at_ns += duration_ns + timing.recovery_ns + int(recovery_share * unit_ns)
    return windows


def _floor_to_ms(time_ns: int) -> int:
    return time_ns // MS * MS


def _interleave(
    rng: random.Random, kinds: Sequence[Sequence[FaultTemplate]], *, leader_first: bool
) -> Iterator[FaultTemplate]:
    """Yield templates forever, in rounds: one of each fault kind, in random order."""
    cycles = [_shuffled_cycle(rng, templates, leader_first=leader_first) for templates in kinds]
    while True:
        for cycle in rng.sample(cycles, len(cycles)):
            yield next(cycle)


def _shuffled_cycle(
    rng: random.Random, templates: Sequence[FaultTemplate], *, leader_first: bool
) -> Iterator[FaultTemplate]:
    """Yield the templates of one fault kind forever, shuffled again for each round.

    ``templates[0]`` is aimed at the leader. If ``leader_first`` is true, it opens the first round.
    """
    first, *others = templates
    if leader_first:
        yield first
        yield from rng.sample(others, len(others))
    while True:
        yield from rng.sample(templates, len(templates))


def _plan_paced(
    rng: random.Random,
    templates: Iterator[FaultTemplate],
    deadline_ns: int,
    catalogue: Catalogue,
    *,
    scale: float,
    at_events: bool,
    is_single_node: bool,
) -> list[TimedFault]:
    """Schedule ``templates`` one after another until ``deadline_ns``."""

    def sample_ns(limits_ms: tuple[int, int]) -> int:
        return round(scale * rng.randint(*limits_ms)) * MS

    steps: list[TimedFault] = []
    at_ns = sample_ns(_FIRST_MS)
    waits = True
    while at_ns < deadline_ns:
        template = next(templates)
        is_brief = bool(steps) and _stops_or_partitions(template) and rng.random() < _BRIEF_SHARE
        active_ms = _BRIEF_MS if is_brief else _usual_duration_ms(template)
        gap_ms = _BRIEF_MS if is_brief else _GAP_MS
        if is_single_node and isinstance(template, StopFault):
            # Nobody takes over from a single node, so a long outage tests nothing. The time is
            # better spent between the faults, where the node takes writes that it could lose.
            active_ms, gap_ms = gap_ms, active_ms

        duration_ns = min(sample_ns(active_ms), deadline_ns - at_ns)
        next_steps = [
            replace(step, holds=not is_brief and stays_active(template, step.fault))
            for step in steps_of(template, at_ns, duration_ns)
        ]
        next_steps[0] = replace(next_steps[0], waits=waits)
        if at_events:
            provoking, follow_up = add_follow_up(
                rng, next_steps, next(templates), sample_ns(_EVENT_MS), catalogue
            )
            next_steps = [*provoking, *follow_up]

        steps += (step for step in next_steps if step.end_ns <= deadline_ns)
        at_ns = max(step.end_ns for step in next_steps) + sample_ns(gap_ms)
        # After a brief fault, the next one does not wait for service, and so hits the recovery.
        waits = not is_brief
    return steps


def _stops_or_partitions(template: FaultTemplate) -> bool:
    return isinstance(template, Partition) or getattr(template, "silences", False)


def _usual_duration_ms(template: FaultTemplate) -> tuple[int, int]:
    if isinstance(template, ClockFault):
        return _CLOCK_MS
    if _stops_or_partitions(template):
        return _SILENCING_MS
    return _OTHER_MS
