"""The interface of a checker, its budget, and the counting of observations."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import (
    Protocol,
)

from hearsay.checker.verdict import Observations, Verdict
from hearsay.histories.call import GenerateId
from hearsay.histories.history import History


class Deadline(Protocol):
    """A function that returns whether the time for a check is up."""

    def __call__(self) -> bool: ...


def no_deadline() -> bool:
    """Return ``False``; this is the ``Deadline`` for a check without a time limit."""
    return False


@dataclass(frozen=True, slots=True, kw_only=True)
class Budget:
    """Limits on the memory and time of a check; beyond them it must answer ``Inconclusive``.

    Attributes:
        states_max: The most configurations that a search may keep.
        bytes_max: The most memory that the configurations may take, in bytes.
        deadline: A callback that returns true once the time is up; checkers read no clocks.
        on_violation: A callback that learns of a violation as soon as it is certain. It returns the
            deadline for the search for smaller evidence; without it, ``deadline`` still applies.
        is_thorough: True if the search of other keys and by other checkers goes on in full once a
            violation is certain. Otherwise it is brief, since it can only add anomalies.
    """

    states_max: int = 2_000_000
    bytes_max: int = 2 * 2**30
    deadline: Deadline = no_deadline
    on_violation: Callable[[], Deadline] | None = None
    is_thorough: bool = False

    def with_states_max(self, states_max: int) -> Budget:
        """Return this budget, limited to at most ``states_max`` configurations."""
        return replace(self, states_max=min(self.states_max, states_max))

    def for_evidence(self) -> Budget:
        """Return the budget for explaining a violation, and announce that it is certain."""
        if self.on_violation is None:
            return self
        return replace(self, deadline=self.on_violation(), on_violation=None)


def count_observations(history: History) -> Observations:
    """Count the answers in ``history`` that revealed state, such as reads that saw a value.

    If there are none, ``Observations.left_out`` says why. Cost: O(n).
    """
    used = history.observations()
    if used == 1 and all(type(op.call) is GenerateId for op in history.first_of_each_function()):
        alone = (("generated identifiers with no other to compare with", 1),)
        return Observations(used=0, what="identifiers", left_out=alone)
    return Observations(
        used=used,
        what="answers that revealed state",
        left_out=() if used else count_by_outcome(history),
    )


def count_by_outcome(history: History) -> tuple[tuple[str, int], ...]:
    """Count calls by outcome, to explain why no answer revealed anything about the state.

    Return pairs such as ("failed calls", 3). Cost: O(n).
    """
    reasons = ("answers that revealed nothing", "failed calls", "calls of unknown outcome")
    counted = zip(reasons, history.counts(), strict=True)
    return tuple((reason, count) for reason, count in counted if count)


class Checker(Protocol):
    @property
    def name(self) -> str: ...

    def check(self, history: History, budget: Budget) -> Verdict: ...
