"""Find the time in which a write went missing: from the last good to the first bad observation.

The proof of a loss may be an addition at 1 s and a final read at 60 s, with twenty faults between
them.  The other reads at the same node may narrow that down:

1. The node returned the element at 30.1 s, and no longer at 31.4 s (``Vanished``).
2. The node never returned it (``NeverArrived``).  The last good observation is then the newest
   earlier write that the node did return.  Perhaps it returned no later write either.
3. The node returned it at some times and not at others, which narrows nothing (``Intermittent``).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeAlias

from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.histories.calls.call import (
    Add,
    Append,
    CompareAndSet,
    Dequeue,
    Enqueue,
    Failed,
    Ok,
    Poll,
    Read,
    Send,
    Write,
    item_steps,
    written_value,
)
from hearsay.histories.calls.op_classes import did_not_swap
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.final_reads import full_key, steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes

_UNSEEN_WRITES_MIN: Final = 3
"""It takes this many unseen writes in a row to say that nothing got through any more; a guess."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Vanished:
    """The node returned ``write``, or a newer value, in ``last_good``, and not in ``first_bad``."""

    write: Op
    last_good: Op
    first_bad: Op


@dataclass(frozen=True, slots=True, kw_only=True)
class NeverArrived:
    """The node had never returned ``write``.

    Attributes:
        last_good_ns: The invocation of the newest earlier write that it had returned, or else 0.
        first_bad: Its first read after the write, not counting the partial answers of ``_Answer``.
        unseen_tail: The acknowledged writes after the newest one that the node ever returned; empty
            if they are only a few.
        last_arrival_ns: The end of the first answer that shows that newest write, or else 0.  The
            node may have been catching up until then.
    """

    write: Op
    last_good_ns: int
    first_bad: Op
    unseen_tail: Sequence[Op]
    last_arrival_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Intermittent:
    """The node returned ``write`` after it had lacked it, so a good answer there clears no fault.

    A router that asks a good replica and a stale one in turn does that.
    """

    write: Op


Miss: TypeAlias = Vanished | NeverArrived | Intermittent


class _Written(NamedTuple):
    op: Op
    key: str
    value: Hashable


class _Answer(NamedTuple):
    """The values, or the elements of the collection, that ``op`` found in ``key``.

    ``is_partial`` is true for a dequeue or poll that got something, since more may be waiting.
    """

    op: Op
    key: str
    values: tuple[Hashable, ...]
    is_partial: bool


class _Observations(NamedTuple):
    """What the answers before a read say about the write that it misses.

    Attributes:
        may_have_arrived: True if some answer has a value that can reflect the write.
        good: The operations that certainly show the write.  A value that was written twice does
            not count, because it does not tell which of the writes a read has seen.
        bad: The operations that certainly lack the write, although they should show it.
    """

    may_have_arrived: bool
    good: Sequence[Op] = ()
    bad: Sequence[Op] = ()


def trace_miss(history: History, evidence: Sequence[Op], read: Op) -> Miss | None:
    """Return what the node of ``read`` had shown of the write in ``evidence`` that it misses.

    Return ``None`` if it is not clear which write that is, or which answers show it.
    """
    read_values = {answer.key: answer.values for answer in _answers(read)}
    missed = _missed_write([op for op in evidence if op is not read], read_values)
    if missed is None:
        return None

    # An element that one node has taken from a queue is rightly missing at all the others.
    witnesses = (op for op in history.ops if op.node == read.node or type(op.call) is Dequeue)
    answers = [answer for op in witnesses for answer in _answers(op)]
    # The writes that test recovery after the final reads may rightly take time to show.
    writes = [write for op in history.through_final_reads().ops for write in _writes(op)]

    earlier = [
        answer
        for answer in answers
        if answer.key == missed.key and answer.op.invoked <= read.invoked and answer.op is not read
    ]
    writes_of_key = [write for write in writes if write.key == missed.key]
    if _overwrites_register(missed.op):
        observations = _register_observations(
            missed, writes_of_key, earlier, read_values[missed.key]
        )
    else:
        observations = _element_observations(missed, writes_of_key, earlier)

    if not observations.may_have_arrived:
        return _never_arrived(missed, read, writes, answers)
    return _vanished_or_intermittent(missed.op, read, observations)


def _missed_write(
    ops: Sequence[Op], read_values: Mapping[str, tuple[Hashable, ...]]
) -> _Written | None:
    """Return the latest write of ``ops`` that a read lacks, if it lacks those of only one key."""
    missed = [
        write
        for op in ops
        for write in _writes(op)
        if write.key in read_values and write.value not in read_values[write.key]
    ]
    if len({write.key for write in missed}) != 1:
        return None
    return max(missed, key=lambda write: write.op.invoked)


def _register_observations(
    missed: _Written,
    writes_of_key: Sequence[_Written],
    answers: Sequence[_Answer],
    wrong_answer: tuple[Hashable, ...],
) -> _Observations:
    """Find the ``answers`` that show ``missed`` or a newer value, and those that are stale."""
    written_once = _values_written_once(writes_of_key)
    newer = {write.value for write in writes_of_key if precedes(missed.op, write.op)}
    older = {write.value for write in writes_of_key if precedes(write.op, missed.op)}

    fresh = {missed.value, *newer}
    certainly_fresh = fresh & written_once
    # An answer that is neither fresh nor one of these may show a concurrent write.
    stale_answers = {wrong_answer, *((value,) for value in older & written_once)}
    after_write = (answer for answer in answers if precedes(missed.op, answer.op))
    return _Observations(
        may_have_arrived=any(not fresh.isdisjoint(answer.values) for answer in answers),
        good=[answer.op for answer in answers if not certainly_fresh.isdisjoint(answer.values)],
        bad=[answer.op for answer in after_write if answer.values in stale_answers],
    )


