"""What the faults of a run did to its clients."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.checker.inconclusive.failover import FailoverAttempt
from hearsay.checker.metrics.impact import Impact, impact_of
from hearsay.checker.metrics.longest_stall import LongestStall, longest_stall
from hearsay.histories.calls.call import Indeterminate, Ok, Outcome, Read, Write
from hearsay.histories.cluster.event import Note
from hearsay.histories.cluster.roles import Roles
from tests.checker.journals import NODES, REFUSED, ClusterEvent, at, fault, journal


def test_the_impact_counts_overlapping_faults_but_each_call_once() -> None:
    began, ended = fault("kill", "n0", span=(1, 10))
    events, history = journal(
        [
            *(began, replace(ended, successor="n1")),
            *fault("pause", "n0", span=(9, 11), number=1),
            *fault("kill", *NODES, span=(13, 14), number=2),
        ]
    )
    impact = impact_of(events, history, Roles.of(NODES))
    assert str(impact) == "3 faults, 1 failover and 4 restarts"
    assert (impact.served_during, impact.served_between) == (50, 40)
    assert (impact + impact).injected == {"kill": 4, "pause": 2}
    assert impact.attempt_kinds == {"kill", "pause"}
    assert impact.failed_over == {"kill"}
    assert ((impact + impact).faults, (impact + impact).longest_stall) == (6, impact.longest_stall)


def test_a_fault_without_effect_has_caused_no_failover() -> None:
    began, ended = fault("partition", "n0")
    events, history = journal([began, replace(ended, successor="n1", effect=False)])
    assert impact_of(events, history, Roles.of(NODES)).failovers == 0


@pytest.mark.parametrize(
    ("faults", "during"),
    [
        (fault("partition:slow", "n0"), "during partition:slow of n0"),
        (fault("kill", *NODES), "during kill of n0, n1, n2"),
        (fault("kill", "n0", span=(1, 2)), "while no fault was active"),
        (fault("kill", "n0", span=(11, 12)), "while no fault was active"),
        (
            [event for number in range(3) for event in fault("pause", f"n{number}", number=number)],
            "during pause of n0, pause of n1 and pause of n2",
        ),
        (
            [*fault("disk:full", "n0", span=(1, 4)), *fault("lossy", span=(8, 12), number=1)],
            "during disk:full of n0 and lossy",
        ),
        (
            [event for number in range(4) for event in fault("pause", f"n{number}", number=number)],
            "during pause of n0, pause of n1 and 2 more faults",
        ),
    ],
)
def test_the_longest_stall_is_measured_under_any_fault(
    faults: list[ClusterEvent], during: str
) -> None:
    assert str(longest_stall(*journal(faults))) == f"5.9 s without a successful write, {during}"


def test_reads_do_not_end_a_stall_of_writes() -> None:
    def is_read(second: float) -> bool:
        return round(10 * second) % 2 == 1

    events, history = journal(
        [],
        lambda second: ("n1", 0, Ok() if is_read(second) else REFUSED),
        lambda second: Read("k") if is_read(second) else Write("k", 1),
    )
    assert round(longest_stall(events, history).duration_ns / 1e9) == 6


@pytest.mark.parametrize(("fails_after_healing", "seconds"), [(True, 6), (False, 1)])
def test_a_stall_goes_on_after_healing_only_if_calls_still_fail(
    *, fails_after_healing: bool, seconds: int
) -> None:
    events, history = journal(
        [Note(time=at(4), text="", topic="healing")],
        lambda second: ("n1", 0, REFUSED) if second < 4 or fails_after_healing else None,
    )
    assert round(longest_stall(events, history).duration_ns / 1e9) == seconds


@pytest.mark.parametrize(
    ("write", "reads", "seconds"),
    [
        pytest.param((0, Ok()), Ok(), 0, id="no write is tried"),
        pytest.param((0, REFUSED), Ok(), 0, id="none is tried after a refusal"),
        pytest.param((5, Ok()), Ok(), 2, id="a slow write"),
        pytest.param((4, Indeterminate("timed out")), Ok(), 1, id="a write that times out"),
        pytest.param((4, Indeterminate("timed out")), REFUSED, 6, id="no call is answered"),
    ],
)
def test_time_in_which_no_write_was_tried_is_no_stall(
    write: tuple[int, Outcome], reads: Outcome, seconds: int
) -> None:
    """One write is made at 3 s, and the next at 9 s; ``write`` has its end and its outcome."""
    events, history = journal(
        [],
        lambda second: ("n1", *write) if second == 3 else ("n1", 0, reads),
        lambda second: Read("k") if 3 < second < 9 else Write("k", 1),
    )
    assert round(longest_stall(events, history).duration_ns / 1e9) == seconds


def test_a_run_without_writes_has_no_stall_of_writes() -> None:
    events, history = journal([], call_at=lambda _: Read("k"))
    assert not impact_of(events, history, Roles.of(NODES)).describe_stalls()


def test_a_stall_goes_on_after_healing_if_only_the_writes_still_fail() -> None:
    events, history = journal(
        [Note(time=at(4), text="", topic="healing")],
        lambda second: ("n1", 0, Ok() if second == 4.1 else REFUSED),
        lambda second: Read("k") if second == 4.1 else Write("k", 1),
    )
    assert round(longest_stall(events, history).duration_ns / 1e9) == 6


@pytest.mark.parametrize(("phase_s", "served"), [((0,), 90), ((0, 1.95), 20)])
def test_calls_after_the_main_phase_are_not_counted(
    phase_s: tuple[float, ...], served: int
) -> None:
    notes = [Note(time=at(second), text="", topic="main-phase") for second in phase_s]
    impact = impact_of(notes, journal([])[1], Roles.of(NODES))
    assert (impact.served_during, impact.served_between) == (0, served)


def test_the_impacts_of_two_runs_add_up() -> None:
    def impact(count: int, longest_ns: int) -> Impact:
        return Impact(
            failovers=count,
            restarts=count,
            served_during=count,
            served_between=count,
            longest_stall=LongestStall(longest_ns),
            majority_stall_ns=longest_ns,
        )

    assert impact(1, 5) + impact(2, 4) == impact(3, 5)
    one = Impact(injected={"kill": 1}, assertions={"a": True, "b": False, "c": False})
    other = Impact(injected={"pause": 2}, assertions={"a": False, "b": True, "d": False})
    assert one + other == Impact(
        injected={"kill": 1, "pause": 2}, assertions={"a": True, "b": True, "c": False, "d": False}
    )


def test_the_summary_counts_effective_faults_and_failovers_that_came_or_were_due() -> None:
    attempt = FailoverAttempt(kind="kill", has_failed_over=False, duration_ns=1)
    assert str(Impact(injected={"kill": 3}, ineffective={"kill": 1})) == "2 faults"
    assert str(Impact(attempts=(attempt,))) == "0 faults and 0 failovers"
    assert str(Impact(failovers=1)) == "0 faults and 1 failover"
