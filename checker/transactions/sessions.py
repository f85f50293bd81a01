"""Find broken session guarantees (Terry et al. 1994); a session is a process.

For each process and list, the check tracks how much of the list the process has read, and where its
own appends landed. Later reads of that process must reach at least as far as both, and its later
appends must land beyond both. A register shows less: only that a process went back to a value that
is known to be older than one that it had read or written.

Almost every violation also shows up as a cycle in the dependency graph, so most transactions that
lie on no cycle can be skipped.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

import numpy as np

from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.common_jit import INITIAL_STATE, INTERMEDIATE
from hearsay.checker.transactions.describer import OTHER_READS, TxnDescriber
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.histories.columns.txn_columns import OK

_NO_TXN = -1
_READ_GUARANTEES = ("monotonic-reads", "read-your-writes")


class _Violation(NamedTuple):
    """A broken ``guarantee``, the earlier transaction involved, and a phrase on what is wrong."""

    guarantee: str
    earlier_row: int
    description: str


@dataclass(slots=True)
class _ListSession:
    """One process's progress in one list: how far it has read, and where it last appended.

    ``read_by`` and ``written_by`` are the transactions that got so far.  Positions count from 0, so
    a read shows an append only if its length exceeds that position.
    """

    longest_read_length: int = 0
    read_by: int = _NO_TXN
    last_append_position: int = -1
    written_by: int = _NO_TXN


@dataclass(slots=True)
class _RegisterSession:
    """The versions of one register that a process has left behind by reading, and by writing.

    Each maps to the transaction that read or wrote a later version.

    For example, T1 reads x -> 2, whose writer had read x -> 1.  Then ``older_than_read`` maps the
    version of 1 and ``INITIAL_STATE`` to T1, and a later read of either violates monotonic reads.
    """

    older_than_read: dict[int, int] = field(default_factory=dict)
    older_than_written: dict[int, int] = field(default_factory=dict)


def session_violations(
    inferred: Inferred, describer: TxnDescriber, rows: Iterable[int], *, is_list_append: bool
) -> Iterator[Finding]:
    """Yield the first violation of each session guarantee by each process on each key.

    Args:
        inferred: The history.
        describer: The helper that describes transactions in text.
        rows: The transactions that lie on cycles.
        is_list_append: True if reads return lists.

    Cost: linear in the micro-operations of the transactions that are examined.
    """
    columns = inferred.columns
    list_sessions = defaultdict[tuple[int, int], _ListSession](_ListSession)
    register_sessions = defaultdict[tuple[int, int], _RegisterSession](_RegisterSession)
    reported: set[tuple[str, int, int]] = set()
    for row in sorted({*rows, *_sessions_with_intermediate_reads(inferred)}):
        process = int(columns.session[row])
        keys = dict.fromkeys(int(columns.key[m]) for m in describer.micro_ops(row))
        for key in keys:
            if inferred.unordered[key]:
                continue
            violations = (
                _list_violations(inferred, describer, row, key, list_sessions[process, key])
                if is_list_append
                else _register_violations(
                    inferred, describer, row, key, register_sessions[process, key]
                )
            )
            for guarantee, earlier_row, description in violations:
                if (guarantee, process, key) not in reported:
                    reported.add((guarantee, process, key))
                    # A list shows by itself what it lacks, but not where an append has landed.
                    is_self_evident = is_list_append and guarantee in _READ_GUARANTEES
                    yield Finding(
                        kind=f"{guarantee}-violation",
                        txns=(earlier_row, row),
                        description=f"process {process} executed T1 and then T2, {description}",
                        details=tuple(describer.legend((earlier_row, row))),
                        given="" if is_self_evident else OTHER_READS,
                    )


def _sessions_with_intermediate_reads(inferred: Inferred) -> list[int]:
    """Return the committed transactions of each session that saw a transaction half done.

    Suppose that a transaction appends 1 and 2, and that its process then reads [1]. The read
    follows that transaction, and precedes no other, so this violation lies on no cycle.
    """
    session = inferred.columns.session
    readers = inferred.writes.txn_of[np.flatnonzero(inferred.problem_flags & INTERMEDIATE)]
    if not len(readers):
        return []  # This only saves time.
    is_examined = np.isin(session, session[readers]) & (inferred.committed == 1)
    rows: list[int] = np.flatnonzero(is_examined).tolist()
    return rows


def _list_violations(
    inferred: Inferred, describer: TxnDescriber, row: int, key: int, session: _ListSession
) -> Iterator[_Violation]:
    """Yield the guarantees that transaction ``row`` breaks on ``key``, and update ``session``."""
    name = describer.key(key)
    reads = describer.all_reads(row, key) if inferred.columns.outcome[row] == OK else []
    lengths = [describer.length(m) for m in reads]
    unique = [
        version for version in describer.writes(row, key) if not inferred.writes.repeated[version]
    ]
    # An append that nobody saw comes after all others.
    after_all = len(inferred.position)
    positions = [
        position if position >= 0 else after_all for position in inferred.position[unique].tolist()
    ]

    for length in lengths:
        if length < session.longest_read_length:
            description = f"which read a shorter list from {name} than T1 did"
            yield _Violation("monotonic-reads", session.read_by, description)
        if length <= session.last_append_position:
            description = f"which did not see what T1 had appended to {name}"
            yield _Violation("read-your-writes", session.written_by, description)
    for position in positions:
        if position < session.last_append_position:
            description = f"whose append to {name} comes before that of T1"
            yield _Violation("monotonic-writes", session.written_by, description)
        if position < session.longest_read_length:
            description = f"whose append to {name} did not land after everything that T1 had read"
            yield _Violation("writes-follow-reads", session.read_by, description)

    if lengths and max(lengths) > session.longest_read_length:
        session.longest_read_length = max(lengths)
        session.read_by = row
    # An append of unknown outcome may take effect after later calls of its process.
    if (
        positions
        and max(positions) > session.last_append_position
        and inferred.columns.outcome[row] == OK
    ):
        session.last_append_position = max(positions)
        session.written_by = row


def _register_violations(
    inferred: Inferred, describer: TxnDescriber, row: int, key: int, session: _RegisterSession
) -> Iterator[_Violation]:
    """Yield the same as ``_list_violations`` for a register, and update ``session``."""
    seen = [describer.last_seen(m) for m in describer.external_reads(row, key)]
    description = f"which read an older value of {describer.key(key)} than T1"
    for version in seen:
        if version in session.older_than_read:
            yield _Violation(
                "monotonic-reads", session.older_than_read[version], f"{description} did"
            )
        if version in session.older_than_written:
            yield _Violation(
                "read-your-writes",
                session.older_than_written[version],
                f"{description} had written",
            )

    for version in seen:
        _record_older_versions(inferred, describer, version, session.older_than_read, row)
    written = describer.writes(row, key)
    if written and inferred.columns.outcome[row] == OK:
        _record_older_versions(inferred, describer, written[-1], session.older_than_written, row)


def _record_older_versions(
    inferred: Inferred, describer: TxnDescriber, version: int, older: dict[int, int], row: int
) -> None:
    """Enter in ``older`` each version of a register that certainly came before ``version``.

    Those are the initial state, the earlier writes of its writer, the version that its writer had
    read, and so on.
    """
    writer = _committed_writer(inferred, version)
    if writer is None:
        return
    key = int(inferred.columns.version_key[version])
    older.setdefault(INITIAL_STATE, row)

    while True:
        for overwritten in describer.writes(writer, key)[:-1]:
            if not inferred.writes.repeated[overwritten]:
                older.setdefault(overwritten, row)

        reads = describer.external_reads(writer, key)
        version = describer.last_seen(reads[-1]) if reads else INITIAL_STATE
        if version in older:
            return  # The rest is recorded already.
        earlier_writer = _committed_writer(inferred, version)
        if earlier_writer is None or earlier_writer == writer:
            return  # No other committed transaction is known to have written it.
        older[version] = row
        writer = earlier_writer


def _committed_writer(inferred: Inferred, version: int) -> int | None:
    """Return the committed transaction that alone can have left ``version`` in its key, if any."""
    if version == INITIAL_STATE:
        return None
    writes = inferred.writes
    step = int(writes.writer[version])
    if step < 0 or writes.repeated[version] or not writes.final[step]:
        return None
    txn = int(writes.txn_of[step])
    return txn if inferred.committed[txn] else None
