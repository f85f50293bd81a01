"""Describe what happened on links, and whether a condition affected any traffic.

Proxies count bytes and connections, and the switch packets and connections (see ``LinkCounts``);
the simulated network and a router count messages.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, assert_never

from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.evidence import NO_TRAFFIC, Evidence
from hearsay.nemesis.links.conditions import (
    Condition,
    ConnectionCut,
    ConnectionLimit,
    Cut,
    Flapping,
    HalfOpen,
    Lossy,
    Refusing,
    RpcFault,
    RpcFaultKind,
    Slow,
    SlowClose,
    Splitting,
    Throttled,
)


class _Phrase(NamedTuple):
    """The words for one counter in the description of a fault's effect: "dropped 812 messages"."""

    counter: str
    verb: str
    noun: str


_COUNTER_PHRASES: Final = (
    # The counters of the switch and of proxies:
    _Phrase("packets_dropped", "dropped", "packet"),
    _Phrase("packets_delayed", "delayed", "packet"),
    _Phrase("packets_repeated", "repeated", "packet"),
    _Phrase("datagrams_refused", "refused", "datagram"),
    _Phrase("bytes_dropped", "dropped", "byte"),
    _Phrase("connections_ignored", "ignored", "connection"),
    _Phrase("bytes_delayed", "delayed", "byte"),
    _Phrase("messages_split", "split", "message"),
    _Phrase("messages_truncated", "cut short", "message"),
    _Phrase("closes_delayed", "delayed the closing of", "connection"),
    _Phrase("connections_half_open", "closed one side of", "connection"),
    _Phrase("connections_refused", "refused", "connection"),
    _Phrase("requests_dropped", "dropped", "request"),
    _Phrase("requests_repeated", "repeated", "request"),
    _Phrase("requests_delayed", "delayed", "request"),
    _Phrase("requests_reordered", "reordered", "request"),
    _Phrase("requests_failed", "failed", "request"),
    _Phrase("replies_dropped", "dropped", "reply"),
    _Phrase("replies_delayed", "delayed", "reply"),
    _Phrase("connections_broken", "broke", "connection"),
    _Phrase("connections_unidentified", "could not identify the sender of", "connection"),
    # The counters of the simulated network, and of a router:
    _Phrase("dropped", "dropped", "message"),
    _Phrase("slowed", "slowed", "message"),
    _Phrase("repeated", "repeated", "message"),
    _Phrase("straggled", "delayed", "message"),
    _Phrase("refused", "refused", "request"),
    _Phrase("broken", "broke", "connection"),
    _Phrase("late ends", "delayed the closing of", "connection"),
    _Phrase("narrowed", "throttled", "message"),
    _Phrase(RpcFaultKind.DROP_REQUEST.value, "dropped", "request"),
    _Phrase("unanswered", "dropped the reply to", "request"),
    _Phrase(RpcFaultKind.DUPLICATE.value, "repeated", "request"),
    _Phrase(RpcFaultKind.DELAY.value, "delayed", "request"),
    _Phrase(RpcFaultKind.REORDER.value, "reordered", "request"),
    _Phrase(RpcFaultKind.FAIL.value, "failed", "request"),
)

_RPC_FAULT_COUNTERS: Final = {
    RpcFaultKind.DROP_REQUEST: "requests_dropped",
    RpcFaultKind.DUPLICATE: "requests_repeated",
    RpcFaultKind.DELAY: "requests_delayed",
    RpcFaultKind.REORDER: "requests_reordered",
    RpcFaultKind.FAIL: "requests_failed",
}


def evidence_of(condition: Condition, deltas: Sequence[Mapping[str, int]]) -> Evidence:
    """Describe the effect of ``condition``, from each link's counts since it was imposed."""
    took_effect = any(counts.get(name) for counts in deltas for name in _effect_counters(condition))
    return Evidence(describe_counts(deltas), effect=True) if took_effect else NO_TRAFFIC


def describe_counts(deltas: Sequence[Mapping[str, int]]) -> str:
    """Describe the counts of several links in one text: "dropped 812 bytes on 4 links"."""
    parts = []
    for name, verb, noun in _COUNTER_PHRASES:
        amounts = [counts[name] for counts in deltas if counts.get(name)]
        if amounts:
            links = format_count(len(amounts), "link")
            parts.append(f"{verb} {format_count(sum(amounts), noun)} on {links}")
    return ", ".join(parts) or "nothing was dropped, delayed or broken"


def _effect_counters(condition: Condition) -> tuple[str, ...]:  # noqa: C901  It is a flat match.
    """Return the names of the counters that grow when ``condition`` affects traffic."""
    match condition:
        case Cut() | Flapping():
            return "bytes_dropped", "connections_ignored", "packets_dropped", "dropped"
        case Refusing() | ConnectionLimit():
            return (
                "connections_refused",
                "connections_broken",
                "datagrams_refused",
                "refused",
                "broken",
            )
        case Slow():
            return "bytes_delayed", "packets_delayed", "slowed"
        case Throttled():
            return "bytes_delayed", "packets_delayed", "narrowed", "slowed", "dropped"
        case HalfOpen():
            return "connections_half_open", "dropped", "broken"
        case SlowClose():
            return "closes_delayed", "late ends"
        case Splitting():
            return ("messages_split",)
        case ConnectionCut():
            return ("messages_truncated",)
        case Lossy():
            return (
                "requests_dropped",
                "requests_repeated",
                "requests_delayed",
                "packets_dropped",
                "packets_repeated",
                "packets_delayed",
                "replies_dropped",
                "replies_delayed",
                "dropped",
                "repeated",
                "straggled",
            )
        case RpcFault(how=RpcFaultKind.DROP_REPLY):
            return "replies_dropped", "unanswered"
        case RpcFault(how=how):
            return _RPC_FAULT_COUNTERS[how], how.value
        case _:
            assert_never(condition)
