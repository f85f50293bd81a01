"""Describe transactions and dependencies as a person would write them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from itertools import product
from typing import Final, NamedTuple

from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.transactions.common_jit import (
    INITIAL_STATE,
    NO_KEY,
    PROCESS,
    RW,
    WR,
    WW,
    WW_INFERRED,
)
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.histories.calls.call import Ok, Read, Scan, answered_steps, as_txn, rows_of
from hearsay.histories.columns.txn_columns import FAILED, OK, READ, TxnColumns
from hearsay.histories.final_reads import full_key, steps_of
from hearsay.histories.text.abridging import excerpt
from hearsay.histories.text.formatting import format_count, join_names
from hearsay.histories.text.notation import (
    describe_call,
    describe_extra,
    describe_key,
    describe_value,
    formatter_for_times,
)

_ELEMENTS_SHOWN: Final = 12
"""At most this many elements of a list are shown; earlier ones are cut off."""
_ELEMENTS_AFTER_FOCUS: Final = 2
"""If a list is cut around an element of interest, this many are shown after it."""
_STEPS_SHOWN: Final = 5
"""A transaction with more steps than this is shown with only its steps on the anomaly's keys."""

OTHER_READS: Final = "the order of writes that the reads of other transactions show"
"""The ``given`` of a proof that lists only some of the transactions that it rests on."""

_ASSUMED: Final = " (assuming that each key is sequential or linearizable)"


class _StepText(NamedTuple):
    """The description of a step, and the name of its key; a scan has no single key."""

    key: str | None
    text: str


class MissedWritePhrases(NamedTuple):
    """The two halves of a sentence about an rw edge; ``how_known`` may be empty."""

    what: str
    how_known: str


