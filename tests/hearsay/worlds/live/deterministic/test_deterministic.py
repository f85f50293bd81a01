"""A replay gets what its original had, and is compared with it. No machine is started here."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import MagicMock

import msgspec
import pytest

from hearsay import Node, Workload
from hearsay.base.errors import BadInput
from hearsay.base.files import digest_of
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.models.register import CasRegister
from hearsay.histories.calls.call import Call, Read
from hearsay.histories.cluster.event import Note
from hearsay.histories.journal.journal import JournalWriter
from hearsay.histories.op import FOREVER
from hearsay.store.provenance import new_record
from hearsay.store.store import RunDirectory
from hearsay.worlds import replay_diff
from hearsay.worlds.live.deterministic import deterministic
from hearsay.worlds.live.deterministic.deterministic import VirtualClock, run_deterministic
from hearsay.worlds.live.deterministic.guest import (
    GuestRequest,
    _node_env_vars,
    describe_attributes,
)
from hearsay.worlds.live.deterministic.machine import Branch, JobResult, MachineJob
from hearsay.worlds.live.deterministic.machine_record import MachineRecord, read_machine
from hearsay.worlds.live.plan import LivePlan
from hearsay.worlds.replay_diff import changes_since, first_difference
from tests.hearsay.worlds.live.virtual_cluster import Store, VirtualCluster, kill


class Tunable(Store):
    sync: bool = True
    batch: int = 8


class Reads(Workload):
    model = CasRegister()
    keys_active: int = 1
    repeats: int = 3

    def calls(self, rng: Random) -> Iterator[Call]:
        for _ in range(self.repeats):
            yield Read(f"k{rng.randrange(self.keys_active)}")


@dataclass
class FakeMachine:
    """Records its jobs, and writes a journal with one note for each of the ``seconds``."""

    cluster: VirtualCluster
    spec: LivePlan
    seconds: Sequence[float] = (1, 2, 3)
    interrupt_ns: int = FOREVER
    attributes: dict[str, str] = field(default_factory=dict)
    digests: dict[str, str] = field(default_factory=dict)
    jobs: list[tuple[MachineJob, Sequence[Branch]]] = field(default_factory=list)

    def __call__(
        self,
        job: MachineJob,
        directory: Path,
        listeners: Mapping[str, Callable[[Any], None]],
        branches: Sequence[Branch],
    ) -> JobResult:
        self.jobs.append((job, branches))
        if "attributes" in listeners:
            listeners["attributes"](describe_attributes(self.spec) | self.attributes)
        with JournalWriter(RunDirectory(directory).journal) as journal:
            journal.write(
                *(Note(time=Nanos(round(second * SECOND)), text="") for second in self.seconds)
            )
        return JobResult(value=None, interrupt_ns=self.interrupt_ns, digests=self.digests)

    def run(
        self,
        changes: Mapping[str, Any] = {},
        original: MachineRecord | None = None,
        **arguments: Any,
    ) -> RunDirectory:
        options = msgspec.structs.replace(self.spec.options, **changes)
        run = self.cluster.store.create(new_record(options, "hearsay run", (), 0))
        plan = dataclasses.replace(self.spec, original=original)
        run_deterministic(plan, run, VirtualClock(), MagicMock(), **arguments)
        return run


@pytest.fixture
def machine(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> FakeMachine:
    (kernel := tmp_path / "kernel").touch()
    fake = FakeMachine(virtual, virtual.spec(Tunable, kill("n0", 100, 100), set={"sync": "no"}))
    monkeypatch.setattr(deterministic, "run_in_guest", fake)
    for module in (deterministic, replay_diff):
        monkeypatch.setattr(module, "find_kernel", lambda: kernel)
    return fake


@pytest.mark.parametrize("interrupt_ns", [FOREVER, 5 * SECOND])
def test_a_replay_repeats_the_job_of_its_original(machine: FakeMachine, interrupt_ns: int) -> None:
    machine.interrupt_ns = interrupt_ns
    original = read_machine(machine.run({"machine": {"seed": "7"}}, stop_on_violation=True))
    assert original.interrupt_ns == (None if interrupt_ns == FOREVER else interrupt_ns)
    machine.attributes = {"Tunable.batch": "1"}  # This is not compared in a replay.
    machine.run(original=original)
    (first, _), (second, _) = machine.jobs
    assert (first.settings.seed, first.interrupt_ns) == (7, FOREVER)
    assert (second.argument, second.settings) == (first.argument, first.settings)
    assert second.interrupt_ns == interrupt_ns
    assert msgspec.json.decode(first.argument, type=GuestRequest).stop_on_violation


def test_a_continuation_learns_of_its_branches_only_when_they_come(machine: FakeMachine) -> None:
    machine.run()
    machine.run({"branches": {9: 1, 5: 2}, "faults_until_ns": 9})
    (past, _), (continuation, branches) = machine.jobs
    assert continuation == past
    assert [(branch.at_ns, branch.message) for branch in branches] == [
        (5, "[2,true]"),
        (9, "[1,false]"),
    ]


def test_a_machine_must_test_the_same_configuration(machine: FakeMachine) -> None:
    assert "Tunable.sync" not in describe_attributes(machine.spec), "--set reaches the machine"
    machine.attributes = {"Tunable.batch": "1"}
    with pytest.raises(BadInput, match=r"Tunable\.batch is 8 here, but 1 inside the"):
        machine.run()
    with pytest.raises(BadInput, match="ended abnormally, so it cannot be replayed"):
        read_machine(machine.cluster.store.find("latest"))


def test_a_machine_must_run_the_same_workload(
    machine: FakeMachine, virtual: VirtualCluster
) -> None:
    machine.spec = virtual.spec(Tunable, workload=f"{__name__}:Reads")
    machine.run()

    # The number may come from an environment variable, which the machine does not have.
    machine.attributes = {"Reads.repeats": "1"}
    with pytest.raises(BadInput, match=r"Reads\.repeats is 3 here, but 1 inside the"):
        machine.run()


@pytest.mark.parametrize(
    ("seconds", "until_ms", "line"),
    [
        ((1, 2, 3), None, None),
        ((1, 2.5, 3), None, 3),
        ((1, 2), None, 4),
        ((1, 2), 2500, None),
        ((1, 2), 3005, None),  # The last line need not have been written yet.
        ((1, 2), 3100, 4),
        ((1, 2.5), 1500, 3),
    ],
)
def test_a_replay_is_compared_as_far_as_it_got(
    machine: FakeMachine, seconds: Sequence[float], until_ms: int | None, line: int | None
) -> None:
    original = machine.run()
    machine.seconds = seconds
    found = first_difference(original, machine.run(), until_ms and until_ms * MS)
    assert (found and found[:2]) == (line and (Path("journal.jsonl"), line))


def test_only_a_whole_replay_must_have_the_same_logs(machine: FakeMachine) -> None:
    original, replay = machine.run(), machine.run()
    (original.nodes / "n0").mkdir()
    (original.nodes / "n0" / "server.log").write_text("up\n")
    assert first_difference(original, replay) == (Path("nodes/n0/server.log"), 1, "up", "(its end)")
    assert first_difference(original, replay, 9 * SECOND) is None


def test_what_has_changed_since_a_run_is_named(machine: FakeMachine, tmp_path: Path) -> None:
    (program := tmp_path / "program").touch()
    machine.digests = {str(program): digest_of(program)}
    run = machine.run()
    assert not list(changes_since(run, machine.digests | {"read only by the replay": "1"}))
    for changed in (run.journal, tmp_path / "kernel"):
        changed.write_text("other")
    program.unlink()
    assert list(changes_since(run, {str(program): "other"})) == [
        *("the original's journal", "the kernel"),
        *(str(program), f"{program} (it is gone)"),
    ]


def test_a_command_in_the_machine_learns_where_the_nodes_are() -> None:
    node = Node(name="n0", ports={"client": 1, "raft-peer": 2}, directory=Path("data"), host="h")
    assert dict(_node_env_vars((node, node))) == {
        "ADDRESSES": "h:1,h:1",
        "N0": "h:1",
        "N0_DIRECTORY": "data",
        "N0_CLIENT": "h:1",
        "N0_RAFT_PEER": "h:2",
    }
