"""Choose the checkers of a run from the guarantee that the system claims or the user requests."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from hearsay.analysis.checker_choice.check_spec import (
    CONDITIONS,
    CONSISTENCY_MODELS,
    DEFAULT_CHECK_OPTIONS,
    LINEARIZABLE,
    CheckOptions,
    configure_checkers,
    non_default_models,
)
from hearsay.base.errors import BadInput, BadOption
from hearsay.checker.interface.base import Checker
from hearsay.checker.linearizability.weaker.conditions import Condition
from hearsay.checker.transactions.consistency_models import UNTESTED, canonical_model_name
from hearsay.options.options import RunOptions
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import all_checkers

_ISOLATION_BY_CONDITION: Final[Mapping[str, str]] = {
    LINEARIZABLE: "strict-serializable",
    Condition.SEQUENTIAL.value: "strong-session-serializable",
}
"""Maps a single-object consistency condition to the equivalent isolation level of transactions."""

_CONDITION_BY_ISOLATION: Final[Mapping[str, str]] = {
    **{model: condition for condition, model in _ISOLATION_BY_CONDITION.items()},
    "strong-snapshot-isolation": LINEARIZABLE,
    "strong-session-snapshot-isolation": Condition.SEQUENTIAL.value,
}
"""Maps an isolation level to what it guarantees for single objects, such as linearizability."""


def checkers_of(options: RunOptions, workload: Workload) -> tuple[Checker, ...]:
    """Return the checkers of a run's workload, set to check the guarantee that its options name.

    Raises:
        BadInput: There is no such condition or model, or it does not fit the workload.
    """
    requested = CheckOptions(consistency_models=non_default_models(options.consistency_model))
    if options.consistency_model == Condition.BOUNDED_STALENESS.value:
        raise BadOption(
            "--consistency-model",
            "bounded-staleness needs a bound, which cannot be set for a run;"
            " check the run's journal afterwards with 'hearsay check FILE --consistency-model"
            " bounded-staleness --staleness-max SECONDS'",
        )
    checkers = all_checkers(workload)
    if requested == DEFAULT_CHECK_OPTIONS:
        return checkers
    known = [name for name in CONDITIONS if name != Condition.BOUNDED_STALENESS.value]
    return configure_checkers(options.workload, checkers, requested, known)


def apply_guarantee(options: RunOptions, workload: Workload, guarantee: str) -> RunOptions:
    """Return ``options`` with the consistency model that the system guarantees.

    Options that the user has set overrule the guarantee.

    Args:
        options: The options as they were typed.
        guarantee: A guarantee for single objects ("sequential") or for transactions
            ("snapshot-isolation"); "" means the strictest one.

    Raises:
        BadInput: The guarantee is unknown, or does not apply to this workload.
    """
    if not guarantee or options.consistency_model:
        return options

    # A guarantee for single objects may imply one for transactions, and the other way round.
    condition: str | None
    isolation: str | None
    if guarantee in CONDITIONS:
        condition = guarantee
        isolation = _ISOLATION_BY_CONDITION.get(guarantee)
    else:
        isolation = _isolation_level(guarantee)
        condition = _CONDITION_BY_ISOLATION.get(isolation)

    for checker in all_checkers(workload):
        if checker.isolation_levels:
            if isolation is None or isolation in UNTESTED:
                raise InapplicableGuarantee(options.workload, guarantee, "transactions", "register")
            is_default = checker.isolation_levels == (isolation,)
            return options if is_default else replace(options, consistency_model=isolation)
        if checker.linearized_model is not None:
            if condition is None:
                raise InapplicableGuarantee(options.workload, guarantee, "single objects", "mini")
            is_default = condition == LINEARIZABLE
            return options if is_default else replace(options, consistency_model=condition)
    return options


class InapplicableGuarantee(BadInput):
    """The system's guarantee says nothing about what the workload tests."""

    def __init__(self, workload: str, guarantee: str, subject: str, suggestion: str) -> None:
        super().__init__(workload, guarantee, subject, suggestion)  # So that it can be pickled.
        self.reason = f"the system guarantees {guarantee}, which says nothing about {subject}"
        self._workload = workload
        self._suggestion = suggestion

    def __str__(self) -> str:
        return (
            f"--workload {self._workload}: {self.reason}; try --workload {self._suggestion},"
            " or use --consistency-model to choose what to check"
        )


def _isolation_level(guarantee: str) -> str:
    try:
        return canonical_model_name(guarantee)
    except KeyError:
        known = ", ".join(CONSISTENCY_MODELS)
        raise BadOption(
            "--system",
            f"your system promises {guarantee!r}, which is not a known guarantee;"
            f" use one of {known}",
        ) from None
