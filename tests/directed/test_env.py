"""The language of directed schedules works as documented, and refuses unknown commands."""

from __future__ import annotations

import pytest

from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.types import InvariantViolation
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import PlantedBug
from tests.directed.env import InteractionEnv
from tests.directed.transcript import (
    Stanza,
    TranscriptError,
    parse,
    replay,
)


def played(script: str) -> InteractionEnv:
    """Make a world and execute the commands of ``script``, one a line."""
    env = InteractionEnv()
    for line in script.strip().splitlines():
        env.handle(Stanza((), line.strip(), ""))
    return env


def output_of(env: InteractionEnv, command: str) -> str:
    return env.handle(Stanza((), command, ""))


LED = """
    nodes 3
    elect n0
"""


def test_unknown_names_are_refused() -> None:
    for command in ("jump n0", "claim peace", "put n0 alice#1 shout x", "rules n0 no-such-bug"):
        with pytest.raises(TranscriptError):
            output_of(played(LED), command)


def test_a_transcript_without_its_line_is_refused() -> None:
    with pytest.raises(TranscriptError, match="expected a command"):
        parse("nodes 3\nelect n0\n")


def test_a_replay_has_what_came_out_in_place_of_what_was_written() -> None:
    assert replay("claim up n0\n----\nyes\n", lambda _: "no") == "claim up n0\n----\nno\n"


@pytest.mark.parametrize(
    ("claim", "broken_by"),
    [
        ("leader n0", "crash n0"),
        ("no leader n1", "elect n1 n2"),
        ("a leader", "crash n0"),
        ("a leader after 0", "crash n0"),
        ("term 1", "elect n1 n2"),
        ("up n2", "crash n2"),
        ("converged", "put n0 alice#1 put x=1"),
        ("waiting n0 0", "put n0 alice#1 put x=1"),
    ],
)
def test_a_claim_holds_until_it_is_broken(claim: str, broken_by: str) -> None:
    env = played(LED)
    assert output_of(env, f"claim {claim}") == ""
    assert env.complaints == []
    output_of(env, broken_by)
    assert output_of(env, f"claim {claim}").startswith("broken: ")
    assert len(env.complaints) == 1


def test_a_slow_disk_holds_a_node_up_until_it_is_done() -> None:
    env = played(LED + "slow n1\n isolate n2\n put n0 alice#1 put x=1\n stabilize")
    assert output_of(env, "claim waiting n0 0")
    output_of(env, "sync n1")
    output_of(env, "stabilize")
    assert not output_of(env, "claim waiting n0 0")


def test_a_crash_loses_what_a_slow_disk_was_writing() -> None:
    env = played(LED + "slow n1\n put n0 alice#1 put x=1\n deliver n0->n1\n crash n1")
    assert "last=1/1" in output_of(env, "restart n1")


def test_a_failed_sync_stops_a_node() -> None:
    env = played(LED + "fail n1\n put n0 alice#1 put x=1\n deliver n0->n1")
    assert output_of(env, "claim up n1")


def test_a_node_does_not_start_from_a_damaged_disk() -> None:
    env = played(LED + "crash n1\n damage n1 1")
    assert "stops: entry 1 is damaged" in output_of(env, "restart n1")
    assert output_of(env, "claim up n1")


def test_a_crash_may_come_before_an_effect_that_is_counted() -> None:
    env = played(LED + "crash n1 before persist 2\n put n0 alice#1 put x=1\n deliver n0->n1")
    assert not output_of(env, "claim up n1")
    output_of(env, "put n0 alice#2 put x=2")
    output_of(env, "stabilize")
    assert output_of(env, "claim up n1")


def test_several_commands_make_one_request() -> None:
    env = played(LED)
    assert "append [1/2 put x=1 + append y 2]" in output_of(env, "put n0 a#1 put x=1 + append y 2")


def test_times_repeats_its_steps() -> None:
    env = played(LED + "times 3 tick n1 100; deliver n1->n0")
    assert "n1:1." in output_of(env, "gossip n0")
    assert len(env.actors["n1"].trace) == len(env.actors["n2"].trace)


def test_correct_nodes_play_a_part_that_asks_for_a_bug() -> None:
    class Crashes(Rules):
        def is_too_large(self, size_bytes: int, bytes_max: int) -> bool:
            raise InvariantViolation(f"cannot compare {size_bytes} with {bytes_max}")

    bugs = {"crashes": PlantedBug(name="crashes", summary="", rules=Crashes)}
    for obeys, expected in ((True, "broken: n1 is down"), (False, "")):
        env = InteractionEnv(bugs=bugs, obeys_rules=obeys)
        for line in ("rules n1 crashes", "nodes 3", "put n1 alice#1 put x=1"):
            output_of(env, line)
        assert output_of(env, "claim up n1") == expected
