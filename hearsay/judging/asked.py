"""Choose the checkers of a run from the guarantee that the system claims or the user requests."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption
from hearsay.checker.base import Checker
from hearsay.checker.consistency_models import UNTESTED, model_named
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.weaker.conditions import Condition
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.judging.check_spec import (
    CONDITIONS,
    CONSISTENCY_MODELS,
    LINEARIZABLE,
    NOTHING_ASKED,
    CheckOptions,
    as_asked,
    unless_default,
)
from hearsay.runs.options import RunOptions
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import all_checkers

_SERIAL: Final[Mapping[str, str]] = {
    LINEARIZABLE: "strict-serializable",
    Condition.SEQUENTIAL.value: "strong-session-serializable",
}
"""Maps a single-object consistency condition to the equivalent isolation level of transactions."""

_SINGLE: Final[Mapping[str, str]] = {
    **{model: condition for condition, model in _SERIAL.items()},
    "strong-snapshot-isolation": LINEARIZABLE,
    "strong-session-snapshot-isolation": Condition.SEQUENTIAL.value,
}
"""Maps an isolation level to what it guarantees for single objects, such as linearizability."""


def checkers_of(options: RunOptions, workload: Workload) -> tuple[Checker, ...]:
    """Return the checkers of a run's workload, set to check the guarantee that its options name.

    Raises:
        BadInput: There is no such condition or model, or it does not fit the workload.
    """
    asked = CheckOptions(consistency_models=unless_default(options.consistency_model))
    if options.consistency_model == Condition.BOUNDED_STALENESS.value:
        raise BadOption(
            "--consistency-model",
            "bounded-staleness needs a bound, which cannot be set for a run;"
            " check the run's journal afterwards with 'hearsay check FILE --consistency-model"
            " bounded-staleness --staleness-max SECONDS'",
        )
    checkers = all_checkers(workload)
    if asked == NOTHING_ASKED:
        return checkers
    known = [name for name in CONDITIONS if name != Condition.BOUNDED_STALENESS.value]
    return as_asked(options.workload, checkers, asked, known)


def with_promise(options: RunOptions, workload: Workload, promise: str) -> RunOptions:
    """Return ``options`` with the consistency model that the system promises.

    Options that the user has set overrule the promise.

    Args:
        options: The options as they were typed.
        promise: A guarantee for single objects ("sequential") or for transactions
            ("snapshot-isolation"); "" means the strictest one.

    Raises:
        BadInput: The guarantee is unknown, or does not apply to this workload.
    """
    if not promise or options.consistency_model:
        return options
    condition = promise if promise in CONDITIONS else None
    model = None
    if condition is None:
        try:
            model = model_named(promise)
        except KeyError:
            known = ", ".join(CONSISTENCY_MODELS)
            raise BadOption(
                "--system",
                f"your system promises {promise!r}, which is not a known guarantee;"
                f" use one of {known}",
            ) from None
    for checker in all_checkers(workload):
        match checker:
            case TransactionChecker(models=models):
                wanted = _SERIAL.get(promise) or model
                if wanted is None or wanted in UNTESTED:
                    raise Unpromised(options.workload, promise, "transactions", "register")
                return (
                    options if models == (wanted,) else replace(options, consistency_model=wanted)
                )
            case LinearizabilityChecker():
                wanted = condition or _SINGLE.get(model or "")
                if wanted is None:
                    raise Unpromised(options.workload, promise, "single objects", "mini")
                return (
                    options
                    if wanted == LINEARIZABLE
                    else replace(options, consistency_model=wanted)
                )
            case _:
                pass
    return options


class Unpromised(BadInput):
    """The system's promise says nothing about what the workload tests."""

    def __init__(self, workload: str, promise: str, about: str, fitting: str) -> None:
        super().__init__(workload, promise, about, fitting)  # So that it can be pickled.
        self.reason = f"the system guarantees {promise}, which says nothing about {about}"
        self._workload = workload
        self._fitting = fitting

    def __str__(self) -> str:
        return (
            f"--workload {self._workload}: {self.reason}; try --workload {self._fitting},"
            " or use --consistency-model to choose what to check"
        )
