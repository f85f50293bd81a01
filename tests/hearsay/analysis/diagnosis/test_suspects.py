"""A diagnosis names the faults that can explain a loss, and no others."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from hearsay.analysis.diagnosis.diagnosis import diagnose_by_faults
from hearsay.analysis.diagnosis.node_states import NodeStates
from hearsay.base.units import MS, Nanos
from hearsay.checker.raft.timeline import cluster_timeline
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.observation import Leading
from hearsay.histories.cluster.poll import Status, StatusPoll
from hearsay.histories.cluster.trace import RoleChanged
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.text.formatting import capitalize
from hearsay.histories.text.notation_parser import parse_history

KILL = FaultWindow(
    kind="kill", nodes=("n0",), detail="", began=Nanos(0), ended=Nanos(0), evidence="", effect=True
)
FAULTS = {
    "kill": KILL,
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
        KILL, kind="partition", cuts=(("n0", "n1"), ("n1", "n0"), ("n0", "n2"), ("n2", "n0"))
    ),
}


def at(second: float, name: str) -> FaultWindow:
    """Return a fault that begins then, and lasts for a second."""
    began = round(second * 1000) * MS
    return replace(FAULTS[name], began=Nanos(began), ended=Nanos(began + 1000 * MS))


def lost_write(*faults: FaultWindow, reader: str = "n0", between: str = "") -> History:
    history = parse_history(
        "0 at n0: write x 1 [0.5 s, 0.6 s]\n0 at n0: write x 2 [2.0 s, 2.1 s]\n"
        f"{between}\n1 at {reader}: read x -> 1 [9.0 s, 9.1 s]"
    )
    return replace(history, faults=faults)


def diagnosis(history: History) -> str:
    evidence = (0, 1, len(history.ops) - 1)
    anomaly = Anomaly("nonlinearizable", "", symptom="lost-write", evidence=evidence)
    return diagnose_by_faults(history, anomaly).description


def named_seconds(history: History) -> list[float]:
    """Return when the faults began that the diagnosis names."""
    return [float(it) for it in re.findall(r", ([\d.]+) s to ", diagnosis(history))]


@pytest.mark.parametrize(
    ("first", "second", "named"),
    [
        ("power", "kill", [3]),
        ("power", "power", [3]),
        ("power", "damage", [3, 5]),
        ("kill", "power", [3, 5]),
        ("kill", "synced power", [3]),
        ("kill", "idle power", [3]),
        ("kill", "kill", [3]),
        ("kill", "damage", [3, 5]),
        ("idle power", "kill", [3, 5]),
        ("idle damage", "kill", [5]),
        ("damage", "kill", [3]),
        ("pause", "damage", [5]),
        ("partition", "kill", [5]),
        ("kill n2", "power", [5]),
        ("power", "kill n2", [3]),
        ("crash", "kill", [3]),
        ("pause", "kill n2", []),
    ],
)
def test_of_two_faults_those_are_named_that_can_have_lost_the_write(
    first: str, second: str, named: list[float]
) -> None:
    history = lost_write(at(3, first), at(5, second))
    assert named_seconds(history) == named
    assert ("which of these faults" in diagnosis(history)) == (len(named) > 1)


@pytest.mark.parametrize(
    ("faults", "reader", "named"),
    [
        ((at(1.5, "partition"), at(5, "kill")), "n0", [1.5, 5]),
        ((at(1.5, "partition"), at(5, "kill")), "n1", [1.5, 5]),
        ((at(3, "pause"), at(5, "damage")), "n1", [3, 5]),
        ((at(3, "kill"), at(5, "partition")), "n1", [3]),
        ((at(1.5, "disk"), at(5, "power")), "n0", [1.5, 5]),
        ((at(3, "kill n2"),), "n2", [3]),
        ((at(0.7, "kill"),), "n0", []),
        ((at(2.09, "kill"),), "n0", [2.09]),
    ],
)
def test_faults_that_keep_a_write_from_other_nodes_or_the_disk_are_named_too(
    faults: tuple[FaultWindow, ...], reader: str, named: list[float]
) -> None:
    assert named_seconds(lost_write(*faults, reader=reader)) == named


@pytest.mark.parametrize(("read", "named"), [("x -> 2", [5]), ("y -> 2", [3, 5])])
def test_a_fault_is_cleared_if_the_write_was_read_after_it(read: str, named: list[float]) -> None:
    between = f"2 at n0: read {read} [4.5 s, 4.6 s]"
    assert named_seconds(lost_write(at(3, "kill"), at(5, "power"), between=between)) == named


def test_the_diagnosis_names_the_file_that_lost_its_unsynced_data() -> None:
    assert diagnosis(lost_write(at(2.155, "power"))) == (
        "n0 acknowledged x = 2 and lost power 55.0 ms later (power, 2.155 s to 3.155 s)."
        " The power loss at 2.155 s dropped unsynced data of the file wal on n0."
        " After the restart, x was 1 again"
    )


@pytest.mark.parametrize(
    ("name", "is_named"),
    [("damage", True), ("crash", True), ("disk", True), ("synced power", False)],
)
def test_other_faults_of_disks_say_what_they_did(name: str, *, is_named: bool) -> None:
    fault = at(1.5 if name == "disk" else 3, name)
    assert ("of wal" in diagnosis(lost_write(fault))) == is_named


def test_a_death_is_explained_by_the_fault_that_damaged_the_files() -> None:
    death = Anomaly("unexpected death", "", at=7000 * MS, nodes=("n0",))
    history = lost_write(at(3, "power"), at(5, "kill"))
    assert "unsynced data of the file wal" in diagnose_by_faults(history, death).description


def poll(node: str, at_ms: int, role: str, applied: int) -> StatusPoll:
    time, status = Nanos(at_ms * MS), Status(role=role, applied_index=applied)
    return StatusPoll(node=node, incarnation=1, requested=time, answered=time, status=status)


UNKNOWN = NodeStates(polls=(), traced=cluster_timeline({}), leaders=())
FOLLOWS = RoleChanged(at=MS, role="follower", term=1)


@pytest.mark.parametrize(
    ("states", "state"),
    [
        (
            replace(
                UNKNOWN, polls=(poll("n0", 8900, "leader", 9), poll("n1", 9000, "follower", 7))
            ),
            "n1 was a follower and behind n0 (applied index 7 against 9) when it was polled,"
            " 100 ms before it answered op 2",
        ),
        (
            replace(
                UNKNOWN, polls=(poll("n1", 9000, "follower", 7), poll("n0", 9050, "leader", 9))
            ),
            "n1 was a follower when it was polled, 100 ms before it answered op 2",
        ),
        (replace(UNKNOWN, polls=(poll("n1", 9000, "leader", 7),)), ""),
        (replace(UNKNOWN, polls=(poll("n1", 5000, "follower", 7),)), ""),
        (
            replace(UNKNOWN, traced=cluster_timeline({"n1": [FOLLOWS]})),
            "n1 was a follower when it answered op 2",
        ),
        (
            replace(UNKNOWN, leaders=(Leading(Nanos(MS), "n0"),)),
            "the last poll before n1 answered op 2 named n0 as the leader",
        ),
        (replace(UNKNOWN, leaders=(Leading(Nanos(MS), "n0"), Leading(Nanos(9300 * MS), "n1"))), ""),
        (
            replace(
                UNKNOWN, polls=(poll("n1", 9000, "follower", 7), poll("n1", 9300, "leader", 7))
            ),
            "",
        ),
        (replace(UNKNOWN, leaders=(Leading(Nanos(MS), "n1"),)), ""),
        (UNKNOWN, ""),
    ],
)
def test_a_stale_node_is_called_a_follower_or_behind_if_the_records_show_it(
    states: NodeStates, state: str
) -> None:
    anomaly = Anomaly("nonlinearizable", "", evidence=(0, 1, 2))
    found = diagnose_by_faults(lost_write(reader="n1"), anomaly, states.describe)
    assert found.description.partition("waiting for n0")[2].removeprefix(". ") == capitalize(state)
