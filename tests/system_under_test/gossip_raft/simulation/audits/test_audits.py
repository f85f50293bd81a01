"""Each audit names a mistake when it is made, and none blames a correct cluster."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any, Final, NamedTuple

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.built_in_cluster.simulated.audits import AUDITS
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import (
    PAIRED,
    alone,
    long_faults,
    pairs,
)
from hearsay.built_in_cluster.simulated.in_memory import InMemory
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid
from hearsay.histories.cluster.event import NodeDied
from hearsay.nemesis.conditions import SlowToSync
from hearsay.store.store import RunStore
from hearsay.system_under_test.gossip_raft.core.client_session import ClientSession
from hearsay.system_under_test.gossip_raft.core.gossip.gossip import Gossip
from hearsay.system_under_test.gossip_raft.core.leadership.election import Elections
from hearsay.system_under_test.gossip_raft.core.leadership.membership_changes import (
    MembershipChanges,
)
from hearsay.system_under_test.gossip_raft.core.leadership.quorum import Quorum
from hearsay.system_under_test.gossip_raft.core.leadership.transfer import LeadershipTransfer
from hearsay.system_under_test.gossip_raft.core.log.log import Log
from hearsay.system_under_test.gossip_raft.core.messages import (
    PutEntries,
    RemoveServer,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.core.node import Node
from hearsay.system_under_test.gossip_raft.core.replication.puller import Puller
from hearsay.system_under_test.gossip_raft.core.replication.recovery import Recovery
from hearsay.system_under_test.gossip_raft.core.replication.snapshot_transfer import SnapshotSource
from hearsay.system_under_test.gossip_raft.core.requests.reads import Reads
from hearsay.system_under_test.gossip_raft.core.requests.writes import Writes
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state import NodeState
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import ClientId, Put, Session
from hearsay.system_under_test.gossip_raft.host import Host
from hearsay.system_under_test.gossip_raft.runtime.disk.file_ops import FileOps
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import FileStorage
from hearsay.system_under_test.gossip_raft.runtime.gateway.service import GatewayService
from hearsay.system_under_test.gossip_raft.runtime.wire.codec import Codec
from hearsay.system_under_test.gossip_raft.runtime.wire.network import GrpcNetwork
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import Audit
from hearsay.system_under_test.gossip_raft.simulation.audits.gossip import GossipAudit
from hearsay.worlds.make_run import make_run
from hearsay.worlds.run_result import analyze_run
from tests.golden_files import GoldenFiles
from tests.system_under_test.gossip_raft.watched import WatchedCluster, done
from tests.tiers import full_after, soak_after
from tests.zoo.patch import Patch, applied

ROOT: Final = Path(__file__).parents[5]
END_NS: Final = 5_000_000_000


class Mistake(NamedTuple):
    """In the source of ``method``, ``right`` becomes ``wrong``, and ``fault`` makes it matter."""

    method: Callable[..., Any]
    right: str
    wrong: str
    fault: str = "partition:isolate"

    def planted(self) -> AbstractContextManager[None]:
        owner, name = self.method.__qualname__.split(".")
        return applied((Patch(self.method.__globals__[owner], name, self.right, self.wrong),))


MISTAKES: Final = {
    Audit.DURABLE_BEFORE_SENT: Mistake(NodeState.append, "self.is_unsaved = True", "pass"),
    Audit.FILES_HOLD_WRITES: Mistake(
        FileStorage._append,
        "self._files.sync(self._wal_fd)",
        "self._files.sync(self._wal_fd) if len(record) < 80 else None",
    ),
    Audit.RESTART_IS_EQUAL: Mistake(Log.compact, ">= base.index", ">= 0"),
    Audit.RESTART_SUCCEEDS: Mistake(
        FileStorage._write_atomically,
        "self._files.sync(fd)",
        "'identity' in path.name and self._files.sync(fd)",
    ),
    Audit.DISK_ERRORS: Mistake(
        FileStorage._on_write_done, "if error is not None", "if False", "disk:fail-sync"
    ),
    Audit.TERMS: Mistake(
        Node._handle_envelope, "seen_term > state.term", "seen_term > state.term + 1"
    ),
    Audit.VOTES: Mistake(Rules.log_is_up_to_date, "candidate_last >= own_last", "True"),
    Audit.CAMPAIGNS: Mistake(Elections.tick, "_begin_pre_vote", "_begin_election"),
    Audit.ELECTED: Mistake(
        Elections._advance_if_majority, "state.propose(session=None, commands=())", ""
    ),
    Audit.PROMISES: Mistake(Rules.may_have_granted_lease, "incarnation > 1", "False", "kill:loop"),
    Audit.ELECTION_TIMER: Mistake(Elections.tick, "state.can_campaign", "state.term == 0"),
    Audit.CHECK_QUORUM: Mistake(Quorum.tick, "contact >= since", "True"),
    Audit.PULLS: Mistake(Rules.log_matches, "puller_last == found", "found is not None"),
    Audit.PULLING: Mistake(
        Puller._denylist_source, "max(backoff, at_least_ns)", "100 * backoff", "calls:drop-reply"
    ),
    Audit.TRUNCATION: Mistake(
        Puller.on_mismatch, "state.truncate(keep)", "state.truncate(state.commit_point)"
    ),
    Audit.COMMIT: Mistake(Rules.commit_point_from_positions, "[quorum - 1]", "[0]"),
    Audit.COMMIT_POINT: Mistake(
        Puller.on_pulled_entries, "pulled.commit.index", "pulled.last.index"
    ),
    Audit.SNAPSHOTS: Mistake(
        NodeState.take_snapshot, "self.memberships.at(position.index)", "Membership()"
    ),
    Audit.COMPACTION: Mistake(NodeState._replace_snapshot, "if base >", "if 0 >"),
    Audit.SAME_STATE: Mistake(
        StateMachine.apply, "self._raw.add(entry)", "self._values['own'] = id(self)"
    ),
    Audit.SESSIONS_ARE_KEPT: Mistake(
        StateMachine.apply,
        "self._answers[session.client] = answer",
        "self._answers = {session.client: answer}",
    ),
    Audit.MEMBERSHIP: Mistake(NodeState.truncate, "self._on_membership_change()", "pass"),
    Audit.TRANSFER: Mistake(Rules.may_transfer_to, "record.last == last", "True", "transfer-cut"),
    Audit.GOSSIP_IS_TRUE: Mistake(Gossip.refresh_own_record, "self._counter += 1", "pass"),
    Audit.GOSSIP_MERGE: Mistake(Rules.merge_records, "return old", "return new", "lossy"),
    Audit.RECOVERY: Mistake(
        Recovery.maybe_finish,
        "self._state.commit_index >= self._target_index",
        "True",
        "damage:wipe",
    ),
    Audit.FRESH_READS: Mistake(
        Reads.on_read,
        "state.rules.is_local_read(read.consistency)",
        "not state.is_leader and 20 < state.applied_index < state.log.last.index",
    ),
    Audit.CONFIRMED_READS: Mistake(Reads.on_read, "state.outbox.next_request_id", "0"),
    Audit.LEASE: Mistake(
        LeadershipTransfer.advance, "self._lease.release()", "pass", "membership:transfer"
    ),
    Audit.ANSWERS: Mistake(Writes._on_step_down, "Lost(", "Unavailable("),
    Audit.REFUSALS: Mistake(Writes.on_applied, "self._waiter_count -= len(waiters)", "pass"),
    Audit.NO_REQUEST_WAITS: Mistake(Reads._on_step_down, "in self.waiting", "in ()"),
    Audit.SESSIONS: Mistake(ClientSession.begin, "self._sequence += 1", "self._sequence = 1"),
    Audit.OUTCOMES: Mistake(ClientSession._give_up, "if operation.may_have_executed", "if False"),
    Audit.CODEC: Mistake(Codec._fill_envelope, "envelope.hears = message.hears", "pass"),
    Audit.CALLS: Mistake(GrpcNetwork._end_call, "self._in_flight[address] -= 1", "pass"),
    Audit.TIMERS: Mistake(Host._give_input, "node.tick(now)", "node.tick(now + 1_000_000)"),
}
FURTHER_MISTAKES: Final = (
    (Audit.RESTART_SUCCEEDS, Mistake(FileOps.sync_directory, "(path,", "(path.parent,")),
    (
        Audit.DISK_ERRORS,
        Mistake(FileOps.sync, "self._os", "with suppress(OSError): self._os", "disk:fail-sync"),
    ),
    (
        Audit.REFUSALS,
        Mistake(LeadershipTransfer.__init__, "self._resume_writes", "lambda: None", "transfer-cut"),
    ),
    (Audit.SESSIONS, Mistake(GatewayService.__init__, "rng.getrandbits(64)", "7")),
    (Audit.SNAPSHOTS, Mistake(SnapshotSource.chunk_for, "else 0", "else 1")),
)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("audit", "mistake"),
    [*((audit, MISTAKES[audit]) for audit in Audit), *full_after(0, FURTHER_MISTAKES)],
    ids=lambda case: case.name.lower() if isinstance(case, Audit) else case.method.__name__,
)
def test_an_audit_names_its_mistake(audit: Audit, mistake: Mistake) -> None:
    found = set()
    for seed in range(40):
        plan = pairs(seed, {"faults": (mistake.fault,), "workload": "register", "nodes": 3})
        with mistake.planted():
            report = simulate(plan, audit_until_ns=END_NS).audits
        assert not report.crash
        found.add(report.violation and report.violation.audit)
        if audit.title in found:
            return
    pytest.fail(f"it was not found; the audits reported {found}")


@pytest.mark.deep
def test_a_follower_that_cannot_reach_its_leader_must_pull_from_one_that_can() -> None:
    plans = (long_faults(seed, {"faults": ("partition:non-transitive",)}) for seed in range(10))
    violations = (simulate(plan, audit_until_ns=60 * SECOND).audits.violation for plan in plans)
    with Mistake(Puller._is_usable_without_cycle, "self._is_usable(peer)", "False").planted():
        assert any(
            violation and "which is ahead of it" in violation.explanation
            for violation in violations
        )


@pytest.mark.deep
@pytest.mark.parametrize(
    "seed", [*full_after(4, range(16)), *soak_after(0, range(16, len(PAIRED)))]
)
def test_no_check_blames_a_correct_cluster(seed: int) -> None:
    verdicts = simulate((long_faults if seed % 30 == 7 else pairs)(seed, {})).verdicts(Budget())
    assert not isinstance(verdicts[AUDITS], Inconclusive), verdicts[AUDITS]
    assert not [verdict for verdict in verdicts.values() if isinstance(verdict, Invalid)]


@pytest.mark.deep
def test_a_stored_run_names_the_rule_and_the_node_and_no_node_dies_of_an_audit(
    tmp_path: Path,
) -> None:
    store, plan = (
        RunStore(tmp_path),
        alone(0, {"faults": ("slow:uniform",), "workload": "register"}),
    )
    with MISTAKES[Audit.FILES_HOLD_WRITES].planted():
        result = make_run(store, InMemory(), plan)
    (anomaly,) = result.anomalies
    assert (anomaly.kind, anomaly.rule) == (
        Audit.FILES_HOLD_WRITES.title,
        Audit.FILES_HOLD_WRITES.rule,
    )
    assert f"{anomaly.nodes[0]} treated a write as durable" in anomaly.explanation
    assert result.directory is not None
    (result.directory.path / "audits.json").unlink()
    again = analyze_run(store, result.directory, Budget()).overall
    assert isinstance(again, Inconclusive), "without its audits, the run must not become valid"


def test_a_client_without_the_time_to_send_may_refuse_its_writes() -> None:
    plan = alone(0, {"nodes": 3, "workload": "register", "operation_timeout_ms": 19})
    assert simulate(plan, audit_until_ns=300_000_000).audits.violation is None


def test_a_node_that_cannot_be_built_dies_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Puller, "__init__", lambda *_: 1 // 0)
    simulated = simulate(alone(0, {"nodes": 3}), audit_until_ns=100_000_000)
    assert [event.time for event in simulated.events if isinstance(event, NodeDied)] == [0, 0, 0]


def test_a_bug_in_an_audit_is_not_blamed_on_the_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(GossipAudit, "check_version", lambda *_: 1 // 0)
    simulated = simulate(alone(0, {}), audit_until_ns=100_000_000)
    verdict = simulated.verdict_of(AUDITS, Budget())
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.CHECKER_CRASHED


def test_every_rule_of_the_protocol_has_an_audit_and_the_page_lists_them(
    golden: GoldenFiles,
) -> None:
    protocol = (ROOT / "docs" / "protocol.md").read_text(encoding="utf-8")
    parts = [f"rule {number}" for number in re.findall(r"^(\d+)\. \*\*", protocol, re.MULTILINE)]
    parts += re.findall(r"^\*\*(D\d+) ", protocol, re.MULTILINE)
    parts.remove("D10")  # It gives advice, and states no rule.
    rows = ["| part of the protocol | audits |", "|---|---|"]
    for part in (*parts, "RPCs", "Flow control"):
        titles = [audit.title for audit in Audit if part in audit.source.split(", ")]
        assert titles, part
        rows.append(f"| {part} | {'; '.join(titles)} |")
    assert [audit for audit in Audit if audit.title not in "".join(rows)] == []
    page = ROOT / "docs" / "audits.md"
    text, marker, _ = page.read_text(encoding="utf-8").partition("<!-- tables -->\n")
    golden.check(page, "\n".join((text + marker, *rows, "")))


def test_a_leader_that_begins_a_change_after_its_own_removal_is_reported() -> None:
    mistake = Mistake(
        MembershipChanges._blocked_reason, "state.id not in state.membership.voters", "False"
    )
    cluster = WatchedCluster(3)
    cluster.run(1_000)
    leader = cluster.leading()
    follower = next(node for node in cluster.nodes if node != leader)

    # Writes keep the leader's disk busy, so it handles a request in the same batch as the reports
    # that commit its removal.
    done(cluster.impose_on_disk(leader, SlowToSync(Nanos(20 * MS))))
    with mistake.planted():
        cluster.request(leader, RemoveServer(leader))
        cluster.run(10)
        for number in range(1, 100):
            cluster.request(leader, PutEntries(Session(ClientId("c"), number), (Put("x", 1),)))
            cluster.request(leader, RemoveServer(follower))
            cluster.run(1)

    violation = cluster.auditor.report.violation
    assert violation is not None
    assert violation.explanation.endswith("although its own removal is committed")


@pytest.mark.deep
def test_a_call_to_the_old_address_of_a_node_that_was_added_again_is_reported() -> None:
    mistake = Mistake(
        GrpcNetwork._start_call,
        "self._resolve(target)",
        "(self._resolve(target) and self._addresses.setdefault(target, self._resolve(target)))",
    )
    plans = (alone(seed, {}) for seed in range(20))
    violations = (simulate(plan, audit_until_ns=END_NS).audits.violation for plan in plans)
    with mistake.planted():
        assert any(found and "but that node is at" in found.explanation for found in violations)


@pytest.mark.deep
def test_a_refusal_that_a_stopping_transport_makes_up_is_reported() -> None:
    refusal = "Message(self._node, message.source, message.request, 0, (), Unavailable('stopping'))"
    patch = Patch(
        GrpcNetwork,
        "_serve",
        "raise NoAnswer(NO_ANSWER)",
        f"if not self._closed: raise NoAnswer(NO_ANSWER)\n{12 * ' '}"
        f"return self._codec.encode({refusal})",
        uses=(Unavailable,),
    )
    plans = (alone(seed, {"faults": ("disk:fail-sync",)}) for seed in range(10))
    violations = (simulate(plan, audit_until_ns=END_NS).audits.violation for plan in plans)
    with applied((patch,)):
        assert any(found and "has made up" in found.explanation for found in violations)
