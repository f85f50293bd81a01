"""A smaller version of a live run, and the moves that derive it from a run that failed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from msgspec import structs

from hearsay.base.names import MS, SECOND, Nanos, NodeId
from hearsay.histories.call import CompareAndSet, StockCall, Txn, Write
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.conditions import Moment
from hearsay.nemesis.fault import Fault
from hearsay.nemesis.faults.clock import BumpClock, DriftClock, SkewClock, StrobeClock
from hearsay.nemesis.faults.disk import DamageFault, LosePower, SlowDisk, TearLog
from hearsay.nemesis.faults.network import (
    Halves,
    Isolate,
    LeaderSide,
    LossyLinks,
    OneWay,
    Partition,
    Shun,
    SlowLinks,
)
from hearsay.nemesis.faults.operator import RemoveNode, ReplaceNode
from hearsay.nemesis.faults.process import CrashAt, Kill, Pause
from hearsay.nemesis.schedule import Schedule, Timed, heal_at
from hearsay.nemesis.target import All, AnyNode, Follower, Leader, Minority, Named, Target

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


# --------------------------------------------------------------------------------------
# Pure functions that derive simpler calls and faults, for a run of any system.


def simpler_calls(call: StockCall) -> Iterator[StockCall]:
    """Yield simpler versions of ``call``: a plain write for a CAS, or shorter transactions."""
    match call:
        case CompareAndSet(key=key, replacement=value):
            yield Write(key, value)
        case Txn(micro=micro) if len(micro) > 1:
            for number in reversed(range(len(micro))):
                yield structs.replace(call, micro=(*micro[:number], *micro[number + 1 :]))
        case _:
            pass


def certain(faults: Sequence[Timed], began: Mapping[int, FaultBegan]) -> tuple[Timed, ...]:
    """Replace the target of each fault, such as "the leader", by the nodes that it actually hit.

    The argument ``began`` maps the index of a fault to its ``FaultBegan`` event in the journal.
    """
    return tuple(
        structs.replace(step, fault=_named(step.fault, began[number])) if number in began else step
        for number, step in enumerate(faults)
    )


def without_triggers(
    faults: Sequence[Timed], began: Mapping[int, FaultBegan], start_ns: int = 0
) -> tuple[Timed, ...]:
    """Give each fault that an event has fired its time and its nodes; drop those that none has.

    ``began`` is as for ``certain``; ``start_ns`` is the journal's time for the schedule's 0.
    """
    steps = [step for step in faults if step.when is None]
    for number, event in began.items():
        if (step := faults[number]).when is not None:
            at_ns = Nanos(event.time - start_ns)
            steps.append(
                structs.replace(step, at_ns=at_ns, fault=_named(step.fault, event), when=None)
            )
    return tuple(sorted(steps, key=lambda step: step.at_ns))


def _named(fault: Fault, began: FaultBegan) -> Fault:
    if not began.nodes:
        return fault
    hit = Named(tuple(NodeId(node) for node in began.nodes))
    match fault:
        case Halves(how=how):
            return Isolate(hit, how=how)
        case OneWay(how=how):
            ends = (sorted({NodeId(cut[end]) for cut in began.cuts}) for end in (0, 1))
            return OneWay(*(Named(tuple(it)) for it in ends), how=how) if began.cuts else fault
        case _:
            return retarget(fault, lambda _: hit)


def retarget(fault: Fault, aim: Callable[[Target], Target]) -> Fault:
    """Return the same fault with ``aim`` applied to its targets."""
    match fault:
        case OneWay(source=source, dest=dest):
            return structs.replace(fault, source=aim(source), dest=aim(dest))
        case _ if hasattr(fault, "target"):
            aimed: Fault = structs.replace(fault, target=aim(fault.target))
            return aimed
        case _:
            return fault


def as_kill(fault: Fault) -> Kill | None:
    """Return the kill that is a part of ``fault``, or ``None`` unless that does more than a kill.

    Shrinkers try it before all other changes to a fault: a result with a power loss sends its
    reader to look for a missing sync.
    """
    if isinstance(fault, LosePower | TearLog | DamageFault | ReplaceNode | CrashAt):
        return Kill(fault.target)
    return None


def simpler_faults(fault: Fault) -> Iterator[Fault]:
    """Yield faults that do a part of what ``fault`` does, or the same with rounder numbers.

    The simplest comes first.  None is harsher or of another manner, as a cut is for a slow link:
    that might cause the same symptom by another bug.  A mere kill is left to ``as_kill``.
    """
    match fault:
        case LosePower(target=target, torn=torn) if torn:
            yield LosePower(target)
        case ReplaceNode(target=target):
            yield RemoveNode(target)
        case CrashAt(target=target, moment=moment, count=count, files=files):
            if count > 1:
                yield CrashAt(target, moment, 1, files)
                yield CrashAt(target, moment, count // 2, files)
            if moment is Moment.ANY:
                yield CrashAt(target, Moment.PERSIST, 1, files)
        case LossyLinks():
            ways = [name for name in ("loss", "duplication", "straggling") if getattr(fault, name)]
            yield from (structs.replace(fault, **{name: 0.0}) for name in ways if len(ways) > 1)
        case SlowLinks(target=target, latency_ns=latency, jitter_ns=jitter):
            if jitter:
                yield SlowLinks(target, latency)
            yield from (SlowLinks(target, Nanos(ns), jitter) for ns in _rounder(latency, jitter))
        case SlowDisk(target=target, latency_ns=latency):
            yield from (SlowDisk(target, Nanos(ns)) for ns in _rounder(latency, 1))
        case BumpClock(target=target, offset_ns=offset):
            sign = 1 if offset > 0 else -1
            yield from (BumpClock(target, sign * ns) for ns in _rounder(abs(offset), 1))
        case SkewClock(target=target, offset_ns=offset):
            yield BumpClock(target, offset)
        case StrobeClock(target=target, offset_ns=offset):
            yield BumpClock(target, offset)
            yield SkewClock(target, offset)
        case DriftClock(target=target, ppm=ppm) if ppm % 1_000:
            yield DriftClock(target, round(ppm, -3))
        case _:
            pass


def _rounder(time: int, least: int) -> Iterator[int]:
    """Yield ``time`` rounded to multiples of 1 s, 100 ms, 10 ms and 1 ms, in that order.

    Skip results that are zero, less than ``least``, or equal to ``time``.
    """
    for unit in (SECOND, 100 * MS, 10 * MS, MS):
        near = (time + unit // 2) // unit * unit
        if near >= max(least, 1) and time % unit:
            yield near
