from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.inconclusive.answers import check_answers, check_user_code
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Valid, Verdict
from hearsay.histories.calls.call import Code, Failed, Indeterminate, Ok, Outcome, Write
from hearsay.histories.cluster.event import (
    Completed,
    Event,
    FaultBegan,
    FaultEnded,
    Invoked,
    JournalHeader,
    Note,
    Topic,
)
from hearsay.histories.history import History
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId
from hearsay.histories.text.notation_parser import parse_history

ANSWERED = "0: write x 1 [1, 2]\n1: read x -> 1 [3, 4]\n"


def test_a_kind_of_call_that_was_answered_once_is_enough() -> None:
    verdict = check_answers(parse_history(ANSWERED + "2: write x 2: unknown [5, ?]"))
    assert isinstance(verdict, Valid)


@pytest.mark.parametrize("ended", ["unknown (broke) [5, ?]", "failed (broke) [5, 6]"])
def test_a_kind_of_call_that_never_was_leaves_the_run_unknown(ended: str) -> None:
    verdict = check_answers(parse_history(f"{ANSWERED}2: cas x 1 -> 2: {ended}"))
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail == "no call of 'cas' succeeded; most frequent reason: broke"


def test_a_history_without_calls_is_not_valid() -> None:
    assert isinstance(check_answers(parse_history("")), Inconclusive)


@pytest.mark.parametrize(
    "ended", ["unknown (no such table) [9, ?]", "failed (no such table) [9, 10]"]
)
def test_last_reads_that_are_all_unanswered_leave_the_run_unknown(ended: str) -> None:
    history = parse_history(f"{ANSWERED}2: read x: {ended}")
    assert isinstance(check_answers(history), Valid)
    verdict = check_answers(replace(history, last_reads_from=Nanos(8)))
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail == (
        "none of the 1 final reads was answered, although no fault was active;"
        " most frequent reason: no such table"
    )
    assert isinstance(check_answers(replace(history, last_reads_from=Nanos(3))), Valid)


def test_last_dequeues_that_are_all_unanswered_leave_the_run_unknown() -> None:
    text = "0: enqueue q 1 [1, 2]\n0: dequeue q -> 1 [3, 4]\n0: dequeue q: failed (busy) [8, 9]"
    history = parse_history(text)
    assert isinstance(check_answers(replace(history, last_reads_from=Nanos(8))), Inconclusive)
    assert isinstance(check_answers(replace(history, last_reads_from=Nanos(3))), Valid)


OUTCOMES: dict[str, Outcome] = {
    ".": Ok(),
    "?": Indeterminate("timeout"),
    "f": Failed("aborted"),
    "u": Failed("not sent", code=Code.CLIENT_STARTING),
    "c": Indeterminate("KeyError", code=Code.CLIENT_CRASHED),
}


def journal_of(narrative: str) -> list[Event]:
    """Return a journal with one letter a second: an outcome, or a bracket around a fault."""
    events: list[Event] = [JournalHeader()]
    for second, letter in enumerate(narrative):
        time, op = Nanos(second * SECOND), sum(type(event) is Invoked for event in events)
        if letter == "[":
            events.append(FaultBegan(time=time, fault=0, kind="kill", nodes=("n0",), detail=""))
        elif letter == "]":
            events.append(FaultEnded(time=time, fault=0, evidence=""))
        else:
            process, outcome = ProcessId(op), OUTCOMES[letter]
            events.append(Invoked(time=time, op=op, process=process, call=Write("x", op)))
            events.append(Completed(time=time, op=op, process=process, outcome=outcome, node="n0"))
    return events


def of_run(narrative: str, last_reads_from_s: int = 1000) -> Verdict:
    events = journal_of(narrative)
    history = replace(pair_events(events), last_reads_from=Nanos(last_reads_from_s * SECOND))
    return check_answers(history, events)


