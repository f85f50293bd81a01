"""Tests of the diagnosis, which uses the nodes' traces to find the cause of a wrong answer."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from hearsay.analysis.diagnosis.diagnosis import add_diagnoses, diagnose_by_faults
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.adapter.client_log import Attempt
from hearsay.built_in_cluster.diagnosis.blame import RULE_REPORT_MISMATCH
from hearsay.built_in_cluster.diagnosis.stalls import RULE_SEND_ENTRIES
from hearsay.built_in_cluster.diagnosis.wrong_answers import RULE_DEFINITE_FAILURE, TraceDiagnoser
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.campaign.task import Task
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import check
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.sequences import AppendList
from hearsay.checker.verdicts.anomalies import headline_of
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.failure import blamed_nodes, failure_of
from hearsay.checker.verdicts.proofs import Dependency, Span, Transactions
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.cluster.trace import Answered, Appended, Applied, NodeEvent, RoleChanged
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import span_of_cause
from hearsay.store.store import RunStore
from hearsay.worlds.make_run import make_run
from hearsay.worlds.run_result import analyze_run
from tests.diagnoses import first_diagnosis, text_of
from tests.fake_system import cuts_in
from tests.golden_files import GoldenFiles
from tests.hearsay.stored import store_run, without_audits
from tests.tiers import full_after
from tests.zoo.renewal import SHRUNK, failing_plan

HISTORY = parse_history("0: write x 1 [0, 10]\n0: write x 2 [20, 30]\n1: read x -> 1 [40, 50]")
STALE = Anomaly(
    kind="nonlinearizable", source="s", evidence=(0, 1, 2), explanation="e", symptom="stale-read"
)
WRITES = {("p0", 1): 0, ("p0", 2): 1}
READ = {2: [Attempt(client="p1", node="n1", departed=41, returned=48, answer="answered")]}


def applied(at: int, index: int, term: int = 1) -> Applied:
    return Applied(at=at, index=index, term=term, digest=0, result_digest=0)


LEADER: list[NodeEvent] = [
    applied(8, 1),
    Answered(at=9, index=1, term=1, client="p0", sequence=1),
    applied(28, 2),
    Answered(at=29, index=2, term=1, client="p0", sequence=2),
]


def diagnosis(follower: list[NodeEvent]) -> str:
    return text_of(
        TraceDiagnoser(HISTORY, {"n0": LEADER, "n1": follower}, WRITES, READ).diagnose(STALE)
    )


def test_a_follower_that_lagged_behind_is_named_with_the_entry_that_it_missed() -> None:
    assert diagnosis([applied(15, 1), applied(60, 2)]) == (
        "n1 answered process 1's read of 1 as a follower. When the request was sent, n1 had not"
        " yet applied process 0's write of 2 (entry 2)"
    )


def test_a_deposed_leader_is_called_so() -> None:
    led = RoleChanged(at=5, role="leader", term=1)
    message = diagnosis([led, applied(15, 1)])
    assert "as the leader of term 1. When the request was sent, n1 had not yet applied" in message
    elected = RoleChanged(at=33, role="leader", term=2)
    traces: dict[str, list[NodeEvent]] = {"n0": [*LEADER, elected], "n1": [led]}
    assert "as the deposed leader of term 1" in text_of(
        TraceDiagnoser(HISTORY, traces, WRITES, READ).diagnose(STALE)
    )


def test_a_node_that_learned_the_write_too_late_is_blamed() -> None:
    assert diagnosis([applied(15, 1), applied(44, 2)]) == (
        "n1 answered process 1's read of 1 as a follower. When the request was sent, n1 had not"
        " yet applied process 0's write of 2 (entry 2)"
    )


def test_a_node_that_knew_the_write_is_named_but_not_blamed() -> None:
    message = "n1 answered process 1's read of 1 as a follower"
    assert diagnosis([applied(15, 1), applied(35, 2)]) == message


def test_in_a_cycle_no_single_answer_is_wrong() -> None:
    step = Dependency(earlier=1, later=2, kind="rw", key="x", why="e")
    around = replace(STALE, proof=Transactions(STALE.evidence, (step,)))
    traces: dict[str, list[NodeEvent]] = {"n0": LEADER, "n1": [applied(15, 1), applied(35, 2)]}
    assert TraceDiagnoser(HISTORY, traces, WRITES, READ).diagnose(around) == Diagnosis()


def test_a_node_without_a_trace_is_not_blamed() -> None:
    message = "n1 answered process 1's read of 1"
    assert text_of(TraceDiagnoser(HISTORY, {"n0": LEADER}, WRITES, READ).diagnose(STALE)) == message


def test_without_a_client_log_nobody_is_blamed() -> None:
    traces: dict[str, list[NodeEvent]] = {"n0": LEADER, "n1": [applied(15, 1)]}
    assert text_of(TraceDiagnoser(HISTORY, traces, WRITES, {}).diagnose(STALE)) == ""


def test_a_lost_write_is_named_with_the_entry_that_took_its_place() -> None:
    assert diagnosis([applied(15, 1), applied(35, 2, term=2)]) == (
        "process 0's write of 2 was lost: n0 acknowledged it as entry 2 of term 1, but n1 applied "
        "another entry at that index, of term 2"
    )


def test_node_that_called_an_effective_write_failed_is_blamed_for_that_answer() -> None:
    history = parse_history("0: write x 1: failed [0, 30]\n1: read x -> 1 [40, 50]")
    led = RoleChanged(at=5, role="leader", term=1)
    refused = Attempt(client="p0", node="n1", departed=8, returned=9, answer="refused: stops")
    sent = [
        Attempt(client="p0", node="n0", departed=1, returned=2, answer="does not lead"),
        refused,
        Attempt(client="p0", node="n2", departed=11),
        Attempt(client="p0", node="n0", departed=12, returned=13, answer="does not lead"),
    ]
    traces: dict[str, list[NodeEvent]] = {"n0": [], "n1": [led], "n2": []}
    verdict = add_diagnoses(
        check(history, CasRegister()),
        TraceDiagnoser(history, traces, {}, {0: sent}).diagnose,
    )
    assert isinstance(verdict, Invalid)
    (anomaly,) = verdict.anomalies
    cause = verdict.diagnosis_of(anomaly)
    assert anomaly.evidence == (0, 1)
    assert 'although n1 had answered "refused: stops"' in text_of(cause)
    assert (cause.nodes, cause.at) == (("n1",), refused.returned)


def attempt(node: str, departed: int, answer: str = "") -> Attempt:
    """Return an attempt that is answered at once, or else given up as "cannot be reached"."""
    if not answer:
        return Attempt(client="p0", node=node, departed=departed, answer="cannot be reached")
    return Attempt(client="p0", node=node, departed=departed, returned=departed + 1, answer=answer)


REDIRECTED = [attempt("n0", departed, "does not lead") for departed in range(12, 25)]
UNANSWERED = 'its client treated an unanswered request to {} as a failure ("cannot be reached")'


@pytest.mark.parametrize(
    ("sent", "session", "ending", "blamed"),
    [
        ([attempt("n1", 8), *REDIRECTED, attempt("n1", 26)], "p0#1", UNANSWERED.format("n1"), ()),
        ([attempt("n1", 8), *REDIRECTED, attempt("n1", 26)], "", UNANSWERED.format("n1"), ()),
        ([attempt("n1", 8), attempt("n1", 26, "full")], "p0#1", UNANSWERED.format("n1"), ()),
        ([attempt("n2", 8), attempt("n1", 26, "full")], "p0#1", UNANSWERED.format("n2"), ()),
        ([attempt("n2", 8), *REDIRECTED], "", UNANSWERED.format("n2"), ()),
        (
            [
                attempt("n2", 6),
                attempt("n1", 7, "full"),
                attempt("n1", 9, "full"),
                attempt("n1", 26),
            ],
            "p0#1",
            'n1 had answered "full"',
            ("n1",),
        ),
        (REDIRECTED, "", 'n0 had answered "does not lead"', ("n0",)),
    ],
    ids=[
        *("unanswered", "unanswered, entry unknown", "refused only later", "forwarded"),
        *("forwarded, entry unknown", "refused but executed", "redirected but executed"),
    ],
)
def test_a_failed_write_that_took_effect_names_the_attempt_that_was_executed(
    sent: list[Attempt], session: str, ending: str, blamed: tuple[str, ...]
) -> None:
    history = parse_history("0: write x 1: failed [0, 30]\n1: read x -> 1 [40, 50]")
    led = RoleChanged(at=5, role="leader", term=1)
    traces: dict[str, list[NodeEvent]] = {
        "n0": [Appended(28, 1, 1, 0, session)],
        "n1": [led, Appended(11, 1, 1, 0, session), applied(35, 1)],
        "n2": [],
    }
    found = TraceDiagnoser(history, traces, {("p0", 1): 0}, {0: sent}).diagnose(STALE)
    assert text_of(found) == f"process 0's write of 1 took effect, although {ending}"
    assert (found.nodes, found.rule) == (blamed, "" if blamed else RULE_DEFINITE_FAILURE)


def test_an_append_that_took_effect_twice_names_the_requests_for_it() -> None:
    history = parse_history("0: append x 1 [0, 10]\n1: read x -> [1, 1] [40, 50]")
    verdict = check(history, AppendList())
    assert isinstance(verdict, Invalid)
    lost, answered = (
        Attempt(client="p0", node=node, departed=at, returned=at + 4, answer=answer)
        for node, at, answer in [("n0", 1, "unavailable"), ("n1", 5, "answered")]
    )
    found = TraceDiagnoser(history, {"n0": LEADER}, {}, {0: [lost, answered], **READ})
    assert text_of(found.diagnose(verdict.anomalies[0])) == (
        "process 0's append of 1 took effect more than once: its client sent it twice, first to"
        " n0 and last to n1"
    )
    copies = [Appended(at=index, index=index, term=1, digest=7) for index in (1, 2)]
    found = TraceDiagnoser(history, {"n0": [*copies, *LEADER[:3]]}, {("p0", 1): 0}, READ)
    message, nodes, at, *_ = found.diagnose(verdict.anomalies[0])
    assert message.startswith(
        "n0 executed process 0's append of 1 as entry 1, and again as entry 2"
    )
    assert (nodes, at) == (("n0",), 28)


def test_an_anomaly_keeps_its_time_and_is_shown_from_its_cause() -> None:
    stuck = Anomaly(
        kind="never settles", source="s", evidence=(), explanation="e", at=90, nodes=("n0",)
    )
    found = TraceDiagnoser(HISTORY, {"n0": [RoleChanged(at=5, role="follower", term=1)]}, {}, {})
    verdict = add_diagnoses(Invalid((stuck,)), found.diagnose)
    assert isinstance(verdict, Invalid)
    assert verdict.anomalies == (stuck,)
    assert "No node started an election" in text_of(first_diagnosis(verdict))
    assert span_of_cause(stuck, verdict, HISTORY) == Span(at_ns=0, began_ns=0, ended_ns=90)


@pytest.mark.parametrize(
    ("kind", "node", "detail", "held", "why"),
    [
        (
            "partition:isolate",
            "n0",
            "n0 <-x-> n1, n0 <-x-> n2",
            (15, 40),
            "while it was cut off from n1",
        ),
        ("partition:isolate", "n2", "n0 <-x-> n2, n1 <-x-> n2", (15, 40), ""),
        ("partition:isolate", "n0", "n0 <-x-> n1, n0 <-x-> n2", (15, 25), ""),
        ("kill", "n1", "leader", (15, 40), "while n1 was down"),
        ("kill", "n2", "leader", (15, 40), ""),
        ("slow", "n1", "leader", (15, 40), ""),
        ("kill", "n0", "leader", (55, 60), ""),
        ("pause", "n0", "leader", (35, 38), "and was paused 5 ns later"),
    ],
)
def test_without_traces_the_fault_between_the_answers_is_named(
    kind: str, node: str, detail: str, held: tuple[int, int], why: str
) -> None:
    ops = [replace_fields(op, node=f"n{op.process}") for op in HISTORY.ops]
    began, ended = map(Nanos, held)
    fault = FaultWindow(
        kind=kind,
        nodes=(node,),
        detail=detail,
        cuts=cuts_in(detail),
        began=began,
        ended=ended,
        evidence="",
        effect=True,
    )
    found = diagnose_by_faults(History.of(ops, [fault]), STALE)
    if why:
        assert text_of(found) == (
            f"n0 acknowledged x = 2 {why} ({kind}, event {began} to event {ended})."
            " Afterwards, n1 returned the older value x = 1"
        )
    else:
        assert kind not in text_of(found)
    assert len(found.candidates) == (not why and began <= HISTORY.ops[-1].completed)

    ineffective = diagnose_by_faults(History.of(ops, [replace(fault, effect=False)]), STALE)
    assert kind not in text_of(ineffective)
    assert not ineffective.candidates


@pytest.mark.parametrize(
    ("cuts", "beyond", "is_split"),
    [
        ("n0 <-x-> n1, n0 <-x-> n2", "write y 1 [32, 35]", True),
        ("n0 <-x-> n1, n0 <-x-> n2", "write y 1: failed [32, 35]", False),
        ("n0 <-x-> n1, n0 <-x-> n2", "write y 1 [32, 39]", False),
        ("n0 <-x-> n1, n0 <-x-> n2", "read y -> nil [32, 35]", False),
        ("n0 <-x-> n1", "write y 1 [32, 35]", False),
    ],
)
def test_writes_on_both_sides_of_a_partition_are_counted(
    cuts: str, beyond: str, is_split: bool
) -> None:
    history = parse_history(
        f"0 at n0: write x 1 [0, 10]\n0 at n0: write x 2 [20, 30]\n1 at n1: {beyond}\n"
        "1 at n1: read x -> 1 [40, 50]\n2 at n2: read x -> 1 [60, 70]"
    )
    fault = FaultWindow(
        kind="partition:isolate",
        nodes=("n0",),
        detail=cuts,
        cuts=cuts_in(cuts),
        began=Nanos(15),
        ended=Nanos(38),
        evidence="",
    )
    history = replace(history, faults=(fault,))
    message = text_of(diagnose_by_faults(history, replace(STALE, evidence=(0, 1, 3))))
    assert "while it was cut off from n1" in message
    assert message.endswith("n0 accepted 1 write, and n1 accepted 1") == is_split


@pytest.mark.soak
@pytest.mark.usefixtures("zoo")
def test_each_bug_of_the_zoo_keeps_its_headline_and_diagnosis(
    tmp_path: Path, golden: GoldenFiles
) -> None:
    lines = []
    for path in sorted(SHRUNK.glob("*.json")):
        simulated = simulate(failing_plan(path.stem))
        verdict = analyze_run(RunStore(tmp_path), store_run(tmp_path, simulated), Budget()).overall
        assert isinstance(verdict, Invalid), path.stem
        failure = failure_of(verdict)
        first, rule = failure.headline, failure.rule
        nodes = next(
            filter(
                None,
                (
                    blamed_nodes(anomaly, verdict.diagnosis_of(anomaly))
                    for anomaly in failure.leading
                ),
            ),
            (),
        )
        assert nodes or first.cycle, path.stem  # No single answer of a cycle is wrong.
        assert first.at is not None, path.stem
        assert rule or first.kind == "unexpected death", path.stem
        lines += [f"{path.stem}, on {', '.join(nodes) or 'no node'} at {first.at / 1e9:.3f} s\n"]
        lines += [f"  {headline_of(first)} ({first.kind})\n"]
        lines += [f"  Rule: {rule}\n"] if rule else []
        lines += [f"  Diagnosis: {cause}\n"] if (cause := failure.summary_of_cause) else []
    golden.check(Path(__file__).with_name("diagnoses.txt"), "".join(lines))


@pytest.mark.cpu_allowance(3)
@pytest.mark.parametrize(
    ("bug", "seed", "time_s", "message"),
    full_after(
        1,
        [
            ("stale-read", 2, 10.0, "had not yet applied process"),
            ("says-executed", 6, 6.0, "applied another entry"),
        ],
    ),
)
@pytest.mark.usefixtures("zoo")
def test_planted_bugs_are_diagnosed(
    tmp_path: Path, bug: str, seed: int, time_s: float, message: str
) -> None:
    given = {"bug": bug, "workload": "register", "time_s": time_s, "nodes": 3}
    task = Task.of(seed, given, live=False)
    store = RunStore(tmp_path)
    done = make_run(store, task.world(), task.plan())
    assert isinstance(done.overall, Invalid)
    assert any(message in text_of(cause) for cause in done.overall.diagnoses.values())


@pytest.mark.deep
@pytest.mark.parametrize(
    ("bug", "rule"),
    [("unchecked-pull", RULE_REPORT_MISMATCH), ("first-index-is-none", RULE_SEND_ENTRIES)],
    ids=["who told of the commit", "how the pulls failed"],
)
@pytest.mark.usefixtures("zoo")
def test_nodes_record_what_it_takes_to_blame_a_source(tmp_path: Path, bug: str, rule: str) -> None:
    simulated = without_audits(simulate(failing_plan(bug)))
    verdict = analyze_run(RunStore(tmp_path), store_run(tmp_path, simulated), Budget()).overall
    assert isinstance(verdict, Invalid)
    assert first_diagnosis(verdict).rule == rule
