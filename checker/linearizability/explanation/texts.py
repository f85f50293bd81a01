"""Explain a read of a text that lacks what had been added to it."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.checker.linearizability.explanation.phrases import Acts
from hearsay.histories.call import Append, Failed, Ok, Read, Write
from hearsay.histories.notation import Clock, describe_value
from hearsay.histories.op import Op


def tell_of_texts(ops: Sequence[Op], evidence: Sequence[Op], clock: Clock) -> str | None:
    """Explain in a sentence that a read lacks what had been added before it, or return None.

    Args:
        ops: All ops of the object, used to look up whether the text was ever replaced.
        evidence: The ops that the explanation may name.
        clock: Formats moments.
    """
    replaced = [
        op for op in ops if isinstance(op.call, Write) and not isinstance(op.outcome, Failed)
    ]
    for read in sorted(evidence, key=lambda op: (-op.completed, -op.index)):
        if not (isinstance(read.call, Read) and isinstance(read.outcome, Ok)):
            continue
        for added in evidence:
            if (
                isinstance(added.call, Append)
                and isinstance(added.outcome, Ok)
                and added.completed < read.invoked
                and all(write.completed < added.invoked for write in replaced)
                and str(added.call.element) not in str(read.outcome.values[0] or "")
            ):
                return (
                    f"{Acts(clock).saw(read)}, without {describe_value(added.call.element)}, "
                    f"although process {added.process} had finished appending that at "
                    f"{clock(added.completed)}, before that read began, and nothing replaced "
                    f"the text in between: a stale value"
                )
    return None
