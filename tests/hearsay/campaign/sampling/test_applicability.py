"""A campaign stops trying the faults that cannot apply to its system, and only those."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.coordinator import Coordinator
from hearsay.campaign.opening import open_campaign
from hearsay.campaign.records import NO_EFFECT, Record
from hearsay.campaign.spec import default_spec
from hearsay.campaign.summary.summary import Summary, summarize
from hearsay.campaign.summary.wording import warnings
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import Job, RunJob
from hearsay.checker.metrics.impact import Impact
from hearsay.histories.cluster.resources import Resource, resource_of
from tests.hearsay.campaign.findings import task_result
from tests.hearsay.campaign.sampling.test_startup import SYSTEM
from tests.hearsay.campaign.test_coordinator import Nobody

pytestmark = pytest.mark.deep


@dataclass
class Workers:
    """Makes runs in which the nodes use files and links if ``uses`` the number of the run."""

    uses: Callable[[int], bool]
    has_luck: bool = True
    count: int = 1
    also: Impact = field(default_factory=Impact)
    made: list[Task] = field(default_factory=list)

    def imap_unordered(self, items: Iterable[Job]) -> Iterator[tuple[Job, Record]]:
        for item in items:
            assert isinstance(item, RunJob)
            task = item.task
            used = dict.fromkeys((Resource.FILES, Resource.PEER_LINKS), self.uses(len(self.made)))
            hit = [
                fault
                for fault in task.faults
                if resource_of(fault) not in used or any(used.values())
            ]
            hit = hit if self.has_luck else []
            self.made.append(task)
            yield (
                item,
                replace(
                    task_result(task.number),
                    verdict="valid" if hit or not task.faults else NO_EFFECT,
                    requested_faults=task.faults,
                    impact=Impact(injected=dict.fromkeys(hit, 1), used=used) + self.also,
                ),
            )

    def resources(self, first: int) -> set[Resource | None]:
        return {resource_of(kind) for task in self.made[first:] for kind in task.faults}


def campaign(folder: Path, workers: Workers, **options: str) -> Summary:
    (folder / "store.py").write_text(SYSTEM)
    spec, text = default_spec({"system": str(folder / "store.py"), "seed": 1, **options}, 60)
    directory, record = open_campaign(folder / "runs", None, spec, text)
    with directory:
        end = (coordinator := Coordinator(directory, record, workers, Nobody())).run()
        resumed = Coordinator(directory, record, workers, Nobody())
    assert all(resumed.tasks[task.number].faults == task.faults for task in workers.made)
    tasks, results = coordinator.tasks, coordinator.results
    return summarize("", record, tasks, results, (), end_reason=end, ended="", seconds=1)


def test_kills_and_pauses_take_the_place_of_what_cannot_apply(tmp_path: Path) -> None:
    summary = campaign(tmp_path, workers := Workers(lambda _: False))
    assert {"kill", "pause"} <= {*workers.made[1].faults}
    assert workers.resources(1) <= {None, Resource.CLOCKS}
    assert summary.exit_code == ExitCode.VALID
    assert sum("stopped trying partition," in line for line in warnings(summary)) == 1


def test_a_kind_comes_back_once_the_nodes_use_what_it_breaks(tmp_path: Path) -> None:
    summary = campaign(tmp_path, workers := Workers(lambda run: run == 3))
    assert workers.resources(5) >= {Resource.FILES, Resource.PEER_LINKS}
    assert not any("stopped trying" in line for line in warnings(summary))


def test_faults_that_miss_are_tried_again_and_prove_nothing(tmp_path: Path) -> None:
    summary = campaign(tmp_path, workers := Workers(lambda _: True, has_luck=False))
    assert workers.resources(5) >= {Resource.FILES, Resource.PEER_LINKS}
    assert summary.exit_code == ExitCode.INCONCLUSIVE


@pytest.mark.parametrize("resource", [Resource.FILES, Resource.PEER_LINKS])
@pytest.mark.parametrize("is_partly_seen", [False, True])
def test_a_resource_out_of_reach_makes_a_campaign_inconclusive(
    tmp_path: Path, resource: Resource, *, is_partly_seen: bool
) -> None:
    workers = Workers(lambda _: is_partly_seen, also=Impact(bypassed={resource: "the remedy"}))
    summary = campaign(tmp_path, workers)
    assert summary.exit_code == ExitCode.INCONCLUSIVE
    assert sum("the remedy" in line for line in warnings(summary)) == 1


def test_a_resource_that_no_named_fault_needs_may_be_out_of_reach(tmp_path: Path) -> None:
    workers = Workers(lambda _: False, also=Impact(bypassed={Resource.FILES: "the remedy"}))
    assert campaign(tmp_path, workers, faults="pause").exit_code == ExitCode.VALID


def test_partitions_stay_if_the_clients_run_the_quorum(tmp_path: Path) -> None:
    workers = Workers(lambda _: False, also=Impact(used={Resource.QUORUM_LINKS: True}))
    campaign(tmp_path, workers)
    later = {kind.partition(":")[0] for task in workers.made[1:] for kind in task.faults}
    assert "partition" in later
    assert "lossy" not in later


def test_a_named_fault_that_cannot_apply_is_never_valid(tmp_path: Path) -> None:
    summary = campaign(tmp_path, Workers(lambda _: False), faults="kill,partition")
    assert [reason.headline for reason in summary.inconclusive_reasons] == [
        "partition faults cannot apply"
    ]


@pytest.mark.parametrize(
    ("has_luck", "code"), [(True, ExitCode.VALID), (False, ExitCode.INCONCLUSIVE)]
)
def test_the_first_run_has_faults_that_apply_to_any_system(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, code: ExitCode, *, has_luck: bool
) -> None:
    monkeypatch.setattr(Coordinator, "elapsed_s", 600)
    summary = campaign(tmp_path, Workers(lambda _: False, has_luck))
    assert (summary.done, summary.exit_code) == (1, code)
