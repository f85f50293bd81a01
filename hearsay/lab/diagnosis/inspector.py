"""The inspector of the built-in cluster: it checks and explains a run by its nodes' traces."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Final

from hearsay.checker.base import Budget
from hearsay.checker.transfers import check_transfers
from hearsay.checker.verdict import Anomaly, Verdict
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.judging.diagnosis import Diagnosis
from hearsay.judging.inspector import Inspector
from hearsay.judging.messages import Messages, nearest
from hearsay.lab.cluster.client_log import Attempt, by_operation, check_indexes, read_attempts
from hearsay.lab.diagnosis.exercised import exercised_in
from hearsay.lab.diagnosis.message_capture import capture
from hearsay.lab.diagnosis.messages import Write, derived_messages
from hearsay.lab.diagnosis.routes import routes_from_attempts, routes_from_traces, writes_of
from hearsay.lab.diagnosis.trace_files import read_traces
from hearsay.lab.diagnosis.wrong_answers import TraceDiagnoser
from hearsay.lab.simulated.checks import checks_of_traces
from hearsay.lab.simulated.run import read_plan, world_of
from hearsay.runs.store import RunDirectory

CAPTURED: Final = (
    "Messages sent within two seconds of a violation (or of a fault, if there is no violation)."
)


class RaftInspector(Inspector):
    """Judges and explains a live or simulated run of the built-in cluster."""

    _captured: Mapping[int, Sequence[Attempt]] | None = None
    """The requests of the clients, once ``messages`` has seen them in a repeated simulation."""

    def check(self, budget: Budget) -> Mapping[str, Verdict]:
        world = world_of(self._run, self.record)
        checks = checks_of_traces(self.events, self.traces(), world, budget)
        verdicts = {name: check() for name, check in checks.items()}
        if world is None:
            live = {
                "transfers": check_transfers(self.events, self.traces()),
                "indexes": check_indexes(self._logged),
            }
            verdicts |= {name: it for name, it in live.items() if it is not None}
        return verdicts

    def diagnose(self, anomaly: Anomaly) -> Diagnosis:
        return self._diagnoser.of(anomaly)

    def warnings(self) -> Sequence[str]:
        return self._read[1]

    def exercised(self) -> Mapping[str, int]:
        return exercised_in(self.traces())

    def traces(self) -> Mapping[str, Sequence[NodeEvent]]:
        return self._read[0]

    def messages(self, moments: Sequence[int]) -> Messages:
        """Repeat a simulated run to record its messages.

        They are inferred from the traces instead if the run was live, or if the repetition gives a
        different history (after a code change, say).
        """
        if self.record.is_simulated:
            again, captured = capture(read_plan(self._run), moments)
            if again.history() == self.history:
                self._captured = by_operation(self.history, captured.attempts)
                return nearest(captured.arrows(), moments, CAPTURED)
        return derived_messages(self.traces(), self.history, self._writes, self._logged, moments)

    def routes(self) -> Mapping[int, str]:
        if self._captured is not None:
            return routes_from_attempts(self._captured)
        if self._logged:
            return routes_from_attempts(self._logged, self.traces(), self._writes)
        return routes_from_traces(self.record.options, self.history, self.traces(), self._writes)

    @property
    def _run(self) -> RunDirectory:
        return RunDirectory(self.directory)

    @cached_property
    def _read(self) -> tuple[dict[str, Sequence[NodeEvent]], list[str]]:
        return read_traces(self._run, self.record)

    @cached_property
    def _writes(self) -> dict[Write, int]:
        return writes_of(self.history, self.record.options.workload)

    @cached_property
    def _logged(self) -> Mapping[int, Sequence[Attempt]]:
        attempts = read_attempts(self._run.clients, self.record.clock_origin_ns)
        return by_operation(self.history, attempts)

    @cached_property
    def _diagnoser(self) -> TraceDiagnoser:
        attempts = self._captured or self._logged
        return TraceDiagnoser(self.history, self.traces(), self._writes, attempts)
