"""A smaller version of a live run, and the moves that derive it from a run that failed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from msgspec import structs

from hearsay.base.names import MS, SECOND, Nanos, NodeId
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.fault import Fault
from hearsay.nemesis.faults.network import (
    Halves,
    Isolate,
    LeaderSide,
    OneWay,
    Partition,
    Shun,
)
from hearsay.nemesis.faults.process import Pause
from hearsay.nemesis.schedule import Schedule, Timed, heal_at
from hearsay.nemesis.target import All, AnyNode, Follower, Leader, Minority, Named, Target
from hearsay.shrinking.simplification import (
    as_kill,
    certain,
    retarget,
    simpler_faults,
    without_triggers,
)

KEEP: Final = "keep"
"""The name of the moves that keep some faults and drop the others."""
IDLE_NS: Final = 3 * SECOND
"""When faults are dropped, the gaps that they leave are first closed to this length."""
SHORT_NS: Final = 500 * MS
"""No gap and no fault is made shorter than this: the failure would depend on the machine."""
MARGIN_NS: Final = 2 * SECOND
"""A run goes on for this long after the time at which the violation was seen."""
FEW: Final = 8
"""Faults are dropped and simplified one by one only when at most this many are left."""
CLIENTS_MIN: Final = 2
"""A run with one client is never valid, so its test would fail even after the bug is fixed."""
NODES_MIN: Final = 3
"""A smaller cluster cannot be expected to survive the loss of a node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """The parts of a live run that shrinking changes; all ``steps`` end by ``time_ns``."""

    steps: tuple[Timed, ...]
    time_ns: int
    clients: int
    nodes: int

    @property
    def schedule(self) -> Schedule:
        return Schedule(steps=(*self.steps, heal_at(self.time_ns)))

    @property
    def size(self) -> tuple[int, ...]:
        """Return the key by which candidates are ordered; their faults matter most."""
        return *self.severity, self.nodes, self.time_ns, self.clients

    @property
    def severity(self) -> tuple[int, int]:
        """Return the number of faults, and of those among them that do more than a kill."""
        return len(self.steps), sum(as_kill(step.fault) is not None for step in self.steps)


@dataclass(frozen=True, slots=True, kw_only=True)
class Symptom:
    """What a failed run tells about its violation, in nanoseconds of its schedule.

    Attributes:
        since_ns: The time of the earliest operation or event that proves the violation.
        seen_ns: The time at which the violation became visible.
        began: The faults that began, by their index among the steps.
    """

    since_ns: int
    seen_ns: int
    began: Mapping[int, FaultBegan]


class Move(NamedTuple):
    """One way to simplify a candidate, such as ("clients", (2,)) or ("keep", (4, 5))."""

    name: str
    numbers: tuple[int, ...] = ()


def moves(failed: Candidate, symptom: Symptom) -> dict[Move, tuple[Candidate, ...]]:
    """Return the ways to simplify a candidate that failed, the most promising first.

    A move has several forms, to be tried in turn, where only a trial can tell whether a fault must
    hit the same node or the same role, and whether it must come at the same time.
    """
    forms = {
        Move(KEEP, kept): tuple(
            form for form in dict.fromkeys(_keep(failed, symptom, kept)) if form.size < failed.size
        )
        for kept in _subsets(failed, symptom)
    }
    forms |= {move: (form,) for move, form in _refinements(failed) if form != failed}
    return {move: found for move, found in forms.items() if found}


