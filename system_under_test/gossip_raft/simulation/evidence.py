"""Report what happened on simulated links, and whether the injected faults had an effect."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final, assert_never

from hearsay.system_under_test.conditions import (
    Condition,
    Crowded,
    Cut,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Throttled,
)
from hearsay.system_under_test.control import UNMET, Evidence, Link

_SAID: Final = (
    ("dropped", "dropped", "message"),
    ("slowed", "slowed", "message"),
    ("repeated", "repeated", "message"),
    ("straggled", "delayed", "message"),
    ("refused", "refused", "request"),
    ("broken", "broke", "connection"),
    ("late ends", "delayed the closing of", "connection"),
    ("narrowed", "throttled", "message"),
    (RpcFaultKind.DROP_REQUEST.value, "dropped", "request"),
    ("unanswered", "dropped the reply to", "request"),
    (RpcFaultKind.DUPLICATE.value, "repeated", "request"),
    (RpcFaultKind.DELAY.value, "delayed", "request"),
    (RpcFaultKind.REORDER.value, "reordered", "request"),
    (RpcFaultKind.FAIL.value, "failed", "request"),
)
"""The phrases for a fault's effect, as (counter name, verb, noun): "dropped 812 messages"."""


def evidence_of(
    condition: Condition, before: Mapping[Link, Counter[str]], after: Mapping[Link, Counter[str]]
) -> Evidence:
    """Describe the effect of ``condition`` by comparing link counters from its start and end."""
    did = [after[link] - before[link] for link in after]
    met = any(since[name] for since in did for name in _proofs(condition))
    return Evidence(summary(before, after), effect=True) if met else UNMET


def summary(before: Mapping[Link, Counter[str]], after: Mapping[Link, Counter[str]]) -> str:
    """Describe how the link counters changed, such as "dropped 812 messages on 4 links"."""
    did: Counter[str] = Counter()
    met: Counter[str] = Counter()
    for link, counts in after.items():
        since = counts - before[link]
        did += since
        met.update(since.keys())
    said = [
        f"{words} {did[name]:,} {unit}{'s' * (did[name] > 1)}"
        f" on {met[name]} link{'s' * (met[name] > 1)}"
        for name, words, unit in _SAID
        if did[name]
    ]
    return ", ".join(said) or "nothing was dropped, delayed or broken"


def _proofs(condition: Condition) -> tuple[str, ...]:
    """Return the names of the link counters that grow when ``condition`` has an effect."""
    match condition:
        case Cut() | Flapping():
            return ("dropped",)
        case Refusing() | Crowded():
            return "refused", "broken"
        case Slow():
            return ("slowed",)
        case Throttled():
            return "narrowed", "dropped"
        case HalfOpen():
            return "dropped", "broken"
        case SlowClose():
            return ("late ends",)
        case Lossy():
            return "dropped", "repeated", "straggled"
        case RpcFault(how=RpcFaultKind.DROP_REPLY):
            return ("unanswered",)
        case RpcFault(how=how):
            return (how.value,)
        case _:
            assert_never(condition)
