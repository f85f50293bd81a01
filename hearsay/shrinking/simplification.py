"""Pure functions that derive simpler faults, for a run of any system."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.histories.cluster.event import FaultBegan
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.faults.clock import ClockBump, ClockRate, ClockSkew, ClockStrobe
from hearsay.nemesis.faults.damage import DamageFault
from hearsay.nemesis.faults.disk import CrashTorn, DiskSlow, PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode, ReplaceNode
from hearsay.nemesis.faults.network import (
    Halves,
    Isolate,
    LeaderSide,
    LossyLinks,
    OneWay,
    Shun,
    SlowLinks,
)
from hearsay.nemesis.faults.process import CrashAt, Kill
from hearsay.nemesis.faults.target import AnyNode, Follower, Leader, Minority, Named, Target, Victim
from hearsay.nemesis.schedules.schedule import TimedFault


def pin_targets(
    faults: Sequence[TimedFault], began: Mapping[int, FaultBegan]
) -> tuple[TimedFault, ...]:
    """Replace the target of each fault, such as "the leader", by the nodes that it actually hit.

    The argument ``began`` maps the index of a fault to its ``FaultBegan`` event in the journal.
    """
    return tuple(
        structs.replace(step, fault=_pin_target(step.fault, began[number]))
        if number in began
        else step
        for number, step in enumerate(faults)
    )


def without_triggers(
    faults: Sequence[TimedFault], began: Mapping[int, FaultBegan], start_ns: int = 0
) -> tuple[TimedFault, ...]:
    """Replace each trigger by the time at which it fired, and the nodes that its fault then hit.

    A fault whose trigger never fired is dropped.
    ``began`` is as for ``pin_targets``; ``start_ns`` is the journal's time for the schedule's 0.
    """
    steps = [step for step in faults if step.when is None]
    for number, event in began.items():
        if (step := faults[number]).when is not None:
            at_ns = Nanos(event.time - start_ns)
            steps.append(
                structs.replace(step, at_ns=at_ns, fault=_pin_target(step.fault, event), when=None)
            )
    return tuple(sorted(steps, key=lambda step: step.at_ns))


def _pin_target(fault: Fault, began: FaultBegan) -> Fault:
    if not began.nodes:
        return fault
    hit = Named(tuple(NodeId(node) for node in began.nodes))
    match fault:
        case Halves(how=how):
            return Isolate(hit, how=how)
        case OneWay(how=how):
            if not began.cuts:
                return fault
            sources = sorted({NodeId(source) for source, _ in began.cuts})
            targets = sorted({NodeId(target) for _, target in began.cuts})
            return OneWay(Named(tuple(sources)), Named(tuple(targets)), how=how)
        case _:
            return retarget(fault, lambda _: hit)


def target_leader(step: TimedFault) -> TimedFault:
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


def has_random_target(fault: Fault, began: FaultBegan) -> bool:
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
            return isinstance(target, AnyNode | Minority | Victim)


def retarget(fault: Fault, map_target: Callable[[Target], Target]) -> Fault:
    """Return the same fault with ``map_target`` applied to its targets."""
    match fault:
        case OneWay(source=source, dest=dest):
            return structs.replace(fault, source=map_target(source), dest=map_target(dest))
        case _ if hasattr(fault, "target"):
            targeted: Fault = structs.replace(fault, target=map_target(fault.target))
            return targeted
        case _:
            return fault


def as_kill(fault: Fault) -> Kill | None:
    """Return a plain kill if ``fault`` kills a node and does more besides; otherwise ``None``.

    Shrinkers try it before all other changes to a fault: a result with a power loss sends its
    reader to look for a missing sync.
    """
    if isinstance(fault, PowerLoss | CrashTorn | DamageFault | ReplaceNode | CrashAt):
        return Kill(fault.target)
    return None


def simpler_faults(fault: Fault) -> Iterator[Fault]:  # noqa: C901  It is a flat match.
    """Yield faults that do a part of what ``fault`` does, or the same with rounder numbers.

    The simplest comes first.  None is harsher or of another manner, as a cut is for a slow link:
    that might cause the same symptom by another bug.  A mere kill is left to ``as_kill``.
    """
    match fault:
        case PowerLoss(target=target, torn=torn) if torn:
            yield PowerLoss(target)
        case ReplaceNode(target=target):
            yield RemoveNode(target)
        case CrashAt():
            yield from _simpler_crashes(fault)
        case LossyLinks():
            yield from _simpler_lossy_links(fault)
        case SlowLinks():
            yield from _simpler_slow_links(fault)
        case DiskSlow(target=target, latency_ns=latency):
            yield from (DiskSlow(target, Nanos(ns)) for ns in _roundings(latency))
        case ClockBump(target=target, offset_ns=offset):
            sign = 1 if offset > 0 else -1
            yield from (ClockBump(target, sign * ns) for ns in _roundings(abs(offset)))
        case ClockSkew(target=target, offset_ns=offset):
            yield ClockBump(target, offset)
        case ClockStrobe(target=target, offset_ns=offset):
            yield ClockBump(target, offset)
            yield ClockSkew(target, offset)
        case ClockRate(target=target, ppm=ppm) if ppm % 1_000:
            yield ClockRate(target, round(ppm, -3))
        case _:
            pass


def _simpler_crashes(crash: CrashAt) -> Iterator[CrashAt]:
    target, files = crash.target, crash.files
    if crash.count > 1:
        yield CrashAt(target, crash.moment, count=1, files=files)
        yield CrashAt(target, crash.moment, count=crash.count // 2, files=files)
    if crash.moment in (CrashMoment.ANY, CrashMoment.RARE):
        yield CrashAt(target, CrashMoment.BEFORE_WRITE, count=1, files=files)


def _simpler_lossy_links(fault: LossyLinks) -> Iterator[LossyLinks]:
    """Yield ``fault`` without each of its modes in turn, if it has several."""
    modes = [name for name in ("loss", "duplication", "straggling") if getattr(fault, name)]
    if len(modes) > 1:
        for name in modes:
            yield structs.replace(fault, **{name: 0.0})


def _simpler_slow_links(fault: SlowLinks) -> Iterator[SlowLinks]:
    target, jitter_ns, direction = fault.target, fault.jitter_ns, fault.direction
    if jitter_ns:
        yield SlowLinks(target, fault.latency_ns, direction=direction)
    for latency_ns in _roundings(fault.latency_ns, min_ns=jitter_ns):
        yield SlowLinks(target, Nanos(latency_ns), jitter_ns, direction=direction)


def _roundings(time_ns: int, min_ns: int = 1) -> Iterator[int]:
    """Yield ``time_ns`` rounded to multiples of 1 s, 100 ms, 10 ms and 1 ms, in that order.

    Skip results that are zero, less than ``min_ns``, or equal to ``time_ns``.
    """
    for unit in (SECOND, 100 * MS, 10 * MS, MS):
        rounded_ns = (time_ns + unit // 2) // unit * unit
        if rounded_ns >= max(min_ns, 1) and time_ns % unit:
            yield rounded_ns
