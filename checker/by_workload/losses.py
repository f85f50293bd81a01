"""Find acknowledged changes that the final reads lack, and registers on which they disagree."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, Literal, TypeAlias

from hearsay.checker.by_workload.answers import anomaly, elements_of
from hearsay.checker.verdict import SHOWN_MAX, Anomaly, Invalid, Verdict, leaving_out, with_loss
from hearsay.histories.call import (
    Add,
    Append,
    Call,
    CompareAndSet,
    Dequeue,
    Enqueue,
    Failed,
    Increment,
    Micro,
    Ok,
    Poll,
    Put,
    Read,
    Send,
    Value,
    Write,
)
from hearsay.histories.ending import final_reads, has_ending, steps_of, values_read
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_value
from hearsay.histories.op import FOREVER, Op, precedes
from hearsay.histories.values import identity, same

_CHANGES: Final = frozenset({Write, CompareAndSet, Put, Append, Add, Increment, Enqueue, Send})


WriteOrder: TypeAlias = Literal["reads", "session", "real time"]
"""What shows that one write to a register is later than another.

A write is always later than what its transaction has read or written before. Some models also
guarantee that of its whole session, or of all writes that ended before it began.
"""


def with_losses(
    verdict: Verdict, history: History, *, in_real_time: bool = False, order: WriteOrder = "reads"
) -> Verdict:
    """Return ``verdict`` with the lasting loss in sets, lists, counters and registers, if any.

    A loss makes any verdict invalid, and so do final reads of a register that disagree. An invalid
    verdict keeps its anomalies, and gets the count.

    Args:
        in_real_time: True if the checker demands that every read sees what was acknowledged before
            it began. It has then found any loss already, under another name. Otherwise reads may be
            stale, and only a history that says which of them are final can show a loss.
        order: The order of writes that the checker demands, if it allows stale reads.
    """
    if in_real_time and not isinstance(verdict, Invalid):
        return verdict
    is_ending_known = has_ending(history)
    if not is_ending_known and not in_real_time:
        return verdict
    lost: list[tuple[str, Op, Op]] = []
    diverged: list[Anomaly] = []
    order = "real time" if in_real_time else order
    count = acknowledged = 0
    nouns: dict[str, None] = {}
    for key, each in _objects(history, in_sessions=order == "session").items():
        is_collection = each.consists_of(Add, Append)
        if not is_collection and not is_ending_known:
            continue  # A register's last read in such a file may be just one more stale read.
        finals = final_reads(
            (op for op, _ in each.reads.values()), history, is_ending_known=is_ending_known
        )
        seen = [each.reads[op.index] for op in finals]
        if is_collection:
            noun = "additions" if each.consists_of(Add) else "appends"
            missed = list(each.missing_elements(seen))
        elif each.consists_of(Increment):
            noun = "increments"
            missed = each.missing_increments(seen)
        elif each.consists_of(Write, CompareAndSet, Put):
            noun = "writes"
            missed = list(each.missing_writes(seen, order))
            diverged += each.divergence(key, seen)
        else:
            continue
        nouns[noun] = None
        acknowledged += len(each.acknowledged())
        count += len(missed)
        lost += [(key, change, read) for change, read in missed[: SHOWN_MAX - len(lost)]]
    if (count or diverged) and not isinstance(verdict, Invalid):
        found = tuple(
            anomaly(
                "lasting-loss",
                "Jepsen, final reads",
                (change, read),
                f"a final read of {describe_key(key)} by process {read.process} lacks a change that"
                f" was acknowledged to process {change.process}",
            )
            for key, change, read in lost
        )
        found = found or tuple(diverged[:SHOWN_MAX])
        verdict = Invalid(found, more=(count or len(diverged)) - len(found))
    return with_loss(verdict, count, acknowledged, " and ".join(nouns))


def with_unread_keys(verdict: Verdict, history: History) -> Verdict:
    """Return ``verdict`` with the number of written keys that a run's final reads did not cover."""
    if history.last_reads_from in (0, FOREVER):
        return verdict
    unread: set[str] = set()
    read: set[str] = set()
    has_tried = False
    for op in history.ops:
        steps = steps_of(op.call)
        if op.invoked < history.last_reads_from:
            for step in steps:
                if type(step) in _CHANGES and type(op.outcome) is not Failed:
                    unread.add(step.key)
        elif all(isinstance(step, Read | Poll | Dequeue) for step in steps):
            has_tried = True
            if isinstance(op.outcome, Ok):
                read.update(step.key for step in steps)
    # Some workloads store nothing that could be read at the end.
    count = len(unread - read) if has_tried else 0
    reason = "written keys without a final read"
    return leaving_out(verdict, ((reason, count),)) if count else verdict


_Seen = Sequence[tuple[Op, Value]]
"""The final reads of one key, each with the value that it returned."""


