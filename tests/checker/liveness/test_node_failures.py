"""A node must not die by itself, violate an assertion, or lose its data."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from hearsay.checker.liveness.node_failures import find_node_failures
from hearsay.checker.verdicts.blame import Blame
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive
from hearsay.histories.cluster.event import AssertionFailed, Event, NodeDied, Note, Program
from hearsay.histories.cluster.trace import NodeEvent, Stopped
from tests.checker.journals import at, fault
from tests.checker.raft.scripts import booted
from tests.interferences import paused

DEATH = NodeDied(time=at(12), node="n0", status="crashed", last_lines=())
ASSERTION = AssertionFailed(time=at(12), node="n0", kind="Always", message="the log is sorted")


def failures(*events: Event, trace: Sequence[NodeEvent] = ()) -> list[Anomaly | Inconclusive]:
    return list(find_node_failures(events, {"n0": trace}, Blame(events)))


def only_anomaly(*events: Event, trace: Sequence[NodeEvent] = ()) -> Anomaly:
    (anomaly,) = failures(*events, trace=trace)
    assert isinstance(anomaly, Anomaly)
    return anomaly


@pytest.mark.parametrize(("healing_s", "ending"), [(12, " and stayed down"), (30, "")])
def test_a_node_stays_down_only_if_it_dies_after_healing_began(healing_s: int, ending: str) -> None:
    start = Note(time=at(0), text="", topic="main-phase")
    healing = Note(time=at(healing_s), text="", topic="healing")
    anomaly = only_anomaly(start, DEATH, healing)
    assert anomaly.explanation == f"n0 died by itself at 12.000 s{ending}: crashed"
    assert anomaly.severity is (Severity.OUTAGE if ending else Severity.NODE_TROUBLE)


@pytest.mark.parametrize(
    ("status", "lines", "symptom", "quoted"),
    [
        (2, (), "exit code 2", ""),
        (2, ("no disk",), "exit code 2: no disk", ": no disk"),
        ("SIGABRT", ("no disk",), "SIGABRT: no disk", ": no disk"),
        ("SIGSEGV", ("compacting",), "SIGSEGV", ""),
        (
            2,
            ("panic: bad", "goroutine 1 [running]:", "main.apply()", "\t/src/log.go:7 +0x1"),
            "exit code 2: panic: bad (in main.apply)",
            ": panic: bad",
        ),
    ],
)
def test_a_death_quotes_the_line_in_which_the_process_said_why_it_ended(
    status: int | str, lines: tuple[str, ...], symptom: str, quoted: str
) -> None:
    anomaly = only_anomaly(replace(DEATH, exit_status=status, last_lines=lines))
    assert anomaly.symptom == symptom
    assert anomaly.explanation.endswith(f": crashed{quoted}")


def test_a_death_without_a_real_process_quotes_no_log() -> None:
    anomaly = only_anomaly(replace(DEATH, last_lines=("panic: bad index",)))
    assert anomaly.explanation.endswith(": crashed")


@pytest.mark.parametrize(("program", "finding"), [("node", Inconclusive), ("client", Anomaly)])
def test_a_pause_of_hearsay_may_explain_the_assertion_of_a_node_but_not_of_a_client(
    program: Program, finding: type
) -> None:
    (found,) = failures(paused(at(11), at(13)), replace(ASSERTION, program=program))
    assert type(found) is finding


def test_a_failed_assertion_shows_its_location_and_values() -> None:
    anomaly = only_anomaly(replace(ASSERTION, location="log.go:7", details="[2, 1]"))
    assert anomaly.details == ("location: log.go:7", "details: [2, 1]")


def test_a_node_may_lose_its_data_only_if_a_fault_hit_its_disk() -> None:
    trace: list[NodeEvent] = [
        booted(),
        Stopped(at=at(2), reason="killed"),
        replace(booted(at(12)), recovering=True),
    ]
    assert failures(*fault("damage:wipe", "n0"), trace=trace) == []

    anomaly = only_anomaly(*fault("kill", "n0"), trace=trace)
    assert anomaly.kind == "forgets"
    assert anomaly.at == at(12)
