"""Describe replication lag that remained: the nodes did not catch up after all faults had ended.

The driver waits for them to catch up, and journals the result as ``LagChecked``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from hearsay.checker.liveness.failed_recovery import describe_recovery_timeout
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.event import Event, FaultEnded, LagChecked
from hearsay.histories.cluster.trace import NodeEvent, RoleChanged, Voted

NEVER_CATCHES_UP: Final = "never settles"
"""The kind of the anomaly.  Users' files contain it in signatures, so it keeps this wording."""

MEMBER_LAGS: Final = "member lags"
"""The symptom of the anomaly if a node's status shows that it is behind the leader."""

ELECTIONS_SHOWN: Final = 3
"""The anomaly describes this many of the latest elections."""


def lag_anomaly(
    check: LagChecked, events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Anomaly:
    """Return the anomaly that says which node waited for which, and how the last elections went."""
    healed_ns = max((event.time for event in events if isinstance(event, FaultEnded)), default=0)
    return Anomaly(
        kind=NEVER_CATCHES_UP,
        severity=Severity.NODE_TROUBLE,
        symptom=MEMBER_LAGS if has_lagging_member(check) else "",
        explanation="the nodes did not catch up with each other"
        f" {describe_recovery_timeout(check.timeout_ns)}: {check.detail}",
        details=(*_describe_waits(check), *_describe_elections(traces)),
        at=check.time,
        since=min(_lag_starts_ns(check), default=healed_ns),
        nodes=_nodes_to_blame(check),
    )


def has_lagging_member(check: LagChecked) -> bool:
    """Return whether the status of some node showed that it was behind the leader."""
    return bool(_lag_starts_ns(check))


def _lag_starts_ns(check: LagChecked) -> list[int]:
    """Return since when each lagging member has been behind the leader."""
    return [wait.lags_since for wait in check.waits if wait.lags_since is not None]


def _nodes_to_blame(check: LagChecked) -> tuple[str, ...]:
    # If n2 waits for n1, and n1 is behind but waits for nobody, the cause lies at n1.  If they wait
    # for each other, we cannot tell, and name both.
    roots = [wait for wait in check.waits if not wait.awaits]
    return tuple(dict.fromkeys(wait.node for wait in roots or check.waits))


def _describe_waits(check: LagChecked) -> Iterator[str]:
    for wait in check.waits:
        awaited = f" waits for {', '.join(wait.awaits)}" if wait.awaits else ""
        yield f"{wait.node}{awaited}: {wait.reason}"


def _describe_elections(traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[str]:
    """Describe the latest elections, one line each: candidates, votes and winner.

    The final line names the nodes that asked for pre-votes in the highest term, if any did.
    """
    candidates: dict[int, list[str]] = {}
    votes: dict[int, list[str]] = {}
    winners: dict[int, str] = {}
    pre_candidates: dict[int, list[str]] = {}
    for node in sorted(traces):
        for event in traces[node]:
            match event:
                case RoleChanged(role="candidate", term=term):
                    candidates.setdefault(term, []).append(node)
                case RoleChanged(role="leader", term=term):
                    winners[term] = node
                case RoleChanged(role="pre_candidate", term=term):
                    pre_candidates.setdefault(term, []).append(node)
                case Voted(term=term, candidate=candidate):
                    votes.setdefault(term, []).append(f"{node} for {candidate}")
                case _:
                    pass

    for term in sorted(candidates.keys() | winners.keys())[-ELECTIONS_SHOWN:]:
        names = ", ".join(candidates.get(term, ["nobody"]))
        voted = ", ".join(votes.get(term, ["nobody"]))
        winner = winners.get(term, "nobody")
        yield f"term {term}: {names} campaigned; votes: {voted}; {winner} won"

    last_term = max([*candidates, *winners, *pre_candidates], default=0)
    if last_term in pre_candidates:
        names = ", ".join(dict.fromkeys(pre_candidates[last_term]))
        yield f"term {last_term}: {names} asked for pre-votes"
