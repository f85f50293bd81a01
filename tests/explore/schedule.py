"""Format and parse the schedules of the exhaustive search, and replay them to confirm them.

A replay is an independent check of what the search found. The search rebuilds its nodes for every
step; a replay keeps one cluster throughout, and checks its traces and answers.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Sequence
from dataclasses import fields
from typing import Final, assert_never

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.system_under_test.gossip_raft.core.messages import Message, RequestVote
from hearsay.system_under_test.gossip_raft.core.state import Role
from tests.directed import describe
from tests.directed.actor import Actor
from tests.directed.checking import CheckedEnv, findings
from tests.explore.census import CensusNode
from tests.explore.invariants import broken_invariant
from tests.explore.macro_step import MacroStep, Opening
from tests.explore.participant import MOMENT, OPTIONS, SILENCE, TIMEOUT
from tests.explore.rest import log_of, name_of, number_of
from tests.zoo.catalogue import CATALOGUE

_STEP: Final = re.compile(r"([a-z]+)((?: n\d)+) (\d{1,4})((?: -\d{1,4})*)")
_OPENINGS: Final = {opening.value: opening for opening in Opening}


def format_schedule(schedule: Sequence[MacroStep]) -> str:
    """Render ``schedule`` as text that ``parse_schedule`` reads back, with "; " between steps.

    A step is one event and the exchange of messages that it sets off. ``timeout n0 n2 5 -2`` means:

        timeout    the event (an ``Opening``), which happens to the first node listed
        n0 n2      the nodes that exchange messages
        5          the step ends after the fifth message
        -2         the second message is lost
    """
    return "; ".join(
        " ".join(
            [
                step.opening.value,
                *map(name_of, step.members),
                str(step.end),
                *(f"-{number}" for number in sorted(step.lost)),
            ]
        )
        for step in schedule
    )


def parse_schedule(text: str, nodes: int) -> tuple[MacroStep, ...]:
    """Parse the output of ``format_schedule``; ``nodes`` is the number of nodes in the cluster.

    Raises:
        BadInput: A step is malformed, or names a node that the cluster does not have.
    """
    return tuple(_parsed_step(" ".join(step.split()), nodes) for step in text.split(";"))


def _parsed_step(text: str, nodes: int) -> MacroStep:
    match = _STEP.fullmatch(text)
    if match is None or match[1] not in _OPENINGS:
        known = ", ".join(_OPENINGS)
        raise BadInput(f"{text!r} is not a step like 'call n0 n2 5 -2'; start with one of {known}")
    members = tuple(map(number_of, match[2].split()))
    if max(members) >= nodes or len(set(members)) < len(members):
        raise BadInput(f"{text!r} should name only nodes n0 to n{nodes - 1}, each at most once")
    lost = frozenset(-int(number) for number in match[4].split())
    return MacroStep(_OPENINGS[match[1]], members, lost, int(match[3]))


def describe_step(step: MacroStep) -> str:
    """Describe one step of a schedule in words, such as "a client sends a write to n0"."""
    first, *others = map(name_of, step.members)
    company = " and ".join(others)
    match step.opening:
        case Opening.TIME_OUT if company:
            return f"{first} hears from no leader for a long time, and can reach {company}"
        case Opening.TIME_OUT:
            return f"{first} leads, and hears from nobody for a long time"
        case Opening.VOTE:
            return f"the delayed vote requests of {first} reach {company}"
        case Opening.CALL:
            return f"{first} and {company} can hear each other"
        case Opening.WRITE:
            return f"a client sends a write to {first}"
        case Opening.READ:
            return f"a client sends a read to {first}, which can reach {company}"
        case _:
            assert_never(step.opening)


class Stage(CheckedEnv):
    """A cluster that replays one schedule of the exhaustive search, message by message."""

    def __init__(self, nodes: int, bug: str | None) -> None:
        super().__init__(bugs=CATALOGUE)
        for field in fields(OPTIONS):
            value = getattr(OPTIONS, field.name)
            if type(value) is int:
                self._do_option([field.name, str(value)])
        if bug is not None:
            for node in range(nodes):
                self._do_rules([name_of(node), bug])
        self._do_nodes([str(nodes)])
        self._broken: dict[str, None] = {}

    def check(self) -> tuple[str, ...]:
        """Restart all nodes to expose lost data, then return the names of all broken rules."""
        for actor in self.actors.values():
            actor.crash()
            actor.start()
        return tuple(dict.fromkeys((*self._broken, *findings(self))))

    def play(self, step: MacroStep) -> list[str]:
        """Replay one step of the search's schedule; return a line for each thing that happened."""
        members = [self.actors[name_of(node)] for node in step.members]
        pending, self.in_flight = self.in_flight, []
        if step.opening is Opening.VOTE:
            self._restart(members[1:])
            self._begin([message for message in pending if message.source == members[0].node])
        else:
            self._restart(members)
            self._begin([])
            self._open(step.opening, members[0])
        self._take_macro_step(step)
        lines = self._lines
        self._begin([m for m in (*pending, *self.in_flight) if self._may_come_late(m)])
        self._check_state()
        return lines

    def _begin(self, in_flight: list[Message]) -> None:
        self._lines, self._heading, self.in_flight = [], "", in_flight

    def _restart(self, members: Sequence[Actor]) -> None:
        """Restart the non-leaders among ``members``, and advance their clocks past any lease.

        This mimics the exhaustive search, which rebuilds such nodes from their disks at every step.
        """
        for member in members:
            if member.host is not None and member.host.node.status.role != Role.LEADER.value:
                member.crash()
                member.start()
                member.time = Nanos(member.time + SILENCE)

    def _open(self, opening: Opening, first: Actor) -> None:
        self._heading = first.node
        match opening:
            case Opening.TIME_OUT:
                if first.host is not None and first.host.node.status.role == Role.LEADER.value:
                    self._let_pass(first, MOMENT)
                    self._begin([])
                    self._heading = first.node
                self._let_pass(first, TIMEOUT)
            case Opening.CALL:
                self._let_pass(first, MOMENT)
            case Opening.WRITE:
                self._do_put([first.node, f"c{self.moment()}#1", "put", f"x={self.moment()}"])
            case Opening.READ:
                self._do_read([first.node, "x"])
            case Opening.VOTE:
                pass
            case _:
                assert_never(opening)

    def _let_pass(self, actor: Actor, time: Nanos) -> None:
        actor.time = Nanos(actor.time + time)
        if actor.alive:
            actor.tick()

    def _take_macro_step(self, step: MacroStep) -> None:
        present = set(map(name_of, step.members))
        under_way = deque[Message]()
        for number in range(1, step.end + 1):
            under_way.extend(m for m in self.in_flight if {m.source, m.target} <= present)
            self.in_flight = []
            if not under_way:
                return
            message = under_way.popleft()
            if number in step.lost:
                self._lines.append(f"lost: {describe.message(message)}")
                continue
            receiver = self.actors[message.target]
            receiver.time = Nanos(receiver.time + MOMENT)
            self._deliver(message)

    def _may_come_late(self, message: Message) -> bool:
        """Return whether ``message`` requests a vote, and its sender is still in that election."""
        sender = self.actors[message.source].host
        return (
            isinstance(message.body, RequestVote)
            and not message.body.pre_vote
            and sender is not None
            and sender.node.status.role == Role.CANDIDATE.value
            and sender.node.status.term == message.body.term
        )

    def _check_state(self) -> None:
        """Record any invariant that the nodes' current terms, roles and logs break.

        Checking the traces is not enough: a schedule may end before a bad state shows in them.
        """
        members = []
        for actor in self.actors.values():
            status = None if actor.host is None else actor.host.node.status
            leads = status is not None and status.role == Role.LEADER.value
            members.append(
                CensusNode(actor.disk.hard.term, leads=leads, log=log_of(actor.disk.log))
            )
        broken = broken_invariant(members, ())
        if broken:
            self._broken[broken] = None
