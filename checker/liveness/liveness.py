"""Check that no node died by itself, and that the cluster recovered from all faults."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, assert_never

from hearsay.checker.verdicts.blame import Blame, excused
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.calls.call import Code, Ok
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    LagChecked,
    LogAlarm,
    NodeDied,
    Note,
    NotRecovered,
    without_calls,
)
from hearsay.histories.cluster.fault_effects import may_lose_data
from hearsay.histories.cluster.log_lines import crash_frame, fatal_line, message_of, normalize_line
from hearsay.histories.cluster.trace import Booted, NodeEvent, RoleChanged, Voted
from hearsay.histories.text.formatting import format_seconds, join_names, natural_key

SOURCE = "Ongaro 2014, section 3.9 (availability); Jepsen: a system must survive its faults"

MEMBER_LAGS: Final = "member lags"
"""The symptom of a cluster that did not settle because a node's status shows it to be behind."""

ELECTIONS_SHOWN: Final = 3
"""The number of recent elections to describe when the cluster does not settle."""
MESSAGE_CHARACTERS_MAX: Final = 200
"""The headline of a death quotes at most this much of the node's log."""


def check_liveness(events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]) -> Verdict:
    """Check whether the nodes survived the run and recovered from its faults.

    Invalid if a node died that nobody killed, logged a forbidden line, violated an assertion, or
    lost its data although no fault hit its disk; or if the healed cluster did not serve again, or
    did not settle (agree on one leader and one log).  Inconclusive if the run ended too early to
    tell, or if Hearsay may have caused the trouble itself.
    """
    cluster_events = without_calls(events)
    anomalies = list(_check_data_loss(cluster_events, traces))
    inconclusive = list[Inconclusive]()
    blame = Blame(events)
    dead = _dead_for_good(cluster_events)
    for event in _failure_events(cluster_events):
        match event:
            case NodeDied():
                anomaly, cause = (
                    _death_anomaly(event, is_for_good=event.node in dead),
                    blame.of_node(event.node, event.time),
                )
            case LogAlarm():
                anomaly, cause = _alarm_anomaly(event), blame.of_node(event.node, event.time)
            case AssertionFailed():
                anomaly = _assertion_anomaly(event)
                # Another program checks the system's answers, and those are never excused.
                cause = blame.of_node(event.node, event.time) if event.program == "node" else None
            case NotRecovered():
                anomaly, cause = (
                    _unrecovered_anomaly(event, events),
                    blame.of_failed_recovery(event),
                )
            case LagChecked():
                anomaly = _unsettled_anomaly(event, cluster_events, traces)
                cause = blame.of_delay(event.time)
            case _:
                assert_never(event)
        if cause is not None:
            inconclusive.append(excused(anomaly, cause))
        elif isinstance(event, NotRecovered) and not (event.had_served and event.timeout_ns):
            inconclusive.append(Inconclusive(Cause.NOT_SERVING, anomaly.explanation))
        else:
            anomalies.append(anomaly)
    if not (settled := [event for event in cluster_events if isinstance(event, LagChecked)]):
        inconclusive.append(
            Inconclusive(Cause.INTERRUPTED, "the run ended before its recovery could be checked")
        )
    observed = Observations(used=len(settled), what="times that the cluster settled")
    note = settled[-1].detail if settled else ""
    return conclude(anomalies, observed, note, next(iter(inconclusive), None))


def has_recovered(events: Iterable[Event]) -> bool:
    """Return whether the run with this journal ended with a system that served and had settled."""
    endings = [it for it in without_calls(events) if isinstance(it, NotRecovered | LagChecked)]
    return all(isinstance(it, LagChecked) and it.caught_up for it in endings)


def _failure_events(
    events: Sequence[Event],
) -> Iterator[NodeDied | LogAlarm | AssertionFailed | NotRecovered | LagChecked]:
    """Yield the events that report a failure, except those that follow from another."""
    yield from (event for event in events if isinstance(event, AssertionFailed))
    deaths = [event for event in events if isinstance(event, NodeDied)]
    yield from deaths
    fatal = {(death.node, message_of(fatal_line(death.last_lines)).strip()) for death in deaths}
    for alarm in (event for event in events if isinstance(event, LogAlarm)):
        if (alarm.node, message_of(alarm.line).strip()) not in fatal:
            yield alarm
    # Nodes cannot agree with one that is dead, but they must still serve, and catch up.
    unsettled = [
        event
        for event in events
        if isinstance(event, LagChecked) and not event.caught_up
        if _lag_start_times(event) or not _dead_for_good(events)
    ]
    yield from unsettled
    if all(map(_lag_start_times, unsettled)):
        yield from (event for event in events if isinstance(event, NotRecovered))


