"""Tests of the text that explains what the nodes and faults were doing around a violation."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from hearsay.analysis.diagnosis.fault_context import describe_active_faults
from hearsay.base.units import SECOND, Nanos
from hearsay.built_in_cluster.diagnosis.node_anomalies import RULE_UP_TO_DATE, NodeDiagnoser
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.trace import (
    Appended,
    NodeEvent,
    RoleChanged,
    SourceChosen,
    Stopped,
    TermAdopted,
    ViolationCode,
    Voted,
)
from hearsay.histories.history import FaultWindow
from tests.checker.raft.scripts import booted
from tests.diagnoses import text_of
from tests.fake_system import cuts_in


def fault(kind: str, node: str, detail: str = "") -> FaultWindow:
    """Return a fault that holds from 2 s to 4 s."""
    return FaultWindow(
        kind=kind,
        nodes=(node,),
        detail=detail,
        cuts=cuts_in(detail),
        began=Nanos(2 * SECOND),
        ended=Nanos(4 * SECOND),
        evidence="",
        effect=True,
    )


def violation(kind: str, explanation: str = "e") -> Anomaly:
    """Return a violation on n0 at 3 s."""
    return Anomaly(
        kind=kind, source="s", evidence=(), explanation=explanation, at=3 * SECOND, nodes=("n0",)
    )


TRACES: dict[str, list[NodeEvent]] = {
    "n0": [SourceChosen(at=1, source="n1"), RoleChanged(at=2, role="leader", term=2)],
    "n1": [Appended(at=1, index=7, term=1, digest=0), RoleChanged(at=2, role="leader", term=2)],
}


@pytest.mark.parametrize(
    ("held", "expected"),
    [
        (
            fault("partition:isolate", "n0", "n0 <-x-> n1, n0 <-x-> n2"),
            "n0 had no connection to n1 and n2",
        ),
        (fault("partition:one-way", "n0", "n1 -x-> n0"), "n0 could not receive messages from n1"),
        (fault("partition:one-way", "n0", "n0 -x-> n1"), "n1 could not receive messages from n0"),
        (fault("partition:slow", "n0", "n0 <-x-> n1"), "n0 had a poor connection to n1"),
        (fault("pause", "n0"), "n0 was paused"),
        (fault("pause", "n1"), ""),
    ],
    ids=["cut off", "deaf", "mute", "slow", "paused", "another node"],
)
def test_a_fault_is_named_if_it_held_the_node_at_that_moment(
    held: FaultWindow, expected: str
) -> None:
    around = NodeDiagnoser([held], {})
    assert text_of(around.explain(violation("commit rule"))) == (
        expected and f"at that time, {expected} ({held.kind}, 2.000 s to 4.000 s)"
    )
    assert describe_active_faults([held], ["n0"], 5 * SECOND) == ""


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (violation("a node falls behind"), "n0 pulled entries from n1"),
        (violation("no leader"), "no node started an election from 0.000 s to 3.000 s"),
        (violation("unexpected death", "out of memory"), ""),
    ],
    ids=["behind", "role", "other death"],
)
def test_traces_show_what_led_to_a_violation(found: Anomaly, expected: str) -> None:
    assert text_of(NodeDiagnoser([], TRACES).explain(found)) == expected
    # Times of nodes with wrong clocks cannot be compared.
    assert text_of(NodeDiagnoser([fault("clock:bump", "n1")], TRACES).explain(found)) == ""


@pytest.mark.parametrize(
    ("code", "rule"),
    [
        ("commit-beyond-log", kind_named("commit point within the log").rule),
        ("truncate-as-leader", ""),
    ],
)
def test_a_death_is_explained_by_the_code_in_the_trace(code: ViolationCode, rule: str) -> None:
    traces = TRACES | {"n0": [*TRACES["n0"], Stopped(3 * SECOND, "any text", code)]}
    death = violation("unexpected death")
    found = NodeDiagnoser([], traces).explain(death)
    assert text_of(found) == "n0, a leader, pulled entries from n1, whose log ended at entry 7"
    assert found.rule == rule
    assert text_of(NodeDiagnoser([fault("clock:bump", "n1")], traces).explain(death)) == ""


def test_voter_for_a_candidate_with_an_older_log_is_named() -> None:
    traces: dict[str, list[NodeEvent]] = {
        "n0": [
            Appended(at=1, index=6, term=1, digest=0),
            RoleChanged(at=2, role="candidate", term=2),
            RoleChanged(at=4, role="leader", term=2),
            Appended(at=4, index=7, term=2, digest=0),
        ],
        "n1": [Appended(at=1, index=7, term=1, digest=0), Voted(at=3, term=2, candidate="n0")],
        "n2": [Appended(at=1, index=6, term=1, digest=0), Voted(at=3, term=2, candidate="n0")],
    }
    lost = replace(violation("leader completeness"), at=4)
    assert text_of(NodeDiagnoser([], traces).explain(lost)) == (
        "the log of n0 ended at entry 6 of term 1, but nodes with newer logs voted for it: n1"
        " (last entry 7 of term 1)"
    )
    assert NodeDiagnoser([], traces).explain(lost)[1:4] == (("n1",), 3, RULE_UP_TO_DATE)


def test_of_a_cluster_that_never_settles_the_nodes_that_lag_behind_are_named() -> None:
    traces: dict[str, list[NodeEvent]] = {
        node: [Appended(at=at * SECOND, index=at, term=1, digest=0)]
        for node, at in [("n0", 2), ("n1", 1)]
    }
    traces["n0"].insert(0, RoleChanged(at=1, role="leader", term=1))
    # In a live run, nodes hand over leadership and stop at the end; those events must not count.
    traces["n1"] += [RoleChanged(4 * SECOND, "leader", 2), Stopped(5 * SECOND, "shut down")]
    stuck = replace(violation("never settles"), nodes=("n0", "n1"))
    assert (
        text_of(NodeDiagnoser([], traces).explain(stuck))
        == "n1 has received no entry since 1.000 s"
    )


def test_of_a_cluster_without_a_leader_the_last_one_is_named() -> None:
    traces: dict[str, list[NodeEvent]] = {
        "n0": [
            RoleChanged(at=1 * SECOND, role="leader", term=2),
            RoleChanged(at=2 * SECOND, role="follower", term=2),
        ],
    }
    stuck = violation("never settles")
    message = "no node became leader after n0, which last acted as leader at 2.000 s"
    assert text_of(NodeDiagnoser([], traces).explain(stuck)) == message
    late = NodeDiagnoser([], traces).explain(replace(stuck, at=9 * SECOND))
    assert (text_of(late), late.at) == (
        f"{message}. No node started an election from 2.000 s to 9.000 s",
        2 * SECOND,
    )
    assert text_of(NodeDiagnoser([fault("clock:rate", "n1")], traces).explain(stuck)) == message
    assert not text_of(NodeDiagnoser([], {"n0": traces["n0"][:1]}).explain(stuck))
    never = NodeDiagnoser([], {"n0": traces["n0"][1:]}).explain(stuck)
    assert text_of(never).startswith("no node ever became leader")


def test_a_leader_that_keeps_its_role_in_a_later_term_is_named() -> None:
    kept: list[NodeEvent] = [
        RoleChanged(at=1, role="leader", term=1),
        TermAdopted(at=2 * SECOND, term=2),
    ]
    wrote = violation("entries come from leaders")
    assert text_of(NodeDiagnoser([], {"n0": kept}).explain(wrote)) == (
        "n0 kept leading in term 2, although it was elected for term 1: it did not step down when"
        " it saw a later term at 2.000 s"
    )
    stepped_down = RoleChanged(at=2 * SECOND, role="follower", term=2)
    assert not text_of(NodeDiagnoser([], {"n0": [*kept, stepped_down]}).explain(wrote))


def test_a_node_that_lost_its_data_was_wiped_by_the_test() -> None:
    empty = msgspec.structs.replace(booted(3 * SECOND), members=("n0",))
    around = NodeDiagnoser([fault("damage:wipe", "n0")], {"n0": [empty]})
    messages = text_of(around.explain(violation("terms never go back")))
    assert messages.startswith(
        "a fault destroyed data of n0 (damage:wipe at 2.000 s). A correct node "
    )
    kept = {"n0": [msgspec.structs.replace(empty, last_index=3, last_term=1)]}
    assert text_of(NodeDiagnoser([fault("power", "n0")], kept).explain(violation("recovery"))) == (
        "a fault had stopped n0 (power at 2.000 s)"
    )
    assert text_of(NodeDiagnoser([fault("crash", "n0")], kept).explain(violation("recovery"))) == (
        "a fault had crashed n0 in the middle of its work (crash, after 2.000 s)"
    )
    dying = violation("unexpected death")
    assert text_of(NodeDiagnoser([fault("kill", "n0")], {}).explain(dying)) == (
        "n0 died after it had been stopped by a fault (kill at 2.000 s) and restarted"
    )
