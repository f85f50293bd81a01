"""Check that answers were well-formed, and that some final read and each kind of call got one."""

from __future__ import annotations

from collections.abc import Iterator
from typing import final

from hearsay.checker.reasons import reasons_of
from hearsay.checker.verdict import Anomaly, Cause, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.call import Dequeue, Indeterminate, Ok, Read, Txn, function_of
from hearsay.histories.history import History


@final
class MalformedAnswer(Exception):
    """Raise this in a client if the system's answer breaks its protocol; say how in the message.

    The call is indeterminate, as after any other exception, and the run is invalid.
    """


def check_answers(history: History) -> Verdict:
    """Return ``Inconclusive``, with the reason, if some kind of call was made but never answered.

    Such a run shows nothing about those calls, however many others succeeded.  The verdict is also
    inconclusive if final reads were made but none was answered: it is unknown which data survived.
    It is ``Invalid`` if a client has raised ``MalformedAnswer``.
    """
    malformed = list(_malformed(history))
    answered = {function_of(op.call) for op in history.ops if isinstance(op.outcome, Ok)}
    others = {function_of(op.call) for op in history.ops if not isinstance(op.outcome, Ok)}
    problems: list[str] = []
    for kind in others - answered:
        calls = History(tuple(op for op in history.ops if function_of(op.call) == kind))
        problems.append(
            f"none of {len(calls.ops):,} calls of {kind!r} was answered;"
            f" most frequent reason: {reasons_of(calls)[0].text}"
        )
    last = History(
        tuple(
            op
            for op in history.ops
            if op.invoked >= history.last_reads_from > 0
            and isinstance(op.call, Read | Txn | Dequeue)
        )
    )
    if last.ops and not any(isinstance(op.outcome, Ok) for op in last.ops):
        problems.append(
            f"none of the {len(last.ops):,} final reads was answered, though every fault was"
            f" healed; most frequent reason: {reasons_of(last)[0].text}"
        )
    if problems and not malformed:
        return Inconclusive(Cause.NOTHING_TO_CHECK, "; ".join(sorted(problems)))
    return conclude(
        malformed,
        Observations(
            used=len(answered), what="kind of call" if len(answered) == 1 else "kinds of calls"
        ),
    )


def _malformed(history: History) -> Iterator[Anomaly]:
    mark = f"{MalformedAnswer.__name__}: "  # The reason for an exception begins with its class.
    for op in history.ops:
        if isinstance(op.outcome, Indeterminate) and op.outcome.reason.startswith(mark):
            yield Anomaly("malformed-answer", op.outcome.reason.removeprefix(mark), ops=[op])
