"""Find broken session guarantees (Terry et al. 1994); a session is a process.

For each process and list, the check tracks how much of the list the process has read, and where its
own appends landed. Later reads of that process must reach at least as far as both, and its later
appends must land beyond both. A register shows less: only that a process went back to a value that
is known to be older than one that it had read or written.

Every violation also shows up as a cycle in the dependency graph, so transactions that lie on no
cycle can be skipped.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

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


@dataclass(slots=True)
class _Passed:
    """The versions of one register that a process has left behind by reading, and by writing.

    Each maps to the transaction that read or wrote a later version. The initial state is -1.
    """

    read: dict[int, int] = field(default_factory=dict)
    written: dict[int, int] = field(default_factory=dict)


def broken_guarantees(
    inferred: Inferred, words: Words, rows: Iterable[int], *, lists: bool
) -> Iterator[Finding]:
    """Yield the first violation of each session guarantee by each process on each key.

    Args:
        inferred: The history.
        words: The helper that describes transactions in text.
        rows: The transactions to examine, in ascending order.
        lists: True if reads return lists.

    Cost: linear in the micro-operations of ``rows``.
    """
    columns = inferred.columns
    sessions = defaultdict[tuple[int, int], _Session](_Session)
    passed = defaultdict[tuple[int, int], _Passed](_Passed)
    reported: set[tuple[str, int, int]] = set()
    for row in rows:
        process = int(columns.session[row])
        keys = dict.fromkeys(int(columns.key[m]) for m in words.micro_of(row))
        for key in keys:
            if inferred.unordered[key]:
                continue
            violations = (
                _of_list(inferred, words, row, key, sessions[process, key])
                if lists
                else _of_register(inferred, words, row, key, passed[process, key])
            )
            for guarantee, before, what in violations:
                if (guarantee, process, key) not in reported:
                    reported.add((guarantee, process, key))
                    yield Finding(
                        kind=f"{guarantee}-violation",
                        txns=(before, row),
                        sentence=f"process {process} executed T1 and then T2, {what}",
                        details=tuple(words.name_transactions((before, row))),
                    )


def _of_list(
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
        session.read = max(lengths)
        session.read_by = row
    # An append of unknown outcome may take effect after later calls of its process.
    if places and max(places) > session.written and inferred.columns.outcome[row] == OK:
        session.written = max(places)
        session.written_by = row


def _of_register(
    inferred: Inferred, words: Words, row: int, key: int, passed: _Passed
) -> Iterator[tuple[str, int, str]]:
    """Yield the same as ``_of_list`` for a register, and update ``passed``."""
    seen = [words.last_seen(m) for m in words.reads(row, key)]
    what = f"which read an older value of {words.key(key)} than T1"
    for version in seen:
        if version in passed.read:
            yield "monotonic-reads", passed.read[version], f"{what} did"
        if version in passed.written:
            yield "read-your-writes", passed.written[version], f"{what} had written"
    written = words.writes(row, key)[-1:] if inferred.columns.outcome[row] == OK else []
    for versions, older in ((seen, passed.read), (written, passed.written)):
        for version in versions:
            _leave_behind(inferred, words, version, older, row)


def _leave_behind(
    inferred: Inferred, words: Words, version: int, older: dict[int, int], row: int
) -> None:
    """Enter in ``older`` each version of a register that certainly came before ``version``.

    Those are the initial state, the version that its writer had read, and so on.
    """
    key = int(inferred.columns.version_key[version]) if version >= 0 else -1
    while (writer := _installer(inferred, version)) >= 0:
        older.setdefault(-1, row)
        reads = words.reads(writer, key)
        version = words.last_seen(reads[-1]) if reads else -1
        if version in older or _installer(inferred, version) in (-1, writer):
            return
        older[version] = row


def _installer(inferred: Inferred, version: int) -> int:
    """Return the committed transaction that alone can have left ``version`` in its key, or -1."""
    writes = inferred.writes
    m = int(writes.writer[version]) if version >= 0 else -1
    if m < 0 or writes.repeated[version] or not writes.final[m]:
        return -1
    return int(writes.txn_of[m]) if inferred.committed[writes.txn_of[m]] else -1
