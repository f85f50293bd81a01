from __future__ import annotations

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.inconclusive.fault_outcomes import (
    check_bypasses,
    check_faults,
    check_named_kinds,
    check_upgraded,
    fault_outcomes,
)
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Valid
from hearsay.histories.calls.call import Indeterminate, Ok, Outcome
from hearsay.histories.cluster.event import (
    Event,
    FaultBegan,
    FaultEnded,
    InterferenceKind,
    JournalHeader,
    Note,
)
from hearsay.histories.history import History
from tests.checker.journals import at, fault, journal
from tests.interferences import interference

KILL, CUT, PAUSE = "kill the leader", "isolate n1", "pause a follower"
BEGAN = "main phase"


def began(fault: int) -> FaultBegan:
    return FaultBegan(time=Nanos(1), fault=fault, kind="kill", nodes=("n1",), detail="")


def ended(fault: int, effect: bool | None, evidence: str = "dropped nothing") -> FaultEnded:
    return FaultEnded(time=Nanos(2), fault=fault, evidence=evidence, effect=effect)


def missed(fault: int, reason: str) -> Note:
    return Note(time=Nanos(1), text=reason, fault=fault)


def test_a_run_in_which_no_fault_took_effect_has_proven_nothing_and_says_why() -> None:
    events: list[Event] = [
        Note(time=Nanos(0), text=BEGAN),
        missed(0, "failed: no such thing"),
        began(1),
        ended(1, effect=False),
        missed(2, "left out: no node is running"),
    ]
    assert check_faults([JournalHeader(faults=(KILL, CUT, PAUSE)), *events]) == Inconclusive(
        Cause.NO_EFFECT,
        "no fault is known to have taken effect: fault 0 (kill the leader) failed: no such thing;"
        " fault 1 (isolate n1) had no effect: dropped nothing; fault 2 (pause a follower) left out:"
        " no node is running",
    )


def test_one_fault_that_took_effect_is_enough_and_the_note_counts() -> None:
    events: list[Event] = [
        began(0),
        ended(0, effect=True),
        missed(1, "left out: no node is running"),
    ]
    verdict = check_faults([JournalHeader(faults=(KILL, CUT)), *events])
    assert isinstance(verdict, Valid)
    assert verdict.note == "1 fault took effect; left out: faults without effect (1)"


def test_a_run_of_which_nobody_can_tell_has_proven_nothing() -> None:
    # A fault's effect is unknown in old journals, which lack evidence, and in interrupted runs.
    runs: tuple[list[Event], ...] = ([began(0), ended(0, effect=None)], [began(0)])
    for events in runs:
        verdict = check_faults([JournalHeader(faults=(KILL,)), *events])
        assert isinstance(verdict, Inconclusive)
        assert verdict.detail.endswith("fault 0 (kill the leader): effect unknown")


def test_a_run_that_reaches_none_of_its_faults_proves_nothing() -> None:
    verdict = check_faults([JournalHeader(faults=(KILL,) * 5), *[Note(time=Nanos(0), text=BEGAN)]])
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail.endswith("none came due")


def test_only_the_first_reasons_are_listed() -> None:
    left_out = [missed(fault, "left out") for fault in range(5)]
    verdict = check_faults([JournalHeader(faults=(KILL,) * 5), *left_out])
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail.endswith("fault 2 (kill the leader) left out; and 2 more")


def test_a_power_loss_that_dropped_nothing_was_still_a_kill() -> None:
    power = replace(began(0), kind="power", detail="all was synced")
    events: list[Event] = [JournalHeader(faults=("power",)), power, ended(0, False, evidence="")]
    (outcome,) = fault_outcomes(events)
    assert outcome.description.endswith("had no effect beyond that of a kill: all was synced")


def test_a_run_that_must_test_the_next_version_needs_an_upgrade() -> None:
    assert isinstance(check_upgraded([JournalHeader(), began(0)]), Inconclusive)
    assert check_upgraded([JournalHeader(), replace(began(0), kind="upgrade")]) is None


def test_a_fault_that_was_left_out_has_not_begun() -> None:
    outcomes = fault_outcomes([JournalHeader(faults=(KILL, CUT)), missed(0, "left out"), began(1)])
    assert [outcome.has_begun for outcome in outcomes] == [False, True]


def test_a_run_whose_nodes_evaded_a_fault_says_how() -> None:
    others: list[Event] = [began(0), Note(time=Nanos(0), text=BEGAN)]
    notes = [Note(time=Nanos(1), text=text, topic="bypass") for text in ("UDP", "mmap")]
    assert check_bypasses(others) is None
    assert check_bypasses([*others, *notes]) == Inconclusive(Cause.NO_EFFECT, "UDP; also, mmap")


def test_each_named_kind_that_came_due_needs_an_effect_of_its_own() -> None:
    def verdict(names: tuple[str, ...], *events: Event) -> Inconclusive | None:
        header = JournalHeader(faults=(KILL, CUT, CUT), named_faults=names)
        return check_named_kinds([header, began(0), ended(0, effect=True), *events], History(()))

    named, futile = ("kill", "partition", "partition"), (began(1), ended(1, effect=False))
    assert "no partition fault reached the system" in str(verdict(named, *futile))
    assert "failed: no links" in str(verdict(named, missed(1, "failed: no links")))
    assert verdict(named, *futile, began(2), ended(2, effect=True)) is None
    assert verdict(("kill", "", ""), *futile) is None
    assert verdict(named) is None


@pytest.mark.parametrize(
    ("kind", "outcome", "is_starved", "is_tested"),
    [
        ("disk:full", Indeterminate("late"), True, False),
        ("disk:full", Indeterminate("late"), False, True),
        ("disk:full", Ok(), True, True),
        ("disk:slow", Indeterminate("late"), True, True),
    ],
)
def test_a_fault_has_tested_nothing_if_a_lack_of_cpu_let_all_its_calls_time_out(
    kind: str, outcome: Outcome, *, is_starved: bool, is_tested: bool
) -> None:
    starved = [interference(InterferenceKind.STARVATION, at(2), at(6))] * is_starved
    (_, *events), history = journal(
        [*fault(kind, "n0", span=(4, 8)), *starved], lambda _: ("n0", 0, outcome)
    )
    header = JournalHeader(faults=(kind,), named_faults=(kind,))
    assert (check_named_kinds([header, *events], history) is None) == is_tested
