"""What ``hearsay log`` and the report show of the way to a violation."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from hearsay.analysis.diagnosis.messages import Arrow
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.proofs import NodeEvents
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.cluster.observation import Down, LogSize, ProxyPort, Up
from hearsay.histories.cluster.trace import NodeEvent, RoleChanged, TermAdopted
from hearsay.histories.history import History
from hearsay.histories.journal.messages import MessageWriter
from hearsay.histories.text.notation_parser import parse_history
from hearsay.options.options import RunOptions
from hearsay.report.data import Narrative
from hearsay.report.logs.narrative import narrative_of, without_traffic
from hearsay.store.store import RunDirectory
from tests.hearsay.store.test_index import stored

HISTORY = parse_history(
    "0 at n0: add s 5              [0.5 s, 0.6 s]\n"
    "0 at n0: add s 7              [1.0 s, 1.1 s]\n"
    "0 at n0: add other 1          [1.2 s, 1.3 s]\n"
    "0 at n0: add s 8: failed      [1.4 s, 1.5 s]\n"
    "0 at n0: add s 9              [1.6 s, 1.7 s]\n"
    "1 at n1: read s -> [5, 9]     [5.0 s, 5.1 s]\n"
    "1 at n1: read s -> [5, 9]     [6.0 s, 6.1 s]"
)
LOST = Anomaly("lost-element", "7 is lost", evidence=(1, 5))


@pytest.fixture
def run(tmp_path: Path) -> RunDirectory:
    return stored(tmp_path, RunOptions(seed=1), Invalid((LOST,)))


def narrated(
    run: RunDirectory,
    anomaly: Anomaly = LOST,
    history: History = HISTORY,
    trace: Sequence[NodeEvent] = (),
    diagnosis: Diagnosis = NO_DIAGNOSIS,
) -> Narrative:
    verdict = Invalid((anomaly,), diagnoses={anomaly: diagnosis})
    narrative = narrative_of(failure_of(verdict), run, history, (), {"n1": trace})
    assert narrative is not None
    lines = tuple(line for line in narrative.lines if line.source != "violation")
    assert len(lines) == len(narrative.lines) - 1
    return replace(narrative, lines=lines)


def test_it_has_what_may_have_changed_the_key_between_the_ends_of_the_proof(
    run: RunDirectory,
) -> None:
    narrative = narrated(run)
    assert narrative.title == "What happened on s from 1.000 s to 5.100 s"
    assert [(line.op, line.is_proof) for line in narrative.lines] == [
        (1, True),
        (4, False),
        (5, True),
    ]


def test_it_has_restarts_and_log_lines_in_which_proxies_have_names(run: RunDirectory) -> None:
    early, line = "long before\n", "dial 127.0.0.1:40123 failed, port=40123, pid 40123, x:40124\n"
    log = run.path / "nodes" / "n1" / "server.log"
    log.parent.mkdir(parents=True)
    log.write_text(early + line)
    observations = (
        ProxyPort(Nanos(0), "n0", 40123),
        LogSize(Nanos(100 * MS), "n1", len(early)),
        Down(Nanos(2 * SECOND), "n1"),
        Up(Nanos(3 * SECOND), "n1"),
        LogSize(Nanos(4 * SECOND), "n1", len(early + line)),
    )
    run.observations.write_bytes(msgspec.json.Encoder().encode_lines(observations))
    assert [line.text for line in narrated(run).lines if line.who == "n1"] == [
        "its process ended",
        "its process started",
        "dial 127.0.0.1:40123[n0] failed, port=40123[n0], pid 40123, x:40124",
    ]


def test_it_has_the_messages_that_name_a_lost_element(run: RunDirectory) -> None:
    with MessageWriter(run.messages) as record:
        for target, body in (("n1", b"[7]"), ("n2", b"[7]"), ("n1", b"[17]"), ("c1", b"[7]")):
            record.write(
                sent_ns=2 * SECOND, arrived_ns=None, source="n0", target=target, kind="", body=body
            )
    assert [
        (line.text, line.is_proof) for line in narrated(run).lines if line.source == "messages"
    ] == [
        ("n0 to n1, lost: [7]", True),
        ("n0 to n2, lost: [7]", False),
    ]


def test_of_a_trace_it_has_the_rare_events_and_those_of_the_proof(run: RunDirectory) -> None:
    trace: list[NodeEvent] = [TermAdopted(at=term * SECOND, term=term) for term in range(1, 20)]
    trace.insert(8, RoleChanged(at=8 * SECOND + 1, role="leader", term=8))
    broken = Anomaly("terms never go back", "", since=SECOND, at=19 * SECOND, nodes=("n1",))
    broken = replace(broken, proof=NodeEvents((("n1", trace[0]), ("n1", trace[-1]))))
    trace.append(RoleChanged(at=19 * SECOND, role="follower", term=19))
    shown = [
        (line.at // SECOND, line.is_proof) for line in narrated(run, broken, trace=trace).lines
    ]
    assert shown == [(1, True), (8, False), (19, True), (19, False)]


def test_the_report_drops_other_operations_but_never_the_proof(run: RunDirectory) -> None:
    history = parse_history("\n".join(f"0: write x {n} [{n} s, {n}.5 s]" for n in range(1, 500)))
    narrative = narrated(run, replace(LOST, kind="other", evidence=(0, 250, 498)), history)
    assert len(narrative.lines) == 499
    assert [line.op for line in without_traffic(narrative).lines] == [0, 250, 498]


@pytest.mark.parametrize("step_ms", [200, 3000, 5090])
def test_the_message_of_the_wrong_step_stays_wherever_it_is(
    run: RunDirectory, step_ms: int
) -> None:
    step = Anomaly("audit", "wrong", severity=Severity.WRONG_STEP, at=step_ms * MS, nodes=("n1",))
    arrows = [
        Arrow(departed=0, arrived=ms * MS, source="n0", target="n1", kind="entries", text=f"m{ms}")
        for ms in range(10, 6000, 10)
    ]
    failure = failure_of(Invalid((replace(LOST, at=5100 * MS), step)))
    narrative = narrative_of(failure, run, HISTORY, (), {}, arrows=arrows)
    assert narrative is not None
    shown = [line.text for line in without_traffic(narrative).lines if line.at == step.at]
    assert shown == [f"receives from n0: m{step_ms}", "Wrong"]
    assert len(without_traffic(narrative).lines) == 5


@pytest.mark.parametrize(
    ("diagnosis", "count"), [(NO_DIAGNOSIS, 0), (Diagnosis("n1 had led", moments=(200 * MS,)), 1)]
)
def test_an_early_event_is_shown_if_the_diagnosis_cites_it(
    run: RunDirectory, diagnosis: Diagnosis, count: int
) -> None:
    trace = [RoleChanged(at=200 * MS, role="leader", term=1)]
    narrative = without_traffic(narrated(run, trace=trace, diagnosis=diagnosis))
    assert sum(line.source == "trace" for line in narrative.lines) == count
