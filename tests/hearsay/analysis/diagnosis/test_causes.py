"""A diagnosis from the history and the messages claims only what they show."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.analysis.diagnosis.diagnosis import (
    add_diagnoses,
    diagnose_by_faults,
    diagnose_by_messages,
)
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.by_workload.sets import SetChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import LinearizabilityChecker, check
from hearsay.checker.losses.missed_writes import LostAddition, lost_addition
from hearsay.checker.models.register import CasRegister
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.failure import blamed_nodes
from hearsay.checker.verdicts.proofs import Dependency, Outage, Span, Transactions
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, with_loss
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.journal.messages import RecordedMessage
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import span_of_cause
from tests.checker.scenes import at, calls
from tests.diagnoses import first_diagnosis, text_of

STALE = parse_history(
    "0 at n0: write x 1 [1.0 s, 1.1 s]\n0 at n0: write x 2 [2.0 s, 2.1 s]\n"
    "1 at n0: read x -> 1 [5.0 s, 5.1 s]"
)


def kill(began_ms: int) -> FaultWindow:
    began = Nanos(began_ms * MS)
    return FaultWindow(
        kind="kill", nodes=("n0",), detail="", began=began, ended=Nanos(began + SECOND), evidence=""
    )


def diagnosed(verdict: Verdict, history: History) -> Diagnosis:
    return first_diagnosis(add_diagnoses(verdict, partial(diagnose_by_faults, history)))


@pytest.mark.parametrize(
    ("began_ms", "message"),
    [
        (
            2_130,
            "n0 acknowledged x = 2 and was killed 30.0 ms later (kill, 2.130 s to 3.130 s)."
            " After the restart, x was 1 again",
        ),
        (
            5_200,  # It may have struck before it was confirmed.
            "no answer at n0 up to op 2 shows the write of op 1, which was made at 2.100 s."
            " No fault had taken effect by 5.100 s",
        ),
        (
            9_000,
            "n0 acknowledged x = 2. Afterwards, n0 returned the older value x = 1."
            " No fault had begun, so the bug needs none",
        ),
    ],
)
def test_a_fault_is_blamed_or_cleared_only_if_the_times_allow_it(
    began_ms: int, message: str
) -> None:
    history = replace(STALE, faults=(kill(began_ms),))
    assert text_of(diagnosed(check(history, CasRegister()), history)) == message


@pytest.mark.parametrize(("final", "is_hole"), [("[2]", True), ("[]", False)])
def test_a_newer_write_that_survived_tells_a_hole_from_a_lost_tail(
    final: str, is_hole: bool
) -> None:
    adds = "0 at n0: add s 1 [1 s, 1.1 s]\n0 at n0: add s 2 [1.5 s, 1.6 s]"
    history = parse_history(f"{adds}\n0 at n0: read s -> {final} [5 s, 6 s]")
    lost = Invalid((Anomaly("lost-element", "", evidence=(0, 2)),))
    diagnosis = text_of(diagnosed(lost, replace(history, faults=(kill(2_000),))))
    assert ("Op 1 (add s 2) came later, but survived" in diagnosis) == is_hole


@pytest.mark.parametrize(("began_ms", "is_race"), [(500, True), (3_000, False), (4_500, False)])
def test_overlapping_calls_suggest_a_race_unless_a_fault_was_active_or_recent(
    began_ms: int, is_race: bool
) -> None:
    history = parse_history(
        "0 at n0: increment x 1 -> 1 [5 s, 7 s]\n1 at n0: increment x 1 -> 1 [6 s, 8 s]"
    )
    found = Invalid((Anomaly("lost-update", "", evidence=(0, 1)),))
    diagnosis = text_of(diagnosed(found, replace(history, faults=(kill(began_ms),))))
    assert ("suggests a race" in diagnosis) == is_race


EMPTY_READS = "".join(f"\n{process}: read x -> nil [3 s, 4 s]" for process in range(20))


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("0: read x -> 0 [1 s, 2 s]\n0: read y -> 0 [3 s, 4 s]", "as null (None), not as 0"),
        ("0: cas x nil -> 1: saw 0 [1 s, 2 s]", "as null (None), not as 0"),
        ("0: read x -> 41 [1 s, 2 s]\n0: read y -> 0 [3 s, 4 s]", "left from an earlier run"),
        ("0: read x -> 1 [1 s, 2 s]\n0: write x 1 [3 s, 4 s]", "left from an earlier run"),
        ("0: write x 1 [1 s, 2 s]\n0: read x -> nil [3 s, 4 s]", ""),
        ("0: write x 1 [1 s, 2 s]" + EMPTY_READS, "reads the keys that it writes"),
        ("0: write x 1: failed [1 s, 2 s]\n0: read x -> 1 [3 s, 4 s]", "certainly had no effect"),
        ("0: write x 1 [1 s, 2 s]\n0: read x -> 41 [3 s, 4 s]", ""),
    ],
)
def test_common_mistakes_get_a_hint(text: str, hint: str) -> None:
    history = parse_history(text)
    found = diagnosed(check(history, CasRegister()), history).hint
    assert hint in found
    assert bool(found) == bool(hint)


def test_transactions_and_sets_get_the_same_hints() -> None:
    zero = parse_history("0: txn { read x; write x 1 } -> 0 [1 s, 2 s]")
    assert "not as 0" in diagnosed(TransactionChecker("wr").check(zero, Budget()), zero).hint
    old = parse_history("0: add s 1 [1 s, 2 s]\n0: read s -> [1, 99] [3 s, 4 s]")
    assert "earlier run" in diagnosed(SetChecker().check(old, Budget()), old).hint


def test_after_a_fault_a_value_from_nowhere_gets_no_hint() -> None:
    history = replace(parse_history("0: read x -> 0 [1 s, 2 s]"), faults=(kill(100),))
    assert not diagnosed(check(history, CasRegister()), history).hint


def message(at_s: int, body: str, *, arrives: bool = False, to: str = "n3") -> RecordedMessage:
    return RecordedMessage(
        at_s * SECOND, at_s * SECOND + MS if arrives else None, "n0", to, "", body
    )


@pytest.mark.parametrize(
    ("messages", "message"),
    [
        (
            [message(2, "[37]"), message(3, '["37"]'), message(4, "[37]", arrives=True, to="n2")],
            "37 was sent to n3 twice (by n0 at 2.000 s and by n0 at 3.000 s), dropped both times,"
            " and never sent again before that read",
        ),
        (
            [message(2, "[37]"), message(3, "[36, 37]", arrives=True)],
            "before that read, n3 had received a message with 37 (from n0 at 3.001 s)",
        ),
        (
            [message(0, "[37]"), message(2, '{"msg_id": 37, "a": [137, 37.5, -37]}', arrives=True)],
            "no message with 37 was sent to n3 before that read",
        ),
        ([message(2, "[37]"), message(3, "[1, 2, 37…", arrives=True)], ""),
    ],
)
def test_a_lost_element_is_followed_through_the_messages(
    messages: list[RecordedMessage], message: str
) -> None:
    history = parse_history("0 at n1: add s 37 [1.0 s, 1.1 s]\n1 at n3: read s -> [] [9 s, 10 s]")
    lost = lost_addition(history, Anomaly("lost-element", "", evidence=(0, 1)))
    assert lost is not None
    found = diagnose_by_messages(history, lost, messages, Diagnosis(candidates=("kill of n1",)))
    assert text_of(found) == message
    assert bool(found.candidates) == (not message or message.startswith("no message"))


def test_the_earliest_of_many_violations_is_shown() -> None:
    writes = [f"0: write k{n} 1 [{n} s, {n}.5 s]" for n in range(1, 31)]
    reads = [f"0: read k{30 - n} -> nil [{40 + n} s, {40 + n}.5 s]" for n in range(30)]
    history = parse_history("\n".join(writes + reads))
    verdict = check(history, CasRegister())
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies[0].evidence == (29, 30)


def test_a_dependency_is_not_called_an_order_in_time() -> None:
    history = parse_history(
        "0: txn { append x 1; append y 1 } [1 s, 2 s]\n"
        "1: txn { read x; append y 2 } -> [] [1.5 s, 4 s]\n"
        "2: txn { read x; read y } -> [1] | [1, 2] [5 s, 6 s]"
    )
    verdict = TransactionChecker(models=("serializable",)).check(history, Budget())
    assert isinstance(verdict, Invalid)
    message = verdict.anomalies[0].explanation
    assert message.endswith("although the reader's own write to y follows the writer's")


@pytest.mark.parametrize(("other", "is_doubted"), [("y -> 1", True), ("y -> 7", False)])
def test_a_loss_is_doubted_if_answers_have_the_values_of_other_keys(
    other: str, *, is_doubted: bool
) -> None:
    history = parse_history(
        f"0: write y 7 [0 s, 1 s]\n0: read {other} [2 s, 3 s]\n0: write x 1 [4 s, 5 s]\n"
        "0: write x 2 [6 s, 7 s]\n0: read x -> 1 [8 s, 9 s]"
    )
    history = replace(history, last_reads_from=history.ops[-1].invoked)
    verdict = run_checker(LinearizabilityChecker(CasRegister()), history, Budget())
    verdict = add_diagnoses(verdict, partial(diagnose_by_faults, history))
    assert isinstance(verdict, Invalid)
    assert ("may be garbled" in first_diagnosis(verdict).hint) == is_doubted
    assert bool(verdict.loss) != is_doubted


def test_data_from_before_the_run_is_not_counted_as_lost_writes() -> None:
    history = parse_history("0: read x -> 1 [1 s, 2 s]\n0: write x 1 [3 s, 4 s]")
    counted = with_loss(check(history, CasRegister()), 1, 1, "writes")
    verdict = add_diagnoses(counted, partial(diagnose_by_faults, history))
    assert isinstance(verdict, Invalid)
    assert (verdict.loss, text_of(first_diagnosis(verdict))) == ("", "")


def sent(
    departed_s: int, arrived_s: int | None, source: str = "n1", body: str = "[37]"
) -> RecordedMessage:
    arrived = None if arrived_s is None else arrived_s * SECOND
    return RecordedMessage(departed_s * SECOND, arrived, source, "n0", "", body)


BY_FAULTS = Diagnosis(candidates=("kill of n1",))
RECEIVED = "before that read, n0 had received a message with 37 (from n1 at"


@pytest.mark.parametrize(
    ("messages", "expected"),
    [
        (
            [sent(1, 2)],
            Diagnosis(f"{RECEIVED} 2.000 s). It was stopped in between (kill at 3.000 s)", ("n0",)),
        ),
        ([sent(6, 7), sent(4, 5)], Diagnosis(f"{RECEIVED} 5.000 s)", ("n0",))),
        ([sent(8, 9)], BY_FAULTS),
        (
            [sent(2, 2, "c1"), sent(3, None, body="[1, 2…")],
            BY_FAULTS._replace(
                description="no message with 37 was sent to n0 before that read", nodes=("n0",)
            ),
        ),
        (
            [sent(9, None), sent(1, None, "n2"), sent(5, None)],
            Diagnosis(
                "37 was sent to n0 3 times (first by n2 at 1.000 s and last by n1 at 9.000 s),"
                " dropped each time, and never sent again before that read. When it was last sent,"
                " n0 was paused (pause, 8.000 s to 9.000 s)",
                ("n2", "n1", "n0"),
            ),
        ),
    ],
    ids=["stopped since", "first arrival", "during the read", "by a client", "dropped"],
)
def test_messages_between_the_addition_and_the_read_tell_who_lost_an_element(
    messages: list[RecordedMessage], expected: Diagnosis
) -> None:
    history = calls("n1: add s 37 @1, read s -> [] @9", at(3, "kill"), at(8, "pause"))
    lost = LostAddition(37, *history.ops)
    found = diagnose_by_messages(history, lost, messages, BY_FAULTS)
    assert found._replace(description=text_of(found), remarks=()) == expected


@pytest.mark.parametrize(
    ("faults", "steps", "nodes", "has_state"),
    [
        ((), 0, ("n0", "n1"), True),
        ((at(3, "kill n2"),), 0, ("n1",), True),
        ((at(3, "kill n2"),), 2, (), True),
        ((at(3, "kill n2"),), 3, (), False),
    ],
    ids=["no fault", "candidates", "short cycle", "long cycle"],
)
def test_the_node_of_the_last_answer_is_blamed_unless_that_is_one_of_a_cycle(
    faults: tuple[FaultWindow, ...], steps: int, nodes: tuple[str, ...], *, has_state: bool
) -> None:
    cycle = (Dependency(earlier=0, later=1, kind="ww", key="x", why=""),) * steps
    history = calls("write x 2 @1, n1: read x -> 1 @5", *faults)
    anomaly = Anomaly("wrong", "", proof=Transactions((0, 1), cycle))
    found = diagnose_by_faults(history, anomaly, lambda op: f"{op.node} was behind")
    assert (found.nodes, text_of(found).lower().endswith("n1 was behind")) == (nodes, has_state)


OWN = Anomaly("wrong", "", evidence=(0,), at=9, nodes=("n0",), rule="own", hint="own")
STALL = Anomaly("stall", "", at=9, nodes=("n0",), proof=Outage(Span(5, 5, 9)))


@pytest.mark.parametrize("anomaly", [OWN, STALL])
def test_a_diagnosis_stands_beside_its_anomaly_and_changes_nothing(anomaly: Anomaly) -> None:
    cause = Diagnosis("n1 erred", ("n1",), at=5, rule="new", hint="new")
    verdict = add_diagnoses(Invalid((anomaly,)), lambda _: cause)
    assert verdict == Invalid((anomaly,), diagnoses={anomaly: cause})


@pytest.mark.parametrize(("anomaly", "nodes"), [(OWN, ("n0",)), (STALL, ("n1",))])
def test_a_diagnosis_overrules_the_nodes_only_if_no_operation_shows_them(
    anomaly: Anomaly, nodes: tuple[str, ...]
) -> None:
    assert blamed_nodes(anomaly, Diagnosis(nodes=("n1",))) == nodes
    assert blamed_nodes(anomaly, Diagnosis()) == ("n0",)


@pytest.mark.parametrize(("cause_at", "span"), [(6, Span(5, 5, 9)), (4, Span(4, 4, 9))])
def test_a_stall_is_shown_at_its_cause_unless_it_began_earlier(cause_at: int, span: Span) -> None:
    verdict = Invalid((STALL,), diagnoses={STALL: Diagnosis("n0 erred", at=cause_at)})
    assert span_of_cause(STALL, verdict, History(())) == span


GARBAGE = Anomaly("garbage-read", "", evidence=(0,))


@pytest.mark.parametrize(
    ("other", "loss"),
    [
        (OWN, "3 lost"),
        (replace(OWN, severity=Severity.LOSS), ""),
        (replace(GARBAGE, hint="old data"), ""),
    ],
)
def test_garbage_voids_the_count_of_losses_only_if_it_may_explain_them(
    other: Anomaly, loss: str
) -> None:
    verdict = Invalid((GARBAGE, other), loss="3 lost")
    diagnosed = add_diagnoses(verdict, lambda _: Diagnosis())
    assert isinstance(diagnosed, Invalid)
    assert (diagnosed.anomalies, diagnosed.loss) == (verdict.anomalies, loss)


@pytest.mark.parametrize(
    ("anomaly", "fault_s", "has_hint"),
    [
        (GARBAGE, 1.601, True),
        (GARBAGE, 1.6, False),
        (replace(GARBAGE, at=5 * SECOND), 3, False),
        (replace(GARBAGE, kind="wrong"), 3, False),
    ],
)
def test_old_data_is_suspected_only_of_garbage_that_showed_well_before_any_fault(
    anomaly: Anomaly, fault_s: float, *, has_hint: bool
) -> None:
    found = diagnose_by_faults(calls("read x -> 41 @1", at(fault_s, "kill")), anomaly)
    assert bool(found.hint) == has_hint


@pytest.mark.parametrize(
    ("last", "symptom", "has_hint"),
    [
        ("read x -> nil", "stale-read", True),
        ("read x -> nil", "", False),
        ("read x -> 1", "stale-read", False),
        ("txn { read x } -> nil", "stale-read", False),
    ],
)
def test_wrong_keys_are_suspected_after_twenty_plain_reads_that_all_found_nothing(
    last: str, symptom: str, *, has_hint: bool
) -> None:
    history = calls("read x -> nil @1, " * 19 + f"{last} @2")
    found = diagnose_by_faults(history, Anomaly("wrong", "", symptom=symptom, evidence=(0,)))
    assert bool(found.hint) == has_hint


def test_two_different_zeros_are_no_habit_of_the_client() -> None:
    found = diagnose_by_faults(calls("read x -> 0 @1, read y -> -1 @2"), GARBAGE)
    assert found.hint.startswith("the data may be left from an earlier run")
