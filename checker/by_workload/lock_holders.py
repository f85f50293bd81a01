"""Check locks that end with their holder: a kill is then a release with an unknown outcome.

Suppose that a client acquires a lock through n0, n0 is killed, and another client then acquires the
lock. That looks like two holders, but is correct if the lock ended with n0. So the history gets an
extra release, which may take effect at any time from the kill on, or never.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable
from dataclasses import replace
from itertools import count
from typing import Final

from hearsay.base.units import Nanos
from hearsay.checker.interface.initial_state import ADDED_OP, renumbered
from hearsay.checker.verdicts.verdict import Invalid, Valid, Verdict
from hearsay.histories.calls.call import Acquire, Failed, Indeterminate, Ok, Release
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields

_HINT: Final = (
    "the history would be valid if a lock ended with the node through which it was taken; if yours"
    " do, set locks_end_with_holder = True in your system"
)


def check_with_killed_holders(history: History, check: Callable[[History], Verdict]) -> Verdict:
    """Return the verdict of ``check``, with a release for each kill if the system declares that.

    If it does not, a violation that these releases would explain gets a hint.
    """
    if history.locks_end_with_holder:
        return _check_renumbered(history, _with_releases(history), check)

    verdict = check(history)
    if not isinstance(verdict, Invalid):
        return verdict
    ops = _with_releases(history)
    has_added = any(op.index == ADDED_OP for op in ops)
    if not has_added or not isinstance(_check_renumbered(history, ops, check), Valid):
        return verdict
    with_hints = tuple(replace(anomaly, hint=_HINT) for anomaly in verdict.anomalies)
    return replace(verdict, anomalies=with_hints)


def _with_releases(history: History) -> list[Op]:
    """Return the operations, with an added release for each lock whose holder was killed."""
    kills = [fault for fault in history.faults if _may_kill(fault.kind)]
    processes = count(max((op.process for op in history.ops), default=0) + 1)
    ops = list(history.ops)

    # We go backwards in time, so this has the next acknowledged release of each (lock, owner).
    releases: dict[Hashable, Op] = {}
    for op in reversed(history.ops):
        if type(call := op.call) is Release and isinstance(op.outcome, Ok):
            releases[call.key, call.owner] = op
        elif type(call) is Acquire and not isinstance(op.outcome, Failed):
            release = releases.pop((call.key, call.owner), None)
            kill_times = [
                kill.began for kill in kills if op.node in kill.nodes and op.invoked <= kill.ended
            ]
            killed_at = min(kill_times, default=FOREVER)
            released_at = release.completed if release else FOREVER
            if killed_at >= released_at:
                continue  # No kill hit the node while it held the lock.

            may_end_from = killed_at
            if release:
                # n0 is killed and restarted, and then acknowledges the release of a lock that had
                # already ended.  That answer proves nothing, so the added release replaces it.
                ops.remove(release)
                may_end_from = min(killed_at, release.invoked)
            process = ProcessId(next(processes))
            ops.append(_release_by_kill(call, process, max(may_end_from, op.invoked)))
    return sorted(ops, key=lambda op: op.invoked)


def _may_kill(fault_kind: str) -> bool:
    effects = effects_of(fault_kind, default=Effect.MAY_END_PROCESS)  # A user's fault may kill.
    return Effect.ENDS_PROCESS in effects or Effect.MAY_END_PROCESS in effects


def _release_by_kill(acquire: Acquire, process: ProcessId, from_ns: Nanos) -> Op:
    return Op(
        index=ADDED_OP,
        process=process,
        call=Release(acquire.key, acquire.owner, acquire.permits),
        outcome=Indeterminate("its holder was killed"),
        invoked=from_ns,
        completed=FOREVER,
    )


def _check_renumbered(
    history: History, ops: list[Op], check: Callable[[History], Verdict]
) -> Verdict:
    """Check ``ops`` as a history of their own, and give the verdict their original indices."""
    numbered = tuple(replace_fields(op, index=index) for index, op in enumerate(ops))
    return renumbered(check(replace(history, ops=numbered)), lambda index: ops[index].index)
