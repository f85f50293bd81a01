"""A broken invariant of logs is shown as two logs, with their first difference marked."""

from __future__ import annotations

from functools import partial

import pytest

from hearsay.checker.raft.invariants import check_invariants
from hearsay.checker.raft.partial_traces.partial_traces import record_partial_traces
from hearsay.checker.verdicts.log_diff import ExcerptEntry, LogDiff, LogExcerpt
from hearsay.checker.verdicts.proofs import TwoLogs
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.cluster.partial_trace import PartialEvent
from hearsay.histories.history import History
from hearsay.report.html.page import render
from hearsay.report.log_diff import log_diff_lines, log_diff_rows
from hearsay.report.text import explanation_lines, failure_lines
from tests.checker.raft.scripts import cluster, found, healthy, run_check
from tests.hearsay.report.synthetic import report_of


def _marked(anomaly: Anomaly) -> tuple[str, str, str]:
    assert anomaly.logs is not None
    (row,) = (row for row in log_diff_rows(anomaly.logs) if row.is_marked)
    return row.index, str(row.left), str(row.right)


def test_logs_that_do_not_match_are_shown_where_they_part_and_where_they_meet_again() -> None:
    n0, n1, n2 = cluster()
    for node, second in ((n0, 1), (n1, 2)):
        for term in (1, *[second] * 5, 3):
            node.append(term, 7)
    anomaly = found(run_check(n0, n1, n2), "log matching")
    assert anomaly.logs is not None
    table = log_diff_lines(anomaly.logs)
    assert table == [
        "index  n0        | n1",
        "    1  term 1  7 | term 1  7  same",
        "    2  term 1  7 | term 2  7  <- first difference",
        "    3  term 1  7 | term 2  7  different",
        "    4  term 1  7 | term 2  7  different",
        "  ...            |",
        "    7  term 3  7 | term 3  7  same",
    ]
    verdicts: dict[str, Verdict] = {"raft": Invalid((anomaly,))}
    history = History(())
    assert f"    {table[2]}" in explanation_lines(verdicts, history)
    assert f"    {table[2]}" in failure_lines(verdicts, history, "")
    assert '<tr class="marked"><th scope="row">2</th>' in render(report_of(history, verdicts))


def test_a_lost_entry_is_shown_as_absent() -> None:
    n0, n1, n2 = healthy()
    n1.truncate(3)
    index, _, after = _marked(found(run_check(n0, n1, n2), "committed entries are never truncated"))
    assert (index, after) == ("3", "no entry")


def test_a_leader_without_a_committed_entry_is_shown_beside_it() -> None:
    n0, n1, n2 = healthy()
    n0.append(1, 71)
    n0.commit_to(4, leads=True)
    n2.lead(2, n1)
    anomaly = found(run_check(n0, n1, n2), "leader completeness")
    assert _marked(anomaly) == ("4", "term 1  71", "no entry")


def test_different_applied_entries_are_shown_side_by_side() -> None:
    n0, n1, n2 = cluster()
    for node, digest in ((n0, 5), (n2, 6)):
        node.append(1, digest)
        node.commit_to(1)
        node.apply()
    anomaly = found(run_check(n0, n1, n2), "state-machine safety")
    assert _marked(anomaly) == ("1", "term 1  5", "term 1  6")


@pytest.mark.parametrize("kind", ["log matching", "one committed log", "state-machine safety"])
def test_entries_are_shown_by_their_commands(kind: str) -> None:
    n0, n1, n2 = cluster()
    for node, digest, command in ((n0, 5, "put k1=22"), (n2, 6, "no-op")):
        node.append(1, digest, commands=command)
        node.commit_to(1)
        node.apply()
    anomaly = found(run_check(n0, n1, n2), kind)
    assert _marked(anomaly) == ("1", "term 1  put k1=22", "term 1  no-op")
    page = render(report_of(History(()), {"raft": Invalid((anomaly,))}))
    assert "<code>put k1=22</code>" in page


def test_partial_traces_may_give_commands_too() -> None:
    event = partial(PartialEvent, line=1, type="appended", index=1, term=1)
    traces = {
        "n0": [event(node="n0", digest=5, commands="put x 1")],
        "n1": [event(node="n1", digest=6)],
    }
    verdict = check_invariants([partial(record_partial_traces, traces, damaged=())])
    assert verdict is not None
    assert _marked(found(verdict, "log matching")) == ("1", "term 1  put x 1", "term 1  6")


def test_different_entries_with_equal_commands_are_told_apart_by_their_digests() -> None:
    one, other = (
        LogExcerpt("n", (ExcerptEntry(1, 1, digest, "put k1=22"),)) for digest in ("a7", "b8")
    )
    assert _marked(Anomaly("", "", proof=TwoLogs(logs=LogDiff(one, other, 1)))) == (
        *("1", "term 1  put k1=22 (a7)", "term 1  put k1=22 (b8)"),
    )


def test_digests_that_begin_alike_still_look_different() -> None:
    one, other = (
        LogExcerpt("n", (ExcerptEntry(1, 1, f"set the counter of the first shard to {n}"),))
        for n in (4, 5)
    )
    assert _marked(Anomaly("", "", proof=TwoLogs(logs=LogDiff(one, other, 1)))) == (
        *("1", "term 1  …irst shard to 4", "term 1  …irst shard to 5"),
    )
