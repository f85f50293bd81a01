"""Diagnose the cause of a violation from the history alone: which faults were active, and where.

A diagnosis is always about the answer or event in the anomaly's headline.  A system that records
more than its history can say more, through its ``Inspector``.  This module does no I/O.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from itertools import chain, islice
from operator import attrgetter
from typing import Final, NamedTuple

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
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.calls.call import Ok, Txn
from hearsay.histories.cluster.fault_effects import Effect
from hearsay.histories.history import History
from hearsay.histories.initial_state import infer_initial_values
from hearsay.histories.journal.messages import RecordedMessage, is_client
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import (
    format_seconds,
    format_times,
    join_sentences,
)
from hearsay.histories.text.notation import describe_value


class Diagnosis(NamedTuple):
    """The cause of an anomaly, as ``Inspector.diagnose`` returns it; every field may be left out.

    For example: ``Diagnosis("n1 served reads before it had replayed its log", ("n1",))``.

    Attributes:
        description: One or more sentences that say what went wrong, without the last full stop.
            The summary of a failure shows the first three.
        nodes: The nodes to blame.
        at: The time of their error in nanoseconds, if it came before the anomaly showed.
        rule: The protocol rule that they broke; "" to use the general rule for this kind of
            anomaly.
        hint: The likely mistake, if the anomaly looks like a common one.
        candidates: A line for each fault that may be the cause, if nothing singles out one.
    """

    description: str = ""
    nodes: tuple[str, ...] = ()
    at: int | None = None
    rule: str = ""
    hint: str = ""
    candidates: tuple[str, ...] = ()


NO_DIAGNOSIS: Final = Diagnosis()

_UNWRITTEN_READ_KINDS: Final = frozenset(
    {FROM_NOWHERE, FROM_THE_FUTURE, "garbage-read", "thin-air-read", "premature-read"}
    | {"unexpected-element", "unexpected-entry", "unexpected-message"}
)
"""The kinds and symptoms of anomalies in which something was read that nobody had written."""

_EMPTY_READS_MIN: Final = 20
"""It takes this many reads, all empty, to suspect that the client reads wrong keys; a guess."""

_ZEROS: Final = frozenset(map(describe_value, (0, "", False, -1)))
"""The values that a client may wrongly return for a key that does not exist."""


def add_diagnoses(
    verdict: Verdict,
    diagnose: Callable[[Anomaly], Diagnosis],
    leading: Collection[Anomaly] = (),
) -> Verdict:
    """Return ``verdict`` with a diagnosis added to each anomaly that can be explained.

    Besides adding a sentence, a diagnosis may change an anomaly's nodes and rule, and move its time
    back to that of its cause.  ``leading`` has the anomalies of the run's ``Failure``.
    """
    if not isinstance(verdict, Invalid):
        return verdict
    diagnosed = tuple(
        _apply_diagnosis(diagnose(anomaly), anomaly, is_leading=anomaly in leading)
        for anomaly in verdict.anomalies
    )
    return _allow_for_garbled_answers(replace(verdict, anomalies=diagnosed))


def _allow_for_garbled_answers(verdict: Invalid) -> Invalid:
    """If a read has returned a value that nobody wrote, warn that losses may only seem so.

    A value that was there before the run, or the reply to another client's call, can pass for an
    old value of this key.  The count of lost writes would then be fiction, so it is left out.
    """
    unwritten = [anomaly for anomaly in verdict.anomalies if _reads_unwritten_value(anomaly)]
    if not unwritten:
        return verdict

    has_loss = any(anomaly.severity is Severity.LOSS for anomaly in verdict.anomalies)
    suspects_set_up = any(anomaly.hint for anomaly in unwritten)  # Such as data of an earlier run.
    loss_count_is_unreliable = has_loss or suspects_set_up
    if loss_count_is_unreliable:
        verdict = replace(verdict, loss="")
    return replace(verdict, anomalies=tuple(map(_with_hint_at_garbled_answers, verdict.anomalies)))


def diagnose_by_faults(
    history: History, anomaly: Anomaly, describe_node: Callable[[Op], str] = lambda _: ""
) -> Diagnosis:
    """Blame a fault if the history has evidence for that, and otherwise list the candidates.

    ``describe_node`` returns a sentence about the state of the node that answered an operation, or
    "" if nothing is known of it.
    """
    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    answered = [op for op in ops if isinstance(op.outcome, Ok)]
    if (culprit := culprit_of(anomaly, answered)) is None:
        found = explain_node_anomaly(history, anomaly)
        return Diagnosis(found.description, candidates=found.candidates)

    found = explain_by_faults(history, anomaly, culprit)
    # In a longer cycle, no single answer is the wrong one.
    node_state = describe_node(culprit) if len(anomaly.cycle) <= 2 else ""
    description = join_sentences(found.description, node_state)
    if found.nodes:  # The history shows who is to blame, so neither a hint nor a list is needed.
        return Diagnosis(description, found.nodes)
    nodes = (culprit.node,) if culprit.node and not anomaly.cycle else ()
    return Diagnosis(description, nodes, hint=_hint(anomaly, history), candidates=found.candidates)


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
        description = join_sentences(unsent, by_faults.description)
        return by_faults._replace(description=description, nodes=(node,))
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
    if stop:
        description += f". It was stopped in between ({stop})"
    return Diagnosis(description, (node,))


def _diagnose_dropped(
    history: History, element: str, node: str, sent: Sequence[RecordedMessage]
) -> Diagnosis:
    """Say that none of the messages that were ``sent`` to ``node`` with ``element`` arrived."""
    origins = [f"by {message.source} at {format_seconds(message.departed)}" for message in sent]
    if len(origins) > 2:
        origins = [f"first {origins[0]}", f"last {origins[-1]}"]
    dropped = {1: "dropped", 2: "dropped both times"}.get(len(sent), "dropped each time")
    reason = describe_active_faults(history.effective_faults, [node], sent[-1].departed)
    circumstance = f". When it was last sent, {reason}" if reason else ""
    return Diagnosis(
        f"{element} was sent to {node} {format_times(len(sent))} ({' and '.join(origins)}),"
        f" {dropped}, and never sent again before that read{circumstance}",
        (*dict.fromkeys(message.source for message in sent), node),
    )


def culprit_of(anomaly: Anomaly, answered: Sequence[Op]) -> Op | None:
    """Return the operation that ``anomaly`` blames, or else the one that was answered last."""
    return max(answered, key=lambda op: (op.index == anomaly.culprit, op.completed), default=None)


def _apply_diagnosis(diagnosis: Diagnosis, anomaly: Anomaly, *, is_leading: bool) -> Anomaly:
    anomaly = replace(
        anomaly,
        diagnosis=join_sentences(anomaly.diagnosis, diagnosis.description),
        candidates=tuple(diagnosis.candidates),
    )
    cites_ops = bool(anomaly.evidence)
    if not cites_ops and not is_leading:
        # Suppose that n1 loses an entry at 5 s, and crashes because of that at 9 s.  If we moved
        # the crash back to a fault at 4 s, it would look like the cause of the loss.
        return anomaly

    if diagnosis.at is not None:
        anomaly = _moved_to_cause(anomaly, diagnosis.at)
    keeps_own_nodes = cites_ops and bool(anomaly.nodes)
    if diagnosis.nodes and not keeps_own_nodes:
        anomaly = replace(anomaly, nodes=diagnosis.nodes)
    return replace(
        anomaly, rule=diagnosis.rule or anomaly.rule, hint=diagnosis.hint or anomaly.hint
    )


def _moved_to_cause(anomaly: Anomaly, cause_ns: int) -> Anomaly:
    """Return ``anomaly`` with the time of its cause in ``at``, and of its symptom in ``until``."""
    # A stall that began even earlier than the diagnosis knows is still shown where it began.
    span = anomaly.span if anomaly.span and anomaly.span.at_ns < cause_ns else None
    return replace(anomaly, at=cause_ns, until=anomaly.at, span=span)


def _symptom_time(anomaly: Anomaly, history: History) -> int | None:
    """Return when ``anomaly`` showed, whether or not it has been moved to its cause."""
    if anomaly.span:
        return anomaly.span.at_ns
    return anomaly.until or visible_at(anomaly, history)


def _with_hint_at_garbled_answers(anomaly: Anomaly) -> Anomaly:
    if anomaly.hint or anomaly.severity is not Severity.LOSS:
        return anomaly
    hint = (
        "other answers of this run have values that nobody wrote to their keys, so this answer may"
        " be garbled too, and the write not lost; look into those answers first"
    )
    return replace(anomaly, hint=hint)


def _is_before_faults(anomaly: Anomaly, history: History) -> bool:
    symptom_ns = _symptom_time(anomaly, history)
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
