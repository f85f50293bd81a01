"""Decide whether Hearsay itself, and not the system, may be to blame for a violation.

The journal has an ``Interference`` for everything that Hearsay did besides the faults.  A violation
of progress counts only if it remains without the calls that these spoiled; otherwise the verdict is
inconclusive.  A wrong answer is never excused.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from typing import Final, TypeVar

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

VerdictT = TypeVar("VerdictT", bound=Verdict | None)

AFTERMATH_NS: Final = 10 * SECOND
"""The nodes' own time-outs and elections may follow a pause of Hearsay for this long."""

_ONLY_DELAYS: Final = (InterferenceKind.OVERLOAD, InterferenceKind.BURST, InterferenceKind.CLIENT)
"""These kinds explain that something is late, but not that a node dies or raises an alarm."""


class Blame:
    """The interferences in the journal of one run."""

    def __init__(self, events: Collection[Event]) -> None:
        self._events = events
        self._interferences = [it for it in events if type(it) is Interference]

    def of_node(self, node: str, time: Nanos) -> Interference | None:
        """Return what may have made ``node`` die, log an alarm or violate an assertion then."""
        found = self._during(time, time, node)
        return next((it for it in found if it.kind not in _ONLY_DELAYS), None)

    def of_delay(self, time: Nanos) -> Interference | None:
        """Return what may have kept the nodes from agreeing by ``time``."""
        return next(iter(self._during(time, time)), None)

    def of_failed_recovery(self, stuck: NotRecovered) -> Interference | None:
        """Return what spoiled the last failed calls at some node, which may so have recovered."""
        spoiled = self._spoiled_calls()
        by_node: dict[str, list[int]] = {}
        for event in self._events if spoiled else ():
            if type(event) is Completed and event.op in stuck.ops:
                by_node.setdefault(event.node, []).append(event.op)
        doubts = [spoiled[ops[-1]] for ops in by_node.values() if spoiled.keys() >= set(ops)]
        could_suffice = stuck.serving + len(doubts) >= stuck.required or len(doubts) == len(by_node)
        return doubts[0] if doubts and could_suffice else None

    def _spoiled_calls(self) -> dict[int, Interference]:
        """Return, by the number of its operation, why each call may not have succeeded."""
        spoiled = {it.op: it for it in self._interferences if it.op is not None}
        if len(spoiled) < len(self._interferences):
            began = {it.op: it.time for it in self._events if type(it) is Invoked}
            for event in self._events:
                if type(event) is Completed and type(event.outcome) is not Ok:
                    for found in self._during(began[event.op], event.time, event.node):
                        spoiled.setdefault(event.op, found)
        return spoiled

    def check(
        self, check: Callable[[History], VerdictT], history: History, *, is_progress: bool
    ) -> VerdictT | Inconclusive:
        """Return ``check(history)``, unless it finds a violation only because Hearsay interfered.

        Nobody knows whether the nodes ran while Hearsay did not, so a violation must also hold with
        that time cut out.  This keeps the order of all calls, and so it can excuse only lateness.
        """
        verdict = check(history)
        if not isinstance(verdict, Invalid):
            return verdict
        pauses = [it for it in self._interferences if it.kind is InterferenceKind.PAUSE]
        if is_progress and (spoiled := self._spoiled_calls()):
            rest = history.only(op.index for op in history.ops if op.index not in spoiled)
            if not isinstance(check(rest), Invalid):
                return excused(verdict.anomalies[0], next(iter(spoiled.values())))
        if pauses and not isinstance(check(_without_pauses(history, pauses)), Invalid):
            return excused(verdict.anomalies[0], pauses[0])
        return verdict

    def _during(self, since: Nanos, until: Nanos, node: str = "") -> Iterable[Interference]:
        return (
            it
            for it in self._interferences
            if it.op is None and it.since <= until and since <= it.until
            if not (node and it.node) or node == it.node
        )


def excused(anomaly: Anomaly, interference: Interference) -> Inconclusive:
    """Return the verdict on an ``anomaly`` that may be due to ``interference``."""
    reason = f"But the system may not be at fault: {interference.description}"
    return Inconclusive(Cause.SIDE_EFFECT, f"{anomaly.explanation}. {reason}")


def _without_pauses(history: History, pauses: Collection[Interference]) -> History:
    def shifted(time: Nanos) -> Nanos:
        before = (max(0, min(time, pause.time) - pause.since) for pause in pauses)
        return time if time == FOREVER else Nanos(time - sum(before))

    return replace(
        history,
        ops=tuple(
            replace_fields(op, invoked=shifted(op.invoked), completed=shifted(op.completed))
            for op in history.ops
        ),
        faults=tuple(
            replace(it, began=shifted(it.began), ended=shifted(it.ended)) for it in history.faults
        ),
        last_reads_from=shifted(history.last_reads_from),
        last_reads_until=shifted(history.last_reads_until),
    )
