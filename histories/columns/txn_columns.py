"""Transactions as arrays: one row per transaction, and a second table with their steps.

Suppose that one transaction appends 5 to x, and that a second one appends 6 and then reads x as
[5, 6]. There are three steps, and two *versions*: 0 is (x, 5), and 1 is (x, 6).

    offset        [0, 1, 3]                 the steps of each transaction
    f             [WRITE, WRITE, READ]
    argument      [0, 1, NO_VERSION]        the version that each step writes
    seen_offset   [0, 0, 0, 2]              each step's part of ``seen``
    seen          [0, 1]

The initial state has no version, so a read of it sees nothing.  But if the register y begins as 0,
and some transaction writes 0 again, that version is ``reset[y]``.  Every read of 0 then counts as a
read of that version.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Final, TypeAlias, assert_never, cast

import msgspec
import numpy as np

from hearsay.histories.calls.call import (
    Append,
    Code,
    Failed,
    Indeterminate,
    MicroOp,
    Ok,
    Outcome,
    Read,
    Scan,
    Txn,
    Value,
    Write,
)
from hearsay.histories.calls.json_values import to_json
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.columns.columns import Int32s, Int64s, UInt8s
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.op import Op

READ: Final = 0
WRITE: Final = 1
"""The code in ``TxnColumns.f`` for a write or an append."""

OK: Final = 0
FAILED: Final = 1
INFO: Final = 2
"""The code in ``TxnColumns.outcome`` for an indeterminate transaction."""

NO_VERSION: Final = -1

ScanReads: TypeAlias = Callable[[Op, int], Sequence[tuple[str, Value]]]
"""Returns the (key, value) pairs that a scan read, given its position in an answered operation."""

_encode: Final = msgspec.json.Encoder().encode
_encode_sorted: Final = msgspec.json.Encoder(order="sorted").encode


@dataclass(frozen=True, slots=True, kw_only=True)
class TxnColumns:
    """Read-only arrays about n transactions with m micro-operations (steps) on K keys.

    A *version* is a key together with one value (or one element of a list) that was written to it
    or seen in it; versions are numbered from 0.

    Attributes:
        index: Shape (n,), the operation's index in its run.
        invoked: Shape (n,), nanoseconds, ascending.
        completed: Shape (n,), nanoseconds, ``FOREVER`` for an indeterminate operation.
        process: Shape (n,), the logical process.
        session: Shape (n,), the process whose earlier transactions come first; see ``Op.session``.
        outcome: Shape (n,), ``OK``, ``FAILED`` or ``INFO``.
        offset: Shape (n + 1,); transaction t has the micro-operations from ``offset[t]`` to before
            ``offset[t + 1]``.
        f: Shape (m,), ``READ`` or ``WRITE``.
        key: Shape (m,), index into ``keys``.
        argument: Shape (m,), the version that a write makes, ``NO_VERSION`` for a read.
        seen_offset: Shape (m + 1,); micro-operation i saw the versions
            ``seen[seen_offset[i]:seen_offset[i + 1]]``: a list, one value, or nothing. The slice is
            empty if the answer is unknown. It leaves out the initial state (see above).
            A list that lacks its initial elements counts as one version, which nobody wrote.
        seen: The versions that all reads saw, concatenated; see ``seen_offset``.
        version_key: The index of each version's key.
        keys: The names of the keys, in the order of first use.
        values: The value or element of each version.
        initial: The value of each key before all transactions; None if it was empty.
        reset: Shape (K,), the version that sets a register back to its initial value, or
            ``NO_VERSION`` if no transaction wrote that value.
        ops: The operation of each row, from which transactions on registers are described: their
            micro-operations may differ from the steps that the client sent.
    """

    index: Int64s
    invoked: Int64s
    completed: Int64s
    process: Int64s
    session: Int64s
    outcome: UInt8s
    offset: Int64s
    f: UInt8s
    key: Int32s
    argument: Int32s
    seen_offset: Int64s
    seen: Int32s
    version_key: Int32s
    keys: tuple[str, ...]
    values: tuple[Value, ...]
    initial: tuple[Value, ...]
    reset: Int32s
    ops: tuple[Op, ...] = ()

    def __post_init__(self) -> None:
        # Numba would compile every JIT function a second time for arrays that can be written.
        for field in fields(self):
            if isinstance(column := getattr(self, field.name), np.ndarray):
                column.flags.writeable = False


def to_txn_columns(
    ops: Iterable[Op],
    *,
    is_list_append: bool,
    initial: Mapping[str, Value] | None = None,
    reads_of_scan: ScanReads | None = None,
) -> TxnColumns:
    """Convert transactions to arrays.  A single read, write or append counts as a transaction.

    Args:
        ops: Ascending by index.
        is_list_append: True if reads return lists of elements rather than single values.
        initial: The value of each key that did not begin empty, as in ``InitialState.contents``.
        reads_of_scan: Needed if registers are scanned, since each scan becomes several reads.

    Raises:
        MalformedHistory: An operation is not a transaction, a step writes to a list or appends to a
            register, or a read of a list answered a single value.

    Cost: O(size of the history).
    """
    ops = tuple(ops)
    builder = _Builder(is_list_append, initial or {}, reads_of_scan)
    builder.add_ops(ops)
    argument = _as_int32(builder.argument)
    seen_offset, seen = builder.seen_arrays()
    return TxnColumns(
        index=_as_int64(builder.index),
        invoked=_as_int64(builder.invoked),
        completed=_as_int64(builder.completed),
        process=_as_int64(builder.process),
        session=_as_int64(builder.session),
        outcome=_as_uint8(builder.outcome),
        offset=_as_int64(builder.offset),
        f=np.where(argument == NO_VERSION, READ, WRITE).astype(np.uint8),
        key=_as_int32(builder.key),
        argument=argument,
        seen_offset=seen_offset,
        seen=seen,
        version_key=_as_int32(builder.version_key),
        keys=tuple(builder.keys),
        values=tuple(builder.values),
        initial=tuple(builder.initial),
        reset=builder.reset_versions(),
        ops=ops,
    )


class _Builder:
    """A builder of ``TxnColumns``: the growing arrays, and the answers to the reads so far."""

    def __init__(
        self, is_list_append: bool, contents: Mapping[str, Value], reads_of_scan: ScanReads | None
    ) -> None:
        self._reads_of_scan = reads_of_scan
        self._is_list_append = is_list_append
        self._contents = contents
        self.initial: list[Value] = []
        self.keys: dict[str, int] = {}
        self.index, self.invoked, self.completed = (array("q") for _ in range(3))
        self.process = array("q")
        self.session = array("q")
        self.offset = array("q", [0])
        self.outcome = bytearray()
        self.key, self.argument, self.version_key = (array("i") for _ in range(3))
        self.values: list[Value] = []
        self._versions: list[dict[Hashable, int]] = []
        """For each key, the number of each of its versions, by ``fast_value_key``."""
        self._register_read_steps = array("q")
        self._register_read_versions = array("i")
        """The reads of registers: each one's index among all steps, and the version it saw.

        A read of the initial value saw ``NO_VERSION``, if no transaction had written it so far.
        """
        self._list_answers: list[list[tuple[Value, ...]]] = []
        self._list_read_steps: list[array[int]] = []
        """The reads of lists, by key: the elements that each saw, and its index among all steps."""

    def add_ops(self, ops: Iterable[Op]) -> None:
        for op in ops:
            call, outcome = op.call, op.outcome
            if type(outcome) is Indeterminate and outcome.code is Code.TOOK_EFFECT:
                # Others have read its effect, so it committed, although no answer came.
                outcome = Ok(*outcome.partial)
            self.index.append(op.index)
            self.invoked.append(op.invoked)
            self.completed.append(op.completed)
            self.process.append(op.process)
            self.session.append(op.session)
            self.outcome.append(_outcome_code(outcome))
            answers = iter(outcome.values) if type(outcome) is Ok else None
            if type(call) is Txn:
                key_prefix = f"{call.key}/" if call.key else ""
                self._add_steps(call.micro, key_prefix, answers, op)
            elif isinstance(call, Read | Write | Append):
                self._add_steps((call,), "", answers, op)
            else:
                raise MalformedHistory(
                    f"op {op.index} is a {type(call).__name__}, not a transaction", field="call"
                )
            self.offset.append(len(self.key))

    def _add_steps(
        self, steps: tuple[MicroOp, ...], prefix: str, answers: Iterator[Value] | None, op: Op
    ) -> None:
        # This runs for every step of a long history, so it avoids every call that it can.
        keys, key_column, argument = self.keys, self.key, self.argument
        for position, step in enumerate(steps):
            if type(step) is Scan and self._reads_of_scan is not None:
                self._add_scan(position, prefix, answers, op)
                continue

            name = prefix + step.key if prefix else step.key
            key = keys.get(name)
            if key is None:
                key = self._new_key(name, self._contents.get(step.key))

            if type(step) is Read:
                argument.append(NO_VERSION)
                if answers is not None and self._is_list_append:
                    self._list_answers[key].append(_list_elements(next(answers), op))
                    self._list_read_steps[key].append(len(key_column))
                elif answers is not None:
                    value = next(answers)
                    # This is only a shortcut for an int that is known already.
                    version = self._versions[key].get(value) if type(value) is int else None
                    if version is None:
                        version = self._version_read(key, value)
                    self._register_read_versions.append(version)
                    self._register_read_steps.append(len(key_column))
            elif self._is_list_append and isinstance(step, Append):
                argument.append(self._version(key, step.element))
            elif not self._is_list_append and isinstance(step, Write):
                argument.append(self._version(key, step.value))
            else:
                objects = "lists" if self._is_list_append else "registers"
                raise MalformedHistory(
                    f"op {op.index} has a step of type {type(step).__name__},"
                    f" which {objects} do not support",
                    field="call",
                )
            key_column.append(key)

    def _add_scan(
        self, position: int, prefix: str, answers: Iterator[Value] | None, op: Op
    ) -> None:
        """Add the reads that the scan at ``position`` of ``op`` amounts to, if it was answered."""
        if answers is None or self._reads_of_scan is None:
            return
        next(answers)  # Skip the scan's own answer; ``_reads_of_scan`` takes the rows from ``op``.
        reads = self._reads_of_scan(op, position)
        values = (value for _, value in reads)
        self._add_steps(tuple(Read(key) for key, _ in reads), prefix, values, op)

    def seen_arrays(self) -> tuple[Int64s, Int32s]:
        """Return the arrays ``seen_offset`` and ``seen`` of ``TxnColumns``: what each read saw."""
        return self._seen_lists() if self._is_list_append else self._seen_values()

    def reset_versions(self) -> Int32s:
        """Return the array ``reset`` of ``TxnColumns``."""
        if self._is_list_append:
            return np.full(len(self.keys), NO_VERSION, dtype=np.int32)
        pairs = zip(self._versions, map(fast_value_key, self.initial), strict=True)
        return np.array(
            [versions.get(value_id, NO_VERSION) for versions, value_id in pairs], np.int32
        )

    def _seen_values(self) -> tuple[Int64s, Int32s]:
        read = _as_int32(self._register_read_versions)
        at = _as_int64(self._register_read_steps)
        # A read of the initial value counts as one of the version that writes it again, if any.
        reset = self.reset_versions()[_as_int32(self.key)[at]]
        read = np.where(read == NO_VERSION, reset, read)

        saw_version = read != NO_VERSION
        counts = np.zeros(len(self.key) + 1, dtype=np.int64)
        counts[at + 1] = saw_version
        return np.cumsum(counts), read[saw_version]

    def _seen_lists(self) -> tuple[Int64s, Int32s]:
        read_steps, read_lengths, read_pool_starts = array("q"), array("q"), array("q")
        # Most answers are a prefix of the longest one, and share its position in ``pool``.
        pool = array("i")
        for key, reads in enumerate(self._list_answers):
            initial = self.initial[key]
            answers = _strip_initial(initial, reads) if isinstance(initial, tuple) else reads
            read_steps.extend(self._list_read_steps[key])
            read_lengths.extend(map(len, answers))

            longest = max(answers, key=len, default=())
            longest_start = len(pool)
            pool.extend([self._version(key, value) for value in longest])
            encoded = _prefix_encode(longest)
            for answer in answers:
                if encoded.startswith(_prefix_encode(answer)):
                    read_pool_starts.append(longest_start)
                else:
                    read_pool_starts.append(len(pool))
                    pool.extend([self._version(key, value) for value in answer])

        steps = _as_int64(read_steps)
        length_by_step = np.zeros(len(self.key), dtype=np.int64)
        length_by_step[steps] = _as_int64(read_lengths)
        pool_start_by_step = np.zeros(len(self.key), dtype=np.int64)
        pool_start_by_step[steps] = _as_int64(read_pool_starts)

        seen_offset = np.concatenate([[0], np.cumsum(length_by_step)])
        return seen_offset, _as_int32(pool)[_concat_ranges(pool_start_by_step, length_by_step)]

    def _new_key(self, name: str, initial: Value) -> int:
        # A single value that is given as a list's initial state stands for a list of one element.
        is_element = self._is_list_append and initial is not None and not isinstance(initial, tuple)
        self.initial.append(cast("Value", (initial,)) if is_element else initial)
        self._versions.append({})
        self._list_answers.append([])
        self._list_read_steps.append(array("q"))
        return self.keys.setdefault(name, len(self.keys))

    def _version_read(self, key: int, value: Value) -> int:
        initial = self.initial[key]
        is_initial = value is initial or fast_value_key(value) == fast_value_key(initial)
        return NO_VERSION if is_initial else self._version(key, value)

    def _version(self, key: int, value: Value) -> int:
        """Return the number of the version (``key``, ``value``); a new one gets the next number."""
        value_id = value if type(value) is int else fast_value_key(value)
        versions = self._versions[key]
        version = versions.get(value_id)
        if version is None:
            version = versions[value_id] = len(self.values)
            self.values.append(value)
            self.version_key.append(key)
        return version


def _strip_initial(
    initial: tuple[Value, ...], lists: list[tuple[Value, ...]]
) -> list[tuple[Value, ...]]:
    """Cut the initial elements off each list; a list without them becomes a single element."""
    size = len(initial)
    encoded = _prefix_encode(initial)
    return [
        read[size:] if _prefix_encode(read[:size]) == encoded else (cast("Value", read),)
        for read in lists
    ]


def _list_elements(answer: Value, op: Op) -> tuple[Value, ...]:
    """Return the elements of the list that was read."""
    if isinstance(answer, tuple):
        return answer
    if answer is None:
        return ()
    raise MalformedHistory(f"op {op.index} read {answer!r}, which is not a list", field="values")


def _prefix_encode(elements: tuple[Value, ...]) -> bytes:
    """Encode a list so that a prefix of the list gives a prefix of the bytes.

    The encoding tells 1, true and 1.0 apart, which Python does not.
    """
    try:
        encoded = _encode(elements)
        may_hold_set_or_dict = encoded.rfind(b"[") > 0 or b'"' in encoded
    except TypeError:  # A dict has a key that JSON lacks.
        encoded, may_hold_set_or_dict = b"", True
    if may_hold_set_or_dict:  # Equal ones may differ in their order.
        encoded = _encode_sorted(to_json(elements))
    # A comma replaces the closing bracket, so that [1] is a prefix of [1, 2], but not of [12].
    return encoded[:-1] + b"," if elements else b""


def _concat_ranges(begins: Int64s, counts: Int64s) -> Int32s:
    """Return ``range(begins[i], begins[i] + counts[i])`` for all i, concatenated.

    To avoid a loop, this sums up the differences between neighbours, which are 1 except where a
    range begins: [5, 6, 7] and [2, 3] are the running sums of [5, 1, 1, -5, 1].
    """
    begins, counts = begins[counts > 0], counts[counts > 0]
    first_positions = np.cumsum(counts) - counts
    lasts = begins + counts - 1
    previous_lasts = np.concatenate([[0], lasts])[:-1]

    steps: Int32s = np.ones(int(counts.sum()), dtype=np.int32)
    steps[first_positions] = begins - previous_lasts
    return np.cumsum(steps, out=steps)


def _outcome_code(outcome: Outcome) -> int:
    match outcome:
        case Ok():
            return OK
        case Failed():
            return FAILED
        case Indeterminate():
            return INFO
        case _:
            assert_never(outcome)


def _as_int64(column: array[int]) -> Int64s:
    return np.frombuffer(column, dtype=np.int64)


def _as_int32(column: array[int]) -> Int32s:
    return np.frombuffer(column, dtype=np.int32)


def _as_uint8(column: bytearray) -> UInt8s:
    return np.frombuffer(column, dtype=np.uint8)
