"""A campaign tries a value that cannot start alone once, and then drops it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from hearsay.campaign.coordinator import CannotRun, Coordinator
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import Record
from hearsay.campaign.spec import default_spec
from hearsay.campaign.summary.coverage import coverage_of
from hearsay.campaign.task import Task
from hearsay.campaign.workers.job_runner import failure_record
from hearsay.campaign.workers.jobs import Job, RunJob
from tests.hearsay.campaign.findings import task_result
from tests.hearsay.campaign.test_coordinator import Nobody

SYSTEM = """
from hearsay import Campaign, System

class Store(System):
    cache: int = 1
    batch: int = 1
    campaign = Campaign(variants={"cache": (0, 5), "batch": (8,)}, nodes=(1,))

    def command(self, node): return ["true"]
    def connect(self, node): raise NotImplementedError

system = Store()
"""


@dataclass
class Workers:
    fails: Callable[[Task], bool]
    count: int = 1
    made: list[Task] = field(default_factory=list)

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for item in items:
            assert isinstance(item, RunJob)
            self.made.append(task := item.task)
            yield (
                item,
                failure_record(item, "no", 1) if self.fails(task) else task_result(task.number),
            )


def dropped(folder: Path, workers: Workers) -> dict[str, str]:
    (folder / "store.py").write_text(SYSTEM)
    spec, text = default_spec({"system": str(folder / "store.py"), "seed": 1}, 60)
    directory, record = open_campaign(folder / "runs", None, spec, text)
    with directory:
        (coordinator := Coordinator(directory, record, workers, Nobody())).run()
    [coverage] = coverage_of(record.choices, coordinator.tasks, coordinator.results)
    return coverage.dropped


@pytest.mark.deep
@pytest.mark.parametrize("value", ["set cache=0", "set cache=5", "nodes=1"])
def test_only_the_value_that_cannot_start_is_dropped(tmp_path: Path, value: str) -> None:
    name, text = value.split("=")
    workers = Workers(lambda task: task.sampled.get(name) == text)
    assert dropped(tmp_path, workers) == {value: "no"}
    assert [task.is_startup_check for task in workers.made if workers.fails(task)] == [False, True]
    assert any(
        task.sampled.get("set batch") == "8" and not task.is_startup_check for task in workers.made
    )


@pytest.mark.deep
def test_a_run_that_fails_by_chance_drops_nothing(tmp_path: Path) -> None:
    workers = Workers(lambda task: task.number == 0)
    assert dropped(tmp_path, workers) == {}
    assert sum(not task.is_startup_check for task in workers.made) > 50


@pytest.mark.deep
def test_no_value_is_tried_alone_once_the_time_is_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    workers = Workers(lambda task: task.number == 1)
    monkeypatch.setattr(
        Coordinator, "elapsed_s", property(lambda _: 600 if workers.made[1:] else 0)
    )
    assert dropped(tmp_path, workers) == {}
    assert [task.number for task in workers.made] == [0, 1]


@pytest.mark.deep
@pytest.mark.parametrize("elapsed_s", [0, 600])
def test_a_system_that_never_starts_ends_the_campaign(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, elapsed_s: int
) -> None:
    monkeypatch.setattr(Coordinator, "elapsed_s", elapsed_s)
    workers = Workers(lambda _: True)
    with pytest.raises(CannotRun):
        dropped(tmp_path, workers)
    assert [task.is_startup_check for task in workers.made] == [False, True]
