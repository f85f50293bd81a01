"""Describe what happened on proxied links, and whether a condition affected any traffic.

This module is pure: it does no input or output.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, assert_never

from hearsay.histories.quantities import format_count
from hearsay.nemesis.proxy.gate import LinkCounts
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
from hearsay.system_under_test.control import UNMET, Evidence

_SAID: Final = (
    ("bytes_dropped", "dropped", "byte"),
    ("connections_unheard", "ignored", "connection"),
    ("bytes_delayed", "delayed", "byte"),
    ("ends_delayed", "delayed the closing of", "connection"),
    ("connections_deserted", "closed one side of", "connection"),
    ("connections_refused", "refused", "connection"),
    ("requests_dropped", "dropped", "request"),
    ("requests_repeated", "repeated", "request"),
    ("requests_delayed", "delayed", "request"),
    ("requests_overtaken", "reordered", "request"),
    ("requests_failed", "failed", "request"),
    ("replies_dropped", "dropped", "reply"),
    ("replies_delayed", "delayed", "reply"),
    ("connections_broken", "broke", "connection"),
)
"""The words for each counter of a link, as (field of ``LinkCounts``, verb, noun)."""

_RPC_FAULTS: Final = {
    RpcFaultKind.DROP_REQUEST: "requests_dropped",
    RpcFaultKind.DROP_REPLY: "replies_dropped",
    RpcFaultKind.DUPLICATE: "requests_repeated",
    RpcFaultKind.DELAY: "requests_delayed",
    RpcFaultKind.REORDER: "requests_overtaken",
    RpcFaultKind.FAIL: "requests_failed",
}


def evidence_of(condition: Condition, since: Sequence[LinkCounts]) -> Evidence:
    """Describe the effect of ``condition`` on its links.

    ``since`` has the counts of each link since the condition was imposed.
    """
    met = any(getattr(did, name) for did in since for name in _proofs(condition))
    return Evidence(summary(since), effect=True) if met else UNMET


def summary(since: Sequence[LinkCounts]) -> str:
    """Describe the counts of several links in one text: "dropped 812 bytes on 4 links"."""
    did = [
        _total(word, [getattr(counts, name) for counts in since], unit)
        for name, word, unit in _SAID
    ]
    return ", ".join(filter(None, did)) or "nothing was dropped, delayed or broken"


def _proofs(condition: Condition) -> tuple[str, ...]:
    """Return the fields of ``LinkCounts`` that grow when ``condition`` affects traffic."""
    match condition:
        case Cut() | Flapping():
            return "bytes_dropped", "connections_unheard"
        case Refusing() | Crowded():
            return "connections_refused", "connections_broken"
        case Slow() | Throttled():
            return ("bytes_delayed",)
        case HalfOpen():
            return ("connections_deserted",)
        case SlowClose():
            return ("ends_delayed",)
        case Lossy():
            requests = ("requests_dropped", "requests_repeated", "requests_delayed")
            return (*requests, "replies_dropped", "replies_delayed")
        case RpcFault(how=how):
            return (_RPC_FAULTS[how],)
        case _:
            assert_never(condition)


def _total(did: str, amounts: list[int], unit: str) -> str:
    links = sum(1 for amount in amounts if amount)
    if not links:
        return ""
    return f"{did} {format_count(sum(amounts), unit)} on {format_count(links, 'link')}"
