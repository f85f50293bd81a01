"""One directed link of a simulated network, and the fault conditions that are active on it."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final, assert_never

from hearsay.base.names import MS
from hearsay.nemesis.links.conditions import (
    Condition,
    Crowded,
    Cut,
    Distribution,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Severing,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    AddServer,
    GetStatus,
    Heartbeat,
    Message,
    PulledEntries,
    PullEntries,
    PullSnapshot,
    PutEntries,
    ReadKeys,
    ReadLog,
    RemoveServer,
    RequestVote,
    SnapshotChunk,
    TimeoutNow,
    TransferLeadership,
    UpdatePosition,
)

Deliver = Callable[[Message], None]

METHODS: Final[dict[type, str]] = {
    Heartbeat: "HeartbeatRPC",
    RequestVote: "RequestVoteRPC",
    PullEntries: "PullEntriesRPC",
    UpdatePosition: "UpdatePositionRPC",
    PullSnapshot: "PullSnapshotRPC",
    TimeoutNow: "TimeoutNowRPC",
    PutEntries: "PutEntriesRPC",
    ReadKeys: "ReadRPC",
    ReadLog: "ReadLogRPC",
    GetStatus: "StatusRPC",
    AddServer: "AdministerRPC",
    RemoveServer: "AdministerRPC",
    TransferLeadership: "AdministerRPC",
    AckEntries: "AckEntriesRPC",
}
"""The RPC method of each request type. Every message type not listed here is a reply."""

_ENVELOPE_BYTES: Final = 60
_RECORD_BYTES: Final = 50
_ENTRY_BYTES: Final = 70


def wire_bytes(message: Message) -> int:
    """Estimate the size of ``message`` in bytes, as a live node would send it."""
    body = message.body
    size = _ENVELOPE_BYTES + _RECORD_BYTES * len(message.gossip)
    match body:
        case PulledEntries(entries=entries):
            return size + _ENTRY_BYTES * sum(len(entry.commands) for entry in entries)
        case PutEntries(commands=commands):
            return size + _ENTRY_BYTES * len(commands)
        case SnapshotChunk(chunk=chunk):
            return size + len(chunk)
        case _:
            return size


@dataclass(frozen=True, slots=True, kw_only=True)
class MessageOdds:
    """The probabilities of what happens to each message on a link.

    Attributes:
        loss: The message never arrives.
        duplication: It arrives twice. This never happens to requests of clients, whose transport
            does not repeat them (law 2 of ``ClientSession`` relies on that).
        straggling: It takes up to ``straggle_max_ns`` longer, so that others overtake it.
    """

    loss: float = 0.0
    duplication: float = 0.0
    straggling: float = 0.0
    straggle_max_ns: int = 500 * MS

    @property
    def is_fair(self) -> bool:
        return not (self.loss or self.duplication or self.straggling)


FAIR: Final = MessageOdds()


class Impairment:
    """The combined effect of a route's conditions, except for those that ``Route`` holds itself.

    ``Route`` itself handles the common conditions: ``Cut``, ``Lossy`` (random loss, duplication
    and delay), and the first ``Slow`` whose delay is uniformly distributed.

    Attributes:
        slow: Further delays, each of which is drawn again for every message.
        bytes_per_s, free_at: The bandwidth (0 if unlimited), and the time at which the link will
            have sent everything queued.
        refuses: True if all requests are refused.
        connections_max, admitted: The limit on connected senders, and the senders connected now.
        deserted: The senders whose requests are lost, as their connections are half-open.
        slow_close_ns: The extra time until a peer learns that a connection was closed.
        meddled: The conditions that drop, delay, repeat, reorder or fail single calls.
        waiting: Requests that are held back until a later request overtakes them.
    """

    __slots__ = (
        "admitted",
        "bytes_per_s",
        "connections_max",
        "deserted",
        "free_at",
        "meddled",
        "refuses",
        "slow",
        "slow_close_ns",
        "waiting",
    )

    def __init__(self) -> None:
        self.slow: tuple[Slow, ...] = ()
        self.bytes_per_s = 0
        self.free_at = 0
        self.refuses = False
        self.connections_max: int | None = None
        self.admitted: dict[str, None] = {}
        self.deserted: frozenset[str] = frozenset()
        self.slow_close_ns = 0
        self.meddled: tuple[RpcFault, ...] = ()
        self.waiting: list[Message] = []

    def admits(self, source: str) -> bool:
        """Return whether the link accepts a request from ``source``.

        If connections are limited, a newly accepted sender takes up one connection.
        """
        if self.refuses:
            return False
        if self.connections_max is not None and source not in self.admitted:
            if len(self.admitted) >= self.connections_max:
                return False
            self.admitted[source] = None
        return True


class Route:
    """The current state of one directed link: its latency, conditions and counters.

    ``is_plain`` means that no fault applies, so a message only has its normal latency.
    ``is_watched`` means that replies on this link may be dropped, because the link that carries
    their requests has a ``DROP_REPLY`` fault.
    """

    __slots__ = (
        "_own_weather",
        "base",
        "bursting",
        "conditions",
        "cut",
        "deliver",
        "did",
        "extra",
        "extra_jitter",
        "faults",
        "impairment",
        "is_plain",
        "is_watched",
        "spread",
        "weather",
    )

    def __init__(self, base: int, spread: int, weather: MessageOdds, deliver: Deliver) -> None:
        self.base = base
        self.spread = spread
        self.deliver = deliver
        self.conditions: list[Condition] = []
        self.did: Counter[str] = Counter()
        self.faults = 0
        self.bursting = self.is_watched = False
        self.impairment: Impairment | None = None
        self._own_weather = weather
        self._set(())

    def arrive(self, message: Message) -> None:
        if self.cut:
            self.did["dropped"] += 1
        else:
            self.deliver(message)

    def impose(self, condition: Condition, connected: Iterable[str]) -> None:
        """Add ``condition`` to this link's active conditions.

        ``connected`` lists the senders that have a connection now. ``HalfOpen`` loses their
        requests, and ``Crowded`` (a limit on connections) admits them first.
        """
        self.conditions.append(condition)
        if isinstance(condition, Cut):
            self._end_burst()
        self._set(connected)

    def lift(self, condition: Condition) -> list[Message]:
        """Undo one ``impose`` of ``condition``, which may have been imposed several times.

        Return the requests that were held back for reordering and must be sent now.
        """
        if condition not in self.conditions:
            return []
        self.conditions.remove(condition)
        return self._relieve()

    def clear(self) -> list[Message]:
        """Remove all conditions. Return the requests that were held back for reordering."""
        self.conditions.clear()
        return self._relieve()

    def _relieve(self) -> list[Message]:
        waiting = [] if self.impairment is None else self.impairment.waiting
        self._end_burst()
        self._set(())
        # Requests that keep waiting must not be returned, or they would arrive twice.
        wait_on = self.impairment is not None and self.impairment.waiting is waiting
        return [] if self.cut or wait_on else waiting

    def _end_burst(self) -> None:
        self.faults += 1
        self.bursting = False

    def _set(self, connected: Iterable[str]) -> None:
        """Compute from ``self.conditions`` how this link drops, delays and repeats messages."""
        before = self.impairment
        self.cut = self.bursting
        self.extra = self.extra_jitter = 0
        lossy: list[Lossy] = []
        impairment = Impairment()
        plain = True
        for condition in self.conditions:
            match condition:
                case Cut():
                    self.cut = True
                case Lossy():
                    lossy.append(condition)
                case Slow(distribution=Distribution.UNIFORM) if not self.extra:
                    self.extra, self.extra_jitter = condition.latency_ns, condition.jitter_ns
                case Flapping():
                    pass  # The network imposes and lifts cuts in turn.
                case Splitting() | Severing():
                    pass  # The catalogue refuses them.
                case _:
                    plain = False
                    _add(impairment, condition, before, connected)
        self.weather = _together(lossy, self._own_weather)
        self.impairment = None if plain else impairment
        self.is_plain = (
            plain
            and not (self.cut or self.extra or lossy or self.is_watched)
            and self.weather.is_fair
        )

    def watch(self, watched: bool) -> None:
        """Note whether a ``DROP_REPLY`` fault is active that may drop replies on this link."""
        self.is_watched = watched
        self._set(())

    def begin_burst(self) -> None:
        """Lose all messages until ``end_burst``."""
        self.cut = self.bursting = True
        self.is_plain = False

    def end_burst(self, faults: int) -> None:
        """End a burst of losses when its timer fires, unless the timer is out of date.

        Imposing a cut or lifting a condition cancels any burst, and increments the counter
        ``self.faults``. The timer passes the count from when it was set, so it is out of date if
        the counts differ.
        """
        if self.faults == faults:
            self.bursting = False
            self._set(())


def _add(
    impairment: Impairment,
    condition: Refusing | Slow | Throttled | HalfOpen | SlowClose | Crowded | RpcFault,
    before: Impairment | None,
    connected: Iterable[str],
) -> None:
    """Add ``condition`` to ``impairment``, the combined effect of the conditions on a link.

    Whenever a link's conditions change, its impairment is built anew, and ongoing state is copied
    from the old one, ``before``. For example, a connection limit (``Crowded``) keeps the senders
    that it has admitted. A new ``Crowded`` or ``HalfOpen`` starts from ``connected``, the senders
    that have a connection now.
    """
    match condition:
        case Refusing():
            impairment.refuses = True
        case Slow():
            impairment.slow += (condition,)
        case Throttled(bytes_per_s=rate):
            impairment.bytes_per_s = min(impairment.bytes_per_s or rate, rate)
            impairment.free_at = 0 if before is None else before.free_at
        case HalfOpen():
            known = frozenset[str]() if before is None else before.deserted
            impairment.deserted = known or frozenset(connected)
        case SlowClose(latency_ns=latency_ns):
            impairment.slow_close_ns += latency_ns
        case Crowded(connections_max=most):
            fresh = before is None or before.connections_max is None
            admitted = connected if fresh or before is None else before.admitted
            most = min(most, impairment.connections_max or most)
            impairment.connections_max = most
            impairment.admitted = dict.fromkeys(list(admitted)[:most])
        case RpcFault():
            impairment.meddled += (condition,)
            if before is not None and condition.how is RpcFaultKind.REORDER:
                impairment.waiting = before.waiting
        case _:
            assert_never(condition)


def _together(imposed: list[Lossy], own: MessageOdds) -> MessageOdds:
    """Merge the loss, duplication and delay probabilities of several ``Lossy`` conditions.

    If none is imposed, return ``own``, the link's default probabilities.
    """
    if not imposed:
        return own
    if len(imposed) == 1:  # The formula below would add rounding errors.
        (one,) = imposed
        return MessageOdds(loss=one.loss, duplication=one.duplication, straggling=one.straggling)
    return MessageOdds(
        loss=1 - math.prod(1 - lossy.loss for lossy in imposed),
        duplication=1 - math.prod(1 - lossy.duplication for lossy in imposed),
        straggling=1 - math.prod(1 - lossy.straggling for lossy in imposed),
    )
