"""The kinds of faults that users can ask for by name, such as "partition" or "kill".

Each kind stands for a list of *variants*. A variant is a single fault, such as "isolate the
leader", or a ``FaultSeries``. The variant aimed at the leader comes first. A narrower name selects
only some variants: "bridge" selects the variants of "partition" that are bridges.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from typing import Final, TypeAlias, get_args

from hearsay.nemesis.errors import ImpossiblePlan, UnknownFault
from hearsay.nemesis.fault import (
    Bridge,
    BumpClock,
    CrashAt,
    Custom,
    DriftClock,
    FailSync,
    Fault,
    FillDisk,
    FlappingPrimary,
    FlipBit,
    Halves,
    Impair,
    Isolate,
    Kill,
    LeaderSide,
    LoseDisk,
    LosePower,
    LossyLinks,
    MajoritiesRing,
    NonTransitive,
    OneWay,
    Pause,
    ReadOnlyDisk,
    RemoveNode,
    ReplaceNode,
    ResetConnections,
    RestoreFile,
    Shun,
    Sieve,
    SkewClock,
    SlowDisk,
    SlowLinks,
    StrobeClock,
    TearLog,
    Terminate,
    TransferLeadership,
    TruncateFile,
    ZeroBlock,
    kind_of,
)
from hearsay.nemesis.partition import RING_MIN
from hearsay.nemesis.schedule import Timed
from hearsay.nemesis.target import (
    All,
    AnyNode,
    Follower,
    Leader,
    Minority,
    Named,
    Target,
    minority_size,
)
from hearsay.system_under_test.conditions import (
    RPC_FAULT_PHRASES,
    Condition,
    Crowded,
    Distribution,
    HalfOpen,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Throttled,
)
from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.names import MS, SECOND, Nanos, NodeId

DAMAGE: Final = "damage"
"""The kind that has those faults of "disk" that destroy synced data."""

DRIFT_PPM: Final = 4_000
"""The clock drift to inject, in parts per million; it is within what leases tolerate."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultSeries:
    """Faults that are injected one after another at a fixed rate, such as a rolling restart.

    Every ``period_ns`` the next fault begins, and it is undone ``held_ns`` later. After the last of
    ``faults``, the series starts over.
    """

    faults: tuple[Fault, ...]
    period_ns: int
    held_ns: int

    def describe(self) -> str:
        """Return the series in words, such as "every 1.2 s, for 500 ms: kill the leader"."""
        held = f", for {self.held_ns / 1e6:g} ms" if self.held_ns else ", undone at once"
        if isinstance(self.faults[0], Custom):  # It is in a series if there is nothing to undo.
            held = ""
        what = ", ".join(dict.fromkeys(fault.describe() for fault in self.faults))
        return f"every {self.period_ns / 1e9:g} s{held}: {what}"

    def steps(self, at_ns: int, duration_ns: int) -> tuple[Timed, ...]:
        """Return the timed faults of this series, from ``at_ns`` on for about ``duration_ns``.

        Every fault occurs at least once, even if that takes longer.
        """
        count = max(len(self.faults), duration_ns // self.period_ns)
        return tuple(
            Timed(
                at_ns=Nanos(at_ns + number * self.period_ns),
                duration_ns=Nanos(self.held_ns),
                fault=self.faults[number % len(self.faults)],
            )
            for number in range(count)
        )


Variant: TypeAlias = Fault | FaultSeries


def steps_of(variant: Variant, at_ns: int, duration_ns: int) -> Sequence[Timed]:
    """Return the timed faults of ``variant``; a series may take longer than ``duration_ns``."""
    if isinstance(variant, FaultSeries):
        return variant.steps(at_ns, duration_ns)
    return (Timed(at_ns=Nanos(at_ns), duration_ns=Nanos(duration_ns), fault=variant),)


def variants_of(
    kind: str, nodes: Sequence[NodeId], kinds: Mapping[str, FaultKind] | None = None
) -> Sequence[Variant]:
    """Return the variants of ``kind`` in a cluster of ``nodes``; there is at least one.

    ``kinds`` are the stock kinds unless they are given.

    Raises:
        ImpossiblePlan: There is no such kind, or it needs more nodes.
    """
    kinds = kinds or FAULT_KINDS
    if kind in kinds:
        least = kinds[kind].nodes_min
        if len(nodes) < least:
            raise ImpossiblePlan(f"{kind} needs at least {least} nodes; this run has {len(nodes)}")
        return kinds[kind].variants(nodes)
    alone = tuple(fault for fault in _faults_of_all(nodes) if kind_of(fault) == kind)
    if not alone:
        raise UnknownFault(kind, kinds)
    return alone


@cache
def kinds_that_inject(name: str) -> tuple[str, ...]:
    """Return the kinds with a fault that has this ``name`` in journals, the plainest first.

    For "lose-power" they begin with "power", not with "outage".
    """
    return tuple(
        kind
        for kind in FAULT_KINDS
        if name in map(kind_of, faults_of(variants_of(kind, SAMPLE_NODES)))
    )


def faults_of(variants: Iterable[Variant]) -> tuple[Fault, ...]:
    """Return the distinct faults in ``variants``, with each ``FaultSeries`` unpacked."""
    found: dict[Fault, None] = {}
    for variant in variants:
        found |= dict.fromkeys(variant.faults if isinstance(variant, FaultSeries) else (variant,))
    return tuple(found)


def meaning_of(kind: str) -> str:
    """Return a short description of the fault that journals call ``kind``, or "" if unknown."""
    if kind in FAULT_KINDS:
        return FAULT_KINDS[kind].summary
    texts = (
        fault.__doc__ or "" for fault in get_args(Fault) if fault.__struct_config__.tag == kind
    )
    sentence = re.split("[.;]", next(texts, ""))[0].removeprefix("A fault that ")
    return sentence[:1].lower() + sentence[1:]


def _faults_of_all(nodes: Sequence[NodeId]) -> Iterator[Fault]:
    for kind in KINDS:
        with suppress(ImpossiblePlan):
            yield from () if kind == DAMAGE else faults_of(variants_of(kind, nodes))


# --- links -------------------------------------------------------------------------


def _partitions(nodes: Sequence[NodeId]) -> Sequence[Variant]:
    shapes: list[Fault] = [
        Isolate(Leader()),
        OneWay(Leader(), All()),
        OneWay(All(), Leader()),
    ]
    if len(nodes) >= 3:
        shapes += [Isolate(Follower()), Bridge(), Halves(), Shun(Minority()), Sieve(0.3)]
    if len(nodes) >= RING_MIN:
        shapes += [Halves(LeaderSide.MINORITY), Halves(LeaderSide.MAJORITY), MajoritiesRing()]
    return tuple(shapes)


_SLOW: Final = (
    SlowLinks(Leader(), Nanos(100 * MS), Nanos(50 * MS)),
    SlowLinks(AnyNode(), Nanos(300 * MS), Nanos(100 * MS)),
    SlowLinks(All(), Nanos(20 * MS), Nanos(20 * MS)),
)
_RESET: Final = (ResetConnections(Leader()), ResetConnections(All()))
_LOSSY: Final = (
    LossyLinks(All(), loss=0.1, duplication=0.1, straggling=0.1),
    LossyLinks(Leader(), loss=0.3),
    LossyLinks(AnyNode(), straggling=0.5),
    LossyLinks(All(), duplication=0.5),
)


_LATE_ENDS: Final = tuple(
    FaultSeries(
        faults=(Impair(All(), SlowClose(Nanos(late_ms * MS))), Kill(whom)),
        period_ns=600 * MS,
        held_ns=1_500 * MS,
    )
    for whom, late_ms in ((Leader(), 2_000), (Follower(), 2_000), (AnyNode(), 300))
)
"""The faults of the kind "slow-close": kill a node, and let its peers see the disconnect late."""


_GOSSIP: Final = RpcFault(RpcFaultKind.DROP_REQUEST, methods=("HeartbeatRPC",))
_PULLS: Final = RpcFault(
    RpcFaultKind.DROP_REQUEST, methods=("PullEntriesRPC", "PullSnapshotRPC", "UpdatePositionRPC")
)
_CRAWL: Final = Slow(Nanos(300 * MS), Nanos(200 * MS), Distribution.PARETO)


def _rpc_faults(how: RpcFaultKind) -> tuple[Fault, ...]:
    return (
        Impair(Leader(), RpcFault(how, probability=0.5)),
        Impair(All(), RpcFault(how, probability=0.1)),
        Impair(AnyNode(), RpcFault(how, methods=("PullEntriesRPC", "PutEntriesRPC"))),
        Impair(Follower(), RpcFault(how, methods=("HeartbeatRPC", "RequestVoteRPC"))),
    )


def _impairing(condition: Condition) -> tuple[Fault, ...]:
    return tuple(Impair(target, condition) for target in (Leader(), AnyNode(), All()))


# --- processes ---------------------------------------------------------------------


def _on_nodes(fault: Callable[[Target], Fault]) -> Callable[[Sequence[NodeId]], Sequence[Fault]]:
    def variants(nodes: Sequence[NodeId]) -> Sequence[Fault]:
        targets: list[Target] = [Leader(), Follower()]
        if minority_size(len(nodes)) > 1:
            targets.append(Minority())
        return tuple(fault(target) for target in targets)

    return variants


_RESTARTS: Final = tuple(
    FaultSeries(faults=(fault,), period_ns=1_500 * MS, held_ns=0)
    for fault in (Terminate(Leader()), Kill(Leader()), Kill(Follower()))
)


def _crash_loops(nodes: Sequence[NodeId]) -> Sequence[Variant]:
    victims: tuple[Target, ...] = (Leader(), *(Named((node,)) for node in nodes))
    return tuple(
        FaultSeries(faults=(Kill(who),) * 3, period_ns=1_200 * MS, held_ns=0) for who in victims
    )


def _rolling(nodes: Sequence[NodeId]) -> Sequence[Variant]:
    return tuple(
        FaultSeries(
            faults=tuple(fault(Named((node,))) for node in nodes),
            period_ns=1_500 * MS,
            held_ns=held_ns,
        )
        for fault, held_ns in ((Terminate, 0), (Kill, 0), (Pause, 1_000 * MS))
    )


_CRASH: Final = (
    CrashAt(Leader(), Moment.PERSISTED),
    CrashAt(Leader(), Moment.SEND, 2),
    CrashAt(AnyNode(), Moment.PERSIST, 3),
    CrashAt(Follower(), Moment.PERSISTED, 2),
    CrashAt(AnyNode(), Moment.ANY, 25),
)
_CRASH_AT_CALLS: Final = tuple(
    FaultSeries(
        # Half of them come before a write: only there does a crash lose data without a power loss.
        faults=(CrashAt(Leader(), Moment.BEFORE_WRITE, count), second, third),
        period_ns=2_400 * MS,
        held_ns=600 * MS,
    )
    for count, second, third in (
        (1, CrashAt(Leader(), Moment.BEFORE_RENAME), CrashAt(AnyNode(), Moment.BEFORE_WRITE, 2)),
        (2, CrashAt(Leader(), Moment.AFTER_SYNC), CrashAt(AnyNode(), Moment.BEFORE_WRITE)),
        (1, CrashAt(AnyNode(), Moment.ANY, 4), CrashAt(Leader(), Moment.BEFORE_WRITE, 3)),
        (3, CrashAt(AnyNode(), Moment.BEFORE_SYNC, 2), CrashAt(Leader(), Moment.ANY, 3)),
        (2, CrashAt(Leader(), Moment.AFTER_WRITE), CrashAt(AnyNode(), Moment.AFTER_RENAME)),
    )
)
_OUTAGE: Final = (Kill(All()), Terminate(All()), Pause(All()), LosePower(All()))

# --- machines ----------------------------------------------------------------------

_CLOCK: Final = (
    BumpClock(Leader(), 10 * SECOND),
    BumpClock(AnyNode(), -2 * SECOND),
    BumpClock(AnyNode(), 500 * MS),
    DriftClock(Leader(), -400_000),
    DriftClock(AnyNode(), 1_000_000),
)
_DRIFT: Final = (DriftClock(Leader(), -DRIFT_PPM), DriftClock(Follower(), DRIFT_PPM))
_SKEW: Final = (
    SkewClock(Leader(), 3 * SECOND),
    SkewClock(AnyNode(), -1 * SECOND),
    SkewClock(Minority(), 500 * MS),
)
_WALL_CLOCK: Final = (
    SkewClock(Leader(), 8 * SECOND, wall_only=True),
    SkewClock(AnyNode(), -8 * SECOND, wall_only=True),
    SkewClock(All(), 3_600 * SECOND, wall_only=True),
)
_STROBE: Final = (
    StrobeClock(Leader(), Nanos(200 * MS), Nanos(100 * MS)),
    StrobeClock(Follower(), Nanos(2 * SECOND), Nanos(500 * MS)),
    StrobeClock(All(), Nanos(50 * MS), Nanos(20 * MS)),
)
_POWER: Final = (
    LosePower(Leader()),
    LosePower(AnyNode(), torn=True),
    LosePower(All()),
    LosePower(All(), torn=True),
)
_DISK: Final = (
    FlipBit(Leader()),
    SlowDisk(Leader(), Nanos(300 * MS)),
    FillDisk(Leader()),
    FailSync(AnyNode()),
    LoseDisk(AnyNode()),
    ReadOnlyDisk(Leader()),
    FlipBit(Follower()),
    FillDisk(All()),
    SlowDisk(AnyNode(), Nanos(2 * SECOND)),
    ZeroBlock(AnyNode()),
    TruncateFile(AnyNode()),
    RestoreFile(AnyNode()),
)


def _damages(nodes: Sequence[NodeId]) -> Sequence[Variant]:
    noticeable = (FlipBit(Leader()), ZeroBlock(AnyNode()))
    if len(nodes) == 1:  # Without another copy, nobody can tell that the newest data are missing.
        return noticeable
    return (*noticeable, TruncateFile(AnyNode()), RestoreFile(AnyNode()), LoseDisk(AnyNode()))


_TEAR: Final = (TearLog(Leader()), TearLog(Follower()), TearLog(All()))

# --- membership --------------------------------------------------------------------


def _membership_changes(nodes: Sequence[NodeId]) -> Sequence[Variant]:
    changes: list[Fault] = [
        RemoveNode(Leader()),
        TransferLeadership(Follower()),
        RemoveNode(Follower()),
    ]
    if minority_size(len(nodes)) > 1:
        changes.append(RemoveNode(Minority()))
    return tuple(changes)


_TRANSFERS: Final = tuple(
    FaultSeries(faults=(TransferLeadership(whom),), period_ns=500 * MS, held_ns=0)
    for whom in (Follower(), AnyNode())
)

# --- the table ---------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class FaultKind:
    """A kind of fault.

    Attributes:
        summary: One line that describes it.
        variants: A function that returns the concrete faults of this kind, given the nodes. The one
            aimed at the leader comes first.
        nodes_min: The size of the smallest cluster in which it can be injected.
        unsafe_for_leases: True if clocks may go wrong by more than leases allow for.
    """

    summary: str
    variants: Callable[[Sequence[NodeId]], Sequence[Variant]]
    nodes_min: int = 1
    unsafe_for_leases: bool = False


def _always(*variants: Variant) -> Callable[[Sequence[NodeId]], Sequence[Variant]]:
    return lambda _: variants


FAULT_KINDS: Final[Mapping[str, FaultKind]] = {
    "partition": FaultKind(
        "links between nodes are cut, in various patterns", _partitions, nodes_min=2
    ),
    "kill": FaultKind("processes are killed (SIGKILL) and restarted later", _on_nodes(Kill)),
    "pause": FaultKind("processes are stopped (SIGSTOP) and resumed later", _on_nodes(Pause)),
    "slow": FaultKind("links get slower, by a latency with jitter", _always(*_SLOW)),
    "reset": FaultKind("all connections of a node are broken", _always(*_RESET)),
    "membership": FaultKind(
        "nodes are removed and added again, and leadership is transferred",
        _membership_changes,
        nodes_min=2,
    ),
    "lossy": FaultKind("messages are lost, repeated and reordered", _always(*_LOSSY)),
    "clock": FaultKind(
        "clocks are set forward or back, or run far too fast or slow",
        _always(*_CLOCK),
        unsafe_for_leases=True,
    ),
    "drift": FaultKind("clocks drift apart, too little to break leases", _always(*_DRIFT)),
    "power": FaultKind("machines lose power, so unsynced writes are lost", _always(*_POWER)),
    "crash": FaultKind(
        "processes crash at critical moments, such as between sync and answer", _always(*_CRASH)
    ),
    "disk": FaultKind("disks are damaged, wiped, full, slow, read-only or broken", _always(*_DISK)),
    DAMAGE: FaultKind("files are corrupted, cut short, set back or lost", _damages),
    "terminate": FaultKind(
        "processes are asked to end (SIGTERM) and restarted later", _on_nodes(Terminate)
    ),
    "restart": FaultKind("processes are ended and immediately restarted", _always(*_RESTARTS)),
    "crash-loop": FaultKind("one node is killed again after each restart", _crash_loops),
    "rolling": FaultKind("all nodes are restarted or paused in turn", _rolling),
    "outage": FaultKind("all nodes are down at the same time", _always(*_OUTAGE)),
    "skew": FaultKind(
        "clocks run ahead or behind, then are corrected", _always(*_SKEW), unsafe_for_leases=True
    ),
    "strobe": FaultKind(
        "clocks jump forward and back all the time", _always(*_STROBE), unsafe_for_leases=True
    ),
    "wall-clock": FaultKind(
        "only wall clocks are set wrong and corrected, as by an operator or NTP",
        _always(*_WALL_CLOCK),
    ),
    "tear": FaultKind(
        "nodes are killed during a write, which leaves half a record in the log", _always(*_TEAR)
    ),
    "replace": FaultKind(
        "machines are replaced by empty ones",
        _always(ReplaceNode(Leader()), ReplaceNode(Follower())),
        nodes_min=2,
    ),
    "slow-close": FaultKind(
        "nodes die, and their peers learn late that connections ended", _always(*_LATE_ENDS)
    ),
    "transfer-storm": FaultKind(
        "leadership is transferred again and again", _always(*_TRANSFERS), nodes_min=2
    ),
    "latency": FaultKind(
        "links get random delays: normal, exponential or Pareto",
        _always(
            SlowLinks(
                Leader(),
                Nanos(60 * MS),
                Nanos(40 * MS),
                Distribution.NORMAL,
            ),
            SlowLinks(
                AnyNode(),
                Nanos(100 * MS),
                Nanos(100 * MS),
                Distribution.EXPONENTIAL,
            ),
            SlowLinks(All(), Nanos(10 * MS), Nanos(10 * MS), Distribution.PARETO),
        ),
    ),
    "throttle": FaultKind(
        "links carry only a few bytes a second",
        _always(
            Impair(Leader(), Throttled(20_000)),
            Impair(AnyNode(), Throttled(2_000)),
            Impair(All(), Throttled(50_000)),
        ),
    ),
    "refuse": FaultKind(
        "connections are broken, and new ones refused", _always(*_impairing(Refusing()))
    ),
    "half-open": FaultKind(
        "connections are closed on one side only",
        _always(*_impairing(HalfOpen())),
    ),
    "crowd": FaultKind(
        "links allow only a few connections at a time",
        _always(Impair(Leader(), Crowded(1)), Impair(All(), Crowded(2))),
    ),
    "flapping": FaultKind(
        "nodes are isolated in turn, so that the majority keeps changing",
        _always(FlappingPrimary(Nanos(1_000 * MS)), FlappingPrimary(Nanos(300 * MS))),
        nodes_min=2,
    ),
    "non-transitive": FaultKind(
        "two nodes do not hear each other, but all others hear both",
        _always(NonTransitive(), NonTransitive(how=_CRAWL)),
        nodes_min=2,
    ),
    "slow-partition": FaultKind(
        "the cluster is split by slow links instead of cuts",
        _always(
            Isolate(Leader(), how=_CRAWL), Halves(how=_CRAWL), OneWay(Leader(), All(), how=_CRAWL)
        ),
        nodes_min=2,
    ),
    "gossip-cut": FaultKind(
        "heartbeats are lost, but all other messages arrive",
        _always(
            Isolate(Leader(), how=_GOSSIP),
            OneWay(All(), Leader(), how=_GOSSIP),
            Isolate(All(), how=_GOSSIP),
        ),
        nodes_min=2,
    ),
    "pull-cut": FaultKind(
        "pulls are lost, but all other messages arrive",
        _always(
            Isolate(Leader(), how=_PULLS),
            OneWay(Follower(), All(), how=_PULLS),
            Isolate(Follower(), how=_PULLS),
        ),
        nodes_min=2,
    ),
    **{
        how.value: FaultKind(f"single calls {RPC_FAULT_PHRASES[how]}", _always(*_rpc_faults(how)))
        for how in RpcFaultKind
    },
}
KINDS: Final = tuple(FAULT_KINDS)
CRASHES_AT_CALLS: Final = FaultKind(FAULT_KINDS["crash"].summary, _always(*_CRASH_AT_CALLS))
"""What the kind "crash" stands for if a system has no failpoints for crashes."""
SAMPLE_NODES: Final = tuple(NodeId(f"n{number}") for number in range(5))
"""The nodes of a sample cluster that is large enough for every variant of every kind."""
