"""The checker of watches: each guarantee is broken in a minimal history, and kept in another."""

from __future__ import annotations

import pytest

from hearsay.checker.by_workload.watch import WatchChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.text.notation_parser import parse_history

WRITTEN = """
    0: txn { send x 1 } -> 4                      [0, 1]
    0: txn { send x 2; send x 3 } -> 7 | 7        [2, 3]
    0: txn { send x 4 } -> 9                      [4, 5]"""

WRONG = {
    "ordered": (
        WRITTEN + "\n1: txn { poll x 0 } -> [4, 1, 9, 4, 7, 2, 7, 3] [6, 7]",
        "misordered-events",
        "process 1 had reached revision 9 of x, but then saw event 2 of revision 7",
    ),
    "ordered, after the revision that was asked for": (
        WRITTEN + "\n1: txn { poll x 8 } -> [7, 2, 7, 3, 9, 4] [6, 7]",
        "misordered-events",
        "process 1 had reached revision 8 of x, but then saw event 2 of revision 7",
    ),
    "ordered in time": (
        """
        0: txn { send x 1 } -> 9                  [0, 1]
        1: txn { send x 2 } -> 4                  [2, 3]
        2: txn { poll x 0 } -> [4, 2, 9, 1]       [4, 5]""",
        "misordered-events",
        "event 2 (revision 4) was written to x after event 1 (revision 9)",
    ),
    "unique": (
        WRITTEN + "\n1: txn { poll x 0 } -> [4, 1, 4, 1] [6, 7]",
        "duplicate-event",
        "process 1 had reached revision 4 of x, and saw event 1 of revision 4 twice",
    ),
    "unique, whatever its revision": (
        WRITTEN + "\n1: txn { poll x 0 } -> [4, 1, 5, 1] [6, 7]",
        "duplicate-event",
        "event 1 appears in x at revisions 4 and 5, more often than it was written",
    ),
    "complete": (
        WRITTEN + "\n1: txn { poll x 0 } -> [4, 1, 9, 4] [6, 7]",
        "missed-event",
        "process 1 watched x from revision 0 to 9 without seeing event 2 of revision 7, although "
        "process 0 wrote that event",
    ),
    "complete, if another watch shows what was written": (
        """
        0: txn { send x 1 }: unknown (lost)       [0, ?]
        1: txn { send x 2 } -> 5                  [0, 1]
        2: txn { poll x 0 } -> [4, 1, 5, 2]       [2, 3]
        3: txn { poll x 0 } -> [5, 2]             [2, 3]""",
        "missed-event",
        "process 3 watched x from revision 0 to 5 without seeing event 1 of revision 4, although "
        "process 2 saw that event",
    ),
    "resumable": (
        WRITTEN
        + """
        1: txn { poll x 0 } -> [4, 1]             [6, 7]
        1: txn { poll x 5 } -> [9, 4]             [8, 9]""",
        "missed-event",
        "process 1 watched x from revision 5 to 9 without seeing event 2 of revision 7, although "
        "process 0 wrote that event",
    ),
    "atomic": (
        WRITTEN + "\n1: txn { poll x 0 } -> [4, 1, 7, 2] [6, 7]",
        "torn-transaction",
        "process 1 watched x from revision 0 to 7 without seeing event 3 of revision 7, although "
        "it saw event 2 of the same transaction",
    ),
    "atomic, if each event has a revision of its own": (
        """
        0: txn { send x 1; send x 2 } -> 0 | 1    [0, 1]
        1: txn { poll x 0 } -> [0, 1]             [2, 3]""",
        "torn-transaction",
        "process 1 watched x from revision 0 to 0 without seeing event 2 of revision 1, although "
        "it saw event 1 of the same transaction",
    ),
    "nothing from the future": (
        """
        1: txn { poll x 0 } -> [4, 1]             [0, 1]
        0: txn { send x 1 } -> 4                  [2, 3]""",
        "future-event",
        "process 1 saw event 1 in x before process 0 wrote it",
    ),
    "nothing that nobody wrote": (
        "0: txn { poll x 0 } -> [4, 1]            [0, 1]",
        "unwritten-event",
        "process 0 saw event 1 in x, but nobody wrote it",
    ),
    "nothing that was refused": (
        """
        0: txn { send x 1 }: failed (no leader)   [0, 1]
        1: txn { poll x 0 } -> [4, 1]             [2, 3]""",
        "unwritten-event",
        "process 1 saw event 1 in x, although its write by process 0 had failed",
    ),
}
"""Maps each guarantee to (a history that breaks it, the anomaly's kind, the anomaly's text)."""

RIGHT = {
    "ordered and complete": WRITTEN + "\n1: txn { poll x 0 } -> [4, 1, 7, 2, 7, 3, 9, 4] [6, 7]",
    "late": WRITTEN + "\n1: txn { poll x 0 } -> [4, 1] [6, 7]",
    "resumed": WRITTEN
    + """
        1: txn { poll x 0 } -> [4, 1]             [6, 7]
        1: txn { poll x 5 } -> [7, 3, 7, 2]       [8, 9]
        1: txn { poll x 8 } -> [9, 4]             [10, 11]
        1: txn { poll x 10 } -> []                [12, 13]""",
    "begun anywhere": WRITTEN + "\n1: txn { poll x } -> [9, 4] [6, 7]",
    "a log for each key": WRITTEN
    + """
        0: txn { send y 1 } -> 5                  [6, 7]
        1: txn { poll x 0 } -> [4, 1, 7, 2, 7, 3] [8, 9]""",
    "writes at the same time": """
        0: txn { send x 1 } -> 9                  [0, 3]
        1: txn { send x 2 } -> 4                  [1, 2]
        2: txn { poll x 0 } -> [4, 2, 9, 1]       [1, 5]""",
    "written twice": """
        0: txn { send x 1 } -> 4                  [0, 1]
        0: txn { send x 1 } -> 5                  [2, 3]
        1: txn { poll x 0 } -> [4, 1, 5, 1]       [4, 5]""",
    "of unknown outcome": """
        0: txn { send x 1; send x 2 }: unknown () [0, ?]
        1: txn { poll x 0 } -> [4, 1, 4, 2]       [2, 3]""",
}


def checked(text: str) -> Verdict:
    return WatchChecker().check(parse_history(text), Budget())


@pytest.mark.parametrize("guarantee", WRONG)
def test_a_broken_guarantee_is_found_and_explained(guarantee: str) -> None:
    history, kind, message = WRONG[guarantee]
    verdict = checked(history)
    assert isinstance(verdict, Invalid)
    assert [(found.kind, found.explanation) for found in verdict.anomalies] == [(kind, message)]
    assert kind_named(kind).rule


@pytest.mark.parametrize("what", RIGHT)
def test_permitted_watch_behaviour_is_no_anomaly(what: str) -> None:
    assert isinstance(checked(RIGHT[what]), Valid)


def test_events_that_nobody_watches_are_not_valid() -> None:
    assert isinstance(checked(WRITTEN), Inconclusive)
    assert isinstance(checked(WRITTEN + "\n1: txn { poll x 0 } -> [] [6, 7]"), Inconclusive)
