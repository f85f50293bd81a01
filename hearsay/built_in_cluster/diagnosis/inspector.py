"""The inspector of the built-in cluster: it checks and explains a run by its nodes' traces."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

from hearsay.analysis.diagnosis.messages import Messages, nearest_messages
from hearsay.analysis.inspector import Inspector
from hearsay.built_in_cluster.adapter.client_log import (
    Attempt,
    by_operation,
    check_indexes,
    read_attempts,
)
from hearsay.built_in_cluster.diagnosis.message_capture import capture
from hearsay.built_in_cluster.diagnosis.messages import WriteId, infer_messages
from hearsay.built_in_cluster.diagnosis.routes import (
    routes_from_attempts,
    routes_from_traces,
    writes_of,
)
from hearsay.built_in_cluster.diagnosis.trace_files import TraceFiles, read_traces
from hearsay.built_in_cluster.diagnosis.wrong_answers import TraceDiagnoser
from hearsay.built_in_cluster.simulated.audits import AUDITS, check_stored_audits
from hearsay.built_in_cluster.simulated.checks import trace_checks
from hearsay.built_in_cluster.simulated.exercised import count_exercised
from hearsay.built_in_cluster.simulated.guarantees import stored_guarantees
from hearsay.built_in_cluster.simulated.plan import read_plan
from hearsay.checker.inconclusive.answers import check_answers
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.leadership_transfers import check_transfers
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Verdict
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.store.store import RunDirectory

CAPTURED_REMARK: Final = (
    "Messages sent within two seconds of a violation (or of a fault, if there is no violation)."
)


class RaftInspector(Inspector):
    """Checks and explains a live or simulated run of the built-in cluster."""

    _captured_attempts: Mapping[int, Sequence[Attempt]] | None = None
    """The requests of the clients, once ``messages`` has seen them in a repeated simulation."""

    def check(self, budget: Budget) -> Mapping[str, Verdict]:
        guarantees = stored_guarantees(self._run, self.record)
        checks = trace_checks(self.events, self.traces(), guarantees, budget)
        verdicts = {name: check() for name, check in checks.items()}
        if not self.record.is_simulated:
            live = {
                "transfers": check_transfers(self.events, self.traces()),
                "indexes": check_indexes(self._logged_attempts),
            }
            verdicts |= {name: verdict for name, verdict in live.items() if verdict is not None}
        else:
            verdicts[AUDITS] = check_stored_audits(self._run)
        return verdicts

    def diagnose(self, anomaly: Anomaly) -> Diagnosis:
        return self._diagnoser.diagnose(anomaly)

    def warnings(self) -> Sequence[str]:
        return [*self._trace_files.warnings, *self._message_loss_warnings()]

    def exercised(self) -> Mapping[str, int]:
        return count_exercised(self.traces())

    def traces(self) -> Mapping[str, Sequence[NodeEvent]]:
        return self._trace_files.events

    def messages(self, moments: Sequence[int]) -> Messages:
        """Repeat a simulated run to record its messages; keep the clients' requests for later.

        They are inferred from the traces instead if the run was live, or if today's simulator does
        not make the same run.  ``routes`` and ``diagnose`` use the requests, so this method is
        called before them.
        """
        if not self.record.is_simulated:
            return self._inferred_messages(moments)
        try:
            rerun, captured = capture(read_plan(self._run), moments)
            is_same_run = _is_repeated_in(self.history, rerun.history())
        # The run may have a setting, a fault or a planted bug that the simulator has since lost.
        except Exception as error:  # noqa: BLE001
            return self._inferred_instead(moments, f"cannot make this run ({error})")
        if not is_same_run:
            return self._inferred_instead(moments, "makes another run of these settings")

        self._captured_attempts = by_operation(self.history, captured.attempts)
        arrows = captured.arrows(self._captured_attempts)
        return replace(nearest_messages(arrows, moments, CAPTURED_REMARK), noise=captured.noise())

    def _inferred_instead(self, moments: Sequence[int], simulator_does: str) -> Messages:
        inferred = self._inferred_messages(moments)
        reason = f"The messages cannot be made again, because today's simulator {simulator_does}."
        return replace(inferred, remark=f"{reason} {inferred.remark}")

    def _inferred_messages(self, moments: Sequence[int]) -> Messages:
        return infer_messages(
            self.traces(), self.history, self._writes, self._logged_attempts, moments
        )

    def routes(self) -> Mapping[int, str]:
        if self._captured_attempts is not None:
            return routes_from_attempts(self._captured_attempts)
        if self._logged_attempts:
            return routes_from_attempts(self._logged_attempts, self.traces(), self._writes)
        return routes_from_traces(self.record.options, self.history, self.traces(), self._writes)

    def _message_loss_warnings(self) -> list[str]:
        """Say so if the simulated network's own loss may be why calls got no answer."""
        loss = stored_guarantees(self._run, self.record).message_loss
        if not loss:
            return []
        verdict = check_answers(self.history, self.events)
        if not isinstance(verdict, Inconclusive) or verdict.cause is not Cause.FEW_ANSWERS:
            return []
        return [
            f"the simulated network of this run drops {100 * loss:g} % of all messages, even while"
            " no fault is active, which may be why so many calls got no answer"
        ]

    @property
    def _run(self) -> RunDirectory:
        return RunDirectory(self.directory)

    @cached_property
    def _trace_files(self) -> TraceFiles:
        return read_traces(self._run, self.record)

    @cached_property
    def _writes(self) -> dict[WriteId, int]:
        return writes_of(self.history, self.record.options.workload)

    @cached_property
    def _logged_attempts(self) -> Mapping[int, Sequence[Attempt]]:
        attempts = read_attempts(self._run.clients, self.record.clock_origin_ns)
        return by_operation(self.history, attempts)

    @cached_property
    def _diagnoser(self) -> TraceDiagnoser:
        attempts = self._captured_attempts or self._logged_attempts
        return TraceDiagnoser(self.history, self.traces(), self._writes, attempts)


def _is_repeated_in(stored: History, rerun: History) -> bool:
    """Return whether both are the same run; one from an earlier release names no nodes."""
    if not any(op.node for op in stored.ops):
        rerun = replace(rerun, ops=tuple(replace_fields(op, node="") for op in rerun.ops))
    return rerun == stored
