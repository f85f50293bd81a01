"""A smaller version of a live run, and the reductions that derive it from a run that failed.

The times and the sizes of the reductions are guesses.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import (
    Partition,
)
from hearsay.nemesis.faults.process import Pause
from hearsay.nemesis.faults.target import All, Named, Target
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.shrinking.simplification import (
    as_kill,
    has_random_target,
    pin_targets,
    retarget,
    simpler_faults,
    target_leader,
    without_triggers,
)

KEEP: Final = "keep"
"""The name of the reductions that keep some faults and drop the others."""
IDLE_NS: Final = 3 * SECOND
"""When faults are dropped, the gaps that they leave are first closed to this length."""
DURATION_MIN_NS: Final = 500 * MS
"""No gap and no fault is made shorter than this: the failure would depend on the machine."""
_RUN_MIN_NS: Final = SECOND
"""Closing gaps makes no run shorter than this."""
MARGIN_NS: Final = 2 * SECOND
"""A run goes on for this long after the time at which the violation was seen."""
ONE_BY_ONE_MAX: Final = 8
"""Faults are dropped and simplified one by one only when at most this many are left."""
CLIENTS_MIN: Final = 2
"""A run with one client is never valid, so its test would fail even after the bug is fixed."""
NODES_MIN: Final = 3
"""A smaller cluster cannot be expected to survive the loss of a node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """The parts of a live run that shrinking changes; all ``steps`` end by ``time_ns``."""

    steps: tuple[TimedFault, ...]
    time_ns: int
    client_count: int
    node_count: int

    @property
    def schedule(self) -> Schedule:
        return Schedule(steps=(*self.steps, heal_at(self.time_ns)))

    @property
    def size(self) -> tuple[int, ...]:
        """Return the key by which candidates are ordered; their faults matter most."""
        return *self.severity, self.node_count, self.time_ns, self.client_count

    @property
    def severity(self) -> tuple[int, int]:
        """Return the number of faults, and of those among them that do more than a kill."""
        return len(self.steps), sum(_does_more_than_kill(step.fault) for step in self.steps)


@dataclass(frozen=True, slots=True, kw_only=True)
class ViolationTiming:
    """What a failed run tells about its violation, in nanoseconds of its schedule.

    Attributes:
        since_ns: The time of the earliest operation or event that proves the violation.
        seen_ns: The time at which the violation became visible.
        began: The faults that began, by their index among the steps.
    """

    since_ns: int
    seen_ns: int
    began: Mapping[int, FaultBegan]


class Reduction(NamedTuple):
    """One way to simplify a candidate, such as ("clients", (2,)) or ("keep", (4, 5))."""

    name: str
    args: tuple[int, ...] = ()


def reductions(
    failed: Candidate, timing: ViolationTiming
) -> dict[Reduction, tuple[Candidate, ...]]:
    """Return the ways to simplify a candidate that failed, the most promising first.

    A reduction has several variants, to be tried in turn, where only a trial can tell whether a
    fault must hit the same node or the same role, and whether it must come at the same time.
    """
    variants = {}
    for kept in _subsets(failed, timing):
        distinct = dict.fromkeys(_keep_faults(failed, timing, kept))
        smaller = tuple(variant for variant in distinct if variant.size < failed.size)
        variants[Reduction(KEEP, kept)] = smaller
    for reduction, variant in _refinements(failed):
        if variant != failed:
            variants[reduction] = (variant,)
    return {reduction: found for reduction, found in variants.items() if found}


def until_violation(failed: Candidate, timing: ViolationTiming) -> Candidate:
    """Return the same run up to ``MARGIN_NS`` after its violation; this needs no trial."""
    end_ns = _floor_to_100ms(timing.seen_ns + MARGIN_NS)
    if end_ns >= failed.time_ns:
        return failed

    steps = []
    for step in failed.steps:
        if step.at_ns > timing.seen_ns:
            continue
        left_ns = Nanos(end_ns - step.at_ns)
        steps.append(
            structs.replace(_limit_wait(step, left_ns), duration_ns=min(left_ns, step.duration_ns))
        )
    return replace(
        failed, steps=tuple(steps), time_ns=max([end_ns, *(step.end_ns for step in steps)])
    )


