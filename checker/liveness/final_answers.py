"""Check that every node answered at the end of a run, if the verdict rests on those answers."""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import History
from hearsay.histories.op import Op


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
        finals: dict[str, list[Op]] = {op.node: [] for op in history.ops}
        for op in history.ops:
            if op.invoked >= history.last_reads_from:
                finals[op.node].append(op)
        if any(ops for node, ops in finals.items() if node):
            finals.pop("", None)  # These calls reached no node.
        found = [
            Anomaly(
                "no-final-answer",
                f"{node or 'the system'} did not answer its final read, although every fault had"
                f" been healed: {outcome.reason}",
                ops=ops,
                severity=Severity.OUTAGE,
            )
            for node, ops in finals.items()
            if ops and not isinstance(outcome := ops[-1].outcome, Ok)
            if not any(isinstance(op.outcome, Ok) for op in ops)
        ]
        unread_nodes = [node for node, ops in finals.items() if node and not ops]
        detail = f"no final read was made at {', '.join(unread_nodes)}"
        return conclude(
            found,
            Observations(used=sum(map(bool, finals.values())), what="nodes read at the end"),
            undecided=Inconclusive(Cause.NOT_SERVING, detail) if unread_nodes else None,
        )
