"""A campaign tries the failures of earlier ones first, and says what became of them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.campaign.coordinator import Coordinator, open_campaign
from hearsay.campaign.failures.earlier_failures import (
    MISSES_MAX,
    TRIES,
    EarlierFailure,
    Recurrence,
    RetriedFailure,
    read_failures,
    update_failures,
)
from hearsay.campaign.records import Record
from hearsay.campaign.spec import read_spec
from hearsay.campaign.summary.summary import summarize
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import Job, RunJob
from tests.hearsay.campaign.findings import task, task_result
from tests.hearsay.campaign.test_coordinator import STORE, Nobody

LOST = "set: lost"
RANDOM = f'world = "live"\nsystem = "{STORE}"\nrandomize = true\nseeds = {{fresh = 3}}'


@dataclass
class Night:
    """A campaign whose runs are not made, but get their verdict from a function."""

    verdict: Callable[[Task], str] = lambda _: "valid"
    count: int = 1
    seconds: float = 1
    made: list[Task] = field(default_factory=list)

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for job in items:
            assert isinstance(job, RunJob)
            self.made.append(job.task)
            verdict = self.verdict(job.task)
            result = replace(task_result(job.task.number, verdict), seconds=self.seconds)
            yield job, replace(result, signatures=(LOST,) if verdict == "known" else ())

    def run(
        self, folder: Path, matrix: str, *earlier: EarlierFailure, **typed: Any
    ) -> list[Recurrence]:
        file = folder / "night.toml"
        limits = "groups = 0\nreruns = 0\n"
        file.write_text(f'canary = "none"\n[budget]\nseconds = 900\n{limits}[[matrix]]\n{matrix}')
        seed = 100 if earlier else 1
        directory, record = open_campaign(
            folder, file, *read_spec(file, typed), seed=seed, earlier=earlier
        )
        with directory:
            done = Coordinator(directory, record, self, Nobody())
            end = done.run()
        summary = summarize(
            "", record, done.tasks, done.results, [], end_reason=end, ended="", seconds=0
        )
        return [retried.recurrence for retried in summary.earlier]


def last_run(folder: Path, matrix: str, **typed: Any) -> tuple[Task, EarlierFailure]:
    (first := Night()).run(folder, matrix, **typed)
    return first.made[-1], EarlierFailure.of(LOST, "night/1", first.made[-1])


@pytest.mark.deep
@pytest.mark.parametrize(
    ("verdict", "tries", "recurrence"),
    [
        ("known", 1, Recurrence.CAME_BACK),
        ("valid", TRIES, Recurrence.DID_NOT_COME_BACK),
        ("invalid", TRIES, Recurrence.UNDECIDED),
        ("no-effect", TRIES, Recurrence.UNDECIDED),
    ],
)
def test_the_same_run_comes_first_until_it_fails(
    tmp_path: Path, verdict: str, tries: int, recurrence: Recurrence
) -> None:
    failed, failure = last_run(tmp_path, RANDOM)
    night = Night(lambda task: verdict if task.options.seed == failed.options.seed else "valid")
    assert night.run(tmp_path, RANDOM, failure) == [recurrence]
    assert [task.options.seed for task in night.made] == [failed.options.seed] * tries + [
        100,
        101,
        102,
    ]
    assert night.made[0].options == failed.options


@pytest.mark.deep
def test_repetitions_leave_most_of_the_time_to_the_search(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    failure, night = last_run(tmp_path, RANDOM)[1], Night(seconds=90)
    monkeypatch.setattr(Coordinator, "elapsed_s", property(lambda _: 190 * len(night.made)))
    recurrences = night.run(tmp_path, RANDOM, *(replace(failure, seed=seed) for seed in (7, 8, 9)))
    assert [task.options.seed for task in night.made] == [7, 8, 100, 101, 102]
    assert recurrences[-1] is Recurrence.UNDECIDED


@pytest.mark.deep
@pytest.mark.parametrize(
    "sampled", [{"workload": "evil.py:it"}, {"set binary": "evil"}, {"faults": "damage:wipe"}]
)
def test_no_run_is_repeated_that_the_campaign_could_not_choose(
    tmp_path: Path, sampled: dict[str, str]
) -> None:
    failure = last_run(tmp_path, RANDOM)[1]
    edited = replace(failure, sampled=failure.sampled | sampled)
    assert Night().run(tmp_path, RANDOM, edited) == [Recurrence.OUT_OF_SCOPE]


@pytest.mark.deep
def test_a_listed_run_moves_to_the_front_and_has_the_current_settings(tmp_path: Path) -> None:
    matrix = 'world = "simulated"\nseeds = "1..3"'
    failure, night = last_run(tmp_path, matrix, bug="stale-read")[1], Night()
    assert night.run(tmp_path, matrix, failure) == [Recurrence.DID_NOT_COME_BACK]
    assert [(task.options.seed, task.given) for task in night.made] == [(3, {}), (1, {}), (2, {})]
    assert Night().run(tmp_path, matrix, failure, nodes=5) == [Recurrence.OUT_OF_SCOPE]


def test_a_failure_is_forgotten_only_after_several_misses_in_a_row(tmp_path: Path) -> None:
    file, failure = tmp_path / "failures.json", EarlierFailure.of(LOST, "night/1", task(0))
    update_failures(file, [], [failure, other := replace(failure, signature="set: other")])
    misses = [Recurrence.DID_NOT_COME_BACK] * (MISSES_MAX - 1)
    for recurrence in (*misses, Recurrence.CAME_BACK, *misses, Recurrence.UNDECIDED, misses[0]):
        kept, _ = read_failures(file)
        update_failures(file, [RetriedFailure(kept, recurrence)], [])
    assert read_failures(file) == (other,)
