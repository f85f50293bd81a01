"""Check that answers were well-formed, and that enough calls got one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from hearsay.checker.liveness.fault_timeline import UndisturbedPeriods
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.reasons import reasons_of
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.calls.call import (
    Code,
    Dequeue,
    Indeterminate,
    Ok,
    Read,
    Txn,
    function_of,
    lacks_answer,
)
from hearsay.histories.cluster.event import Completed, Event, Note
from hearsay.histories.history import History
from hearsay.histories.op import Op

UNDISTURBED_CALLS_MIN: Final = 10
"""Fewer calls than this say nothing about most calls."""

CRASHES_MIN: Final = 3
"""A client keeps crashing if it does so this often."""


@final
class MalformedAnswer(Exception):
    """Raise this in a client if the system's answer breaks its protocol; say how in the message.

    The call is indeterminate, as after any other exception, and the run is invalid.
    """


def check_answers(history: History, events: Sequence[Event] = ()) -> Verdict:
    """Return ``Inconclusive``, with the reason, if some kind of call was made but never answered.

    Such a run shows nothing about those calls, however many others succeeded.  The verdict is also
    inconclusive if final reads were made but none was answered, or if they did not come to rest.
    It is then unknown which data survived.
    So it is if most calls have an unknown outcome although no fault disturbed them; the journal
    ``events`` says when such calls were given up.
    It is ``Invalid`` if a client has raised ``MalformedAnswer``.
    """
    malformed = [
        Anomaly("malformed-answer", op.outcome.reason, ops=[op])
        for op in history.ops
        if isinstance(op.outcome, Indeterminate) and op.outcome.code is Code.MALFORMED
    ]
    answered = {function_of(op.call) for op in history.ops if isinstance(op.outcome, Ok)}
    others = {function_of(op.call) for op in history.ops if not isinstance(op.outcome, Ok)}
    never_served: dict[str, list[str]] = {}
    for kind in sorted(others - answered):
        calls = History(tuple(op for op in history.ops if function_of(op.call) == kind))
        never_served.setdefault(reasons_of(calls)[0].text, []).append(repr(kind))
    problems = [
        f"no call of {' or '.join(kinds)} succeeded; most frequent reason: {reason}"
        for reason, kinds in never_served.items()
    ]
    final_reads = History(
        tuple(
            op
            for op in history.through_final_reads().ops
            if op.invoked >= history.last_reads_from > 0
            and isinstance(op.call, Read | Txn | Dequeue)
        )
    )
    cause = Cause.NOTHING_TO_CHECK
    if final_reads.ops and not any(isinstance(op.outcome, Ok) for op in final_reads.ops):
        cause = Cause.NOT_SERVING
        if answered or not problems:  # Otherwise this would only repeat that nothing succeeded.
            problems.append(
                f"none of the {len(final_reads.ops):,} final reads was answered, although no fault"
                f" was active; most frequent reason: {reasons_of(final_reads)[0].text}"
            )
    undecided = None
    topics = ("backlog", "incomplete-reads")
    if notes := [event for event in events if type(event) is Note and event.topic in topics]:
        undecided = Inconclusive(Cause.INCOMPLETE_EVIDENCE, notes[0].text)
    elif problems:
        undecided = Inconclusive(cause, "; ".join(sorted(problems)))
    elif reason := _explain_mostly_indeterminate(history, events):
        undecided = Inconclusive(Cause.FEW_ANSWERS, reason)
    what = "kind of call" if len(answered) == 1 else "kinds of calls"
    return conclude(malformed, Observations(used=len(answered), what=what), undecided=undecided)


def _explain_mostly_indeterminate(history: History, events: Sequence[Event]) -> str:
    """Return a message if most undisturbed calls got no definite answer; else ""."""
    if not any(lacks_answer(op.outcome) for op in history.ops):
        return ""
    undisturbed = _undisturbed_ops(history, events)
    # Thousands of quick final reads must not outweigh the calls that were to test the system.
    for calls in (undisturbed, [op for op in undisturbed if op.invoked < history.last_reads_from]):
        unknown = tuple(op for op in calls if lacks_answer(op.outcome))
        if 2 * len(unknown) > len(calls) >= UNDISTURBED_CALLS_MIN:
            which = "calls" if calls is undisturbed else "calls before the final reads"
            return (
                f"{len(unknown):,} of {len(calls):,} {which} got no definite answer while no fault"
                f" was active; most frequent reason: {reasons_of(History(unknown))[0].text}"
            )
    return ""


def _undisturbed_ops(history: History, events: Sequence[Event]) -> list[Op]:
    """Return the calls that ended, and overlap neither a fault nor the recovery from one."""
    ended = {event.op: event.time for event in events if type(event) is Completed}
    periods = UndisturbedPeriods(events)
    return [
        op for op in history.ops if op.index in ended and periods.cover(op.invoked, ended[op.index])
    ]


def check_user_code(history: History, events: Sequence[Event]) -> Inconclusive | None:
    """Return the verdict on a run that a bug in the user's code has ended or spoiled.

    Clients that kept crashing although nothing disturbed them count as such a bug.
    """
    for event in events:
        if type(event) is Note and event.topic == "user-error":
            return Inconclusive(Cause.USER_ERROR, event.text)
    crashes = [
        op
        for op in history.ops
        if not isinstance(op.outcome, Ok) and op.outcome.code is Code.CLIENT_CRASHED
    ]
    if len(crashes) < CRASHES_MIN:
        return None
    # A client that has lived through a fault may find its connection dead much later.
    first_calls = {op.process: op.invoked for op in reversed(history.ops)}
    ended = {event.op: event.time for event in events if type(event) is Completed}
    periods = UndisturbedPeriods(events)
    crashes = [op for op in crashes if periods.cover(first_calls[op.process], ended[op.index])]
    if len(crashes) < CRASHES_MIN:
        return None
    return Inconclusive(
        Cause.USER_ERROR,
        f"your client crashed in {len(crashes):,} calls while no fault was active. The most"
        f" frequent reason: {reasons_of(History(tuple(crashes)))[0].text}",
    )
