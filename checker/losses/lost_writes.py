"""Find committed writes that the final reads lack, and registers on which they disagree.

Suppose that a transaction appends 1 to x and 2 to y, and times out. If the final read of y lacks 2,
nothing is wrong yet: the transaction may take effect at any time, even between two final reads.
But if an earlier read of x showed 1, then the transaction has committed, and 2 is lost.

So a final read must reflect each write that was *confirmed* before the read began. An
acknowledgement confirms a write. A call of unknown outcome is confirmed, with all its writes, by
the first answer that shows one of them. That read is its *witness*.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Literal, NamedTuple, TypeAlias

from msgspec import Struct, field

from hearsay.checker.interface.observations import anomaly, elements_of, identities_of
from hearsay.checker.losses.missed_writes import Access, Miss, with_short_proof
from hearsay.checker.verdicts.verdict import SHOWN_MAX, Anomaly, Invalid, Verdict, with_loss
from hearsay.histories.calls.call import (
    Add,
    Append,
    Call,
    CompareAndSet,
    Failed,
    Increment,
    MicroOp,
    Ok,
    Put,
    Read,
    Value,
    Write,
    item_steps,
    written_value,
)
from hearsay.histories.calls.op_classes import did_not_swap
from hearsay.histories.calls.values import fast_value_key, strict_equal, value_key
from hearsay.histories.final_reads import (
    final_reads,
    full_key,
    marks_final_reads,
    values_read,
)
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.notation import describe_key, describe_value

WriteOrder: TypeAlias = Literal["reads", "session", "real time"]
"""What shows that one write to a register is later than another.

