"""Find the time in which a write went missing: from the last good to the first bad observation.

The proof of a loss may be an addition at 1 s and a final read at 60 s, with twenty faults between
them.  The other reads at the same node narrow that down, in one of three ways:

1. The node returned the element at 30.1 s, and no longer at 31.4 s.
2. The node returned nothing that was written after 0.9 s, although it did return older writes.
3. Neither holds.  Then the last good observation is the newest earlier write that it did return.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, TypeAlias

from hearsay.checker.by_workload.failed_sources import attempted_writes
from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.histories.calls.call import (
    CompareAndSet,
    Dequeue,
    Failed,
    Ok,
    Read,
    Write,
    item_steps,
    key_of,
)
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
    """The node had not returned ``write``, although it had one that began at ``last_good_ns``.

    ``first_bad`` is its first read without the write.  ``unseen_tail`` has the acknowledged writes
    after the newest one that the node ever returned, unless they are only a few.
    """

    write: Op
    last_good_ns: int
    first_bad: Op
    unseen_tail: Sequence[Op]


Miss: TypeAlias = Vanished | NeverArrived


class _Written(NamedTuple):
    op: Op
    key: str
    value: Hashable


class _Answer(NamedTuple):
    """The values, or the elements of the collection, that ``op`` found in ``key``."""

    op: Op
    key: str
    values: tuple[Hashable, ...]


def trace_miss(history: History, evidence: Sequence[Op], read: Op) -> Miss | None:
    """Return what the node of ``read`` had shown of the write in ``evidence`` that it misses.

    Return ``None`` if it is not clear which key lacks a write.
    """
    found = {answer.key: answer.values for answer in _answers(read)}
    missed = [
        write
        for op in evidence
        for write in _writes(op)
        if op is not read and write.key in found and write.value not in found[write.key]
    ]
    if len({write.key for write in missed}) != 1:
        return None
    write = max(missed, key=lambda write: write.op.invoked)

    # An element that one node has taken from a queue is rightly missing at all the others.
    witnesses = (op for op in history.ops if op.node == read.node or type(op.call) is Dequeue)
    answers = [answer for op in witnesses for answer in _answers(op)]
    # The writes that test recovery after the final reads may rightly take time to show.
    writes = [write for op in history.through_final_reads().ops for write in _writes(op)]
    return _vanished(write, read, writes, answers) or _never_arrived(write, read, writes, answers)


def _vanished(
    write: _Written, read: Op, writes: Sequence[_Written], answers: Sequence[_Answer]
) -> Vanished | None:
    rivals = [other for other in writes if other.key == write.key]
    replaces = any(isinstance(step, Write | CompareAndSet) for step in steps_of(write.op.call))
    good_values = {write.value}
    if replaces:
        good_values.update(other.value for other in rivals if precedes(write.op, other.op))
    # A value that was written twice does not tell which of the writes a read has seen.
    counts = Counter(other.value for other in rivals)
    good_values = {value for value in good_values if counts[value] == 1}

    earlier = [
        answer for answer in answers if answer.key == write.key and precedes(answer.op, read)
    ]
    good = [answer.op for answer in earlier if not good_values.isdisjoint(answer.values)]
    if not good:
        return None
    if replaces:  # Another value may be that of a concurrent write, so only ``read`` is known bad.
        return Vanished(write=write.op, last_good=good[-1], first_bad=read)
    bad = (answer.op for answer in earlier if precedes(good[-1], answer.op))
    return Vanished(write=write.op, last_good=good[-1], first_bad=next(bad, read))


def _never_arrived(
    write: _Written, read: Op, writes: Sequence[_Written], answers: Sequence[_Answer]
) -> NeverArrived:
    seen_by_then = _writes_in([each for each in answers if each.op.invoked <= read.invoked], writes)
    older = (op.invoked for op in seen_by_then if op.invoked < write.op.invoked)
    lacking = (each.op for each in answers if each.key == write.key and precedes(write.op, each.op))

    newest_seen_ns = max((op.invoked for op in _writes_in(answers, writes)), default=-1)
    last_read_ns = {answer.key: answer.op.invoked for answer in answers}
    tail = [
        other.op
        for other in writes
        if other.op.invoked > newest_seen_ns
        and other.op.completed < last_read_ns.get(other.key, 0)  # Else no read could have it.
    ]
    return NeverArrived(
        write=write.op,
        last_good_ns=max(older, default=0),
        first_bad=next(lacking, read),
        unseen_tail=tail if len(tail) >= _UNSEEN_WRITES_MIN else (),
    )


def _writes_in(answers: Sequence[_Answer], writes: Sequence[_Written]) -> list[Op]:
    """Return the operations whose writes one of ``answers`` shows."""
    seen: dict[str, set[Hashable]] = {}
    for answer in answers:
        seen.setdefault(answer.key, set()).update(answer.values)
    return [write.op for write in writes if write.value in seen.get(write.key, ())]


def _writes(op: Op) -> Iterator[_Written]:
    """Yield the writes of ``op`` that may have taken effect."""
    for key, value, is_refused in attempted_writes(op):
        if not is_refused and not isinstance(op.outcome, Failed):
            yield _Written(op, full_key(op, key), fast_value_key(value))


def _answers(op: Op) -> Iterator[_Answer]:
    if isinstance(op.outcome, Ok):
        for step, answer in item_steps(op.call, op.outcome):
            if isinstance(step, Read | CompareAndSet | Dequeue):
                yield _Answer(op, full_key(op, key_of(step)), identities_of(elements_of(answer)))
