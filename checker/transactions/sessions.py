"""Find broken session guarantees (Terry et al. 1994); a session is a process.

For each process and list, the check tracks how much of the list the process has read, and where its
own appends landed. Later reads of that process must reach at least as far as both, and its later
appends must land beyond both.

Every violation also shows up as a cycle in the dependency graph, so transactions that lie on no
cycle can be skipped.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from hearsay.checker.transactions.anomalies import Finding
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.words import Words
from hearsay.histories.txn_columns import OK

_NOBODY = -1


@dataclass(slots=True)
class _Session:
    """One process's progress in one list: how far it has read, and where it last appended.

    ``read`` is the length of the longest list that the process read, and ``written`` the highest
    position of an element that it appended. ``read_by`` and ``written_by`` are the transactions
    that did so.
    """

    read: int = 0
    read_by: int = _NOBODY
    written: int = -1
    written_by: int = _NOBODY


def broken_guarantees(inferred: Inferred, words: Words, rows: Iterable[int]) -> Iterator[Finding]:
    """Yield the first violation of each session guarantee by each process on each key.

    Args:
        inferred: A history of lists.
        words: The helper that describes transactions in text.
        rows: The transactions to examine, in ascending order.

    Cost: linear in the micro-operations of ``rows``.
    """
    columns = inferred.columns
    sessions: dict[tuple[int, int], _Session] = {}
    reported: set[tuple[str, int, int]] = set()
    for row in rows:
        process = int(columns.session[row])
        keys = dict.fromkeys(int(columns.key[m]) for m in words.micro_of(row))
        for key in keys:
            if inferred.unordered[key]:
                continue
            session = sessions.setdefault((process, key), _Session())
            if process != columns.process[row]:
                session = replace(session)  # Later transactions need not follow this one.
            for guarantee, before, what in _violations(inferred, words, row, key, session):
                if (guarantee, process, key) not in reported:
                    reported.add((guarantee, process, key))
                    yield Finding(
                        kind=f"{guarantee}-violation",
                        txns=(before, row),
                        sentence=f"process {process} executed T1 and then T2, {what}",
                        details=tuple(words.named((before, row))),
                    )


def _violations(
    inferred: Inferred, words: Words, row: int, key: int, session: _Session
) -> Iterator[tuple[str, int, str]]:
    """Yield the guarantees that transaction ``row`` breaks on ``key``, and update ``session``.

    Each item is (the guarantee, the earlier transaction involved, a phrase on what is wrong).
    """
    name = words.key(key)
    reads = words.every_read(row, key) if inferred.columns.outcome[row] == OK else []
    lengths = [words.length(m) for m in reads]
    once = [version for version in words.writes(row, key) if not inferred.writes.repeated[version]]
    # An append that nobody saw comes after all others.
    last = len(inferred.position)
    places = [place if place >= 0 else last for place in inferred.position[once].tolist()]
    for length in lengths:
        if length < session.read:
            what = f"which read a shorter list from {name} than T1 did"
            yield "monotonic-reads", session.read_by, what
        if length <= session.written:
            what = f"which did not see what T1 had appended to {name}"
            yield "read-your-writes", session.written_by, what
    for place in places:
        if place < session.written:
            what = f"whose append to {name} comes before that of T1"
            yield "monotonic-writes", session.written_by, what
        if place < session.read:
            what = f"whose append to {name} did not land after everything that T1 had read"
            yield "writes-follow-reads", session.read_by, what
    if lengths and max(lengths) > session.read:
        session.read, session.read_by = max(lengths), row
    if places and max(places) > session.written:
        session.written, session.written_by = max(places), row
