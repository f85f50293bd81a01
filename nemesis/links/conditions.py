"""The conditions that a fault can impose on a one-way link.

A condition is imposed on links and lifted again. Several may be active at the same time, and their
effects combine. In live runs, proxies apply them to connections, bytes and calls. Simulated runs
apply them to messages. Both get their random effects from ``sampling``.
"""

from __future__ import annotations

from enum import Enum
from typing import Final, TypeAlias, assert_never

from msgspec import Struct

from hearsay.base.errors import BadField
from hearsay.base.units import MS, Nanos

DELAY_MAX_NS: Final = Nanos(500 * MS)
"""The longest delay of a straggling message, and by default of a delayed call; a guess."""
UNAVAILABLE: Final = 14
"""The gRPC status code with which calls fail by default."""


class Distribution(Enum):
    """The distribution of a latency around its base. A sampled latency is never below 0.

    ``UNIFORM``: base ± jitter. ``NORMAL``: the jitter is the standard deviation. ``EXPONENTIAL``: a
    random delay whose mean is the jitter is added to the base. ``PARETO``: likewise, but the delay
    is heavy-tailed (a Lomax distribution of shape 2, with infinite variance).
    """

    UNIFORM = "uniform"
    NORMAL = "normal"
    EXPONENTIAL = "exponential"
    PARETO = "pareto"


class Cut(Struct, frozen=True, tag_field="condition", tag="cut"):
    """A link that silently drops everything (a blackhole): neither end gets an error."""


CUT: Final = Cut()


class Refusing(Struct, frozen=True, tag_field="condition", tag="refuse"):
    """A link that breaks its open connections and refuses new ones, with visible errors."""


class Slow(Struct, frozen=True, tag_field="condition", tag="slow"):
    """A link with extra latency. The order within a connection is kept."""

    latency_ns: Nanos
    jitter_ns: Nanos = Nanos(0)
    distribution: Distribution = Distribution.UNIFORM

    def __post_init__(self) -> None:
        _require_positive("latency_ns", self.latency_ns)
        if not 0 <= self.jitter_ns <= self.latency_ns:
            raise BadField(
                "jitter_ns", f"must be between 0 and the latency of {self.latency_ns / 1e6:g} ms"
            )


class Throttled(Struct, frozen=True, tag_field="condition", tag="throttle"):
    """A link with a limit on its bandwidth, shared by all its connections."""

    bytes_per_s: int

    def __post_init__(self) -> None:
        _require_positive("bytes_per_s", self.bytes_per_s)


class HalfOpen(Struct, frozen=True, tag_field="condition", tag="half-open"):
    """A link whose existing connections are closed at the target without the source learning of it.

    Data that the source sends on them are lost. New connections work.
    """


class SlowClose(Struct, frozen=True, tag_field="condition", tag="slow-close"):
    """A link that delays the closing of each connection by ``latency_ns``."""

    latency_ns: Nanos

    def __post_init__(self) -> None:
        _require_positive("latency_ns", self.latency_ns)


class ConnectionLimit(Struct, frozen=True, tag_field="condition", tag="limit"):
    """A limit on the number of connections from a link's source to its target.

    Further connections are refused, so the source gets an error. If more exist when the limit is
    imposed, the newest are broken.
    """

    connections_max: int

    def __post_init__(self) -> None:
        _require_positive("connections_max", self.connections_max)


class Splitting(Struct, frozen=True, tag_field="condition", tag="split"):
    """A link that delivers what was sent in one piece in several, ``latency_ns`` apart."""

    latency_ns: Nanos

    def __post_init__(self) -> None:
        _require_positive("latency_ns", self.latency_ns)


class ConnectionCut(Struct, frozen=True, tag_field="condition", tag="sever"):
    """A link that, with this ``probability``, delivers only the beginning of what was sent.

    The target then sees the connection closed, and the source sees it reset.
    """

    probability: float

    def __post_init__(self) -> None:
        _require_probability("probability", self.probability)


class Flapping(Struct, frozen=True, tag_field="condition", tag="flap"):
    """A link that is cut and restored again and again.

    Time is divided into periods of ``period_ns``, numbered from 0 when the condition is imposed.
    The link is cut during period ``p`` if ``p % turns == turn``.
    """

    period_ns: Nanos
    turn: int = 0
    turns: int = 2

    def __post_init__(self) -> None:
        _require_positive("period_ns", self.period_ns)
        if not 0 <= self.turn < self.turns:
            raise BadField("turn", f"{self.turn} is not in 0..{self.turns - 1}")

    def cuts_in(self, period: int) -> bool:
        """Return whether the link is cut in this period, counted from 0."""
        return period % self.turns == self.turn


class Lossy(Struct, frozen=True, tag_field="condition", tag="lossy"):
    """Random loss, repetition and delay of calls, as on a bad network.

    Attributes:
        loss: Probability that a request, or a reply, is lost.
        duplication: Probability that a request arrives twice.
        straggling: Probability that a request, or a reply, is delayed so that others overtake it.
    """

    loss: float = 0.0
    duplication: float = 0.0
    straggling: float = 0.0

    def __post_init__(self) -> None:
        for name in ("loss", "duplication", "straggling"):
            _require_probability(name, getattr(self, name))


