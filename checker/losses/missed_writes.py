"""Prove with a write and a read that the write was missed, instead of with a long cycle.

A write that a system has lost also shows in many dependency cycles, which are hard to follow.  If
every read must see the writes that were acknowledged before it began, two operations are enough:
an append, and a later read of the list without its element.  A register needs a third one, the
write of the older value that was read, unless that is the initial value.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Hashable, Iterator, Sequence
from dataclasses import replace
from enum import Enum, auto
from operator import attrgetter
from typing import Final, NamedTuple, TypeAlias

from msgspec import Struct

from hearsay.base.contrast import contrast
from hearsay.checker.interface.observations import being_final, elements_of, identities_of
from hearsay.checker.symptoms import IMPOSSIBLE, LOST_WRITE
from hearsay.checker.verdicts.anomaly_times import visible_at
from hearsay.checker.verdicts.proofs import Operations, Transactions, indices_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Invalid,
    by_importance,
    with_proof_changed,
)
from hearsay.histories.calls.call import (
    UNREPORTED,
    Add,
    Append,
    CompareAndSet,
    Failed,
    Increment,
    Ok,
    Read,
    Value,
    Write,
    written_value,
)
from hearsay.histories.calls.values import fast_value_key, strict_equal
from hearsay.histories.final_reads import full_key, steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes
from hearsay.histories.text.notation import describe_key, describe_value, time_formatter_for

LASTING_LOSS: Final = "lasting-loss"
MISSED_WRITE: Final = "missed-write"

_PROOF_OPS_MAX: Final = 3
"""The proof of a missed write has at most this many operations, so a longer one is less clear."""

_SHORTEST_CYCLE: Final = 2
"""A cycle of only this many transactions is as easy to follow as a missed write."""

_FROM_SEARCH: Final = "nonlinearizable"
"""The kind of anomaly that the checker of linearizability reports, whichever algorithm it used."""

_DIRTY_READS: Final = ("G1a", "G1b", "dirty-update")
_KNOWN_STEPS: Final = frozenset({Read, Write, CompareAndSet, Append, Add})

_KeyWrite: TypeAlias = tuple[int, str]
"""The index of an operation, and a key that it wrote."""


class Access(NamedTuple):
    """A value that ``op`` read from ``key``, or that it may have written there.

    ``is_element`` is true if the write adds the value to a list or a set.
    """

    op: Op
    key: str
    value: Value
    is_write: bool = False
    is_element: bool = False


def accesses_of(op: Op) -> Iterator[Access]:
    """Yield the reads and writes of registers, lists and sets in ``op``, in their order.

    A compare-and-set reads, and then writes unless it found another value.
    """
    steps = steps_of(op.call)
    if isinstance(op.outcome, Failed) or not _KNOWN_STEPS.issuperset(map(type, steps)):
        return

    answers = list(op.outcome.values) if isinstance(op.outcome, Ok) else []
    for step in steps:
        key = full_key(op, step.key)
        match step:
            case Read() if answers:
                yield Access(op, key, answers.pop(0))
            case Write() | Add() | Append():
                yield Access(op, key, written_value(step), is_write=True, is_element=step.only_adds)
            case CompareAndSet(expected=expected, replacement=replacement):
                if answers and answers[0] != UNREPORTED:
                    yield Access(op, key, answers[0])
                # A call without an answer may have swapped.
                if not answers or strict_equal(answers[0], expected):
                    yield Access(op, key, replacement, is_write=True)
            case _:
                pass


class _MissKind(Enum):
    """What later reads show of a missed write; the value is the title of the anomaly."""

    LOST = "Lost write"  # The final reads lack it too.
    STALE = "Stale read"  # It came back.
    UNDECIDED = "Missed write"


class Miss(NamedTuple):
    """A committed ``write``, and a later ``read`` of its key that does not reflect it.

    ``sources`` are the writes of the older value that the read of a register returned.
    ``witness`` is the read that shows a write of unknown outcome to be committed.

    ``write`` may also be an increment, but only if the checker of lost writes made the ``Miss``.
    """

    write: Access
    read: Access
    sources: tuple[Op, ...] = ()
    witness: Op | None = None

    def write_reappears_in(self, later: Access) -> bool:
        """Return whether the read ``later`` shows the write."""
        if not self.write.is_element:
            return strict_equal(self.write.value, later.value)
        return fast_value_key(self.write.value) in identities_of(elements_of(later.value))

    def lasts_through(self, later: Sequence[Access]) -> bool:
        """Return whether no ``later`` read shows the write, and a register ends as it was read."""
        is_register = not self.write.is_element
        if is_register and not strict_equal(later[-1].value, self.read.value):
            return False
        return not any(map(self.write_reappears_in, later))

    def anomaly(self, kind: _MissKind) -> Anomaly:
        """Describe the miss."""
        is_lost = kind is _MissKind.LOST
        write, read = self.write.op, self.read.op
        key = describe_key(self.write.key)
        key = f"key {key}" if key.isdecimal() else key  # A number would look like a value.
        confirming_op = self.witness or write
        clock = time_formatter_for((confirming_op, read))
        reader = "the same process" if read.process == write.process else read.who
        verb, value, seen = self._phrases()

        how = "which was acknowledged"
        if self.witness is not None:
            how = f"in a call whose effect {confirming_op.who} saw"
        return Anomaly(
            LASTING_LOSS if is_lost else MISSED_WRITE,
            f"{write.who} {verb} {value} to {key}, {how} at"
            f" {clock(confirming_op.completed)}, but {reader} read {seen} at"
            f" {clock(read.completed)}, in a call that began afterwards",
            severity=Severity.LOSS if is_lost else Severity.WRONG_ANSWER,
            headline=f"{kind.value} on {key}: {write.who}"
            f" {verb} {value}, but {reader} later read {seen}",
            proof=Operations(
                indices_of((*self.sources, write, confirming_op, read)),
                culprit=read.index,
                elements=(value,) if self.write.is_element else (),
            ),
        )

    def _phrases(self) -> tuple[str, str, str]:
        """Return the verb for the write, its value, and what the read returned instead."""
        call, value = self.write.op.call, describe_value(self.write.value)
        if isinstance(call, Increment):
            return "added", value, f"only {describe_value(self.read.value)}"
        if not self.write.is_element:
            value, older = contrast(value, describe_value(self.read.value))
            return "wrote", value, f"the older value {older}"
        if isinstance(call, Add):
            return "added", value, f"a set without {value}"
        return "appended", value, f"a list without {value}"

    def final_anomaly(self) -> Anomaly:
        """Describe a miss that is wrong only because its read is a final one."""
        return with_proof_changed(self.anomaly(_MissKind.LOST), given=being_final(self.read.op))


class _Shape(Enum):
    """The shape of the proof that a headline has."""

    LONG = auto()  # It needs more operations than a missed write does, or some that it hides.
    CYCLE_OF_THREE = auto()
    CYCLE_OF_TWO = auto()
    SHORT_FROM_SEARCH = auto()  # A few operations that are not linearizable.
    DIRECT = auto()  # Any other short proof, such as that of a dirty read.


_REPLACED_BY_ANY_MISS: Final = frozenset({_Shape.LONG, _Shape.CYCLE_OF_THREE})
_REPLACED_BY_A_LOSS: Final = _REPLACED_BY_ANY_MISS | {_Shape.CYCLE_OF_TWO, _Shape.SHORT_FROM_SEARCH}


def with_short_proof(
    verdict: Invalid, history: History, lost: Sequence[Miss], *, in_real_time: bool
) -> Invalid:
    """Return ``verdict`` with a missed write as its first anomaly, if that is a clearer proof.

    Args:
        lost: Writes that are lost for good, each with a final read that lacks it.
        in_real_time: True if every read must see what was acknowledged before it began.  The first
            read that misses a write then proves it, and otherwise only a final read does.
    """
    headline = min(
        verdict.anomalies,
        key=lambda anomaly: by_importance(replace(anomaly, at=visible_at(anomaly, history))),
    )
    proof = _clearer_proof(headline, history, lost, in_real_time=in_real_time)
    if proof is None:
        return verdict
    return with_proof(verdict, _sorted_before(proof, headline, history), headline)


def _clearer_proof(
    headline: Anomaly, history: History, lost: Sequence[Miss], *, in_real_time: bool
) -> Anomaly | None:
    """Return a missed write that explains the violation better than ``headline``, or ``None``."""
    if in_real_time:
        # Nobody knows which increments a low sum lacks, so a proof must not name one.
        lost = [miss for miss in lost if not isinstance(miss.write.op.call, Increment)]
    shape = _shape_of(headline)
    if lost and shape in _REPLACED_BY_A_LOSS:
        return _proof_of_loss(history, lost, in_real_time=in_real_time)
    if in_real_time and shape in _REPLACED_BY_ANY_MISS:
        return _proof_of_miss(history, headline.severity)
    if in_real_time and headline.symptom.startswith(IMPOSSIBLE):
        # A model of several registers can only call an old value impossible, however short its
        # proof is.  A miss by the same read says what has happened.
        miss = _proof_of_miss(history, headline.severity)
        return miss if miss is not None and miss.culprit == headline.culprit else None
    return None


def _shape_of(headline: Anomaly) -> _Shape:
    op_count = len(headline.evidence)
    is_from_search = headline.kind == _FROM_SEARCH
    rests_on_hidden_answers = is_from_search and bool(headline.given)
    if rests_on_hidden_answers or not 0 < op_count <= _PROOF_OPS_MAX:
        return _Shape.LONG

    # Any anomaly between transactions counts as a cycle, unless no missed write can cause it.
    is_between_txns = isinstance(headline.proof, Transactions) and op_count > 1
    if is_between_txns and headline.kind not in _DIRTY_READS:
        return _Shape.CYCLE_OF_THREE if op_count > _SHORTEST_CYCLE else _Shape.CYCLE_OF_TWO
    return _Shape.SHORT_FROM_SEARCH if is_from_search else _Shape.DIRECT


def _proof_of_miss(history: History, severity: Severity) -> Anomaly | None:
    """Return the first read that missed a write, if only for a while."""
    miss = _first_miss(history)
    if miss is None:
        return None
    reappears = any(map(miss.write_reappears_in, _later_reads(miss, history)))
    anomaly = miss.anomaly(_MissKind.STALE if reappears else _MissKind.UNDECIDED)
    return replace(anomaly, severity=severity)


def _proof_of_loss(history: History, lost: Sequence[Miss], *, in_real_time: bool) -> Anomaly:
    """Return the first read that proves one of the ``lost`` writes lost."""
    if in_real_time:
        among = {(miss.write.op.index, miss.write.key) for miss in lost}
        earliest = _first_miss(history, among)
        # A write may be missed by a stale read, come back, and be lost only later.
        if earliest and earliest.lasts_through(list(_later_reads(earliest, history))):
            return earliest.anomaly(_MissKind.LOST)
    return lost[0].final_anomaly()


def _sorted_before(proof: Anomaly, headline: Anomaly, history: History) -> Anomaly:
    """Return ``proof`` so that it is told before ``headline``, even if it showed later.

    Equally severe anomalies are sorted by time.  But ``headline`` may show at 4 s, while the read
    of its simpler proof ends at 6 s.
    """
    seen_ns = visible_at(proof, history) or 0
    headline_ns = visible_at(headline, history)
    if headline_ns is None or seen_ns < headline_ns or proof.severity is not headline.severity:
        return proof
    return with_proof_changed(proof, replaces_ns=headline_ns)


def with_proof(verdict: Invalid, proof: Anomaly, headline: Anomaly) -> Invalid:
    """Put ``proof`` before the anomalies of ``verdict``, whose first one was ``headline``."""
    if headline.kind == _FROM_SEARCH:
        # A signature must not depend on which proof was found.  But a loss must not pass for
        # another bug, such as a stale read, or it would be hidden if that one is known.  A symptom
        # such as "impossible-read" names no other bug, so it stays.
        is_loss = proof.severity is Severity.LOSS
        is_impossible = headline.symptom.startswith(IMPOSSIBLE)
        symptom = LOST_WRITE if is_loss and not is_impossible else headline.symptom
        proof = replace(proof, kind=headline.kind, symptom=symptom, source=headline.source)
    return replace(verdict, anomalies=(proof, *verdict.anomalies))


def _later_reads(miss: Miss, history: History) -> Iterator[Access]:
    """Yield the reads of the key that may have come after the one that missed the write."""
    for op in history.ops:
        if precedes(op, miss.read.op):
            continue
        for access in accesses_of(op):
            if access.key == miss.read.key and not access.is_write:
                yield access


def _first_miss(history: History, among: Collection[_KeyWrite] | None = None) -> Miss | None:
    """Return the earliest miss that is wrong if reads must respect real time, or ``None``.

    If ``among`` is given, only those writes count.
    """
    if not all(_KNOWN_STEPS.issuperset(map(type, steps_of(op.call))) for op in history.ops):
        return None  # Another kind of call may have undone a write.

    wanted_keys = None if among is None else {key for _, key in among}
    by_key: dict[str, list[Access]] = defaultdict(list)
    for op in history.ops:
        for access in accesses_of(op):
            if wanted_keys is None or access.key in wanted_keys:
                by_key[access.key].append(access)

    misses = (
        _first_miss_of_key(accesses, history.initial.contents.get(key), among)
        for key, accesses in by_key.items()
    )
    return min(filter(None, misses), key=attrgetter("read.op.completed"), default=None)


def _first_miss_of_key(
    accesses: Sequence[Access], initial: Value, among: Collection[_KeyWrite] | None
) -> Miss | None:
    """Return the first miss of a register, list or set; ``None`` also if its writes are mixed."""
    writes = [access for access in accesses if access.is_write]
    acknowledged = [write for write in writes if isinstance(write.op.outcome, Ok)]
    if among is not None:
        acknowledged = [write for write in acknowledged if (write.op.index, write.key) in among]
    acknowledged.sort(key=attrgetter("op.completed"))

    # A key that is both appended to and overwritten may rightly lack an element.
    if all(write.is_element for write in writes):
        return _first_missing_element(acknowledged, accesses)
    if not any(write.is_element for write in writes):
        return _Register.of(accesses, initial).first_older_value(acknowledged)
    return None


def _first_missing_element(
    acknowledged: Sequence[Access], accesses: Sequence[Access]
) -> Miss | None:
    """Find the first read of a list or set that lacks an element that had been acknowledged."""
    pending = list(reversed(acknowledged))
    due: dict[Hashable, Access] = {}
    for read in accesses:
        while pending and pending[-1].op.completed < read.op.invoked:
            write = pending.pop()
            due.setdefault(fast_value_key(write.value), write)
        if read.is_write or not isinstance(read.value, tuple | None):
            continue
        if missing := due.keys() - identities_of(elements_of(read.value)):
            return Miss(next(due[name] for name in due if name in missing), read)
    return None


class _Register(Struct, frozen=True):
    """The writes of one register by their value, and the first read of it by each operation."""

    initial: Value
    writers: dict[Hashable, list[Op]]
    reads: dict[int, Access]

    @classmethod
    def of(cls, accesses: Sequence[Access], initial: Value) -> _Register:
        writers: dict[Hashable, list[Op]] = {}
        firsts: dict[int, Access] = {}
        for access in accesses:
            firsts.setdefault(access.op.index, access)
            if access.is_write:
                writers.setdefault(fast_value_key(access.value), []).append(access.op)
        reads = {index: access for index, access in firsts.items() if not access.is_write}
        return cls(initial, writers, reads)

    def first_older_value(self, acknowledged: Sequence[Access]) -> Miss | None:
        """Find the first read of a value that one of the ``acknowledged`` writes had replaced."""
        pending = list(reversed(acknowledged))
        latest: Access | None = None  # Of the writes that are over, the one that began last.
        # For each value, a write that is over, and whose own call had read that value first.
        overwriter_of: dict[Hashable, Access] = {}
        for read in self.reads.values():
            while pending and pending[-1].op.completed < read.op.invoked:
                write = pending.pop()
                if latest is None or latest.op.invoked <= write.op.invoked:
                    latest = write
                if (older := self.reads.get(write.op.index)) is not None:
                    overwriter_of[fast_value_key(older.value)] = write
            if latest is None:
                continue

            value_id = fast_value_key(read.value)
            sources = self.writers.get(value_id, [])
            is_initial = read.value is None or strict_equal(read.value, self.initial)
            if is_initial and not sources:
                return Miss(latest, read)  # It read the initial value, although a write was over.
            if is_initial or len(sources) != 1:
                continue  # Without a single origin, the age of the value is unknown.

            source = sources[0]
            if source.completed < latest.op.invoked:
                # write(1) ended before write(2) began, and the read returned 1.
                return Miss(latest, read, sources=(source,))
            if value_id in overwriter_of and overwriter_of[value_id].op is not source:
                # cas(1, 2) was over, so 1 is older than 2 even if it overlapped with write(1).
                return Miss(overwriter_of[value_id], read, sources=(source,))
        return None


class LostAddition(NamedTuple):
    """The ``element`` that ``add`` added, and that ``read`` lacks."""

    element: Value
    add: Op
    read: Op


def lost_addition(history: History, anomaly: Anomaly) -> LostAddition | None:
    """Return the element that ``anomaly`` says one node added to a set, and another lacks."""
    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    match anomaly.kind, ops:
        case "lost-element" | "stale-read", [Op(call=Add(element=element)) as add, *_, read]:
            is_at_other_node = bool(read.node) and read.node != add.node
            if isinstance(read.call, Read) and is_at_other_node:
                return LostAddition(element, add, read)
            return None
        case _:
            return None
