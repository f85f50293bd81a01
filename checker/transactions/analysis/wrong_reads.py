"""Find and describe the anomalies that need no search for cycles, such as aborted reads.

The words *row* and *version* are used as in ``transactions/anomalies.py``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import islice, pairwise

import numpy as np

from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.common_jit import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INCOMPATIBLE,
    INITIAL_STATE,
    INTERMEDIATE,
    INTERNAL,
    MISORDERED,
)
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX
from hearsay.checker.transactions.describer import TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, only_writer
from hearsay.histories.columns.txn_columns import FAILED, READ, TxnColumns


def non_cycle_findings(inferred: Inferred, describer: TxnDescriber) -> Iterator[Finding]:
    """Yield the findings that need no cycle search, such as aborted reads and lost updates."""
    reads = _ReadFindings(inferred, describer)
    yield from reads.for_flag(GARBAGE, reads.explain_garbage)
    yield from reads.for_flag(ABORTED, reads.explain_aborted)
    yield from reads.for_flag(INTERMEDIATE, reads.explain_intermediate)
    yield from reads.for_flag(INTERNAL, reads.explain_internal)
    yield from reads.own_writes_missed()
    yield from reads.for_flag(FUTURE, reads.explain_future)
    yield from reads.for_flag(INCOMPATIBLE, reads.explain_incompatible)
    for finding in reads.for_flag(MISORDERED, reads.explain_out_of_order):
        # It has two names: "incompatible-order", as in Elle, and "misordered-appends", which even
        # read uncommitted forbids, because no dirty read can explain it.
        yield finding
        yield replace(finding, kind="misordered-appends")
    yield from reads.duplicates()
    yield from _dirty_updates(inferred, describer)
    yield from _lost_updates(inferred, describer)
    for key in inferred.cyclic_keys[:EXAMPLES_MAX]:
        yield Finding(
            kind="cyclic-versions",
            txns=(),
            description=(
                f"the values of {describer.key(key)} cannot be ordered:"
                " one of them would precede itself"
            ),
        )


class _ReadFindings:
    """Builds findings about single reads; ``micro_op`` is the index of a micro-operation."""

    def __init__(self, inferred: Inferred, describer: TxnDescriber) -> None:
        self._inferred = inferred
        self._columns = inferred.columns
        self._describer = describer

    def for_flag(self, bit: int, describe: Callable[[int], Finding]) -> Iterator[Finding]:
        """Yield findings for the first few micro-operations that have one kind of problem.

        ``bit`` selects the problem, such as ``GARBAGE``. ``describe`` builds the finding from the
        index of a micro-operation.
        """
        found = np.flatnonzero(self._inferred.problem_flags & bit)
        for micro_op in found[:EXAMPLES_MAX]:
            yield describe(int(micro_op))

    def _row(self, micro_op: int) -> int:
        return int(self._inferred.writes.txn_of[micro_op])

    def _describe_read(self, micro_op: int, up_to: int | None = None) -> str:
        key = self._describer.key(int(self._columns.key[micro_op]))
        return f"read {key} -> {self._describer.describe_read(micro_op, up_to)}"

    def _seen(self, micro_op: int) -> list[int]:
        return self._describer.versions_read(micro_op)

    def _finding(
        self,
        micro_op: int,
        kind: str,
        rows: tuple[int, ...],
        action: str,
        *,
        shown_versions: tuple[int, ...] = (),
        other_action: str = "",
    ) -> Finding:
        """Return a finding about the read ``micro_op``: "T1 <action>, but T2<other_action>".

        T1 is ``rows[0]``, and T2 is ``rows[1]`` if there is one. ``other_action`` begins with its
        own space or comma. ``shown_versions`` must stay visible when a long list is cut.
        """
        description = f"T1 {action}"
        headline = f"{self._describer.processes(rows[0])} {action}"
        if len(rows) > 1:
            description += f", but T2{other_action}"
            headline += f", but {self._describer.processes(rows[1])}{other_action}"
        keys = {int(self._columns.key[micro_op])}
        return Finding(
            kind=kind,
            txns=rows,
            description=description,
            details=tuple(self._describer.legend(rows, keys, shown_versions)),
            headline=headline,
            elements=tuple(map(self._describer.value, shown_versions)),
        )

    def explain_garbage(self, micro_op: int) -> Finding:
        writer = self._inferred.writes.writer
        version = next(v for v in self._seen(micro_op) if writer[v] < 0)
        reason = f"nobody ever wrote {self._describer.value(version)}"
        if self._describer.lacks_initial(micro_op) or self._columns.values[version] is None:
            initial = self._describer.describe_initial(int(self._columns.key[micro_op]))
            reason = f"it began as {initial}, and {reason}"
        action = f"{self._describe_read(micro_op, version)}, but {reason}"
        return self._finding(
            micro_op, "garbage-read", (self._row(micro_op),), action, shown_versions=(version,)
        )

    def explain_aborted(self, micro_op: int) -> Finding:
        writer, outcome = self._inferred.writes.writer, self._columns.outcome
        version, row = next(
            (v, self._row(int(writer[v])))
            for v in self._seen(micro_op)
            if writer[v] >= 0 and outcome[self._row(int(writer[v]))] == FAILED
        )
        return self._finding(
            micro_op,
            "G1a",
            (self._row(micro_op), row),
            self._describe_read(micro_op, version),
            shown_versions=(version,),
            other_action=f", which wrote {self._describer.value(version)}, had failed",
        )

    def explain_intermediate(self, micro_op: int) -> Finding:
        version = self._describer.last_seen(micro_op)
        row = self._row(int(self._inferred.writes.writer[version]))
        final = self._describer.value(
            self._describer.writes(row, int(self._columns.key[micro_op]))[-1]
        )
        return self._finding(
            micro_op,
            "G1b",
            (self._row(micro_op), row),
            self._describe_read(micro_op),
            other_action=f", which wrote {self._describer.value(version)},"
            f" went on to write {final}",
        )

    def explain_internal(self, micro_op: int) -> Finding:
        before = self._describer.describe_own_prior_ops(micro_op)
        return self._finding(
            micro_op,
            "internal",
            (self._row(micro_op),),
            f"{self._describe_read(micro_op)}, although it had {before} in the same transaction",
        )

    def own_writes_missed(self) -> Iterator[Finding]:
        """Yield findings for the first few reads that lack a write of their own transaction."""
        suspects = np.flatnonzero(self._inferred.problem_flags & INTERNAL)
        missed = (
            micro_op for micro_op in suspects.tolist() if self._describer.misses_own_write(micro_op)
        )
        for micro_op in islice(missed, EXAMPLES_MAX):
            yield replace(self.explain_internal(micro_op), kind="read-your-writes-violation")

    def explain_future(self, micro_op: int) -> Finding:
        columns = self._columns
        steps = self._describer.micro_ops(self._row(micro_op))
        later_writes = (step for step in steps if step > micro_op and columns.f[step] != READ)
        written = (int(columns.argument[step]) for step in later_writes)
        version = next(version for version in written if version in self._seen(micro_op))
        return self._finding(
            micro_op,
            "future-read",
            (self._row(micro_op),),
            f"{self._describe_read(micro_op, version)} before it wrote"
            f" {self._describer.value(version)} itself",
        )

    def explain_incompatible(self, micro_op: int) -> Finding:
        other = int(self._inferred.longest_read[self._columns.key[micro_op]])
        pairs = zip(self._seen(micro_op), self._seen(other), strict=False)
        position, one, two = next(
            (number, one, two) for number, (one, two) in enumerate(pairs, start=1) if one != two
        )
        return self._finding(
            micro_op,
            "incompatible-order",
            (self._row(micro_op), self._row(other)),
            self._describe_read(micro_op, one),
            shown_versions=(one, two),
            other_action=f" read {self._describer.describe_read(other, two)}: the two lists"
            f" first differ at position {position}, with {self._describer.value(one)} and"
            f" {self._describer.value(two)}",
        )

    def explain_out_of_order(self, micro_op: int) -> Finding:
        key = int(self._columns.key[micro_op])
        seen = self._seen(micro_op)
        row, earlier, later = self._first_misordered(seen, key)
        one, two = self._describer.value(earlier), self._describer.value(later)
        wrong = "before" if earlier in seen else "without"
        return self._finding(
            micro_op,
            "incompatible-order",
            (row, self._row(micro_op)),
            f"appended {one} to {self._describer.key(key)} and then {two}",
            shown_versions=(earlier, later),
            other_action=f" read {self._describer.describe_read(micro_op, later)}:"
            f" {two} {wrong} {one}",
        )

    def _first_misordered(self, seen: list[int], key: int) -> tuple[int, int, int]:
        """Return a transaction, and two of its appends that the list ``seen`` lacks in order."""
        for at, later in enumerate(seen):
            row = only_writer(self._inferred, later)
            if row is None:
                continue
            for earlier, following in pairwise(self._describer.writes(row, key)):
                if following == later and earlier not in seen[:at]:
                    return row, earlier, later
        raise AssertionError("a read is marked as misordered, but shows all appends in order")

    def duplicates(self) -> Iterator[Finding]:
        """Yield findings for reads whose list has an element twice that was appended only once.

        Such a read always sets ``Inferred.unordered`` for its key, so only those keys are examined.
        """
        inferred, columns = self._inferred, self._columns
        if not inferred.unordered.any():
            return
        suspects = np.flatnonzero(
            (columns.f == READ)
            & (inferred.unordered[columns.key] == 1)
            & (np.diff(columns.seen_offset) > 1)
        )

        shown: set[int] = set()
        for micro_op in map(int, suspects):
            key = int(columns.key[micro_op])
            seen = self._seen(micro_op)
            if key in shown or len(set(seen)) == len(seen):
                continue
            duplicates = (v for position, v in enumerate(seen) if v in seen[:position])
            version = next((v for v in duplicates if not inferred.writes.repeated[v]), None)
            if version is None:
                continue
            shown.add(key)

            # ``Ambiguity.resolve`` gives each write of a value a version of its own.
            value = self._describer.value(version)
            equal_versions = {other for other in seen if self._describer.value(other) == value}
            problem = "twice, although it was written only once"
            if len(equal_versions) > 1 or inferred.writes.writer[version] < 0:
                problem = "more often than it was written"
            yield self._finding(
                micro_op,
                "duplicate-elements",
                (self._row(micro_op),),
                f"{self._describe_read(micro_op)}, which has {value} {problem}",
                shown_versions=(version,),
            )
            if len(shown) == EXAMPLES_MAX:
                return


def _dirty_updates(inferred: Inferred, describer: TxnDescriber) -> Iterator[Finding]:
    for key in np.flatnonzero(inferred.dirty_update >= 0)[:EXAMPLES_MAX]:
        version = int(inferred.dirty_update[key])
        row = int(inferred.writes.txn_of[inferred.writes.writer[version]])
        read = int(inferred.longest_read[key])
        rows = (row, int(inferred.writes.txn_of[read]))
        yield Finding(
            kind="dirty-update",
            txns=rows,
            description=f"T1 failed, but others built on the "
            f"{describer.value(version)} that it had "
            f"appended to {describer.key(int(key))}:"
            f" T2 read {describer.describe_read(read, version)}",
            details=tuple(describer.legend(rows, {int(key)})),
            headline=f"others built on the {describer.value(version)} that"
            f" {describer.processes(row)} appended to {describer.key(int(key))} in a transaction"
            " that failed",
        )


def _lost_updates(inferred: Inferred, describer: TxnDescriber) -> Iterator[Finding]:
    lost, columns = inferred.lost_updates, inferred.columns
    for one, other, slot in lost[:EXAMPLES_MAX]:
        key, version = _key_and_version(columns, int(slot))
        rows = (int(one), int(other))
        name = describer.key(key)
        first, second = (_read_of_version(describer, row, key, version) for row in rows)
        read = describer.describe_read(first)
        if describer.versions_read(first) != describer.versions_read(second):
            read = f"a list that ends in {describer.value(version)}"

        wrote = [describer.describe_write(row, key) for row in rows]
        processes = [describer.processes(row) for row in rows]
        if processes[0] == processes[1]:
            processes[1] = "another transaction of the same process"
        more = f" (one of {len(lost):,} such pairs)" if len(lost) > 1 else ""
        yield Finding(
            kind="lost-update",
            txns=rows,
            description=f"T1 and T2 both read {name} -> {read},"
            f" then T1 {wrote[0]} and T2 {wrote[1]}: "
            f"one of them changed {name} without having seen what the other wrote{more}",
            details=tuple(describer.legend(rows, {key})),
            headline=f"Lost update on {name}: {processes[0]} {wrote[0]} and "
            f"{processes[1]} {wrote[1]}, but both had read {read}",
        )


def _key_and_version(columns: TxnColumns, slot: int) -> tuple[int, int]:
    """Return the key and the version that a *slot* stands for.

    Slots number all versions first, and then the initial state of each key.
    """
    version_count = len(columns.values)
    if slot >= version_count:
        return slot - version_count, INITIAL_STATE
    return int(columns.version_key[slot]), slot


def _read_of_version(describer: TxnDescriber, row: int, key: int, version: int) -> int:
    reads = describer.external_reads(row, key)
    return next(read for read in reads if describer.last_seen(read) == version)