class RpcFaultKind(Enum):
    """The ways in which a fault can affect a single call.

    ``DROP_REPLY``: the target executes the call, but the source never gets the answer. ``REORDER``:
    the next call overtakes this one. ``FAIL``: the call is answered with an error status and never
    reaches the target.
    """

    DROP_REQUEST = "drop-request"
    DROP_REPLY = "drop-reply"
    DUPLICATE = "duplicate"
    DELAY = "delay"
    REORDER = "reorder"
    FAIL = "fail"


class RpcFault(Struct, frozen=True, tag_field="condition", tag="calls"):
    """A condition that hits single RPCs on a link, each at random.

    Attributes:
        how: The effect on a call that is hit.
        methods: The names of the affected RPC methods, such as "HeartbeatRPC"; empty means all.
        probability: Probability that a call is hit, independently of the others.
        latency_ns: The longest delay if ``how`` is ``DELAY``; delays are uniform from 0 to this.
        status: The gRPC status code with which ``FAIL`` answers.
    """

    how: RpcFaultKind
    methods: tuple[str, ...] = ()
    probability: float = 1.0
    latency_ns: Nanos = DELAY_MAX_NS
    status: int = UNAVAILABLE

    def __post_init__(self) -> None:
        _require_probability("probability", self.probability)
        _require_positive("latency_ns", self.latency_ns)
        if not 1 <= self.status <= 16:
            raise BadField("status", f"{self.status} is not a gRPC error code (1..16)")


CallCondition: TypeAlias = Lossy | RpcFault
"""The conditions that act on single RPCs.  They need a proxy that parses the traffic."""
ByteCondition: TypeAlias = Splitting | ConnectionCut
"""The conditions that act within a message, which only real connections can have."""
Condition: TypeAlias = (
    Cut
    | Refusing
    | Slow
    | Throttled
    | HalfOpen
    | SlowClose
    | ConnectionLimit
    | Flapping
    | CallCondition
    | ByteCondition
)


def describe_condition(condition: Condition) -> str:  # noqa: C901  It is a flat match.
    """Describe the condition for people, for example "slower by 60 ± 20 ms (pareto)"."""
    match condition:
        case Cut():
            return "cut"
        case Refusing():
            return "connections refused"
        case Slow(latency_ns=latency_ns, jitter_ns=jitter_ns, distribution=distribution):
            description = f"slower by {latency_ns / 1e6:g} ± {jitter_ns / 1e6:g} ms"
            is_uniform = distribution is Distribution.UNIFORM
            return description if is_uniform else f"{description} ({distribution.value})"
        case Throttled(bytes_per_s=bytes_per_s):
            return f"limited to {bytes_per_s:,} bytes/s"
        case HalfOpen():
            return "connections closed on one side only"
        case SlowClose(latency_ns=latency_ns):
            return f"disconnects are noticed {latency_ns / 1e6:g} ms late"
        case ConnectionLimit(connections_max=limit):
            return f"at most {limit} connection{'s' if limit != 1 else ''}"
        case Splitting(latency_ns=latency_ns):
            return f"messages arrive in pieces, {latency_ns / 1e6:g} ms apart"
        case ConnectionCut(probability=probability):
            return f"connections end in the middle of {probability:.0%} of the messages"
        case Flapping(period_ns=period_ns, turns=turns):
            return f"cut for {period_ns / 1e6:g} ms out of every {turns * period_ns / 1e6:g} ms"
        case Lossy(loss=loss, duplication=duplication, straggling=straggling):
            shares = (("lost", loss), ("repeated", duplication), ("delayed", straggling))
            chances = ", ".join(f"{what} ({share:.0%})" for what, share in shares if share)
            return f"messages {chances or 'pass unchanged'}"
        case RpcFault():
            return _describe_rpc_fault(condition)
        case _:
            assert_never(condition)


RPC_FAULT_PHRASES: Final = {
    RpcFaultKind.DROP_REQUEST: "never arrive",
    RpcFaultKind.DROP_REPLY: "are executed, but not answered",
    RpcFaultKind.DUPLICATE: "arrive twice",
    RpcFaultKind.DELAY: "are delayed",
    RpcFaultKind.REORDER: "are overtaken by the next call",
    RpcFaultKind.FAIL: "fail",
}
"""The words that describe the effect of each ``RpcFaultKind`` on calls."""


def _describe_rpc_fault(rpc_fault: RpcFault) -> str:
    share = "" if rpc_fault.probability == 1 else f"{rpc_fault.probability:.0%} of "
    which = f"{', '.join(rpc_fault.methods) or 'all'} calls"
    suffix = ""
    if rpc_fault.how is RpcFaultKind.DELAY:
        suffix = f" by at most {rpc_fault.latency_ns / 1e6:g} ms"
    elif rpc_fault.how is RpcFaultKind.FAIL:
        suffix = f" with status {rpc_fault.status}"
    return f"{share}{which} {RPC_FAULT_PHRASES[rpc_fault.how]}{suffix}"


def _require_positive(name: str, value: int) -> None:
    if value <= 0:
        raise BadField(name, f"{value} is not positive")


def _require_probability(name: str, value: float) -> None:
    if not 0 <= value <= 1:
        raise BadField(name, f"{value} is not in 0..1")
