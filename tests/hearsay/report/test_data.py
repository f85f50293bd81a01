from __future__ import annotations

import pytest

import hearsay
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import failing_keys


@pytest.mark.parametrize("store", ["", "bank"])
def test_the_failing_keys_of_a_cycle_are_those_on_its_edges(store: str) -> None:
    history = parse_history(
        f"0: txn {store} {{ read z; read x; append y 1 }} -> [] | [] [0, 5]\n"
        f"1: txn {store} {{ read z; read y; append x 1 }} -> [] | [] [1, 6]\n"
        f"2: txn {store} {{ read x; read y }} -> [1] | [1] [7, 8]"
    )
    anomaly = hearsay.check(history, workload="list-append").anomalies[0]
    assert anomaly.cycle
    assert failing_keys(anomaly, history) == ["x", "y"]
