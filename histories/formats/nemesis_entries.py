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
from typing import Final

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.histories.formats.codecs.base import to_text
from hearsay.histories.formats.entry import HistoryEntry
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


class _OpenFault(Struct):
    """A fault whose entries are still being read.

    Jepsen logs a nemesis action twice: when it is invoked, and when it completes.

    Attributes:
        start_entry: The first entry of the nemesis action that starts the fault.
        last_entry: The latest entry of that same action; it usually says which nodes were hit.
        stop_entry: The latest entry of the action that stops the fault.
    """

    start_entry: HistoryEntry
    began: Nanos
    last_entry: HistoryEntry
    stop_entry: HistoryEntry | None = None
    ended: Nanos | None = None

    @property
    def needs_stop(self) -> bool:
        """Return whether the fault lasts until another action ends it."""
        return self.start_entry.f in _ENDED_BY or self.start_entry.f.startswith("start-")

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
    if not clients:
        return ()

    faults: list[_OpenFault] = []
    latest = Nanos(max(times.nanos))
    previous: HistoryEntry | None = None
    for entry, now in zip(nemesis, _nemesis_times(nemesis, clients, times), strict=True):
        latest = max(latest, now)
        # The second entry of a stop moves the end of the faults that its first entry has ended.
        stoppable = (
            fault for fault in faults if fault.ended is None or fault.stop_entry is previous
        )
        stopped = [fault for fault in stoppable if fault.is_ended_by(entry.f)]
        for fault in stopped:
            fault.stop_entry, fault.ended = entry, now
        if not stopped:
            _record_start(faults, entry, now)
        previous = entry
    return tuple(_window(fault, latest) for fault in faults)


def _record_start(faults: list[_OpenFault], entry: HistoryEntry, now: Nanos) -> None:
    """Add the fault that ``entry`` starts, unless it is a further entry of an open fault."""
    for fault in faults:
        if fault.ended is None and fault.start_entry.f == entry.f:
            fault.last_entry = entry
            if not fault.needs_stop:
                fault.ended = now
            return
    faults.append(_OpenFault(start_entry=entry, began=now, last_entry=entry))


def _nemesis_times(
    nemesis: Sequence[HistoryEntry], clients: Sequence[HistoryEntry], times: Times
) -> Iterator[Nanos]:
    """Yield when each entry of the nemesis happened, on the same time scale as the clients'."""
    numbers = [entry.number for entry in clients]
    for entry in nemesis:
        # ``times`` covers only the clients. So take the next entry of a client, and go from its
        # time by the difference between the two timestamps in the file.
        index = min(bisect_left(numbers, entry.number), len(clients) - 1)
        yield Nanos(max(times.nanos[index] + times.elapsed_ns(clients[index], entry), 0))


def _window(fault: _OpenFault, latest: Nanos) -> FaultWindow:
    value, stop_entry = fault.last_entry.value, fault.stop_entry
    names = list(value) if isinstance(value, list | dict) else []
    return FaultWindow(
        kind=_FAULT_KINDS.get(fault.start_entry.f, fault.start_entry.f.removeprefix("start-")),
        nodes=tuple(map(str, names)) if all(isinstance(name, str) for name in names) else (),
        detail=fault.last_entry.error or to_text(value),
        began=fault.began,
        ended=latest if fault.ended is None else fault.ended,
        evidence="" if stop_entry is None else stop_entry.error or to_text(stop_entry.value),
    )
