"""Turn the report of a simulated run's audits into a verdict, and store it with the run.

An *audit* checks a single step of a node while the simulation runs; see 'hearsay docs audits'.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from hearsay.base.files import confined, wrap_os_errors
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
    write_document,
)
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import NodeEvents
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Invalid,
    Observations,
    Verdict,
    conclude,
)
from hearsay.histories.text.formatting import format_seconds
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import AuditReport

AUDITS: Final = "audits"
"""The name of the check."""


def check_audits(report: AuditReport) -> Verdict:
    if report.crash:
        return Inconclusive(Cause.CHECKER_CRASHED, report.crash)
    if (violation := report.violation) is None:
        return conclude(
            (), Observations(used=report.steps, what="steps of nodes and clients", noun="step")
        )
    anomaly = Anomaly(
        kind=violation.audit,
        severity=Severity.WRONG_STEP,
        explanation=f"at {format_seconds(violation.at_ns)}, {violation.explanation}",
        source=f"'hearsay docs protocol', {violation.source}; audited in {violation.location}",
        rule=violation.rule,
        at=violation.at_ns,
        nodes=(violation.culprit,),
        proof=NodeEvents(tuple((violation.culprit, event) for event in violation.events)),
        details=(f"the message of that step, {violation.message}",) if violation.message else (),
    )
    return Invalid((anomaly,))


def write_audits(run: RunDirectory, report: AuditReport) -> None:
    with wrap_os_errors(run.path):
        write_document(_file_of(run), formats.AUDIT_REPORT, report)


def check_stored_audits(run: RunDirectory) -> Verdict:
    """Return the verdict of the audits, which ran with the run; raise ``BadInput`` if malformed."""
    if not _file_of(run).exists():
        return Inconclusive(Cause.INCOMPLETE_EVIDENCE, f"{_file_of(run)} is missing")
    return check_audits(read_document(_file_of(run), formats.AUDIT_REPORT, AuditReport))


def _file_of(run: RunDirectory) -> Path:
    return confined(run.path / "audits.json")
