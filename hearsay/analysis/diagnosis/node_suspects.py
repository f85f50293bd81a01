"""Say which faults can explain an outage, the death of a node, or a broken invariant."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.analysis.diagnosis.candidates import (
    NO_REMARKS,
    active_between,
    begun_by,
    describe_calm,
    label_fault,
    list_candidates,
    moments_of,
)
from hearsay.analysis.diagnosis.fault_context import (
    describe_active_faults,
    describe_damage,
    describe_restart_crash,
    destroys_data,
)
from hearsay.checker.liveness.aftermath import ended_shortly_before
from hearsay.checker.liveness.onsets import (
    began_at_onset,
    fault_at_onset,
    faults_around_onset,
    lasted_as_long,
)
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis, preceded_by, told_as
from hearsay.checker.verdicts.proofs import Outage
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import format_seconds

_SUDDEN: Final = frozenset({"unexpected death", "log alarm", "failed assertion"})
"""The kinds of anomalies that show at once, so that the faults of that moment are the suspects.

Any earlier fault may have caused another kind: logs may diverge long before a poll shows it.
"""


def explain_node_anomaly(history: History, anomaly: Anomaly) -> Diagnosis:
    """Blame a fault for what nodes did or failed to do, or else list the candidates."""
    faults = [fault for fault in history.faults if fault.may_have_disturbed]
    if isinstance(anomaly.proof, Outage):
        return _explain_outage(faults, anomaly.proof.onset.at_ns, anomaly)
    if anomaly.at is None:
        return NO_DIAGNOSIS
    if anomaly.kind not in _SUDDEN:
        return _explain_by_candidates(begun_by(faults, anomaly.at), faults, anomaly.at)

    active = active_between(faults, anomaly.at, anomaly.at)
    recent = active + ended_shortly_before(faults, anomaly.at)
    on_files = _faults_on_files(faults, anomaly.nodes, anomaly.at)
    has_one_suspect = len({*recent, *on_files}) == 1
    if anomaly.kind == "unexpected death" and has_one_suspect:
        node = anomaly.nodes[-1]
        failed_restart = describe_restart_crash(recent, node, booted_ns=0, at_ns=anomaly.at)
        if failed_restart.description:
            return failed_restart
    return _explain_by_candidates(recent + on_files, faults, anomaly.at)


def _explain_outage(faults: Sequence[FaultWindow], onset_ns: int, anomaly: Anomaly) -> Diagnosis:
    end_ns = anomaly.at or FOREVER
    matching = [fault for fault in faults if lasted_as_long(fault, onset_ns, end_ns)]
    # Only a stall ends: the end of any other outage is just when the run gave up.
    if anomaly.kind == "stall" and len(matching) == 1:
        label = label_fault(matching[0], format_seconds)
        return preceded_by(
            f"the stall began with one fault ({label}), and lasted as long as that fault",
            _describe_harm(matching[0]),
        )
    if fault := fault_at_onset(faults, onset_ns):
        # The headline names this fault, but not the links or the files that it hit.
        return _describe_harm(fault)

    around = faults_around_onset(faults, onset_ns)
    fresh = (fault for fault in around if began_at_onset(fault, onset_ns))
    remarks = dict.fromkeys(fresh, "it began at that time")
    return _explain_by_candidates(
        around + _faults_on_files(faults, anomaly.nodes, onset_ns), faults, onset_ns, remarks
    )


def _describe_harm(fault: FaultWindow) -> Diagnosis:
    cuts = describe_active_faults([fault], fault.nodes, fault.began) if fault.cuts else ""
    damage = describe_damage(fault, fault.nodes)
    return told_as(cuts, damage, of=Diagnosis(moments=moments_of([fault])))


def _faults_on_files(
    faults: Sequence[FaultWindow], nodes: Sequence[str], at_ns: int
) -> list[FaultWindow]:
    """Return the faults before ``at_ns`` that may have left a mark in the files of ``nodes``.

    A full disk leaves half a record at 3 s, and the node trips over it after a kill at 40 s.
    """

    def may_have_marked(fault: FaultWindow, node: str) -> bool:
        interrupts_writes = effects_of(fault.kind) & (Effect.DEGRADES_DISK | Effect.MAY_END_PROCESS)
        return destroys_data(fault, node) or (node in fault.nodes and bool(interrupts_writes))

    earlier = begun_by(faults, at_ns)
    return [fault for fault in earlier if any(may_have_marked(fault, node) for node in nodes)]


def _explain_by_candidates(
    candidates: Sequence[FaultWindow],
    faults: Sequence[FaultWindow],
    at_ns: int,
    remarks: Mapping[FaultWindow, str] = NO_REMARKS,
) -> Diagnosis:
    """List the ``candidates``, or else say that none of the run's ``faults`` was active."""
    earlier = ended_shortly_before(faults, at_ns)
    listed = list_candidates(candidates, earlier, at_ns, format_seconds, remarks)
    if listed.candidates:
        return listed
    return Diagnosis(describe_calm(faults, at_ns, format_seconds))
