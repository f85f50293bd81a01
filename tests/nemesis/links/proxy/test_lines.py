"""``LineRelay`` loses, repeats and delays messages of one line each, but never splits one."""

from __future__ import annotations

import random

from hearsay.nemesis.conditions import Link
from hearsay.nemesis.links.conditions import Lossy
from hearsay.nemesis.links.link_state import LinkState
from hearsay.nemesis.links.proxy.lines import LineRelay
from tests.nemesis.links.proxy.cluster import Cluster


def relay(*lossy: Lossy) -> tuple[LineRelay, LinkState]:
    """Return a relay for a connection from a to b, and its ``LinkState`` for that direction.

    The ``lossy`` conditions (random loss, repetition and delay) apply only from a to b.
    """
    there, back = (LinkState(Link(*way), random.Random(1)) for way in (("a", "b"), ("b", "a")))
    for condition in lossy:
        there.impose(condition)
    return LineRelay(there, back), there


def test_messages_pass_as_soon_as_they_are_whole() -> None:
    lines, link_state = relay()
    lines.receive(True, b"one\ntw", 0.0)
    assert lines.to_server == b"one\n"
    lines.receive(True, b"o\n", 0.0)
    lines.receive(False, b"yes\n", 0.0)
    assert lines.to_server == b"one\ntwo\n"
    assert lines.to_client == b"yes\n"
    assert lines.next_due_s() is None
    assert link_state.snapshot.requests_dropped == 0


def test_messages_are_lost_in_the_direction_of_loss_only() -> None:
    lines, link_state = relay(Lossy(loss=1.0))
    lines.receive(True, b"one\ntwo\n", 0.0)
    lines.receive(False, b"yes\n", 0.0)
    assert not lines.to_server
    assert lines.to_client == b"yes\n"
    assert link_state.snapshot.requests_dropped == 2


def test_messages_are_repeated() -> None:
    lines, link_state = relay(Lossy(duplication=1.0))
    lines.receive(True, b"one\ntwo\n", 0.0)
    assert lines.to_server == b"one\none\ntwo\ntwo\n"
    assert link_state.snapshot.requests_repeated == 2


def test_a_late_message_is_overtaken_and_arrives_when_it_is_due() -> None:
    lines, link_state = relay(Lossy(straggling=1.0))
    lines.receive(True, b"late\n", 0.0)
    due = lines.next_due_s()
    assert due is not None
    link_state.lift(Lossy(straggling=1.0))
    lines.receive(True, b"next\n", 0.0)
    lines.release_due(due / 2)
    assert lines.to_server == b"next\n"
    lines.release_due(due)
    assert lines.to_server == b"next\nlate\n"


def test_a_late_message_can_be_repeated_too() -> None:
    lines, _ = relay(Lossy(straggling=1.0, duplication=1.0))
    lines.receive(True, b"late\n", 0.0)
    lines.release_all()
    assert lines.to_server == b"late\nlate\n"


def test_a_cut_drops_what_is_late_in_its_direction() -> None:
    lines, _ = relay(Lossy(straggling=1.0))
    lines.receive(True, b"late\n", 0.0)
    assert not lines.drop_held(to_server=False)
    assert lines.drop_held(to_server=True)
    lines.release_all()
    assert not lines.to_server


async def test_the_close_of_a_sender_does_not_overtake_its_late_message() -> None:
    async with Cluster("ab", has_lines=True) as cluster:
        near, far = await cluster.connect("a", "b")
        await cluster.layer.impose([Link("a", "b")], Lossy(straggling=1.0))

        near.send(b"late\n")
        near.transport.write_eof()
        await far.until(lambda peer: peer.ended or peer.lost)

        assert (bytes(far.received), far.ended) == (b"late\n", True)
