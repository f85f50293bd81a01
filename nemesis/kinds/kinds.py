"""The fourteen kinds of faults and their variants, such as "partition" and "partition:bridge".

Each of these names stands for a list of *templates*.  A template is a single fault, such as
"isolate the leader", a ``FaultSeries`` or ``Simultaneous`` faults.  The template that is aimed at
the leader comes first.  A kind alone has the templates of its *usual* variants; the other variants
must be named.  The numbers in a template are guesses at typical ones: each run samples its own
around them (see ``parameters``).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import cycle, islice
from typing import Final, TypeAlias, get_args

from hearsay.base.names import NodeId
from hearsay.base.spelling import did_you_mean, not_one_of
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.conditions import CrashMoment
from hearsay.nemesis.faults.clock import (
    LEASE_DRIFT_PPM,
    ClockBump,
    ClockDrift,
    ClockRate,
    ClockSkew,
    ClockStrobe,
)
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.damage import FlipBit, RestoreFile, TruncateFile, WipeDisk, ZeroBlock
from hearsay.nemesis.faults.disk import (
    CrashTorn,
    DiskFailSync,
    DiskFull,
    DiskReadOnly,
    DiskSlow,
    PowerLoss,
)
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.membership import RemoveNode, ReplaceNode, TransferLeadership
from hearsay.nemesis.faults.network import (
    AnyCallFault,
    Bridge,
    CutConnections,
    FlappingPartition,
    HalfOpenConnections,
    Halves,
    Hub,
    Isolate,
    LeaderSide,
    LimitConnections,
    LossyLinks,
    MajoritiesRing,
    NonTransitive,
    OneWay,
    RefuseConnections,
    ResetConnections,
    Shun,
    Sieve,
    SlowCloseConnections,
    SlowLinks,
    SlowRandom,
    SplitMessages,
    Throttle,
)
from hearsay.nemesis.faults.partition_shapes import RING_NODES_MIN
from hearsay.nemesis.faults.process import CrashAt, Kill, Pause, Terminate
from hearsay.nemesis.faults.target import (
    All,
    AnyNode,
    Follower,
    Held,
    Leader,
    Minority,
    Named,
    Target,
    minority_size,
)
from hearsay.nemesis.faults.upgrade import Downgrade, Upgrade
from hearsay.nemesis.links.conditions import RPC_FAULT_PHRASES, Distribution, Slow
from hearsay.nemesis.schedules.schedule import TimedFault

ALL: Final = "all"
"""The value of ``--faults`` that stands for every kind that the system supports."""

SAMPLE_NODES: Final = tuple(NodeId(f"n{number}") for number in range(5))
"""The nodes of a sample cluster that is large enough for every template."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultSeries:
    """Faults that are injected one after another at a fixed rate, such as a rolling restart.

    Every ``period_ns`` the next fault begins, and it is undone ``active_ns`` later. After the last
    of ``faults``, the series starts over. If ``repeats`` is false, the last fault stays instead, so
    the others only prepare the cluster for it.
    """

    faults: tuple[Fault, ...]
    period_ns: int
    active_ns: int
    repeats: bool = True

    def describe(self) -> str:
        """Return the series in words, such as "every 1.2 s, for 500 ms: kill the leader"."""
        if not self.repeats:
            return "; then ".join(fault.describe() for fault in self.faults)
        duration = f", for {self.active_ns / 1e6:g} ms" if self.active_ns else ", undone at once"
        # A system's own fault is put into a series only if it has nothing to undo.
        if isinstance(self.faults[0], Custom):
            duration = ""
        what = ", ".join(dict.fromkeys(fault.describe() for fault in self.faults))
        return f"every {self.period_ns / 1e9:g} s{duration}: {what}"

    def steps(self, at_ns: int, duration_ns: int) -> tuple[TimedFault, ...]:
        """Return the timed faults of this series, from ``at_ns`` on for about ``duration_ns``.

        Every fault occurs at least once, even if that takes longer.
        """
        count = len(self.faults)
        if self.repeats:
            count = max(count, duration_ns // self.period_ns)
        last_fault_ns = self.active_ns + duration_ns
        return tuple(
            TimedFault(
                at_ns=Nanos(at_ns + number * self.period_ns),
                duration_ns=Nanos(last_fault_ns if stays_active(self, fault) else self.active_ns),
                fault=fault,
            )
            for number, fault in enumerate(islice(cycle(self.faults), count))
        )


@dataclass(frozen=True, slots=True)
class Simultaneous:
    """Faults that begin together, in this order, and end together."""

    faults: tuple[Fault, ...]

    def describe(self) -> str:
        return ", and ".join(fault.describe() for fault in self.faults)


FaultTemplate: TypeAlias = Fault | FaultSeries | Simultaneous
TemplateFactory: TypeAlias = Callable[[Sequence[NodeId]], Sequence[FaultTemplate]]


@dataclass(frozen=True, slots=True)
class FaultKind:
    """A kind of fault, or one of its variants.

    Attributes:
        summary: One line that describes it.
        templates: Returns its templates, given the nodes.  If ``None``, they are picked from its
            kind's: "partition:bridge" gets the ``Bridge`` of "partition".
    """

    summary: str
    templates: TemplateFactory | None = None


def fixed_templates(*templates: FaultTemplate) -> TemplateFactory:
    """Return the templates of a kind that has the same ones in every cluster."""
    return lambda _: templates


def templates_of(
    name: str, nodes: Sequence[NodeId], kinds: Mapping[str, FaultKind]
) -> list[FaultTemplate]:
    """Return the templates of a kind or variant for which ``nodes`` are enough; perhaps none."""
    factory = kinds[name].templates
    if factory is not None:
        return [template for template in factory(nodes) if _fits(template, nodes)]

    templates = templates_of(without_variant(name), nodes, kinds)
    return [template for template in templates if _belongs_to_variant(template, name)]


def _belongs_to_variant(template: FaultTemplate, variant: str) -> bool:
    names = names_in([template])
    # The faults of a kind's only usual variant bear the name of the kind: "kill" for "kill:once".
    return len(names) == 1 and names[0] in (variant, without_variant(variant))


def _fits(template: FaultTemplate, nodes: Sequence[NodeId]) -> bool:
    faults = faults_of([template])
    return all(isinstance(fault, HealAll) or fault.nodes_min <= len(nodes) for fault in faults)


def without_variant(name: str) -> str:
    """Return "kill" for "kill:loop", and for "kill"."""
    return name.partition(":")[0]


def variants_of(kind: str) -> list[str]:
    """Return the full names of the variants of a stock ``kind``."""
    return [name for name in FAULT_KINDS if name.startswith(f"{kind}:")]


def with_variants(name: str) -> list[str]:
    """Return ``name`` and, if it is a stock kind, the variants that may be chosen for it."""
    return [name, *(variant for variant in variants_of(name) if variant not in ONLY_IF_NAMED)]


@cache
def is_usual_variant(name: str) -> bool:
    """Return whether the kind includes this variant: "kill" has "kill:once", not "kill:loop"."""
    if name not in variants_of(kind := without_variant(name)):
        return False
    first = templates_of(name, SAMPLE_NODES, FAULT_KINDS)[0]
    return first in templates_of(kind, SAMPLE_NODES, FAULT_KINDS)


def unknown_kind_message(name: str, known: Collection[str]) -> str:
    """Return the message for a ``name`` that is not among the ``known`` kinds and variants."""
    kinds = dict.fromkeys(map(without_variant, known))
    siblings = [other for other in known if other.startswith(f"{without_variant(name)}:")]
    if siblings:
        return not_one_of(name, siblings)
    # A variant that is typed without its kind resembles no kind, but may resemble a full name.
    if not did_you_mean(name, kinds) and (suggestion := did_you_mean(name, known)):
        return f"{name!r} is unknown; {suggestion}"
    return not_one_of(name, kinds)


def steps_of(template: FaultTemplate, at_ns: int, duration_ns: int) -> Sequence[TimedFault]:
    """Return the timed faults of ``template``; a series may take longer than ``duration_ns``."""
    if isinstance(template, FaultSeries):
        return template.steps(at_ns, duration_ns)
    return [
        TimedFault(at_ns=Nanos(at_ns), duration_ns=Nanos(duration_ns), fault=fault)
        for fault in faults_of([template])
    ]


def stays_active(template: FaultTemplate, fault: Fault) -> bool:
    """Return whether ``fault`` lasts until the end of its template.

    That is true outside a series, and for the last fault of a series that does not repeat.
    """
    if not isinstance(template, FaultSeries):
        return True
    return not template.repeats and fault == template.faults[-1]


def faults_of(templates: Iterable[FaultTemplate]) -> tuple[Fault, ...]:
    """Return the distinct faults in ``templates``, with those that have several unpacked."""
    found: dict[Fault, None] = {}
    for template in templates:
        found |= dict.fromkeys(
            template.faults if isinstance(template, FaultSeries | Simultaneous) else (template,)
        )
    return tuple(found)


def names_in(templates: Iterable[FaultTemplate]) -> tuple[str, ...]:
    """Return the distinct names that the faults in ``templates`` have in journals."""
    return tuple(dict.fromkeys(map(kind_of, faults_of(templates))))


# --- templates that depend on the cluster, or that several names share -----------------


def _partitions(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    shapes: list[Fault] = [Isolate(Leader()), OneWay(Leader(), All()), OneWay(All(), Leader())]
    if len(nodes) >= 3:
        shapes += [Isolate(Follower()), Bridge(), Halves(), Shun(Minority()), Sieve(chance=0.3)]
    if len(nodes) >= RING_NODES_MIN:
        shapes += [Halves(LeaderSide.MINORITY), Halves(LeaderSide.MAJORITY), MajoritiesRing()]
    return shapes


def _on_nodes(fault: Callable[[Target], Fault]) -> TemplateFactory:
    def templates(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
        targets: list[Target] = [Leader(), Follower()]
        if minority_size(len(nodes)) > 1:
            targets.append(Minority())
        return [fault(target) for target in targets]

    return templates


def _rolling_upgrades(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    return [_series([Upgrade(AnyNode())] * len(nodes), period_ms=2_000)]


def _rollbacks(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    return [
        _series([Upgrade(AnyNode())] * count + [Downgrade(AnyNode())] * count, period_ms=2_000)
        for count in sorted({1, len(nodes)})
    ]


def _on_links(fault: Callable[[Target], Fault]) -> TemplateFactory:
    return fixed_templates(fault(Leader()), fault(AnyNode()), fault(All()))


def _series(faults: Sequence[Fault], *, period_ms: int, active_ms: int = 0) -> FaultSeries:
    return FaultSeries(faults=tuple(faults), period_ns=period_ms * MS, active_ns=active_ms * MS)


def _single_node_targets(nodes: Sequence[NodeId]) -> list[Target]:
    return [Named((node,)) for node in nodes]


def _crash_loops(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    victims: list[Target] = [Leader(), *_single_node_targets(nodes)]
    return [_series([Kill(target)] * 3, period_ms=1_200) for target in victims]


def _rolling(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    targets = _single_node_targets(nodes)
    return [
        _series([Terminate(target) for target in targets], period_ms=1_500),
        _series([Kill(target) for target in targets], period_ms=1_500),
        _series([Pause(target) for target in targets], period_ms=1_500, active_ms=1_000),
    ]


def _damages(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    noticeable = (FlipBit(Leader()), ZeroBlock(AnyNode()))
    if len(nodes) == 1:  # Without another copy, nobody can tell that the newest data are missing.
        return noticeable
    return (*noticeable, TruncateFile(AnyNode()), RestoreFile(AnyNode()), WipeDisk(AnyNode()))


def _membership_changes(nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
    first, *others = _on_nodes(RemoveNode)(nodes)
    return (first, TransferLeadership(Follower()), *others)


def _ms(time_ms: int) -> Nanos:
    return Nanos(time_ms * MS)


_VERY_SLOW: Final = Slow(_ms(300), _ms(200), Distribution.PARETO)
_SLOW_CLOSES: Final = tuple(
    _series(
        [SlowCloseConnections(All(), _ms(late_ms)), Kill(target)], period_ms=600, active_ms=1_500
    )
    for target, late_ms in ((Leader(), 2_000), (Follower(), 2_000), (AnyNode(), 300))
)
_CALL_FAULTS: Final = tuple(
    fault(target, probability=probability)
    for target, probability in ((Leader(), 0.5), (All(), 0.1))
    for fault in get_args(AnyCallFault)
)
_CONSTRAINED_ELECTION: Final = FaultSeries(
    # Make a follower the only node that can reach a majority, while its log is behind:
    # 1. Nobody hears the follower, so it cannot pull entries.
    # 2. It no longer hears the leader, so none are pushed to it.
    # 3. It becomes the hub, and the leader is isolated.
    faults=(OneWay(Follower(), All()), Shun(Held()), Hub(Held(), isolates_leader=True)),
    period_ns=400 * MS,
    active_ns=3_000 * MS,  # 1 and 2 end when the follower has usually become a candidate.
    repeats=False,
)
_RESTARTS: Final = (Terminate(Leader()), Kill(Leader()), Kill(Follower()))
_CRASHES: Final = tuple(
    # The first crash comes before an ordinary write, because that loses data without a power loss.
    _series(
        [
            CrashAt(Leader(), CrashMoment.BEFORE_WRITE, count=count),
            CrashAt(Leader(), CrashMoment.RARE),
            CrashAt(AnyNode(), CrashMoment.RARE),
        ],
        period_ms=2_400,
        active_ms=600,
    )
    for count in (1, 2, 3)
)
_TRANSFERS: Final = (TransferLeadership(Follower()), TransferLeadership(AnyNode()))

# --- the table ---------------------------------------------------------------------

FAULT_KINDS: Final[Mapping[str, FaultKind]] = {
    "partition": FaultKind("links between nodes are cut, in various patterns", _partitions),
    "partition:isolate": FaultKind("nodes are cut off from all others, in both directions"),
    "partition:one-way": FaultKind("links are cut in one direction only"),
    "partition:halves": FaultKind("two halves of the cluster cannot reach each other"),
    "partition:bridge": FaultKind(
        "two halves cannot reach each other, but one node can reach both"
    ),
    "partition:ring": FaultKind("each node can reach a majority, but no two reach the same one"),
    "partition:shun": FaultKind("the leader and a minority cannot reach each other"),
    "partition:sieve": FaultKind("links are cut at random, each direction by itself"),
    "partition:non-transitive": FaultKind(
        "two nodes cannot reach each other, but all others can reach both",
        fixed_templates(NonTransitive(), NonTransitive(how=_VERY_SLOW)),
    ),
    "partition:hub": FaultKind(
        "only one node can reach a majority, and at times that node is behind",
        fixed_templates(Hub(Follower()), _CONSTRAINED_ELECTION),
    ),
    "partition:flapping": FaultKind(
        "nodes are isolated in turn, so that the majority keeps changing",
        fixed_templates(FlappingPartition(_ms(1_000)), FlappingPartition(_ms(300))),
    ),
    "partition:slow": FaultKind(
        "the cluster is split by slow links instead of cuts",
        fixed_templates(
            Isolate(Leader(), how=_VERY_SLOW),
            Halves(how=_VERY_SLOW),
            OneWay(Leader(), All(), how=_VERY_SLOW),
            OneWay(All(), Leader(), how=_VERY_SLOW),
        ),
    ),
    "slow": FaultKind(
        "links get slower",
        fixed_templates(
            SlowLinks(Leader(), _ms(100), _ms(50)),
            SlowLinks(AnyNode(), _ms(300), _ms(100)),
            SlowLinks(All(), _ms(20), _ms(20)),
        ),
    ),
    "slow:uniform": FaultKind("links get a latency with uniform jitter"),
    "slow:random": FaultKind(
        "links get random delays: normal, exponential or Pareto",
        fixed_templates(
            SlowRandom(Leader(), _ms(60), _ms(40), Distribution.NORMAL),
            SlowRandom(AnyNode(), _ms(100), _ms(100), Distribution.EXPONENTIAL),
            SlowRandom(All(), _ms(10), _ms(10), Distribution.PARETO),
        ),
    ),
    "slow:throttle": FaultKind(
        "links carry only a few bytes a second",
        fixed_templates(
            Throttle(Leader(), bytes_per_s=20_000),
            Throttle(AnyNode(), bytes_per_s=2_000),
            Throttle(All(), bytes_per_s=50_000),
        ),
    ),
    "lossy": FaultKind(
        "messages are lost, repeated and reordered",
        fixed_templates(
            LossyLinks(All(), loss=0.1, duplication=0.1, straggling=0.1),
            LossyLinks(Leader(), loss=0.3),
            LossyLinks(AnyNode(), straggling=0.5),
            LossyLinks(All(), duplication=0.5),
        ),
    ),
    "connections": FaultKind(
        "connections break", fixed_templates(ResetConnections(Leader()), ResetConnections(All()))
    ),
    "connections:reset": FaultKind("all connections of a node are broken once"),
    "connections:refuse": FaultKind(
        "connections are broken, and new ones refused", _on_links(RefuseConnections)
    ),
    "connections:half-open": FaultKind(
        "connections are closed on one side only", _on_links(HalfOpenConnections)
    ),
    "connections:limit": FaultKind(
        "links allow only a few connections at a time",
        fixed_templates(
            LimitConnections(Leader(), connections_max=1),
            LimitConnections(All(), connections_max=2),
        ),
    ),
    "connections:slow-close": FaultKind(
        "nodes die, and their peers learn late that connections ended",
        fixed_templates(*_SLOW_CLOSES),
    ),
    "connections:split": FaultKind(
        "messages arrive in small pieces",
        fixed_templates(SplitMessages(All()), SplitMessages(AnyNode())),
    ),
    "connections:cut": FaultKind(
        "connections end in the middle of a message",
        fixed_templates(CutConnections(All()), CutConnections(Leader(), probability=0.3)),
    ),
    "calls": FaultKind("single remote procedure calls go wrong", fixed_templates(*_CALL_FAULTS)),
    **{
        f"calls:{how.value}": FaultKind(f"single calls {phrase}")
        for how, phrase in RPC_FAULT_PHRASES.items()
    },
    "kill": FaultKind("processes are killed (SIGKILL) and restarted later", _on_nodes(Kill)),
    "kill:once": FaultKind("a node or a minority is killed, and restarted seconds later"),
    "kill:terminate": FaultKind(
        "processes are asked to end (SIGTERM) and restarted later", _on_nodes(Terminate)
    ),
    "kill:restart": FaultKind(
        "processes are ended and immediately restarted",
        fixed_templates(*(_series([fault], period_ms=1_500) for fault in _RESTARTS)),
    ),
    "kill:loop": FaultKind("one node is killed again after each restart", _crash_loops),
    "kill:rolling": FaultKind("all nodes are restarted or paused in turn", _rolling),
    "kill:all": FaultKind(
        "all nodes are down at the same time",
        fixed_templates(Kill(All()), Terminate(All()), Pause(All()), PowerLoss(All())),
    ),
    "pause": FaultKind("processes are stopped (SIGSTOP) and resumed later", _on_nodes(Pause)),
    "crash": FaultKind(
        "processes crash at critical moments, such as between sync and answer",
        fixed_templates(*_CRASHES),
    ),
    "crash:at-call": FaultKind("a process is killed at a write, sync or rename, mostly a rare one"),
    "crash:torn": FaultKind(
        "nodes are killed during a write, which leaves half a record in the log",
        fixed_templates(CrashTorn(Leader()), CrashTorn(Follower()), CrashTorn(All())),
    ),
    "power": FaultKind(
        "machines lose power, so unsynced writes are lost",
        fixed_templates(
            PowerLoss(Leader()),
            PowerLoss(AnyNode(), torn=True),
            PowerLoss(All()),
            PowerLoss(All(), torn=True),
        ),
    ),
    "disk": FaultKind(
        "disks are full, slow or read-only, or fail to sync",
        fixed_templates(
            DiskSlow(Leader(), _ms(300)),
            DiskFull(Leader()),
            DiskFailSync(AnyNode()),
            DiskReadOnly(Leader()),
            DiskFull(All()),
            DiskSlow(AnyNode(), _ms(2_000)),
        ),
    ),
    "disk:full": FaultKind("writes fail because the disk is full"),
    "disk:quota": FaultKind(
        "the disk is full, but deleting files frees space",
        fixed_templates(DiskFull(Leader(), reclaims=True), DiskFull(All(), reclaims=True)),
    ),
    "disk:slow": FaultKind("every sync returns late"),
    "disk:read-only": FaultKind("every change of a file fails"),
    "disk:fail-sync": FaultKind("the next sync fails"),
    "damage": FaultKind("files are corrupted, cut short, set back or lost", _damages),
    "damage:flip-bit": FaultKind(
        "one bit of a file is flipped", fixed_templates(FlipBit(Leader()), FlipBit(Follower()))
    ),
    "damage:zero-block": FaultKind("a block of a file is overwritten with zeros"),
    "damage:truncate": FaultKind("a file loses its end", fixed_templates(TruncateFile(AnyNode()))),
    "damage:restore": FaultKind(
        "files are replaced by older copies", fixed_templates(RestoreFile(AnyNode()))
    ),
    "damage:wipe": FaultKind("a node loses all its data", fixed_templates(WipeDisk(AnyNode()))),
    "clock": FaultKind(
        "clocks are set forward or back",
        fixed_templates(
            ClockBump(Leader(), 10 * SECOND),
            ClockBump(AnyNode(), -2 * SECOND),
            ClockBump(AnyNode(), 500 * MS),
        ),
    ),
    "clock:bump": FaultKind("wall clocks are set forward or back, and run on from there"),
    "clock:rate": FaultKind(
        "clocks run far too fast or slow, which may rightly break leases",
        fixed_templates(ClockRate(Leader(), ppm=-400_000), ClockRate(AnyNode(), ppm=1_000_000)),
    ),
    "clock:strobe": FaultKind(
        "wall clocks jump forward and back all the time",
        fixed_templates(
            ClockStrobe(Leader(), _ms(200), _ms(100)),
            ClockStrobe(Follower(), _ms(2_000), _ms(500)),
            ClockStrobe(All(), _ms(50), _ms(20)),
        ),
    ),
    "clock:skew": FaultKind(
        "wall clocks are set wrong and corrected, as by an operator or NTP",
        fixed_templates(
            ClockSkew(Leader(), 8 * SECOND),
            ClockSkew(AnyNode(), -8 * SECOND),
            ClockSkew(All(), 3_600 * SECOND),
        ),
    ),
    "clock:drift": FaultKind(
        "clocks drift apart, too little to break leases",
        fixed_templates(
            ClockDrift(Leader(), -LEASE_DRIFT_PPM), ClockDrift(Follower(), LEASE_DRIFT_PPM)
        ),
    ),
    "membership": FaultKind(
        "nodes are removed and added again, and leadership is transferred", _membership_changes
    ),
    "membership:remove": FaultKind("nodes are removed from the cluster, and added again"),
    "membership:transfer": FaultKind(
        "leadership is handed to another node; that counts only if the leader changes",
        fixed_templates(*_TRANSFERS),
    ),
    "membership:replace": FaultKind(
        "machines are replaced by empty ones",
        fixed_templates(ReplaceNode(Leader()), ReplaceNode(Follower())),
    ),
    "membership:storm": FaultKind(
        "leadership is transferred again and again",
        fixed_templates(*(_series([fault], period_ms=500) for fault in _TRANSFERS)),
    ),
    "upgrade": FaultKind(
        "nodes are restarted with the system's next version, one at a time",
        fixed_templates(
            Upgrade(Leader()), Upgrade(Follower()), Upgrade(AnyNode()), Downgrade(AnyNode())
        ),
    ),
    "upgrade:forward": FaultKind("no node goes back, even if the system allows that"),
    "upgrade:rolling": FaultKind("all nodes are upgraded in turn", _rolling_upgrades),
    "upgrade:back": FaultKind("one node or all are upgraded, and then go back", _rollbacks),
}
"""Every kind, followed by its variants."""

ONLY_IF_NAMED: Final = ("clock:rate",)
"""A correct system need not survive these: no node can notice that its lease ends too late."""

KINDS: Final = tuple(name for name in FAULT_KINDS if ":" not in name)
