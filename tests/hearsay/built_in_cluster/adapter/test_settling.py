"""A cluster that does not settle reports which node waits for which, and why."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

import pytest
from msgspec import structs

from hearsay.base.names import NodeId
from hearsay.base.units import SECOND, Nanos
from hearsay.built_in_cluster.adapter.settling import pending_waits, unsettled_reason
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.liveness.liveness import check_liveness
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.cluster.event import LagChecked, Wait
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import RpcFault, RpcFaultKind
from hearsay.system_under_test.gossip_raft.core.messages import GossipRecord, Status
from hearsay.system_under_test.gossip_raft.core.types import (
    LogIndex,
    Membership,
    Position,
    Term,
)
from tests.system_under_test.gossip_raft.records import at, record
from tests.system_under_test.gossip_raft.watched import WatchedCluster
from tests.tiers import full_after
from tests.zoo.catalogue import CATALOGUE
from tests.zoo.guided_swarm import plan_for_mutant

NODES = A, B, C = tuple(NodeId(name) for name in "abc")

BEHIND = "it has entries up to 5 of term 2, a up to 9 of term 2"


def status(
    node: NodeId,
    role: str,
    last: Position,
    *,
    term: int = 2,
    leader: NodeId | None = None,
    commit: Position | None = None,
    source: NodeId | None = None,
    records: Iterable[GossipRecord] = (),
    membership: Membership | None = None,
    recovering: bool = False,
) -> Status:
    own = structs.replace(record(node, last, term=term), recovering=recovering)
    return Status(
        role=role,
        term=Term(term),
        leader=leader,
        last=last,
        commit=commit or last,
        applied=(commit or last).index,
        source=source,
        records=(own, *records),
        membership=membership or Membership(NODES),
        reachable=NODES,
    )


def follower(node: NodeId, last: Position, source: NodeId | None) -> Status:
    return status(node, "follower", last, leader=A, commit=at(1, 1), source=source)


def test_a_cluster_at_rest_waits_for_nothing() -> None:
    last = at(2, 5)
    at_rest = {node: status(node, "follower", last, leader=A) for node in (B, C)}
    assert pending_waits(NODES, {A: status(A, "leader", last, leader=A), **at_rest}) == ()


def test_a_node_that_lost_its_disk_must_vote_again_unless_a_member_is_gone() -> None:
    statuses = {
        A: status(A, "leader", at(2, 5), leader=A),
        B: status(B, "follower", at(2, 5), leader=A, recovering=True),
        C: status(C, "follower", at(2, 5), leader=A),
    }
    assert unsettled_reason(NODES, statuses) is not None
    assert [(wait.node, wait.awaits) for wait in pending_waits(NODES, statuses)] == [(B, (A, C))]
    assert unsettled_reason((A, B), statuses) is None


def test_nodes_that_pull_from_each_other_are_a_circle() -> None:
    statuses = {
        A: status(A, "leader", at(2, 9), leader=A),
        B: follower(B, at(2, 5), C),
        C: follower(C, at(2, 5), B),
    }
    assert pending_waits(NODES, statuses) == (
        Wait(B, (C,), f"{BEHIND}; nodes pull in a circle: b <- c <- b"),
        Wait(C, (B,), f"{BEHIND}; nodes pull in a circle: c <- b <- c"),
    )


def test_lagging_node_names_its_source_and_what_that_has() -> None:
    statuses = {
        A: status(A, "leader", at(2, 9), leader=A),
        B: follower(B, at(2, 5), C),
        C: status(C, "follower", at(2, 9), leader=A, source=A),
    }
    message = f"{BEHIND}; it pulls from c, which has entries up to 9 of term 2"
    assert pending_waits(NODES, statuses) == (Wait(B, (C,), message),)
    without = {**statuses, B: follower(B, at(2, 5), None)}
    (wait,) = pending_waits(NODES, without)
    assert wait == Wait(B, (A,), f"{BEHIND}; it pulls from no node")


def test_a_leader_that_cannot_commit_names_whose_positions_it_waits_for() -> None:
    last = at(2, 9)
    reports = [record(B, last, term=1), record(C, at(1, 4), term=2)]
    leading = status(A, "leader", last, leader=A, commit=at(1, 4), records=reports)
    others = {
        B: follower(B, last, A),
        C: follower(C, last, A),
    }
    wait = pending_waits(NODES, {A: leading, **others})[0]
    assert (wait.node, wait.awaits) == (A, (B, C))
    assert "b has reported last entry 9 of term 2 while in term 1" in wait.reason
    assert "c has reported last entry 4 of term 1 while in term 2" in wait.reason


def test_without_a_leader_each_says_who_would_refuse_it_and_why() -> None:
    statuses = {
        A: status(A, "candidate", at(1, 4)),
        B: status(B, "follower", at(1, 6)),
    }
    dead, of_a, of_b = pending_waits(NODES, statuses)
    assert dead == Wait(C, (), "it does not answer")
    assert of_a.awaits == (B, C)
    assert of_a.reason == (
        "as candidate in term 2 it needs 2 of 3 votes; b has a newer log, up to 6 of term 1; c does"
        " not answer"
    )
    assert of_b.reason.startswith(
        "it knows no leader in term 2 and does not campaign; a is a candidate"
    )


def test_a_refusal_is_not_blamed_while_the_other_voters_are_a_majority() -> None:
    statuses = {node: status(node, "pre_candidate", at(1, 4)) for node in (A, B)}
    of_a, *_ = pending_waits(
        NODES, statuses | {C: status(C, "follower", at(0, 0), recovering=True)}
    )
    assert of_a.awaits == (B,)
    assert "its own vote plus b would elect it; c has lost its disk" in of_a.reason


def test_followers_of_a_leader_that_stepped_down_are_blamed_without_it() -> None:
    statuses = {node: status(node, "follower", at(1, 4), leader=A) for node in (B, C)}
    stuck = pending_waits(NODES, statuses | {A: status(A, "pre_candidate", at(1, 4))})
    assert stuck[0].reason.endswith("votes; each of b, c believes that a leads term 2")
    ending = LagChecked(time=Nanos(1), caught_up=False, detail="", waits=stuck)
    verdict = check_liveness([ending], {})
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].nodes == (B, C)


def test_removed_nodes_learners_and_lost_disks_are_reported() -> None:
    two = Membership((A, B), (C,))
    leading = status(A, "leader", at(2, 9), leader=A, membership=two)
    settled = {node: status(node, "follower", at(2, 9), leader=A) for node in (B, C)}
    assert pending_waits(NODES, {A: leading, **settled}) == (
        Wait(A, (C,), "c is a learner, which has to catch up"),
    )
    alone = status(A, "follower", at(2, 9), membership=Membership((B, C)))
    lost = status(B, "follower", at(0, 0), recovering=True)
    gone = status(C, "follower", at(0, 0), recovering=True)
    reasons = [wait.reason for wait in pending_waits(NODES, {A: alone, B: lost, C: gone})]
    assert reasons[0].startswith("it is not a voter")
    assert reasons[1].startswith("it has lost its disk")


@pytest.mark.parametrize(
    ("bug", "message"),
    full_after(
        1,
        [
            ("no-second-election", "does not campaign"),
            ("no-rollback", "it pulls from"),
            ("waits-for-all", "has lost its disk and does not vote yet"),
        ],
    ),
)
@pytest.mark.deep
@pytest.mark.usefixtures("zoo")
def test_a_bug_that_keeps_a_cluster_from_rest_is_explained(bug: str, message: str) -> None:
    for seed in range(40):
        plan = plan_for_mutant(seed, CATALOGUE[bug], guided=seed % 2 == 0)
        if "lost its disk" in message:
            plan = sample_plan(seed, {"bug": bug, "nodes": 3, "faults": ("damage:wipe",)})
        # These clusters never settle, so a shorter wait saves time.
        impatient = dataclasses.replace(plan.simulation, settle_max_ns=20 * SECOND)
        simulated = simulate(dataclasses.replace(plan, simulation=impatient))
        verdict = check_liveness(simulated.events, simulated.traces)
        if isinstance(verdict, Invalid):
            (settled,) = (event for event in simulated.events if isinstance(event, LagChecked))
            assert settled.waits
            (anomaly,) = (a for a in verdict.anomalies if a.kind == "never settles")
            assert any(
                f"{wait.node} waits for" in anomaly.details[i]
                for i, wait in enumerate(settled.waits)
            )
            assert any("campaigned; votes: " in line for line in anomaly.details)
            if any(message in line for line in anomaly.details):
                return
    pytest.fail("it never kept the cluster from rest for that reason")


def test_a_cluster_that_does_not_agree_says_who_lacks_what() -> None:
    last = at(2, 5)
    leading = {A: status(A, "leader", last, leader=A), C: status(C, "follower", last, leader=A)}

    def message(b: Status) -> str | None:
        return unsettled_reason(NODES, {**leading, B: b})

    assert message(status(B, "follower", last, leader=A)) is None
    assert message(status(B, "follower", at(1, 4), leader=A)) == (
        "the log of b ends with entry 4 of term 1,"
        " but the log of the leader a with entry 5 of term 2"
    )
    assert message(follower(B, last, A)) == (
        "b does not know that entry 5 of term 2, the last one, is committed"
    )
    slow = structs.replace(status(B, "follower", last, leader=A), applied=LogIndex(3))
    assert message(slow) == "b has applied only 3 of 5 entries"


def test_a_cluster_without_a_leader_names_the_one_that_some_still_obey() -> None:
    last = at(2, 5)
    lost = {node: status(node, "follower", last) for node in NODES}
    assert unsettled_reason(NODES, lost) == "no node leads"
    obeying = {node: status(node, "follower", last, leader=A) for node in (B, C)}
    assert unsettled_reason(NODES, lost | obeying) == "no node leads, but b, c believe that a leads"


def test_a_cluster_is_not_at_rest_while_the_calls_of_one_node_to_another_fail() -> None:
    statuses = {node: status(node, "follower", at(2, 5), leader=A) for node in NODES}
    statuses[A] = status(A, "leader", at(2, 5), leader=A)
    assert unsettled_reason(NODES, statuses) is None

    statuses[B] = structs.replace(statuses[B], not_answering=(C,))
    assert unsettled_reason(NODES, statuses) == "b gets no answers from c"
    assert [(wait.node, wait.awaits) for wait in pending_waits(NODES, statuses)] == [(B, (C,))]
    assert unsettled_reason((A, B), statuses) is None  # c is gone for good.


def test_a_node_notices_that_its_calls_fail_although_it_hears_the_peer() -> None:
    cluster = WatchedCluster(3)
    cluster.run(1_000)
    caller, callee = (node for node in cluster.nodes if node != cluster.leading())
    assert unsettled_reason(cluster.nodes, cluster.statuses()) is None

    cluster.network.impose([Link(caller, callee)], RpcFault(RpcFaultKind.DROP_REQUEST))
    cluster.run(1_000)
    problem = unsettled_reason(cluster.nodes, cluster.statuses())
    assert problem == f"{caller} gets no answers from {callee}"
