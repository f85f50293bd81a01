"""Each check runs if its evidence is there, and searches share their budget."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import pytest
from msgspec import structs

from hearsay.analysis.checks import Evidence, run_checker, run_checks, run_guarded
from hearsay.base.units import Nanos
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.linearizability.check import BRIEF_STATES_MAX
from hearsay.checker.metrics.metrics import AVAILABILITY, MetricLimit
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import Outage, Span
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Invalid,
    Observations,
    Valid,
    Verdict,
)
from hearsay.histories.calls.call import Call, Ok, Read, Write
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    Interference,
    InterferenceKind,
    Invoked,
    JournalHeader,
    Note,
    WorkloadState,
)
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId
from hearsay.histories.text.notation_parser import parse_history
from hearsay.workloads.catalogue import all_checkers, workload
from tests.checker.journals import failed_call, fault
from tests.ops import op_of

VALID = Valid(Observations(used=1, what="reads"))
INVALID = Invalid((Anomaly("wrong", ""),))
HARD = Inconclusive(Cause.MEMORY_LIMIT, "too many states")
BRIEF, FULL = BRIEF_STATES_MAX, Budget().states_max
READS = parse_history("0: read x -> nil [1, 2]\n0: read x -> nil [3, 4]")
NOW = Nanos(1)
FULL_DISK = Interference(
    time=NOW, kind=InterferenceKind.FULL_DISK, since=NOW, until=NOW, description="full"
)


@dataclass
class Scripted(Checker):
    """Gives its ``verdicts`` in turn, and notes the histories and the budgets that it gets."""

    verdicts: Sequence[Verdict]
    is_search: bool = False
    is_progress: bool = False
    needs_run: bool = False
    forbids_stale_reads: bool = False
    histories: list[History] = field(default_factory=list)
    states: list[int] = field(default_factory=list)

    def check(self, history: History, budget: Budget) -> Verdict:
        self.histories.append(history)
        self.states.append(budget.states_max)
        return self.verdicts[len(self.states) - 1]


@pytest.mark.parametrize(
    ("scripts", "is_thorough", "states"),
    [
        ([[HARD]], False, [[FULL]]),
        ([[VALID], [HARD, VALID]], False, [[BRIEF], [BRIEF, FULL]]),
        ([[HARD], [INVALID]], False, [[BRIEF], [BRIEF]]),
        ([[HARD, VALID], [INVALID]], True, [[BRIEF, FULL], [BRIEF]]),
    ],
    ids=["alone", "hard", "after a violation", "thorough"],
)
def test_a_search_gets_the_whole_budget_only_if_it_needs_it_and_its_answer_matters(
    scripts: list[list[Verdict]], states: list[list[int]], *, is_thorough: bool
) -> None:
    searches = [Scripted(script, is_search=True) for script in scripts]
    run_checks(Evidence(history=READS, checkers=searches), Budget(is_thorough=is_thorough))
    assert [search.states for search in searches] == states


@pytest.mark.parametrize(("other", "states"), [(VALID, FULL), (INVALID, BRIEF)])
def test_a_search_runs_last_and_is_brief_after_a_violation(other: Verdict, states: int) -> None:
    search = Scripted([VALID], is_search=True)
    found = run_checks(Evidence(history=READS, checkers=[search, Scripted([other])]), Budget())
    assert search.states == [states]
    assert type(found["scripted"]) is type(other), "one verdict must not hide another of its name"


@pytest.mark.parametrize(
    ("script", "is_search", "checked", "result"),
    [
        ([VALID, VALID], False, [1, 2], Valid),
        ([VALID, INVALID], False, [1, 2], Invalid),
        ([VALID, HARD], False, [1, 2], Valid),
        ([HARD, INVALID], False, [1, 2], Invalid),
        ([INVALID], False, [1], Invalid),
        ([VALID], True, [2], Valid),
    ],
)
def test_the_calls_after_the_final_reads_can_add_a_violation(
    script: list[Verdict], checked: list[int], result: type, *, is_search: bool
) -> None:
    checker = Scripted(script, is_search=is_search)
    verdict = run_checker(checker, replace(READS, last_reads_until=Nanos(2)), Budget())
    assert [len(history.ops) for history in checker.histories] == checked
    assert type(verdict) is result


@pytest.mark.parametrize(
    ("is_progress", "needs_run", "is_dated"),
    [(True, True, True), (True, False, False), (False, True, False)],
)
def test_only_a_stall_in_the_progress_of_a_run_is_dated(
    *, is_progress: bool, needs_run: bool, is_dated: bool
) -> None:
    stall = Invalid((Anomaly("stall", "", at=4, proof=Outage(Span(1, 1, 4))),))
    checker = Scripted([stall], is_progress=is_progress, needs_run=needs_run)
    verdict = run_checks(Evidence(history=READS, checkers=[checker]), Budget())["scripted"]
    assert ("the system stalled until" in repr(verdict)) == is_dated


@pytest.mark.parametrize(("op", "result"), [(0, Invalid), (1, Inconclusive)])
def test_a_call_that_hearsay_has_disturbed_does_not_count_against_a_limit(
    op: int, result: type
) -> None:
    evidence = Evidence(
        history=parse_history("0: read x -> nil [1, 2]\n0: read x: failed [3, 4]"),
        events=[structs.replace(FULL_DISK, kind=InterferenceKind.CLIENT, op=op)],
        limits=[MetricLimit(option=AVAILABILITY, metric=AVAILABILITY, bound=1, is_minimum=True)],
    )
    assert type(run_checks(evidence, Budget())["limits"]) is result


def test_a_check_that_crashes_has_proven_nothing() -> None:
    def crash() -> Verdict:
        raise KeyError(7)

    assert run_guarded(crash) == Inconclusive(Cause.CHECKER_CRASHED, "KeyError: 7")


@pytest.mark.parametrize(
    ("only", "names"),
    [(None, ["scripted", "raft"]), ("raft", ["raft"]), ("scripted", ["scripted"])],
)
def test_one_check_can_be_run_alone(only: str | None, names: list[str]) -> None:
    evidence = Evidence(
        history=READS, checkers=[Scripted([VALID])], file_checks={"raft": lambda: {"raft": VALID}}
    )
    assert list(run_checks(evidence, Budget(), only)) == names


@pytest.mark.parametrize(("had_room_until", "is_invalid"), [(6, True), (5, False)])
def test_a_violation_counts_if_the_disk_became_full_only_later(
    had_room_until: int, *, is_invalid: bool
) -> None:
    events: list[Event] = []
    calls: list[tuple[Call, Ok]] = [
        (Write("x", 1), Ok()),
        (Write("x", 2), Ok()),
        (Read("x"), Ok(1)),
    ]
    for op, (call, outcome) in enumerate(calls):
        events.append(Invoked(time=Nanos(2 * op + 1), op=op, process=ProcessId(0), call=call))
        events.append(
            Completed(time=Nanos(2 * op + 2), op=op, process=ProcessId(0), outcome=outcome)
        )
    events.append(structs.replace(FULL_DISK, time=Nanos(7), since=Nanos(had_room_until)))
    checkers = all_checkers(workload("register"))

    verdicts = run_checks(
        Evidence(history=pair_events(events), events=events, checkers=checkers), Budget()
    )

    assert verdicts.pop("environment") == Inconclusive(Cause.FULL_DISK, "full")
    assert [type(verdict) for verdict in verdicts.values()] == ([Invalid] if is_invalid else [])

    # These checkers would compare a part of the history with the state of the whole run.
    events.append(WorkloadState(time=Nanos(8), values={"sent": "3"}))
    evidence = Evidence(history=pair_events(events), events=events, checkers=checkers)
    assert list(run_checks(evidence, Budget())) == ["environment"]


def test_nothing_is_checked_after_a_full_disk() -> None:
    evidence = Evidence(history=READS, events=[FULL_DISK], checkers=[Scripted([INVALID])])
    assert run_checks(evidence, Budget()) == {"environment": Inconclusive(Cause.FULL_DISK, "full")}


@pytest.mark.parametrize(("is_forbidden", "times"), [(False, []), (True, [4])])
def test_a_version_that_goes_back_is_a_violation_if_any_checker_forbids_stale_reads(
    times: list[int], *, is_forbidden: bool
) -> None:
    newer = op_of(0, 0, Read("x"), Ok(None, version=2), (1, 2))
    older = op_of(1, 0, Read("x"), Ok(None, version=1), (3, 4))
    checkers = [Scripted([]), Scripted([], forbids_stale_reads=is_forbidden)]
    evidence = Evidence(history=History.of([newer, older]), checkers=checkers)
    verdict = run_checks(evidence, Budget(), "versions").get("versions")
    anomalies = verdict.anomalies if isinstance(verdict, Invalid) else ()
    assert [anomaly.at for anomaly in anomalies] == times


def cause_of(check: str, events: Sequence[Event], **header: Any) -> Cause | None:
    """Return why ``check`` is inconclusive for such a run; ``None`` if it does not apply."""
    journal = [JournalHeader(workload="register", **header), *events]
    verdicts = run_checks(Evidence(history=pair_events(journal), events=journal), Budget(), check)
    verdict = verdicts.get(check)
    assert isinstance(verdict, Inconclusive | None)
    return verdict.cause if verdict else None


def test_faults_must_take_effect_if_any_were_planned_or_bypassed() -> None:
    bypass = Note(time=Nanos(1), text="n0 has other links", topic="bypass")
    assert cause_of("faults", []) is None
    assert cause_of("faults", [], faults=("kill",)) is Cause.NO_EFFECT
    assert cause_of("faults", [bypass]) is Cause.NO_EFFECT


KILLED_LEADER = fault("kill", "n0")
BRIEFLY_KILLED_LEADER = [
    KILLED_LEADER[0],
    structs.replace(KILLED_LEADER[1], time=Nanos(KILLED_LEADER[0].time + 1)),
]
NO_LEADER = Note(time=Nanos(1), text="leader() never named a node", topic="leader")
BEGAN, ENDED = fault("kill", "n1")
UNAIMED = [NO_LEADER, structs.replace(BEGAN, leader=None), ENDED]


@pytest.mark.parametrize(
    ("events", "header", "is_untested"),
    [
        (KILLED_LEADER, {"live_nodes": 2}, True),
        (KILLED_LEADER, {"live_nodes": 2, "automatic_failover": False}, False),
        (KILLED_LEADER, {"live_nodes": 2, "is_paced": False}, False),
        # The check of stalls demands that failover, unless a stored run has no limit for them.
        (KILLED_LEADER, {"live_nodes": 3, "stall_max_s": 60}, False),
        (KILLED_LEADER, {"live_nodes": 3}, True),
        (BRIEFLY_KILLED_LEADER, {"live_nodes": 3}, False),
        (UNAIMED, {"live_nodes": 3}, True),
        (UNAIMED, {"live_nodes": 3, "role_sizes": (1, 2)}, True),
        (UNAIMED, {"live_nodes": 2, "role_sizes": (1, 1)}, False),
        ([NO_LEADER], {"live_nodes": 3}, False),
        ([*failed_call(0, "n0"), *UNAIMED], {"live_nodes": 3}, False),  # "election" reports that.
    ],
)
def test_a_run_is_inconclusive_if_its_faults_could_not_test_a_failover_that_it_should_have(
    events: list[Event], header: dict[str, object], *, is_untested: bool
) -> None:
    cause = cause_of("failover", events, **{"is_paced": True} | header)
    assert cause is (Cause.NO_FAILOVER if is_untested else None)