def _subsets(failed: Candidate, symptom: Symptom) -> Iterator[tuple[int, ...]]:
    """Yield the indices of faults that may suffice: first the few nearest to the violation."""
    began = symptom.began
    before = sorted(number for number in began if began[number].time <= symptom.seen_ns)

    def nearest(time_ns: int) -> list[int]:
        def distance(number: int) -> int:
            start_ns = began[number].time
            return max(start_ns - time_ns, time_ns - start_ns - failed.steps[number].duration_ns, 0)

        return sorted(before, key=distance)

    likely, other = nearest(symptom.seen_ns), nearest(symptom.since_ns)
    if symptom.seen_ns > failed.time_ns:
        likely, other = other, likely  # The final reads miss a write that was lost long before.
    subsets = [likely[:1], likely[:2], likely[:3], [], other[:1], likely[:5], other[:3]]
    subsets += [likely[: len(before) // 2], [n for n in before if n <= max(likely[:3])], before]
    kinds = dict.fromkeys(began[number].kind for number in likely)
    subsets += [[number for number in before if began[number].kind == kind] for kind in kinds]
    for parts in (2, 4, FEW):
        for part in range(parts):
            start, end = (len(before) * edge // parts for edge in (part, part + 1))
            subsets.append(before[:start] + before[end:])
    subsets += [[number] for number in likely[:FEW]]
    return (tuple(sorted(subset)) for subset in subsets)


def _keep(failed: Candidate, symptom: Symptom, kept: Sequence[int]) -> Iterator[Candidate]:
    """Yield the forms of a run with only the ``kept`` faults, which ends after the violation."""
    began = {index: symptom.began[number] for index, number in enumerate(kept)}
    steps = [failed.steps[number] for number in kept]
    steps = [_wait_less(step, steps, began) for step in steps]
    # Random choices come out differently once other faults are gone.
    drawn = {
        index: event for index, event in began.items() if _was_drawn(steps[index].fault, event)
    }
    aimed = {index: event for index, event in began.items() if not _hits_all(steps[index].fault)}

    def ending(chosen: Sequence[Timed]) -> Candidate:
        over_ns = max((step.end_ns for step in chosen), default=0)
        # The final reads show what they showed before, however early they come.
        seen_ns = symptom.seen_ns if symptom.seen_ns <= failed.time_ns else symptom.since_ns
        time_ns = min(failed.time_ns, _whole(max(over_ns, seen_ns) + MARGIN_NS))
        return replace(failed, steps=tuple(chosen), time_ns=max(time_ns, over_ns))

    yield _close_gaps(ending(certain(steps, drawn)), IDLE_NS)
    yield _close_gaps(ending([_at_leader(step) for step in steps]), IDLE_NS)
    yield ending(certain(steps, drawn))
    yield ending(without_triggers(certain(steps, aimed), began))


def _wait_less(step: Timed, steps: Sequence[Timed], began: Mapping[int, FaultBegan]) -> Timed:
    """Let a trigger give up soon after the time at which it, or its last repetition, fired."""
    if step.when is None:
        return step
    fired_ns = max(event.time for index, event in began.items() if steps[index] == step)
    within_ns = _whole(max(0, fired_ns - step.at_ns) + MARGIN_NS)
    within_ns = min(within_ns, step.when.within_ns or within_ns)
    return structs.replace(step, when=structs.replace(step.when, within_ns=within_ns))


def _refinements(failed: Candidate) -> Iterator[tuple[Move, Candidate]]:
    """Yield simpler candidates that have the same number of faults."""
    for index, step in enumerate(failed.steps if len(failed.steps) <= FEW else ()):
        if (kill := as_kill(step.fault)) is not None:
            yield (
                Move("kill", (index,)),
                _with_step(failed, index, structs.replace(step, fault=kill)),
            )
    for nodes in (1, 2, NODES_MIN):
        if nodes < failed.nodes and (nodes >= NODES_MIN or _loses_no_minority(failed)):
            yield Move("nodes", (nodes,)), _with_nodes(failed, nodes)
    for clients in sorted({CLIENTS_MIN, 3, failed.clients // 2}):
        if CLIENTS_MIN <= clients < failed.clients:
            yield Move("clients", (clients,)), replace(failed, clients=clients)
    for idle_ns in (SHORT_NS, SECOND, IDLE_NS, _whole(failed.time_ns // 2)):
        if idle_ns >= SHORT_NS:
            yield Move("gaps", (idle_ns,)), _close_gaps(failed, idle_ns)
    for index, step in enumerate(failed.steps if len(failed.steps) <= FEW else ()):
        simpler = {
            Move(type(fault).__name__, (index, number)): structs.replace(step, fault=fault)
            for number, fault in enumerate(simpler_faults(step.fault))
        }
        if (half_ns := _whole(step.duration_ns // 2)) >= SHORT_NS:
            simpler[Move("lasts", (index, half_ns))] = structs.replace(step, duration_ns=half_ns)
        for move, changed in simpler.items():
            yield move, _with_step(failed, index, changed)


def _with_step(candidate: Candidate, index: int, step: Timed) -> Candidate:
    steps = candidate.steps
    return replace(candidate, steps=(*steps[:index], step, *steps[index + 1 :]))


def _close_gaps(candidate: Candidate, idle_ns: int) -> Candidate:
    """Shorten every stretch without a fault to ``idle_ns``; overlaps stay as they are."""
    steps = []
    busy_ns = 0
    saved_ns = 0
    for step in candidate.steps:
        saved_ns += max(0, step.at_ns - busy_ns - idle_ns)
        busy_ns = max(busy_ns, step.end_ns)
        steps.append(structs.replace(step, at_ns=Nanos(step.at_ns - saved_ns)))
    end_ns = max(min(candidate.time_ns, busy_ns + idle_ns) - saved_ns, SECOND)
    return replace(candidate, steps=tuple(steps), time_ns=min(end_ns, candidate.time_ns))


def _with_nodes(candidate: Candidate, nodes: int) -> Candidate:
    """Drop the last nodes; the faults that named one of them get a node that no fault names."""
    names = [NodeId(f"n{number}") for number in range(nodes)]
    named: dict[NodeId, None] = {}

    def note(target: Target) -> Target:
        named.update(dict.fromkeys(target.nodes if isinstance(target, Named) else ()))
        return target

    def rename(target: Target) -> Target:
        if not isinstance(target, Named):
            return target
        return Named(tuple(heirs.get(node, node) for node in target.nodes))

    for step in candidate.steps:
        retarget(step.fault, note)
    spare = [node for node in reversed(names) if node not in named]
    heirs = dict(zip((node for node in named if node not in names), spare, strict=False))
    steps = (structs.replace(step, fault=retarget(step.fault, rename)) for step in candidate.steps)
    return replace(candidate, steps=tuple(steps), nodes=nodes)


def _loses_no_minority(candidate: Candidate) -> bool:
    """Return whether no fault counts on other nodes to keep what its own nodes lose."""
    faults = (step.fault for step in candidate.steps)
    return all(isinstance(fault, Partition | Pause) or _hits_all(fault) for fault in faults)


def _at_leader(step: Timed) -> Timed:
    """Aim a fault at the leader if chance or a name chose its node: another may lead next time."""
    fault = step.fault
    target = getattr(step.fault, "target", None)
    if isinstance(fault, Halves) and fault.leader_side is not LeaderSide.MAJORITY:
        return structs.replace(step, fault=Isolate(Leader(), how=fault.how))
    if isinstance(target, AnyNode | Minority) or (
        isinstance(target, Named) and len(target.nodes) == 1
    ):
        return structs.replace(step, fault=retarget(fault, lambda _: Leader()))
    return step


def _was_drawn(fault: Fault, began: FaultBegan) -> bool:
    """Return whether chance chose the nodes, as it also does for a role that no node has."""
    if isinstance(fault, Halves):
        return fault.leader_side is LeaderSide.ANY or began.leader is None
    if isinstance(fault, OneWay | Shun) and began.leader is None:
        return True
    match getattr(fault, "target", None):
        case Leader():
            return began.leader not in began.nodes
        case Follower():
            return began.leader is None
        case target:
            return isinstance(target, AnyNode | Minority)


def _hits_all(fault: Fault) -> bool:
    return isinstance(getattr(fault, "target", None), All)


def _whole(time_ns: int) -> Nanos:
    """Round down to a tenth of a second."""
    return Nanos(time_ns - time_ns % (100 * MS))