def test_calls_that_time_out_unsent_test_nothing_but_refusals_do() -> None:
    assert isinstance(of_run(".uu" * 4), Inconclusive)
    assert isinstance(of_run(".ff" * 4), Valid)


def test_a_run_whose_calls_mostly_get_no_answer_without_a_fault_says_so() -> None:
    verdict = of_run(".??" * 4)
    assert isinstance(verdict, Inconclusive)
    assert verdict.detail == (
        "8 of 12 calls got no definite answer while no fault was active;"
        " most frequent reason: timeout"
    )


@pytest.mark.parametrize(
    ("steps", "is_valid"),
    [
        (".?" * 6, True),
        (".ff" * 4, True),
        (".??" * 3, True),
        (".??" * 3 + "?", False),
        ("." * 10 + "[" + "?" * 40 + "]..", True),
        ("." * 10 + "[]" + "?" * 25 + "..", True),
        ("." * 10 + "[]" + "?" * 50, False),
        ("..[]" + ".??" * 6, False),
    ],
)
def test_faults_and_the_recovery_from_them_explain_missing_answers(
    steps: str, *, is_valid: bool
) -> None:
    assert isinstance(of_run(steps), Valid if is_valid else Inconclusive)


def test_final_reads_do_not_outweigh_the_calls_before_them() -> None:
    assert isinstance(of_run(".??" * 4 + "." * 20), Valid)
    assert isinstance(of_run(".??" * 4 + "." * 20, last_reads_from_s=12), Inconclusive)
    assert isinstance(of_run("." + "?" * 8 + "." * 20, last_reads_from_s=9), Valid)


def test_a_valid_verdict_counts_the_kinds_of_calls() -> None:
    verdict = of_run("..")
    assert isinstance(verdict, Valid)
    assert verdict.note == "1 kind of call"


def test_each_kind_of_call_that_never_succeeded_has_its_own_reason() -> None:
    text = "0: write x 1: failed (full) [1, 2]\n0: read x: failed (busy) [3, 4]"
    verdict = check_answers(parse_history(text))
    assert verdict == Inconclusive(
        Cause.NOTHING_TO_CHECK,
        "no call of 'read' succeeded; most frequent reason: busy;"
        " no call of 'write' succeeded; most frequent reason: full",
    )


def test_a_write_among_the_final_reads_does_not_show_which_data_survived() -> None:
    history = parse_history(f"{ANSWERED}0: write x 2 [8, 9]\n1: read x: failed (busy) [10, 11]")
    verdict = check_answers(replace(history, last_reads_from=Nanos(8)))
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.NOT_SERVING


@pytest.mark.parametrize(
    ("topic", "cause"),
    [("incomplete-reads", Cause.INCOMPLETE_EVIDENCE), ("backlog", Cause.BACKLOG)],
)
def test_final_reads_that_did_not_finish_leave_the_run_unknown(topic: Topic, cause: Cause) -> None:
    history = parse_history(ANSWERED)
    assert isinstance(check_answers(history, [Note(time=Nanos(5), text="the end")]), Valid)

    note = Note(time=Nanos(5), text="the reads kept changing", topic=topic)
    assert check_answers(history, [note]) == Inconclusive(cause, note.text)


def test_an_error_in_the_users_code_is_reported_as_such() -> None:
    error = Note(time=Nanos(2), text="leader() raised KeyError", topic="user-error")
    events: list[Event] = [JournalHeader(), Note(time=Nanos(1), text="ready"), error]
    assert check_user_code(History(()), events) == Inconclusive(Cause.USER_ERROR, error.text)


@pytest.mark.parametrize(
    ("steps", "is_bug"), [(".ccc", True), (".cc", False), (".???", False), (".[ccc]", False)]
)
def test_a_client_has_a_bug_if_it_keeps_crashing_without_a_fault(
    steps: str, *, is_bug: bool
) -> None:
    events = journal_of(steps)
    verdict = check_user_code(pair_events(events), events)
    assert (verdict is not None) == is_bug
