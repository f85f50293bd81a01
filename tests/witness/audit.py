"""Run the witness under faults, and compare its diaries with the journal."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import permutations, product
from pathlib import Path
from typing import assert_never

import msgspec

import hearsay
from hearsay.base.units import MS, SECOND
from hearsay.histories.cluster.event import FaultBegan, FaultEnded, NodeDied, Note
from hearsay.histories.journal.journal import read_journal
from hearsay.planning.faults import read_run_schedule
from tests.witness.node import Entry
from tests.witness.system import Witness

LATENCY_NS = 300 * MS
"""The latency of every ``slow`` fault."""
CAUSES = {"ENOSPC": "disk:full", "EROFS": "disk:read-only", "EIO": "disk:fail-sync"}
JOURNAL_LAG_NS = SECOND // 2
"""The journal has the beginning and the end of a fault only after they have taken effect."""


@dataclass(frozen=True, slots=True)
class Period:
    """A fault, with the true times at which it was journaled, and was planned to end."""

    fault: FaultBegan
    began_ns: int
    ended_ns: int
    planned_end_ns: int

    def covers(self, entry: Entry) -> bool:
        """Return whether the fault was certainly active all the time of ``entry``."""
        until_ns = self.ended_ns - JOURNAL_LAG_NS
        if self.fault.kind.startswith("disk"):
            # Its end is journaled only after the node's restart, which may take any time.
            until_ns = min(until_ns, self.planned_end_ns)
        return self.began_ns < entry.began_ns and entry.ended_ns < until_ns


def audit(
    schedule: Path, seconds: int, network: str = "proxies", image: str = ""
) -> dict[str, object]:
    """Make a run beside ``schedule``; return each violated rule with an example."""
    store = schedule.parent
    run = hearsay.run(
        Witness,
        schedule=schedule,
        time=seconds,
        rate=20,
        network=network,
        store=store,
        set={"image": image},
    )
    assert run.directory is not None
    events = read_journal(run.directory.journal).events
    origin_ns = run.directory.read_record().clock_origin_ns
    ends = {event.fault: event.time for event in events if isinstance(event, FaultEnded)}
    steps = read_run_schedule(run.directory, run.options).steps
    start = next(
        event for event in events if isinstance(event, Note) and event.topic == "main-phase"
    )
    periods = [
        Period(
            event,
            origin_ns + event.time,
            origin_ns + ends[event.fault],
            origin_ns + start.time + steps[event.fault].end_ns,
        )
        for event in events
        if isinstance(event, FaultBegan)
    ]
    entries = [
        msgspec.json.decode(line, type=Entry)
        for journal in sorted(run.directory.nodes.glob("*.diary"))
        for line in journal.read_bytes().splitlines()
        if line.endswith(b"}")
    ]
    found: dict[str, object] = {
        rule: entry for entry in entries for rule in violations(entry, periods)
    }
    found |= {
        f"{event.node} does not die by itself": event
        for event in events
        if isinstance(event, NodeDied)
    }
    if missing := missing_work(entries, max(period.ended_ns for period in periods)):
        found["everything works after healing"] = missing
    return found


def violations(entry: Entry, periods: Sequence[Period]) -> Iterator[str]:
    """Yield the rules that ``entry`` violates."""
    throughout = [period.fault for period in periods if period.covers(entry)]
    earlier = [
        period
        for period in periods
        if entry.node in period.fault.nodes and period.began_ns - JOURNAL_LAG_NS < entry.ended_ns
    ]
    kinds = {fault.kind for fault in throughout if entry.node in fault.nodes}
    match entry.kind:
        case "received":
            yield from _link_violations(entry, throughout)
        case "stored":
            if "disk:read-only" in kinds:
                yield "a read-only disk stores nothing"
        case "disk error":
            causes = {period.fault.kind for period in earlier if entry.began_ns < period.ended_ns}
            if CAUSES.get(entry.detail) not in causes:
                yield "a disk has only the errors of its faults"
        case "lost":
            yield from _loss_violations(entry, earlier)
        case "waited":
            if "pause" in kinds:
                yield "a paused node does nothing"
        case "violation":
            yield entry.detail
        case _:
            assert_never(entry.kind)


def _link_violations(entry: Entry, faults: Sequence[FaultBegan]) -> Iterator[str]:
    """Check a message that was received while ``faults`` were in force."""
    kinds = {fault.kind for fault in faults if {entry.node, entry.detail} & set(fault.nodes)}
    if any((entry.detail, entry.node) in fault.cuts for fault in faults):
        yield "nothing crosses a cut"
    if "connections:refuse" in kinds:
        yield "a refusing link carries nothing"
    is_slow = not kinds.isdisjoint(("slow", "slow:uniform"))
    if is_slow and entry.ended_ns - entry.began_ns < LATENCY_NS:
        yield "a slow link is slow"


def _loss_violations(entry: Entry, earlier: Sequence[Period]) -> Iterator[str]:
    if entry.detail != "unsynced":
        yield "synced data survive"
    elif not any(period.fault.kind.startswith("power") for period in earlier):
        yield "only a power loss takes unsynced data"


def missing_work(entries: Sequence[Entry], healed_ns: int) -> set[tuple[str, str]]:
    """Return each node with a sender that it has not heard since then, or a thing not done."""
    nodes = ("n0", "n1", "n2")
    expected = {*permutations(nodes, 2), *product(nodes, ("stored", "waited"))}
    later = (entry for entry in entries if entry.began_ns > healed_ns)
    return expected - {
        (logged.node, logged.detail if logged.kind == "received" else logged.kind)
        for logged in later
    }
