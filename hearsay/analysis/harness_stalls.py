"""Keep stalls of Hearsay itself from counting against a time limit of the system."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace

from hearsay.base.units import Nanos
from hearsay.checker.causes import Cause
from hearsay.checker.verdict import Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import Event, Note
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, replace_fields


def check_discounting_stalls(
    check: Callable[[History], Mapping[str, Verdict]], history: History, events: Iterable[Event]
) -> dict[str, Verdict]:
    """Return ``check(history)``, but only with violations that remain without the stalls.

    Nobody knows whether the nodes ran during a stall, so a violation must hold either way.
    """
    verdicts = dict(check(history))
    stalls = [
        range(note.time - note.stalled_ns, note.time)
        for note in events
        if isinstance(note, Note) and note.stalled_ns
    ]
    if not stalls or not any(isinstance(verdict, Invalid) for verdict in verdicts.values()):
        return verdicts

    def shifted(time: Nanos) -> Nanos:
        before = (min(max(0, time - stall.start), len(stall)) for stall in stalls)
        return time if time == FOREVER else Nanos(time - sum(before))

    ops = (
        replace_fields(op, invoked=shifted(op.invoked), completed=shifted(op.completed))
        for op in history.ops
    )
    faults = (
        replace(it, began=shifted(it.began), ended=shifted(it.ended)) for it in history.faults
    )
    adjusted = History(tuple(ops), tuple(faults), shifted(history.last_reads_from), history.initial)
    for name, verdict in check(adjusted).items():
        if isinstance(first := verdicts[name], Invalid) and not isinstance(verdict, Invalid):
            reason = f"{first.anomalies[0].explanation}; but Hearsay itself did not run for a while"
            verdicts[name] = Inconclusive(Cause.SIDE_EFFECT, reason)
    return verdicts
