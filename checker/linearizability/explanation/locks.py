"""Explain that two owners held a lock at the same time."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.histories.calls.call import (
    Acquire,
    Ok,
    Release,
)
from hearsay.histories.op import Op
from hearsay.histories.text.notation import (
    TimeFormatter,
)


def explain_two_holders(evidence: Sequence[Op], clock: TimeFormatter) -> str | None:
    """Explain in a sentence that two owners held the lock at the same time, or return None.

    This works if the evidence is two acquisitions without a release in between.

    Args:
        evidence: A set of operations that is not linearizable.
        clock: Formats moments.
    """
    granted = [op for op in evidence if isinstance(op.call, Acquire) and isinstance(op.outcome, Ok)]
    releases = [op for op in evidence if isinstance(op.call, Release)]
    if len(granted) != 2 or len(granted) + len(releases) != len(evidence):
        return None
    one, other = sorted(granted, key=lambda op: (op.completed, op.index))
    if any(release.invoked <= other.completed for release in releases):
        return None
    return (
        f"{one.who} and {other.who} held the lock at the same time: "
        f"they had acquired it by {clock(one.completed)} and {clock(other.completed)}, and "
        f"neither had begun to release it by then"
    )
