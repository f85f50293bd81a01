"""A user's ``Checker`` declares what the stock ones do: its guarantee, its losses, and its lag."""

from __future__ import annotations

import random
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import count

import pytest

import hearsay
from hearsay import Anomaly, BadInput, Call, Checker, History, Ok, Op, UserCodeFailed, Workload
from hearsay.analysis.checks import CHECKS
from hearsay.base.units import SECOND, Nanos
from hearsay.checker.models.counter import Counter
from hearsay.histories.calls.call import StoredCall
from hearsay.histories.op import ProcessId
from tests.hearsay.driver.fake_store import HEALED_AT, SERVES, FakeStore, Reply, Request


@dataclass(frozen=True)
class Sell(Call):
    item: int
    read_only = False


@dataclass(frozen=True)
class ListSales(Call):
    read_only = True


def sales(history: History) -> tuple[list[Op], list[Op]]:
    """Return the acknowledged sales that the last list lacks, and all acknowledged sales."""
    answered = [(op, op.outcome.values) for op in history if isinstance(op.outcome, Ok)]
    *_, (listed,) = (values for op, values in answered if isinstance(op.call, ListSales))
    assert isinstance(listed, tuple)
    sold = [(op, op.call.item) for op, _ in answered if isinstance(op.call, Sell)]
    return [op for op, item in sold if item not in listed], [op for op, _ in sold]


class SalesLast(Checker):
    def anomalies(self, history: History) -> Iterator[Anomaly]:
        for op in sales(history)[0]:
            yield Anomaly("lost-sale", "the last list lacks this sale", ops=[op])


class Promising(SalesLast):
    guarantee = "no sale in {braces} was {lost}"


class Counting(SalesLast):
    def count_losses(self, history: History) -> tuple[int, int, str]:
        lost, acknowledged = sales(history)
        return len(lost), len(acknowledged), "sales"


class Strict(Counting):
    forbids_stale_reads = True


def check(listed: list[int], *checkers: Checker) -> hearsay.Result:
    ops = [
        {"process": 0, "f": "sell", "item": 1, "start": 0.0, "end": 0.1},
        {"process": 0, "f": "sell", "item": 2, "start": 0.2, "end": 0.3},
        {"process": 0, "f": "list-sales", "result": listed, "start": 0.4, "end": 0.5},
    ]
    return hearsay.check(ops, checkers=checkers)


@pytest.mark.parametrize(
    ("checker", "holds"),
    [(Promising(), "no sale in {braces} was lost"), (SalesLast(), "sales-last found no violation")],
)
def test_a_valid_verdict_shows_the_guarantee(checker: Checker, holds: str) -> None:
    assert check([1, 2], checker).message == f"Valid: {holds} (1 answer checked)."
    assert holds not in str(check([1], checker))


@pytest.mark.parametrize(("checker", "is_counted"), [(Counting(), True), (SalesLast(), False)])
def test_an_invalid_verdict_counts_the_losses(checker: Checker, is_counted: bool) -> None:
    assert check([1, 2], checker)
    assert (result := check([1], checker)).word == "invalid"
    assert ("1 of 2 acknowledged sales lost" in str(result)) is is_counted


class Shop(Workload):
    def __init__(self, checker: Checker) -> None:
        self._checker = checker

    @property
    def checkers(self) -> tuple[Checker]:
        return (self._checker,)

    def calls(self, rng: random.Random) -> Iterable[Call]:
        del rng
        return map(Sell, count())

    def final_calls(self) -> Iterable[Call]:
        return [ListSales()]


@pytest.mark.parametrize(
    ("checker", "lag_s", "result"),
    [
        (Counting(), 3, "valid"),
        (Counting(), 1000, "counting: lost-sale"),
        (Strict(), 0, "valid"),
        (Strict(), 3, "strict: lost-sale"),
        (SalesLast(), 3, "sales-last: lost-sale"),  # The run cannot see what its reads lack.
    ],
)
def test_final_reads_are_repeated_if_they_may_lag(
    checker: Checker, lag_s: int, result: str
) -> None:
    visible_at: dict[int, int] = {}

    def shop(request: Request) -> Reply:
        if isinstance(request.call, Sell):
            is_late = request.now > HEALED_AT // 2
            visible_at[request.call.item] = request.now + (lag_s * SECOND if is_late else 0)
            return Reply(SERVES.delay, Ok())
        return Reply(
            SERVES.delay, Ok(tuple(name for name in visible_at if visible_at[name] <= request.now))
        )

    assert FakeStore(shop, Shop(checker), has_fault=False).result(checker.name) == result


