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

A write is always later than what its transaction has read or written before. Some models also
guarantee that of its whole session, or of all writes that ended before it began.
"""


def with_losses(
    verdict: Verdict,
    history: History,
    *,
    in_real_time: bool = False,
    order: WriteOrder = "reads",
    allows_dirty_reads: bool = False,
    may_add_proof: bool = True,
) -> Verdict:
    """Return ``verdict`` with the lasting loss in sets, lists, counters and registers, if any.

    A loss makes any verdict invalid, and so do final reads of a register that disagree. An invalid
    verdict keeps its anomalies.  It gets the count, and a shorter proof if there is one.

    Args:
        in_real_time: True if the checker demands that every read sees what was acknowledged before
            it began. It has then found any loss already, under another name. Otherwise reads may be
            stale, and only a history that says which of them are final can show a loss.
        order: The order of writes that the checker demands, if it allows stale reads.
        allows_dirty_reads: True if a read may show a write that never commits.
        may_add_proof: False if writes may mean something else here, as in a user's model.
    """
    if in_real_time and not isinstance(verdict, Invalid):
        return verdict
    is_ending_known = marks_final_reads(history)
    if not is_ending_known and not in_real_time:
        return verdict

    key_histories = _key_histories(history, in_sessions=order == "session" and not in_real_time)
    witnesses = {} if allows_dirty_reads else _witnesses(key_histories.values())
    losses = _Losses()
    for key, key_history in key_histories.items():
        key_history.witnesses = witnesses
        if not is_ending_known and not key_history.consists_of(Add, Append):
            continue  # A register's last read in such a file may be just one more stale read.
        late_reads = (op for op, _ in key_history.reads.values())
        finals = final_reads(late_reads, history, are_marked=is_ending_known)
        final_values = [key_history.reads[op.index] for op in finals]
        losses.check_key(key, key_history, final_values, "real time" if in_real_time else order)

    if not isinstance(verdict, Invalid):
        verdict = losses.verdict() or verdict
    elif may_add_proof:
        verdict = with_short_proof(verdict, history, losses.shown, in_real_time=in_real_time)
    nouns = " and ".join(losses.nouns)
    return with_loss(verdict, losses.acknowledged_lost, losses.acknowledged, nouns)


_FinalReads = Sequence[tuple[Op, Value]]
"""The final reads of one key, each with the value that it returned."""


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

    def check_key(
        self, key: str, key_history: _KeyHistory, final_values: _FinalReads, order: WriteOrder
    ) -> None:
        """Add the losses of one key, if it is a set, a list, a counter or a register."""
        if key_history.consists_of(Add, Append):
            noun = "additions" if key_history.consists_of(Add) else "appends"
            missed = list(key_history.missing_elements(final_values))
        elif key_history.consists_of(Increment):
            noun = "increments"
            missed = key_history.missing_increments(final_values)
        elif key_history.consists_of(Write, CompareAndSet, Put):
            noun = "writes"
            missed = list(key_history.missing_writes(final_values, order))
            self.diverged += key_history.divergence(key, final_values)
        else:
            return

        self.nouns[noun] = None
        self.acknowledged += sum(isinstance(op.outcome, Ok) for op, _ in key_history.writes)
        self.acknowledged_lost += sum(isinstance(op.outcome, Ok) for op, _ in missed)
        self.count += len(missed)
        room = SHOWN_MAX - len(self.shown)
        self.shown += [key_history.miss(key, write, read) for write, read in missed[:room]]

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
    """The calls on one key: the steps that may have changed it, and its late reads by index.

    ``overwrites`` has, for the identity of a value, the writes whose clients knew of that value.
    ``answers`` has every value that an acknowledged call saw. ``witnesses`` is the result of
    ``_witnesses``, which all keys share.
    """

    initial: Value
    writes: list[tuple[Op, Call | MicroOp]] = field(default_factory=list)
    reads: dict[int, tuple[Op, Value]] = field(default_factory=dict)
    overwrites: dict[Hashable, list[tuple[Op, Value]]] = field(default_factory=dict)
    answers: list[tuple[Op, Value]] = field(default_factory=list)
    witnesses: dict[int, Op] = field(default_factory=dict)

    def record_write(self, op: Op, step: Call | MicroOp, known: _KnownValues) -> None:
        """Record a write. If it is to a register, it overwrites all that its client knew there.

        For example, a client reads 1 and then writes 2. ``known`` has the 1 for it, so the write is
        entered in ``overwrites`` under 1, and ``known`` has only the 2 afterwards.
        """
        self.writes.append((op, step))
        if type(step) is not Write and type(step) is not CompareAndSet:
            return

        older = known.get((op.process, step.key), [])
        if type(step) is CompareAndSet:
            older = [step.expected, *older]
        written = written_value(step)
        for value in older:
            self.overwrites.setdefault(value_key(value), []).append((op, written))
        known[op.process, step.key] = [written]

    def consists_of(self, *kinds: type) -> bool:
        """Return whether the key was written, and only by steps of these ``kinds``."""
        return bool(self.writes) and all(isinstance(step, kinds) for _, step in self.writes)

    def reads_of_unknown_writes(self) -> Iterator[tuple[Op, Op]]:
        """Yield (write, read) for the first answer with a value that only an unknown call wrote."""
        is_collection = self.consists_of(Add, Append)
        if not is_collection and not self.consists_of(Write, CompareAndSet):
            return

        unread = self._values_of_unknown_writes()
        # A value that the key had from the start shows no write.
        initial_values = elements_of(self.initial) if is_collection else (None, self.initial)
        for value in initial_values:
            unread.pop(fast_value_key(value), None)

        for read, value in sorted(self.answers, key=lambda answer: answer[0].completed):
            if not unread:
                return
            if is_collection and not isinstance(value, tuple):
                continue  # A text has no elements.
            shown = identities_of(elements_of(value) if is_collection else (value,))
            for value_id in unread.keys() & shown:
                yield unread.pop(value_id), read

    def _values_of_unknown_writes(self) -> dict[Hashable, Op]:
        """Map each value that only one call wrote, and with an unknown outcome, to that call."""
        writers = self._writers()
        values = {}
        for op, step in self.writes:
            if isinstance(op.outcome, Ok):
                continue
            value = written_value(step)
            if all(writer is op for writer in writers[value_key(value)]):
                values[fast_value_key(value)] = op
        return values

    def missing_elements(self, final_values: _FinalReads) -> Iterator[tuple[Op, Op]]:
        """Yield (addition, final read) for each confirmed element that such a read lacks."""
        read_sets = [
            (read, set(map(value_key, elements_of(value))))
            for read, value in final_values
            if isinstance(value, tuple | None)  # Appends to a text have no elements.
        ]
        for op, step in self.writes:
            value_id = value_key(written_value(step))
            for read, value_ids in read_sets:
                if value_id not in value_ids and self._confirmed_before(op, read):
                    yield op, read
                    break

    def missing_increments(self, final_values: _FinalReads) -> list[tuple[Op, Op]]:
        """Return the fewest increments whose loss explains the lowest final read, each with it."""
        steps = [(op, step.by) for op, step in self.writes if isinstance(step, Increment)]
        start = self.initial if isinstance(self.initial, int) else 0
        worst: list[tuple[Op, Op]] = []
        for read, value in final_values:
            if not isinstance(value, int | None):
                continue

            # The sum is lowest with every decrement, but only those increments that are confirmed.
            due = [(op, by) for op, by in steps if by > 0 and self._confirmed_before(op, read)]
            decrements = sum(by for _, by in steps if by < 0)
            lower_bound = start + sum(by for _, by in due) + decrements
            missed = _fewest_that_cover(due, deficit=lower_bound - (value or 0))
            if len(missed) > len(worst):
                worst = [(op, read) for op in missed]
        return worst

    def missing_writes(
        self, final_values: _FinalReads, order: WriteOrder
    ) -> Iterator[tuple[Op, Op]]:
        """Yield (write, final read) for each confirmed write that is newer than such a read."""
        writers = self._writers()
        finals = [
            _FinalValue(read, writers.get(value_key(value), []), self._overwriters(value, writers))
            for read, value in final_values
            if value_key(value) in writers or self._is_initial(value)
        ]

        for op, _ in self.writes:
            for read, sources, overwriters in finals:
                if not self._confirmed_before(op, read):
                    continue
                is_newer = (
                    not sources  # The read returned the initial value.
                    or op.index in overwriters
                    or (order == "real time" and self._all_confirmed_before(sources, op))
                )
                if is_newer:
                    yield op, read
                    break

    def miss(self, key: str, write: Op, read: Op) -> Miss:
        """Return the details of a ``write`` that the final ``read`` lacks."""
        _, seen = self.reads[read.index]
        steps = [step for op, step in self.writes if op is write]
        is_element = isinstance(steps[0], Add | Append)
        sources: list[Op] = []
        if is_element:
            shown = set(map(value_key, elements_of(seen)))
            added = map(written_value, steps)
            value = next(element for element in added if value_key(element) not in shown)
        elif isinstance(steps[0], Increment):
            value = steps[0].by
        else:
            value = written_value(steps[-1])
            sources = self._writers().get(value_key(seen), [])

        name = full_key(write, key)
        return Miss(
            write=Access(write, name, value, is_write=True, is_element=is_element),
            read=Access(read, name, seen),
            sources=self._with_witnesses(sources[-1:]),
            witness=self.witnesses.get(write.index),
        )

    def divergence(self, key: str, final_values: _FinalReads) -> Iterator[Anomaly]:
        """Report two final reads that differ, unless a write may still have been on its way."""
        writers = self._writers()
        written = [(read, value) for read, value in final_values if value_key(value) in writers]
        for (one, this), (other, that) in combinations(written, 2):
            these, those = writers[value_key(this)], writers[value_key(that)]
            if (
                not strict_equal(this, that)
                and self._all_confirmed_before(these, other)
                and self._all_confirmed_before(those, one)
            ):
                yield anomaly(
                    "lasting-divergence",
                    "Jepsen, final reads",
                    (*self._with_witnesses((these[-1], those[-1])), one, other),
                    f"the final reads of {describe_key(key)} disagree: {_describe_reader(one)} read"
                    f" {describe_value(this)},"
                    f" and {_describe_reader(other)} read {describe_value(that)}",
                    given=f"that ops {one.index} and {other.index} are final reads",
                )
                return

    def _confirmed_before(self, write: Op, later: Op) -> bool:
        proof = self.witnesses.get(write.index, write)
        return isinstance(proof.outcome, Ok) and precedes(proof, later)

    def _all_confirmed_before(self, writes: Iterable[Op], later: Op) -> bool:
        return all(self._confirmed_before(write, later) for write in writes)

    def _with_witnesses(self, writes: Sequence[Op]) -> tuple[Op, ...]:
        return (*writes, *(self.witnesses[op.index] for op in writes if op.index in self.witnesses))

    def _is_initial(self, value: Value) -> bool:
        return value is None or strict_equal(value, self.initial)

    def _writers(self) -> dict[Hashable, list[Op]]:
        writers: dict[Hashable, list[Op]] = {}
        for op, step in self.writes:
            writers.setdefault(value_key(written_value(step)), []).append(op)
        return writers

    def _overwriters(self, value: Value, writers: dict[Hashable, list[Op]]) -> set[int]:
        """Return the indices of the writes that overwrote ``value``, directly or through others."""
        later: set[int] = set()
        todo = [value]
        done = set()
        while todo:
            value = todo.pop()
            value_id = value_key(value)
            if value_id in done:
                continue
            if len(writers.get(value_id, ())) != 1 or self._is_initial(value):
                continue  # A value with several origins does not show which one was overwritten.

            done.add(value_id)
            for op, written in self.overwrites.get(value_id, ()):
                later.add(op.index)
                todo.append(written)
        return later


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
    # Without ``calls``, the history's own first operations have built the initial state.
    by_key = _KeyHistories(history.initial.contents if history.initial.calls else {})
    known: _KnownValues = {}
    for op in history.ops:
        if not in_sessions:
            known.clear()
        if op.invoked >= history.last_reads_from:  # No earlier read is final.
            for key, value in values_read(op):
                by_key[key].reads[op.index] = op, value

        had_no_effect = _had_no_effect(op)
        for step, answer in item_steps(op.call, op.outcome):
            if answer is not None:
                by_key[step.key].answers.append((op, answer))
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


def _describe_reader(read: Op) -> str:
    return f"process {read.process}" + (f" at {read.node}" if read.node else "")


def _had_no_effect(op: Op) -> bool:
    if isinstance(op.call, Put) and isinstance(op.outcome, Ok):
        # A put answers whether it took effect.
        return op.outcome.values != (True,)
    return isinstance(op.outcome, Failed) or did_not_swap(op)
