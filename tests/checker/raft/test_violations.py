"""How violations become anomalies, and which event is blamed for them."""

from __future__ import annotations

import pytest

from hearsay.checker.raft.polls.streaks import PollWitness
from hearsay.checker.raft.violations import Invariant, TraceRef, Violations, Witness
from hearsay.checker.verdicts.verdict import Observations
from hearsay.histories.cluster.trace import Appended, Applied, Committed

OTHER = PollWitness("n9", 9, "disagrees")


def applied(node: str = "n0", line: int = 6, index: int = 7, term: int = 2) -> TraceRef:
    return TraceRef(node, line, Applied(at=1, index=index, term=term, digest=10, result_digest=0))


@pytest.mark.parametrize(
    ("witness", "is_blamed"),
    [
        pytest.param(applied(), True, id="the entry is applied"),
        pytest.param(applied(node="n1"), False, id="on another node"),
        pytest.param(applied(line=4), False, id="before the commit"),
        pytest.param(applied(index=8), False, id="a later entry"),
        pytest.param(applied(term=1), False, id="an entry of another term"),
        pytest.param(TraceRef("n0", 6, Appended(1, 7, 2, 0)), False, id="it is only appended"),
        pytest.param(PollWitness("n0", 1, "led"), False, id="a poll"),
    ],
)
def test_only_the_consequences_of_a_premature_commit_are_blamed_on_it(
    witness: Witness, *, is_blamed: bool
) -> None:
    violations = Violations()
    violations.report(Invariant.STATE_MACHINE_SAFETY, "", witness, OTHER)
    violations.blame_commit(TraceRef("n0", 5, Committed(at=0, index=7, term=2, leader_term=2)))
    (anomaly,) = violations.anomalies()
    assert (anomaly.since, anomaly.at) == ((1, 1) if is_blamed else (1, 9))


def test_an_event_is_shown_with_the_digests_that_it_has() -> None:
    assert str(applied()).endswith(", digest 000000000000000a (line 6 of its trace)")


@pytest.mark.parametrize(
    ("count", "holds"),
    [
        (1, "1 of Raft's 26 invariants holds"),
        (2, "2 of Raft's 26 invariants hold"),
        (26, "all 26 of Raft's invariants hold"),
    ],
)
def test_a_valid_verdict_counts_the_invariants_that_were_checked(count: int, holds: str) -> None:
    violations = Violations()
    violations.checked.update(list(Invariant)[:count])
    assert violations.valid_verdict(Observations(used=1, what="polls"), "").holds == holds
