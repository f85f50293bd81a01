"""A condition counts as having taken effect only if it really affected some traffic."""

from __future__ import annotations

import pytest
from msgspec.structs import asdict

from hearsay.base.units import Nanos
from hearsay.nemesis.evidence import NO_TRAFFIC
from hearsay.nemesis.links.conditions import (
    Condition,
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
    Throttled,
)
from hearsay.nemesis.links.evidence import evidence_of
from hearsay.nemesis.links.link_state import LinkCounts

NANOS = Nanos(5)
QUIET = LinkCounts(bytes_passed=812, connections_opened=3)


@pytest.mark.parametrize(
    ("condition", "did"),
    [
        (Cut(), LinkCounts(bytes_dropped=1)),
        (Cut(), LinkCounts(connections_ignored=1)),
        (Flapping(NANOS), LinkCounts(bytes_dropped=1)),
        (Refusing(), LinkCounts(connections_refused=1)),
        (Refusing(), LinkCounts(connections_broken=1)),
        (ConnectionLimit(1), LinkCounts(connections_refused=1)),
        (Slow(NANOS), LinkCounts(bytes_delayed=1)),
        (Throttled(5), LinkCounts(bytes_delayed=1)),
        (HalfOpen(), LinkCounts(connections_half_open=1)),
        (SlowClose(NANOS), LinkCounts(closes_delayed=1)),
        (Lossy(loss=0.5), LinkCounts(requests_dropped=1)),
        (Lossy(straggling=0.5), LinkCounts(replies_delayed=1)),
        (RpcFault(RpcFaultKind.DROP_REQUEST), LinkCounts(requests_dropped=1)),
        (RpcFault(RpcFaultKind.DROP_REPLY), LinkCounts(replies_dropped=1)),
        (RpcFault(RpcFaultKind.DUPLICATE), LinkCounts(requests_repeated=1)),
        (RpcFault(RpcFaultKind.DELAY), LinkCounts(requests_delayed=1)),
        (RpcFault(RpcFaultKind.REORDER), LinkCounts(requests_reordered=1)),
        (RpcFault(RpcFaultKind.FAIL), LinkCounts(requests_failed=1)),
    ],
    ids=str,
)
def test_a_condition_took_effect_if_what_it_does_was_done(
    condition: Condition, did: LinkCounts
) -> None:
    assert evidence_of(condition, [asdict(QUIET), asdict(did)]).effect
    assert evidence_of(condition, [asdict(QUIET)]) == NO_TRAFFIC


def test_a_condition_without_effect_does_not_show_what_other_faults_did() -> None:
    assert evidence_of(SlowClose(NANOS), [{"bytes_dropped": 61}]) == NO_TRAFFIC
