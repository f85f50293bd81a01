"""Check that no node died by itself, and that the cluster recovered from all faults."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from hearsay.checker.verdict import Anomaly, Cause, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    LogAlarm,
    NodeDied,
    Settled,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import may_forget
from hearsay.histories.cluster.log_lines import fatal_line, without_numbers
from hearsay.histories.cluster.trace import Booted, NodeEvent, RoleChanged, Voted

SOURCE = "Ongaro 2014, section 3.9 (availability); Jepsen: a system must survive its faults"

ELECTIONS_SHOWN: Final = 3
"""The number of recent elections to describe when the cluster does not settle."""


def check_liveness(events: Iterable[Event], traces: Mapping[str, Sequence[NodeEvent]]) -> Verdict:
    """Judge whether the nodes survived the run and recovered from its faults.

    Invalid if a node died that nobody killed, if a node logged a forbidden line, if a node lost its
    data although no fault hit its disk, or if the healed cluster did not settle (agree on one
    leader and one log). In the last case the anomaly says which node waited for which, and how the
    last elections went. Inconclusive if the run ended too early to tell, or if Hearsay may have
    caused the trouble itself.
    """
    seen = without_calls(events)
    deaths = [event for event in seen if isinstance(event, NodeDied)]
    settled = [event for event in seen if isinstance(event, Settled)]
    doubts = [f"{_last_words(death)}; {death.excuse}" for death in deaths if death.excuse]
    alarms = [event for event in seen if isinstance(event, LogAlarm)]
    doubts += [f"{it.node} logged: {it.line}; {it.excuse}" for it in alarms if it.excuse]
    doubts += [f"{event.words}; {event.excuse}" for event in settled if event.excuse]
    anomalies = [
        Anomaly(
            kind="unexpected death",
            symptom=_symptom(death),
            source=SOURCE,
            evidence=(),
            explanation=_last_words(death),
            details=death.last_lines,
            at=death.time,
            nodes=(death.node,),
        )
        for death in deaths
        if not death.excuse
    ]
    anomalies += [
        Anomaly(
            kind="log alarm",
            symptom=without_numbers(alarm.line),
            source="Logs.alarms",
            evidence=(),
            explanation=f"{alarm.node} logged, at or before {alarm.time / 1e9:.3f} s: {alarm.line}",
            details=(f"the line matches {alarm.pattern!r}",),
            at=alarm.time,
            nodes=(alarm.node,),
        )
        for alarm in alarms
        if not alarm.excuse
    ]
    anomalies += _forgotten(seen, traces)
    anomalies += [
        Anomaly(
            kind="never settles",
            source=SOURCE,
            evidence=(),
            explanation=f"the cluster did not settle after every fault was healed: {event.detail}",
            details=(*_waits(event), *_elections(traces)),
            at=event.time,
            since=max((end.time for end in seen if isinstance(end, FaultEnded)), default=0),
            nodes=_stuck(event),
        )
        for event in settled
        if not event.settled and not doubts
    ]
    doubt = Inconclusive(Cause.INCOMPLETE_EVIDENCE, doubts[0]) if doubts else None
    if not settled and not anomalies:
        return doubt or Inconclusive(
            Cause.INCOMPLETE_EVIDENCE, "the run ended before the cluster could settle"
        )
    observed = Observations(used=len(settled), what="times that the cluster settled")
    return conclude(anomalies, observed, settled[-1].detail if settled else "", doubt)


def _symptom(death: NodeDied) -> str:
    """Return the exit status and the fatal line, or else what is constant in how the node ended."""
    if (status := death.exit_status) is None:
        return without_numbers(death.status)
    name = f"exit code {status}" if isinstance(status, int) else status
    # Other signals come without warning, so the last line is whatever the node was busy with.
    chose_to_end = isinstance(status, int) or status == "SIGABRT"
    line = without_numbers(fatal_line(death.last_lines, may_be_any=chose_to_end))
    return f"{name}: {line}" if line else name


def _last_words(death: NodeDied) -> str:
    return f"{death.node} died by itself at {death.time / 1e9:.3f} s: {death.status}"


def _forgotten(
    events: Iterable[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Iterator[Anomaly]:
    """Yield an anomaly for each node that lost its data although no fault had hit its disk."""
    excused = {
        node
        for event in events
        if isinstance(event, FaultBegan) and may_forget(event.kind)
        for node in event.nodes
    }
    for node in sorted(traces.keys() - excused):
        for event in traces[node]:
            if isinstance(event, Booted) and event.recovering:
                yield Anomaly(
                    kind="forgets",
                    source=SOURCE,
                    evidence=(),
                    explanation=f"{node} started at {event.at / 1e9:.3f} s without the data that it"
                    " had written, although no fault had removed or damaged that data",
                    at=event.at,
                    nodes=(node,),
                )
                break


def _stuck(event: Settled) -> tuple[str, ...]:
    """Return the nodes to blame for a cluster that did not settle.

    These are the stuck nodes that wait for no other node or, if there are none, all stuck nodes.
    """
    by_themselves = [wait for wait in event.waits if not wait.awaits]
    return tuple(dict.fromkeys(wait.node for wait in by_themselves or event.waits))


def _waits(event: Settled) -> Iterator[str]:
    for wait in event.waits:
        whom = f" waits for {', '.join(wait.awaits)}" if wait.awaits else ""
        yield f"{wait.node}{whom}: {wait.reason}"


def _elections(traces: Mapping[str, Sequence[NodeEvent]]) -> Iterator[str]:
    """Describe the latest elections, one line each: candidates, votes and winner.

    The final line names the nodes that asked for pre-votes in the highest term, if any did.
    """
    candidates: dict[int, list[str]] = {}
    votes: dict[int, list[str]] = {}
    winners: dict[int, str] = {}
    asked: dict[int, list[str]] = {}
    for node in sorted(traces):
        for event in traces[node]:
            match event:
                case RoleChanged(role="candidate", term=term):
                    candidates.setdefault(term, []).append(node)
                case RoleChanged(role="leader", term=term):
                    winners[term] = node
                case RoleChanged(role="pre_candidate", term=term):
                    asked.setdefault(term, []).append(node)
                case Voted(term=term, candidate=candidate):
                    votes.setdefault(term, []).append(f"{node} for {candidate}")
                case _:
                    pass
    for term in sorted(candidates.keys() | winners.keys())[-ELECTIONS_SHOWN:]:
        names = ", ".join(candidates.get(term, ["nobody"]))
        voted = ", ".join(votes.get(term, ["nobody"]))
        won = f"{winners[term]} won" if term in winners else "nobody won"
        yield f"term {term}: {names} campaigned; votes: {voted}; {won}"
    last = max([*candidates, *winners, *asked], default=0)
    if last in asked:
        names = ", ".join(dict.fromkeys(asked[last]))
        yield f"term {last}: {names} asked for pre-votes"
