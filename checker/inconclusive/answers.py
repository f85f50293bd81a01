"""Check that answers were well-formed, and that enough calls got one.

A call is *undisturbed* if no fault, death of a node or pause of Hearsay was active during it, and
the system was not still recovering from one.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, final

from hearsay.checker.liveness.fault_timeline import UndisturbedTimes
from hearsay.checker.liveness.final_answers import check_final_calls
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
"""A run needs this many undisturbed calls before we say that most got no answer; a guess."""

UNANSWERED_SHARE_MAX: Final = 0.5
"""A run is inconclusive if a larger share of its undisturbed calls got no answer; a guess."""

CRASHES_MIN: Final = 3
"""This many crashes of undisturbed clients count as a bug in the user's code; a guess."""


@final
class MalformedAnswer(Exception):
    """Raise this in a client if the system's answer breaks its protocol; say how in the message.

    The call is indeterminate, as after any other exception, and the run is invalid.
    """


def check_answers(history: History, events: Sequence[Event] = ()) -> Verdict:
    """Check that answers were well-formed, and that enough calls got one.

    The verdict is invalid if a client has raised ``MalformedAnswer``.  It is inconclusive if:

    1. The final reads did not finish, so that it is unknown which data survived.
    2. Final reads were made, but none was answered, or no node answered one of them.
    3. Some kind of call was made but never answered, however many others succeeded.
    4. Most calls got no definite answer although no fault disturbed them.  Only the journal
       ``events`` says when such calls were given up.
    """
    malformed = [
        Anomaly("malformed-answer", op.outcome.reason, ops=[op])
        for op in history.ops
        if isinstance(op.outcome, Indeterminate) and op.outcome.code is Code.MALFORMED
    ]
    answered_kinds = {function_of(op.call) for op in history.ops if isinstance(op.outcome, Ok)}

    undecided: Inconclusive | None
    if unfinished := _check_final_reads_finished(events):
        undecided = unfinished
    elif never_answered := _check_never_answered(history, answered_kinds):
        undecided = never_answered
    elif unanswered := check_final_calls(history, events):
        undecided = unanswered
    else:
        undecided = _check_mostly_unanswered(history, events)

    observed = Observations(used=len(answered_kinds), what="kinds of calls", noun="kind of call")
    return conclude(malformed, observed, undecided=undecided)


def check_user_code(history: History, events: Sequence[Event]) -> Inconclusive | None:
    """Return the verdict on a run in which the user's code had a bug; ``None`` if it had none.

    Clients that kept crashing although nothing disturbed them count as such a bug.
    """
    for event in events:
        if type(event) is Note and event.topic == "user-error":
            return Inconclusive(Cause.USER_ERROR, event.text)

    crashes = _undisturbed_crashes(history, events)
    if len(crashes) < CRASHES_MIN:
        return None
    return Inconclusive(
        Cause.USER_ERROR,
        f"your client crashed in {len(crashes):,} calls while no fault was active. The most"
        f" frequent reason: {_most_frequent_reason(crashes)}",
    )


def _check_final_reads_finished(events: Sequence[Event]) -> Inconclusive | None:
    """Return ``Inconclusive`` if the driver noted that it gave up on the final reads."""
    causes = {"backlog": Cause.BACKLOG, "incomplete-reads": Cause.INCOMPLETE_EVIDENCE}
    for event in events:
        if type(event) is Note and event.topic in causes:
            return Inconclusive(causes[event.topic], event.text)
    return None


def _check_never_answered(history: History, answered_kinds: set[str]) -> Inconclusive | None:
    """Return ``Inconclusive`` if no final read was answered, or no call of some kind."""
    problems = _describe_unanswered_kinds(history, answered_kinds)
    cause = Cause.NOTHING_TO_CHECK

    final_reads = _final_reads(history)
    if final_reads and not any(isinstance(op.outcome, Ok) for op in final_reads):
        cause = Cause.NOT_SERVING
        if answered_kinds:  # Otherwise this would only repeat that no call at all succeeded.
            problems.append(
                f"none of the {len(final_reads):,} final reads was answered, although no fault"
                f" was active; most frequent reason: {_most_frequent_reason(final_reads)}"
            )

    if not problems:
        return None
    return Inconclusive(cause, "; ".join(sorted(problems)))


