"""Users' functions become checkers."""

from __future__ import annotations

import pytest

from hearsay import Anomaly, History
from hearsay.checker.interface.function_checker import as_checkers


@pytest.mark.parametrize("name", ["stalls", "failover"])
def test_a_function_does_not_take_the_name_of_a_verdict_of_live_runs(name: str) -> None:
    def rule(_: History) -> list[Anomaly]:
        return []

    rule.__name__ = name
    assert [checker.name for checker in as_checkers([rule], existing=())] == [f"{name}-2"]
