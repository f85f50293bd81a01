"""Make a checker of a user's function from a history to its anomalies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain, count, islice
from typing import Final, TypeAlias

from hearsay.base.user_errors import call_with_watchdog, user_error_in, wrap_user_errors
from hearsay.checker.base import Budget, Checker, count_observations
from hearsay.checker.verdict import Anomaly, Verdict, conclude
from hearsay.histories.history import History
from hearsay.histories.user_calls import restore_calls

CheckerFunction: TypeAlias = Callable[[History], Iterable[Anomaly]]

TIMEOUT_S: Final = 30.0
TIMEOUT_PER_OP_S: Final = 0.001
"""A function hangs if it takes longer than ``TIMEOUT_S``, and this much for each operation."""

ANOMALIES_MAX: Final = 1_000_000

_RESERVED_NAMES: Final = (
    "vacuity",
    "answers",
    "clients",
    "election",
    "liveness",
    "faults",
    "failover",
    "stalls",
    "raft",
    "availability",
    "backlog",
    "limits",
    "linearizable",
    "sequential",
    "regular",
    "safe",
)


def as_checkers(
    given: Iterable[Checker | CheckerFunction], *, existing: Sequence[Checker]
) -> list[Checker]:
    """Return ``given`` with each function made a checker, under a name not in ``existing``."""
    checkers: list[Checker] = []
    for each in given:
        if not callable(each):
            checkers.append(each)
            continue
        # Verdicts are filed by name, so one would hide another of the same name.
        taken = {*_RESERVED_NAMES, *(checker.name for checker in (*existing, *checkers))}
        name = getattr(each, "__name__", type(each).__name__)
        names = chain([name], (f"{name}-{number}" for number in count(2)))
        checkers.append(FunctionChecker(next(one for one in names if one not in taken), each))
    return checkers


@dataclass(frozen=True, slots=True)
class FunctionChecker:
    """Checks a history by ``function``; no anomaly is *valid* only if something was observed."""

    name: str
    function: CheckerFunction

    def check(self, history: History, budget: Budget) -> Verdict:
        """Raises ``UserCodeFailed`` if the function raises, hangs or returns something else."""
        del budget
        restored = restore_calls(history, self.function)
        seconds = round(TIMEOUT_S + TIMEOUT_PER_OP_S * len(history.ops), 1)
        found = call_with_watchdog(
            lambda: self._anomalies(restored), f"the checker {self.name}", seconds
        )
        return conclude(found, count_observations(history))

    def _anomalies(self, history: History) -> tuple[Anomaly, ...]:
        what = f"the checker {self.name}"
        with wrap_user_errors(what, self.function):
            result: object = self.function(history)
            if not isinstance(result, Iterable) or isinstance(result, str):
                problem = f"returned {result!r:.80}; yield its anomalies, or return a list of them"
                raise user_error_in(self.function, f"{what} {problem}")
            found = tuple(islice(result, ANOMALIES_MAX))
        for each in found:
            if not _is_anomaly_of(history, each):
                wanted = 'an Anomaly("kind", "text", ops=[...]) with operations of this history'
                raise user_error_in(self.function, f"{what} gave {each!r:.80}, not {wanted}")
        return found


def _is_anomaly_of(history: History, value: object) -> bool:
    if not isinstance(value, Anomaly):
        return False
    has_texts = {type(value.kind), type(value.symptom), type(value.explanation)} == {str}
    return has_texts and all(index in range(len(history.ops)) for index in value.evidence)
