"""Check that a leader limits how many uncommitted entries it accepts."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence

from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Observations, Verdict, conclude
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    Committed,
    NodeEvent,
    RoleChanged,
    TermAdopted,
)


def check_backlog(traces: Mapping[str, Sequence[NodeEvent]], entries_max: int) -> Verdict:
    """Check that no leader ever held more than ``entries_max`` uncommitted entries of its own term.

    Cost: O(n) in the number of events.
    """
    peak = appended = 0
    for node in sorted(traces):
        # The indexes that the node has appended as leader, and not committed yet.  This is ``None``
        # while the node does not lead.
        uncommitted: deque[int] | None = None
        for event in traces[node]:
            match event:
                case RoleChanged(role=role):
                    uncommitted = deque() if role == "leader" else None
                case TermAdopted() | Booted():
                    uncommitted = None
                case Appended(index=index) if uncommitted is not None:
                    uncommitted.append(index)
                    appended += 1
                    peak = max(peak, len(uncommitted))
                    if len(uncommitted) > entries_max:
                        return Invalid((_anomaly(node, event, len(uncommitted), entries_max),))
                case Committed(index=index) if uncommitted is not None:
                    while uncommitted and uncommitted[0] <= index:
                        uncommitted.popleft()
                case _:
                    pass
    observed = Observations(used=appended, what="entries appended by leaders", noun="entry")
    return conclude((), observed, f"longest uncommitted backlog: {peak}; limit: {entries_max}")


def _anomaly(node: str, event: Appended, backlog: int, entries_max: int) -> Anomaly:
    return Anomaly(
        kind="unbounded backlog",
        severity=Severity.NODE_TROUBLE,
        explanation=f"{node}, leader of term {event.term}, appended entry {event.index} at"
        f" {event.at / 1e9:.3f} s, and so held {backlog} uncommitted entries of its own; its"
        f" configuration allows only {entries_max}",
        at=event.at,
        nodes=(node,),
    )
