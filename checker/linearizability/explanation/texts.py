"""Explain a stale read of a string that clients write and append to."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.checker import symptoms
from hearsay.checker.linearizability.explanation.phrases import Explanation, OpDescriber, Proof
from hearsay.checker.models.text import text_of
from hearsay.histories.calls.call import (
    Append,
    Failed,
    Ok,
    Read,
    Write,
)
from hearsay.histories.op import Op
from hearsay.histories.text.notation import (
    TimeFormatter,
    describe_value,
)


def explain_stale_text(
    ops: Sequence[Op], evidence: Sequence[Op], read: Op, clock: TimeFormatter
) -> Proof | None:
    """Explain that ``read`` misses an update, and return the few ops that prove it; else None.

    The object is a string that clients overwrite and append to. A read of "abc" must stem from a
    write of a prefix, such as "a". The read is stale if it misses a write or append that ran
    entirely after every write of a prefix, and entirely before the read.

    Args:
        ops: All ops of the object, among which to look for the read's possible writes.
        evidence: The ops among which to look for the update that was missed.
        read: The first op whose answer cannot be explained.
        clock: Formats moments.
    """
    if not isinstance(read.call, Read) or not isinstance(read.outcome, Ok):
        return None
    if (text := text_of(read.outcome)) is None:
        return None

    prefix_writes = [
        op
        for op in ops
        if isinstance(op.call, Write)
        and not isinstance(op.outcome, Failed)
        and op.invoked <= read.completed
        and text.startswith(str(op.call.value))
    ]
    for update in evidence:
        match update.call, update.outcome:
            case Append(element=str() as piece), Ok() if piece not in text:
                verb = "appended"
            case Write(value=str() as piece), Ok() if not text.startswith(piece):
                verb = "written"
            case _:
                continue

        # The text shows no trace of ``update``. That is wrong unless it can have been overwritten.
        is_newer = all(write.completed < update.invoked for write in prefix_writes)
        if is_newer and update.completed < read.invoked:
            missed = f"{describe_value(piece)}, which {update.who} had {verb}"
            explanation = Explanation(
                symptoms.STALE_READ,
                f"{OpDescriber(clock).timed_action(read)} and missed {missed};"
                " that call had finished at"
                f" {clock(update.completed)}, before the read began, and no later write explains"
                " the text",
                "Missed write",
                f"{read.who} missed {missed}",
            )
            return Proof(explanation, [*prefix_writes[-1:], update, read])
    return None
