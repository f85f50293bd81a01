"""A campaign tries the failures of earlier ones first, and says what became of them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.files import write_atomically
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.failures import earlier_failures
from hearsay.campaign.failures.earlier_failures import (
    MISSES_MAX,
    TRIES,
    EarlierFailure,
    Recurrence,
    RetriedFailure,
    read_failures,
    update_failures,
    with_retries,
)
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import Record
from hearsay.campaign.sampling.values import Choices
from hearsay.campaign.spec import read_spec, sampled_task
from hearsay.campaign.summary.summary import summarize
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import Job, RunJob
from hearsay.store.run_warnings import RunWarning, WarningKind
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
    warnings: tuple[RunWarning, ...] = ()
    made: list[Task] = field(default_factory=list)

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for job in items:
            assert isinstance(job, RunJob)
            self.made.append(job.task)
            verdict = self.verdict(job.task)
            result = replace(
                task_result(job.task.number, verdict), seconds=self.seconds, warnings=self.warnings
            )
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
def test_a_repetition_that_was_cut_short_does_not_show_that_a_failure_is_gone(
    tmp_path: Path,
) -> None:
    night = Night(warnings=(RunWarning(WarningKind.CUT_SHORT, ""),))
    assert night.run(tmp_path, RANDOM, last_run(tmp_path, RANDOM)[1]) == [Recurrence.UNDECIDED]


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


def test_a_listed_run_moves_to_the_front_and_has_the_current_settings(tmp_path: Path) -> None:
    matrix = 'world = "simulated"\nseeds = "1..3"'
    failure, night = last_run(tmp_path, matrix, bug="stale-read")[1], Night()
    assert night.run(tmp_path, matrix, failure) == [Recurrence.DID_NOT_COME_BACK]
    assert [(task.options.seed, task.given) for task in night.made] == [(3, {}), (1, {}), (2, {})]
    assert Night().run(tmp_path, matrix, failure, nodes=5) == [Recurrence.OUT_OF_SCOPE]


def test_a_failure_is_forgotten_only_after_several_misses_in_a_row(tmp_path: Path) -> None:
    file, failure = tmp_path / "failures.json", EarlierFailure.of(LOST, "night/1", task(0))
    update_failures(
        file, [], [failure, other := replace(failure, signature="set: other")], write_atomically
    )
    misses = [Recurrence.DID_NOT_COME_BACK] * (MISSES_MAX - 1)
    for recurrence in (*misses, Recurrence.CAME_BACK, *misses, Recurrence.UNDECIDED, misses[0]):
        kept, _ = read_failures(file)
        update_failures(file, [RetriedFailure(kept, recurrence)], [], write_atomically)
    assert read_failures(file) == (other,)


def test_the_file_is_made_for_the_first_failure_and_emptied_after_the_last(tmp_path: Path) -> None:
    update_failures(file := tmp_path / "failures.json", [], [], write_atomically)
    assert not file.exists()

    update_failures(
        file, [], [failure := replace(failure_of(task(0)), misses=MISSES_MAX - 1)], write_atomically
    )
    update_failures(
        file, [RetriedFailure(failure, Recurrence.DID_NOT_COME_BACK)], [], write_atomically
    )
    assert read_failures(file) == ()


# --- which runs repeat a failure -----------------------------------------------------

CHOICES = [
    Choices(
        fixed={},
        values={"workload": ("register", "set")},
        kinds={"kill": ("kill",), "partition": ("partition:ring",)},
    )
]


@pytest.fixture
def _at_most_a_minute(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace the check of a run's options, which would load its system."""

    def check(task: Task) -> None:
        if task.options.time_s > 60:
            raise BadInput("too long")

    monkeypatch.setattr(earlier_failures, "check_task", check)


without_system = pytest.mark.usefixtures("_at_most_a_minute")


def failure_of(failed: Task) -> EarlierFailure:
    return EarlierFailure.of(LOST, "night/1", failed)


def retries_of(failure: EarlierFailure, *tasks: Task) -> list[Task]:
    planned = with_retries(tasks, [failure], CHOICES)
    return [task for task in planned if task.earlier_failure is not None]


@without_system
@pytest.mark.parametrize(
    ("live", "failed_seeds", "seeds", "failures", "extra"),
    [
        pytest.param(True, [7], [0, 1, 7, 7, 7], [0, 0, 0], 3, id="live"),
        pytest.param(True, [7, 8], [0, 1, *[7, 8] * 3], [0, 1] * 3, 6, id="taking turns"),
        pytest.param(False, [7], [0, 1, 7], [0], 1, id="simulated"),
        pytest.param(True, [0], [1, 0], [0], 0, id="planned anyway"),
    ],
)
def test_only_a_live_run_that_is_not_planned_anyway_gets_several_tries(
    *, live: bool, failed_seeds: list[int], seeds: list[int], failures: list[int], extra: int
) -> None:
    earlier = [failure_of(task(seed, live=live)) for seed in failed_seeds]
    tasks = with_retries([task(0, live=live), task(1, live=live)], earlier, [])
    assert [(task.number, task.options.seed) for task in tasks] == list(enumerate(seeds))
    assert [task.earlier_failure for task in tasks[-len(failures) :]] == failures
    assert sum(task.is_extra for task in tasks) == extra


@without_system
def test_a_failure_is_repeated_only_by_an_ordinary_run_of_its_scope() -> None:
    earlier = [failure_of(task(7, live=True)), failure_of(task(8))]
    startup_check = replace(task(0, live=True), is_startup_check=True, matrix=1)
    tasks = with_retries([startup_check, task(1)], earlier, [])
    assert [task.earlier_failure for task in tasks] == [None, None, 1]


@without_system
def test_a_failure_keeps_its_settings_as_long_as_the_campaign_has_them() -> None:
    safe, fast = (replace(task(0), fixed={"set": [f"sync={text}"]}) for text in ("yes", "no"))
    tasks = with_retries([safe, fast], [failure_of(fast)], [])
    assert [(task.fixed, task.earlier_failure) for task in tasks] == [
        (safe.fixed, None),
        (fast.fixed, 0),
    ]
    assert [retry.fixed for retry in retries_of(failure_of(fast), safe)] == [safe.fixed]


@without_system
def test_the_file_sets_the_size_of_a_run_if_that_is_valid_and_no_other_option() -> None:
    failure = replace(failure_of(task(0)), durations={"time_s": 33, "nodes": 9})
    (retry,) = retries_of(failure, task(0))
    assert retry.given == {**task(0).given, "time_s": 33}
    assert retries_of(replace(failure, durations={"time_s": 61}), task(0)) == []


@without_system
@pytest.mark.parametrize(
    ("sampled", "is_repeated"),
    [
        ({"workload": "set", "time": "20"}, True),
        ({"faults": "kill,partition:ring"}, True),
        ({"workload": "evil.py:workload", "time": "20"}, False),
        ({"faults": "kill,damage:wipe"}, False),
        ({"faults": "none"}, False),
        ({"time": "soon"}, False),
        ({"set binary": "evil"}, False),
    ],
)
def test_a_random_run_is_repeated_only_with_values_that_the_campaign_may_choose(
    *, sampled: dict[str, str], is_repeated: bool
) -> None:
    planned = sampled_task(CHOICES, 0, {}, seed=7)
    failure = replace(failure_of(planned), sampled=sampled)
    retries = [(retry.options.seed, retry.sampled) for retry in retries_of(failure, planned)]
    assert retries == [(7, sampled)] * (TRIES if is_repeated else 0)
