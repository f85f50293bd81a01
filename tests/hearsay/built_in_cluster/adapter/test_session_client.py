"""An operation names the node that answered it."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from hearsay.analysis.checks import Evidence
from hearsay.built_in_cluster.adapter.session_client import SessionClient
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.histories.calls.call import Ok, Write
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallTimedOut,
    Request,
)
from hearsay.system_under_test.gossip_raft.core.messages import Consistency, Results
from hearsay.system_under_test.gossip_raft.core.types import APPLIED, ORIGIN
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions


@dataclass
class SessionThatTriedN1:
    outcome: CallOutcome
    last_target = "n1"

    async def call(self, request: Request) -> CallOutcome:
        del request
        return self.outcome

    async def close(self) -> None:
        pass


@pytest.mark.parametrize(
    ("outcome", "node"),
    [(CallAnswered(Results(ORIGIN, (APPLIED,)), "n0"), "n0"), (CallTimedOut("silence"), "n1")],
)
async def test_the_node_that_was_tried_last_counts_only_if_none_answered(
    outcome: CallOutcome, node: str
) -> None:
    client = SessionClient(SessionThatTriedN1(outcome), "register", (Consistency.LINEARIZABLE,))
    await client.call(Write("x", 1))
    assert client.asked == node


@pytest.mark.deep
@pytest.mark.parametrize("forwarding", [False, True], ids=["directly", "through the gateway"])
def test_a_simulated_run_names_the_leader_whichever_node_was_contacted(*, forwarding: bool) -> None:
    plan = SimulatedPlan(
        options=RunOptions(seed=1, workload="register", nodes=3, concurrency=3, time_s=2.0),
        schedule=Schedule(steps=(heal_at(0),)),
        simulation=ClusterOptions(forwarding=forwarding),
    )
    simulated = simulate(plan)
    (leader,) = (
        node
        for node, trace in simulated.traces.items()
        if any(isinstance(event, RoleChanged) and event.role == "leader" for event in trace)
    )
    answered = [op for op in simulated.history().ops if isinstance(op.outcome, Ok)]
    assert {op.process % 3 for op in answered} == {0, 1, 2}
    assert {op.node for op in answered if not op.call.read_only} == {leader}
    assert all(op.node for op in answered)


@pytest.mark.parametrize(
    ("header", "node"),
    [
        (JournalHeader(workload="register", live_nodes=3, file_checks=("raft",)), "n1"),
        (JournalHeader(workload="register"), "n1"),
        (JournalHeader(workload="register", file_checks=("raft", "audits")), ""),
    ],
    ids=["live", "an old live journal", "simulated"],
)
def test_checks_get_the_nodes_only_if_the_journal_says_which_were_asked(
    header: JournalHeader, node: str
) -> None:
    history = History.of(
        replace_fields(op, node="n1") for op in parse_history("0: write x 1 [0, 1]")
    )
    assert Evidence(history=history, events=[header]).checked_history.ops[0].node == node
