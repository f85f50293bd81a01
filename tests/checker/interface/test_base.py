"""A user's checker starts afresh in each check, and may be inconclusive."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar

import pytest

import hearsay
from hearsay import Anomaly, Checker, History, Inconclusive
from hearsay.base.exit_codes import ExitCode
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid, Valid
from hearsay.histories.text.notation_parser import parse_history

HISTORY = parse_history("0: add s 1 [1, 2]\n0: read s -> [1] [3, 4]")


class Remembers(Checker):
    """Reports each operation that it has seen before."""

    seen: Any

    def anomalies(self, history: History) -> Iterator[Anomaly]:
        for op in history:
            if op.index in self.seen:
                yield Anomaly("twice", "it was seen before", ops=[op])
            self.seen.append(op.index)


class InAttribute(Remembers):
    def __init__(self) -> None:
        self.lock = threading.Lock()  # It cannot be copied.
        self.seen = []


class BesideLock(Remembers):
    def __init__(self) -> None:
        self.seen = [threading.Lock()]


class InDictWithLock(Remembers):
    def __init__(self) -> None:
        self.state: dict[str, Any] = {"lock": threading.Lock(), "seen": []}

    @property
    def seen(self) -> Any:
        return self.state["seen"]


class InClass(Remembers):
    seen: ClassVar[list[int]] = []  # type: ignore[misc]


@dataclass(frozen=True, slots=True)
class InSlot(Remembers):
    seen: list[int] = field(default_factory=list)


@pytest.mark.parametrize("kind", [InAttribute, BesideLock, InDictWithLock, InClass, InSlot])
def test_a_check_does_not_see_the_state_of_an_earlier_one(kind: type[Remembers]) -> None:
    checker = kind()
    assert isinstance(checker.check(HISTORY, Budget()), Valid)
    assert isinstance(checker.check(HISTORY, Budget()), Valid)

    checker.seen.append(0)  # What the user has put there is in each copy.
    assert isinstance(checker.check(HISTORY, Budget()), Invalid)
    checker.seen.clear()


def test_losses_are_counted_by_the_copy_that_found_them() -> None:
    class Counts(Checker):
        lost = 0

        def anomalies(self, history: History) -> Iterator[Anomaly]:
            self.lost += 1
            yield Anomaly("lost-sale", "a sale is lost", ops=history.ops[-1:])

        def count_losses(self, history: History) -> tuple[int, int, str]:
            del history
            return self.lost, 9, "sales"

    checker = Counts()
    for _ in range(2):
        shown = str(hearsay.check(HISTORY, checkers=[checker]))
        assert "1 of 9 acknowledged sales lost" in shown
        assert "These operations show it, given the rest of the history" in shown


def returns(_: History) -> Inconclusive:
    return Inconclusive("no list was read")


def yields(_: History) -> Iterator[Inconclusive]:
    yield Inconclusive("no list was read")


def returns_from_a_generator(_: History) -> Any:
    yield from ()
    return Inconclusive("no list was read")


@pytest.mark.parametrize("function", [returns, yields, returns_from_a_generator])
def test_a_checker_may_be_inconclusive(function: Any) -> None:
    result = hearsay.check(HISTORY, checkers=[function])
    assert result.exit_code == ExitCode.INCONCLUSIVE
    assert "no list was read" in str(result)


def test_an_anomaly_outweighs_being_inconclusive() -> None:
    def both(history: History) -> Iterator[Anomaly | Inconclusive]:
        yield Inconclusive("no list was read")
        yield Anomaly("wrong", "it is wrong", ops=history.ops)

    assert hearsay.check(HISTORY, checkers=[both]).word == "invalid"
