"""Check that the final calls of a run were answered, since the verdict rests on those answers."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.calls.call import (
    Acquire,
    Dequeue,
    Enqueue,
    Failed,
    Ok,
    Poll,
    Release,
    Txn,
    Value,
    key_of,
)
from hearsay.histories.calls.op_classes import EMPTY_QUEUE_ANSWERS
from hearsay.histories.cluster.event import Event, NodeDied, NotRecovered
from hearsay.histories.final_reads import is_from_run, steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_call, describe_key

_NO_NODE: Final = ""
"""The ``Op.node`` of a call that reached no node, or an unknown one."""


@dataclass(frozen=True, slots=True)
class FinalAnswersChecker(Checker):
    """Check that each node that clients ever asked has answered one of the final calls.

    A node that stays silent could hide any loss.  The verdict is invalid if the node answered none
    of its final calls, and inconclusive if it got none.
    """

    name = "final-reads"
    guarantee = ""  # It only supports the checker of a workload, which speaks for it.
    is_progress = True
    needs_run = True

    def check(self, history: History, budget: Budget) -> Verdict:  # noqa: ARG002  O(n) needs no budget.
        final_calls: dict[str, list[Op]] = {op.node: [] for op in history.ops}
        for op in history.ops:
            if op.invoked >= history.last_reads_from:
                final_calls[op.node].append(op)
        called = {node: ops for node, ops in final_calls.items() if ops}

        # A smart client that fails to connect has reached no node.  If n0 and n1 got their final
        # calls, such a failure says nothing about any node, so it counts only if there is no other.
        if called.keys() - {_NO_NODE}:
            called.pop(_NO_NODE, None)
        anomalies = [
            anomaly for node, ops in called.items() if (anomaly := _silent_node_anomaly(node, ops))
        ]

        undecided = None
        if uncalled := [node for node in final_calls if node != _NO_NODE and node not in called]:
            detail = f"no final read was made at {', '.join(uncalled)}"
            undecided = Inconclusive(Cause.NOT_SERVING, detail)

        observed = Observations(used=len(called), what="nodes read at the end", noun="node")
        return conclude(anomalies, observed, undecided=undecided)


def _silent_node_anomaly(node: str, final_calls: Sequence[Op]) -> Anomaly | None:
    """Return an anomaly unless ``node`` has answered one of its ``final_calls``."""
    last_reason = ""
    for op in final_calls:
        if isinstance(op.outcome, Ok):
            return None
        last_reason = op.outcome.reason

    who = "the system" if node == _NO_NODE else node
    return Anomaly(
        "no-final-answer",
        f"{who} did not answer its final read, although every fault had been healed: {last_reason}",
        ops=final_calls,
        severity=Severity.OUTAGE,
    )


def check_final_calls(history: History, events: Sequence[Event]) -> Inconclusive | None:
    """Return ``Inconclusive`` if no node answered some final call, which could hide a loss."""
    if not is_from_run(history):
        return None
    unanswered = _unanswered_final_calls(history)
    if not unanswered:
        return None
    if any(type(event) in (NodeDied, NotRecovered) for event in events):
        return None  # That failure is reported already, and explains this one.

    call = unanswered[0].call
    if type(call) is Dequeue:
        problem = (
            f"the final dequeues never found {describe_key(call.key)} empty, so it is unknown what"
            " it lost (for an empty queue, your client must return Ok(), and not Failed)"
        )
    else:
        problem = f"no node answered the final {describe_call(call)}, so a loss would not show"
    reason = reasons_of(History(tuple(unanswered)))[0].text
    return Inconclusive(Cause.NOT_SERVING, f"{problem}; most frequent reason: {reason}")


def _unanswered_final_calls(history: History) -> list[Op]:
    """Return the failed final calls that were to show something which no other one has shown."""
    ops = history.through_final_reads().ops
    first_final = bisect_left(ops, history.last_reads_from, key=attrgetter("invoked"))
    finals = ops[first_final:]
    # A lock may be refused for good reason; the driver knows which ones must not be.
    reads = (op for op in finals if type(op.call) not in (Acquire, Release))
    failed = [op for op in reads if type(op.outcome) is not Ok]
    if not failed:
        return []

    answered = {name for op in finals if _is_answered(op) for name in _step_names(op)}
    # A key that no call has ever reached has nothing to lose.
    reached = {
        key_of(step)
        for op in ops[:first_final]
        if type(op.outcome) is not Failed
        for step in (op.call, *steps_of(op.call))
    }

    unfinished_queues = _queues_with_elements(ops)

    def may_hide_loss(op: Op) -> bool:
        if type(op.call) is Dequeue and op.call.key not in unfinished_queues:
            return False
        keys = {key_of(step) for step in steps_of(op.call)}
        has_data = "" in keys or not keys.isdisjoint(reached)
        return has_data and not answered.issuperset(_step_names(op))

    return list(filter(may_hide_loss, failed))


def _queues_with_elements(ops: Sequence[Op]) -> set[str]:
    """Return the queues with an acknowledged element that no dequeue has delivered."""
    enqueued: set[tuple[str, Value]] = set()
    dequeued: set[tuple[str, Value]] = set()
    for op in ops:
        match op.call, op.outcome:
            case Enqueue(key, element), Ok():
                enqueued.add((key, element))
            case Dequeue(key), Ok(values=(element,)):
                dequeued.add((key, element))
            case _:
                pass
    return {key for key, _ in enqueued - dequeued}


def _is_answered(op: Op) -> bool:
    if type(op.call) is Dequeue:
        return op.outcome in EMPTY_QUEUE_ANSWERS  # Only that shows what the queue has lost.
    return type(op.outcome) is Ok


def _step_names(op: Op) -> set[tuple[str, str]]:
    """Name what ``op`` asks for; two reads of x and of y ask for the same as one read of both."""
    store = op.call.key if type(op.call) is Txn else ""
    # Polls of one log differ in their offsets; its checker knows whether they reached its end.
    return {(store, step.key if type(step) is Poll else repr(step)) for step in steps_of(op.call)}
