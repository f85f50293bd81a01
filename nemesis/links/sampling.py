"""Sample what the conditions of a link do to one message: its delay, loss or duplication."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from typing import Final, NamedTuple, TypeAlias, assert_never

from hearsay.base.names import MS, Nanos
from hearsay.nemesis.links.conditions import (
    STRAGGLE_MAX_NS,
    CallCondition,
    Distribution,
    Lossy,
    RpcFault,
    RpcFaultKind,
    Slow,
)

JITTERS_MAX: Final = 100.0
"""The cap on exponential and Pareto delays: they add at most this many times the jitter."""
PARETO_SHAPE: Final = 2.0
OVERTAKEN_MAX_NS: Final = Nanos(1_000 * MS)
"""The longest time for which a call is held back, waiting for the next one to overtake it."""


# --- random draws ----------------------------------------------------------------

Draw: TypeAlias = Callable[[], float]
"""Returns a random number, uniform in [0, 1)."""


def drawn_latency(slow: Slow, draw: Draw) -> int:
    """Draw the latency that a slow link adds to one message, in nanoseconds."""
    latency, jitter = slow.latency_ns, slow.jitter_ns
    if not jitter:
        return latency
    match slow.distribution:
        case Distribution.UNIFORM:
            return latency + int(jitter * (2 * draw() - 1))
        case Distribution.NORMAL:
            # Box-Muller transform. 1 - draw() is never 0, so its logarithm exists.
            normal = math.sqrt(-2 * math.log(1 - draw())) * math.cos(math.tau * draw())
            return max(0, latency + int(jitter * normal))
        case Distribution.EXPONENTIAL:
            return latency + int(jitter * min(JITTERS_MAX, -math.log(1 - draw())))
        case Distribution.PARETO:
            excess = (1 - draw()) ** (-1 / PARETO_SHAPE) - 1
            return latency + int(jitter * min(JITTERS_MAX, (PARETO_SHAPE - 1) * excess))
        case _:
            assert_never(slow.distribution)


class Fate(NamedTuple):
    """The effect of a link's conditions on one request or reply.

    Attributes:
        lost: It never arrives.
        copies: The number of times that it arrives.
        late_ns: The time by which it is delayed.
        kinds: The kinds of the ``RpcFault`` conditions that hit the call.
        status: The gRPC status code with which it fails; 0 if it does not.
    """

    lost: bool = False
    copies: int = 1
    late_ns: int = 0
    kinds: tuple[RpcFaultKind, ...] = ()
    status: int = 0


UNHARMED: Final = Fate()


def fate_of_request(conditions: Sequence[CallCondition], method: str, draw: Draw) -> Fate:
    """Decide at random what happens to one call of ``method`` on a link with these conditions.

    The effects of all conditions that hit the call add up; a call that one of them loses is lost.
    """
    total = UNHARMED
    for condition in conditions:
        match condition:
            case Lossy(duplication=twice):
                fate = _fate_under(condition, draw)
                if not fate.lost and draw() < twice:
                    fate = fate._replace(copies=2)
            case RpcFault():
                fate = _hit_by_rpc_fault(condition, method, draw)
            case _:
                assert_never(condition)
        if fate.lost:
            return fate
        total = _combined(total, fate)
    return total


def fate_of_reply(conditions: Sequence[CallCondition], draw: Draw) -> Fate:
    """Decide at random what happens to one reply on a link with these conditions."""
    total = UNHARMED
    for condition in conditions:
        if isinstance(condition, Lossy):
            fate = _fate_under(condition, draw)
            if fate.lost:
                return fate
            total = _combined(total, fate)
    return total


def _combined(first: Fate, second: Fate) -> Fate:
    """Add up two effects on a call that neither loses."""
    copies = max(first.copies, second.copies)
    late_ns = first.late_ns + second.late_ns
    kinds = first.kinds + second.kinds
    if RpcFaultKind.REORDER in kinds and (late_ns or copies > 1):
        # The next call would release it before its delay is over, so it waits the longest time.
        kinds = tuple(kind for kind in kinds if kind is not RpcFaultKind.REORDER)
        late_ns += OVERTAKEN_MAX_NS
    return Fate(copies=copies, late_ns=late_ns, kinds=kinds)


def _fate_under(lossy: Lossy, draw: Draw) -> Fate:
    if draw() < lossy.loss:
        return Fate(lost=True)
    if draw() < lossy.straggling:
        return Fate(late_ns=int(STRAGGLE_MAX_NS * draw()))
    return UNHARMED


def _hit_by_rpc_fault(rpc_fault: RpcFault, method: str, draw: Draw) -> Fate:
    if not concerns(rpc_fault.methods, method):
        return UNHARMED
    if rpc_fault.probability < 1 and draw() >= rpc_fault.probability:
        return UNHARMED
    how = rpc_fault.how
    match how:
        case RpcFaultKind.DROP_REQUEST:
            return Fate(lost=True, kinds=(how,))
        case RpcFaultKind.DROP_REPLY | RpcFaultKind.REORDER:
            return Fate(kinds=(how,))
        case RpcFaultKind.DUPLICATE:
            return Fate(copies=2, kinds=(how,))
        case RpcFaultKind.DELAY:
            return Fate(late_ns=int(rpc_fault.latency_ns * draw()), kinds=(how,))
        case RpcFaultKind.FAIL:
            return Fate(lost=True, kinds=(how,), status=rpc_fault.status)
        case _:
            assert_never(how)


def concerns(methods: Collection[str], method: str) -> bool:
    return not methods or method in methods
