"""Turn the anomalies found among transactions into explanations that name the operations.

Transactions are numbered by their *row* in ``TxnColumns``, the history as arrays. A *version* is a
number for one value of one key, or ``INITIAL_STATE``.  An edge from A to B says that A must precede
B: B overwrote A's write (ww), B read it (wr), or A missed B's write (rw).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Final

from hearsay.checker.transactions.common_jit import (
    NO_KEY,
    PROCESS,
    REALTIME,
    RW,
    WR,
)
from hearsay.checker.transactions.consistency_models import implied_by, ruled_out_by, weakest_of
from hearsay.checker.transactions.cycles.classes import EDGE_NAMES, CycleEdge
from hearsay.checker.transactions.cycles.find import Cycle
from hearsay.checker.transactions.describer import OTHER_READS, TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.verdicts.proofs import Dependency, Operations, Transactions
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.columns.txn_columns import TxnColumns
from hearsay.histories.text.formatting import join_names
from hearsay.histories.text.notation import describe_key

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
        indices = tuple(sorted({int(inferred.columns.index[row]) for row in self.txns}))
        cycle = tuple(
            dependency_of(inferred.columns, edge, reason)
            for edge, reason in zip(self.edges, self._reasons, strict=True)
        )
        proof: Operations | Transactions = Transactions(indices, cycle, given, self.elements)
        if not (self.txns and self.details):  # No line names the transactions.
            proof = Operations(indices, given=given, elements=self.elements)
        return Anomaly(
            kind=self.kind,
            explanation=self.description,
            headline=self.headline,
            details=(*self.details, self._describe_violation(kinds, models, proven)),
            proof=proof,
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