def _describe_unanswered_kinds(history: History, answered_kinds: set[str]) -> list[str]:
    """Describe the kinds of calls that never succeeded; those with one reason share a message."""
    failed_kinds = {function_of(op.call) for op in history.ops} - answered_kinds
    kinds_by_reason: dict[str, list[str]] = {}
    for kind in sorted(failed_kinds):
        calls = [op for op in history.ops if function_of(op.call) == kind]
        kinds_by_reason.setdefault(_most_frequent_reason(calls), []).append(repr(kind))

    return [
        f"no call of {' or '.join(kinds)} succeeded; most frequent reason: {reason}"
        for reason, kinds in kinds_by_reason.items()
    ]


def _final_reads(history: History) -> list[Op]:
    if not history.last_reads_from:
        return []  # A history from a file has no final reads.
    return [
        op
        for op in history.through_final_reads().ops
        if op.invoked >= history.last_reads_from and isinstance(op.call, Read | Txn | Dequeue)
    ]


def _check_mostly_unanswered(history: History, events: Sequence[Event]) -> Inconclusive | None:
    """Return ``Inconclusive`` if most undisturbed calls got no definite answer."""
    if not any(lacks_answer(op.outcome) for op in history.ops):
        return None  # This only saves time.

    ends_ns = _ends_ns(events)
    quiet = UndisturbedTimes(events)
    ended = [op for op in history.ops if op.index in ends_ns]
    undisturbed = [op for op in ended if quiet.cover(op.invoked, ends_ns[op.index])]
    if verdict := _check_share_answered(undisturbed, "calls"):
        return verdict

    # Suppose that 80 of 120 calls time out, and that 2,000 quick final reads then succeed.  Those
    # must not outweigh the calls that were meant to test the system.
    before_final_reads = [op for op in undisturbed if op.invoked < history.last_reads_from]
    return _check_share_answered(before_final_reads, "calls before the final reads")


def _check_share_answered(calls: Sequence[Op], what: str) -> Inconclusive | None:
    if len(calls) < UNDISTURBED_CALLS_MIN:
        return None
    unanswered = [op for op in calls if lacks_answer(op.outcome)]
    if len(unanswered) <= UNANSWERED_SHARE_MAX * len(calls):
        return None
    return Inconclusive(
        Cause.FEW_ANSWERS,
        f"{len(unanswered):,} of {len(calls):,} {what} got no definite answer while no fault"
        f" was active; most frequent reason: {_most_frequent_reason(unanswered)}",
    )


def _undisturbed_crashes(history: History, events: Sequence[Event]) -> list[Op]:
    """Return the calls in which a client crashed that no fault had ever disturbed."""
    crashes = [
        op
        for op in history.ops
        if not isinstance(op.outcome, Ok) and op.outcome.code is Code.CLIENT_CRASHED
    ]
    if not crashes:
        return []  # This only saves time.

    # A client that lived through a kill at 5 s may find its connection dead only at 40 s.  So all
    # the time since its first call must have been undisturbed, and not just the call that crashed.
    first_calls_ns = {op.process: op.invoked for op in reversed(history.ops)}
    ends_ns = _ends_ns(events)
    quiet = UndisturbedTimes(events)
    return [op for op in crashes if quiet.cover(first_calls_ns[op.process], ends_ns[op.index])]


def _ends_ns(events: Sequence[Event]) -> dict[int, int]:
    """Return when each operation was answered or given up, by its index."""
    return {event.op: event.time for event in events if type(event) is Completed}


def _most_frequent_reason(failed: Sequence[Op]) -> str:
    return reasons_of(History(tuple(failed)))[0].text