"reads": A write is later than what its transaction has read or written before.
"session": It is also later than what its process did before.
"real time": As for "reads", and it is also later than all writes that ended before it began.
"""


def with_losses(
    verdict: Verdict,
    history: History,
    *,
    forbids_stale_reads: bool = False,
    order: WriteOrder = "reads",
    allows_dirty_reads: bool = False,
    may_add_proof: bool = True,
) -> Verdict:
    """Return ``verdict`` with the lasting loss in sets, lists, counters and registers, if any.

    A loss makes any verdict invalid, and so do final reads of a register that disagree. An invalid
    verdict keeps its anomalies.  It gets the count, and a shorter proof if there is one.

    Args:
        forbids_stale_reads: True if the checker demands that every read sees what was acknowledged
            before it began. It has then found any loss already, under another name. Otherwise only
            a history that says which reads are final can show a loss.
        order: The order of writes that the checker demands, if it allows stale reads.
        allows_dirty_reads: True if a read may show a write that never commits.
        may_add_proof: False if writes may mean something else here, as in a user's model.
    """
    if forbids_stale_reads:
        if not isinstance(verdict, Invalid):
            return verdict
        order = "real time"
    elif not marks_final_reads(history):
        return verdict

    losses = _find_losses(history, order, allows_dirty_reads=allows_dirty_reads)
    if not isinstance(verdict, Invalid):
        verdict = losses.verdict() or verdict
    elif may_add_proof:
        verdict = with_short_proof(verdict, history, losses.shown, in_real_time=forbids_stale_reads)
    nouns = " and ".join(losses.nouns)
    return with_loss(verdict, losses.acknowledged_lost, losses.acknowledged, nouns)


def _find_losses(history: History, order: WriteOrder, *, allows_dirty_reads: bool) -> _Losses:
    key_histories = _key_histories(history, in_sessions=order == "session")
    witnesses = {} if allows_dirty_reads else _witnesses(key_histories.values())

    are_finals_marked = marks_final_reads(history)
    losses = _Losses()
    for key, key_history in key_histories.items():
        if not are_finals_marked and not key_history.is_collection():
            continue  # A register's last read in such a file may be just one more stale read.
        late_reads = key_history.late_reads
        candidates = (seen.op for seen in late_reads.values())
        finals = final_reads(candidates, history, are_marked=are_finals_marked)
        final_values = [late_reads[op.index] for op in finals]
        losses.add(_KeyCheck(key, key_history, final_values, witnesses), order)
    return losses


class _Step(Struct, gc=False):
    """A ``call`` that may have changed a key: ``op`` itself, or one step of that transaction."""

    op: Op
    call: Call | MicroOp


class _Seen(Struct, gc=False):
    op: Op
    value: Value


class _Overwrite(Struct, gc=False):
    op: Op
    written: Value


class _Missed(NamedTuple):
    """A ``write`` that a final ``read`` lacks."""

    write: Op
    read: Op


class _Losses(Struct):
    """The losses in the keys that were checked so far.

    Attributes:
        count: The number of lost writes, whether an acknowledgement or a read confirmed them.
        shown: The first few of them.
        diverged: An anomaly for each register whose final reads disagree.
        acknowledged: The number of acknowledged writes, of which ``acknowledged_lost`` are lost.
        nouns: What messages call the writes, such as "appends"; this is an ordered set.
    """

    count: int = 0
    shown: list[Miss] = field(default_factory=list)
    diverged: list[Anomaly] = field(default_factory=list)
    acknowledged: int = 0
    acknowledged_lost: int = 0
    nouns: dict[str, None] = field(default_factory=dict)

    def add(self, check: _KeyCheck, order: WriteOrder) -> None:
        """Add the losses of one key, if it is a set, a list, a counter or a register."""
        key_history = check.key_history
        if key_history.is_collection():
            noun = "additions" if key_history.consists_of(Add) else "appends"
            missed = list(check.missing_elements())
        elif key_history.consists_of(Increment):
            noun = "increments"
            missed = check.missing_increments()
        elif key_history.consists_of(Write, CompareAndSet, Put):
            noun = "writes"
            missed = list(check.missing_writes(order))
            self.diverged += check.divergence()
        else:
            return

        self.nouns[noun] = None
        self.acknowledged += sum(isinstance(step.op.outcome, Ok) for step in key_history.writes)
        self.acknowledged_lost += sum(isinstance(write.outcome, Ok) for write, _ in missed)
        self.count += len(missed)
        room = SHOWN_MAX - len(self.shown)
        self.shown += [check.describe_miss(*miss) for miss in missed[:room]]

    def verdict(self) -> Invalid | None:
        """Return the verdict on the losses, or else on the disagreements, if there are any."""
        if self.count:
            found = tuple(miss.final_anomaly() for miss in self.shown)
            return Invalid(found, more=self.count - len(found))
        if self.diverged:
            found = tuple(self.diverged[:SHOWN_MAX])
            return Invalid(found, more=len(self.diverged) - len(found))
        return None


class _FinalValue(NamedTuple):
    """A final ``read`` of a register.

    ``sources`` are the writes of the value that it returned, and ``overwriters`` has the indices of
    the writes that are known to have replaced that value.
    """

    read: Op
    sources: list[Op]
    overwriters: set[int]


_KnownValues: TypeAlias = dict[tuple[int, str], list[Value]]
"""For each (process, key), the value that it wrote there last, and those that it has read since."""


class _KeyHistory(Struct):
    """The calls on one key.

    Attributes:
        initial: The value with which it began.
        writes: The steps that may have changed it.
        late_reads: The reads since ``History.last_reads_from``, by ``Op.index``.
        overwrites_of: For the ``value_key`` of a value, the writes whose clients knew of it.
        answers: Every value that an acknowledged call saw.
    """

    initial: Value
    writes: list[_Step] = field(default_factory=list)
    late_reads: dict[int, _Seen] = field(default_factory=dict)
    overwrites_of: dict[Hashable, list[_Overwrite]] = field(default_factory=dict)
    answers: list[_Seen] = field(default_factory=list)

    def record_write(self, op: Op, step: Call | MicroOp, known: _KnownValues) -> None:
        """Record a write. If it is to a register, it overwrites all that its client knew there.

        For example, a client reads 1 and then writes 2. ``known`` has the 1 for it, so the write is
        entered in ``overwrites_of`` under 1, and ``known`` has only the 2 afterwards.
        """
        self.writes.append(_Step(op, step))
        if type(step) is not Write and type(step) is not CompareAndSet:
            return

        older = known.get((op.process, step.key), [])
        if type(step) is CompareAndSet:
            older = [step.expected, *older]
        written = written_value(step)
        for value in older:
            self.overwrites_of.setdefault(value_key(value), []).append(_Overwrite(op, written))
        known[op.process, step.key] = [written]

    def consists_of(self, *kinds: type) -> bool:
        """Return whether the key was written, and only by steps of these ``kinds``."""
        return bool(self.writes) and all(isinstance(step.call, kinds) for step in self.writes)

    def is_collection(self) -> bool:
        return self.consists_of(Add, Append)

    def reads_of_unknown_writes(self) -> Iterator[tuple[Op, Op]]:
        """Yield (write, read) for the first answer with a value that only an unknown call wrote."""
        is_collection = self.is_collection()
        if not is_collection and not self.consists_of(Write, CompareAndSet):
            return

        unread = self._values_of_unknown_writes()
        # A value that the key had from the start shows no write.
        initial_values = elements_of(self.initial) if is_collection else (None, self.initial)
        for value in initial_values:
            unread.pop(fast_value_key(value), None)

        for answer in sorted(self.answers, key=lambda answer: answer.op.completed):
            if not unread:
                return
            if is_collection and not isinstance(answer.value, tuple):
                continue  # A text has no elements.
            shown = identities_of(elements_of(answer.value) if is_collection else (answer.value,))
            for value_id in unread.keys() & shown:
                yield unread.pop(value_id), answer.op

    def _values_of_unknown_writes(self) -> dict[Hashable, Op]:
        """Map each value that only one call wrote, and with an unknown outcome, to that call."""
        writers = self.writers_by_value()
        values = {}
        for step in self.writes:
            if isinstance(step.op.outcome, Ok):
                continue
            value = written_value(step.call)
            if all(writer is step.op for writer in writers[value_key(value)]):
                values[fast_value_key(value)] = step.op
        return values

    def is_initial(self, value: Value) -> bool:
        return value is None or strict_equal(value, self.initial)

    def writers_by_value(self) -> dict[Hashable, list[Op]]:
        writers: dict[Hashable, list[Op]] = {}
        for step in self.writes:
            writers.setdefault(value_key(written_value(step.call)), []).append(step.op)
        return writers

    def overwriters(self, value: Value, writers: dict[Hashable, list[Op]]) -> set[int]:
        """Return the indices of the writes that overwrote ``value``, directly or through others."""
        later: set[int] = set()
        todo = [value]
        done = set()
        while todo:
            value = todo.pop()
            value_id = value_key(value)
            if value_id in done:
                continue
            if len(writers.get(value_id, ())) != 1 or self.is_initial(value):
                continue  # A value with several origins does not show which one was overwritten.

            done.add(value_id)
            for overwrite in self.overwrites_of.get(value_id, ()):
                later.add(overwrite.op.index)
                todo.append(overwrite.written)
        return later


class _KeyCheck:
    """Compares the writes of one key with its final reads; ``_witnesses`` gives ``witnesses``."""

    def __init__(
        self,
        key: str,
        key_history: _KeyHistory,
        final_values: Sequence[_Seen],
        witnesses: Mapping[int, Op],
    ) -> None:
        self._key = key
        self.key_history = key_history
        self._final_values = final_values
        self._witnesses = witnesses

    def missing_elements(self) -> Iterator[_Missed]:
        """Yield the addition of each confirmed element that a final read lacks."""
        read_sets = [
            (final.op, set(map(value_key, elements_of(final.value))))
            for final in self._final_values
            if isinstance(final.value, tuple | None)  # Appends to a text have no elements.
        ]
        for step in self.key_history.writes:
            value_id = value_key(written_value(step.call))
            for read, value_ids in read_sets:
                if value_id not in value_ids and self._confirmed_before(step.op, read):
                    yield _Missed(step.op, read)
                    break

    def missing_increments(self) -> list[_Missed]:
        """Return the fewest increments whose loss explains the lowest final read."""
        steps = [
            (step.op, step.call.by)
            for step in self.key_history.writes
            if isinstance(step.call, Increment)
        ]
        start = self.key_history.initial if isinstance(self.key_history.initial, int) else 0
        worst: list[_Missed] = []
        for final in self._final_values:
            if not isinstance(final.value, int | None):
                continue

            # The sum is lowest with every decrement, but only those increments that are confirmed.
            due = [(op, by) for op, by in steps if by > 0 and self._confirmed_before(op, final.op)]
            decrements = sum(by for _, by in steps if by < 0)
            lower_bound = start + sum(by for _, by in due) + decrements
            missed = _fewest_that_cover(due, deficit=lower_bound - (final.value or 0))
            if len(missed) > len(worst):
                worst = [_Missed(op, final.op) for op in missed]
        return worst

    def missing_writes(self, order: WriteOrder) -> Iterator[_Missed]:
        """Yield each confirmed write that is newer than what a final read returned."""
        writers = self.key_history.writers_by_value()
        finals = []
        for final in self._final_values:
            sources = writers.get(value_key(final.value), [])
            if sources or self.key_history.is_initial(final.value):
                overwriters = self.key_history.overwriters(final.value, writers)
                finals.append(_FinalValue(final.op, sources, overwriters))

        for step in self.key_history.writes:
            for read, sources, overwriters in finals:
                if not self._confirmed_before(step.op, read):
                    continue
                is_newer = (
                    not sources  # The read returned the initial value.
                    or step.op.index in overwriters
                    or (order == "real time" and self._all_confirmed_before(sources, step.op))
                )
                if is_newer:
                    yield _Missed(step.op, read)
                    break

    def describe_miss(self, write: Op, read: Op) -> Miss:
        """Return the details of a ``write`` that the final ``read`` lacks."""
        seen = self.key_history.late_reads[read.index].value
        steps = [step.call for step in self.key_history.writes if step.op is write]
        is_element = isinstance(steps[0], Add | Append)
        is_register = not is_element and not isinstance(steps[0], Increment)
        sources: list[Op] = []
        if is_register:
            sources = self.key_history.writers_by_value().get(value_key(seen), [])

        name = full_key(write, self._key)
        return Miss(
            write=Access(
                write, name, _lost_value(steps, seen), is_write=True, is_element=is_element
            ),
            read=Access(read, name, seen),
            sources=self._with_witnesses(sources[-1:]),
            witness=self._witnesses.get(write.index),
        )

    def divergence(self) -> Iterator[Anomaly]:
        """Report two final reads that differ, unless a write may still have been on its way."""
        writers = self.key_history.writers_by_value()
        written = [final for final in self._final_values if value_key(final.value) in writers]
        for first, second in combinations(written, 2):
            first_writers = writers[value_key(first.value)]
            second_writers = writers[value_key(second.value)]
            if (
                not strict_equal(first.value, second.value)
                and self._all_confirmed_before(first_writers, second.op)
                and self._all_confirmed_before(second_writers, first.op)
            ):
                writes = self._with_witnesses((first_writers[-1], second_writers[-1]))
                yield anomaly(
                    "lasting-divergence",
                    (*writes, first.op, second.op),
                    f"the final reads of {describe_key(self._key)} disagree:"
                    f" {_describe_read(first)}, and {_describe_read(second)}",
                    given=f"that ops {first.op.index} and {second.op.index} are final reads",
                )
                return

    def _confirmed_before(self, write: Op, later: Op) -> bool:
        # A write without a witness confirms itself, if it was acknowledged.
        confirmation = self._witnesses.get(write.index, write)
        return isinstance(confirmation.outcome, Ok) and precedes(confirmation, later)

    def _all_confirmed_before(self, writes: Iterable[Op], later: Op) -> bool:
        return all(self._confirmed_before(write, later) for write in writes)

    def _with_witnesses(self, writes: Sequence[Op]) -> tuple[Op, ...]:
        witnessed = (op.index for op in writes if op.index in self._witnesses)
        return (*writes, *(self._witnesses[index] for index in witnessed))


class _KeyHistories(dict[str, _KeyHistory]):
    """A dict that begins the history of a key when it is first asked for."""

    def __init__(self, initial: Mapping[str, Value]) -> None:
        self._initial = initial

    def __missing__(self, key: str) -> _KeyHistory:
        self[key] = _KeyHistory(self._initial.get(key))
        return self[key]


def _key_histories(history: History, *, in_sessions: bool) -> dict[str, _KeyHistory]:
    """Split ``history`` by key.

    A write overwrites what its transaction has seen, or, ``in_sessions``, what its process has.
    """
    # ``prepend_initial_calls`` leaves the contents, but makes the calls the history's first ops.
    # The keys then begin empty.
    is_initial_state_given = bool(history.initial.calls)
    by_key = _KeyHistories(history.initial.contents if is_initial_state_given else {})
    known: _KnownValues = {}
    for op in history.ops:
        if not in_sessions:
            known.clear()
        if op.invoked >= history.last_reads_from:  # No earlier read is final.
            for key, value in values_read(op):
                by_key[key].late_reads[op.index] = _Seen(op, value)

        had_no_effect = _had_no_effect(op)
        for step, answer in item_steps(op.call, op.outcome):
            if answer is not None:
                by_key[step.key].answers.append(_Seen(op, answer))
            if had_no_effect:
                continue
            if type(step) is not Read:
                by_key[step.key].record_write(op, step, known)
            elif type(op.outcome) is Ok:
                known.setdefault((op.process, step.key), []).append(answer)
    return by_key


def _fewest_that_cover(increments: Iterable[tuple[Op, int]], deficit: int) -> list[Op]:
    """Return the largest of the (increment, amount) pairs, until they add up to ``deficit``."""
    chosen = []
    for op, amount in sorted(increments, key=lambda increment: -increment[1]):
        if deficit <= 0:
            break
        chosen.append(op)
        deficit -= amount
    return chosen


def _witnesses(key_histories: Iterable[_KeyHistory]) -> dict[int, Op]:
    """Map the index of each call of unknown outcome to the read that confirms it, if any does."""
    pairs = [
        pair for key_history in key_histories for pair in key_history.reads_of_unknown_writes()
    ]
    pairs.sort(key=lambda pair: pair[1].completed, reverse=True)  # So that the earliest read wins.
    return {write.index: read for write, read in pairs}


def _lost_value(steps: Sequence[Call | MicroOp], seen: Value) -> Value:
    """Return the element, amount or value that ``seen`` lacks of one op's ``steps`` on a key."""
    if isinstance(steps[0], Add | Append):
        shown = set(map(value_key, elements_of(seen)))
        added = map(written_value, steps)
        return next(element for element in added if value_key(element) not in shown)
    if isinstance(steps[0], Increment):
        return steps[0].by
    return written_value(steps[-1])


def _describe_read(read: _Seen) -> str:
    where = f" at {read.op.node}" if read.op.node else ""
    return f"{read.op.who}{where} read {describe_value(read.value)}"


def _had_no_effect(op: Op) -> bool:
    if isinstance(op.call, Put) and isinstance(op.outcome, Ok):
        # A put answers whether it took effect.
        return op.outcome.values != (True,)
    return isinstance(op.outcome, Failed) or did_not_swap(op)
