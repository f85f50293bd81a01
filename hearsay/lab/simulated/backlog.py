"""Check that a leader limits how many uncommitted entries it accepts."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.checker.verdict import Anomaly, Invalid, Observations, Verdict, conclude
from hearsay.histories.cluster.trace import (
    Appended,
    Booted,
    Committed,
    NodeEvent,
    RoleChanged,
    TermAdopted,
)

SOURCE: Final = "Welsh, Culler & Brewer 2001 (SEDA): admission control; Raft sets no backlog limit"


def check_backlog(traces: Mapping[str, Sequence[NodeEvent]], entries_max: int) -> Verdict:
    """Check that no leader ever held more than ``entries_max`` uncommitted entries of its own term.

    Cost: O(n) in the number of events.
    """
    most = appended = 0
    for node in sorted(traces):
        own: deque[int] | None = None
        for event in traces[node]:
            match event:
                case RoleChanged(role=role):
                    own = deque() if role == "leader" else None
                case TermAdopted() | Booted():
                    own = None
                case Appended(index=index) if own is not None:
                    own.append(index)
                    appended += 1
                    most = max(most, len(own))
                    if len(own) > entries_max:
                        return Invalid((_anomaly(node, event, len(own), entries_max),))
                case Committed(index=index) if own is not None:
                    while own and own[0] <= index:
                        own.popleft()
                case _:
                    pass
    observed = Observations(used=appended, what="entries appended by leaders")
    return conclude((), observed, f"longest uncommitted backlog: {most}; limit: {entries_max}")


def _anomaly(node: str, event: Appended, held: int, entries_max: int) -> Anomaly:
    return Anomaly(
        kind="unbounded backlog",
        source=SOURCE,
        evidence=(),
        explanation=f"{node}, leader of term {event.term}, appended entry {event.index} at"
        f" {event.at / 1e9:.3f} s, and so held {held} uncommitted entries of its own; its"
        f" configuration allows only {entries_max}",
        at=event.at,
        nodes=(node,),
    )