def test_a_checker_gets_its_own_calls_from_a_journal() -> None:
    stored = hearsay.check(
        [
            Op(
                index=0,
                process=ProcessId(0),
                call=StoredCall("sell", {"item": 1}),
                outcome=Ok(),
                invoked=Nanos(0),
                completed=Nanos(1),
            ),
            Op(
                index=1,
                process=ProcessId(0),
                call=StoredCall("list-sales", {}),
                outcome=Ok((2,)),
                invoked=Nanos(2),
                completed=Nanos(3),
            ),
        ],
        checkers=[Counting()],
    )
    assert "1 of 1 acknowledged sales lost" in str(stored)


def test_an_error_in_the_counting_is_the_users() -> None:
    class Broken(SalesLast):
        def count_losses(self, history: History) -> tuple[int, int, str]:
            raise KeyError(len(history.ops))

    with pytest.raises(UserCodeFailed, match="the checker broken raised KeyError"):
        check([1], Broken())


def test_no_checker_hides_the_verdict_of_another_check() -> None:
    class Answers(SalesLast):
        pass

    for checkers in ([SalesLast(), SalesLast()], [Answers()]):
        with pytest.raises(BadInput, match="which another check has, too"):
            check([1, 2], *checkers)
    assert list(check([1, 2], SalesLast(), Counting()).verdicts) == ["sales-last", "counting"]


def test_the_names_of_all_other_checks_are_reserved() -> None:
    for name in CHECKS:
        with pytest.raises(BadInput, match="which another check has, too"):
            check([1, 2], type("Mine", (SalesLast,), {"name": name})())


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({"anomalies": Checker.anomalies}, "needs a method anomalies"),
        ({"name": None}, "has name = None, which must be a text"),
        ({"guarantee": lambda _: "all is well"}, "which must be a text"),
        ({"guarantee": property(lambda _: {"": ""}["k"])}, "Mine.guarantee raised KeyError"),
        ({"forbids_stale_reads": "no"}, "must be True or False"),
        ({"linearized_model": "register"}, "must be an instance of a Model"),
        ({"linearized_model": Counter()}, "would replace its anomalies"),
        ({"needs_run": lambda _: False}, "must be True or False"),
        ({"isolation_levels": ("serializable",)}, "needs a method with_isolation"),
        ({"check": lambda *_: []}, "returned no verdict"),
        ({"count_losses": lambda *_: (1, 2, "sales")}, "with an anomaly if anything is lost"),
        ({"count_losses": lambda *_: (0, 2)}, "count_losses must return"),
        ({"count_losses": lambda *_: (-1, 2, "sales")}, "count_losses must return"),
    ],
)
def test_a_wrong_declaration_is_never_a_verdict(members: dict[str, object], message: str) -> None:
    with pytest.raises(BadInput, match=message):
        check([1, 2], type("Mine", (SalesLast,), members)())


def test_a_checker_that_is_named_like_the_chosen_condition_does_not_hide_it() -> None:
    class MonotonicReads(Checker):
        def anomalies(self, history: History) -> list[Anomaly]:
            del history
            return []

    class Registers(hearsay.Workload):
        model = "register"
        checkers = (MonotonicReads(),)

        def calls(self, rng: object) -> Iterator[Call]:
            del rng
            return iter(())

    calls = [(0, "write", 1), (0, "write", 2), (1, "read", 2), (1, "read", 1)]
    ops = [
        {"process": process, "f": f, "value": value, "start": 2.0 * at, "end": 2.0 * at + 1}
        for at, (process, f, value) in enumerate(calls)
    ]
    assert hearsay.check(ops, workload=Registers(), consistency_model="monotonic-reads").anomalies
    ops[-1]["value"] = 2
    assert hearsay.check(ops, workload=Registers(), consistency_model="monotonic-reads")
