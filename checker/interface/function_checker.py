"""Make a checker of a user's function from a history to its anomalies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import chain, count
from typing import Final, TypeAlias

from hearsay.base.errors import BadInput
from hearsay.checker.interface.base import Checker
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.history import History

CheckerFunction: TypeAlias = Callable[[History], Iterable[Anomaly]]


_RESERVED_NAMES: Final = (
    "final-reads",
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
)
_MODEL_NAMES: Final = ("linearizable", "sequential", "regular", "safe")
"""The checker of a model may get any of these names, if the user asks for another condition."""


def is_checker(given: object) -> bool:
    """Return whether ``as_checkers`` takes ``given``: a function, or an instance of ``Checker``."""
    return isinstance(given, Checker) or callable(given)


def as_checkers(
    given: Iterable[Checker | CheckerFunction], *, existing: Sequence[Checker]
) -> list[Checker]:
    """Return ``given`` with each function made a checker, under a name not in ``existing``.

    Raises:
        BadInput: The name of a ``Checker`` is taken.
    """
    checkers: list[Checker] = []
    for each in given:
        # Verdicts are filed by name, so one would hide another of the same name.
        taken = {*_RESERVED_NAMES, *(checker.name for checker in (*existing, *checkers))}
        if not isinstance(each, Checker):
            name = getattr(each, "__name__", type(each).__name__)
            names = chain([name], (f"{name}-{number}" for number in count(2)))
            free = next(one for one in names if one not in {*taken, *_MODEL_NAMES})
            checkers.append(FunctionChecker(free, each))
        elif each.name in taken or (existing and each.name in _MODEL_NAMES):
            raise BadInput(
                f"the checker {type(each).__name__} has the name {each.name!r}, which another check"
                " has, too; give it another one with its attribute name"
            )
        else:
            checkers.append(each)
    return checkers


@dataclass(frozen=True, slots=True)
class FunctionChecker(Checker):
    """A checker that consists of a user's function, and declares nothing."""

    name: str = field()  # Without ``field``, the base class's property would be the default.
    anomalies: CheckerFunction = field()  # type: ignore[assignment]  # It is called like the method.
