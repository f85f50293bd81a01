"""The codec of logs with offsets, as in Jepsen's and Maelstrom's tests of Kafka."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, Final, Self, cast

from msgspec import structs

from hearsay.histories.calls.call import Commit, ListCommitted, Ok, Poll, Send, Txn, Value
from hearsay.histories.formats.codec import CodecError, Decoded, DecodedOp, LeftOut, Vocabulary
from hearsay.histories.formats.codecs.base import (
    is_integer,
    outcome_without_answer,
    report_unused_argument,
    to_edn,
    to_scalar,
    to_text,
)
from hearsay.histories.formats.codecs.transactions import DEFAULT_STORE
from hearsay.histories.formats.entry import Data, HistoryEntry

_CONTROL: Final = frozenset({"assign", "subscribe", "crash", "debug-topic-partitions"})
"""Calls that neither send nor poll.  ``assign`` and ``subscribe`` change where a consumer reads."""

_OFFSET_STEPS: Final = ("commit", "list-committed")
_SEEK: Final = "seek-to-beginning?"


@dataclass(frozen=True, slots=True)
class KafkaCodec:
    """The codec of transactions that send messages to logs and poll them.

        [[:send k 7]     [:poll]]
        [[:send k [4 7]] [:poll {k [[3 6] [4 7]]}]]

    The first line is an invocation, the second its completion. The completion has each message as
    ``[offset message]``; an unknown offset is nil. A consumer polls each log from where it last
    stopped. After an ``:assign``, the consumer forgets its position in every log that was not
    assigned, and in all logs if it has the mark ``:seek-to-beginning?``. After a ``:subscribe``,
    its positions may change at any time.

    Both lines together become one operation.  Its answer has an offset for each send, and then a
    flat tuple of offsets and messages for each log that was polled::

        Txn((Send("k", 7), Poll("k", start=3)))  ->  Ok(4, (3, 6, 4, 7))

    Hearsay's own histories also have transactions of the steps ``[:commit k 4]`` and
    ``[:list-committed k 4]``, which Maelstrom's clients make without recording them.

    Attributes:
        starts: ``starts[completion's entry number][log]`` is the offset at which that poll should
            start, or ``None`` if that is unknown. It has every log that the consumer reads.
    """

    starts: Mapping[int, Mapping[str, int | None]] = field(default_factory=dict)

    vocabulary: ClassVar = Vocabulary(
        frozenset({"txn"}),
        steps=frozenset({"send", "poll", *_OFFSET_STEPS}),
        fields=frozenset({_SEEK}),
    )

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        """Follow each consumer through the file, to find where each of its polls should start."""
        consumers = defaultdict[int, _Consumer](_Consumer)
        starts: dict[int, Mapping[str, int | None]] = {}
        for entry in entries:
            consumer = consumers[entry.process]
            if entry.record and entry.record.get(_SEEK):
                consumer.forget_positions()

            match entry:
                case HistoryEntry(f="assign", type="ok" | "info", value=list() as logs):
                    consumer.assign(map(to_text, logs), is_certain=entry.type == "ok")
                case HistoryEntry(f="subscribe", type="ok", value=list() as logs):
                    consumer.subscribe(map(to_text, logs))
                case HistoryEntry(f="subscribe"):
                    consumer.subscribe(())
                case HistoryEntry(type="ok" | "fail" | "info") if entry.f not in _CONTROL:
                    starts[entry.number] = dict(consumer.positions)
                    # A consumer whose transaction does not commit goes back to where it was.
                    if entry.type == "ok":
                        consumer.advance(entry)
                case _:
                    pass
        return replace(self, starts=starts)

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterator[Decoded]:
        if invocation.f in _CONTROL:
            return
        # The completion has the steps with their results, unless it has no value at all.
        entry, is_completion = invocation, False
        if completion is not None and completion.value is not None:
            entry, is_completion = completion, True
        # A step is a list such as ["send", key, message], so ``step[0]`` is its function.
        if any(step[0] in _OFFSET_STEPS for step in _steps(entry)):
            yield _decode_offset_txn(entry, completion)
            return

        sends, offsets = _decode_sends(entry, is_completion=is_completion)
        is_ok = completion is not None and completion.type == "ok"
        polls, messages = self._decode_polls(entry, is_ok=is_ok)
        txn = Txn(DEFAULT_STORE, (*sends, *polls))
        if is_ok:
            yield DecodedOp(txn, Ok(*offsets, *messages))
            # In a file that has only completions, each one is its own invocation.
            if invocation.value is not None and invocation is not completion:
                yield from _missing_from_completion(invocation, entry, sends)
            return

        # Even a transaction that did not end "ok" may have polled, or have learned some offsets.
        outcome = outcome_without_answer(completion)
        if polls or any(offset is not None for offset in offsets):
            outcome = structs.replace(outcome, partial=(*offsets, *messages))
        yield DecodedOp(txn, outcome)

    def _decode_polls(self, entry: HistoryEntry, *, is_ok: bool) -> tuple[list[Poll], list[Value]]:
        """Return a ``Poll`` for each log that was polled, and the answer to each."""
        starts = dict(self.starts.get(entry.number, {}))
        polls: list[Poll] = []
        answers: list[Value] = []
        for log, messages in _polled_messages(entry):
            # Only the first poll of a log in this transaction has a known start.
            polls.append(Poll(log, starts.pop(log, None)))
            answers.append(tuple(to_scalar(part) for message in messages for part in message))

        has_polled = any(step[0] == "poll" for step in _steps(entry))
        if is_ok and has_polled and not polls:
            # The consumer got nothing from any of the logs that it reads.
            return [Poll(log, start) for log, start in starts.items()], [()] * len(starts)
        return polls, answers


@dataclass(slots=True)
class _Consumer:
    """The logs that one process reads.

    Attributes:
        positions: For each log, the offset at which the next poll starts; ``None`` if unknown.
        is_subscribed: True if the system may change the positions at any time.
    """

    positions: dict[str, int | None] = field(default_factory=dict)
    is_subscribed: bool = False

    def forget_positions(self) -> None:
        self.positions = dict.fromkeys(self.positions)

    def assign(self, logs: Iterable[str], *, is_certain: bool) -> None:
        # After a call of unknown outcome, the consumer may not read the new logs.
        kept = [log for log in logs if is_certain or log in self.positions]
        self.positions = {log: self.positions.get(log) for log in kept}
        self.is_subscribed = False

    def subscribe(self, logs: Iterable[str]) -> None:
        self.positions = dict.fromkeys(logs)
        self.is_subscribed = True

    def advance(self, completion: HistoryEntry) -> None:
        if not self.is_subscribed:
            self.positions.update(_next_offsets(completion))


class LogCodec(KafkaCodec):
    """The codec for histories of Hearsay's ``log`` workload.

    That workload reads the whole log and appends batches of entries.  Jepsen has no form for these
    calls, so an export keeps them in the field ``:hearsay``, which is read without any codec.  This
    class only adds their names to the vocabulary; like its base, it decodes sends and polls.
    """

    vocabulary: ClassVar = Vocabulary(
        frozenset({"read", "txn"}),
        steps=frozenset({"append", "poll", "send"}),
        fields=frozenset({_SEEK}),
    )


def _steps(entry: HistoryEntry) -> list[list[Data]]:
    """Return the steps of a transaction.  A single send or poll is a transaction of one step."""
    match entry.value:
        case list() as value if all(isinstance(step, list) and step for step in value):
            steps = cast("list[list[Data]]", value)
        case [key, message] if entry.f == "send":
            steps = [["send", key, message]]
        case None | dict() if entry.f == "poll":
            steps = [["poll", entry.value]]
        case _:
            raise CodecError("a transaction needs steps like [[:send key message] [:poll]]", entry)
    for step in steps:
        is_triple = step[0] in ("send", *_OFFSET_STEPS) and len(step) == 3
        if not (step[0] == "poll" or is_triple):
            raise CodecError(
                f"{to_edn(step)[:60]} is not a possible step; use [:send key message] or [:poll]",
                entry,
            )
    return steps


def _decode_offset_txn(entry: HistoryEntry, completion: HistoryEntry | None) -> DecodedOp:
    """Convert a transaction that commits or lists offsets."""
    steps: list[Commit | ListCommitted] = []
    listed: list[Value] = []
    for step in _steps(entry):
        match step:
            case ["commit", log, offset] if is_integer(offset):
                steps.append(Commit(to_text(log), offset))
            case ["list-committed", log, offset] if offset is None or is_integer(offset):
                steps.append(ListCommitted(to_text(log)))
                listed.append(offset)
            case _:
                raise CodecError(
                    f"{to_edn(step)[:60]} is not possible here; a transaction on committed offsets"
                    " has only [:commit key offset] and [:list-committed key offset]",
                    entry,
                )
    is_ok = completion is not None and completion.type == "ok"
    outcome = Ok(*listed) if is_ok else outcome_without_answer(completion)
    return DecodedOp(Txn(DEFAULT_STORE, tuple(steps)), outcome)


def _decode_sends(
    entry: HistoryEntry, *, is_completion: bool
) -> tuple[list[Send], list[int | None]]:
    """Return the sends of a transaction, and the offset of each."""
    steps = (step for step in _steps(entry) if step[0] == "send")
    decoded = [_decode_send(step, is_completion=is_completion) for step in steps]
    return [send for send, _ in decoded], [offset for _, offset in decoded]


def _decode_send(step: list[Data], *, is_completion: bool) -> tuple[Send, int | None]:
    """Convert a ``:send`` step to (``Send``, offset); the offset is ``None`` if unknown."""
    match step[2]:
        case [None | int() as offset, message] if is_completion:
            return Send(to_text(step[1]), to_scalar(message)), offset
        case message:
            return Send(to_text(step[1]), to_scalar(message)), None


def _missing_from_completion(
    invocation: HistoryEntry, completion: HistoryEntry, sent: Sequence[Send]
) -> Iterator[LeftOut]:
    """Name the parts of an invocation that its completion, which is what counts, does not have."""
    for step in _steps(invocation):
        if step[0] == "send" and _decode_send(step, is_completion=False)[0] not in sent:
            yield LeftOut("sends that their :ok does not repeat")

        # A poll takes no argument.  Some tools copy its answer into the invocation, which is fine.
        has_argument = step[0] == "poll" and any(step[1:])
        if has_argument and step not in _steps(completion):
            yield from report_unused_argument(step[1:], invocation)


def _next_offsets(entry: HistoryEntry) -> Iterator[tuple[str, int]]:
    """Yield (log, offset just past the last polled message) for each log that ``entry`` polled."""
    try:
        polled = list(_polled_messages(entry))
    except CodecError:
        return  # ``read`` will raise the same error.
    for log, messages in polled:
        if not messages:
            continue
        last_offset, _ = messages[-1]
        if is_integer(last_offset):
            yield log, last_offset + 1


def _polled_messages(entry: HistoryEntry) -> Iterator[tuple[str, list[list[Data]]]]:
    """Yield the key of each log that ``entry`` polled, with its ``[offset message]`` pairs."""
    for step in _steps(entry):
        if step[0] == "poll":
            yield from _decode_poll(step, entry)


def _decode_poll(step: list[Data], entry: HistoryEntry) -> Iterator[tuple[str, list[list[Data]]]]:
    match step[1:]:
        case [] | [None]:
            return
        case [dict() as logs]:
            for log, messages in logs.items():
                yield to_text(log), _messages(messages, entry)
        case _:
            raise CodecError("a poll must return a map, {key [[offset message] ...]}", entry)


def _messages(output: Data, entry: HistoryEntry) -> list[list[Data]]:
    if isinstance(output, list):
        pairs = [pair for pair in output if isinstance(pair, list) and len(pair) == 2]
        if len(pairs) == len(output):
            return pairs
    raise CodecError("a poll must return pairs, [[offset message] ...]", entry)
