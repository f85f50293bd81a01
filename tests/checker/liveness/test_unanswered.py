"""Required availability counts failed and unanswered calls alike, and names them."""

from __future__ import annotations

import pytest

import hearsay


def checked(availability: str, *ends: str) -> hearsay.Result:
    steps = [
        {"process": process, "type": kind, "f": "write", "key": "k", "value": process}
        for process, end in enumerate(("ok",) * 6 + ends)
        for kind in ("invoke", end)
    ]
    steps += [
        {"process": 0, "type": kind, "f": "read", "key": "k", "value": value}
        for kind, value in (("invoke", None), ("ok", 5))
    ]
    return hearsay.check(steps, workload="register", options={"availability": availability})


@pytest.mark.parametrize("end", ["fail", "info"])
def test_one_call_without_success_breaks_total_availability(end: str) -> None:
    (anomaly,) = checked("total", end).anomalies
    assert (anomaly.kind, anomaly.evidence) == ("unavailable", (6,))
    assert "1 of 8 calls did not succeed" in anomaly.explanation


def test_availability_that_is_just_reached_is_valid() -> None:
    assert checked("total")
    assert checked("0.875", "fail")
    assert checked("0.876", "fail").anomalies
