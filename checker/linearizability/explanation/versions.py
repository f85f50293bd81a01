"""Explain the read of an old version of a register.

A version only grows.  So if a put has made version 2, and a read that begins afterwards returns
what version 1 held, then these two operations prove that the read has missed a write.
"""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.contrast import contrast
from hearsay.checker import symptoms
from hearsay.checker.linearizability.explanation.phrases import Explanation, OpDescriber, Proof
from hearsay.checker.models.versioned_register import VersionedState, VersionedValues
from hearsay.checker.verdicts.severity import Severity
from hearsay.histories.calls.call import Failed, Ok, Put
from hearsay.histories.calls.values import value_from_key
from hearsay.histories.op import Op, answer_of, precedes
from hearsay.histories.text.notation import describe_value, time_formatter_for

_VALUES = VersionedValues()


def explain_old_version(ops: Sequence[Op], read: Op) -> Proof | None:
    """Explain that ``read`` returned a state which had been replaced; ``None`` if it did not."""
    seen = _VALUES.needs(read.call, answer_of(read))
    if seen is None or not _may_have_held(seen, ops, read):
        return None  # A value that its version never had is wrong, but not old.

    newer = {
        op: state
        for op in ops
        if precedes(op, read) and (state := _state_after(op)) and _version(state) > _version(seen)
    }
    if not newer:
        return None

    # The newest version is the one that the read should have returned.  Its put says more than a
    # read of it, unless the outcome of that put is unknown.
    missed = max(newer, key=lambda op: (_version(newer[op]), isinstance(op.call, Put)))
    later = (_VALUES.needs(op.call, answer_of(op)) for op in ops if precedes(read, op))
    came_back = max(set(newer.values()).intersection(later), key=_version, default=None)
    return Proof(_explanation(read, seen, missed, newer[missed], came_back), (missed, read))


def _explanation(
    read: Op,
    seen: VersionedState,
    missed: Op,
    newer: VersionedState,
    came_back: VersionedState | None,
) -> Explanation:
    """Word the miss.  As with any register, ``violations.py`` decides if it is a stale read."""
    describer = OpDescriber(time_formatter_for((missed, read)))
    old_text, new_text = contrast(_describe_value(seen), _describe_value(newer))
    old = f"{old_text} (version {_version(seen)})" if _version(seen) else "nil"
    new = f"{new_text} (version {_version(newer)})"
    verb = "written" if isinstance(missed.call, Put) else "read"
    if came_back is None:
        ending = "no later read shows that value"
    elif came_back == newer:
        ending = "a later read shows that value"
    else:
        ending = f"a later read shows version {_version(came_back)}, which this one had missed, too"
    return Explanation(
        symptoms.LOST_WRITE,
        f"{read.who} read {old} at {describer.clock(read.completed)}, although {missed.who} had"
        f" {verb} {new} by {describer.clock(missed.completed)}, before the read began; {ending}",
        "Stale read" if came_back else "Missed write",
        f"{read.who} read the old value {old} after {new} had been {verb}",
        severity=Severity.STALE_READ if came_back else None,
    )


def _may_have_held(state: VersionedState, ops: Sequence[Op], read: Op) -> bool:
    """Return whether ``state`` is the initial one, or that of a put that ``read`` may have seen."""
    puts = (op for op in ops if not isinstance(op.outcome, Failed) and not precedes(read, op))
    written = (_VALUES.installs(op.call, answer_of(op)) for op in puts)
    return state == _VALUES.initial or state in written


def _state_after(op: Op) -> VersionedState | None:
    """Return the state that ``op`` has certainly made or seen, if any."""
    if not isinstance(op.outcome, Ok):
        return None
    return _VALUES.installs(op.call, op.outcome) or _VALUES.needs(op.call, op.outcome)


def _version(state: VersionedState) -> int:
    return state[1]


def _describe_value(state: VersionedState) -> str:
    return describe_value(value_from_key(state[0]))
