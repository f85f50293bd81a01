"""Diagnose the cause of a violation from the history alone: which fault was active, and where.

A diagnosis is always about the answer or event in the anomaly's headline.  A system that records
more than its history can say more, through its ``Inspector``.  This module does no I/O.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import combinations
from operator import attrgetter
from typing import Final, NamedTuple

from hearsay.analysis.fault_context import (
    clock_shifted_nodes,
    describe_active_faults,
    describe_latest_fault,
    describe_restart_crash,
)
from hearsay.checker.anomaly_times import visible_at
from hearsay.checker.fault_timeline import FAULT_ONSET_SLACK_NS
from hearsay.checker.linearizability.explanation.phrases import OpDescriber
from hearsay.checker.linearizability.explanation.symptoms import FROM_NOWHERE, FROM_THE_FUTURE
from hearsay.checker.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.call import Add, Append, Ok, Read, Txn, Value, Write
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.messages import RecordedMessage, is_client
from hearsay.histories.formatting import (
    describe_duration,
    format_count,
    format_seconds,
    format_times,
)
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.initial_state import infer_initial_values
from hearsay.histories.notation import describe_value, time_formatter_for
from hearsay.histories.op import Op


class Diagnosis(NamedTuple):
    """The cause of an anomaly, as ``Inspector.diagnose`` returns it; every field may be left out.

    For example: ``Diagnosis("n1 served reads before it had replayed its log", ("n1",))``.

    Attributes:
        description: A sentence that says what went wrong, without a full stop.
        nodes: The nodes to blame.
        at: The time of their error in nanoseconds, if it came before the anomaly showed.
        rule: The protocol rule that they broke; "" to use the general rule for this kind of
            anomaly.
        hint: The likely mistake, if the anomaly looks like a common one.
    """

    description: str = ""
    nodes: tuple[str, ...] = ()
    at: int | None = None
    rule: str = ""
    hint: str = ""


NO_DIAGNOSIS: Final = Diagnosis()

_UNWRITTEN_READ_KINDS: Final = frozenset(
    {FROM_NOWHERE, FROM_THE_FUTURE, "garbage-read", "thin-air-read", "premature-read"}
    | {"unexpected-element", "unexpected-entry", "unexpected-message"}
)
"""The kinds and symptoms of anomalies in which something was read that nobody had written."""

_ZEROS: Final = frozenset(map(describe_value, (0, "", False, -1)))


def add_diagnoses(
    verdict: Verdict,
    history: History,
    diagnose: Callable[[Anomaly], Diagnosis],
    first: Anomaly | None = None,
    *,
    is_simulated: bool = False,
) -> Verdict:
    """Return ``verdict`` with a diagnosis added to each anomaly that can be explained.

    Besides adding a sentence, a diagnosis may change an anomaly's nodes and rule, and move its time
    back to that of its cause.  It also says if no fault had begun by then.

    ``first`` is the run's earliest anomaly. Any other anomaly that cites no operations only gains
    the sentence. It may be a consequence of ``first``, and moving it back in time could make it
    look like the cause.
    """
    if not isinstance(verdict, Invalid):
        return verdict
    diagnosed = [
        _apply_diagnosis(diagnose(each), each, is_first=each is first) for each in verdict.anomalies
    ]
    # Most simulations also lose messages and crash nodes at random, which no history lists.
    no_fault_note = f"no {'planned ' if is_simulated else ''}fault had begun by then"
    if not history.faults and not is_simulated:
        no_fault_note = "this run had no faults"
    # A value that was there before the run can pass for an old value of this run.
    has_foreign_values = any(each.hint and _is_unwritten(each) for each in diagnosed)
    return replace(
        verdict,
        loss="" if has_foreign_values else verdict.loss,
        anomalies=tuple(
            replace(each, diagnosis="; ".join(filter(None, (each.diagnosis, no_fault_note))))
            if _is_before_faults(each, history)
            else each
            for each in diagnosed
        ),
    )


def diagnose_by_faults(history: History, anomaly: Anomaly) -> Diagnosis:
    """Name the fault that came between two contradictory answers, or that held a blamed node."""
    if not anomaly.evidence:
        return _diagnose_nodes(history.effective_faults, anomaly)
    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    answered = [op for op in ops if isinstance(op.outcome, Ok)]
    if (culprit := culprit_of(anomaly, answered)) is None:
        return NO_DIAGNOSIS
    blamed = (culprit.node,) if culprit.node and not anomaly.cycle else ()
    found = _diagnose_fault_between(
        history, culprit, answered, OpDescriber(time_formatter_for(ops))
    )
    return found or Diagnosis(nodes=blamed, hint=_hint(anomaly, history))


class LostAddition(NamedTuple):
    """The ``element`` that ``add`` added, and that ``read`` lacks."""

    element: Value
    add: Op
    read: Op


def lost_addition(history: History, anomaly: Anomaly) -> LostAddition | None:
    """Return the element that ``anomaly`` says is missing from a set at some node, if it does."""
    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    match anomaly.kind, ops:
        case "lost-element" | "stale-read", [Op(call=Add(element=element)) as add, *_, read]:
            is_elsewhere = isinstance(read.call, Read) and read.node not in ("", add.node)
            return LostAddition(element, add, read) if is_elsewhere else None
        case _:
            return None


def diagnose_by_messages(
    history: History, lost: LostAddition, messages: Iterable[RecordedMessage]
) -> Diagnosis:
    """Say what became of the messages that should have brought an element to a node.

    ``messages`` must be all messages of the run.
    """
    node = lost.read.node
    element = describe_value(lost.element)
    received = [
        message
        for message in messages
        if message.target == node and not is_client(message.source)
        if lost.add.invoked <= message.departed <= lost.read.invoked
    ]
    sent = sorted((it for it in received if it.mentions(lost.element)), key=attrgetter("departed"))
    if arrived := [it for it in sent if it.arrived and it.arrived < lost.read.invoked]:
        origin = f"from {arrived[0].source} at {format_seconds(arrived[0].arrived or 0)}"
        description = f"{node} received a message that names {element} ({origin}), before that read"
        stop = describe_latest_fault(
            history.effective_faults,
            Effect.ENDS_PROCESS,
            node,
            lost.read.invoked,
            arrived[0].departed,
        )
        if stop:
            description += f", and was stopped in between ({stop})"
        return Diagnosis(description, (node,))
    # The rest of a long message may have had the element, and a late one may have brought it.
    if any(it.arrived and (it.is_truncated or it in sent) for it in received):
        return NO_DIAGNOSIS
    if not sent:
        return Diagnosis(f"no message to {node} named {element} before that read", (node,))
    origins = [f"by {it.source} at {format_seconds(it.departed)}" for it in sent]
    if len(origins) > 2:
        origins = [f"first {origins[0]}", f"last {origins[-1]}"]
    dropped = {1: "dropped", 2: "dropped both times"}.get(len(sent), "dropped each time")
    reason = describe_active_faults(history.effective_faults, node, sent[-1].departed)
    circumstance = f"; when it was last sent, {reason}" if reason else ""
    return Diagnosis(
        f"{element} was sent to {node} {format_times(len(sent))} ({' and '.join(origins)}),"
        f" {dropped}, and never sent again before that read{circumstance}",
        (*dict.fromkeys(it.source for it in sent), node),
    )


def culprit_of(anomaly: Anomaly, answered: Sequence[Op]) -> Op | None:
    """Return the operation that ``anomaly`` blames, or else the one that was answered last."""
    return max(answered, key=lambda op: (op.index == anomaly.culprit, op.completed), default=None)


def with_faults(
    diagnosis: Diagnosis, faults: Sequence[FaultWindow], nodes: Sequence[str], at_ns: int
) -> Diagnosis:
    """Add to a diagnosis the faults that held ``nodes`` at that time."""
    shifted = clock_shifted_nodes(faults)
    active = [describe_active_faults(faults, node, at_ns) for node in nodes if node not in shifted]
    return diagnosis._replace(description="; ".join(filter(None, (diagnosis.description, *active))))


def op_phrase(op: Op, acts: OpDescriber) -> str:
    """Describe an operation as a short noun phrase, such as "process 3's read"."""
    match op.call, op.outcome:
        case Txn(), _:
            return f"process {op.process}'s transaction"
        case Read(), Ok(values=(tuple(), *_)):
            return f"process {op.process}'s read"
        case ((Add(element=element) | Append(element=element)), _):
            return f"process {op.process}'s addition of {describe_value(element)}"
        case _:
            return acts.noun_phrase(op)


def _apply_diagnosis(diagnosis: Diagnosis, anomaly: Anomaly, *, is_first: bool) -> Anomaly:
    description, nodes, at_ns, rule, hint = diagnosis
    if anomaly.evidence:
        nodes = anomaly.nodes or nodes
    elif not is_first:
        return replace(anomaly, diagnosis=description)
    if at_ns is not None:
        anomaly = replace(anomaly, at=at_ns, until=anomaly.at)
    return replace(
        anomaly,
        diagnosis=description,
        nodes=nodes or anomaly.nodes,
        rule=rule or anomaly.rule,
        hint=hint,
    )


def _is_before_faults(anomaly: Anomaly, history: History) -> bool:
    at_ns = anomaly.until or visible_at(anomaly, history)
    return at_ns is not None and all(
        at_ns < fault.began - FAULT_ONSET_SLACK_NS for fault in history.faults
    )


def _is_unwritten(anomaly: Anomaly) -> bool:
    return not _UNWRITTEN_READ_KINDS.isdisjoint((anomaly.kind, anomaly.symptom))


def _hint(anomaly: Anomaly, history: History) -> str:
    """Name the likely mistake behind a read of something that had not been written; else ""."""
    if not _is_unwritten(anomaly) or not _is_before_faults(anomaly, history):
        return ""
    seen = set(map(describe_value, infer_initial_values(history, before_writes=True).values()))
    if not seen and not anomaly.elements:  # A write replaces an old value, but not old elements.
        return ""
    seen |= set(anomaly.elements)
    if len(seen) == 1 and seen <= _ZEROS:
        return f"a key that was never written must be read as null (None), not as {min(seen)}"
    return (
        "data may be left from an earlier run; keep it in node.directory, which is new for each"
        " run, or clear it in setup()"
    )


def _diagnose_nodes(faults: Sequence[FaultWindow], anomaly: Anomaly) -> Diagnosis:
    if anomaly.at is None or not anomaly.nodes:
        return NO_DIAGNOSIS
    is_death = anomaly.kind == "unexpected death" and not clock_shifted_nodes(faults)
    description = (
        describe_restart_crash(faults, anomaly.nodes[-1], 0, anomaly.at) if is_death else ""
    )
    return with_faults(Diagnosis(description), faults, anomaly.nodes, anomaly.at)


def _diagnose_fault_between(
    history: History, culprit: Op, answered: Sequence[Op], acts: OpDescriber
) -> Diagnosis | None:
    """Say which fault came between two of the contradictory ops in ``answered``, if any."""
    latest_first = sorted(answered, key=lambda op: (op is culprit, op.completed), reverse=True)
    located = [op for op in latest_first if op.node]
    for op, earlier in combinations(located, 2):
        first, then = op_phrase(earlier, acts), op_phrase(op, acts)
        nodes = tuple(dict.fromkeys((earlier.node, op.node)))
        faults = {
            fault: f"({fault.kind}, {acts.clock(fault.began)} to {acts.clock(fault.ended)})"
            for fault in reversed(history.effective_faults)
        }
        for fault, label in faults.items():
            if reason := _unreachable_reason(fault, earlier, op):
                description = f"{earlier.node} answered {first} {reason} {label}"
                both = _describe_split_brain(history, fault, earlier.node)
                return Diagnosis(f"{description}, and {op.node} answered {then}{both}", nodes)
        for fault, label in faults.items():
            if _was_stopped_between(fault, earlier, op):
                pause = describe_duration(fault.began - earlier.completed)
                # An answer that was under way when the node stopped is from before its restart.
                is_restarted = op.node == earlier.node and op.invoked > fault.began
                who = "after its restart it" if is_restarted else op.node
                description = (
                    f"{earlier.node} answered {first}, and was stopped {pause} later {label}"
                )
                return Diagnosis(f"{description}; {who} answered {then}", nodes)
    return None


def _describe_split_brain(history: History, fault: FaultWindow, node: str) -> str:
    """Say that ``node`` and a node across the partition both accepted writes; "" if not."""
    cuts = set(fault.cuts)
    writes = Counter(
        op.node
        for op in history.ops
        if fault.began <= op.invoked and op.completed <= fault.ended and _has_written(op)
    )
    if not writes[node]:
        return ""
    nodes = {name for cut in cuts for name in cut} | {op.node for op in history.ops}
    for other, count in writes.most_common():
        # A third node that reaches both could have relayed the writes.
        bridges = nodes - {name for end, name in cuts if end in (node, other)} - {""}
        if {(node, other), (other, node)} <= cuts and not bridges:
            return (
                f"; during that partition {node} accepted"
                f" {format_count(writes[node], 'write')} and"
                f" {other} accepted {count:,}"
            )
    return ""


def _unreachable_reason(fault: FaultWindow, earlier: Op, op: Op) -> str:
    """Say how ``fault`` kept the node that served ``op`` from learning of a previous operation.

    ``earlier`` is that operation. Return a clause such as "while n2 was not running", or "".
    """
    if not fault.began <= earlier.completed <= fault.ended or earlier.node == op.node:
        return ""
    nodes = {earlier.node, op.node}
    if any(set(cut) == nodes for cut in fault.cuts):
        return f"while it was cut off from {op.node}"
    stops = effects_of(fault.kind) & (Effect.ENDS_PROCESS | Effect.PAUSES_PROCESS)
    is_down = stops and op.node in fault.nodes
    return f"while {op.node} was not running" if is_down else ""


def _was_stopped_between(fault: FaultWindow, earlier: Op, op: Op) -> bool:
    """Return whether ``fault`` stopped the node that served ``earlier``, before ``op`` ended."""
    has_ended = effects_of(fault.kind) & Effect.ENDS_PROCESS and earlier.node in fault.nodes
    return bool(has_ended) and earlier.completed <= fault.began <= op.completed


def _has_written(op: Op) -> bool:
    steps = op.call.micro if isinstance(op.call, Txn) else (op.call,)
    return isinstance(op.outcome, Ok) and any(isinstance(s, Add | Append | Write) for s in steps)
