"""The last stage of a run's check: ask its inspector for the cause of each anomaly."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from heapq import nsmallest
from typing import Final

from hearsay.analysis.diagnosis.diagnosis import add_diagnoses
from hearsay.analysis.inspector import call_inspector
from hearsay.analysis.node_logs import LogLine, NodeLogs
from hearsay.analysis.stored_run import Analysis
from hearsay.base.units import SECOND
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.proofs import Outage
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.journal.journal import read_observations
from hearsay.histories.text.formatting import format_seconds
from hearsay.store.store import RunDirectory

_STALL_LINES: Final = 3
"""A stall quotes this many log lines from its beginning, and as many from its end."""

_MARGIN_NS: Final = SECOND // 2


def diagnosed(analysis: Analysis) -> Analysis:
    """Return ``analysis`` with the diagnoses of its anomalies.

    Raises:
        UserCodeFailed: The system's inspector has a bug.
    """

    def diagnose(anomaly: Anomaly) -> Diagnosis:
        found: Diagnosis = call_inspector(analysis.inspector.diagnose, anomaly, returns=Diagnosis)
        is_stall = anomaly.kind == "stall" and isinstance(anomaly.proof, Outage)
        if is_stall and not found.log_lines:
            return found._replace(log_lines=_logged_during(anomaly, analysis))
        return found

    verdicts = {name: add_diagnoses(found, diagnose) for name, found in analysis.verdicts.items()}
    return replace(analysis, verdicts=verdicts)


def _logged_during(stall: Anomaly, analysis: Analysis) -> tuple[str, ...]:
    """Return what was logged when ``stall`` began, and when it ended."""
    run = RunDirectory(analysis.inspector.directory)
    observations = read_observations(run.observations)
    logs = NodeLogs(run.logs(), observations, analysis.record.clock_origin_ns)
    began_ns, ended_ns = stall.since or 0, stall.at or 0
    lines = logs.lines(began_ns - _MARGIN_NS, ended_ns + _MARGIN_NS)

    # The node that a fault has cut off logs the most, but it is not one of those that should have
    # served.  Others are quoted only if these are silent, as a router may be.
    lines = [line for line in lines if line.who in stall.nodes] or lines
    quoted = lines_at_both_ends(lines, began_ns, ended_ns)
    return tuple(f"{format_seconds(line.at)} {line.who}: {line.text}" for line in quoted)


def lines_at_both_ends(lines: Sequence[LogLine], began_ns: int, ended_ns: int) -> list[LogLine]:
    """Return those of ``lines`` that are nearest to the beginning of a stall, and to its end."""
    # Not the first and the last: a server that logs every request has only successes there.
    positions = range(len(lines))
    first = nsmallest(_STALL_LINES, positions, key=lambda at: abs(lines[at].at - began_ns))
    rest = (at for at in reversed(positions) if at not in first)
    last = nsmallest(_STALL_LINES, rest, key=lambda at: abs(lines[at].at - ended_ns))
    return [lines[at] for at in sorted((*first, *last))]
