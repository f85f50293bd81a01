"""Make a checker of a user's function from a history to its anomalies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, count
from types import UnionType
from typing import Final, NamedTuple, TypeAlias

from hearsay.base.errors import BadInput
from hearsay.base.user_errors import wrap_user_errors
from hearsay.checker.interface.base import Checker, Findings
from hearsay.checker.interface.model import Model
from hearsay.histories.history import History

CheckerFunction: TypeAlias = Callable[[History], Findings]


_RESERVED_NAMES: Final = (
    "final-reads",
    "vacuity",
    "answers",
    "versions",
    "clients",
    "election",
    "liveness",
    "faults",
    "named faults",
    "failover",
    "stalls",
    "raft",
    "availability",
    "backlog",
    "limits",
)
"""The names under which Hearsay files the verdicts of its own checks."""

_MODEL_NAMES: Final = ("linearizable", "sequential", "regular", "safe")
"""The checker of a model may get any of these names, if the user asks for another condition."""


class _Expected(NamedTuple):
    """The type that an attribute of a ``Checker`` must have, and how a message describes it."""

    types: type | UnionType
    description: str


_TEXT: Final = _Expected(str, "a text")
_FLAG: Final = _Expected(bool, "True or False")
_DECLARATIONS: Final[Mapping[str, _Expected]] = {
    "name": _TEXT,
    "guarantee": _TEXT,
    "forbids_stale_reads": _FLAG,
    "counts_losses": _FLAG,
    "knows_initial_state": _FLAG,
    "is_search": _FLAG,
    "is_progress": _FLAG,
    "needs_run": _FLAG,
    "linearized_model": _Expected(Model | None, "an instance of a Model, or None"),
    "isolation_levels": _Expected(tuple, "a tuple of names"),
}


def is_checker(given: object) -> bool:
    """Return whether ``as_checkers`` takes ``given``: a function, or an instance of ``Checker``."""
    return isinstance(given, Checker) or callable(given)


def as_checkers(
    given: Iterable[Checker | CheckerFunction], *, existing: Sequence[Checker]
) -> list[Checker]:
    """Return ``given`` with each function made a checker, under a name not in ``existing``.

    Raises:
        BadInput: A ``Checker`` declares something wrong, or its name is taken.
    """
    # One of the existing checkers may be a model's, and get any of ``_MODEL_NAMES`` later.
    may_have_model = bool(existing)
    checkers: list[Checker] = []
    for entry in given:
        if isinstance(entry, type):
            raise BadInput(f"the checker {entry.__name__} is a class; write {entry.__name__}()")
        if isinstance(entry, Checker) and (problem := _declaration_problem(entry)):
            raise BadInput(f"the checker {type(entry).__name__} {problem}")

        # Verdicts are filed by name, so one would hide another of the same name.
        taken = {*_RESERVED_NAMES, *(checker.name for checker in (*existing, *checkers))}
        if not isinstance(entry, Checker):
            name = getattr(entry, "__name__", type(entry).__name__)
            checkers.append(FunctionChecker(_free_name(name, {*taken, *_MODEL_NAMES}), entry))
        elif entry.name in taken or (may_have_model and entry.name in _MODEL_NAMES):
            raise BadInput(
                f"the checker {type(entry).__name__} has the name {entry.name!r}, which another"
                " check has, too; give it another one with its attribute name"
            )
        else:
            checkers.append(entry)
    return checkers


def _free_name(name: str, taken: set[str]) -> str:
    """Return the first of "name", "name-2", "name-3" and so on that is not ``taken``."""
    numbered = (f"{name}-{number}" for number in count(2))
    return next(candidate for candidate in chain([name], numbered) if candidate not in taken)


def _declaration_problem(checker: Checker) -> str:
    """Return what is wrong with the class of ``checker``, or "" if nothing is."""
    kind = type(checker)
    if kind.anomalies is Checker.anomalies and kind.check is Checker.check:
        return "needs a method anomalies(self, history)"

    for attribute, (types, wanted) in _DECLARATIONS.items():
        with wrap_user_errors(f"{kind.__name__}.{attribute}", kind):
            value = getattr(checker, attribute)
        is_empty_name = attribute == "name" and value == ""
        if not isinstance(value, types) or is_empty_name:
            return f"has {attribute} = {value!r:.60}, which must be {wanted}"

    if checker.linearized_model is not None and kind.anomalies is not Checker.anomalies:
        return "has a linearized_model, which would replace its anomalies; use Workload.model"
    if checker.isolation_levels and kind.with_isolation is Checker.with_isolation:
        return "has isolation_levels, and so needs a method with_isolation"
    return ""


@dataclass(frozen=True, slots=True)
class FunctionChecker(Checker):
    """A checker that consists of a user's function, and declares nothing."""

    name: str = field()  # Without ``field``, the base class's property would be the default.
    anomalies: CheckerFunction = field()  # type: ignore[assignment]  # It is called like the method.
