"""Stalls count only while a majority is healthy, connected and asked; and what faults did."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import pytest
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.stalls import check_stalls, stalls_of
from hearsay.checker.metrics.impact import impact_of
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.calls.call import (
    Acquire,
    Call,
    CompareAndSet,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Write,
)
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Interference,
    InterferenceKind,
    Invoked,
    JournalHeader,
    NodeDied,
    Note,
)
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from hearsay.histories.journal.journal import Journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.op import ProcessId, replace_fields
from tests.interferences import interference, paused

NODES = ("n0", "n1", "n2")


def at(second: float) -> Nanos:
    return Nanos(round(second * SECOND))


def fault(
    kind: str, *nodes: str, cuts: str = "", span: tuple[float, float] = (2, 12), number: int = 0
) -> list[FaultBegan | FaultEnded]:
    links = tuple((f"n{link[0]}", f"n{link[1]}") for link in cuts.split())
    began = FaultBegan(
        time=at(span[0]), fault=number, kind=kind, nodes=nodes, detail="", cuts=links, leader="n0"
    )
    return [began, FaultEnded(time=at(span[1]), fault=number, evidence="", effect=True)]


def journal(
    others: Sequence[FaultBegan | FaultEnded | NodeDied | Note | Interference],
    during: Callable[[float], tuple[str, float, Outcome] | None] = lambda _: (
        "n1",
        0,
        Failed("no"),
    ),
) -> tuple[list[Event], History]:
    """Make ten calls a second for 15 s; from 3 s to 9 s, ``during`` gives node, end and outcome."""
    timed: list[FaultBegan | FaultEnded | NodeDied | Note | Interference | Invoked | Completed] = [
        *others
    ]
    timed += (Note(time=at(second), text="", topic="main-phase") for second in (0, 15))
    calls = (
        (s, during(s) if 3 <= s < 9 else ("n1", 0, Ok())) for s in (n / 10 for n in range(150))
    )
    for op, (second, (node, end, outcome)) in enumerate((s, it) for s, it in calls if it):
        process, ended = ProcessId(op), Nanos(at(max(second, end)) + MS)
        timed.append(Invoked(time=at(second), op=op, process=process, call=Write("k", op)))
        timed.append(Completed(time=ended, op=op, process=process, outcome=outcome, node=node))
    events: list[Event] = [JournalHeader(), *sorted(timed, key=lambda it: it.time)]
    return events, history_of(Journal(events=tuple(events), file="journal.jsonl", torn=None))


def longest_s(events: list[Event], history: History) -> int:
    return round(
        max((it.duration_ns for it in stalls_of(events, history, Roles.of(NODES))), default=0) / 1e9
    )


@pytest.mark.parametrize(
    ("others", "seconds"),
    [
        ([], 6),
        (fault("kill", "n0"), 6),
        (fault("pause", "n0", span=(2, 5)), 6),
        (fault("partition:halves", "n0", cuts="01 10 02 20"), 6),
        (fault("partition:one-way", "n0", cuts="10 20"), 6),
        (fault("kill", "n0", "n2"), 0),
        (fault("kill", "n0", "n2", span=(2, 7)), 2),
        (fault("kill", "n1"), 0),  # The others were not asked.
        (fault("partition:sieve", cuts="01 12 20"), 0),
        (fault("partition:flapping"), 0),
        (fault("slow", "n0"), 0),
        (fault("my-own", "n0", span=(10, 10)), 0),  # It may have been at work for long.
        (fault("damage:wipe", "n0", span=(1, 2)), 0),
        ([*fault("kill", "n0", span=(2, 5)), *fault("kill", "n2", span=(6, 9), number=1)], 3),
        ([*fault("kill", "n0"), NodeDied(time=at(1), node="n2", status="", last_lines=())], 0),
        (fault("clock:bump", "n0", span=(1, 2)), 6),
        (fault("clock:bump", "n0"), 6),
        (fault("clock:rate", "n0"), 0),
        ([Note(time=at(2), text="", topic="starting", nodes=("n0", "n1"))], 0),
        ([paused(at(3), at(8))], 1),
    ],
)
def test_only_a_healthy_majority_can_stall(
    others: list[FaultBegan | FaultEnded | NodeDied | Note | Interference], seconds: int
) -> None:
    assert longest_s(*journal(others)) == seconds


@pytest.mark.parametrize(
    ("during", "seconds"),
    [
        (lambda _: None, 0),
        (lambda _: ("", 0, Failed("a smart client cannot connect")), 6),
        (lambda second: None if 3.05 < second < 8.85 else ("n1", 0, Failed("no")), 1),
        (lambda second: ("n1", 0, Failed("no")) if second in (3, 4.2, 5.4, 6.6, 7.8) else None, 4),
        (lambda second: ("n1", 9, Ok()) if second < 3.2 else None, 6),
        (lambda second: ("n1", 9, Indeterminate("late")) if second < 3.2 else None, 0),
        (lambda second: ("n1", second + 1, Indeterminate("late")), 6),
        (lambda second: ("n1", 0, Ok() if second == 5 else Failed("no")), 4),
    ],
)
def test_a_stall_is_only_as_long_as_calls_prove(
    during: Callable[[float], tuple[str, float, Outcome] | None], seconds: int
) -> None:
    assert longest_s(*journal(fault("kill", "n0"), during)) == seconds


@pytest.mark.parametrize(
    ("call", "outcome", "verdict"),
    [
        (Acquire("k", 1), Failed("held"), Inconclusive),
        (CompareAndSet("k", 1, 2), Failed("another value"), Inconclusive),
        (Acquire("k", 1), Indeterminate("late"), Invalid),
        (Write("k", 1), Failed("no leader"), Invalid),
    ],
)
def test_a_failure_that_may_be_a_proper_answer_proves_no_stall(
    call: Call, outcome: Outcome, verdict: type
) -> None:
    events, history = journal([], lambda _: ("n1", 0, outcome))
    history = History(tuple(replace_fields(op, call=call) for op in history.ops))
    stalls = [it for it in stalls_of(events, history, Roles.of(NODES)) if it.service is None]
    assert isinstance(check_stalls(stalls, history, 5), verdict)
    assert isinstance(check_stalls(stalls, history, 7), Valid)


def test_without_faults_no_call_is_lost() -> None:
    late = ("n1", 9, Indeterminate("late"))
    assert longest_s(*journal([], lambda second: late if second < 3.2 else None)) == 6


def test_clients_that_all_end_up_at_one_node_say_nothing_of_the_others() -> None:
    def roaming(second: float) -> tuple[str, float, Outcome] | None:
        calls = {3.0: ("n0", 0, Ok()), 3.1: ("n2", 0, Ok()), 3.2: ("n1", 9, Ok())}
        return calls.get(second)

    assert longest_s(*journal([], roaming)) == 0


def test_a_stall_beyond_the_declared_time_is_a_violation_that_names_its_faults() -> None:
    events, history = journal(fault("kill", "n0"))
    stalls = list(stalls_of(events, history, Roles.of(NODES)))
    assert isinstance(check_stalls(stalls, history, 6.5), Valid)
    assert isinstance(verdict := check_stalls(stalls, history, 5), Invalid)
    assert "for 5.9 s from 3.000 s on" in verdict.anomalies[0].explanation
    assert verdict.anomalies[0].details == ("kill of n0, 2.000 s to 12.000 s",)


@pytest.mark.parametrize(("second", "verdict"), [(5, Inconclusive), (1, Invalid), (11, Invalid)])
def test_a_stall_proves_nothing_if_hearsay_slowed_a_node_down_meanwhile(
    second: int, verdict: type
) -> None:
    events, history = journal(
        [interference(InterferenceKind.OVERLOAD, at(second - 1), at(second + 1))]
    )
    header = JournalHeader(workload="register", live_nodes=len(NODES), stall_max_s=5)
    evidence = Evidence(history=history, events=[header, *events])
    assert isinstance(run_checks(evidence, Budget(), "stalls")["stalls"], verdict)


FIVE = (*NODES, "n3", "n4")
HUB = "02 20 03 30 04 40 23 32 24 42 34 43"
"""The cuts that leave only the links of n1."""


@pytest.mark.parametrize(
    ("others", "is_partial"),
    [
        (fault("partition:hub", "n1", cuts=HUB), True),
        (fault("partition:hub", "n1", cuts=f"{HUB} 01 10 14 41"), True),
        (fault("partition:sieve", cuts="02 03 04 23 24 34"), True),
        (fault("partition:sieve", cuts=f"{HUB} 01 21 13"), None),  # n1 reaches only n4 both ways.
        ([*fault("partition:hub", "n1", cuts=HUB), *fault("kill", "n1", number=1)], None),
        ([*fault("partition:hub", "n1", cuts=HUB), *fault("kill", "n0", "n2", number=1)], True),
        ([*fault("partition:hub", "n1", cuts=HUB), *fault("slow", "n0", number=1)], None),
        (fault("partition:bridge", "n1", cuts="03 30 04 40 23 32 24 42"), False),
    ],
)
def test_a_stall_counts_while_one_node_reaches_a_majority(
    others: list[FaultBegan | FaultEnded], is_partial: bool | None
) -> None:
    events, history = journal(others)
    stalls = list(stalls_of(events, history, Roles.of(FIVE)))
    assert {it.is_partial for it in stalls} == ({is_partial} - {None})
    assert (
        impact_of(events, history, Roles.of(FIVE), stalls).describe_stalls()
        == {
            True: "the longest stall was 5.9 s (in a partial partition)",
            False: "the longest stall was 5.9 s",
            None: "",
        }[is_partial]
    )


@pytest.mark.parametrize(
    ("tolerates", "ends_s", "verdict"),
    [(True, 12, Invalid), (False, 12, Valid), (False, 4, Invalid)],
)
def test_a_partial_partition_excuses_a_stall_unless_the_system_tolerates_it(
    tolerates: bool, ends_s: int, verdict: type
) -> None:
    events, history = journal(fault("partition:hub", "n1", cuts=HUB, span=(2, ends_s)))
    header = JournalHeader(
        workload="register", live_nodes=5, stall_max_s=4, tolerates_partial_partitions=tolerates
    )
    evidence = Evidence(history=history, events=[header, *events])
    assert isinstance(run_checks(evidence, Budget(), "stalls")["stalls"], verdict)


@pytest.mark.parametrize(("reader", "found"), [("n1", ("it: stall: changes",)), ("n0", ())])
def test_reads_hide_no_stall_of_changes_at_their_node(reader: str, found: tuple[str, ...]) -> None:
    events, history = journal([])
    ops = (
        replace_fields(op, call=Read("k"), outcome=Ok(1), node=reader) if op.index % 2 else op
        for op in history.ops
    )
    history = History(tuple(ops))
    assert (
        signatures({"it": check_stalls([*stalls_of(events, history, Roles.of(NODES))], history, 5)})
        == found
    )


@pytest.mark.parametrize(
    ("others", "spares_majority"),
    [
        (fault("kill", "n0"), True),
        ([*fault("pause", "n0"), *fault("membership:transfer", "n0", span=(3, 4), number=1)], True),
        (
            [*fault("kill", "n0"), *fault("membership:transfer", "n2", span=(13, 14), number=1)],
            True,
        ),
        ([*fault("kill", "n2", span=(1, 2)), *fault("kill", "n0", span=(3, 12), number=1)], True),
        (fault("membership:transfer", "n1", span=(2.5, 3)), True),
        (fault("membership:transfer", "n2", span=(2.5, 3)), False),  # No client calls n2.
        ([], False),
        (fault("partition:one-way", "n0", cuts="10 20"), False),
        (
            [*fault("kill", *NODES, span=(2, 4)), *fault("kill", "n0", span=(5, 12), number=1)],
            False,
        ),
        ([*fault("kill", "n0", span=(2, 4)), *fault("kill", "n2", span=(5, 12), number=1)], False),
        (
            [*fault("disk:full", "n2", span=(2, 4)), *fault("kill", "n2", span=(5, 12), number=1)],
            False,
        ),
    ],
)
def test_a_stall_spares_the_majority_if_one_failover_should_have_ended_it(
    others: list[FaultBegan | FaultEnded], *, spares_majority: bool
) -> None:
    longest = max(stalls_of(*journal(others), Roles.of(NODES)), key=lambda it: it.duration_ns)
    assert longest.hang_ns == (longest.duration_ns if spares_majority else 0)


def test_a_smart_client_that_reaches_no_node_proves_no_hang() -> None:
    events, history = journal(fault("kill", "n0"), lambda _: ("", 0, Failed("no primary found")))
    assert {it.hang_ns for it in stalls_of(events, history, Roles.of(NODES))} == {0}


@pytest.mark.parametrize(("successor", "seconds"), [(UNSET, 6), ("n1", 0)])
def test_calls_at_a_deaf_leader_prove_a_stall_unless_another_has_taken_over(
    successor: str | UnsetType, seconds: int
) -> None:
    began, ended = fault("partition:one-way", "n0", cuts="10 20")
    others = [began, replace(ended, successor=successor)]
    assert longest_s(*journal(others, lambda _: ("n0", 0, Failed("no quorum")))) == seconds


def test_the_impact_counts_overlapping_faults_but_each_call_once() -> None:
    began, ended = fault("kill", "n0", span=(1, 10))
    events, history = journal(
        [
            *(began, replace(ended, successor="n1")),
            *fault("pause", "n0", span=(9, 11), number=1),
            *fault("kill", *NODES, span=(13, 14), number=2),
        ]
    )
    impact = impact_of(
        events, history, Roles.of(NODES), [*stalls_of(events, history, Roles.of(NODES))]
    )
    assert str(impact) == "3 faults, 1 failover and 4 restarts"
    assert (impact.served_during, impact.served_between) == (50, 40)
    assert impact.describe_stalls() == "the longest stall was 5.4 s"
    assert (impact + impact).injected == {"kill": 4, "pause": 2}
    assert impact.attempt_kinds == {"kill", "pause"}
    assert impact.failed_over == {"kill"}
    assert ((impact + impact).faults, (impact + impact).stall_ns) == (6, impact.stall_ns)
