"""Conversations: something happens to one node, which sets off a chain of messages.

Each step of the exhaustive search is one macro step, which may be cut short after any message.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple, assert_never

from hearsay.system_under_test.gossip_raft.core.messages import PEER_REPLIES, Message, Values
from tests.explore.participant import NodeTemplate, Participant
from tests.explore.rest import Log, Number, Rest, name_of


class Opening(Enum):
    """The first event of a search step, such as a time-out. It makes one node send messages."""

    TIME_OUT = "timeout"
    """The node times out: a follower has heard from no leader, or a leader from no majority."""
    VOTE = "vote"
    """The node became a candidate in an earlier step, and its delayed vote requests now arrive."""
    CALL = "call"
    """The node contacts ("calls") another node by sending it a heartbeat."""
    WRITE = "write"
    READ = "read"


@dataclass(frozen=True, slots=True)
class MacroStep:
    """One step of an exhaustive search: an event at one node, and the messages that follow from it.

    Attributes:
        opening: The event. It happens to the first node in ``members``.
        members: The nodes that take part. Messages to other nodes are lost.
        lost: The numbers of the messages that are lost; messages are numbered as they are sent.
        end: The step is cut off after the message with this number has arrived.
    """

    opening: Opening
    members: tuple[Number, ...]
    lost: frozenset[int]
    end: int


class MacroStepEnd(NamedTuple):
    """The result of one search step, for the nodes that took part in it.

    Attributes:
        rests: The new state of each of these nodes.
        committed: The longest log that any of them considers committed.
        read: The log prefix that a client's read saw; ``None`` if no read was answered.
        broken: The name of a broken per-node rule, such as one vote per term; "" if none.
    """

    rests: tuple[Rest, ...]
    committed: Log
    read: Log | None
    broken: str


def endings(
    kind: NodeTemplate, rests: tuple[Rest, ...], opening: Opening, *, crashes: bool
) -> dict[MacroStepEnd, MacroStep]:
    """Return every result that one search step can have, if it starts with the event ``opening``.

    Each result is mapped to a step (a ``MacroStep``) that produces it. ``rests`` holds the
    initial states of the nodes n0, n1 ... Results in which nothing happened are left out. If
    ``crashes`` is set, also check that a restarted node would read back what it has written.
    """
    found: dict[MacroStepEnd, MacroStep] = {}
    nodes = tuple(range(len(rests)))
    # Stop after this many messages in a row that change nothing. Each hop between nodes may take
    # four: a heartbeat, a pull, and the answers to both.
    timeout = max(1, 4 * (len(rests) - 1))
    ways = [frozenset[int]()]
    for lost in ways:
        members = [Participant(kind, node, rest) for node, rest in enumerate(rests)]
        latest, idle = None, 0
        for number, is_race in take_macro_step(members, opening, lost):
            ending = _ending(members, crashes=crashes)
            idle = idle + 1 if ending == latest else 0
            if idle == timeout:
                break  # The nodes would go on for ever without changing state.
            if not idle:
                latest = ending
                found.setdefault(ending, MacroStep(opening, nodes, lost, number))
                if is_race:
                    ways.append(lost | {number})
            if opening in {Opening.TIME_OUT, Opening.VOTE} and ending.rests[0].leads:
                break  # The messages of a new leader belong to a later macro step.
    return {
        ending: way
        for ending, way in found.items()
        if ending.rests != rests or ending.read is not None or ending.broken
    }


def take_macro_step(
    members: Sequence[Participant], opening: Opening, lost: frozenset[int]
) -> Iterator[tuple[int, bool]]:
    """Apply the event ``opening`` to the first node, and deliver the resulting messages one by one.

    Messages are numbered from 1 and arrive in that order; those whose numbers are in ``lost`` are
    dropped. Yield ``(0, False)`` first, then ``(number, is_race)`` after each delivery.

    ``is_race`` is true if the message was a reply, and another message is queued behind it on the
    same link. In a real network, that message could overtake the reply. Nothing is reordered here,
    so the caller approximates that case by running the step again with the reply in ``lost``.
    """
    speaker = members[0]
    match opening:
        case Opening.TIME_OUT:
            speaker.time_out()
        case Opening.VOTE:
            pass
        case Opening.CALL:
            speaker.tick()
        case Opening.WRITE:
            speaker.write()
        case Opening.READ:
            speaker.read()
        case _:
            assert_never(opening)
    yield 0, False
    present: dict[str, Participant] = {name_of(member.node): member for member in members}
    under_way = deque[Message]()
    number = 0
    while True:
        under_way.extend(message for message in speaker.sent if message.target in present)
        if not under_way:
            return
        message = under_way.popleft()
        number += 1
        if number in lost:
            speaker.sent = []
            continue
        speaker = present[message.target]
        speaker.receive(message)
        is_answer = type(message.body) in PEER_REPLIES
        yield number, is_answer and any(_link(other) == _link(message) for other in under_way)


def _link(message: Message) -> tuple[str, str]:
    return message.source, message.target


def _ending(members: Sequence[Participant], *, crashes: bool) -> MacroStepEnd:
    rests = [member.rest() for member in members]
    if rests[0].stands and any(r.voted and r.term == rests[0].term for r in rests[1:]):
        # A vote was given but did not elect the candidate. End the candidacy. No schedule is lost:
        # the search also keeps the state before the request arrived, in which the candidate is the
        # same and the voter is still free to vote.
        rests[0] = rests[0]._replace(stands=False)
    committed = [rest.log[: one.commit] for rest, one in zip(rests, members, strict=True)]
    read = None
    for message in members[0].sent:
        if isinstance(message.body, Values):
            read = rests[0].log[: message.body.index]
    broken = next(filter(None, (member.broken_rule(crashes=crashes) for member in members)), "")
    return MacroStepEnd(tuple(rests), max(committed, key=len), read, broken)