def _dead_for_good(events: Sequence[Event]) -> set[str]:
    # Healing starts every node, so one that is dead for good has died again since.
    healing = next((it.time for it in events if isinstance(it, Note) and it.topic == "healing"), 0)
    return {it.node for it in events if isinstance(it, NodeDied) and it.time >= healing}


def _death_anomaly(death: NodeDied, *, is_for_good: bool) -> Anomaly:
    message = _fatal_message(death).strip()[:MESSAGE_CHARACTERS_MAX]
    cause = f"{death.status}: {message}" if message else death.status
    ending = " and stayed down" if is_for_good else ""
    return Anomaly(
        kind="unexpected death",
        severity=Severity.OUTAGE if is_for_good else Severity.NODE_TROUBLE,
        symptom=_symptom(death),
        source=SOURCE,
        explanation=f"{death.node} died by itself at {format_seconds(death.time)}{ending}: {cause}",
        details=death.last_lines,
        at=death.time,
        nodes=(death.node,),
    )


def _alarm_anomaly(alarm: LogAlarm) -> Anomaly:
    message = message_of(alarm.line)
    return Anomaly(
        kind="log alarm",
        severity=Severity.NODE_TROUBLE,
        symptom=normalize_line(message),
        source="Logs.alarms",
        explanation=f"{alarm.node} logged a forbidden line at or before"
        f" {format_seconds(alarm.time)}: {message}",
        details=(f"the line matches {alarm.pattern!r}",),
        at=alarm.time,
        nodes=(alarm.node,),
    )


def _assertion_anomaly(failure: AssertionFailed) -> Anomaly:
    details = {"location": failure.location, "details": failure.details}
    when = f"at or before {format_seconds(failure.time)}"
    return Anomaly(
        kind="failed assertion",
        severity=Severity.NODE_TROUBLE,
        symptom=failure.message,
        source="the system's own assertions",
        explanation=f"{failure.node} {failure.description}, {when}",
        details=(*(f"{name}: {text}" for name, text in details.items() if text), *failure.context),
        at=failure.time,
        nodes=(failure.node,),
    )


def _unrecovered_anomaly(stuck: NotRecovered, events: Sequence[Event]) -> Anomaly:
    failed = [it for it in events if type(it) is Completed and it.op in stuck.ops]
    nodes = sorted({it.node for it in failed if it.node}, key=natural_key)
    late = "an answer that came after the time-out"
    answers = [
        (it.node, late if isinstance(it.outcome, Ok) else it.outcome.reason) for it in failed
    ]
    # Reasons that differ only in a number, such as the length of a time-out, are listed once.
    examples = {normalize_line(reason): reason for _, reason in answers}
    pairs = {(node, normalize_line(reason)) for node, reason in answers}
    reasons = {
        reason: [node for node in nodes if (node, name) in pairs]
        for name, reason in examples.items()
    }
    who = join_names(nodes) if nodes else "the system"
    if not stuck.had_served:
        when = f"in the whole run: {next(iter(reasons), '')}"
    elif stuck.timeout_ns:
        when = _describe_timeout(stuck.timeout_ns)
    else:
        when = (
            f"at the end of the run (they began to fail at {format_seconds(stuck.since)}), but such"
            " calls could not be tried until the recovery time-out"
        )
    explanation = f"{who} served no {stuck.calls} {when}"
    if stuck.out_of:
        explanation = (
            f"{stuck.calls} at {who} still failed when the time for recovery was up:"
            f" {len(failed)} of {stuck.out_of}, against {stuck.share_before:.0%} before the faults."
            f" Fisher's exact test rules out chance. One reason: {next(iter(reasons), '')}"
        )
    details = [
        f"the last calls{f' at {join_names(where)}' if where else ''} ended with: {reason}"
        for reason, where in reasons.items()
    ]
    if stuck.serving:
        details.append(
            f"{stuck.required} nodes must serve such calls again, but only {stuck.serving} did; if"
            " some nodes of your system stand by after a fault by design, set serving_nodes_min"
        )
    if any(isinstance(it.outcome, Ok) or it.outcome.code is Code.TIMED_OUT for it in failed):
        details.append("if such calls are only slow, give each more time with --timeout")
    return Anomaly(
        kind="never recovers",
        severity=Severity.OUTAGE,
        symptom="some nodes" if stuck.serving else (stuck.kind and stuck.service) or "some keys",
        source=SOURCE,
        explanation=explanation,
        details=tuple(details),
        at=stuck.time,
        since=stuck.since,
        nodes=tuple(nodes),
    )


