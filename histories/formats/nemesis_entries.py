"""Read the actions of Jepsen's nemesis as faults.

Jepsen writes two entries with the same function for each action of the nemesis: one when the
action begins and one when it is done. A fault lasts from the first entry of the action that
starts it to the second entry of the action that stops it:

    :start-partition ... :start-partition ... :stop-partition ... :stop-partition
    |<------------------------------- the fault -------------------------------->|
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from operator import attrgetter, itemgetter
from typing import Final

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.histories.formats.codecs.base import to_text
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.times import Times
from hearsay.histories.history import FaultWindow

_ENDED_BY: Final = {
    "start": ("stop",),
    "kill": ("start", "restart"),
    "pause": ("resume",),
    "bump-clock": ("reset-clock",),
    "strobe-clock": ("reset-clock",),
    "partition": ("heal",),
}
"""Maps each ``:f`` that starts a fault to those that stop it, apart from "start-X"/"stop-X"."""
_FAULT_KINDS: Final = {
    "start": "nemesis",
    "bump-clock": "clock:bump",
    "strobe-clock": "clock:strobe",
}


class _Fault(Struct):
    """A fault, as far as its entries have been read.

    Attributes:
        start_entry: The first entry of the nemesis action that starts the fault.
        last_entry: The latest entry of that same action; it usually says which nodes were hit.
        stop_entries: The entries of the action that stops the fault.
    """

    start_entry: HistoryEntry
    began: Nanos
    last_entry: HistoryEntry
    stop_entries: tuple[HistoryEntry, ...] = ()
    ended: Nanos | None = None

    @property
    def needs_stop(self) -> bool:
        """Return whether the fault lasts until another action ends it."""
        return self.start_entry.f in _ENDED_BY or self.start_entry.f.startswith("start-")

    def awaits_stop_after(self, previous: HistoryEntry | None) -> bool:
        """Return whether the fault is open, or ``previous`` was the first entry of its stop."""
        return self.ended is None or self.stop_entries == (previous,)

    def is_ended_by(self, f: str) -> bool:
        name = self.start_entry.f
        is_its_stop = "start-" in name and f == name.replace("start-", "stop-", 1)
        return is_its_stop or f in _ENDED_BY.get(name, ())


def faults_of(
    nemesis: Sequence[HistoryEntry], clients: Sequence[HistoryEntry], times: Times
) -> tuple[FaultWindow, ...]:
    """Return the faults that the entries of a nemesis record, in the order in which they began.

    Args:
        nemesis: The entries of the nemesis, in the order of the file.
        clients: The entries of the clients, in the order of the file. A fault's time is derived
            from the client entry next to it, so the result is empty if there are none.
        times: The times of the clients' entries.
    """
    if not clients or not nemesis:
        return ()

    faults: list[_Fault] = []
    latest = Nanos(max(times.nanos))
    previous: HistoryEntry | None = None
    actions = zip(nemesis, _nemesis_times(nemesis, clients, times), strict=True)
    for entry, now in sorted(actions, key=itemgetter(1)) if times.order else actions:
        latest = max(latest, now)
        stoppable = (fault for fault in faults if fault.awaits_stop_after(previous))
        stopped = [fault for fault in stoppable if fault.is_ended_by(entry.f)]
        for fault in stopped:
            fault.stop_entries += (entry,)
            fault.ended = now

        # A test ends by stopping all faults, even those that have been stopped before.
        is_repeated_stop = any(fault.is_ended_by(entry.f) for fault in faults)
        if not is_repeated_stop:
            _record_action(faults, entry, now)
        previous = entry
    return tuple(_window(fault, latest) for fault in faults)


def _record_action(faults: list[_Fault], entry: HistoryEntry, now: Nanos) -> None:
    """Add the fault that ``entry`` starts, unless it is a further entry of an open fault."""
    for fault in faults:
        if fault.ended is None and fault.start_entry.f == entry.f:
            fault.last_entry = entry
            # An action that nothing undoes, such as :truncate-file, ends with its second entry.
            if not fault.needs_stop:
                fault.ended = now
            return
    faults.append(_Fault(start_entry=entry, began=now, last_entry=entry))


def _nemesis_times(
    nemesis: Sequence[HistoryEntry], clients: Sequence[HistoryEntry], times: Times
) -> Iterator[Nanos]:
    """Yield when each entry of the nemesis happened, on the same time scale as the clients'."""
    for entry in nemesis:
        # ``times`` covers only the clients. So take the next entry of a client, and go from its
        # time by the difference between the two timestamps in the file.
        following = bisect_left(clients, entry.number, key=attrgetter("number"))
        index = min(following, len(clients) - 1)
        yield Nanos(max(times.nanos[index] + times.elapsed_ns(clients[index], entry), 0))


def _window(fault: _Fault, latest: Nanos) -> FaultWindow:
    f = fault.start_entry.f
    return FaultWindow(
        kind=_FAULT_KINDS.get(f, f.removeprefix("start-")),
        nodes=_nodes_named(fault.last_entry.value),
        detail=_text_of(fault.last_entry),
        began=fault.began,
        ended=latest if fault.ended is None else fault.ended,
        evidence=_text_of(fault.stop_entries[-1]) if fault.stop_entries else "",
    )


def _nodes_named(value: Data) -> tuple[str, ...]:
    """Return the nodes in a value such as ``["n1" "n2"]`` or ``{"n1" :killed}``, if it is one."""
    if isinstance(value, list | dict) and all(isinstance(name, str) for name in value):
        return tuple(map(str, value))
    return ()


def _text_of(entry: HistoryEntry) -> str:
    return entry.error or to_text(entry.value)
