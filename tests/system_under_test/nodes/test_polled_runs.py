"""A run polls its nodes in every life, and is checked by the stored polls."""

from __future__ import annotations

from pathlib import Path

import pytest

import hearsay
from hearsay import LogEntry, Node, Replicated, Status
from hearsay.base.user_errors import UserCodeFailed
from hearsay.histories.cluster.poll import StatusPoll
from hearsay.histories.journal.journal import read_polls
from tests.system_under_test.sets_on_disk import SetsOnDisk

pytestmark = [pytest.mark.live, pytest.mark.deep]


class Forked(SetsOnDisk, Replicated):
    """Each start begins a term, and changes the first entry of the log."""

    def status(self, node: Node) -> Status:
        return Status(term=node.starts, role="Primary")

    def log(self, node: Node) -> list[LogEntry]:
        return [LogEntry(1, 1, node.starts)]


class Silent(SetsOnDisk, Replicated):
    def status(self, node: Node) -> Status:
        del node
        return Status()

    def log(self, node: Node) -> None:
        del node


class Corrupt(SetsOnDisk, Replicated):
    def log(self, node: Node) -> list[LogEntry]:
        indexes = (1, 2, 2, 4) if node.name == "n1" else (1, 2, 3, 4)
        return [LogEntry(index, 1, "x") for index in indexes]


class NewestFirst(Corrupt):
    def log(self, node: Node) -> list[LogEntry]:
        return super().log(node)[::-1]


def test_a_corrupt_log_is_a_violation_and_its_node_keeps_its_data(tmp_path: Path) -> None:
    done = hearsay.run(Corrupt, workload="set", nodes=2, time=1, faults="none", store=tmp_path)
    assert "raft: log matching" in done.signatures
    assert done.directory is not None
    assert (done.directory.nodes / "n1" / "sets.log").exists()


def test_logs_that_are_all_in_the_wrong_order_are_an_error_in_the_method(tmp_path: Path) -> None:
    with pytest.raises(UserCodeFailed, match="oldest first"):
        hearsay.run(NewestFirst, workload="set", nodes=2, time=1, faults="none", store=tmp_path)


def test_polls_of_each_incarnation_are_checked_again_from_the_files(tmp_path: Path) -> None:
    kill = tmp_path / "faults.toml"
    when = '{event = "file", glob = "*.log"}'
    kill.write_text(f'[[fault]]\nkind = "kill"\ntarget = "there"\nwhen = {when}\n')
    done = hearsay.run(Forked, workload="set", nodes=1, time=2, schedule=kill, store=tmp_path)
    assert done.directory is not None
    polls = [poll for poll in read_polls(done.directory.polls) if isinstance(poll, StatusPoll)]
    assert {(poll.incarnation, poll.status.term) for poll in polls} == {(1, 1), (2, 2)}
    assert "different entries of term 1" in done.message
    assert hearsay.check(done.directory.path).message == done.message


def test_run_warns_of_methods_that_say_nothing_or_too_little(tmp_path: Path) -> None:
    done = hearsay.run(Silent, workload="set", nodes=1, time=1, faults="none", store=tmp_path)
    assert "raft" not in done.verdicts
    assert any("log() never answered" in line for line in done.warnings)
    assert any("no invariant could be checked" in line for line in done.warnings)
