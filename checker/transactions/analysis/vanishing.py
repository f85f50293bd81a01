"""Find readers that saw a transaction, and then missed one of its writes."""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from dataclasses import replace

from hearsay.checker.transactions.anomalies import Finding, title_of
from hearsay.checker.transactions.common_jit import (
    INITIAL_STATE,
    WR,
)
from hearsay.checker.transactions.cycles.classes import CycleEdge
from hearsay.checker.transactions.describer import OTHER_READS, TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred, only_writer
from hearsay.histories.columns.txn_columns import READ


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
    cyclic = dict.fromkeys(rows)
    fractured_by_wr_edge_and_missed_key = {}
    for finding in known:
        if finding.kind == "fractured-read":
            *_, saw, missed = finding.edges
            fractured_by_wr_edge_and_missed_key[saw, missed.key] = finding

    for row in cyclic:
        if found := _first_vanishing(
            inferred, describer, row, cyclic, is_list_append=is_list_append
        ):
            wr_edge, missed_key = found
            fractured = fractured_by_wr_edge_and_missed_key.get((wr_edge, missed_key))
            yield _vanishing_finding(wr_edge, missed_key, fractured, describer)


def _first_vanishing(
    inferred: Inferred,
    describer: TxnDescriber,
    row: int,
    cyclic: Container[int],
    *,
    is_list_append: bool,
) -> tuple[CycleEdge, int] | None:
    """Return the edge by which ``row`` saw a writer, and the key at which it then missed it."""
    columns = inferred.columns
    key_of_seen_writer: dict[int, int] = {}  # The key whose read showed each writer so far.
    for micro_op in describer.micro_ops(row):
        if columns.f[micro_op] != READ:
            continue
        key = int(columns.key[micro_op])
        if inferred.external[micro_op]:  # The transaction has not written this key yet.
            for writer, seen_key in key_of_seen_writer.items():
                if _misses_write(inferred, describer, micro_op, writer, is_list_append):
                    return CycleEdge(src=writer, dst=row, kind=WR, key=seen_key), key

        source = _last_other_writer(inferred, describer, micro_op, reader=row)
        if source is not None and source in cyclic:
            key_of_seen_writer.setdefault(source, key)
    return None


def _last_other_writer(
    inferred: Inferred, describer: TxnDescriber, micro_op: int, *, reader: int
) -> int | None:
    """Return the last transaction other than ``reader`` that a read shows, if that is known."""
    newest_first = reversed(describer.versions_read(micro_op))
    writers = (only_writer(inferred, version) for version in newest_first)
    return next((writer for writer in writers if writer != reader), None)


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
        description=f"{title_of(kind)}: T{len(shown.txns)} read {one}, then {other}",
        headline=f"{describer.processes(wr_edge.dst)} saw a transaction when it read {one}, "
        f"but missed it when it then read {other}",
    )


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
    visited = {only_writer(inferred, version)}
    txn: int | None = writer
    while txn is not None and txn not in visited:
        visited.add(txn)
        reads = describer.external_reads(txn, key)
        if not reads:
            return False
        replaced = describer.last_seen(reads[-1])
        if replaced == version:
            return True
        txn = only_writer(inferred, replaced)
    return False
