"""Decide whether Hearsay itself, and not the system, may be to blame for a violation.

Suppose that the machine is overloaded, and Hearsay does not run for 8 s.  Its proxies then pass no
messages, and calls time out although the system is correct.

So the journal has an ``Interference`` for everything that Hearsay did besides the faults.  A lack
of progress counts only if it remains without the calls that these affected; otherwise the verdict
is inconclusive.  A wrong answer always counts, because no delay can justify it.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Final

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    Interference,
    InterferenceKind,
    Invoked,
    NotRecovered,
)
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, replace_fields

AFTERMATH_NS: Final = 10 * SECOND
"""A pause of Hearsay may explain a failure for this long after the pause has ended.

The nodes' own time-outs and elections may follow it.  The value is a guess.  The driver adds it to
``Interference.until``.
"""

_ONLY_DELAYS: Final = (
    InterferenceKind.OVERLOAD,
    InterferenceKind.STARVATION,
    InterferenceKind.EXCESS,
    InterferenceKind.BURST,
    InterferenceKind.CLIENT,
)
"""These kinds explain that something is late, but not that a node dies or raises an alarm."""


class Blame:
    """The interferences in the journal of one run, and the failures that they may explain."""

    def __init__(self, events: Collection[Event]) -> None:
        self._events = events
        self._interferences = [event for event in events if type(event) is Interference]

    def of_node(self, node: str, time: Nanos) -> Interference | None:
        """Return what may have made ``node`` die, log an alarm or violate an assertion then."""
        for interference in self._during(time, time, node):
            if interference.kind not in _ONLY_DELAYS:
                return interference
        return None

    def of_delay(self, time: Nanos) -> Interference | None:
        """Return what may have kept the nodes from catching up by ``time``."""
        return next(iter(self._during(time, time)), None)

    def of_failed_recovery(self, failure: NotRecovered) -> Interference | None:
        """Return the interference that makes a failed recovery inconclusive, if there is one.

        Suppose that three nodes must accept writes, and only n0 does.  If Hearsay itself may have
        made the last writes at both n1 and n2 fail, both may be healthy, so nothing is proved.  If
        that is true only of n1, then n2 still proves the violation.
        """
        failed_ops: dict[str, list[int]] = {}
        for event in self._events:
            if type(event) is Completed and event.op in failure.ops:
                failed_ops.setdefault(event.node, []).append(event.op)

        # A node may be healthy only if we interfered with every one of its failed calls.
        affected = self._affected_calls()
        maybe_healthy = [ops for ops in failed_ops.values() if all(op in affected for op in ops)]
        if not maybe_healthy:
            return None

        enough_may_serve = failure.serving + len(maybe_healthy) >= failure.required
        no_failure_is_certain = len(maybe_healthy) == len(failed_ops)
        if enough_may_serve or no_failure_is_certain:
            last_op = maybe_healthy[0][-1]
            return affected[last_op]
        return None

    def check[VerdictT: Verdict | None](
        self, find_violations: Callable[[History], VerdictT], history: History, *, is_progress: bool
    ) -> VerdictT | Inconclusive:
        """Return ``find_violations(history)``, unless it finds one only because Hearsay interfered.

        ``is_progress`` says that the check demands answers, and does not look at what they say.
        """
        verdict = find_violations(history)
        if not isinstance(verdict, Invalid):
            return verdict

        # A call that failed because its client was not ready shows no lack of progress.  But other
        # checks keep every call: if a read sees a refused write, that is wrong whatever we did.
        if is_progress and (affected := self._affected_calls()):
            unaffected = history.only(op.index for op in history.ops if op.index not in affected)
            if not isinstance(find_violations(unaffected), Invalid):
                return possible_side_effect(verdict.anomalies[0], next(iter(affected.values())))

        # Suppose that a write must be visible within 2 s, and that Hearsay pauses for 5 s after it.
        # Nobody knows whether the nodes ran meanwhile, so the violation must also hold with that
        # time cut out.  The calls keep their order, so this removes only violations of time limits.
        pauses = [found for found in self._interferences if found.kind is InterferenceKind.PAUSE]
        if pauses and not isinstance(find_violations(_without_pauses(history, pauses)), Invalid):
            return possible_side_effect(verdict.anomalies[0], pauses[0])
        return verdict

    def _affected_calls(self) -> dict[int, Interference]:
        """Return the calls that Hearsay may have kept from succeeding, by index, with the cause."""
        affected = {found.op: found for found in self._interferences if found.op is not None}
        if all(found.op is not None for found in self._interferences):
            return affected  # This only saves time.

        invoked = {event.op: event.time for event in self._events if type(event) is Invoked}
        for event in self._events:
            if type(event) is Completed and type(event.outcome) is not Ok:
                for interference in self._during(invoked[event.op], event.time, event.node):
                    affected.setdefault(event.op, interference)
        return affected

    def _during(self, since: Nanos, until: Nanos, node: str | None = None) -> list[Interference]:
        """Return the interferences in [since, until]: those with ``node``, if one is given."""
        found = []
        for interference in self._interferences:
            if interference.op is not None:
                continue  # It concerns one call, and says nothing about others at the same time.
            if node and interference.node not in ("", node):
                continue  # A system call that we failed at n1 does not explain a death of n0.
            if interference.since <= until and since <= interference.until:
                found.append(interference)
        return found


def possible_side_effect(anomaly: Anomaly, interference: Interference) -> Inconclusive:
    """Return the verdict on an ``anomaly`` that may be due to ``interference``."""
    reason = f"But the system may not be at fault: {interference.description}"
    return Inconclusive(Cause.SIDE_EFFECT, f"{anomaly.explanation}. {reason}")


def _without_pauses(history: History, pauses: Collection[Interference]) -> History:
    """Return ``history`` as it would be if the clock had stood still during ``pauses``."""
    moments = sorted({time for op in history.ops for time in (op.invoked, op.completed)})

    def cut_ns(since: Nanos, until: int) -> int:
        # The beginning of a pause is an estimate, so a write may end and a stale read begin within
        # it.  Each such moment keeps one nanosecond, or the two calls would become concurrent.
        kept_ns = bisect_right(moments, until) - bisect_right(moments, since)
        return until - since - kept_ns

    def shifted(time: Nanos) -> Nanos:
        if time == FOREVER:
            return time
        earlier = (pause for pause in pauses if pause.since < time)
        # A pause ended at its ``time``; its ``until`` also includes ``AFTERMATH_NS``.
        paused_ns = sum(cut_ns(pause.since, min(time, pause.time)) for pause in earlier)
        return Nanos(time - paused_ns)

    ops = tuple(
        replace_fields(op, invoked=shifted(op.invoked), completed=shifted(op.completed))
        for op in history.ops
    )
    faults = tuple(
        replace(fault, began=shifted(fault.began), ended=shifted(fault.ended))
        for fault in history.faults
    )
    return replace(
        history,
        ops=ops,
        faults=faults,
        last_reads_from=shifted(history.last_reads_from),
        last_reads_until=shifted(history.last_reads_until),
    )
