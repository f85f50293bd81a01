"""Tell from the traces that a write which clients miss is still in the nodes' logs.

Suppose that the state machine ignores some puts.  To clients they look lost.  But whoever reads
"lost" will search the elections and the disks, where nothing is wrong.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.checker.linearizability.explanation.phrases import OpDescriber
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis, told_as
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import WRITTEN_FIELDS, Increment, Ok, Read, key_of, written_value
from hearsay.histories.cluster.trace import Applied, Booted, NodeEvent, SnapshotInstalled
from hearsay.histories.final_reads import steps_of
from hearsay.histories.op import FOREVER, Op, precedes, replace_fields
from hearsay.histories.text.formatting import join_names, natural_key
from hearsay.histories.text.notation import describe_key, describe_value

_HINT: Final = "look at how the state machine executes this command, and at how it is read"


@dataclass(frozen=True, slots=True)
class AcknowledgedEntry:
    """The log entry of an acknowledged write, and the ``node`` that acknowledged it."""

    op: Op
    node: str
    index: int
    term: int


def entry_that_seems_lost(
    anomaly: Anomaly, culprit: Op, writes: Sequence[AcknowledgedEntry]
) -> AcknowledgedEntry | None:
    """Return the one of the cited ``writes`` that ``anomaly`` reports as lost, if it does so."""
    earlier = [entry for entry in writes if precedes(entry.op, culprit)]
    if anomaly.severity is not Severity.LOSS:
        # A low sum is only called impossible, but the verdict counts its increments as lost.  Two
        # increments may overlap, and then their entries say which came first.
        own = next((entry for entry in writes if entry.op.index == culprit.index), None)
        if own is not None:
            earlier = [entry for entry in writes if entry.index < own.index]
        is_pair = len(anomaly.evidence) == 2 and len(earlier) == 1
        return earlier[0] if is_pair and _is_below_sum_of(earlier[0].op, culprit) else None

    if anomaly.evidence == (culprit.index,):  # No dequeue has returned this element, for example.
        return next(iter(writes), None)
    # The proof for a log also has a later batch, which is not missing.  That for a register also
    # has the write of the older value.
    choose = min if anomaly.kind == "lost-entry" else max
    return choose(earlier, key=lambda entry: entry.index, default=None)


def diagnose_missing_answer(
    traces: Mapping[str, Sequence[NodeEvent]], entry: AcknowledgedEntry, describer: OpDescriber
) -> Diagnosis:
    """Explain a write that no answer shows, if every node has kept its entry to the end."""
    if not all(_state_includes(trace, entry, FOREVER, FOREVER) for trace in traces.values()):
        return NO_DIAGNOSIS
    applied = "each node applied it, and has neither restarted nor installed a snapshot since"
    return _diagnosis(
        traces,
        entry,
        entry.op,
        describer,
        missing="no answer shows it",
        applied=applied,
        blamed=(*traces,),
    )


def diagnose_wrong_answer(
    traces: Mapping[str, Sequence[NodeEvent]],
    entry: AcknowledgedEntry,
    anomaly: Anomaly,
    culprit: Op,
    describer: OpDescriber,
    *,
    node: str,
    is_logged: bool,
) -> Diagnosis:
    """Explain that ``culprit`` lacks a write, if the ``node`` that answered it had applied that.

    ``is_logged`` is true if ``culprit`` went through the log itself, as a transaction does.
    """
    # A follower that applies the write while a read is under way may have answered before.  But
    # entries are applied in order, so for a later entry, any time before its answer will do.
    since_ns = culprit.completed if is_logged else culprit.invoked
    if not _state_includes(traces.get(node, ()), entry, since_ns, culprit.completed):
        return NO_DIAGNOSIS

    answer = describer.brief_noun_phrase(culprit)
    applied = (
        f"{node} had applied it when it answered {answer}, and had neither restarted nor installed"
        " a snapshot since"
    )
    write = _missing_step(entry.op, anomaly, culprit)
    missing = f"{answer} does not show it"
    return _diagnosis(
        traces, entry, write, describer, missing=missing, applied=applied, blamed=(node,)
    )


def _diagnosis(
    traces: Mapping[str, Sequence[NodeEvent]],
    entry: AcknowledgedEntry,
    write: Op,
    describer: OpDescriber,
    *,
    missing: str,
    applied: str,
    blamed: tuple[str, ...],
) -> Diagnosis:
    holders = [node for node in traces if any(_applies(event, entry) for event in traces[node])]
    if len(holders) == len(traces) > 1:
        logs = "the log of every node"
    else:
        noun = "logs" if len(holders) > 1 else "log"
        logs = f"the {noun} of {join_names(sorted(holders, key=natural_key))}"

    what = describer.brief_noun_phrase(write)
    where = f" on {describe_key(key)}" if (key := key_of(write.call)) else ""
    headline = f"Missing write{where}: {what} is in {logs}, but {missing}"
    return told_as(
        f"{what} is in entry {entry.index} of term {entry.term} in {logs}",
        applied,
        of=Diagnosis(nodes=blamed, hint=_HINT, headline=headline),
    )


def _missing_step(write: Op, anomaly: Anomaly, culprit: Op) -> Op:
    """Return ``write`` with only the step that ``culprit`` lacks, if it is clear which that is."""
    read_keys = {step.key for step in steps_of(culprit.call)}
    steps = [
        step
        for step in steps_of(write.call)
        if type(step) in WRITTEN_FIELDS and step.key in read_keys
        if not anomaly.elements or describe_value(written_value(step)) in anomaly.elements
    ]
    return replace_fields(write, call=steps[0]) if len(steps) == 1 else write


def _is_below_sum_of(increment: Op, later: Op) -> bool:
    """Return whether ``later`` found a lower sum than ``increment`` had left."""
    match later.call, later.outcome:
        case Read(), Ok(values=(int() | None as seen,)):
            found = seen or 0
        case Increment(by=by), Ok(values=(int(total),)):
            found = total - by
        case _:
            return False
    match increment.call, increment.outcome:
        case Increment(by=by), Ok(values=(int(total),)):
            return by > 0 and found < total
        case _:
            return False


def _state_includes(
    trace: Sequence[NodeEvent], entry: AcknowledgedEntry, since_ns: int, until_ns: int
) -> bool:
    """Return whether a node's state, all through this time, came from applying ``entry`` itself.

    It did not if the node has loaded a snapshot since, as it may at a restart: a snapshot can lose
    a write that every log once had.
    """
    is_included = False
    for event in trace:
        if event.at > until_ns:
            break
        if isinstance(event, Booted | SnapshotInstalled):
            is_included = False
        elif _applies(event, entry) and event.at <= since_ns:
            is_included = True
    return is_included


def _applies(event: NodeEvent, entry: AcknowledgedEntry) -> bool:
    return isinstance(event, Applied) and (event.index, event.term) == (entry.index, entry.term)
