"""What the steps of a partial trace make certain of a node's log."""

from __future__ import annotations

import pytest

from hearsay.checker.raft.ledger import KnownEntry
from hearsay.checker.raft.partial_traces.known_log import KnownLog
from hearsay.checker.raft.polls.streaks import PollWitness

HERE = PollWitness("n0", 0, "")
TWO = "append 1 1, append 2 1"


def log_after(steps: str) -> KnownLog:
    """Call the methods that ``steps`` names; an entry has an index, and perhaps a term."""
    log = KnownLog(is_recorded=True)
    for name, *words in map(str.split, steps.split(",")):
        if name in ("restart", "truncate"):
            getattr(log, name)(*map(int, words))
        else:
            term = int(words[1]) if words[1:] else None
            getattr(log, name)(KnownEntry(int(words[0]), term, None, HERE))
    return log


@pytest.mark.parametrize(
    ("steps", "entries", "end"),
    [
        ("restart", "", "unknown"),
        (TWO, "1/1 2/1", "at 2"),
        (f"{TWO}, append 1 1", "1/1 2/1", "at 2"),
        (f"{TWO}, append 1 2", "1/2", "at 1"),
        (f"{TWO}, truncate 2", "1/1", "at 1"),
        # A restart may cut off the end, or undo a truncation.
        (f"{TWO}, restart", "1/1 2/1", "up to 2"),
        (f"{TWO}, truncate 2, restart", "1/1", "up to 2"),
        (f"{TWO}, append 2 2", "1/1 2/2", "at 2"),
        (f"{TWO}, append 2 2, restart", "1/1", "up to 2"),
        (f"{TWO}, append 2 2, append 3 2, restart, append 2 2", "1/1 2/2", "up to 3"),
        # The node says with which entry it has restarted.
        (f"{TWO}, restart, recover 2 1", "1/1 2/1", "at 2"),
        (f"{TWO}, restart, recover 1 1, append 2 1", "1/1 2/1", "at 2"),
        (f"{TWO}, restart, recover 2 2", "2/2", "at 2"),
        (f"{TWO}, restart, recover 5 1", "5/1", "at 5"),
        ("recover 5, restart", "", "up to 5"),
        ("recover 0 0, restart", "", "up to 0"),
        # A snapshot keeps the log only if that certainly has its last entry.
        (f"{TWO}, install 1 1", "1/1 2/1", "at 2"),
        (f"{TWO}, install 2 2", "2/2", "at 2"),
        ("append 1 1, append 2, install 2", "", "up to 2"),
        (f"{TWO}, restart, install 1 1", "1/1 2/1", "up to 2"),
        (f"{TWO}, restart, install 2 1", "1/1 2/1", "at 2"),
        (f"{TWO}, install 5, restart", "", "up to 5"),
        ("install 5 1", "5/1", "up to 5"),
        # A commit may show that a snapshot has changed the log without an event.
        (f"{TWO}, reconcile_with 1 1, reconcile_with 1", "1/1 2/1", "at 2"),
        ("append 1 1, append 2, reconcile_with 2 2", "1/1 2/None", "at 2"),
        (f"{TWO}, reconcile_with 2 2", "2/2", "at 2"),
        (f"{TWO}, reconcile_with 5 1, restart", "1/1 2/1", "up to 5"),
    ],
)
def test_the_certain_entries_and_the_end_of_a_log(steps: str, entries: str, end: str) -> None:
    log = log_after(steps)
    certain = filter(None, map(log.get, range(9)))
    assert " ".join(f"{entry.index}/{entry.term}" for entry in certain) == entries

    last = log.upper_bound(HERE)
    assert log.certain_last() in (None, last)
    how = "at" if log.certain_last() else "up to"
    assert (f"{how} {last.index}" if last else "unknown") == end


def test_a_commit_yields_each_entry_once_and_none_before_a_gap() -> None:
    log = log_after(f"{TWO}, append 3 1, append 4 1, append 5 1, append 7 1, append 8 1")
    yielded = [
        [entry.index for entry in log.take_newly_committed(index)] for index in (1, 1, 4, 6, 8, 5)
    ]
    assert yielded == [[1], [], [2, 3, 4], [], [7, 8], []]
