"""The migrations of what is too rare to be in a frozen sample."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from hearsay.base.stored_data import migrations
from hearsay.base.stored_data.first_guarantees import guarantees_of_world
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.simulated.shrinking.regression import read_regression
from hearsay.campaign.failures.earlier_failures import read_failures
from hearsay.campaign.records import CampaignDirectory, read_campaign
from hearsay.campaign.summary.summary import read_summary
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.log_diff import ExcerptEntry, LogDiff, LogExcerpt
from hearsay.checker.verdicts.proofs import (
    Dependency,
    NodeEvents,
    Operations,
    Outage,
    Proof,
    Span,
    Transactions,
    TwoLogs,
)
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.calls.call import ABORT_KEY, Append, Txn
from hearsay.histories.cluster.event import Event, JournalHeader, LagChecked, Note, NotRecovered
from hearsay.histories.cluster.trace import TermAdopted
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.journal.journal import read_journal
from hearsay.store.store import RunDirectory
from hearsay.store.verdict_file import read_verdicts
from hearsay.system_under_test.gossip_raft.runtime.configuration import parse_configuration
from tests.stored.samples import unpack

FIRST = "1ecf4af1"
HEADER = '{"event":"opened","schema_version":1}\n'


def events_of(text: str, folder: Path) -> tuple[Event, ...]:
    (folder / "journal.jsonl").write_text(text)
    journal = read_journal(folder / "journal.jsonl")
    assert journal.unknown_fields == ()
    return journal.events


def edit(file: Path, **changes: Any) -> None:
    """Set fields of a JSON file; ``config__seed`` is the field ``seed`` of ``config``."""
    document = json.loads(file.read_text())
    for path, value in changes.items():
        *parents, name = (int(part) if part.isdigit() else part for part in path.split("__"))
        holder = document
        for parent in parents:
            holder = holder[parent]
        holder[name] = value
    file.write_text(json.dumps(document))


def test_the_events_at_the_end_of_a_run_get_their_new_names(tmp_path: Path) -> None:
    lines = (
        '{"event":"stuck","time":1,"service":"changes","since":0,"ops":[],"timeout_ns":9}',
        '{"event":"stuck","time":2,"service":"reads","since":0,"ops":[]}',
        '{"event":"settled","time":3,"settled":false,"detail":"n1 lags"}',
        '{"event":"note","time":4,"text":"others were still arriving","topic":"restless"}',
        '{"event":"note","time":5,"text":"its empty answers prove no loss","topic":"restless"}',
    )
    _, writes, reads, lag, *notes = events_of(HEADER + "\n".join((*lines, "")), tmp_path)

    assert writes == NotRecovered(
        time=Nanos(1), service="writes", since=Nanos(0), ops=(), timeout_ns=9
    )
    assert reads == NotRecovered(time=Nanos(2), service="reads", since=Nanos(0), ops=())
    assert lag == LagChecked(time=Nanos(3), caught_up=False, detail="n1 lags")
    topics = [note.topic for note in notes if isinstance(note, Note)]
    assert topics == ["backlog", "incomplete-reads"]


def test_today_s_journal_has_no_old_names(tmp_path: Path) -> None:
    text = '{"event":"opened","schema_version":2}\n{"event":"settled","time":3,"settled":true}\n'
    with pytest.raises(MalformedHistory, match="settled"):
        events_of(text, tmp_path)


def test_an_old_journal_keeps_its_line_numbers_and_its_torn_line(tmp_path: Path) -> None:
    notes = '{"event":"note","time":1,"text":"a long text"}\n' * 3_000  # This is several blocks.
    with pytest.raises(MalformedHistory) as raised:
        events_of(HEADER + notes + '{"event":"settled","time":"late"}\n', tmp_path)
    assert raised.value.line == 3_002

    torn = '{"event":"settled","time":3,"settled":true,"detail":"'
    assert len(events_of(HEADER + notes + torn, tmp_path)) == 3_001


@pytest.mark.parametrize(
    ("fields", "stall_max_s"),
    [({"hang_time_s": 10.0}, 10), ({"hang_time_s": 10.0, "stall_max_s": 4.0}, 4)],
)
def test_the_hang_time_is_the_limit_for_stalls_unless_one_was_declared(
    fields: dict[str, float], stall_max_s: float, tmp_path: Path
) -> None:
    (header,) = events_of(
        json.dumps({"event": "opened", "schema_version": 1} | fields) + "\n", tmp_path
    )
    assert isinstance(header, JournalHeader)
    assert header.stall_max_s == stall_max_s
    assert (header.limits_only_failovers is True) == ("stall_max_s" not in fields)


@pytest.mark.parametrize(
    ("fields", "choose"),
    [
        ({"file_checks": ["raft", "audits"]}, True),
        ({"options": {"clients": "leader"}}, True),
        ({"file_checks": ["raft"], "options": {"clients": "pinned"}}, False),
    ],
)
def test_clients_chose_their_nodes_in_the_simulator_or_if_they_followed_the_leader(
    fields: dict[str, Any], *, choose: bool
) -> None:
    assert ("clients_choose_nodes" in migrations.journal_2({"event": "opened"} | fields)) is choose


def test_a_run_and_its_command_lose_the_old_option_and_the_old_setting(tmp_path: Path) -> None:
    run = RunDirectory(min(unpack(f"{FIRST}/live", tmp_path).glob("runs/register/2*")))
    edit(
        run.record,
        command="hearsay run --set commit_news_delay_ms=50 --hang-time 12.5 --seed 1",
        config__settings={"commit_news_delay_ms": "50"},
    )

    record = run.read_record()

    assert record.command == "hearsay run --set commit_notice_delay_ms=50 --seed 1"
    assert record.options.settings == {"commit_notice_delay_ms": "50"}


def test_a_regression_file_gets_the_new_setting_and_the_new_symptom(tmp_path: Path) -> None:
    (file,) = unpack(f"{FIRST}/simulated", tmp_path).glob("runs/*/*/shrunk.json")
    signature = {"checker": "liveness", "kind": "never recovers", "symptom": "changes"}
    edit(file, world__node={"commit_news_delay_ns": 7}, **signature)

    regression = read_regression(file)

    assert regression.world.node == {"commit_notice_delay_ns": 7}
    assert str(regression.failure) == "liveness: never recovers: writes"


def test_a_scripted_transaction_that_was_meant_to_fail_still_is(tmp_path: Path) -> None:
    (file,) = unpack(f"{FIRST}/simulated", tmp_path).glob("runs/*/*/shrunk.json")
    steps = [{"f": "append", "key": "spoilt", "element": 1}]
    edit(file, calls__0__call={"f": "txn", "key": "k0", "micro": steps})

    assert read_regression(file).calls[0].call == Txn("k0", (Append(ABORT_KEY, 1),))


def test_a_cluster_s_configuration_gets_the_new_setting() -> None:
    nodes = {"n0": {"address": "127.0.0.1:7001"}}
    text = json.dumps({"cluster": "c", "nodes": nodes, "timing": {"commit_news_delay_ms": 7}})
    assert parse_configuration(text, Path("old.json")).timing == {"commit_notice_delay_ms": 7}


def test_a_campaign_loses_the_hang_time_and_keeps_the_rest(tmp_path: Path) -> None:
    campaigns = unpack(f"{FIRST}/campaign", tmp_path) / "runs/campaigns"
    folder, kept = min(campaigns.glob("nightly/*")), campaigns / "nightly.failures.json"
    edit(folder / "campaign.json", spec__matrix__1__hang_time="10s", choices__0__has_pool=True)
    doubt = {"cause": "too little tested", "detail": "few runs"}
    edit(folder / "summary.json", doubts=[doubt], impacts__live__change_stall_ns=10**12)
    failure = {"signature": "stalls: stall: changes", "scope": "live db.py hang_time=10s nodes=3"}
    changes = failure | {"durations": {"time_s": 8.0, "hang_time_s": 10.0}}
    edit(kept, **{f"0__{name}": value for name, value in changes.items()})

    assert read_campaign(folder).choices[0].has_named_faults
    summary = read_summary(folder)
    assert [reason.detail for reason in summary.inconclusive_reasons] == ["few runs"]
    assert summary.impacts["live"].majority_stall_ns == 10**12
    first = read_failures(kept)[0]
    assert (first.signature, first.scope) == ("stalls: stall: writes", "live db.py nodes=3")
    assert first.durations == {"time_s": 8}
    with CampaignDirectory(folder) as directory:
        result = directory.read_findings().by_task[0]
    assert result.signatures == result.found != ()


def world(**changes: Any) -> dict[str, Any]:
    noise = {"loss": 0, "duplication": 0, "straggling": 0}
    network = {"latency_min_ns": 100_000, "latency_max_ns": 2_000_000, "jitter": 0.5}
    disk = {"sync_min_ns": 200_000, "sync_max_ns": 3_000_000, "hiccup": 0}
    plain = {"nodes": 3, "node": {}, "rare": 0, "churn": None, "disk": disk}
    return plain | {"network": network | {"link_noise": noise}} | changes


def test_the_first_simulated_runs_keep_the_limits_of_their_time() -> None:
    limits = {"election_ns": 16 * 10**9, "step_down_ns": 4_100_000_000, "commit_ns": 3_162_000_000}
    assert guarantees_of_world(world(node={"uncommitted_bytes_max": 320, "shape": "star"})) == {
        "time_limits": limits | {"may_resign": False},
        "backlog_max": 13,
        "relays_entries": False,
        "message_loss": 0,
    }


@pytest.mark.parametrize(
    "changes",
    [
        {"rare": 0.01},
        {"churn": {}},
        {"node": {"election_timeout_min_ns": 20_000_000, "election_timeout_max_ns": 40_000_000}},
        {"node": {"election_timeout_min_ns": 1_999_000_000}},
    ],
)
def test_those_runs_had_no_time_limits_if_chance_could_delay_them(changes: dict[str, Any]) -> None:
    assert guarantees_of_world(world(**changes))["time_limits"] is None


def migrated_anomaly(folder: Path, **old: Any) -> tuple[Anomaly, Diagnosis]:
    """Read an anomaly that version 2 of ``verdict.json`` has stored with these fields."""
    check = {
        "checker": "c",
        "verdict": "invalid",
        "anomalies": [{"kind": "k", "explanation": "e"} | old],
    }
    file = {"schema_version": 2, "verdict": "invalid", "sentence": "", "checkers": [check]}
    (folder / "verdict.json").write_text(json.dumps(file))
    verdict = read_verdicts(folder / "verdict.json")["c"]
    assert isinstance(verdict, Invalid)
    return verdict.anomalies[0], verdict.diagnosis_of(verdict.anomalies[0])


EDGE = {"earlier": 0, "later": 1, "kind": "ww", "key": "x", "why": "w"}
LOG = {"label": "n0", "entries": [{"index": 1, "term": 2, "digest": "d"}]}
EXCERPT = LogExcerpt("n0", (ExcerptEntry(1, 2, "d"),))
ADOPTED = [["n0", {"type": "term_adopted", "at": 3, "term": 2}]]


@pytest.mark.parametrize(
    ("old", "proof"),
    [
        ({}, None),
        (
            {"evidence": [0, 1], "culprit": 1, "order": [0], "given": "g", "is_proof": False},
            Operations((0, 1), culprit=1, given="g", is_complete=False, order=(0,)),
        ),
        (
            {"evidence": [0, 1], "cycle": [EDGE], "elements": ["7"], "has_legend": True},
            Transactions(
                (0, 1),
                (Dependency(earlier=0, later=1, kind="ww", key="x", why="w"),),
                elements=("7",),
            ),
        ),
        ({"span": {"at_ns": 2, "began_ns": 1, "ended_ns": 3}}, Outage(Span(2, 1, 3))),
        ({"node_events": ADOPTED}, NodeEvents((("n0", TermAdopted(at=3, term=2)),))),
        (
            {"logs": {"left": LOG, "right": LOG, "differs_at": 1}},
            TwoLogs(logs=LogDiff(EXCERPT, EXCERPT, 1)),
        ),
    ],
)
def test_the_evidence_of_an_anomaly_becomes_its_proof(
    tmp_path: Path, old: dict[str, Any], proof: Proof | None
) -> None:
    assert migrated_anomaly(tmp_path, **old) == (Anomaly("k", "e", proof=proof), Diagnosis())


def test_a_diagnosed_anomaly_gets_back_the_time_at_which_it_showed(tmp_path: Path) -> None:
    assert migrated_anomaly(tmp_path, at=3, until=9, diagnosis="a. B", candidates=["kill"]) == (
        Anomaly("k", "e", at=9),
        Diagnosis("a. B", at=3, candidates=("kill",)),
    )


def test_a_simpler_proof_gets_back_its_time_and_is_still_told_first(tmp_path: Path) -> None:
    span = {"at_ns": 9, "began_ns": 1, "ended_ns": 9}
    assert migrated_anomaly(tmp_path, evidence=[0], at=3, until=9, span=span) == (
        Anomaly("k", "e", at=9, proof=Operations((0,), replaces_ns=4)),
        Diagnosis(),
    )
