"""The summary warns when a live run tested less than was asked, and is quiet otherwise."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import pytest
from msgspec import structs

from hearsay.analysis.coverage_warnings import coverage_warnings
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Code, Failed, Ok, Write
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    InterferenceKind,
    Invoked,
    JournalHeader,
    Note,
)
from hearsay.histories.history import History
from hearsay.histories.journal.journal import JournalWriter, read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.op import ProcessId
from hearsay.options.options import RunOptions
from hearsay.store.provenance import new_record
from hearsay.store.run_warnings import WarningKind
from hearsay.store.store import RunDirectory, RunStore
from tests.checker.scenes import at, calls
from tests.commands import hearsay_here
from tests.hearsay.store.test_store import record


def stored(
    store: Path,
    *,
    fails: Callable[[float, int], bool] = lambda _, __: False,
    is_made: Callable[[float], bool] = lambda _: True,
    concurrency: int = 3,
    rate_hz: float = 20,
    skipped: int = 0,
    nodes: int = 3,
    code: Code | None = None,
) -> RunDirectory:
    """Store a run of 15 s with 20 calls a second and a fault from 5 s to 8 s.

    ``fails`` gets the second of a call and the number of its node; ``is_made`` gets the second.
    """
    events: list[Event] = [
        Note(time=Nanos(0), text="main phase", topic="main-phase"),
        FaultBegan(time=Nanos(5 * SECOND), fault=0, kind="pause", nodes=("n0",), detail=""),
        FaultEnded(time=Nanos(8 * SECOND), fault=0, evidence="", effect=True),
        Note(time=Nanos(15 * SECOND), text="main phase over", topic="main-phase"),
    ]
    events += [
        Note(time=Nanos(1), text="left out: why", fault=1 + number) for number in range(skipped)
    ]
    for op, tick in enumerate(tick for tick in range(300) if is_made(tick / 20)):
        time, node = Nanos(tick * SECOND // 20 + 1), tick % concurrency
        outcome = Failed("not now", code=code) if fails(tick / 20, node) else Ok()
        events += [
            Invoked(time=time, op=op, process=ProcessId(node), call=Write("x", op)),
            Completed(time=time, op=op, process=ProcessId(node), outcome=outcome, node=f"n{node}"),
        ]
    options = RunOptions(
        seed=1, system="x.py", nodes=nodes, rate_hz=rate_hz, concurrency=concurrency
    )
    run = RunStore(store).create(new_record(options, "hearsay run", (), 0))
    with JournalWriter(run.journal, JournalHeader(faults=("pause n0",) * (1 + skipped))) as journal:
        for event in sorted(events, key=lambda event: event.time):  # type: ignore[union-attr]
            journal.write(event)
    return run


def warnings_of(run: RunDirectory) -> list[str]:
    journal = read_journal(run.journal)
    found = coverage_warnings(run.read_record(), journal.events, history_of(journal))
    return [warning.text for warning in found]


def test_shortfall_that_a_fault_explains_needs_no_warning(tmp_path: Path) -> None:
    run = stored(tmp_path, fails=lambda at, node: 5 <= at < 9 and node == 0)
    assert warnings_of(run) == []
    assert warnings_of(stored(tmp_path, is_made=lambda at: not 6 < at < 10)) == []
    assert warnings_of(stored(tmp_path, rate_hz=24)) == []


def test_a_missed_rate_is_reported(tmp_path: Path) -> None:
    (warning,) = warnings_of(stored(tmp_path, rate_hz=100))
    assert "made only 20 calls a second instead of 100" in warning
    assert "--" not in warning, "a campaign or a default may have chosen the rate"


def test_a_node_that_answered_nothing_is_reported(tmp_path: Path) -> None:
    assert warnings_of(stored(tmp_path, fails=lambda _, node: node == 2)) == [
        "n2 answered nothing: none of its 100 calls succeeded (most often: not now)"
    ]
    assert warnings_of(stored(tmp_path, concurrency=2)) == [
        "n2 answered nothing, because no client was assigned to it; raise --concurrency"
    ]


@pytest.mark.parametrize("until", [7.9, 9])
def test_a_standstill_during_the_faults_is_reported_wherever_the_verdict_is(
    tmp_path: Path, until: float
) -> None:
    run = stored(tmp_path, fails=lambda at, _: 5 <= at < until)
    (warning,) = warnings_of(run)
    assert warning.startswith("no call succeeded while a fault was active")
    assert f"warning: {warning}" in hearsay_here("check", run.path).stdout
    assert json.loads(run.verdict.read_text())["warnings"] == [warning]
    assert warning in run.report.read_text(encoding="utf-8")


@pytest.mark.parametrize(
    ("code", "second", "is_reported"),
    [(Code.CLIENT_CRASHED, 6, True), (Code.CLIENT_GONE, 2, True), (Code.CLIENT_GONE, 6, False)],
)
def test_even_one_crash_of_the_client_is_reported(
    tmp_path: Path, code: Code, second: int, *, is_reported: bool
) -> None:
    warnings = warnings_of(stored(tmp_path, fails=lambda at, _: at == second, code=code))
    assert any("your client crashed" in warning for warning in warnings) is is_reported


@pytest.mark.parametrize(("since", "is_reported"), [(1, True), (5, False)])
def test_time_outs_are_reported_unless_a_fault_explains_them(
    tmp_path: Path, since: int, *, is_reported: bool
) -> None:
    run = stored(tmp_path, fails=lambda at, _: since <= at < since + 2, code=Code.TIMED_OUT)
    assert any("got no definite answer" in text for text in warnings_of(run)) is is_reported


def test_a_single_node_is_not_expected_to_answer_during_faults(tmp_path: Path) -> None:
    assert not warnings_of(stored(tmp_path, fails=lambda at, _: 5 <= at < 8, nodes=1))


def test_faults_that_never_began_are_named_and_the_others_counted(tmp_path: Path) -> None:
    first, *_, last = warnings_of(stored(tmp_path, skipped=7))
    assert (first, last) == ("fault 1 (pause n0) left out: why", "2 more faults never began")


def texts_of(
    kind: WarningKind, history: History, events: Sequence[Event] = (), **changes: Any
) -> list[str]:
    """Return the warnings of one kind about a run of three nodes whose main phase takes 10 s."""
    marks = [Note(time=Nanos(second * SECOND), text="", topic="main-phase") for second in (0, 10)]
    options = structs.replace(RunOptions(seed=1, nodes=3, concurrency=3, rate_hz=1), **changes)
    journal = [marks[0], *events, marks[1]]
    found = coverage_warnings(structs.replace(record(), options=options), journal, history)
    return [warning.text for warning in found if warning.kind is kind]


@pytest.mark.parametrize(
    ("text", "tried"),
    [
        ("write x 1 @1, write x 1: failed @3, write x 1: failed @3.75", "2 calls"),
        ("write x 1 @3.651", "1 call"),  # The fault may have been over by the time of the answer.
        ("write x 1: failed @3, write x 1 @3.65", ""),
        ("write x 1: failed @2.999, write x 1: failed @3.751", ""),
    ],
)
def test_only_calls_well_within_a_fault_show_whether_the_system_served_during_it(
    text: str, tried: str
) -> None:
    warning = (
        f"no call succeeded while a fault was active ({tried} tried), so only the recovery from"
        " the faults was tested"
    )
    assert texts_of(WarningKind.UNAVAILABLE, calls(text, at(3, "kill"))) == [warning] * bool(tried)


@pytest.mark.parametrize(("nodes", "is_warned"), [(("n1",), True), (("n0", "n1"), False)])
def test_no_answer_is_expected_while_the_only_node_of_a_role_is_down(
    nodes: tuple[str, ...], *, is_warned: bool
) -> None:
    history = calls("write x 1: failed @3", at(3, "kill", nodes=nodes))
    assert bool(texts_of(WarningKind.UNAVAILABLE, history, role_sizes=(1, 2))) == is_warned


EARLY = (
    "the first fault began after only 3 calls, so Hearsay could not learn how many nodes normally"
    " serve calls, and cannot check that they all recover"
)


@pytest.mark.parametrize(
    ("count", "changes", "warnings"),
    [
        (3, {"nodes": 2}, [EARLY]),
        (3, {"nodes": 2, "schedule": "faults.toml"}, [f"{EARLY}; start the fault later"]),
        (4, {"nodes": 2}, []),
        (1, {"nodes": 1}, []),
    ],
)
def test_the_first_fault_must_wait_for_two_calls_per_node(
    count: int, changes: dict[str, Any], warnings: list[str]
) -> None:
    history = calls("write x 1 @1, " * count + "write x 1 @5", at(3, "kill"))
    assert texts_of(WarningKind.EARLY_FAULT, history, **changes) == warnings


@pytest.mark.parametrize(
    ("count", "rate_hz", "is_missed"),
    [(39, 10, True), (40, 10, False), (799, 100, True), (800, 100, False)],
)
def test_a_rate_is_missed_by_a_fifth_and_by_more_than_chance(
    count: int, rate_hz: int, *, is_missed: bool
) -> None:
    history = History(calls("write x 1 @1").ops * count)
    assert bool(texts_of(WarningKind.MISSED_RATE, history, rate_hz=rate_hz)) == is_missed


@pytest.mark.parametrize(
    ("unknown", "count", "second", "is_warned"),
    [(5, 100, 10, True), (5, 101, 1, False), (4, 4, 1, False), (5, 5, 10.001, False)],
)
def test_unknown_outcomes_in_the_main_phase_count_from_five_calls_and_five_per_cent(
    unknown: int, count: int, second: float, *, is_warned: bool
) -> None:
    text = f"write x 1: unknown @{second}, " * unknown + "write x 1 @1, " * (count - unknown)
    assert bool(texts_of(WarningKind.UNKNOWN_OUTCOMES, calls(text))) == is_warned


def test_a_lack_of_cpu_is_mentioned_only_instead_of_a_missed_pace() -> None:
    history, now, kind = History(()), Nanos(1), InterferenceKind.STARVATION
    starved = [Interference(time=now, kind=kind, since=now, until=now, description="no CPU")]
    assert texts_of(WarningKind.STARVED, history, starved) == []
    assert texts_of(WarningKind.MISSED_RATE, history, starved, rate_hz=100) == []
    assert texts_of(WarningKind.STARVED, history, starved, rate_hz=100) == [
        "calls were slow or got no answer while no fault was active: no CPU"
    ]


def test_of_all_interferences_only_pauses_and_overloads_are_mentioned() -> None:
    now = Nanos(1)
    events = [
        Interference(time=now, kind=kind, since=now, until=now, description=kind.value)
        for kind in InterferenceKind
    ]
    assert texts_of(WarningKind.INTERFERENCE, History(()), events) == ["pause", "overload"]


@pytest.mark.parametrize(
    ("changes", "is_warned"),
    [
        ({"concurrency": 2}, True),
        ({"concurrency": 3}, False),
        ({"concurrency": 2, "workload_options": {"clients": "leader"}}, False),
    ],
)
def test_more_clients_are_advised_only_if_they_would_reach_the_silent_nodes(
    changes: dict[str, Any], *, is_warned: bool
) -> None:
    warning = "n1, n2 answered nothing, because no client was assigned to them; raise --concurrency"
    found = texts_of(WarningKind.SILENT_NODE, calls("write x 1 @1"), **changes)
    assert found == [warning] * is_warned
