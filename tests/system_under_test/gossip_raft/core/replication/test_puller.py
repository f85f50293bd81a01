"""A follower pulls what an election needs, and survives the sources that have a dead branch."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hearsay.system_under_test.gossip_raft.core.config import HeartbeatMode, ReplicationShape
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import LogIndex, Position, Term
from tests.directed.checking import check_schedule
from tests.directed.env import InteractionEnv
from tests.directed.transcript import Stanza

TOPOLOGIES: dict[str, dict[str, Any]] = {
    "chained": {},
    "star": {"shape": ReplicationShape.STAR},
    "plain": {"shape": ReplicationShape.STAR, "heartbeats": HeartbeatMode.PLAIN},
}
LEADERLESS = {
    "only the old leader has its removal": (
        "nodes 2, elect n0, remove n0 n0, crash n0, drop, run 3000, restart n0"
    ),
    "a learner has missed its promotion": (
        "nodes 2, elect n0, join n2, add n0 n2, hold PullEntries, run 300, stabilize,"
        " times 3 deliver n1->n0 PullEntries; stabilize,"
        " deliver n2->n0 PullEntries, stabilize, deliver n2->n0 PullEntries, cut n0 n2, cut n1 n2,"
        " release, stabilize, crash n0, drop, heal"
    ),
}


def play(env: InteractionEnv, commands: str) -> None:
    for command in commands.split(", "):
        env.handle(Stanza((), command, ""))


@pytest.mark.parametrize("topology", TOPOLOGIES)
@pytest.mark.parametrize("case", LEADERLESS)
def test_a_majority_elects_even_if_a_node_must_first_catch_up(case: str, topology: str) -> None:
    env = InteractionEnv()
    env.config = replace(env.config, **TOPOLOGIES[topology])
    play(env, LEADERLESS[case])
    play(env, "run 12000, claim a leader after 1")
    assert not env.complaints


def test_a_learner_leaves_a_source_that_will_never_have_its_promotion() -> None:
    env = InteractionEnv()
    play(env, "nodes 2, elect n0, join n2, cut n0 n2, add n0 n2, hold PulledEntries, run 200")
    relay = "deliver n0->n1 PulledEntries; run 100; deliver n1->n2 PulledEntries; stabilize"
    play(env, f"times 2 {relay}, cut n0 n1, drop n0->n1, release, run 3000")
    play(env, "heal, cut n0 n1, run 8000, claim a leader after 1")
    assert not env.complaints


@pytest.mark.deep
def test_no_checker_blames_a_follower_that_meets_a_dead_branch() -> None:
    golden = Path(__file__).parents[4] / "golden" / "dead_branch_of_a_newer_term.txt"
    assert check_schedule(golden.read_text()) == ((), ())


@pytest.mark.parametrize(("source_term", "is_dead"), [(2, True), (3, False)])
def test_a_log_of_our_own_term_must_have_all_committed_entries(
    source_term: int, is_dead: bool
) -> None:
    common, last = Position(Term(1), LogIndex(1)), Position(Term(source_term), LogIndex(2))
    assert Rules().is_dead_branch(common, LogIndex(2), last, Term(3)) is is_dead
