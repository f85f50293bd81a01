"""Plant one guilty fault among harmless ones, and read the first screen of the failure.

The screen *names* a fault in its headline or in the sentences of its diagnosis, or it *lists* the
fault as a candidate.  It must name or list the guilty fault, and must never name an innocent one.
"""

from __future__ import annotations

import random
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

import hearsay
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.formatting import format_seconds
from hearsay.worlds.run_result import RunResult

pytestmark = pytest.mark.live

SYSTEMS: Final = Path(__file__).with_name("planted_systems.py")
SLOTS_S: Final = (1.0, 2.6, 4.2, 5.8)
"""One fault begins at about each of these times, and ends before the next."""

FIELDS: Final = {
    "clock:skew": 'offset = "200 s"',
    "clock:drift": "ppm = 200",
    "disk:slow": 'latency = "1100 ms"',
    "slow": 'latency = "5 ms"',
}


@dataclass(frozen=True, slots=True)
class Plant:
    """Only the ``guilty`` fault sets off ``bug``.  Each fault is given as "KIND NODE ..."."""

    system: str
    bug: str
    workload: str
    guilty: str
    harmless: tuple[str, ...]

    def __str__(self) -> str:
        return "-".join((self.system, self.bug, self.workload, self.guilty)).replace(" ", "-")


ON_ROUTERS: Final = ("kill n1", "kill n2", "pause n1", "pause n2", "clock:skew n2", "slow n1")
ON_BROKER: Final = ("kill n0", "pause n0", "partition:isolate n2", "clock:drift n1", "slow n2")
MILD: Final = ("clock:skew n1", "clock:skew n2", "clock:drift n0", "slow n1", "slow n2")

PLANTS: Final = (
    Plant("OneTier", "forgets", "register", "kill n0", (*ON_ROUTERS, "pause n0")),
    Plant("OneTier", "unsynced", "set-full", "power n0", (*ON_ROUTERS, "kill n0")),
    Plant("OneTier", "expires", "register", "clock:skew n0", ON_ROUTERS),
    Plant("OneTier", "caches", "set-full", "partition:isolate n0", MILD),
    Plant("OneTier", "stuck-after-pause", "register", "pause n0", ON_ROUTERS),
    Plant("OneTier", "ignores-disk-errors", "set", "disk:read-only n0", ON_ROUTERS),
    Plant("Routed", "forgets", "set", "kill n0", (*ON_ROUTERS, "pause n0")),
    Plant("Routed", "unsynced", "register", "power n0", (*ON_ROUTERS, "kill n0")),
    Plant("Routed", "expires", "set-full", "clock:skew n0", ON_ROUTERS),
    Plant("Routed", "gives-up", "register", "kill n0", (*MILD, "pause n1")),
    Plant("Routed", "stuck-after-disk-error", "set-full", "disk:full n0", ON_ROUTERS),
    Plant("Jobs", "acknowledges-early", "set-full", "kill n1", ON_BROKER),
    Plant("Jobs", "drops-after-pause", "set-full", "pause n1 n2", ON_BROKER),
    Plant("Jobs", "drops-old-jobs", "set-full", "clock:skew n1", (*ON_BROKER, "kill n2")),
    Plant("Jobs", "drops-on-slow-disk", "set-full", "disk:slow n1", ON_BROKER),
    Plant("Jobs", "gives-up", "set-full", "kill n0", (*MILD[1:], "clock:drift n2")),
    Plant("Jobs", "gives-up", "set-full", "partition:isolate n0", MILD),
    Plant("Quorum", "reads-one", "set-full", "kill n0", ("kill n2", "pause n2", *MILD[:3])),
    Plant("Quorum", "unsynced", "set-full", "power n0 n1 n2", ("kill n0", "kill n2", *MILD[:3])),
    Plant("Quorum", "forgets", "set", "kill n0 n1", ("pause n0", "pause n2", *MILD[:3])),
)


def schedule_of(plant: Plant, rng: random.Random) -> str:
    """Put the guilty fault into a random slot and harmless ones into the others, and add one."""
    guilty_s = rng.choice(SLOTS_S)
    timed = [(at_s, rng.choice(plant.harmless)) for at_s in SLOTS_S if at_s != guilty_s]
    timed.append((guilty_s, plant.guilty))

    # The added fault overlaps another, but must not keep that one from its nodes.
    at_s, overlapped = rng.choice(timed)
    nodes = set(overlapped.split()[1:])
    others = [fault for fault in plant.harmless if nodes.isdisjoint(fault.split()[1:])]
    timed += [(at_s - 0.3, rng.choice(others))] if others else []

    tables = []
    for at_s, fault in sorted(timed):
        kind, *target = fault.split()
        tables.append(
            f'[[fault]]\nat = "{at_s + rng.uniform(0, 0.2):.2f} s"\n'
            f'lasts = "{rng.uniform(0.6, 1):.2f} s"\n'
            f'kind = "{kind}"\ntarget = {target}\n{FIELDS.get(kind, "")}\n'
        )
    return "\n".join(tables)


def run_with(plant: Plant, seed: int, folder: Path) -> RunResult:
    schedule = folder / "faults.toml"
    schedule.write_text(schedule_of(plant, random.Random(f"{plant} {seed}")))
    return hearsay.run(
        f"{SYSTEMS}:{plant.system}",
        set={"bug": plant.bug},
        workload=plant.workload,
        schedule=schedule,
        time=8,
        rate=50,
        seed=seed,
        store=folder / "runs",
    )


def is_guilty(fault: FaultWindow, plant: Plant) -> bool:
    return " ".join((fault.kind, *fault.nodes)) == plant.guilty


def named_faults(run: RunResult) -> list[FaultWindow]:
    diagnosis = [line for line in str(run).splitlines() if line.startswith("  Diagnosis:")]
    return faults_in(" ".join((run.message, *diagnosis)), run)


def faults_in(text: str, run: RunResult) -> list[FaultWindow]:
    """Return the faults that ``text`` mentions; it tells them apart by their kinds and times."""
    return [
        fault
        for fault in run.history.faults
        for line in text.splitlines()
        if fault.kind in line and format_seconds(fault.began) in line
    ]


@pytest.mark.full
@pytest.mark.parametrize("plant", PLANTS, ids=str)
def test_the_guilty_fault_is_named_or_listed_and_no_innocent_one_is_named(
    plant: Plant, tmp_path: Path
) -> None:
    run = run_with(plant, seed=1, folder=tmp_path)

    assert run.anomalies, run
    assert all(is_guilty(fault, plant) for fault in named_faults(run)), run
    assert any(is_guilty(fault, plant) for fault in faults_in(str(run), run)), run
