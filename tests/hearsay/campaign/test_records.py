"""Records survive interruptions, and each task is counted once."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.campaign.records import CampaignDirectory, CampaignLocked, CanaryResult, pending_tasks
from tests.hearsay.campaign.findings import again, failing, findings, shrunk, task, task_result

CANARY = CanaryResult(
    bug="stale-read", seed=3, found=("linearizable: nonlinearizable",), runs=4, seconds=1
)
ALL = (task_result(0), failing(1, "kill"), again(1, 1), shrunk(1, "kill"), CANARY)


def test_everything_recorded_is_read_again(tmp_path: Path) -> None:
    with CampaignDirectory(tmp_path) as directory:
        for record in ALL:
            directory.append(record)
    with CampaignDirectory(tmp_path) as directory:
        read = directory.read_findings()
    assert read == findings(*ALL)
    assert read.run_names == {"register/1", "register/1-shrunk"}
    assert read.seconds == 5.0


@pytest.mark.parametrize("cut", range(1, 60, 7))
def test_a_torn_last_line_is_cut_off_and_the_next_record_is_whole(tmp_path: Path, cut: int) -> None:
    with CampaignDirectory(tmp_path) as directory:
        for record in ALL:
            directory.append(record)
    path = tmp_path / "records.jsonl"
    path.write_bytes(path.read_bytes()[:-cut])
    with CampaignDirectory(tmp_path) as directory:
        assert directory.read_findings() == findings(*ALL[:-1])
        directory.append(CANARY)
        assert directory.read_findings() == findings(*ALL)


def test_a_broken_line_is_named(tmp_path: Path) -> None:
    (tmp_path / "records.jsonl").write_text("{}\n")
    with (
        CampaignDirectory(tmp_path) as directory,
        pytest.raises(BadInput, match=r"records\.jsonl:1: "),
    ):
        directory.read_findings()


def test_a_record_that_the_disk_takes_only_in_part_is_completed_later(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = os.write

    def fill_up(fd: int, data: bytes) -> int:
        if os.fstat(fd).st_size:
            raise OSError(errno.ENOSPC, "No space left on device")
        return write(fd, data[:10])

    with CampaignDirectory(tmp_path) as directory:
        with monkeypatch.context() as patch:
            patch.setattr(os, "write", fill_up)
            for record in ALL:
                with pytest.raises(EnvironmentFailure, match="No space left"):
                    directory.append(record)
        directory.flush()
        assert directory.read_findings() == findings(*ALL)


def test_of_two_records_of_one_task_the_first_counts_unless_the_second_is_a_violation() -> None:
    made = findings(task_result(0))
    assert not made.add(task_result(0, "environment"))
    assert made.add(failing(0))
    assert not made.add(failing(0, found="set: lost"))
    assert not made.add(task_result(0))
    assert made.by_task[0] == failing(0)
    assert made.add(again(0, 1))
    assert made.add(again(0, 2))
    assert not made.add(again(0, 2, found=""))


def test_remaining_work_keeps_its_order() -> None:
    tasks = [task(number) for number in range(4)]
    assert pending_tasks(tasks, findings(task_result(2), task_result(0))) == [tasks[1], tasks[3]]


def test_a_campaign_is_conducted_by_one_process_at_a_time(tmp_path: Path) -> None:
    with CampaignDirectory(tmp_path), pytest.raises(CampaignLocked, match="another process"):
        CampaignDirectory(tmp_path)
    CampaignDirectory(tmp_path).close()


def test_a_file_system_without_locks_is_not_taken_for_another_process(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_fd: int, _operation: int) -> None:
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr("fcntl.flock", refuse)
    with pytest.raises(EnvironmentFailure, match="cannot be locked: No locks available"):
        CampaignDirectory(tmp_path)


def test_an_unwritable_directory_is_the_environments_fault(tmp_path: Path) -> None:
    with CampaignDirectory(tmp_path) as directory:
        directory.records.mkdir()
        with pytest.raises(EnvironmentFailure, match=r"records\.jsonl"):
            directory.append(CANARY)
        directory.junit.mkdir()
        with pytest.raises(EnvironmentFailure, match=r"junit\.xml"):
            directory.write(directory.junit, b"")