def _subsets(failed: Candidate, timing: ViolationTiming) -> Iterator[tuple[int, ...]]:
    """Yield the indices of faults that may suffice: first the few nearest to the violation."""
    began = timing.began
    before = sorted(number for number in began if began[number].time <= timing.seen_ns)

    def nearest(time_ns: int) -> list[int]:
        def distance(number: int) -> int:
            start_ns = began[number].time
            end_ns = start_ns + failed.steps[number].duration_ns
            return max(start_ns - time_ns, time_ns - end_ns, 0)

        return sorted(before, key=distance)

    likely, less_likely = nearest(timing.seen_ns), nearest(timing.since_ns)
    if _is_seen_in_final_reads(failed, timing):
        # They miss a write that was lost long before.
        likely, less_likely = less_likely, likely

    # First try the faults nearest to either end of the violation, and none at all.
    subsets = [likely[:1], likely[:2], likely[:3], [], less_likely[:1], likely[:5], less_likely[:3]]
    nearer_half = likely[: len(before) // 2]
    up_to_likeliest = [number for number in before if number <= max(likely[:3])]
    subsets += [nearer_half, up_to_likeliest, before]

    # Then try the faults of each kind by themselves.
    kinds = dict.fromkeys(began[number].kind for number in likely)
    subsets += [[number for number in before if began[number].kind == kind] for kind in kinds]

    # Then drop each half, quarter and eighth, as delta debugging does, and keep single faults.
    for parts in (2, 4, 8):
        for part in range(parts):
            start, end = (len(before) * edge // parts for edge in (part, part + 1))
            subsets.append(before[:start] + before[end:])
    subsets += [[number] for number in likely[:ONE_BY_ONE_MAX]]
    return (tuple(sorted(subset)) for subset in subsets)


def _keep_faults(
    failed: Candidate, timing: ViolationTiming, kept: Sequence[int]
) -> Iterator[Candidate]:
    """Yield the variants of a run with only the ``kept`` faults, which ends after the violation."""
    began = {index: timing.began[number] for index, number in enumerate(kept)}
    steps = [failed.steps[number] for number in kept]
    steps = [_shorten_trigger(step, steps, began) for step in steps]
    # Random choices come out differently once other faults are gone.
    random_targets = {
        index: event
        for index, event in began.items()
        if has_random_target(steps[index].fault, event)
    }
    not_hitting_all = {
        index: event for index, event in began.items() if not _hits_all(steps[index].fault)
    }

    def truncate(chosen: Sequence[TimedFault]) -> Candidate:
        end_ns = max((step.end_ns for step in chosen), default=0)
        # A violation that showed only in the final reads, after ``time_ns``, will show in them
        # however early they come. So the run need only last until its proof begins.
        seen_ns = timing.since_ns if _is_seen_in_final_reads(failed, timing) else timing.seen_ns
        time_ns = min(failed.time_ns, _floor_to_100ms(max(end_ns, seen_ns) + MARGIN_NS))
        return replace(failed, steps=tuple(chosen), time_ns=max(time_ns, end_ns))

    at_same_nodes = truncate(pin_targets(steps, random_targets))
    at_leader = truncate([target_leader(step) for step in steps])
    when_triggers_fired = truncate(without_triggers(pin_targets(steps, not_hitting_all), began))
    yield _close_gaps(at_same_nodes, IDLE_NS)
    yield _close_gaps(at_leader, IDLE_NS)
    yield at_same_nodes
    yield when_triggers_fired


def _shorten_trigger(
    step: TimedFault, steps: Sequence[TimedFault], began: Mapping[int, FaultBegan]
) -> TimedFault:
    """Let a trigger give up soon after the time at which it, or its last repetition, fired."""
    if step.when is None:
        return step
    fired_ns = max(event.time for index, event in began.items() if steps[index] == step)
    return _limit_wait(step, _floor_to_100ms(max(0, fired_ns - step.at_ns) + MARGIN_NS))


def _limit_wait(step: TimedFault, wait_max_ns: Nanos) -> TimedFault:
    """Let the trigger of ``step``, if it has one, give up after at most this long."""
    if step.when is None:
        return step
    within_ns = min(wait_max_ns, step.when.within_ns) if step.when.within_ns else wait_max_ns
    return structs.replace(step, when=structs.replace(step.when, within_ns=within_ns))


def _refinements(failed: Candidate) -> Iterator[tuple[Reduction, Candidate]]:
    """Yield simpler candidates that have the same number of faults."""
    steps_to_simplify = failed.steps if len(failed.steps) <= ONE_BY_ONE_MAX else ()
    for index, step in enumerate(steps_to_simplify):
        if (kill := as_kill(step.fault)) is not None:
            with_kill = _with_step(failed, index, structs.replace(step, fault=kill))
            yield Reduction("kill", (index,)), with_kill

    yield from _smaller_runs(failed)

    for index, step in enumerate(steps_to_simplify):
        for reduction, simpler in _simpler_steps(index, step):
            yield reduction, _with_step(failed, index, simpler)


def _smaller_runs(failed: Candidate) -> Iterator[tuple[Reduction, Candidate]]:
    """Yield candidates with fewer nodes, fewer clients, or less time between the faults."""
    for nodes in (1, 2, NODES_MIN):
        if nodes < failed.node_count and (nodes >= NODES_MIN or _needs_no_replicas(failed)):
            yield Reduction("nodes", (nodes,)), _with_nodes(failed, nodes)
    for clients in sorted({CLIENTS_MIN, 3, failed.client_count // 2}):
        if CLIENTS_MIN <= clients < failed.client_count:
            yield Reduction("clients", (clients,)), replace(failed, client_count=clients)
    for idle_ns in (DURATION_MIN_NS, SECOND, IDLE_NS, _floor_to_100ms(failed.time_ns // 2)):
        if idle_ns >= DURATION_MIN_NS:
            yield Reduction("gaps", (idle_ns,)), _close_gaps(failed, idle_ns)


def _simpler_steps(index: int, step: TimedFault) -> Iterator[tuple[Reduction, TimedFault]]:
    """Yield ``step`` with a simpler fault, with half its duration, and without its burst."""
    for number, fault in enumerate(simpler_faults(step.fault)):
        yield Reduction(type(fault).__name__, (index, number)), structs.replace(step, fault=fault)
    if (half_ns := _floor_to_100ms(step.duration_ns // 2)) >= DURATION_MIN_NS:
        yield Reduction("lasts", (index, half_ns)), structs.replace(step, duration_ns=half_ns)
    yield Reduction("burst", (index,)), structs.replace(step, burst=False)


def _with_step(candidate: Candidate, index: int, step: TimedFault) -> Candidate:
    steps = candidate.steps
    return replace(candidate, steps=(*steps[:index], step, *steps[index + 1 :]))


def _close_gaps(candidate: Candidate, idle_ns: int) -> Candidate:
    """Shorten every interval without a fault to ``idle_ns``; overlaps stay as they are."""
    steps = []
    busy_ns = 0  # The time at which the faults so far have all ended.
    saved_ns = 0  # The time that was cut out so far.
    for step in candidate.steps:
        saved_ns += max(0, step.at_ns - busy_ns - idle_ns)
        busy_ns = max(busy_ns, step.end_ns)
        steps.append(structs.replace(step, at_ns=Nanos(step.at_ns - saved_ns)))
    end_ns = min(candidate.time_ns, busy_ns + idle_ns) - saved_ns
    end_ns = max(end_ns, _RUN_MIN_NS)
    return replace(candidate, steps=tuple(steps), time_ns=min(end_ns, candidate.time_ns))


def _with_nodes(candidate: Candidate, node_count: int) -> Candidate:
    """Drop the last nodes; the faults that named one of them get a node that no fault names."""
    names = [NodeId(f"n{number}") for number in range(node_count)]
    named: dict[NodeId, None] = {}

    def collect(target: Target) -> Target:
        if isinstance(target, Named):
            named.update(dict.fromkeys(target.nodes))
        return target

    for step in candidate.steps:
        retarget(step.fault, collect)  # Only to visit the targets; the result is the same fault.
    dropped = [node for node in named if node not in names]
    unused = [node for node in reversed(names) if node not in named]
    replacements = dict(zip(dropped, unused, strict=False))

    def rename(target: Target) -> Target:
        if not isinstance(target, Named):
            return target
        return Named(tuple(replacements.get(node, node) for node in target.nodes))

    steps = (structs.replace(step, fault=retarget(step.fault, rename)) for step in candidate.steps)
    return replace(candidate, steps=tuple(steps), node_count=node_count)


def _needs_no_replicas(candidate: Candidate) -> bool:
    """Return whether the faults make sense with fewer than three nodes.

    A partition or a pause loses no data, and a fault on all nodes leaves no replica anyway.
    """
    faults = (step.fault for step in candidate.steps)
    return all(isinstance(fault, Partition | Pause) or _hits_all(fault) for fault in faults)


def _does_more_than_kill(fault: Fault) -> bool:
    return as_kill(fault) is not None


def _is_seen_in_final_reads(failed: Candidate, timing: ViolationTiming) -> bool:
    return timing.seen_ns > failed.time_ns


def _hits_all(fault: Fault) -> bool:
    return isinstance(getattr(fault, "target", None), All)


def _floor_to_100ms(time_ns: int) -> Nanos:
    """Round down to a tenth of a second."""
    return Nanos(time_ns - time_ns % (100 * MS))
