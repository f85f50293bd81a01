"""Turn the anomalies found among transactions into explanations that name the operations.

Transactions are numbered by their *row* in ``TxnColumns``, the history as arrays. A *version* is a
number for one value of one key, or ``INITIAL_STATE``.  An edge from A to B says that A must precede
B: B overwrote A's write (ww), B read it (wr), or A missed B's write (rw).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice, pairwise
from types import MappingProxyType
from typing import Final

import numpy as np

from hearsay.checker.transactions.common_jit import (
    ABORTED,
    FUTURE,
    GARBAGE,
    INCOMPATIBLE,
    INITIAL_STATE,
    INTERMEDIATE,
    INTERNAL,
    MISORDERED,
    NO_KEY,
    PROCESS,
    REALTIME,
    RW,
    WR,
)
from hearsay.checker.transactions.consistency_models import implied_by, ruled_out_by, weakest_of
from hearsay.checker.transactions.cycles.classes import EDGE_NAMES, CycleEdge
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, Cycle
from hearsay.checker.transactions.describer import OTHER_READS, TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.scans import known_rows_missed
from hearsay.checker.verdicts.verdict import Anomaly, Dependency
from hearsay.histories.calls.call import Ok, Scan, answered_steps, rows_of
from hearsay.histories.columns.txn_columns import FAILED, READ, TxnColumns
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.text.formatting import join_names
from hearsay.histories.text.notation import describe_key, describe_value

_ADYA: Final = "Adya 1999"
_ELLE: Final = "Kingsbury & Alvaro 2020"
_CERONE: Final = "Cerone, Bernardi & Gotsman 2015"
_BERENSON: Final = "Berenson et al. 1995"
_BISWAS: Final = "Biswas & Enea 2019"
_PAPADIMITRIOU: Final = "Papadimitriou 1979"
_TERRY: Final = "Terry et al. 1994"

CITATIONS: Final[Mapping[str, str]] = MappingProxyType(
    {
        "garbage-read": _ELLE,
        "duplicate-elements": _ELLE,
        "cyclic-versions": _ELLE,
        "misordered-appends": _ELLE,
        "dirty-update": _ELLE,
        "incompatible-order": _ELLE,
        "future-read": _ELLE,
        "internal": _CERONE,
        "PMP": "Bailis et al. 2013, predicate-many-preceders",
        "fractured-read": "Bailis et al. 2014",
        "observed-transaction-vanishes": "Bailis et al. 2013",
        "write-conflict": _CERONE,
        "causal-violation": _CERONE,
        "prefix-violation": _CERONE,
        "long-fork": "Sovran et al. 2011",
        "no-atomic-order": _BISWAS,
        "no-causal-order": _BISWAS,
        "no-atomic-order-process": _BISWAS,
        "no-causal-order-process": _BISWAS,
        "missed-past-process": "Bouajjani et al. 2017",
        "no-snapshot-order": _CERONE,
        "no-snapshot-order-process": _CERONE,
        "no-snapshot-order-realtime": _CERONE,
        "no-serial-order": _PAPADIMITRIOU,
        "no-serial-order-process": _PAPADIMITRIOU,
        "no-serial-order-realtime": _PAPADIMITRIOU,
        "lost-update": f"{_BERENSON}, P4",
        "write-skew": f"{_BERENSON}, A5B; {_ADYA}, G2-item",
        "monotonic-reads-violation": _TERRY,
        "monotonic-writes-violation": _TERRY,
        "read-your-writes-violation": _TERRY,
        "writes-follow-reads-violation": _TERRY,
    }
)
"""The source that defines each anomaly; Adya (1999) defines those that are not listed."""

_TITLES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "G0": "transactions overwrote each other in a cycle",
        "G1c": "transactions saw or overwrote each other's writes in a cycle",
        "G-single": "a transaction missed a write that must precede it",
        "G-cursor": "an update of one key was lost",
        "G-nonadjacent": "transactions saw writes in orders that contradict each other",
        "G2-item": "no serial order explains these transactions, as each must precede the next",
        "write-skew": "write skew: each of two transactions missed what the other wrote",
        "fractured-read": "a reader saw only some of a transaction's writes",
        "observed-transaction-vanishes": "a reader saw a transaction, but later missed its writes",
        "write-conflict": "two transactions wrote the same key, but one missed the other's write",
        "causal-violation": "a transaction missed a write, but saw another that depends on it",
        "prefix-violation": "no order of transactions lets each reader see a prefix of that order",
        "long-fork": "long fork: two writes were seen in opposite orders",
        "G-update": "no serial order explains the transactions that write",
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """An anomaly whose transactions are given as rows of ``TxnColumns``, not as operations.

    Attributes:
        kind: A key of ``hearsay.checker.transactions.consistency_models.RULES_OUT``.
        txns: The rows of the transactions that show the anomaly.
        description: The explanation, in one sentence.
        headline: A summary that names processes instead of using the labels T1, T2 and so on.
        details: Further lines.
        edges: The edges of the cycle, if the anomaly is a cycle. ``details`` then ends with one
            line of explanation for each edge.
        alternatives: If two writes fit in neither order, the cycle that each order would create.
        elements: The printed elements of a list that are missing or differ.
        is_example: True if values were written twice, and the finding assumes which of those
            writes each read saw. Any other assumption leads to an anomaly as well.
        given: A phrase for what the proof needs besides ``txns``, such as the reads of other
            transactions; empty if ``txns`` prove the anomaly by themselves.
    """

    kind: str
    txns: tuple[int, ...]
    description: str
    details: tuple[str, ...] = ()
    edges: tuple[CycleEdge, ...] = ()
    alternatives: tuple[tuple[CycleEdge, ...], ...] = ()
    headline: str = ""
    elements: tuple[str, ...] = ()
    is_example: bool = False
    given: str = ""

    def anomaly(
        self, inferred: Inferred, kinds: Sequence[str], models: Iterable[str], proven: Iterable[str]
    ) -> Anomaly:
        """Convert this finding to an ``Anomaly``, whose last detail names the violated models.

        ``kinds`` has the names of all anomalies that the same evidence shows, and ``models`` has
        the consistency models that the user asked for.  Only the models in ``proven`` are named,
        since an example may violate more than the history does.
        """
        given = self.given
        if self.is_example:
            given = given or "the other writes of the same values"
        return Anomaly(
            kind=self.kind,
            source=CITATIONS.get(self.kind.removesuffix("-predicate"), _ADYA),
            evidence=tuple(sorted({int(inferred.columns.index[row]) for row in self.txns})),
            explanation=self.description,
            details=(*self.details, self._describe_violation(kinds, models, proven)),
            cycle=tuple(map(partial(dependency_of, inferred.columns), self.edges, self._reasons)),
            elements=self.elements,
            headline=self.headline,
            given=given,
            has_legend=bool(self.txns and self.details),
        )

    @property
    def _reasons(self) -> tuple[str, ...]:
        """Return the last lines of ``details``, which explain one edge each."""
        return self.details[-len(self.edges) :] if self.edges else ()

    def _describe_violation(
        self, kinds: Sequence[str], models: Iterable[str], proven: Iterable[str]
    ) -> str:
        weakest = weakest_of(frozenset(ruled_out_by(kinds)).intersection(proven))
        stronger = [
            model
            for model in models
            if model not in weakest and not implied_by(model).isdisjoint(weakest)
        ]

        text = f"This violates {describe_violated_levels(weakest)}"
        if stronger:
            text += f", such as {join_names(stronger)}"
        if len(kinds) > 1:
            text += f"; it also counts as {join_names(kinds[1:])}"
        if self.is_example:
            text += "; this proof assumes which write each read saw, but any other choice fails too"
        return text


def dependency_of(columns: TxnColumns, edge: CycleEdge, reason: str = "") -> Dependency:
    """Return an edge between two rows of ``columns`` as an edge between operations."""
    return Dependency(
        earlier=int(columns.index[edge.src]),
        later=int(columns.index[edge.dst]),
        kind=EDGE_NAMES[edge.kind],
        key="" if edge.key == NO_KEY else describe_key(columns.keys[edge.key]),
        why=reason,
    )


def describe_violated_levels(weakest: Sequence[str]) -> str:
    """Name the violated isolation levels, as in ``repeatable-read and all stronger levels``."""
    return join_names([*weakest, "all stronger levels"])


def title_of(anomaly: str) -> str:
    """Say in a phrase what happens in a cycle of this kind."""
    return _TITLES[anomaly.removesuffix("-realtime").removesuffix("-process")]


def cycle_finding(cycle: Cycle, describer: TxnDescriber) -> Finding:
    """Describe a cycle as a finding."""
    return Finding(
        kind=cycle.name,
        txns=tuple(edge.src for edge in cycle.edges),
        description=_describe_cycle(cycle, describer, lambda row: f"T{_txn_number(cycle, row)}"),
        details=tuple(describer.describe_cycle(cycle.edges)),
        edges=cycle.edges,
        headline=_headline(cycle, describer),
        given="" if all(map(describer.is_self_evident, cycle.edges)) else OTHER_READS,
    )


def _txn_number(cycle: Cycle, row: int) -> int:
    return [edge.src for edge in cycle.edges].index(row) + 1


def _describe_cycle(cycle: Cycle, describer: TxnDescriber, name: Callable[[int], str]) -> str:
    """Describe a cycle in one sentence.

    If the cycle's last edge is its only rw edge, say which read missed which write.
    """
    if _ends_with_its_only_rw(cycle):
        first, *_, missed = cycle.edges
        reader, writer = name(missed.src), name(missed.dst)
        what = describer.describe_rw(missed, reader, "it" if reader == writer else writer).what
        if len(cycle.edges) == 2 and first.kind == WR:
            return f"{what}, although it saw what {writer} wrote to {describer.key(first.key)}"
        if reader == writer and all(edge.kind in (PROCESS, REALTIME) for edge in cycle.edges[:-1]):
            return f"{what} in an earlier transaction"
        return f"{what}, although {_why_writer_precedes(cycle, describer)}"

    title = title_of(cycle.name)
    if cycle.name.endswith("-process"):
        title += ", given the order within each process"
    if cycle.name.endswith("-realtime"):
        title += ", given their real-time order"
    return title


def _ends_with_its_only_rw(cycle: Cycle) -> bool:
    return [edge.kind for edge in cycle.edges].count(RW) == 1 and cycle.edges[-1].kind == RW


def _why_writer_precedes(cycle: Cycle, describer: TxnDescriber) -> str:
    """Say why the write that the last edge of a cycle misses must precede the read."""
    first = cycle.edges[0]
    if all(edge.kind == REALTIME for edge in cycle.edges[:-1]):
        return "the writer had finished before the reader began"
    if all(edge.kind == PROCESS for edge in cycle.edges[:-1]):
        return "the same process had made that write before"
    if len(cycle.edges) == 2:
        return f"the reader's own write to {describer.key(first.key)} follows the writer's"
    return "other dependencies put the writer before the reader"


def _headline(cycle: Cycle, describer: TxnDescriber) -> str:
    """Say what happened in a cycle, with the processes and keys concerned."""
    missed = cycle.edges[-1]
    if cycle.name == "G-cursor" and len(cycle.edges) == 2:
        key = describer.key(missed.key)
        written = describer.writes(missed.dst, missed.key)[-1]
        reads = describer.external_reads(missed.src, missed.key)
        lacking_it = (read for read in reads if written not in describer.versions_read(read))
        seen = describer.describe_read(next(lacking_it, reads[0]))
        return (
            f"Lost update on {key}: {describer.processes(missed.src)} read {seen} and wrote {key}, "
            f"on top of a write of {describer.processes(missed.dst)} that it had not seen"
        )

    description = _describe_cycle(cycle, describer, describer.processes)
    if _ends_with_its_only_rw(cycle):
        return description
    keys = dict.fromkeys(describer.key(edge.key) for edge in cycle.edges if edge.key != NO_KEY)
    where = f" on {join_names(tuple(keys))}" if keys else ""
    return f"{description} ({describer.processes(*(edge.src for edge in cycle.edges))}{where})"


def find_vanishing_txns(
    inferred: Inferred,
    describer: TxnDescriber,
    rows: Iterable[int],
    known: Iterable[Finding],
    *,
    is_list_append: bool,
) -> Iterator[Finding]:
    """Yield a finding for each transaction that saw a writer's effects and then lost sight of them.

    For example, T1 writes x and y; T2 reads T1's x, and then an older y. Only the transactions in
    ``rows``, those on dependency cycles, are examined. ``known`` has the earlier findings; if a
    fractured read among them shows the same thing, its evidence is reused.
    """
    columns = inferred.columns
    cyclic = dict.fromkeys(rows)
    fractured_by_wr_edge_and_missed_key = {}
    for finding in known:
        if finding.kind == "fractured-read":
            *_, saw, missed = finding.edges
            fractured_by_wr_edge_and_missed_key[saw, missed.key] = finding

    for row in cyclic:
        observed: dict[int, int] = {}  # Maps each writer seen so far to the key that showed it.
        for micro_op in describer.micro_ops(row):
            if columns.f[micro_op] != READ:
                continue
            key = int(columns.key[micro_op])
            vanished = []
            if inferred.external[micro_op]:  # The transaction has not written this key yet.
                vanished = [
                    writer
                    for writer in observed
                    if _misses_write(inferred, describer, micro_op, writer, is_list_append)
                ]
            if vanished:
                wr_edge = CycleEdge(src=vanished[0], dst=row, kind=WR, key=observed[vanished[0]])
                fractured = fractured_by_wr_edge_and_missed_key.get((wr_edge, key))
                yield _vanishing_finding(wr_edge, key, fractured, describer)
                break

            # The read shows the last writer other than its own transaction.
            newest_first = reversed(describer.versions_read(micro_op))
            writers = (_only_writer(inferred, version) for version in newest_first)
            source = next((writer for writer in writers if writer != row), None)
            if source is not None and source in cyclic:
                observed.setdefault(source, key)


def _vanishing_finding(
    wr_edge: CycleEdge, missed_key: int, fractured_read: Finding | None, describer: TxnDescriber
) -> Finding:
    """Describe a reader that saw a writer by ``wr_edge``, and then missed it at ``missed_key``."""
    kind = "observed-transaction-vanishes"
    pair = wr_edge.src, wr_edge.dst
    shown = fractured_read or Finding(
        kind=kind,
        txns=pair,
        description="",
        details=tuple(describer.legend(pair)),
        given=OTHER_READS,
    )
    one, other = describer.key(wr_edge.key), describer.key(missed_key)
    return replace(
        shown,
        kind=kind,
        description=f"{_TITLES[kind]}: T{len(shown.txns)} read {one}, then {other}",
        headline=f"{describer.processes(wr_edge.dst)} saw a transaction when it read {one}, "
        f"but missed it when it then read {other}",
    )


def _only_writer(inferred: Inferred, version: int) -> int | None:
    """Return the row of the writer of ``version``, unless it has none or several."""
    writes = inferred.writes
    if version == INITIAL_STATE or writes.repeated[version] or writes.writer[version] < 0:
        return None
    return int(writes.txn_of[writes.writer[version]])


def _misses_write(
    inferred: Inferred, describer: TxnDescriber, micro_op: int, writer: int, is_list_append: bool
) -> bool:
    """Return whether a read certainly saw its key as it was before ``writer`` wrote it."""
    key = int(inferred.columns.key[micro_op])
    seen = describer.last_seen(micro_op)
    written = describer.writes(writer, key)
    if not written or (seen != INITIAL_STATE and inferred.writes.repeated[seen]):
        return False
    if is_list_append or seen == INITIAL_STATE:
        return written[-1] not in describer.versions_read(micro_op)
    return _was_overwritten_by(inferred, describer, seen, writer, key)


def _was_overwritten_by(
    inferred: Inferred, describer: TxnDescriber, version: int, writer: int, key: int
) -> bool:
    """Return whether a chain of reads shows that ``writer`` wrote a register after ``version``.

    For example, T3 read T2's x and wrote x, and T2 read T1's x and wrote x.  So a read of T1's x
    misses T3.
    """
    visited = {_only_writer(inferred, version)}
    txn: int | None = writer
    while txn is not None and txn not in visited:
        visited.add(txn)
        reads = describer.external_reads(txn, key)
        if not reads:
            return False
        replaced = describer.last_seen(reads[-1])
        if replaced == version:
            return True
        txn = _only_writer(inferred, replaced)
    return False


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
            row = _only_writer(self._inferred, later)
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
            version = next(v for position, v in enumerate(seen) if v in seen[:position])
            if inferred.writes.repeated[version]:
                continue
            shown.add(key)

            # ``Ambiguity.resolve`` gives each write of a value a version of its own.
            value = self._describer.value(version)
            equal_versions = {other for other in seen if self._describer.value(other) == value}
            problem = "twice, although it was written only once"
            if len(equal_versions) > 1:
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


def wrong_rows(history: History, describer: TxnDescriber) -> Iterator[Finding]:
    """Yield a finding for each row that a scan must not return, whatever the store holds."""
    for txn, op in enumerate(history.ops):
        for step, answer in answered_steps(op.call, op.outcome):
            if type(step) is not Scan:
                continue
            rows = rows_of(answer)
            counts = Counter(key for key, _ in rows)
            for key, value in rows:
                if counts[key] > 1:
                    problem = "and found that key once more"
                elif not step.covers(key) or step.selects(value) is False:
                    problem = "which does not match the scan"
                else:
                    continue
                action = f"scanned and found {describe_key(key)} -> {describe_value(value)}"
                yield _scan_finding("wrong-row", txn, f"{action}, {problem}", describer)
                break


def missed_matches(history: History, describer: TxnDescriber) -> Iterator[Finding]:
    """Yield a finding for each row that a predicate misses, although its transaction knew it.

    That is no phantom.  A scan without a predicate has read nil there, which other checks report.
    """
    for txn, op in enumerate(history.ops):
        if type(op.outcome) is not Ok:
            continue
        for position, step in enumerate(steps_of(op.call)):
            if type(step) is not Scan or not step.where:
                continue
            for key, value in known_rows_missed(op, position).items():
                problem = (
                    f"scanned and did not find {describe_key(key)}, although the same transaction"
                    f" had read or written the matching value {describe_value(value)} there"
                )
                yield _scan_finding("internal", txn, problem, describer)


def _scan_finding(kind: str, txn: int, problem: str, describer: TxnDescriber) -> Finding:
    return Finding(
        kind=kind,
        txns=(txn,),
        description=f"T1 {problem}",
        details=tuple(describer.legend((txn,))),
        headline=f"{describer.processes(txn)} {problem}",
    )
