"""A user's checker starts afresh in each check, and may be inconclusive."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar, cast

import pytest

import hearsay
from hearsay import Anomaly, Checker, History, Inconclusive
from hearsay.base.exit_codes import ExitCode
from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.interface.base import Budget, count_observations
from hearsay.checker.interface.fresh_copy import fresh_copy
from hearsay.checker.interface.function_checker import FunctionChecker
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


WRONG = Anomaly("wrong", "it is wrong", evidence=(1,))


def test_a_generator_may_also_return_a_list_of_anomalies() -> None:
    def both(_: History) -> Any:
        yield WRONG
        return [WRONG]

    verdict = FunctionChecker("both", both).check(HISTORY, Budget())
    assert isinstance(verdict, Invalid)
    assert len(verdict.anomalies) + verdict.more == 2


@pytest.mark.parametrize(
    ("result", "message"),
    [
        (None, "returned None; yield its anomalies"),
        ("", "returned ''; yield its anomalies"),
        (["wrong"], "gave 'wrong', not an Anomaly"),
        ([Anomaly("wrong", "", evidence=(1, 2))], "with operations of this history"),
        ([Anomaly("wrong", cast("str", 7))], "not an Anomaly"),
    ],
)
def test_nonsense_from_a_checker_is_never_a_verdict(result: Any, message: str) -> None:
    with pytest.raises(UserCodeFailed, match=message):
        FunctionChecker("rule", lambda _: result).check(HISTORY, Budget())


@pytest.mark.parametrize(("found", "lost"), [([], 1), ([WRONG], -1), ([WRONG], 3)])
def test_a_loss_needs_an_anomaly_and_a_possible_count(found: list[Anomaly], lost: int) -> None:
    class Counts(Checker):
        def anomalies(self, _: History) -> list[Anomaly]:
            return found

        def count_losses(self, _: History) -> tuple[int, int, str]:
            return lost, 2, "sales"

    with pytest.raises(UserCodeFailed, match="count_losses must return"):
        Counts().check(HISTORY, Budget())


@pytest.mark.parametrize(
    ("text", "used", "left_out"),
    [
        ("0: read x -> 1 [0, 1]\n0: read x: failed [2, 3]", 1, ""),
        ("0: read x: failed [0, 1]", 0, "left out: failed calls (1)"),
        ("0: generate-id g -> 1 [0, 1]\n0: generate-id g -> 2 [2, 3]", 2, ""),
        ("0: generate-id g -> 1 [0, 1]\n0: write x 1 [2, 3]", 1, ""),
        (
            "0: generate-id g -> 1 [0, 1]",
            0,
            "left out: generated identifiers with no other to compare with (1)",
        ),
    ],
)
def test_without_observations_the_reason_is_given(text: str, used: int, left_out: str) -> None:
    observed = count_observations(parse_history(text))
    assert (observed.used, observed.left_out_text) == (used, left_out)


def test_a_limit_on_states_can_only_be_lowered() -> None:
    assert [Budget(states_max=5).with_states_max(n).states_max for n in (4, 6)] == [4, 5]


def test_a_copy_keeps_markers_and_what_its_attributes_share() -> None:
    class Original:
        def __init__(self) -> None:
            self.marker = object()
            self.seen = self.alias = [0]
            self.nested = ([[1], threading.Lock()],)

    original = Original()
    copied = fresh_copy(original)
    assert copied.marker is original.marker
    assert copied.seen is copied.alias is not original.seen
    assert copied.nested == original.nested
    assert copied.nested[0][0] is not original.nested[0][0]
