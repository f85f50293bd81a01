"""Diagnose the cause of a violation from the history alone: which faults were active, and where.

A diagnosis is always about the answer or event in the anomaly's headline.  A system that records
more than its history can say more, through its ``Inspector``.  This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import chain, islice
from operator import attrgetter
from typing import Final

from hearsay.analysis.diagnosis.fault_context import describe_active_faults, describe_latest_fault
from hearsay.analysis.diagnosis.node_suspects import explain_node_anomaly
from hearsay.analysis.diagnosis.suspects import explain_by_faults
from hearsay.checker.liveness.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.losses.missed_writes import LostAddition, accesses_of
from hearsay.checker.symptoms import (
    FAILED_WRITE,
    FROM_NOWHERE,
    FROM_THE_FUTURE,
    LOST_WRITE,
    STALE_READ,
)
from hearsay.checker.verdicts.anomaly_times import visible_at
from hearsay.checker.verdicts.concurrent_writes import wrong_answer_of
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis, followed_by, preceded_by
from hearsay.checker.verdicts.failure import hint_at
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.calls.call import Txn
from hearsay.histories.cluster.fault_effects import Effect
from hearsay.histories.history import History
from hearsay.histories.initial_state import infer_initial_values
from hearsay.histories.journal.messages import RecordedMessage, is_client
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import (
    format_seconds,
    format_times,
)
from hearsay.histories.text.notation import describe_value

_UNWRITTEN_READ_KINDS: Final = frozenset(
    {FROM_NOWHERE, FROM_THE_FUTURE, "garbage-read", "thin-air-read", "premature-read"}
    | {"unexpected-element", "unexpected-entry", "unexpected-message"}
)
"""The kinds and symptoms of anomalies in which something was read that nobody had written."""

_EMPTY_READS_MIN: Final = 20
"""It takes this many reads, all empty, to suspect that the client reads wrong keys; a guess."""

_GARBLED_HINT: Final = (
    "other answers of this run have values that nobody wrote to their keys, so this answer may"
    " be garbled too, and the write not lost; look into those answers first"
)

_ZEROS: Final = frozenset(map(describe_value, (0, "", False, -1)))
"""The values that a client may wrongly return for a key that does not exist."""


def add_diagnoses(verdict: Verdict, diagnose: Callable[[Anomaly], Diagnosis]) -> Verdict:
    """Return ``verdict`` with the diagnosis of each anomaly that can be explained."""
    if not isinstance(verdict, Invalid):
        return verdict

    diagnoses = {}
    for anomaly in verdict.anomalies:
        # The check may have noted already that a node refused its damaged files.
        found = _continued(verdict.diagnosis_of(anomaly), diagnose(anomaly))
        if found != NO_DIAGNOSIS:
            diagnoses[anomaly] = found
    return _allow_for_garbled_answers(replace(verdict, diagnoses=frozendict(diagnoses)))


def _continued(first: Diagnosis, second: Diagnosis) -> Diagnosis:
    # A user's inspector may give lists.
    as_tuples = second._replace(
        nodes=tuple(second.nodes),
        candidates=tuple(second.candidates),
        moments=(*first.moments, *second.moments),
    )
    return preceded_by(first.description, as_tuples)


def _allow_for_garbled_answers(verdict: Invalid) -> Invalid:
    """If a read has returned a value that nobody wrote, warn that losses may only seem so.

    A value that was there before the run, or the reply to another client's call, can pass for an
    old value of this key.  The count of lost writes would then be fiction, so it is left out.
    """
    unwritten = [anomaly for anomaly in verdict.anomalies if _reads_unwritten_value(anomaly)]
    if not unwritten:
        return verdict

    def has_hint(anomaly: Anomaly) -> bool:
        return bool(hint_at(anomaly, verdict.diagnosis_of(anomaly)))

    losses = [anomaly for anomaly in verdict.anomalies if anomaly.severity is Severity.LOSS]
    suspects_set_up = any(map(has_hint, unwritten))  # Such as data of an earlier run.
    warned = {
        loss: verdict.diagnosis_of(loss)._replace(hint=_GARBLED_HINT)
        for loss in losses
        if not has_hint(loss)
    }
    return replace(
        verdict,
        loss="" if losses or suspects_set_up else verdict.loss,
        diagnoses=frozendict({**verdict.diagnoses, **warned}),
    )


def diagnose_by_faults(
    history: History, anomaly: Anomaly, describe_node: Callable[[Op], str] = lambda _: ""
) -> Diagnosis:
    """Blame a fault if the history has evidence for that, and otherwise list the candidates.

    ``describe_node`` returns a sentence about the state of the node that answered an operation, or
    "" if nothing is known of it.
    """
    if (culprit := wrong_answer_of(anomaly, history)) is None:
        return explain_node_anomaly(history, anomaly)

    found = explain_by_faults(history, anomaly, culprit)
    cycle = anomaly.cycle
    if len(cycle) <= 2:  # In a longer cycle, no single answer is the wrong one.
        found = followed_by(found, describe_node(culprit))
    if found.nodes:  # The history shows who is to blame, so no hint is needed.
        return found
    nodes = (culprit.node,) if culprit.node and not cycle else ()
    return found._replace(nodes=nodes, hint=_hint(anomaly, history))


def diagnose_by_messages(
    history: History, lost: LostAddition, messages: Iterable[RecordedMessage], by_faults: Diagnosis
) -> Diagnosis:
    """Say what became of the messages that should have brought an element to a node.

    ``messages`` must be all messages of the run.  Where they point to no fault, the diagnosis
    ``by_faults`` does.
    """
    node = lost.read.node
    element = describe_value(lost.element)
    to_node = [
        message
        for message in messages
        if message.target == node and not is_client(message.source)
        if lost.add.invoked <= message.departed <= lost.read.invoked
    ]
    with_element = [message for message in to_node if message.mentions(lost.element)]
    with_element.sort(key=attrgetter("departed"))

    for message in with_element:
        if message.arrived and message.arrived < lost.read.invoked:
            return _diagnose_received(history, lost, message)

    # Nothing is proved if a message with the element arrived during the read.  A message that was
    # recorded only in part may have had the element, too.
    arrived_during_read = any(message.arrived for message in with_element)
    may_have_arrived = any(message.arrived and message.is_truncated for message in to_node)
    if arrived_during_read or may_have_arrived:
        return by_faults

    if not with_element:
        unsent = f"no message with {element} was sent to {node} before that read"
        return preceded_by(unsent, by_faults)._replace(nodes=(node,))
    return _diagnose_dropped(history, element, node, with_element)


def _diagnose_received(history: History, lost: LostAddition, message: RecordedMessage) -> Diagnosis:
    """Say that the node had received the element in ``message``, and has forgotten it."""
    node, element = lost.read.node, describe_value(lost.element)
    origin = f"from {message.source} at {format_seconds(message.arrived or 0)}"
    description = f"before that read, {node} had received a message with {element} ({origin})"

    stop = describe_latest_fault(
        history.effective_faults,
        Effect.ENDS_PROCESS,
        node,
        lost.read.invoked,
        since_ns=message.departed,
    )
    remarks = (f"it was stopped in between ({stop})",) if stop else ()
    return Diagnosis(description, (node,), remarks=remarks)


def _diagnose_dropped(
    history: History, element: str, node: str, sent: Sequence[RecordedMessage]
) -> Diagnosis:
    """Say that none of the messages that were ``sent`` to ``node`` with ``element`` arrived."""
    origins = [f"by {message.source} at {format_seconds(message.departed)}" for message in sent]
    if len(origins) > 2:
        origins = [f"first {origins[0]}", f"last {origins[-1]}"]
    dropped = {1: "dropped", 2: "dropped both times"}.get(len(sent), "dropped each time")
    reason = describe_active_faults(history.effective_faults, [node], sent[-1].departed)
    return Diagnosis(
        f"{element} was sent to {node} {format_times(len(sent))} ({' and '.join(origins)}),"
        f" {dropped}, and never sent again before that read",
        (*dict.fromkeys(message.source for message in sent), node),
        remarks=(f"when it was last sent, {reason}",) if reason else (),
    )


def _is_before_faults(anomaly: Anomaly, history: History) -> bool:
    symptom_ns = visible_at(anomaly, history)
    if symptom_ns is None:
        return False
    return all(symptom_ns < fault.began - FAULT_ONSET_SLACK_NS for fault in history.faults)


def _reads_unwritten_value(anomaly: Anomaly) -> bool:
    return not _UNWRITTEN_READ_KINDS.isdisjoint((anomaly.kind, anomaly.symptom))


def _hint(anomaly: Anomaly, history: History) -> str:
    """Name the likely mistake in the user's client or system file; "" if there is none."""
    if anomaly.symptom == FAILED_WRITE:
        return (
            "make sure that your client reports a failure only if the call certainly had no effect"
        )
    if anomaly.symptom in (LOST_WRITE, STALE_READ) and _has_only_empty_reads(history):
        return (
            "no read found any value, so make sure that your client reads the keys that it writes"
        )
    if _reads_unwritten_value(anomaly) and _is_before_faults(anomaly, history):
        return _hint_at_leftovers(anomaly, history)
    return ""


def _hint_at_leftovers(anomaly: Anomaly, history: History) -> str:
    """Say why keys may have held values before anybody wrote to them; "" if none did."""
    initial_values = infer_initial_values(history, before_writes=True).values()
    # A write replaces an old value, but not old elements, so those may show after writes too.
    leftovers = {*map(describe_value, initial_values), *anomaly.elements}
    if not leftovers:
        return ""
    if len(leftovers) == 1 and leftovers <= _ZEROS:
        (zero,) = leftovers
        return f"a key that was never written must be read as null (None), not as {zero}"
    return (
        "the data may be left from an earlier run. Keep it in node.directory, which is new for each"
        " run, or delete it in setup()"
    )


def _has_only_empty_reads(history: History) -> bool:
    """Return whether there are many reads, and all of them found their key empty."""
    reads = (op for op in history.ops if op.call.read_only and not isinstance(op.call, Txn))
    values = (access.value for op in reads for access in accesses_of(op))
    first = list(islice(values, _EMPTY_READS_MIN))
    return len(first) == _EMPTY_READS_MIN and all(value is None for value in chain(first, values))