class TxnDescriber:
    """Describes the transactions of one history.

    The methods take numbers from ``TxnColumns``, the history as arrays. A ``row`` is a transaction,
    a ``micro_op`` one read or write in it, and a ``key`` an index into the names of keys. A
    ``version`` is one value of one key, or ``INITIAL_STATE``.  A *step* is a micro-operation, and
    an ``edge`` is a dependency between two rows.

    Args:
        inferred: The history and its dependencies.
        is_list_append: True if reads return lists.
    """

    def __init__(self, inferred: Inferred, *, is_list_append: bool) -> None:
        self._inferred = inferred
        self._columns: TxnColumns = inferred.columns
        self._is_list_append = is_list_append

    def describe_txn(
        self, row: int, keys: Collection[int] | None = None, focus: Container[int] = ()
    ) -> str:
        """Describe a transaction, and add its outcome if that is failed or unknown.

        If ``keys`` is given, a long transaction is cut down to its steps on those keys.  A long
        list is shown around the first of the versions ``focus`` that it has, or else at its end.

        Example: ``append x 3; read y -> [1 2]``.
        """
        columns = self._columns
        steps = self._describe_steps(row, keys, focus)
        if columns.outcome[row] == OK:
            return steps
        return f"{steps} ({'failed' if columns.outcome[row] == FAILED else 'unknown'})"

    def label(
        self, row: int, keys: Collection[int] | None = None, focus: Container[int] = ()
    ) -> str:
        """Describe a transaction and its process: ``op 17, process 3: append x 3``."""
        op, process = self._columns.index[row], self._columns.process[row]
        extra = describe_extra(self._columns.ops[row]) if self._columns.ops else ""
        return f"op {op}, process {process}: {self.describe_txn(row, keys, focus)}{extra}"

    def processes(self, *rows: int) -> str:
        """Name the processes of transactions: ``process 3``, ``processes 0, 3 and 1``."""
        names = tuple(dict.fromkeys(str(self._columns.process[row]) for row in rows))
        return f"{'process' if len(names) == 1 else 'processes'} {join_names(names)}"

    def micro_ops(self, row: int) -> range:
        return range(int(self._columns.offset[row]), int(self._columns.offset[row + 1]))

    def _describe_steps(self, row: int, keys: Collection[int] | None, focus: Container[int]) -> str:
        steps = list(
            self._list_steps(row, focus) if self._is_list_append else self._register_steps(row)
        )
        if keys is None or len(steps) <= _STEPS_SHOWN:
            return "; ".join(step.text for step in steps)

        # In a long transaction, the steps on other keys would hide those that make the anomaly.
        names = {self._columns.keys[key] for key in keys if key != NO_KEY}
        shown = [step.text for step in steps if step.key is None or step.key in names]
        if len(shown) < len(steps):
            shown.append(f"... ({format_count(len(steps) - len(shown), 'step')} on other keys)")
        return "; ".join(shown)

    def _list_steps(self, row: int, focus: Container[int]) -> Iterator[_StepText]:
        """Describe each step of a transaction on lists."""
        columns = self._columns
        for micro_op in self.micro_ops(row):
            name = columns.keys[columns.key[micro_op]]
            key = describe_key(name)
            if columns.f[micro_op] != READ:
                yield _StepText(name, f"append {key} {self.value(int(columns.argument[micro_op]))}")
            elif columns.outcome[row] != OK:
                yield _StepText(name, f"read {key}")
            else:
                # If an element of interest would be cut off, show the list around it.
                cut_off = self.versions_read(micro_op)[:-_ELEMENTS_SHOWN]
                focused = next((version for version in cut_off if version in focus), None)
                yield _StepText(name, f"read {key} -> {self.describe_read(micro_op, focused)}")

    def _register_steps(self, row: int) -> Iterator[_StepText]:
        """Describe each step of a transaction on registers, as it was sent."""
        op = self._columns.ops[row]
        is_answered = type(op.outcome) is Ok
        for step, answer in answered_steps(as_txn(op.call), op.outcome):
            name = full_key(op, step.key)
            if type(step) is Scan:
                rows = [f"{describe_key(k)}: {describe_value(v)}" for k, v in rows_of(answer)]
                found = f" -> {{{excerpt(rows, (), _ELEMENTS_SHOWN)}}}" if is_answered else ""
                yield _StepText(None, describe_scan(step) + found)
            elif type(step) is Read and is_answered:
                yield _StepText(name, f"read {describe_key(name)} -> {describe_value(answer)}")
            else:
                yield _StepText(name, describe_call(replace(step, key=name)))

    def _where_read(self, row: int, key: int) -> str:
        """Return " in a scan" if a transaction on registers read ``key`` in no other way."""
        # A history that ``subhistory`` has reduced has no ``ops``.
        if not self._columns.ops:
            return ""
        op, name = self._columns.ops[row], self._columns.keys[key]
        steps = steps_of(op.call)
        if any(type(step) is Read and full_key(op, step.key) == name for step in steps):
            return ""
        return " in a scan" if any(type(step) is Scan for step in steps) else ""

    def key(self, key: int) -> str:
        """Return a key's name for use in a sentence: "x", but "key 3", lest 3 look like a value."""
        name = describe_key(self._columns.keys[key])
        return f"key {name}" if name.isdecimal() else name

    def value(self, version: int) -> str:
        return describe_value(self._columns.values[version])

    def describe_read(self, micro_op: int, up_to: int | None = None) -> str:
        """Describe what the read ``micro_op`` saw: ``[1 2]``, ``3``, ``nil``.

        A long list loses its beginning. ``up_to`` is the version of an element of interest; at
        most two more are shown after it. If that element is 7, the text ends in ``7 8 9 ...]``.
        """
        columns = self._columns
        versions = columns.seen[
            columns.seen_offset[micro_op] : columns.seen_offset[micro_op + 1]
        ].tolist()
        if not self._is_list_append or self.lacks_initial(micro_op):
            if versions:
                return self.value(versions[0])
            return self.describe_initial(int(columns.key[micro_op]))

        initial = columns.initial[columns.key[micro_op]]
        first = initial if isinstance(initial, tuple) else ()
        end = (
            versions.index(up_to) + 1 + _ELEMENTS_AFTER_FOCUS
            if up_to in versions
            else len(versions)
        )
        elements = [*first, *(columns.values[version] for version in versions[:end])]
        shown = [describe_value(element) for element in elements[-_ELEMENTS_SHOWN:]]
        if len(elements) > _ELEMENTS_SHOWN:
            shown.insert(0, "...")
        if end < len(versions):
            shown.append("...")
        return f"[{' '.join(shown)}]"

    def describe_initial(self, key: int) -> str:
        """Describe what a key held before all transactions: ``nil``, ``0``, ``[]``."""
        value = self._columns.initial[key]
        return "[]" if self._is_list_append and value is None else describe_value(value)

    def lacks_initial(self, micro_op: int) -> bool:
        """Return whether the read ``micro_op`` saw a list without the initial elements."""
        # ``TxnColumns`` stores such a list as one element.
        version = self.last_seen(micro_op)
        return (
            self._is_list_append
            and version != INITIAL_STATE
            and isinstance(self._columns.values[version], tuple)
        )

    def length(self, micro_op: int) -> int:
        """Return the length of the list that a read saw; for a register 1, or 0 for nil."""
        return int(self._columns.seen_offset[micro_op + 1] - self._columns.seen_offset[micro_op])

    def last_seen(self, micro_op: int) -> int:
        """Return the version that read ``micro_op`` saw; for a list, that of its last element.

        Return ``INITIAL_STATE`` if the read saw nil or an empty list.
        """
        start, end = self._columns.seen_offset[micro_op], self._columns.seen_offset[micro_op + 1]
        return int(self._columns.seen[end - 1]) if end > start else INITIAL_STATE

    def versions_read(self, micro_op: int) -> list[int]:
        """Return the versions that the read ``micro_op`` saw."""
        columns = self._columns
        return [
            int(v)
            for v in columns.seen[columns.seen_offset[micro_op] : columns.seen_offset[micro_op + 1]]
        ]

    def writes(self, row: int, key: int) -> list[int]:
        """Return the versions of ``key`` that a transaction wrote, in order."""
        columns = self._columns
        return [
            int(columns.argument[micro_op])
            for micro_op in self.micro_ops(row)
            if columns.f[micro_op] != READ and columns.key[micro_op] == key
        ]

    def describe_write(self, row: int, key: int) -> str:
        """Describe the last write of a transaction to ``key``: ``wrote 4``, ``appended 4``."""
        verb = "appended" if self._is_list_append else "wrote"
        return f"{verb} {self.value(self.writes(row, key)[-1])}"

    def describe_own_prior_ops(self, micro_op: int) -> str:
        """Describe what the same transaction had done to the key of a read before that read.

        Example: ``read x -> [1] and then appended 2``.
        """
        columns = self._columns
        phrases = list[str]()
        key = int(columns.key[micro_op])
        row = int(self._inferred.writes.txn_of[micro_op])
        for before in range(micro_op - 1, int(columns.offset[row]) - 1, -1):
            if columns.key[before] != key:
                continue
            if columns.f[before] == READ:
                phrases.insert(0, f"read {self.key(key)} -> {self.describe_read(before)}")
                break
            verb = "appended" if self._is_list_append else "written"
            phrases.insert(0, f"{verb} {self.value(int(columns.argument[before]))}")
            if not self._is_list_append:
                break
        return " and then ".join(phrases)

    def misses_own_write(self, micro_op: int) -> bool:
        """Return whether a read lacks what its transaction had written to the key."""
        columns = self._columns
        before = slice(int(columns.offset[self._inferred.writes.txn_of[micro_op]]), micro_op)
        is_own = (columns.f[before] != READ) & (columns.key[before] == columns.key[micro_op])
        own = columns.argument[before][is_own].tolist()
        expected = own if self._is_list_append else own[-1:]
        return not Counter(expected) <= Counter(self.versions_read(micro_op))

    def external_reads(self, row: int, key: int) -> list[int]:
        """Return the micro-operations in which a transaction read ``key`` before writing it."""
        columns, external = self._columns, self._inferred.external
        return [
            micro_op
            for micro_op in self.micro_ops(row)
            if external[micro_op] and columns.key[micro_op] == key
        ]

    def all_reads(self, row: int, key: int) -> list[int]:
        """Return all reads of ``key`` in one transaction, even those that follow its own writes."""
        columns = self._columns
        return [
            micro_op
            for micro_op in self.micro_ops(row)
            if columns.f[micro_op] == READ and columns.key[micro_op] == key
        ]

    def dependency(self, edge: CycleEdge, names: Sequence[str]) -> str:
        """Explain one edge of a cycle in a sentence: ``T1 must precede T2: ...``.

        ``names`` has the labels for the earlier and the later transaction.
        """
        one, other = names
        prefix = f"{one} must precede {other}: "
        if edge.kind in (WW, WW_INFERRED):
            return prefix + self._describe_ww(edge, one, other)
        if edge.kind == WR:
            return prefix + self._describe_wr(edge, one, other)
        if edge.kind == RW:
            return prefix + "".join(self.describe_rw(edge, one, other))
        if edge.kind == PROCESS:
            return f"{prefix}process {self._columns.process[edge.src]} executed {one}, then {other}"

        ended, began = self._columns.completed[edge.src], self._columns.invoked[edge.dst]
        last = int(self._columns.index[edge.dst])
        clock = formatter_for_times((Nanos(int(ended)), Nanos(int(began))), last)
        return (
            f"{prefix}{one} ended at {clock(Nanos(int(ended)))}, "
            f"before {other} began at {clock(Nanos(int(began)))}"
        )

    def is_self_evident(self, edge: CycleEdge) -> bool:
        """Return whether the two transactions of an edge show it without the help of others."""
        if self._columns.outcome[edge.src] != OK and edge.kind != WR:
            return False  # Only another transaction's read shows that this one committed.
        if edge.kind in (WW, WW_INFERRED):
            earlier_versions = self.writes(edge.src, edge.key)
        elif edge.kind == RW and not self._is_list_append:
            earlier_versions = list(map(self.last_seen, self.external_reads(edge.src, edge.key)))
        else:
            return True
        # The later writer has read the earlier version, or that is the initial one.
        return any(
            version == INITIAL_STATE
            or self._version_written_over(edge.dst, edge.key, version) is not None
            for version in earlier_versions
        )

    def _describe_ww(self, edge: CycleEdge, one: str, other: str) -> str:
        if self._is_list_append:
            return self._describe_append_order(edge, one, other)
        key = self.key(edge.key)
        later = self.writes(edge.dst, edge.key)
        earlier = self.writes(edge.src, edge.key)
        for version in reversed(earlier):
            if (successor := self._version_written_over(edge.dst, edge.key, version)) is not None:
                old, new = self.value(version), self.value(successor)
                return (
                    f"{other} read {key} -> {old}, which {one} wrote, and overwrote it with {new}"
                )
        old, new = self.value(earlier[-1]), self.value(later[-1])
        reason = self._why_later(later[-1])
        return f"{one} wrote {old} to {key}, and {other} overwrote it with {new}{reason}"

    def ordered_appends(self, edge: CycleEdge) -> list[tuple[int, int]]:
        """Return the pairs of appends that a read shows in the order of a ww edge; else []."""
        if not self._is_list_append or edge.kind not in (WW, WW_INFERRED) or edge.src == edge.dst:
            return []
        position = self._inferred.position
        pairs = product(self.writes(edge.src, edge.key), self.writes(edge.dst, edge.key))
        return [(a, b) for a, b in pairs if 0 <= position[a] < position[b]]

    def shows_append_order(self, edge: CycleEdge) -> bool:
        """Return whether ``edge`` is a ww edge whose order a read of the list shows."""
        return bool(self.ordered_appends(edge))

    def _describe_append_order(self, edge: CycleEdge, one: str, other: str) -> str:
        """Name two appends that show the order of a ww edge.

        The appends of two transactions may be interleaved, so not every pair of them shows it.
        """
        key, position = self.key(edge.key), self._inferred.position
        later = self.writes(edge.dst, edge.key)
        seen = [v for v in self.writes(edge.src, edge.key) if position[v] >= 0]
        if pairs := self.ordered_appends(edge):
            first, second = min(pairs, key=lambda pair: position[pair[1]] - position[pair[0]])
            return (
                f"{other} appended {self.value(second)} to {key} after {one} appended "
                f"{self.value(first)}, as {self._describe_longest_read(edge.key, second)} shows"
            )
        unseen = next(v for v in later if position[v] < 0)
        return (
            f"a read saw the {self.value(seen[-1])} that {one} appended to {key}, but no read saw"
            f" the {self.value(unseen)} that {other} appended, so that append came later"
        )

    def _why_later(self, version: int) -> str:
        """Explain why ``version`` comes after another, although its writer did not read that."""
        if (reader := self._inferred.final_reader.get(version)) is None:
            return _ASSUMED
        return f", as the final read in op {self._columns.index[reader]} shows"

    def _describe_wr(self, edge: CycleEdge, one: str, other: str) -> str:
        written = self.writes(edge.src, edge.key)
        for micro_op in self.all_reads(edge.dst, edge.key):
            version = self._last_foreign_version(micro_op, edge.dst, edge.key)
            if version is None or version not in written:
                continue

            read = f"{other} read {self.key(edge.key)} -> {self.describe_read(micro_op)}"
            if not self._is_list_append:
                return f"{read}, which {one} wrote"
            is_last = version == self.last_seen(micro_op)
            element = "last element" if is_last else self.value(version)
            return f"{read}, whose {element} was appended by {one}"
        raise AssertionError(f"no read justifies the wr edge {edge}")

    def _last_foreign_version(self, micro_op: int, row: int, key: int) -> int | None:
        """Return the last version that a read of ``row`` saw, not counting its own appends."""
        own_appends = self.writes(row, key) if self._is_list_append else ()
        newest_first = reversed(self.versions_read(micro_op))
        return next((version for version in newest_first if version not in own_appends), None)

    def describe_rw(self, edge: CycleEdge, one: str, other: str) -> MissedWritePhrases:
        """Say which write the read of an rw edge missed, and how that is known.

        ``one`` is the name to use for the reader, ``other`` that for the writer.
        """
        if self._is_list_append:
            return self._describe_list_rw(edge, one, other)
        return self._describe_register_rw(edge, one, other)

    def _describe_list_rw(self, edge: CycleEdge, one: str, other: str) -> MissedWritePhrases:
        position = self._inferred.position
        appended = self.writes(edge.dst, edge.key)
        unseen = [version for version in appended if position[version] < 0]
        for micro_op in self.external_reads(edge.src, edge.key):
            last = self.last_seen(micro_op)
            last_position = -1 if last == INITIAL_STATE else int(position[last])
            missed = [version for version in appended if position[version] > last_position]
            read = f"{one} read {self.key(edge.key)} -> {self.describe_read(micro_op)}"
            if missed:
                what = f"{read}, without the {self.value(missed[0])} that {other} appended"
                longest = self._describe_longest_read(edge.key, missed[0])
                return MissedWritePhrases(what, f", as {longest} shows")
            if unseen:
                what = f"{read}, without the {self.value(unseen[0])} that {other} appended"
                return MissedWritePhrases(what, " (no read ever saw it)")
        raise AssertionError(f"no read justifies the rw edge {edge}")

    def _describe_register_rw(self, edge: CycleEdge, one: str, other: str) -> MissedWritePhrases:
        written = self.writes(edge.dst, edge.key)
        where = self._where_read(edge.src, edge.key)
        fallback = None
        for micro_op in self.external_reads(edge.src, edge.key):
            version = self.last_seen(micro_op)
            if version in written:
                continue
            read = f"{one} read {self.key(edge.key)} -> {self.describe_read(micro_op)}{where}"
            what = f"{read}, not the {self.value(written[-1])} that {other} wrote"
            if version == INITIAL_STATE:
                return MissedWritePhrases(what, "")
            if self._version_written_over(edge.dst, edge.key, version) is not None:
                return MissedWritePhrases(what, f" after also reading {self.value(version)}")
            # Another read of the same transaction may show the order without any assumption.
            if fallback is None:
                fallback = MissedWritePhrases(what, f" later{self._why_later(written[-1])}")
        assert fallback is not None, f"no read justifies the rw edge {edge}"
        return fallback

    def _describe_longest_read(self, key: int, version: int) -> str:
        micro_op = int(self._inferred.longest_read[key])
        op = self._columns.index[self._inferred.writes.txn_of[micro_op]]
        return f"the read of {self.key(key)} -> {self.describe_read(micro_op, version)} in op {op}"

    def _version_written_over(self, row: int, key: int, version: int) -> int | None:
        """Return what a transaction wrote last to ``key`` after it had read ``version`` there."""
        columns = self._columns
        has_read, written = False, None
        for micro_op in self.micro_ops(row):
            if columns.key[micro_op] != key:
                continue
            if columns.f[micro_op] == READ:
                if self.last_seen(micro_op) == version:
                    has_read = True
            elif has_read:
                written = int(columns.argument[micro_op])
        return written

    def legend(
        self, rows: Iterable[int], keys: Collection[int] | None = None, focus: Container[int] = ()
    ) -> Iterator[str]:
        """Yield a line for each transaction: ``T1 = op 17, process 3: append x 3``.

        ``keys`` and ``focus`` say what to show of long transactions and lists; see
        ``describe_txn``.
        """
        for number, row in enumerate(rows, start=1):
            yield f"T{number} = {self.label(row, keys, focus)}"

    def describe_cycle(self, edges: Sequence[CycleEdge]) -> Iterator[str]:
        """Yield a line for each transaction of a cycle, then one for each dependency."""
        yield from self.legend((edge.src for edge in edges), {edge.key for edge in edges})
        name = {edge.src: f"T{number}" for number, edge in enumerate(edges, start=1)}
        for edge in edges[:-1]:
            yield self.dependency(edge, (name[edge.src], name[edge.dst]))
        yield f"But {self.dependency(edges[-1], (name[edges[-1].src], name[edges[-1].dst]))}"


def describe_scan(scan: Scan) -> str:
    """Describe a scan: ``scan k1 k5``, ``scan all keys where mod 2 1``."""
    is_whole = not scan.key and scan.end is None
    text = "scan all keys" if is_whole else describe_call(Scan(scan.key, scan.end))
    return " ".join((text, "where", *map(str, scan.where))) if scan.where else text
