"""The data from which a report is made: plain values, taken from a run or a history file."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from hearsay.analysis.diagnosis.messages import NO_MESSAGES, Messages
from hearsay.analysis.node_logs import Excerpt, LogLine
from hearsay.checker.metrics.metrics import Metric
from hearsay.checker.raft.timeline import ClusterTimeline
from hearsay.checker.verdicts.anomaly_times import visible_at
from hearsay.checker.verdicts.proofs import Outage, Span
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict
from hearsay.histories.calls.call import Call, Txn, key_of
from hearsay.histories.calls.keys import keys_of
from hearsay.histories.cluster.event import Note
from hearsay.histories.final_reads import full_key
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation import describe_key
from hearsay.shrinking.bisection import Bisection


@dataclass(frozen=True, slots=True)
class Narrative:
    """The lines of a run's log that lead up to a violation; ``title`` says what they cover."""

    title: str
    lines: tuple[LogLine, ...]


@dataclass(frozen=True, slots=True)
class Link:
    """A link to a related page: what that is ("Campaign"), its name, and its address."""

    title: str
    name: str
    href: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportData:
    """Everything that the report of one run shows.

    Attributes:
        run_name: The name of the run in the store.
        configuration: The options that determined the run, in the order in which they are shown.
        replay_command: The command line that makes the run again, or checks the file again.
        verdict: The combined verdict; the page repeats it and never forms its own.
        checks: The verdicts that it was combined from, by the name of the checker.
        cluster: The nodes' roles and terms over time, with times on the history's clock.
        logs: Lines of the nodes' logs, at least those around the violations.
        narrative: What led up to the failure of a run.
        bisection: The result of ``hearsay bisect``, if the run has one.
        bisection_narrative: What happened in the interval that it has found.
        notes: The journal's notes, such as phases and nodes that died by themselves.
        warnings: The reasons to read the verdict with care, such as a missed rate.
        planted_bug: A sentence that names the run's ``--bug``, or "".
        versions: A line for each node on the versions that it ran.
        metrics: What was measured, by name.
        messages: Messages between clients and nodes, at least those around the violations.
        routes: Maps an operation's index to a text that says which nodes it was sent to and which
            one answered, where that is known.
        links: The pages of related runs, and of the campaign.
        is_timed: True if times are nanoseconds. Otherwise they only number the events in order.
    """

    run_name: str
    configuration: Mapping[str, object]
    replay_command: str
    verdict: Verdict
    checks: Mapping[str, Verdict]
    history: History
    cluster: ClusterTimeline
    logs: Excerpt = field(default_factory=Excerpt)
    narrative: Narrative | None = None
    bisection: Bisection | None = None
    bisection_narrative: Narrative | None = None
    notes: tuple[Note, ...] = ()
    warnings: tuple[str, ...] = ()
    planted_bug: str = ""
    versions: Sequence[str] = ()
    metrics: Mapping[str, Metric] = field(default_factory=dict)
    messages: Messages = NO_MESSAGES
    routes: Mapping[int, str] = field(default_factory=dict)
    links: Sequence[Link] = ()
    is_timed: bool = True


def number_faults(faults: Iterable[FaultWindow]) -> Iterator[tuple[int, FaultWindow]]:
    """Yield ``(number, fault)`` pairs; a fault without a number gets its position, from 1."""
    for position, fault in enumerate(faults, start=1):
        yield position if fault.number is None else fault.number, fault


def span_of(anomaly: Anomaly, history: History) -> Span | None:
    """Return when ``anomaly`` happened; ``None`` if no node event or operation dates it."""
    if isinstance(anomaly.proof, Outage):  # It is certain only at its end, but shown at its onset.
        return anomaly.proof.onset
    at = visible_at(anomaly, history)
    if at is None:
        return None

    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    completions = [op.completed for op in ops if op.completed != FOREVER]
    since = at if anomaly.since is None else anomaly.since
    began = min([at, since, *(op.invoked for op in ops)])
    return Span(at_ns=at, began_ns=began, ended_ns=max([at, *completions]))


def span_of_cause(anomaly: Anomaly, verdict: Invalid, history: History) -> Span | None:
    """Return the span of ``anomaly`` from the step that its diagnosis tells, if that has a time.

    For example, a vote at 3 s leads to a lost write at 9 s.  The moment to show is 3 s.
    """
    span, cause_ns = span_of(anomaly, history), verdict.diagnosis_of(anomaly).at
    if span is None or cause_ns is None:
        return span
    if isinstance(anomaly.proof, Outage) and span.at_ns < cause_ns:
        return span  # The stall began even earlier than the diagnosis knows.
    return Span(cause_ns, min(cause_ns, span.began_ns), max(cause_ns, span.ended_ns))


def keys_in(call: Call) -> tuple[str, ...]:
    """Return the keys that ``call`` touches; for a transaction, the distinct keys of its steps."""
    if isinstance(call, Txn):
        return tuple(dict.fromkeys(keys_of(call))) or (call.key,)
    return (key_of(call),)


def failing_keys(anomaly: Anomaly, history: History) -> list[str]:
    """Return the keys of an anomaly's cycle, else those that all its operations share, else all."""
    ops = [history.op(index) for index in anomaly.evidence if index < len(history.ops)]
    keys_by_op = [keys_in(op.call) for op in ops]
    keys = list(dict.fromkeys(chain.from_iterable(keys_by_op)))

    on_edges = {edge.key for edge in anomaly.cycle}
    # An edge calls the key x of "txn bank { read x }" bank/x.
    named = ((key, full_key(op, key)) for op in ops for key in keys_in(op.call) if key)
    if in_cycle := [key for key, name in named if describe_key(name) in on_edges]:
        return list(dict.fromkeys(in_cycle))
    shared = [key for key in keys if all(key in op_keys for op_keys in keys_by_op)]
    return shared or keys
