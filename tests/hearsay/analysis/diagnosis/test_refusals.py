"""What a node logged when it refused its files is added to the verdicts that followed."""

from __future__ import annotations

import pytest

from hearsay.analysis.diagnosis.refusals import with_refusals
from hearsay.base.units import Nanos
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Observations, Valid
from hearsay.histories.cluster.event import Note

REFUSALS = [Note(time=Nanos(time), text=f"n{time} refused", topic="refusal") for time in (1, 2)]


@pytest.mark.parametrize(
    ("at", "diagnosis"), [(0, ""), (1, "n1 refused"), (2, "n2 refused"), (None, "n2 refused")]
)
def test_an_anomaly_names_the_latest_refusal_before_it(at: int | None, diagnosis: str) -> None:
    stall = Anomaly("stall", "", at=at)
    verdict = with_refusals({"check": Invalid((stall,))}, REFUSALS)["check"]
    assert isinstance(verdict, Invalid)
    assert (verdict.anomalies, verdict.diagnosis_of(stall).description) == ((stall,), diagnosis)


def test_an_inconclusive_verdict_names_the_last_refusal_and_a_valid_one_none() -> None:
    valid = Valid(Observations(used=1, what="reads"))
    assert with_refusals({"one": valid, "other": Inconclusive("no answers")}, REFUSALS) == {
        "one": valid,
        "other": Inconclusive("n2 refused. After that: no answers"),
    }
