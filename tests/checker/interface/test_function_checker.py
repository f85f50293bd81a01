"""Users' functions become checkers."""

from __future__ import annotations

import pytest

from hearsay import Anomaly, Checker, History
from hearsay.base.errors import BadInput
from hearsay.checker.interface.function_checker import as_checkers
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.register import CasRegister
from hearsay.checker.transactions.checker import TransactionChecker


@pytest.mark.parametrize("name", ["stalls", "failover"])
def test_a_function_does_not_take_the_name_of_a_verdict_of_live_runs(name: str) -> None:
    def rule(_: History) -> list[Anomaly]:
        return []

    rule.__name__ = name
    assert [checker.name for checker in as_checkers([rule], existing=())] == [f"{name}-2"]


def declaring(**members: object) -> Checker:
    checker: Checker = type("Rule", (Checker,), {"anomalies": lambda *_: [], **members})()
    return checker


def test_a_class_or_an_empty_name_is_refused() -> None:
    with pytest.raises(BadInput, match=r"is a class; write Rule\(\)"):
        as_checkers([type(declaring())], existing=())  # type: ignore[list-item]
    with pytest.raises(BadInput, match="has name = '', which must be a text"):
        as_checkers([declaring(name="")], existing=())


def test_the_name_of_a_condition_is_free_only_if_there_is_no_other_checker() -> None:
    safe = declaring(name="safe")
    assert as_checkers([safe], existing=()) == [safe]
    with pytest.raises(BadInput, match="which another check has, too"):
        as_checkers([safe], existing=[declaring()])


def test_stock_checkers_need_no_method_anomalies() -> None:
    stock = [LinearizabilityChecker(CasRegister()), TransactionChecker()]
    assert as_checkers(stock, existing=()) == stock
