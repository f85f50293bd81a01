"""A failure is told as its worst harm, the broken rule and the wrong step, whatever came first."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import pytest

from hearsay.analysis.checks import run_checker
from hearsay.base.units import Nanos
from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.liveness.liveness import check_liveness
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.anomalies import headline_of, rule_of
from hearsay.checker.verdicts.diagnosis import Diagnosis, told_as
from hearsay.checker.verdicts.failure import Failure, describe_cause, failure_of, rule_for
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, combine
from hearsay.histories.cluster.event import NodeDied, Note
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.text import failure_lines


def found(kind: str, severity: Severity, at: int) -> Anomaly:
    return Anomaly(kind, f"{kind} happened", severity=severity, at=at)


def told(*verdicts: Verdict) -> Failure:
    verdict = combine(verdicts)
    assert isinstance(verdict, Invalid)
    return failure_of(verdict)


AUDIT = found("audit", Severity.WRONG_STEP, 1)
COMMIT_RULE = found("commit rule", Severity.INVARIANT, 2)
LOG_MATCHING = found("log matching", Severity.RAFT_PROPERTY, 3)
STALE = found("stale", Severity.STALE_READ, 4)
LOSS = found("loss", Severity.LOSS, 5)


def test_the_order_does_not_depend_on_the_order_of_the_checks() -> None:
    for anomalies in permutations((AUDIT, COMMIT_RULE, LOG_MATCHING, STALE, LOSS)):
        verdicts = {anomaly.kind: Invalid((anomaly,)) for anomaly in anomalies}
        failure = told(*verdicts.values())
        assert failure.leading == (LOSS, LOG_MATCHING, AUDIT)
        assert failure.others == (STALE, COMMIT_RULE)
        assert signatures(verdicts)[0] == "loss: loss"


@pytest.mark.parametrize(
    ("anomalies", "leading"),
    [
        ((AUDIT,), (AUDIT,)),
        ((AUDIT, COMMIT_RULE), (COMMIT_RULE, AUDIT)),
        ((COMMIT_RULE, LOG_MATCHING), (LOG_MATCHING, COMMIT_RULE)),
        ((COMMIT_RULE, LOG_MATCHING, STALE), (STALE, LOG_MATCHING, COMMIT_RULE)),
        ((COMMIT_RULE, STALE), (STALE, COMMIT_RULE)),
    ],
)
def test_the_most_severe_leads_and_the_earliest_is_the_cause(
    anomalies: tuple[Anomaly, ...], leading: tuple[Anomaly, ...]
) -> None:
    assert told(Invalid(anomalies)).leading == leading


def test_a_step_that_came_after_the_harm_is_not_its_cause() -> None:
    late = found("audit", Severity.WRONG_STEP, 9)
    failure = told(Invalid((STALE, late)))
    assert (failure.step, failure.others, failure.summary_of_cause) == (None, (late,), "")


def test_the_console_has_that_order_and_folds_what_may_follow_from_the_wrong_step() -> None:
    again = found("stale", Severity.STALE_READ, 6)
    audit = Anomaly("a", "n0 voted", severity=Severity.WRONG_STEP, at=1, rule="it must not")
    verdict = Invalid((audit, COMMIT_RULE, LOG_MATCHING, STALE, again, LOSS))
    lines = failure_lines({"all": verdict}, History(()))
    assert lines[0] == "  Broken invariant: Log matching is violated: log matching happened."
    assert lines[1].endswith("must agree on all earlier entries (log matching).")
    assert lines[2:] == [
        "  Diagnosis: the first wrong step: n0 voted. But it must not.",
        "  Also: 2 more violations, which may follow from that step: stale; commit rule.",
    ]


def test_without_a_wrong_step_two_further_kinds_are_told_and_the_rest_is_folded() -> None:
    kinds = [found(kind, Severity.WRONG_ANSWER, at) for at, kind in enumerate("abcd")]
    assert failure_lines({"all": Invalid((LOSS, *kinds))}, History(())) == [
        "  Also: A happened.",
        "  Also: B happened.",
        "  Also: 2 more violations: c; d.",
    ]


def test_a_diagnosis_tells_only_the_first_wrong_step_in_three_sentences() -> None:
    audit = replace(AUDIT, rule="it must not")
    diagnoses = {audit: told_as("one", "two"), LOG_MATCHING: Diagnosis("the same step again")}
    failure = told(Invalid((audit, LOG_MATCHING, STALE), diagnoses=diagnoses))
    assert failure.cause == audit
    assert failure.summary_of_cause == "the first wrong step: audit happened. But it must not. One"


def test_a_step_that_another_node_provoked_is_told_from_that_node() -> None:
    misled = {COMMIT_RULE: Diagnosis("n0 misled n1", rule="it must not")}
    failure = told(Invalid((COMMIT_RULE, LOG_MATCHING), diagnoses=misled))
    assert failure.summary_of_cause == "the first wrong step: n0 misled n1. But it must not"


@pytest.mark.parametrize(
    ("diagnosis", "is_cause"),
    [
        (Diagnosis("n0 sent a wrong entry"), True),
        (Diagnosis("n0 led", candidates=("kill of n0",)), False),
        (Diagnosis(), False),
    ],
)
def test_a_broken_invariant_is_the_cause_only_if_it_is_explained(
    diagnosis: Diagnosis, *, is_cause: bool
) -> None:
    failure = told(Invalid((LOG_MATCHING, STALE), diagnoses={LOG_MATCHING: diagnosis}))
    assert failure.cause == (LOG_MATCHING if is_cause else STALE)


def test_candidates_are_listed_below_the_third_sentence() -> None:
    cause = Diagnosis("one", remarks=("two", "three"), candidates=("kill of n0", "kill of n1"))
    verdict = Invalid((LOSS,), diagnoses={LOSS: cause})
    assert failure_lines({"all": verdict}, History(()), "explain") == [
        "  Diagnosis: one. Two. Nothing shows which of these faults, if any, is the cause:",
        "    kill of n0",
        "    kill of n1",
        "more    explain",
    ]


@pytest.mark.parametrize(("healing", "first"), [(7, "unexpected death"), (9, "stale")])
def test_a_death_comes_before_a_stale_read_if_it_was_for_good(healing: int, first: str) -> None:
    events = (
        Note(time=Nanos(healing), topic="healing", text=""),
        NodeDied(time=Nanos(8), node="n0", status="exit code 1", last_lines=()),
    )
    assert told(Invalid((STALE,)), check_liveness(events, {})).headline.kind == first


REGISTER = "0: write x 1 [0, 1]\n0: write x 2 [2, 3]\n1: read x -> 1 [4, 5]\n"
SET = "0: add s 1 [0, 1]\n1: read s -> [] [4, 5]\n"


@pytest.mark.parametrize(
    ("text", "is_stale"),
    [
        (REGISTER, False),
        (REGISTER + "1: read x -> 2 [6, 7]", True),
        (REGISTER + "1: cas x 2 -> 3: swapped [6, 7]", True),
        (REGISTER + "0: write x 2 [6, 7]\n1: read x -> 2 [8, 9]", False),
        (REGISTER.replace("1: read", "2: read x -> 2 [3, 3]\n1: read"), False),
        (SET, False),
        (SET + "1: read s -> [1] [6, 7]", True),
    ],
)
def test_a_value_is_called_stale_only_if_it_came_back(text: str, is_stale: bool) -> None:
    checker: Checker = LinearizabilityChecker(CasRegister())
    if text.startswith(SET):
        checker = SetFullChecker(linearizable=True)
    first = told(run_checker(checker, parse_history(text), Budget())).headline
    assert ("stale" in f"{headline_of(first)} {first.explanation}".lower()) == is_stale
    assert (first.severity is Severity.STALE_READ) == is_stale


def test_a_write_that_stays_missing_comes_before_an_earlier_stale_read() -> None:
    missing = "2: write y 1 [10, 11]\n2: read y -> nil [12, 13]\n2: read y -> nil [14, 15]"
    history = parse_history(f"{REGISTER}1: read x -> 2 [6, 7]\n{missing}")
    failure = told(run_checker(LinearizabilityChecker(CasRegister()), history, Budget()))
    assert headline_of(failure.headline).startswith("Missed write on y")
    assert [headline_of(other)[:15] for other in failure.others] == ["Stale read on x"]


def test_a_loss_after_a_stale_read_has_its_own_proof_and_signature() -> None:
    history = parse_history(f"{REGISTER}1: read x -> 2 [6, 7]\n1: read x -> nil [20, 21]")
    checker = LinearizabilityChecker(CasRegister())
    verdict = run_checker(
        checker, replace(history, last_reads_from=history.ops[-1].invoked), Budget()
    )
    assert told(verdict).headline.culprit == 4
    symptoms = [signature.rpartition(": ")[2] for signature in signatures({"": verdict})]
    assert symptoms == ["lost-write", "stale-read"]


def test_the_operations_of_the_headline_are_not_told_twice() -> None:
    proof = Anomaly("nonlinearizable", "short", evidence=(1, 2), severity=Severity.STALE_READ)
    again = replace(proof, explanation="long", severity=Severity.MISSED_WRITE)
    assert told(Invalid((proof, again))).others == ()
    assert len(told(Invalid((proof, replace(again, evidence=(3, 4))))).others) == 1

    same_answer = replace(
        again, symptom="stale-read", evidence=(0, 2), proof=Operations((), culprit=2)
    )
    assert (
        told(Invalid((replace(proof, proof=Operations((1, 2), culprit=2)), same_answer))).others
        == ()
    )


@pytest.mark.parametrize(
    ("times", "cause_at", "expected"),
    [((3,), None, 3), ((4,), None, None), ((2, 1), None, 1), ((3,), 1, 3)],
    ids=["with the invariant", "after it", "the earliest", "after its cause"],
)
def test_a_step_counts_up_to_the_moment_of_the_first_violation_shown(
    times: tuple[int, ...], cause_at: int | None, expected: int | None
) -> None:
    steps = (found(f"step {at}", Severity.WRONG_STEP, at) for at in times)
    diagnoses = {LOG_MATCHING: Diagnosis("n0 erred", at=cause_at)}
    step = told(Invalid((LOSS, LOG_MATCHING, *steps), diagnoses=diagnoses)).step
    assert (step and step.at) == expected


def test_a_more_specific_rule_is_told_once() -> None:
    general = "transactions must not overwrite each other in a cycle (G0)"
    specific = Anomaly("G0", "a cycle", rule="locks must be held")
    assert rule_of(specific) == rule_of(replace(specific, kind="own")) == "locks must be held"

    plain, cause = Anomaly("G0", "a cycle"), Diagnosis("n0 let go", rule="locks must be held")
    assert rule_of(plain) == general
    assert describe_cause(plain, cause) == "n0 let go. But locks must be held"
    assert describe_cause(specific, cause) == "n0 let go"
    assert rule_for(plain, Diagnosis(rule="locks must be held")) == "locks must be held"
    assert rule_for(Anomaly("own", ""), cause) == "locks must be held"


def test_the_text_of_a_diagnosis_is_neither_split_nor_changed() -> None:
    text = "n0 dropped a file, e.g. of the log. it had 3. then 4. then 5"
    verdict = Invalid((LOSS,), diagnoses={LOSS: Diagnosis(text, remarks=("it is gone",))})
    assert told(verdict).summary_of_cause == f"{text}. It is gone"


def test_a_folded_violation_of_linearizability_is_named_by_its_symptom() -> None:
    others = (
        replace(found("nonlinearizable", Severity.STALE_READ, 6), symptom="stale-read"),
        found("nonlinearizable", Severity.DELAY, 7),
        replace(found("crash", Severity.NODE_TROUBLE, 8), symptom="exit-1"),
    )
    failure = told(
        Invalid((LOSS, AUDIT, *(replace(other, explanation=str(other.at)) for other in others)))
    )
    assert failure.summary_of_rest.endswith("that step: stale read; not linearizable; crash")


@pytest.mark.parametrize(
    ("severity", "rule", "diagnosis"),
    [
        (Severity.WRONG_STEP, "R", "the first wrong step: n1 erred. But R. n0 lied"),
        (Severity.INVARIANT, "R", "the first wrong step: n0 lied. But R"),
        (Severity.INVARIANT, "", "the first wrong step: n1 erred. But {general}. n0 lied"),
    ],
)
def test_a_broken_invariant_yields_to_a_diagnosis_that_names_another_rule(
    severity: Severity, rule: str, diagnosis: str
) -> None:
    step = Anomaly("commit rule", "n1 erred", severity=severity, at=1)
    diagnoses = {step: Diagnosis("n0 lied", rule=rule)}
    failure = told(Invalid((LOSS, LOG_MATCHING, step), diagnoses=diagnoses))
    assert failure.summary_of_cause == diagnosis.format(general=rule_of(step))