@dataclass(slots=True)
class _Object:
    """The calls on one key: the steps that may have changed it, and its late reads by index.

    ``overwrites`` has, for the identity of a value, the writes whose clients knew of that value.
    """

    initial: Value
    changes: list[tuple[Op, Call | Micro]] = field(default_factory=list)
    reads: dict[int, tuple[Op, Value]] = field(default_factory=dict)
    overwrites: dict[Hashable, list[tuple[Op, Value]]] = field(default_factory=dict)

    def consists_of(self, *kinds: type) -> bool:
        return bool(self.changes) and all(isinstance(step, kinds) for _, step in self.changes)

    def acknowledged(self) -> list[tuple[Op, Call | Micro]]:
        return [(op, step) for op, step in self.changes if isinstance(op.outcome, Ok)]

    def missing_elements(self, seen: _Seen) -> Iterator[tuple[Op, Op]]:
        """Yield (addition, final read) for each acknowledged element that such a read lacks."""
        shown = [
            (read, set(map(identity, elements_of(value))))
            for read, value in seen
            if isinstance(value, tuple | None)  # Appends to a text have no elements.
        ]
        for op, step in self.acknowledged():
            name = identity(_written(step))
            lacking = (read for read, names in shown if name not in names and precedes(op, read))
            if (read := next(lacking, None)) is not None:
                yield op, read

    def missing_increments(self, seen: _Seen) -> list[tuple[Op, Op]]:
        """Return the fewest increments whose loss explains the lowest final read, each with it."""
        steps = [(op, step.by) for op, step in self.changes if isinstance(step, Increment)]
        start = self.initial if isinstance(self.initial, int) else 0
        most: list[tuple[Op, Op]] = []
        for read, value in seen:
            if not isinstance(value, int | None):
                continue
            due = [(op, by) for op, by in steps if by > 0 and _is_due(op, read)]
            least = start + sum(by for _, by in due) + sum(by for _, by in steps if by < 0)
            short = least - (value or 0)
            missed = []
            for op, by in sorted(due, key=lambda each: -each[1]):
                if short > 0:
                    missed.append((op, read))
                    short -= by
            most = max(most, missed, key=len)
        return most

    def missing_writes(self, seen: _Seen, order: WriteOrder) -> Iterator[tuple[Op, Op]]:
        """Yield (write, final read) for each acknowledged write that is newer than such a read."""
        writers = self._writers()
        origins = [
            (read, writers.get(identity(value), []), self._later_than(value, writers))
            for read, value in seen
            if identity(value) in writers or self._is_initial(value)
        ]
        for op, _ in self.acknowledged():
            for read, sources, later in origins:
                if precedes(op, read) and (
                    not sources
                    or op.index in later
                    or (order == "real time" and all(_is_due(each, op) for each in sources))
                ):
                    yield op, read
                    break

    def divergence(self, key: str, seen: _Seen) -> Iterator[Anomaly]:
        """Report two final reads that differ, unless a write may still have been on its way."""
        writers = self._writers()
        settled = {
            identity(value): (read, value)
            for read, value in seen
            if (sources := writers.get(identity(value)))
            and all(_is_due(op, other) for op in sources for other, _ in seen)
        }
        if len(settled) > 1:
            (one, this), (other, that), *_ = settled.values()
            yield anomaly(
                "lasting-divergence",
                "Jepsen, final reads",
                (writers[identity(this)][-1], writers[identity(that)][-1], one, other),
                f"the final reads of {describe_key(key)} disagree: {_reader(one)} read"
                f" {describe_value(this)}, and {_reader(other)} read {describe_value(that)}",
            )

    def _is_initial(self, value: Value) -> bool:
        return value is None or same(value, self.initial)

    def _writers(self) -> dict[Hashable, list[Op]]:
        writers: dict[Hashable, list[Op]] = {}
        for op, step in self.changes:
            writers.setdefault(identity(_written(step)), []).append(op)
        return writers

    def _later_than(self, value: Value, writers: dict[Hashable, list[Op]]) -> set[int]:
        """Return the indices of the writes that overwrote ``value``, directly or through others."""
        later: set[int] = set()
        todo = [value]
        done = set()
        while todo:
            name = identity(value := todo.pop())
            # A value with several origins does not show which of them was overwritten.
            if name not in done and len(writers.get(name, ())) == 1 and not self._is_initial(value):
                done.add(name)
                for op, written in self.overwrites.get(name, ()):
                    later.add(op.index)
                    todo.append(written)
        return later


def _objects(history: History, *, in_sessions: bool) -> dict[str, _Object]:
    objects: dict[str, _Object] = {}
    # Without ``calls``, the history's own first operations have built the initial state.
    initial = history.initial.contents if history.initial.calls else {}

    def at(key: str) -> _Object:
        if key not in objects:
            objects[key] = _Object(initial.get(key))
        return objects[key]

    known: dict[tuple[int, str], list[Value]] = {}  # Since a session's last write to a key.
    for op in history.ops:
        if not in_sessions:
            known.clear()
        if op.invoked >= history.last_reads_from:  # No earlier read is final.
            for key, value in values_read(op):
                at(key).reads[op.index] = op, value
        if _had_no_effect(op):
            continue
        answers = iter(op.outcome.values if isinstance(op.outcome, Ok) else ())
        for step in steps_of(op.call):
            if type(step) is Read:
                known.setdefault((op.process, step.key), []).extend(islice(answers, 1))
                continue
            at(step.key).changes.append((op, step))
            if type(step) is Write or type(step) is CompareAndSet:
                older = known.get((op.process, step.key), [])
                for value in [step.expected, *older] if type(step) is CompareAndSet else older:
                    later = at(step.key).overwrites.setdefault(identity(value), [])
                    later.append((op, _written(step)))
                known[op.process, step.key] = [_written(step)]
    return objects


def _reader(read: Op) -> str:
    return f"process {read.process}" + (f" at {read.node}" if read.node else "")


def _had_no_effect(op: Op) -> bool:
    match op.call, op.outcome:
        case CompareAndSet(expected=expected), Ok(values=(held,)):
            return not same(held, expected)
        case Put(), Ok(values=values):
            return values != (True,)
        case _:
            return isinstance(op.outcome, Failed)


def _is_due(change: Op, later: Op) -> bool:
    """Return whether ``change`` was acknowledged before ``later`` began."""
    return isinstance(change.outcome, Ok) and precedes(change, later)


def _written(step: Call | Micro) -> Value:
    match step:
        case Write(value=value) | Put(value=value) | CompareAndSet(replacement=value):
            return value
        case Add(element=element) | Append(element=element):
            return element
        case _:
            raise AssertionError(f"{step} writes no value")
