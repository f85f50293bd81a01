"""Check that every node answered at the end of a run, if the verdict rests on those answers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import History
from hearsay.histories.op import Op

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

        observed = Observations(used=len(called), what="nodes read at the end")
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
