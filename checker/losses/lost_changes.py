"""Find committed changes that the final reads lack, and registers on which they disagree.

A final read must reflect each change that was *confirmed* before the read began. An acknowledgement
confirms a change. A call of unknown outcome is confirmed, with all its changes, by the first answer
that shows one of them. Until then it may take effect at any time, even between two final reads.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import combinations
from typing import Literal, TypeAlias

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
    lost: list[Miss] = []
    diverged: list[Anomaly] = []
    order = "real time" if in_real_time else order
    count = acknowledged = acknowledged_lost = 0
    nouns: dict[str, None] = {}
    key_histories = _key_histories(history, in_sessions=order == "session")
    witnesses = {} if allows_dirty_reads else _witnesses(key_histories.values())
    for key, key_history in key_histories.items():
        key_history.witnesses = witnesses
        is_collection = key_history.consists_of(Add, Append)
        if not is_collection and not is_ending_known:
            continue  # A register's last read in such a file may be just one more stale read.
        finals = final_reads(
            (op for op, _ in key_history.reads.values()), history, are_marked=is_ending_known
        )
        final_values = [key_history.reads[op.index] for op in finals]
        if is_collection:
            noun = "additions" if key_history.consists_of(Add) else "appends"
            missed = list(key_history.missing_elements(final_values))
        elif key_history.consists_of(Increment):
            noun = "increments"
            missed = key_history.missing_increments(final_values)
        elif key_history.consists_of(Write, CompareAndSet, Put):
            noun = "writes"
            missed = list(key_history.missing_writes(final_values, order))
            diverged += key_history.divergence(key, final_values)
        else:
            continue
        nouns[noun] = None
        acknowledged += sum(isinstance(op.outcome, Ok) for op, _ in key_history.changes)
        acknowledged_lost += sum(isinstance(op.outcome, Ok) for op, _ in missed)
        count += len(missed)
        lost += [key_history.miss(key, *each) for each in missed[: SHOWN_MAX - len(lost)]]
    if isinstance(verdict, Invalid):
        if may_add_proof:
            verdict = with_short_proof(verdict, history, lost, in_real_time=in_real_time)
    elif count or diverged:
        found = tuple(miss.final_anomaly() for miss in lost) or tuple(diverged[:SHOWN_MAX])
        verdict = Invalid(found, more=(count or len(diverged)) - len(found))
    return with_loss(verdict, acknowledged_lost, acknowledged, " and ".join(nouns))


_FinalReads = Sequence[tuple[Op, Value]]
"""The final reads of one key, each with the value that it returned."""


class _KeyHistory(Struct):
    """The calls on one key: the steps that may have changed it, and its late reads by index.

    ``overwrites`` has, for the identity of a value, the writes whose clients knew of that value.
    ``answers`` has every value that an acknowledged call saw. ``witnesses`` is the result of
    ``_witnesses``, which all keys share.
    """

    initial: Value
    changes: list[tuple[Op, Call | MicroOp]] = field(default_factory=list)
    reads: dict[int, tuple[Op, Value]] = field(default_factory=dict)
    overwrites: dict[Hashable, list[tuple[Op, Value]]] = field(default_factory=dict)
    answers: list[tuple[Op, Value]] = field(default_factory=list)
    witnesses: dict[int, Op] = field(default_factory=dict)

    def consists_of(self, *kinds: type) -> bool:
        return bool(self.changes) and all(isinstance(step, kinds) for _, step in self.changes)

    def reads_of_unknown_writes(self) -> Iterator[tuple[Op, Op]]:
        """Yield (write, read) for the first answer with a value that only an unknown call wrote."""
        is_collection = self.consists_of(Add, Append)
        if not is_collection and not self.consists_of(Write, CompareAndSet):
            return
        writers = self._writers()
        unread = {
            fast_value_key(written_value(step)): op
            for op, step in self.changes
            if not isinstance(op.outcome, Ok)
            if all(each is op for each in writers[value_key(written_value(step))])
        }
        for value in elements_of(self.initial) if is_collection else (None, self.initial):
            unread.pop(fast_value_key(value), None)
        for read, value in sorted(self.answers, key=lambda each: each[0].completed):
            if not unread:
                return
            if not is_collection or isinstance(value, tuple):  # A text has no elements.
                shown = identities_of(elements_of(value) if is_collection else (value,))
                yield from ((unread.pop(each), read) for each in unread.keys() & shown)

    def missing_elements(self, final_values: _FinalReads) -> Iterator[tuple[Op, Op]]:
        """Yield (addition, final read) for each confirmed element that such a read lacks."""
        read_sets = [
            (read, set(map(value_key, elements_of(value))))
            for read, value in final_values
            if isinstance(value, tuple | None)  # Appends to a text have no elements.
        ]
        for op, step in self.changes:
            value_id = value_key(written_value(step))
            lacking = (
                read
                for read, value_ids in read_sets
                if value_id not in value_ids and self._confirmed_before(op, read)
            )
            if (read := next(lacking, None)) is not None:
                yield op, read

    def missing_increments(self, final_values: _FinalReads) -> list[tuple[Op, Op]]:
        """Return the fewest increments whose loss explains the lowest final read, each with it."""
        steps = [(op, step.by) for op, step in self.changes if isinstance(step, Increment)]
        start = self.initial if isinstance(self.initial, int) else 0
        worst: list[tuple[Op, Op]] = []
        for read, value in final_values:
            if not isinstance(value, int | None):
                continue
            acked = [(op, by) for op, by in steps if by > 0 and self._confirmed_before(op, read)]
            lower_bound = start + sum(by for _, by in acked) + sum(by for _, by in steps if by < 0)
            deficit = lower_bound - (value or 0)
            missed = []
            for op, by in sorted(acked, key=lambda each: -each[1]):
                if deficit > 0:
                    missed.append((op, read))
                    deficit -= by
            worst = max(worst, missed, key=len)
        return worst

    def missing_writes(
        self, final_values: _FinalReads, order: WriteOrder
    ) -> Iterator[tuple[Op, Op]]:
        """Yield (write, final read) for each confirmed write that is newer than such a read."""
        writers = self._writers()
        origins = [
            (read, writers.get(value_key(value), []), self._overwriters(value, writers))
            for read, value in final_values
            if value_key(value) in writers or self._is_initial(value)
        ]
        for op, _ in self.changes:
            for read, sources, later in origins:
                if self._confirmed_before(op, read) and (
                    not sources
                    or op.index in later
                    or (order == "real time" and self._all_confirmed_before(sources, op))
                ):
                    yield op, read
                    break

    def miss(self, key: str, change: Op, read: Op) -> Miss:
        """Return the details of a ``change`` that the final ``read`` lacks."""
        seen = self.reads[read.index][1]
        steps = [step for op, step in self.changes if op is change]
        sources: list[Op] = []
        if is_element := isinstance(steps[0], Add | Append):
            shown = set(map(value_key, elements_of(seen)))
            value = next(it for it in map(written_value, steps) if value_key(it) not in shown)
        elif isinstance(steps[0], Increment):
            value = steps[0].by
        else:
            value, sources = written_value(steps[-1]), self._writers().get(value_key(seen), [])
        name = full_key(change, key)
        write = Access(change, name, value, is_write=True, is_element=is_element)
        witness = self.witnesses.get(change.index)
        return Miss(write, Access(read, name, seen), self._with_witnesses(sources[-1:]), witness)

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

    def _confirmed_before(self, change: Op, later: Op) -> bool:
        proof = self.witnesses.get(change.index, change)
        return isinstance(proof.outcome, Ok) and precedes(proof, later)

    def _all_confirmed_before(self, changes: Iterable[Op], later: Op) -> bool:
        return all(self._confirmed_before(change, later) for change in changes)

    def _with_witnesses(self, writes: Sequence[Op]) -> tuple[Op, ...]:
        return (*writes, *(self.witnesses[op.index] for op in writes if op.index in self.witnesses))

    def _is_initial(self, value: Value) -> bool:
        return value is None or strict_equal(value, self.initial)

    def _writers(self) -> dict[Hashable, list[Op]]:
        writers: dict[Hashable, list[Op]] = {}
        for op, step in self.changes:
            writers.setdefault(value_key(written_value(step)), []).append(op)
        return writers

    def _overwriters(self, value: Value, writers: dict[Hashable, list[Op]]) -> set[int]:
        """Return the indices of the writes that overwrote ``value``, directly or through others."""
        later: set[int] = set()
        todo = [value]
        done = set()
        while todo:
            value_id = value_key(value := todo.pop())
            # A value with several origins does not show which of them was overwritten.
            if (
                value_id not in done
                and len(writers.get(value_id, ())) == 1
                and not self._is_initial(value)
            ):
                done.add(value_id)
                for op, written in self.overwrites.get(value_id, ()):
                    later.add(op.index)
                    todo.append(written)
        return later


def _key_histories(history: History, *, in_sessions: bool) -> dict[str, _KeyHistory]:
    objects: dict[str, _KeyHistory] = {}
    # Without ``calls``, the history's own first operations have built the initial state.
    initial = history.initial.contents if history.initial.calls else {}

    def at(key: str) -> _KeyHistory:
        if key not in objects:
            objects[key] = _KeyHistory(initial.get(key))
        return objects[key]

    known: dict[tuple[int, str], list[Value]] = {}  # Since a session's last write to a key.
    for op in history.ops:
        if not in_sessions:
            known.clear()
        if op.invoked >= history.last_reads_from:  # No earlier read is final.
            for key, value in values_read(op):
                at(key).reads[op.index] = op, value
        had_no_effect = _had_no_effect(op)
        for step, answer in item_steps(op.call, op.outcome):
            if answer is not None:
                at(step.key).answers.append((op, answer))
            if had_no_effect:
                continue
            if type(step) is Read:
                if type(op.outcome) is Ok:
                    known.setdefault((op.process, step.key), []).append(answer)
                continue
            at(step.key).changes.append((op, step))
            if type(step) is Write or type(step) is CompareAndSet:
                older = known.get((op.process, step.key), [])
                for value in [step.expected, *older] if type(step) is CompareAndSet else older:
                    later = at(step.key).overwrites.setdefault(value_key(value), [])
                    later.append((op, written_value(step)))
                known[op.process, step.key] = [written_value(step)]
    return objects


def _witnesses(key_histories: Iterable[_KeyHistory]) -> dict[int, Op]:
    """Map the index of each call of unknown outcome to the read that confirms it, if any does."""
    pairs = [pair for each in key_histories for pair in each.reads_of_unknown_writes()]
    pairs.sort(key=lambda pair: pair[1].completed, reverse=True)
    return {write.index: read for write, read in pairs}


def _describe_reader(read: Op) -> str:
    return f"process {read.process}" + (f" at {read.node}" if read.node else "")


def _had_no_effect(op: Op) -> bool:
    if isinstance(op.call, Put) and isinstance(op.outcome, Ok):
        return op.outcome.values != (True,)
    return isinstance(op.outcome, Failed) or did_not_swap(op)