def _unsettled_anomaly(
    event: LagChecked, events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Anomaly:
    """Say which node waited for which, and how the last elections went."""
    healed = max((end.time for end in events if isinstance(end, FaultEnded)), default=0)
    since = min(_lag_start_times(event), default=healed)
    return Anomaly(
        kind="never settles",
        severity=Severity.NODE_TROUBLE,
        symptom=MEMBER_LAGS if _lag_start_times(event) else "",
        source=SOURCE,
        explanation=f"the cluster did not settle {_describe_timeout(event.timeout_ns)}:"
        f" {event.detail}",
        details=(*_describe_waits(event), *_describe_elections(traces)),
        at=event.time,
        since=since,
        nodes=_stuck_nodes(event),
    )


def _lag_start_times(event: LagChecked) -> list[int]:
    """Return since when each member has been behind the leader, by its status."""
    return [wait.lags_since for wait in event.waits if wait.lags_since is not None]


def _describe_timeout(timeout_ns: int) -> str:
    return f"in the {timeout_ns / 1e9:g} s allowed for recovery (recovery_timeout_s)"


def _symptom(death: NodeDied) -> str:
    """Return exit status, fatal line and function, or else what is constant in how a node ended."""
    if (status := death.exit_status) is None:
        return normalize_line(death.status)
    name = f"exit code {status}" if isinstance(status, int) else status
    line = normalize_line(_fatal_message(death))
    frame = crash_frame(death.last_lines) if line else None
    return (f"{name}: {line}" if line else name) + (f" (in {frame.function})" if frame else "")


def _fatal_message(death: NodeDied) -> str:
    """Return the message in which a process that ended by itself logged why; else ""."""
    if (status := death.exit_status) is None:
        return ""
    # Other signals come without warning, so the last line is whatever the node was busy with.
    exited_itself = isinstance(status, int) or status == "SIGABRT"
    return message_of(fatal_line(death.last_lines, fall_back_to_last=exited_itself))


def _check_data_loss(
    events: Iterable[Event], traces: Mapping[str, Sequence[NodeEvent]]
) -> Iterator[Anomaly]:
    """Yield an anomaly for each node that lost its data although no fault had hit its disk."""
    excused = {
        node
        for event in events
        if isinstance(event, FaultBegan) and may_lose_data(event.kind)
        for node in event.nodes
    }
    for node in sorted(traces.keys() - excused):
        for event in traces[node]:
            if isinstance(event, Booted) and event.recovering:
                yield Anomaly(
                    kind="forgets",
                    severity=Severity.NODE_TROUBLE,
                    source=SOURCE,
                    evidence=(),
                    explanation=f"{node} started at {event.at / 1e9:.3f} s without the data that it"
                    " had written, although no fault had removed or damaged that data",
                    at=event.at,
                    nodes=(node,),
                )
                break


def _stuck_nodes(event: LagChecked) -> tuple[str, ...]:
    """Return the nodes to blame for a cluster that did not settle.

    These are the stuck nodes that wait for no other node or, if there are none, all stuck nodes.
    """
    root_waits = [wait for wait in event.waits if not wait.awaits]
    return tuple(dict.fromkeys(wait.node for wait in root_waits or event.waits))


def _describe_waits(event: LagChecked) -> Iterator[str]:
    for wait in event.waits:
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
        won = f"{winners[term]} won" if term in winners else "nobody won"
        yield f"term {term}: {names} campaigned; votes: {voted}; {won}"
    last = max([*candidates, *winners, *pre_candidates], default=0)
    if last in pre_candidates:
        names = ", ".join(dict.fromkeys(pre_candidates[last]))
        yield f"term {last}: {names} asked for pre-votes"
