"""Make short histories with faults, to be checked or diagnosed."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

from hearsay.base.units import MS, Nanos
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.text.notation_parser import parse_history

_CALL = re.compile(r"(?:(n\d): )?(\w.*?) @([\d.]+)")

KILL = FaultWindow(
    kind="kill", nodes=("n0",), detail="", began=Nanos(0), ended=Nanos(0), evidence="", effect=True
)
FAULTS = {
    "kill": KILL,
    "kill n1": replace(KILL, nodes=("n1",)),
    "kill n2": replace(KILL, nodes=("n2",)),
    "power": replace(KILL, kind="power", lost_files=(("n0", "wal"),)),
    "synced power": replace(KILL, kind="power"),
    "idle power": replace(KILL, kind="power", effect=False),
    "damage": replace(KILL, kind="damage:truncate", detail="cut off 9 bytes of wal"),
    "idle damage": replace(KILL, kind="damage:truncate", effect=False),
    "pause": replace(KILL, kind="pause"),
    "crash": replace(KILL, kind="crash", evidence="n0 crashed before a sync of wal"),
    "disk": replace(KILL, kind="disk:fail-sync", evidence="calls that failed: 1, first of wal"),
    "partition": replace(
        KILL,
        kind="partition",
        detail="n0 <-x-> n1, n0 <-x-> n2",
        cuts=(("n0", "n1"), ("n1", "n0"), ("n0", "n2"), ("n2", "n0")),
    ),
}


def at(second: float, name: str, **changes: Any) -> FaultWindow:
    """Return a fault that begins then, and lasts for a second."""
    began = round(second * 1000) * MS
    return replace(FAULTS[name], began=Nanos(began), ended=Nanos(began + 1000 * MS), **changes)


def links(text: str) -> tuple[tuple[str, str], ...]:
    """Return the links in a text such as "01 20": from n0 to n1, and from n2 to n0."""
    return tuple((f"n{link[0]}", f"n{link[1]}") for link in text.split())


def calls(text: str, *faults: FaultWindow) -> History:
    """Parse calls such as "add s 1 @2, n1: read s -> [] @3".

    Each begins at its second and takes 0.1 s.  It goes to n0, unless it names a node.
    """
    lines = []
    for process, (node, call, second) in enumerate(_CALL.findall(text)):
        end = "?" if call.endswith("unknown") else f"{float(second) + 0.1:.3f} s"
        lines.append(f"{process} at {node or 'n0'}: {call} [{second} s, {end}]")
    return replace(parse_history("\n".join(lines)), faults=faults)