def _element_observations(
    missed: _Written, writes_of_key: Sequence[_Written], answers: Sequence[_Answer]
) -> _Observations:
    """Find the ``answers`` that have the element, and those that lack it after one had it."""
    having = [answer.op for answer in answers if missed.value in answer.values]
    if not having:
        return _Observations(may_have_arrived=False)
    if missed.value not in _values_written_once(writes_of_key):
        return _Observations(may_have_arrived=True)

    after_arrival = (answer for answer in answers if precedes(having[0], answer.op))
    lacking = [answer.op for answer in after_arrival if missed.value not in answer.values]
    return _Observations(may_have_arrived=True, good=having, bad=lacking)


def _values_written_once(writes: Sequence[_Written]) -> set[Hashable]:
    counts = Counter(write.value for write in writes)
    return {value for value, count in counts.items() if count == 1}


def _vanished_or_intermittent(
    write: Op, read: Op, observations: _Observations
) -> Vanished | Intermittent | None:
    """Find where the answers before ``read`` stop showing ``write``, if that is clear."""
    if not observations.good:
        return None
    last_good = observations.good[-1]
    if not precedes(last_good, read):
        return None

    came_back = bool(observations.bad) and precedes(observations.bad[0], last_good)
    if came_back:
        return Intermittent(write=write)
    first_bad = next((op for op in observations.bad if precedes(last_good, op)), read)
    return Vanished(write=write, last_good=last_good, first_bad=first_bad)


def _overwrites_register(op: Op) -> bool:
    return any(isinstance(step, Write | CompareAndSet) for step in steps_of(op.call))


def _never_arrived(
    write: _Written, read: Op, writes: Sequence[_Written], answers: Sequence[_Answer]
) -> NeverArrived:
    seen_by_then = _writes_in(
        [answer for answer in answers if answer.op.invoked <= read.invoked], writes
    )
    older = (op.invoked for op in seen_by_then if op.invoked < write.op.invoked)
    reads_after_write = (
        answer.op
        for answer in answers
        if answer.key == write.key and precedes(write.op, answer.op) and not answer.is_partial
    )
    return NeverArrived(
        write=write.op,
        last_good_ns=max(older, default=0),
        first_bad=next(reads_after_write, read),
        unseen_tail=_unseen_tail(writes, answers),
        last_arrival_ns=_last_arrival_ns(writes, answers),
    )


def _unseen_tail(writes: Sequence[_Written], answers: Sequence[_Answer]) -> Sequence[Op]:
    newest_seen_ns = max((op.invoked for op in _writes_in(answers, writes)), default=None)
    newer = [
        write for write in writes if newest_seen_ns is None or write.op.invoked > newest_seen_ns
    ]

    # A write counts as unseen only if its key was read afterwards.
    last_read_ns = {answer.key: answer.op.invoked for answer in answers}
    tail = [
        write.op
        for write in newer
        if write.key in last_read_ns and write.op.completed < last_read_ns[write.key]
    ]
    return tail if len(tail) >= _UNSEEN_WRITES_MIN else ()


def _last_arrival_ns(writes: Sequence[_Written], answers: Sequence[_Answer]) -> int:
    """Return when the newest write that any answer shows was first seen; 0 if none was."""
    newest = max(_writes_in(answers, writes), key=lambda op: op.invoked, default=None)
    if newest is None:
        return 0
    return min(
        answer.op.completed
        for write in _writes(newest)
        for answer in answers
        if answer.key == write.key and write.value in answer.values
    )


def _writes_in(answers: Sequence[_Answer], writes: Sequence[_Written]) -> list[Op]:
    """Return the operations whose writes one of ``answers`` shows."""
    seen: dict[str, set[Hashable]] = {}
    for answer in answers:
        seen.setdefault(answer.key, set()).update(answer.values)
    return [write.op for write in writes if write.value in seen.get(write.key, ())]


def _writes(op: Op) -> Iterator[_Written]:
    """Yield the writes of ``op`` that may have taken effect."""
    if isinstance(op.outcome, Failed) or did_not_swap(op):
        return
    for step in steps_of(op.call):
        if isinstance(step, Write | CompareAndSet | Add | Append | Enqueue | Send):
            yield _Written(op, full_key(op, step.key), fast_value_key(written_value(step)))


def _answers(op: Op) -> Iterator[_Answer]:
    """Yield what ``op`` found of the writes of other operations."""
    if not isinstance(op.outcome, Ok):
        return
    own = {(write.key, write.value) for write in _writes(op)}
    for step, answer in item_steps(op.call, op.outcome):
        if isinstance(step, Read | CompareAndSet | Dequeue | Poll):
            key, values = full_key(op, step.key), identities_of(elements_of(answer))
            if isinstance(step, Poll):
                values = values[1::2]  # A poll returns (offset, element, offset, element, ...).
            if own:
                values = tuple(value for value in values if (key, value) not in own)
            is_partial = isinstance(step, Dequeue | Poll) and bool(values)
            yield _Answer(op, key, values, is_partial)
