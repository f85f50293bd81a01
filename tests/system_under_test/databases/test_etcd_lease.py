"""Leases that end early or late are reported, but not those that a slow or new leader prolongs."""

from __future__ import annotations

from typing import Any

import pytest

from hearsay import check
from hearsay.system_under_test.databases.etcd_lease import Leases


def grant(at: float, lease: int) -> dict[str, Any]:
    return {"f": "grant", "lease": lease, "start": at, "end": at + 0.01}


def listing(at: float, *alive: int, term: int = 1) -> dict[str, Any]:
    return {"f": "list-leases", "result": (term, *alive), "start": at, "end": at + 0.01}


@pytest.mark.parametrize(
    ("later", "kinds"),
    [
        ([listing(2.5)], set()),
        ([listing(1)], {"short-lease"}),
        ([grant(4, 1), listing(7, 0)], {"overdue-lease"}),
        ([grant(4, 1), listing(60, 0, 1)], set()),  # The node was paused.
        ([grant(1, 1), listing(60, 0)], set()),  # It then ends the two in any order.
        ([grant(4, 1), listing(7, 0, term=2)], set()),
    ],
)
def test_leases_end_in_time(later: list[dict[str, Any]], kinds: set[str]) -> None:
    verdict = check([grant(0, 0), listing(0.1, 0), *later], workload=Leases)
    assert {anomaly.kind for anomaly in verdict.anomalies} == kinds
