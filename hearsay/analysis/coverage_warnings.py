"""Warn when a live run tested less than its options suggest.  Warnings never change a verdict.

A stored run does not say who chose its options: the user, a default or a campaign.  So a warning
asks to change an option only if nobody but the user can have given it that value.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from hearsay.base.units import SECOND
from hearsay.checker.inconclusive.fault_outcomes import fault_outcomes
from hearsay.checker.liveness.fault_timeline import UndisturbedTimes
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.histories.calls.call import Code, Ok, lacks_answer
from hearsay.histories.calls.program_runs import RunProgram, is_call_of
from hearsay.histories.cluster.event import (
    Event,
    Interference,
    InterferenceKind,
    Note,
    without_calls,
)
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal.pairing import UNFINISHED
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import format_count, list_names
from hearsay.options.options import RunOptions
from hearsay.options.workload_file import client_options_of
from hearsay.store.record import RunRecord
from hearsay.store.run_warnings import RunWarning, WarningKind
from hearsay.workloads.client_options import Contact

# All limits here are guesses.
HEAL_MARGIN_NS: Final = SECOND // 4
"""A fault may be over this long before its end is confirmed, so answers by then prove nothing."""

_WARNED: Final = (InterferenceKind.PAUSE, InterferenceKind.OVERLOAD)

RATE_SHARE_MIN: Final = 0.8
"""A run has missed its rate if it made less than this share of the expected calls."""
RATE_SIGMAS: Final = 6
"""The calls must also fall short by this many standard deviations, so that it is no chance."""

UNKNOWN_SHARE_MAX: Final = 0.05
"""Warn if this share of the calls got no answer without a fault; a busy machine delays a few."""
UNKNOWN_CALLS_MIN: Final = 5
"""In a short run, it also takes this many such calls."""

CALLS_PER_NODE_MIN: Final = 2
"""With fewer calls before the first fault, Hearsay does not learn which nodes normally serve."""

SKIPPED_FAULTS_MAX: Final = 5
"""Name at most this many faults that never began, so that the verdict stays on the screen."""


class _Span(NamedTuple):
    start_ns: int
    end_ns: int


def coverage_warnings(
    record: RunRecord, events: Sequence[Event], history: History
) -> list[RunWarning]:
    """Return the ways in which the main phase tested less than was asked.

    A simulated run is warned only of faults that never began.  Cost: O(calls * faults).
    """
    notes = [event for event in without_calls(events) if isinstance(event, Note)]
    # The journal has one such note at the start of the main phase, and one at its end.
    marks = [note.time for note in notes if note.topic == "main-phase"]
    skipped = WarningKind.SKIPPED_FAULT.of(_skipped_faults(events))
    if len(marks) < 2:  # A simulated run does not mark its main phase.
        return skipped

    options = record.options
    main = _Span(marks[0], marks[1])
    calls = [op for op in history.ops if op.invoked <= main.end_ns and op.outcome is not UNFINISHED]
    fault_free = list(_fault_free_spans(options, events, main))
    fault_free_calls = [call for span in fault_free for call in _invoked_in(span, calls)]
    interferences = {
        event.kind: event.description
        for event in events
        if type(event) is Interference and event.kind in _WARNED
    }

    # No answer is expected while the only node of a role, or of the system, is killed or paused.
    roles = Roles.of([f"n{number}" for number in range(options.nodes)], options.role_sizes)
    survivable = [
        fault
        for fault in history.effective_faults
        if all(len(roles.group_of(node)) > 1 for node in fault.nodes)
    ]

    fault_free_s = sum(ended - began for began, ended in fault_free) / SECOND
    # A test program runs for long, so it rarely keeps up with the rate, and may meet a later fault.
    runs_programs = bool(calls) and is_call_of(RunProgram, calls[0].call)
    pace_warnings = (
        [] if runs_programs else _pace_warnings(options, events, fault_free_calls, fault_free_s)
    )

    return [
        *WarningKind.CUT_SHORT.of(note.text for note in notes if note.topic == "cut-short"),
        *skipped,
        *WarningKind.INTERFERENCE.of(interferences.values()),
        *WarningKind.CLIENT_TROUBLE.of(_client_trouble(history, fault_free_calls)),
        *pace_warnings,
        *WarningKind.EARLY_FAULT.of(_early_fault(options, history.faults, calls)),
        *WarningKind.SILENT_NODE.of(_silent_nodes(options, calls, fault_free_calls)),
        *WarningKind.UNAVAILABLE.of(_unavailable_during_faults(survivable, calls)),
        *WarningKind.MISSING_POLLS.of(note.text for note in notes if note.topic == "polls"),
        *WarningKind.STUCK_CLIENTS.of(note.text for note in notes if note.topic == "clients"),
    ]


def _pace_warnings(
    options: RunOptions,
    events: Sequence[Event],
    fault_free_calls: Sequence[Op],
    fault_free_s: float,
) -> list[RunWarning]:
    """Warn if calls were slow or got no answer although no fault was active."""
    warnings = [
        *WarningKind.UNKNOWN_OUTCOMES.of(_unknown_outcomes(fault_free_calls)),
        *WarningKind.MISSED_RATE.of(_missed_rate(options, len(fault_free_calls), fault_free_s)),
    ]
    # If the machine lacked CPU, the advice in these warnings would mislead.  A run that kept its
    # pace has had enough CPU, so it gets no warning about that.
    starved = [
        event.description
        for event in events
        if type(event) is Interference and event.kind is InterferenceKind.STARVATION
    ]
    if warnings and starved:
        problem = "calls were slow or got no answer while no fault was active"
        return WarningKind.STARVED.of([f"{problem}: {starved[0]}"])
    return warnings


def _skipped_faults(events: Sequence[Event]) -> Iterator[str]:
    skipped = [fault.description for fault in fault_outcomes(events) if not fault.has_begun]
    yield from skipped[:SKIPPED_FAULTS_MAX]
    if more := len(skipped[SKIPPED_FAULTS_MAX:]):
        yield f"{format_count(more, 'more fault')} never began"


def _fault_free_spans(options: RunOptions, events: Sequence[Event], main: _Span) -> Iterator[_Span]:
    """Yield the parts of the ``main`` phase in which no fault affected the clients."""
    timeout_ns = options.operation_timeout_ms * SECOND // 1000
    for since_ns, until_ns in UndisturbedTimes(events).intervals:
        # A call that a fault has hit may keep its client busy for one time-out more. The period
        # that begins at 0 follows no fault.
        start_ns = since_ns + timeout_ns if since_ns else 0
        span = _Span(max(start_ns, main.start_ns), min(until_ns, main.end_ns))
        if span.start_ns < span.end_ns:
            yield span


def _client_trouble(history: History, fault_free_calls: Sequence[Op]) -> Iterator[str]:
    """Warn of crashes of the client, and of programs that were replaced without any fault."""
    lost = [*_with_code(history.ops, Code.CLIENT_CRASHED)]
    lost += _with_code(fault_free_calls, Code.CLIENT_GONE)
    if lost:
        yield (
            f"your client crashed or was stuck in {format_count(len(lost), 'call')};"
            f" the most frequent reason: {reasons_of(History(tuple(lost)))[0].text}"
        )


def _unknown_outcomes(fault_free_calls: Sequence[Op]) -> Iterator[str]:
    unknown = tuple(op for op in fault_free_calls if lacks_answer(op.outcome))
    if len(unknown) >= max(UNKNOWN_CALLS_MIN, UNKNOWN_SHARE_MAX * len(fault_free_calls)):
        yield (
            f"{len(unknown):,} of {len(fault_free_calls):,} calls got no definite answer although"
            " no fault was active, so check your client and the nodes' logs; the most frequent"
            f" reason: {reasons_of(History(unknown))[0].text}"
        )


def _with_code(ops: Sequence[Op], code: Code) -> Iterator[Op]:
    return (op for op in ops if not isinstance(op.outcome, Ok) and op.outcome.code is code)


def _invoked_in(span: _Span, calls: Sequence[Op]) -> Sequence[Op]:
    began = attrgetter("invoked")
    first = bisect_left(calls, span.start_ns, key=began)
    return calls[first : bisect_right(calls, span.end_ns, key=began)]


def _missed_rate(options: RunOptions, call_count: int, seconds: float) -> Iterator[str]:
    expected = options.rate_hz * seconds
    if call_count < min(RATE_SHARE_MIN * expected, expected - RATE_SIGMAS * math.sqrt(expected)):
        yield (
            "while no fault was active, the clients made only"
            f" {call_count / seconds:,.0f} calls a second instead of {options.rate_hz:,.0f};"
            " that rate needs more clients, faster answers or more CPU"
        )


def _early_fault(
    options: RunOptions, faults: Sequence[FaultWindow], calls: Sequence[Op]
) -> Iterator[str]:
    if faults and options.nodes > 1:
        count = bisect_left(calls, faults[0].began, key=attrgetter("invoked"))
        if count < CALLS_PER_NODE_MIN * options.nodes:
            advice = "; start the fault later" if options.schedule else ""
            yield (
                f"the first fault began after only {format_count(count, 'call')}, so Hearsay could"
                " not learn how many nodes normally serve calls, and cannot check that they all"
                f" recover{advice}"
            )


def _silent_nodes(
    options: RunOptions, calls: Sequence[Op], fault_free_calls: Sequence[Op]
) -> Iterator[str]:
    if client_options_of(options).clients is Contact.LEADER:
        return  # Its followers get calls only while no leader is known.

    without_clients = []
    for node in (f"n{number}" for number in range(options.nodes)):
        if any(call.node == node and isinstance(call.outcome, Ok) for call in calls):
            continue
        outcomes = [call.outcome for call in calls if call.node == node]
        if any(call.node == node for call in fault_free_calls):
            reasons = Counter(outcome.reason for outcome in outcomes if not isinstance(outcome, Ok))
            yield (
                f"{node} answered nothing:"
                f" none of its {format_count(len(outcomes), 'call')} succeeded"
                f" (most often: {reasons.most_common(1)[0][0]})"
            )
        elif not outcomes and options.concurrency < options.nodes:
            without_clients.append(node)

    if without_clients:
        pronoun = "it" if len(without_clients) == 1 else "them"
        yield (
            f"{list_names(without_clients)} answered nothing, because no client was assigned to"
            f" {pronoun}; raise --concurrency"
        )


def _unavailable_during_faults(faults: Sequence[FaultWindow], calls: Sequence[Op]) -> Iterator[str]:
    spans = [_Span(fault.confirmed, fault.ended - HEAL_MARGIN_NS) for fault in faults]
    tried = 0
    for call in calls:
        span = next((span for span in spans if span.start_ns <= call.invoked <= span.end_ns), None)
        if span is None:
            continue
        if isinstance(call.outcome, Ok) and call.completed <= span.end_ns:
            return
        tried += 1

    if tried:
        yield (
            f"no call succeeded while a fault was active ({format_count(tried, 'call')} tried), so"
            " only the recovery from the faults was tested"
        )
