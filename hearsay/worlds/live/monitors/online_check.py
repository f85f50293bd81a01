"""Stop a live run at its first violation (``hearsay run --stop-on-violation``)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from hearsay.base.errors import BadOption
from hearsay.base.units import Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.linearizability.monitor import LinearizabilityMonitor
from hearsay.checker.models.preparation import with_watchdog
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.driver.run_state import Phase
from hearsay.driver.watcher import Watcher
from hearsay.histories.cluster.event import Completed, Event, Invoked

STATES_MAX = 20_000
"""The linearizability check may try at most this many states for each new answer.

The limit is small because the run is blocked during the check.  The value is a guess.
"""


def monitor_for(workload: str, checkers: Iterable[Checker]) -> LinearizabilityMonitor[Any]:
    """Return a monitor that checks linearizability while a workload runs.

    Raises:
        BadInput: None of ``checkers`` checks linearizability.
    """
    for checker in checkers:
        if (model := checker.linearized_model) is not None:
            return LinearizabilityMonitor(model, Budget(states_max=STATES_MAX))
    raise BadOption("--stop-on-violation", f"{workload} cannot be checked during the run")


class StopOnViolation:
    """A watcher that stops the run when a monitor finds a violation.

    Attributes:
        user_error: The error in a user's model that stopped the run, if one did.
    """

    def __init__(
        self,
        watcher: Watcher,
        monitor: LinearizabilityMonitor[Any],
        stop: Callable[[str], None],
    ) -> None:
        """Pass events on to ``watcher``; call ``stop`` with the reason at the first violation."""
        self._watcher = watcher
        self._monitor: LinearizabilityMonitor[Any] | None = monitor
        self._stop = stop
        self.user_error: UserCodeFailed | None = None

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        self._watcher.enter_phase(phase, deadline)

    def on_event(self, event: Event) -> None:
        self._watcher.on_event(event)
        if self._monitor is None:
            return
        try:
            anomaly = with_watchdog(
                self._monitor.model, partial(self._check_event, self._monitor, event)
            )
        except UnknownCall:
            # The model does not know this call.  The final check will say so; until then the run
            # goes on without a monitor.
            self._monitor = None
            return
        except UserCodeFailed as user_error:
            self._monitor, self.user_error = None, user_error
            self._stop(str(user_error))
            return
        if anomaly is not None:
            self._monitor = None
            self._stop(f"stopped at a violation: {anomaly.explanation}")

    @staticmethod
    def _check_event(monitor: LinearizabilityMonitor[Any], event: Event) -> Anomaly | None:
        match event:
            case Invoked(process=process, call=call, time=time):
                return monitor.record_invocation(process, call, time)
            case Completed(process=process, outcome=outcome, time=time):
                return monitor.record_completion(process, outcome, time)
            case _:
                return None
