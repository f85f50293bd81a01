"""Check logs with offsets: every message is polled, once and in order (Jepsen's Kafka test).

A log may show a message late, so a message that was never polled is no error by itself.  It is lost
if a later message of the same log was polled, or if a consumer of that log polled after the last
send of the history and got nothing.  ``commits`` has the rules for committed offsets.

Transactions that did not end well are judged as by Jepsen. Their polls show what is at an offset,
but deliver nothing. One of unknown outcome has committed if any of its messages was delivered.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final, Literal, NamedTuple

from hearsay.checker.base import Budget
from hearsay.checker.by_workload.answers import anomaly
from hearsay.checker.by_workload.consumer_groups import Commits
from hearsay.checker.by_workload.kafka_cycles import Flow, cycles
from hearsay.checker.by_workload.origins import Terms, without_origin
from hearsay.checker.verdict import Anomaly, Observations, Verdict, conclude, with_loss
from hearsay.histories.call import Failed, Ok, Poll, Scalar, Send, Txn, answered_steps
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.op import Op, ProcessId, precedes
from hearsay.histories.values import identity

_SOURCE: Final = "Jepsen, kafka"
_TERMS: Final = Terms(_SOURCE, "sent", "unexpected-message", "G1a", "G1c-realtime")


class _Placed(NamedTuple):
    """A message in an answer, with its offset if the answer includes one."""

    offset: int | None
    name: Hashable


@dataclass(slots=True)
class _Message:
    """The facts known about one message.  Messages with the same value are the same message.

    Attributes:
        value: The value that was sent.
        attempts: The transactions that sent it and were not refused.
        acknowledged: The first of ``attempts`` that is known to have committed.
        refused: The first transaction that sent it and was refused.
        places: Maps each offset of the message to the first transaction that saw it there.
        polled: The first acknowledged transaction that polled it.
        glimpsed: The first other transaction that polled it.
    """

    value: Scalar
    attempts: list[Op] = field(default_factory=list)
    acknowledged: Op | None = None
    refused: Op | None = None
    places: dict[int, Op] = field(default_factory=dict)
    polled: Op | None = None
    glimpsed: Op | None = None


@dataclass(frozen=True, slots=True)
class KafkaChecker:
    """Check that no message is lost, duplicated, moved, reordered, or polled before it is sent.

    Committed offsets are checked too, if the history has any.

    Attributes:
        atomic: True if the sends of two transactions must appear in the same order in every log.
            Kafka does not promise that.

    Cost: O(n log n) in messages sent and polled.
    """

    atomic: bool = False
    name: str = "kafka"

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  Needs no budget; see Cost above.
        logs: dict[str, _Log] = {}
        committed = _committed_unknowns(history)
        for op in history.ops:
            if isinstance(op.call, Txn):
                _take(op, logs, has_committed=isinstance(op.outcome, Ok) or op.index in committed)
        found = [wrong for log in logs.values() for wrong in log.anomalies()]
        is_late = _after_last_send(history, logs.values())
        lost = [wrong for log in logs.values() for wrong in log.lost(is_late)]
        found += lost
        found += cycles(flow for log in logs.values() for flow in log.flows(atomic=self.atomic))
        commits = Commits(history)
        found += commits.anomalies({key: min(log.at) for key, log in logs.items() if log.at})
        messages = [message for log in logs.values() for message in log.messages.values()]
        polled = sum(message.polled is not None for message in messages)
        sent = [message for message in messages if message.acknowledged is not None]
        unread = sum(message.polled is None for message in sent) - len(lost)
        left_out = (("messages sent but unread", unread),)
        observed = Observations(used=polled, what="polled messages", left_out=left_out)
        if commits.lacking:
            observed = Observations(used=0, what=commits.lacking)
        listed = f"{commits.listed:,} committed offsets listed" if commits.listed else ""
        verdict = conclude(found, observed, listed)
        return with_loss(verdict, len(lost), len(sent), "messages")


def _after_last_send(history: History, logs: Iterable[_Log]) -> Callable[[Op], bool]:
    """Return a test for polls that began after the last send; in a run, among the final reads.

    A send of unknown outcome never ends, so only its beginning counts.
    """
    sends = [act.op for log in logs for act in log.acts if act.may_have_sent]
    begun = max((op.index for op in sends), default=-1)
    answered = [op for op in sends if isinstance(op.outcome, Ok)]
    ended = max((op.completed for op in answered), default=None)
    lasts = [op for op in answered if op.completed == ended]
    return lambda poll: (
        poll.index > begun
        and poll.invoked >= history.last_reads_from
        and all(precedes(last, poll) for last in lasts)
    )


def _committed_unknowns(history: History) -> set[int]:
    """Return the indices of the transactions of unknown outcome whose messages were delivered."""
    senders: dict[Hashable, list[Op]] = {}
    delivered: set[Hashable] = set()
    for op in history.ops:
        for step, answer in answered_steps(op.call, op.outcome):
            if isinstance(step, Send) and not isinstance(op.outcome, Failed):
                senders.setdefault((step.key, identity(step.element)), []).append(op)
            elif isinstance(step, Poll) and isinstance(answer, tuple):
                delivered.update((step.key, identity(value)) for value in answer[1::2])
    return {ops[0].index for name, ops in senders.items() if len(ops) == 1 and name in delivered}


def _take(op: Op, logs: dict[str, _Log], *, has_committed: bool) -> None:
    """Record each send and poll of the transaction ``op`` in ``logs``, which is indexed by key."""
    acts: dict[str, _Act] = {}
    told = op.outcome if isinstance(op.outcome, Ok) else Ok(*op.outcome.partial)
    for step, answer in answered_steps(op.call, told):
        if not isinstance(step, Send | Poll):
            continue
        log = logs.setdefault(step.key, _Log(step.key))
        act = acts.setdefault(step.key, _Act(op, has_committed))
        match step, answer:
            case Send(element=element), _:
                log.record_send(act, element)
                # The offsets of an aborted transaction are holes, or are used again.
                act.sends.append(
                    _Placed(_offset(answer) if has_committed else None, identity(element))
                )
            case Poll(start=start), tuple() as shown if shown:
                act.start = act.start if act.polls else start
                for offset, value in zip(shown[::2], shown[1::2], strict=True):
                    act.polls.append(_Placed(_offset(offset), identity(value)))
                    message = log.message(value)
                    if not isinstance(op.outcome, Ok):
                        message.glimpsed = message.glimpsed or op
                    elif message.polled is None or op.completed < message.polled.completed:
                        message.polled = op
            case Poll(start=start), _ if isinstance(op.outcome, Ok):
                log.empty_polls.append((op, start))
            case _:
                pass
    for key, act in acts.items():
        logs[key].took(act)


def _offset(reported: object) -> int | None:
    return reported if type(reported) is int else None


@dataclass(slots=True)
class _Act:
    """The sends and polls of one transaction in one log.

    ``start`` is the offset requested by the first poll that returned any messages.
    """

    op: Op
    has_committed: bool
    sends: list[_Placed] = field(default_factory=list)
    polls: list[_Placed] = field(default_factory=list)
    start: int | None = None

    @property
    def may_have_sent(self) -> bool:
        return bool(self.sends) and not isinstance(self.op.outcome, Failed)


@dataclass(slots=True)
class _Log:
    """The messages of one log, and the transactions that used it.

    ``at[offset]`` maps each message seen at that offset to the first transaction to see it there.
    ``empty_polls`` has the polls that got nothing, each with its first offset, if known.
    """

    key: str
    messages: dict[Hashable, _Message] = field(default_factory=dict)
    at: dict[int, dict[Hashable, Op]] = field(default_factory=dict)
    acts: list[_Act] = field(default_factory=list)
    empty_polls: list[tuple[Op, int | None]] = field(default_factory=list)

    def message(self, value: Scalar) -> _Message:
        return self.messages.setdefault(identity(value), _Message(value))

    def record_send(self, act: _Act, value: Scalar) -> None:
        op = act.op
        message = self.message(value)
        if isinstance(op.outcome, Failed):
            message.refused = message.refused or op
            return
        message.attempts.append(op)
        if act.has_committed:
            message.acknowledged = message.acknowledged or op

    def took(self, act: _Act) -> None:
        self.acts.append(act)
        for offset, name in (*act.sends, *act.polls):
            if offset is not None:
                self.messages[name].places.setdefault(offset, act.op)
                self.at.setdefault(offset, {}).setdefault(name, act.op)

    def anomalies(self) -> Iterator[Anomaly]:
        yield from self._conflicts()
        yield from self._origins()
        known = sorted(self.at)
        last_sends: dict[ProcessId, tuple[int, Op]] = {}
        last_polls: dict[ProcessId, Op] = {}
        for act in self.acts:
            if act.may_have_sent:
                yield from self._sends(act, last_sends)
            yield from self._polls(act, known, last_polls)

    def lost(self, is_late: Callable[[Op], bool]) -> Iterator[Anomaly]:
        """Report acknowledged messages that were never polled, although they should have been.

        ``is_late`` says whether a poll began after the last send.
        """
        # A message may appear at several offsets. To avoid false alarms, take the first offset of a
        # polled message and the last one of a missing message.
        seen = [m for m in self.messages.values() if m.polled is not None and m.places]
        latest = max(seen, key=lambda message: min(message.places), default=None)
        late = (each for each in self.empty_polls if is_late(each[0]))
        empty, start = min(late, key=lambda each: each[1] or 0, default=(None, None))
        for message in self.messages.values():
            if message.polled is not None or message.acknowledged is None:
                continue
            offset = max(message.places, default=None)
            is_torn = not isinstance(message.acknowledged.outcome, Ok)
            if latest is not None and offset is not None and offset <= min(latest.places):
                poll = latest.polled
                why = f"{_message(latest)} at offset {min(latest.places)} was"
            elif empty is not None and not is_torn and (offset is None or offset >= (start or 0)):
                poll = empty
                why = f"process {empty.process} got nothing when it"
            else:
                continue
            where = self._name if offset is None else f"offset {offset} of {self._name}"
            sent = (
                "sent, in a transaction of which another message was polled,"
                if is_torn
                else "acknowledged"
            )
            never = " by a transaction that ended ok" if message.glimpsed else ""
            text = (
                f"{_message(message)} was {sent} at {where}, but never polled{never}, although "
                f"{why} polled{' after the last send' if poll is empty else ''}"
            )
            ops = filter(None, [message.acknowledged, message.glimpsed, poll])
            yield self._anomaly("lost-write", ops, text)

    def flows(self, *, atomic: bool) -> Iterator[Flow]:
        """Yield dependencies: the sender of a message must come before all who polled it.

        If ``atomic`` is true, senders must also come in the order of their messages' offsets.
        """
        for act in (act for act in self.acts if act.has_committed):
            for name in dict.fromkeys(polled.name for polled in act.polls):
                yield from self._flow(
                    "wr", self._sender(name), act.op, f"polled {self._value(name)}"
                )
        if not atomic:
            return
        order = [next(iter(self.at[offset])) for offset in sorted(self.at)]
        for before, after in pairwise(order):
            sender = self._sender(after)
            if sender is not None:
                what = f"sent {self._value(after)} to a later offset than {self._value(before)}"
                yield from self._flow("ww", self._sender(before), sender, what)

    def _sender(self, name: Hashable) -> Op | None:
        """Return the only transaction that may have sent message ``name``; else ``None``."""
        attempts = self.messages[name].attempts
        return attempts[0] if len(attempts) == 1 else None

    def _flow(
        self, kind: Literal["ww", "wr"], earlier: Op | None, later: Op, what: str
    ) -> Iterator[Flow]:
        if earlier is not None and earlier is not later:
            why = (
                f"in {self._name}, process {later.process} {what},"
                f" which process {earlier.process} had sent"
            )
            yield Flow(earlier, later, kind, self.key, why)

    def _conflicts(self) -> Iterator[Anomaly]:
        """Report offsets with several messages, and messages that appear more often than sent."""
        for offset, names in sorted(self.at.items()):
            if len(names) > 1:
                values = " and ".join(self._value(name) for name in names)
                text = f"offset {offset} of {self._name} holds {values}"
                yield self._anomaly("inconsistent-offsets", names.values(), text)
        for message in self.messages.values():
            if len(message.places) > max(len(message.attempts), 1):
                places = " and ".join(map(str, sorted(message.places)))
                text = f"{_message(message)} is in {self._name} at offsets {places}"
                yield self._anomaly("duplicate", message.places.values(), text)

    def _origins(self) -> Iterator[Anomaly]:
        """Report polled messages whose send failed, never happened, or began after the poll."""
        for message in self.messages.values():
            sends = [*message.attempts, *filter(None, [message.refused])]
            if poll := message.polled or (None if sends else message.glimpsed):
                seen = f"{_message(message)} was polled from {self._name}"
                if wrong := without_origin(poll, sends, seen, _TERMS, message.value):
                    yield wrong

    def _sends(self, act: _Act, last: dict[ProcessId, tuple[int, Op]]) -> Iterator[Anomaly]:
        """Check that a process's sends get increasing offsets; report those in ``act`` that do not.

        ``last`` has the offset and operation of each process's previous send, and is updated.
        """
        process = act.op.process
        for reported, name in act.sends:
            places = self.messages[name].places
            offset = next(iter(places)) if reported is None and len(places) == 1 else reported
            if offset is None:
                continue
            before = last.get(process)
            if before is not None and offset <= before[0]:
                kind = "int-nonmonotonic-send" if before[1] is act.op else "nonmonotonic-send"
                text = (
                    f"process {process} sent {self._value(name)} to offset {offset} of "
                    f"{self._name}, although its previous message already had offset {before[0]}"
                )
                yield self._anomaly(kind, (before[1], act.op), text)
            last[process] = offset, act.op

    def _polls(self, act: _Act, known: list[int], last: dict[ProcessId, Op]) -> Iterator[Anomaly]:
        """Report if a transaction polls backwards, skips messages, or polls what it sent itself.

        ``known`` has all offsets known to hold a message, sorted.  ``last`` has the previous poll
        of each process, and is updated.
        """
        process = act.op.process
        # Anomalies within one transaction are named "int-...", for internal.
        expected = act.start
        prefix = ""
        ops = (last.get(process, act.op), act.op)
        for offset in (placed.offset for placed in act.polls):
            if offset is None:
                expected = None
                continue
            if expected is not None:
                whose = f"process {process} was due to poll offset {expected} of {self._name}"
                passed = known[bisect_left(known, expected) : bisect_left(known, offset)]
                if offset < expected:
                    text = f"{whose}, but went back and polled offset {offset}"
                    yield self._anomaly(f"{prefix}nonmonotonic-poll", ops, text)
                elif passed:
                    skipped = [op for place in passed[:3] for op in self.at[place].values()]
                    missed = ", ".join(self._value(next(iter(self.at[p]))) for p in passed[:3])
                    text = f"{whose}, but jumped to offset {offset} and skipped {missed}"
                    yield self._anomaly(f"{prefix}poll-skip", (*ops, *skipped), text)
            expected = offset + 1
            prefix = "int-"
            ops = (act.op, act.op)
        if act.polls:
            last[process] = act.op
        own = {placed.name for placed in act.sends}
        for name in dict.fromkeys(placed.name for placed in act.polls if placed.name in own):
            text = f"process {process} polled {self._value(name)} in the transaction that sent it"
            yield self._anomaly("precommitted-read", (act.op,), text)

    @property
    def _name(self) -> str:
        return f"log {describe_key(self.key)}"

    def _value(self, name: Hashable) -> str:
        return _message(self.messages[name])

    def _anomaly(self, kind: str, ops: Iterable[Op], text: str) -> Anomaly:
        ops = list({op.index: op for op in ops}.values())
        return anomaly(kind, _SOURCE, ops, text)


def _message(message: _Message) -> str:
    return f"message {describe_value(message.value)}"
