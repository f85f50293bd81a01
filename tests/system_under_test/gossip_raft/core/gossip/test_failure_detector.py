"""Unit tests of suspicion, indirect probes and refutation (SWIM, section 3.1; PROTOCOL D9)."""

from __future__ import annotations

import random

from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.core.gossip.failure_detector import (
    FailureDetector,
    Probe,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.types import DurableState

MEMBERS = N0, N1, N2, N3, N4 = tuple(NodeId(f"n{number}") for number in range(5))
WAIT_TIMEOUT, TIMEOUT = 10 * 100, 500


class Watch:
    """The failure detector of node n0 in a cluster of five, with a clock that the test sets."""

    def __init__(self, probes: int = 3) -> None:
        config = NodeConfig(
            id=N0,
            members=MEMBERS,
            heartbeat_interval_ns=Nanos(100),
            request_timeout_ns=Nanos(TIMEOUT),
            indirect_probes=probes,
        )
        self.state = NodeState(config, DurableState(), random.Random(1), Nanos(0), Rules())
        self.suspicion = FailureDetector(self.state)

    def at(self, now: int, *alive: NodeId) -> list[Probe]:
        """Tick at time ``now``, having just heard from the nodes in ``alive``.

        Return the probes to send, each as (suspected node, peers that are asked to probe it).
        """
        self.state.now = Nanos(now)
        for node in alive:
            self.suspicion.mark_alive(node)
        return self.suspicion.tick()


def test_a_suspect_is_probed_once_by_as_many_others_as_are_requested() -> None:
    watch = Watch(probes=2)
    assert watch.at(WAIT_TIMEOUT, N2, N3, N4) == []
    ((suspect, helpers),) = watch.at(WAIT_TIMEOUT + 1)
    assert suspect == N1
    assert len(helpers) == len(set(helpers)) == 2
    assert set(helpers) < {N2, N3, N4}
    assert watch.at(WAIT_TIMEOUT + 100) == []


def test_those_who_are_suspected_themselves_are_requested_nothing() -> None:
    watch = Watch()
    watch.at(WAIT_TIMEOUT, N4)
    due = dict(watch.at(WAIT_TIMEOUT + 1))
    assert due == {N1: (N4,), N2: (N4,), N3: (N4,)}


def test_node_counts_as_unreachable_when_the_probes_had_their_time_and_not_before() -> None:
    watch = Watch()
    watch.at(WAIT_TIMEOUT + 1, N2, N3, N4)
    watch.at(WAIT_TIMEOUT + TIMEOUT, N2, N3, N4)
    assert watch.suspicion.suspected == (N1,)
    assert not watch.suspicion.unreachable
    watch.at(WAIT_TIMEOUT + TIMEOUT + 1)
    assert watch.suspicion.unreachable == (N1,)


def test_a_sign_of_life_refutes_at_once_and_what_comes_later_begins_afresh() -> None:
    watch = Watch()
    watch.at(WAIT_TIMEOUT + 1, N2, N3, N4)
    watch.at(WAIT_TIMEOUT + TIMEOUT + 1, N2, N3, N4)
    watch.suspicion.mark_alive(N1)
    assert not watch.suspicion.suspected
    assert not watch.suspicion.unreachable
    again = WAIT_TIMEOUT + TIMEOUT + 1 + WAIT_TIMEOUT + 1
    assert [suspect for suspect, _ in watch.at(again, N2, N3, N4)] == [N1]
    assert not watch.suspicion.unreachable


def test_without_indirect_probes_suspicion_is_enough() -> None:
    watch = Watch(probes=0)
    assert watch.at(WAIT_TIMEOUT + 1, N2, N3, N4) == []
    assert watch.suspicion.unreachable == (N1,)


def test_requester_of_a_probe_hears_of_the_answer_once_and_not_after_it_gave_up() -> None:
    watch = Watch()
    assert watch.suspicion.accept_probe_request(N1, N2)
    assert watch.suspicion.accept_probe_request(N1, N3)
    assert not watch.suspicion.accept_probe_request(
        N0, N2
    )  # This node is n0, and does not probe itself.
    assert not watch.suspicion.accept_probe_request(NodeId("stranger"), N2)
    assert watch.suspicion.pop_probe_requesters(N4) == ()
    assert watch.suspicion.pop_probe_requesters(N1) == (N2, N3)
    assert watch.suspicion.pop_probe_requesters(N1) == ()
    watch.suspicion.accept_probe_request(N1, N2)
    watch.state.now = Nanos(TIMEOUT + 1)
    assert watch.suspicion.pop_probe_requesters(N1) == ()
