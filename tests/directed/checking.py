"""Check a directed schedule's node traces, its answers to clients, and the script's assertions.

This is for small histories only: linearizability is checked by trying all orders.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from math import inf

from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_traces
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.cluster import trace
from hearsay.system_under_test.gossip_raft.core.messages import (
    AckEntries,
    Consistency,
    Message,
    NotLeader,
    PutEntries,
    ReadKeys,
    Results,
    Unavailable,
    Values,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import Command, Entry, LogIndex, Session, Term
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS, PlantedBug
from tests.directed.env import Heard, InteractionEnv
from tests.directed.transcript import Stanza, parse

LINEARIZABILITY = "linearizability"
CLAIM = "claim"
ASSERTION = "in-node assertion"


def check_schedule(
    schedule: str, bugs: Mapping[str, PlantedBug] = BUGS
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Run a directed schedule on the mutants that it names, and again on correct nodes.

    Return the names of the rules broken in the first run, and of those broken in the second.
    """
    wrong, right = CheckedEnv(bugs=bugs), CheckedEnv(bugs=bugs, obeys_rules=False)
    for stanza in parse(schedule):
        wrong.handle(stanza)
        right.handle(stanza)
    return findings(wrong), findings(right)


class CheckedEnv(InteractionEnv):
    """A directed world with an additional command: ``judge`` prints all findings."""

    def handle(self, stanza: Stanza) -> str:
        if stanza.argv == ["judge"]:
            return ", ".join(findings(self)) or "nothing"
        return super().handle(stanza)


def findings(env: InteractionEnv) -> tuple[str, ...]:
    """Return the names of the rules that were broken in ``env``, Raft's invariants first."""
    found = list(_broken_invariants(env))
    if any(_violations(env)):
        found.append(ASSERTION)
    if not is_linearizable(operations(env)):
        found.append(LINEARIZABILITY)
    if env.complaints:
        found.append(CLAIM)
    return tuple(found)


# --- what the nodes did --------------------------------------------------------------------


def _broken_invariants(env: InteractionEnv) -> Iterator[str]:
    traces = {name: actor.trace for name, actor in env.actors.items()}
    verdict = check_traces(traces, budget=Budget())
    if isinstance(verdict, Invalid):
        for anomaly in verdict.anomalies:
            yield anomaly.kind


def _violations(env: InteractionEnv) -> Iterator[str]:
    for actor in env.actors.values():
        for event in actor.trace:
            if isinstance(event, trace.Stopped) and event.reason.startswith("invariant violated"):
                yield event.reason


# --- what the clients saw ------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class DirectedOperation:
    """One client request in a directed schedule: a batch of ``commands``, or a read of ``keys``.

    ``answer`` is ``None`` if the outcome is unknown; then ``completed`` is infinite.
    """

    commands: tuple[Command, ...]
    keys: tuple[str, ...]
    invoked: float
    completed: float
    answer: tuple[object, ...] | None


def operations(env: InteractionEnv) -> list[DirectedOperation]:
    """Return the operations of all clients, except those that were certainly not executed.

    Writes with the same ``Session`` (client and sequence number) are retries of one operation.
    Reads count only if they were answered, and asked for linearizable or lease consistency.
    """
    transmissions: dict[object, list[Heard]] = {}
    for heard in env.requests:
        body = heard.message.body
        match body:
            case PutEntries(session=session):
                transmissions.setdefault(session, []).append(heard)
            case ReadKeys(consistency=Consistency.LINEARIZABLE | Consistency.LEASE):
                transmissions[heard.message.request] = [heard]
            case _:
                pass
    found = []
    for name, requested in transmissions.items():
        answers = [h for sent in requested for h in _answers(env, name, sent.message)]
        definite = [h for h in answers if isinstance(_result_of(h), Results | Values)]
        refused = [h for h in answers if isinstance(_result_of(h), NotLeader | Unavailable)]
        body = requested[0].message.body
        assert isinstance(body, PutEntries | ReadKeys)
        commands = body.commands if isinstance(body, PutEntries) else ()
        keys = body.keys if isinstance(body, ReadKeys) else ()
        if definite:
            result = _result_of(definite[0])
            answer = result.results if isinstance(result, Results) else _values(result)
            ended = definite[0].moment
            found.append(DirectedOperation(commands, keys, requested[0].moment, ended, answer))
        elif isinstance(body, PutEntries) and len(refused) < len(requested):
            found.append(DirectedOperation(commands, keys, requested[0].moment, inf, None))
    return found


def _answers(env: InteractionEnv, name: object, requested: Message) -> Iterator[Heard]:
    for heard in env.answered:
        reply = heard.message
        if isinstance(reply.body, AckEntries):
            if reply.body.session == name and isinstance(name, Session):
                yield heard
        elif (reply.target, reply.source, reply.request) == (
            requested.source,
            requested.target,
            requested.request,
        ):
            yield heard


def _result_of(heard: Heard) -> object:
    body = heard.message.body
    return body.answer if isinstance(body, AckEntries) else body


def _values(result: object) -> tuple[object, ...]:
    assert isinstance(result, Values)
    return result.values


def is_linearizable(history: list[DirectedOperation]) -> bool:
    """Return whether some order of the operations explains all answers (Wing & Gong 1993).

    The specification is the nodes' own state machine with correct rules, which executes one
    request after another.
    """
    empty = StateMachine(Rules()).image()
    seen: set[tuple[frozenset[int], bytes]] = set()
    stack = [(frozenset(range(len(history))), empty)]
    while stack:
        left, image = stack.pop()
        if (left, image) in seen:
            continue
        seen.add((left, image))
        if all(history[i].answer is None for i in left):
            return True
        first_end = min(history[i].completed for i in left)
        for i in left:
            if history[i].invoked <= first_end:
                after = _executed(image, history[i])
                if after is not None:
                    stack.append((left - {i}, after))
    return False


def _executed(image: bytes, operation: DirectedOperation) -> bytes | None:
    """Apply ``operation`` to the serialized state ``image``, and return the new state.

    Return ``None`` if this gives another answer than the one that the client got.
    """
    machine = StateMachine(Rules())
    machine.restore(image)
    answer: tuple[object, ...]
    if operation.keys:
        answer = machine.read(operation.keys)
    else:
        answer = machine.apply(Entry(Term(0), LogIndex(0), None, operation.commands)).results
    if operation.answer is not None and answer != operation.answer:
        return None
    return machine.image()
