"""A campaign plans its runs batch by batch, and still makes each of them exactly once."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.campaign import spec
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.planner import Planner
from hearsay.campaign.records import EndReason
from hearsay.campaign.summary.summary import summarize
from hearsay.campaign.summary.table import NOT_RUN
from hearsay.campaign.workers.jobs import Job, RunJob
from tests.hearsay.campaign.test_coordinator import Nobody, PretendingWorkers, opened

TWO_MATRICES = """\
canary = "none"

[[matrix]]
world = "simulated"
nodes = [3, 5]
seeds = "0..10"

[[matrix]]
world = "simulated"
nodes = 7
seeds = "100..108"
"""
ALL_RUNS = sorted(
    [(nodes, seed) for nodes in (3, 5) for seed in range(11)]
    + [(7, seed) for seed in range(100, 109)]
)


@pytest.fixture(autouse=True)
def small_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spec, "BATCH_RUNS", 4)


def written(folder: Path, text: str) -> Path:
    file = folder / "many.toml"
    file.write_text(text)
    return file


def runs_of(workers: PretendingWorkers) -> list[tuple[int, int]]:
    options = (job.task.options for job in workers.did if isinstance(job, RunJob))
    return [(run.nodes, run.seed) for run in options]


@pytest.mark.parametrize("stop_after", [1, 9, 20])
def test_each_run_is_made_once_although_the_campaign_is_resumed(
    tmp_path: Path, stop_after: int
) -> None:
    def stop(_job: Job) -> None:
        if len(first.did) == stop_after:
            raise KeyboardInterrupt

    file = written(tmp_path, TWO_MATRICES)
    first, second = PretendingWorkers(before=stop), PretendingWorkers()
    directory, record = opened(file)
    with directory, pytest.raises(KeyboardInterrupt):
        Coordinator(directory, record, first, Nobody()).run()

    directory, record = opened(file)
    with directory:
        resumed = Coordinator(directory, record, second, Nobody())
        assert resumed.run() is EndReason.COMPLETE
    assert sorted(runs_of(first) + runs_of(second)) == ALL_RUNS
    assert resumed.planner.unplanned == []


def test_a_million_seeds_begin_with_one_batch_and_all_count_in_the_summary(tmp_path: Path) -> None:
    text = '[[matrix]]\nworld = "simulated"\nnodes = [3, 5]\nseeds = "1..500000"'
    directory, record = opened(written(tmp_path, text))
    with directory:
        planner, results = Planner(record), directory.read_findings()
    assert len(planner.tasks) == 4

    summary = summarize(
        "many/1",
        record,
        planner.tasks,
        results,
        [],
        end_reason=EndReason.INTERRUPTED,
        ended="",
        seconds=1,
        unplanned=planner.unplanned,
    )
    assert summary.tasks == 1_000_000
    assert [row.counts[NOT_RUN] for row in summary.table] == [500_000, 500_000]


@pytest.mark.deep
def test_a_later_batch_of_random_runs_has_new_seeds_and_no_startup_checks(tmp_path: Path) -> None:
    text = '[[matrix]]\nworld = "live"\nrandomize = true\nseeds = "0..999999"'
    directory, record = opened(written(tmp_path, text))
    with directory:
        planner = Planner(record)
    first_count = len(planner.tasks)
    assert not planner.plan_beyond(1)
    assert planner.plan_beyond(2)

    added = planner.tasks[first_count:]
    assert [task.options.seed for task in added] == [4, 5, 6, 7]
    assert [task.number for task in added] == list(range(first_count, first_count + 4))
