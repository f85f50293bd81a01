"""A write that is in every log, and that the answering node has applied, is not called lost."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import pytest

from hearsay.analysis.diagnosis.diagnosis import add_diagnoses
from hearsay.built_in_cluster.diagnosis.wrong_answers import TraceDiagnoser
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.cluster.trace import Answered, Applied, NodeEvent, SnapshotInstalled
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.store.verdict_file import describe_verdict

LOSS = Anomaly("lasting-loss", "Lost write on x", evidence=(0, 1), severity=Severity.LOSS)
CALLED_LOST = "1 of 1 acknowledged writes lost. Lost write on x"
WRITE_AND_READ = "0: write x 2 [0, 10]\n1: read x -> nil [40, 50]"


def applied(at: int, index: int = 1, term: int = 1) -> Applied:
    return Applied(at=at, index=index, term=term, digest=0, result_digest=0)


def snapshot(at: int) -> SnapshotInstalled:
    return SnapshotInstalled(at=at, index=5, term=1, log_digest=0, image_digest=0)


def headline(
    at_n1: Sequence[NodeEvent],
    at_n2: Sequence[NodeEvent] = (applied(9),),
    ops: str = WRITE_AND_READ,
    anomaly: Anomaly = LOSS,
) -> str:
    """Return the headline, if n0 has acknowledged the first operation, and n1 answered the rest."""
    history = History.of(replace_fields(op, node="n1") for op in parse_history(ops))
    at_n0: list[NodeEvent] = [applied(8), Answered(at=9, index=1, term=1, client="p0", sequence=1)]
    traces = {"n0": at_n0, "n1": at_n1, "n2": at_n2}
    diagnoser = TraceDiagnoser(history, traces, {("p0", 1): 0}, {})
    verdict = Invalid((anomaly,), loss="1 of 1 acknowledged writes lost")
    return describe_verdict(add_diagnoses(verdict, diagnoser.diagnose))


def test_the_headline_says_what_was_observed() -> None:
    assert headline([applied(15), snapshot(60)]) == (
        "Missing write on x: process 0's write of 2 is in the log of every node, but process 1's"
        " read of nil does not show it"
    )
    assert "is in the logs of n0 and n1, but" in headline([applied(15)], at_n2=[])


@pytest.mark.parametrize(
    "at_n1",
    [
        pytest.param([], id="it never got the entry"),
        pytest.param([applied(45)], id="it applied the entry during the read"),
        pytest.param([applied(15), snapshot(20)], id="a snapshot may have lost the write"),
        pytest.param([applied(15, term=2)], id="another entry took its place"),
    ],
)
def test_a_write_that_the_node_may_lack_is_still_lost(at_n1: list[NodeEvent]) -> None:
    assert headline(at_n1) == CALLED_LOST


def test_only_the_missing_step_of_a_transaction_is_named() -> None:
    ops = "0: txn { append x 6; append y 7 } [0, 10]\n1: txn { read x } -> [] [40, 50]"
    assert headline([applied(15)], ops=ops).startswith(
        "Missing write on x: process 0's append of 6"
    )


def test_an_element_that_nobody_got_must_have_stayed_on_all_nodes() -> None:
    ops, anomaly = "0: enqueue x 6 [0, 10]", replace(LOSS, evidence=(0,))
    assert headline([applied(15)], ops=ops, anomaly=anomaly).endswith("but no answer shows it")
    assert headline([applied(15), snapshot(60)], ops=ops, anomaly=anomaly) == CALLED_LOST


@pytest.mark.parametrize(
    ("later", "is_missing"),
    [
        ("read x -> 9", True),
        ("read x -> 12", False),
        ("increment x 5 -> 14", True),
        ("increment x 5 -> 17", False),
    ],
)
def test_an_increment_is_missing_only_from_a_lower_sum(*, later: str, is_missing: bool) -> None:
    ops = f"0: increment x 2 -> 11 [0, 10]\n1: {later} [40, 50]"
    impossible = replace(LOSS, severity=Severity.WRONG_ANSWER)
    assert headline([applied(15)], ops=ops, anomaly=impossible).startswith("Missing") == is_missing
