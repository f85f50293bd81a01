"""Make a checker of a user's function from a history to its anomalies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain, count, islice
from typing import Final, TypeAlias

from hearsay.base.mistakes import blaming, mistake_in, watched
from hearsay.checker.base import Budget, Checker, answers_in
from hearsay.checker.verdict import Anomaly, Verdict, conclude
from hearsay.histories.history import History
from hearsay.histories.user_calls import restore_calls

CheckerFunction: TypeAlias = Callable[[History], Iterable[Anomaly]]

PATIENCE_S: Final = 30.0
PATIENCE_PER_OP_S: Final = 0.001
"""A function hangs if it takes longer than ``PATIENCE_S``, and this much for each operation."""

ANOMALIES_MAX: Final = 1_000_000

_CHECKS_OF_RUNS: Final = (
    "vacuity",
    "answers",
    "liveness",
    "faults",
    "raft",
    "availability",
    "backlog",
    "limits",
    "linearizable",
    "sequential",
    "regular",
    "safe",
)


def checkers_for(
    given: Iterable[Checker | CheckerFunction], *, beside: Sequence[Checker]
) -> list[Checker]:
    """Return ``given`` with each function made a checker, named unlike those ``beside`` it."""
    made: list[Checker] = []
    for each in given:
        if not callable(each):
            made.append(each)
            continue
        # Verdicts are filed by name, so one would hide another of the same name.
        taken = {*_CHECKS_OF_RUNS, *(checker.name for checker in (*beside, *made))}
        name = getattr(each, "__name__", type(each).__name__)
        names = chain([name], (f"{name}-{number}" for number in count(2)))
        made.append(FunctionChecker(next(one for one in names if one not in taken), each))
    return made


@dataclass(frozen=True, slots=True)
class FunctionChecker:
    """Judges a history by ``function``; no anomaly is *valid* only if something was observed."""

    name: str
    function: CheckerFunction

    def check(self, history: History, budget: Budget) -> Verdict:
        """Raises ``UserCodeFailed`` if the function raises, hangs or returns something else."""
        del budget
        restored = restore_calls(history, self.function)
        seconds = round(PATIENCE_S + PATIENCE_PER_OP_S * len(history.ops), 1)
        found = watched(lambda: self._anomalies(restored), f"the checker {self.name}", seconds)
        return conclude(found, answers_in(history))

    def _anomalies(self, history: History) -> tuple[Anomaly, ...]:
        what = f"the checker {self.name}"
        with blaming(what, self.function):
            answer: object = self.function(history)
            if not isinstance(answer, Iterable) or isinstance(answer, str):
                problem = f"returned {answer!r:.80}; yield its anomalies, or return a list of them"
                raise mistake_in(self.function, f"{what} {problem}")
            found = tuple(islice(answer, ANOMALIES_MAX))
        for each in found:
            if not _is_anomaly_of(history, each):
                wanted = 'an Anomaly("kind", "text", ops=[...]) with operations of this history'
                raise mistake_in(self.function, f"{what} gave {each!r:.80}, not {wanted}")
        return found


def _is_anomaly_of(history: History, each: object) -> bool:
    if not isinstance(each, Anomaly):
        return False
    has_texts = {type(each.kind), type(each.symptom), type(each.explanation)} == {str}
    return has_texts and all(index in range(len(history.ops)) for index in each.evidence)
