"""Check that the version of the whole store, as answers report it, never goes back in real time.

A linearizable store takes each call's version between the call's start and its end. So a stale read
shows even if its own key has not changed: any write to any key has raised the version.
"""

from __future__ import annotations

from typing import cast

from msgspec import UNSET

from hearsay.checker.verdicts.verdict import (
    SHOWN_MAX,
    Anomaly,
    Invalid,
    Observations,
    Verdict,
    conclude,
)
from hearsay.histories.calls.call import Ok
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_call


def check_store_versions(history: History) -> Verdict | None:
    """Return the verdict on ``Ok.version``; ``None`` if no answer has one.  Cost: O(n log n)."""
    ops = [op for op in history.ops if type(op.outcome) is Ok and op.outcome.version is not UNSET]
    if not ops:
        return None

    stale = _stale_answers(ops)
    if not stale:
        return conclude(
            (), Observations(used=len(ops), what="versions of the store", noun="version")
        )
    shown = tuple(_anomaly(earlier, later) for earlier, later in stale[:SHOWN_MAX])
    return Invalid(shown, more=len(stale) - len(shown))


def _stale_answers(ops: list[Op]) -> list[tuple[Op, Op]]:
    """Return (earlier call, later call) for each call that got a lower version than an earlier."""
    by_end = sorted(ops, key=lambda op: op.completed, reverse=True)
    newest: Op | None = None
    """The call with the highest version, of those that have ended."""
    stale: list[tuple[Op, Op]] = []
    for op in ops:
        while by_end[-1].completed < op.invoked:
            ended = by_end.pop()
            if newest is None or _version(ended) > _version(newest):
                newest = ended
        if newest is not None and _version(op) < _version(newest):
            stale.append((newest, op))
    return stale


def _version(op: Op) -> int:
    return cast("int", cast("Ok", op.outcome).version)


def _anomaly(earlier: Op, later: Op) -> Anomaly:
    return Anomaly(
        "stale-version",
        f"the store's version went back: {_describe(earlier)}, and after that had ended,"
        f" {_describe(later)}",
        ops=(earlier, later),
        culprit=later.index,
        given=f"their versions, {_version(earlier)} and {_version(later)}",
    )


def _describe(op: Op) -> str:
    where = f" from {op.node}" if op.node else ""
    return f"{op.who} got version {_version(op)}{where} for {describe_call(op.call)}"
