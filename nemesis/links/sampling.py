"""Sample what the conditions of a link do to one message: its delay, loss or duplication."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from typing import Final, NamedTuple, TypeAlias, assert_never

from hearsay.base.units import MS, Nanos
from hearsay.nemesis.links.conditions import (
    DELAY_MAX_NS,
    CallCondition,
    Distribution,
    Lossy,
    RpcFault,
    RpcFaultKind,
    Slow,
)

# These numbers are guesses.
JITTER_FACTOR_MAX: Final = 100.0
"""The cap on exponential and Pareto delays: they add at most this many times the jitter."""
PARETO_SHAPE: Final = 2.0
"""The smaller this is, the more often a Pareto delay is very long."""
REORDER_MAX_NS: Final = Nanos(1_000 * MS)
"""The longest time for which a call is held back, waiting for the next one to overtake it."""


# --- sampling --------------------------------------------------------------------

RandomFloat: TypeAlias = Callable[[], float]
"""Returns a random number, uniform in [0, 1)."""


def sample_latency_ns(slow: Slow, rand: RandomFloat) -> int:
    """Sample the latency that a slow link adds to one message, in nanoseconds."""
    latency_ns, jitter_ns = slow.latency_ns, slow.jitter_ns
    if not jitter_ns:
        return latency_ns
    match slow.distribution:
        case Distribution.UNIFORM:
            return latency_ns + int(jitter_ns * (2 * rand() - 1))
        case Distribution.NORMAL:
            # Box-Muller transform. 1 - rand() is never 0, so its logarithm exists.
            normal = math.sqrt(-2 * math.log(1 - rand())) * math.cos(math.tau * rand())
            return max(0, latency_ns + int(jitter_ns * normal))
        case Distribution.EXPONENTIAL:
            return latency_ns + int(jitter_ns * min(JITTER_FACTOR_MAX, -math.log(1 - rand())))
        case Distribution.PARETO:
            excess = (1 - rand()) ** (-1 / PARETO_SHAPE) - 1
            return latency_ns + int(jitter_ns * min(JITTER_FACTOR_MAX, (PARETO_SHAPE - 1) * excess))
        case _:
            assert_never(slow.distribution)


class FaultAction(NamedTuple):
    """The effect of a link's conditions on one request or reply.

    Attributes:
        is_lost: It never arrives.
        copies: The number of times that it arrives.
        delay_ns: The time by which it is delayed.
        kinds: The kinds of the ``RpcFault`` conditions that hit the call.
        status: The gRPC status code with which it fails; 0 if it does not.
    """

    is_lost: bool = False
    copies: int = 1
    delay_ns: int = 0
    kinds: tuple[RpcFaultKind, ...] = ()
    status: int = 0


DELIVER: Final = FaultAction()


def sample_request_action(
    conditions: Sequence[CallCondition], method: str, rand: RandomFloat
) -> FaultAction:
    """Decide at random what happens to one call of ``method`` on a link with these conditions.

    The effects of all conditions that hit the call add up; a call that one of them loses is lost.
    """
    total = DELIVER
    for condition in conditions:
        match condition:
            case Lossy(duplication=duplication):
                action = _sample_lossy(condition, rand)
                if not action.is_lost and rand() < duplication:
                    action = action._replace(copies=2)
            case RpcFault():
                action = _sample_rpc_fault(condition, method, rand)
            case _:
                assert_never(condition)
        if action.is_lost:
            return action
        total = _combine(total, action)
    return total


def sample_reply_action(conditions: Sequence[CallCondition], rand: RandomFloat) -> FaultAction:
    """Decide at random what happens to one reply on a link with these conditions."""
    total = DELIVER
    for condition in conditions:
        if isinstance(condition, Lossy):
            action = _sample_lossy(condition, rand)
            if action.is_lost:
                return action
            total = _combine(total, action)
    return total


def _combine(first: FaultAction, second: FaultAction) -> FaultAction:
    """Add up two effects on a call that neither loses."""
    copies = max(first.copies, second.copies)
    delay_ns = first.delay_ns + second.delay_ns
    kinds = first.kinds + second.kinds
    if RpcFaultKind.REORDER in kinds and (delay_ns or copies > 1):
        # The next call would release it before its delay is over, so it waits the longest time.
        kinds = tuple(kind for kind in kinds if kind is not RpcFaultKind.REORDER)
        delay_ns += REORDER_MAX_NS
    return FaultAction(copies=copies, delay_ns=delay_ns, kinds=kinds)


def _sample_lossy(lossy: Lossy, rand: RandomFloat) -> FaultAction:
    if rand() < lossy.loss:
        return FaultAction(is_lost=True)
    if rand() < lossy.straggling:
        return FaultAction(delay_ns=int(DELAY_MAX_NS * rand()))
    return DELIVER


def _sample_rpc_fault(rpc_fault: RpcFault, method: str, rand: RandomFloat) -> FaultAction:
    if not matches_method(rpc_fault.methods, method):
        return DELIVER
    if rpc_fault.probability < 1 and rand() >= rpc_fault.probability:
        return DELIVER
    how = rpc_fault.how
    match how:
        case RpcFaultKind.DROP_REQUEST:
            return FaultAction(is_lost=True, kinds=(how,))
        case RpcFaultKind.DROP_REPLY | RpcFaultKind.REORDER:
            return FaultAction(kinds=(how,))
        case RpcFaultKind.DUPLICATE:
            return FaultAction(copies=2, kinds=(how,))
        case RpcFaultKind.DELAY:
            return FaultAction(delay_ns=int(rpc_fault.latency_ns * rand()), kinds=(how,))
        case RpcFaultKind.FAIL:
            return FaultAction(is_lost=True, kinds=(how,), status=rpc_fault.status)
        case _:
            assert_never(how)


def matches_method(methods: Collection[str], method: str) -> bool:
    return not methods or method in methods
