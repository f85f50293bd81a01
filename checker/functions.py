"""Make a checker of a function from a history to its anomalies."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TypeAlias

from hearsay.checker.base import Budget, answers_in
from hearsay.checker.verdict import Anomaly, Verdict, conclude
from hearsay.histories.history import History

CheckerFunction: TypeAlias = Callable[[History], Iterable[Anomaly]]


@dataclass(frozen=True, slots=True)
class FunctionChecker:
    """Judges a history by ``function``; no anomaly is *valid* only if something was observed."""

    name: str
    function: CheckerFunction

    def check(self, history: History, budget: Budget) -> Verdict:
        del budget
        return conclude(tuple(self.function(history)), answers_in(history))
