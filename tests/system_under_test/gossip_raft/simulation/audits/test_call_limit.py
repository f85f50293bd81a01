"""The audit counts a node's calls for each address, as its network does."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Broken
from hearsay.system_under_test.gossip_raft.simulation.audits.host import HostAudit


def request(number: int) -> Any:
    return SimpleNamespace(target="n9", request=number, body=None)


def test_calls_to_the_old_address_of_a_node_do_not_count_against_its_new_one() -> None:
    limits, scheduler = SimpleNamespace(calls_in_flight_max=1), SimpleNamespace(now=0)
    auditor: Any = SimpleNamespace(limits=limits, scheduler=scheduler)
    config: Any = SimpleNamespace(request_timeout_ns=1, election_timeout_min_ns=1)
    clock: Any = None
    audit = HostAudit(auditor, config, clock)

    audit.on_call(request(1), "old", timeout_s=1)
    audit.on_call(request(2), "new", timeout_s=1)
    audit.on_call_end(request(2))
    audit.on_call(request(3), "new", timeout_s=1)
    with pytest.raises(Broken, match="too many calls to n9"):
        audit.on_call(request(4), "new", timeout_s=1)
