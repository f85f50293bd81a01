"""Hearsay's own trouble ends a live run with exit code 4 or 2; it is never the system's verdict."""

from __future__ import annotations

import asyncio
import random
import socket
import sys
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Any, NoReturn

import pytest

import hearsay
from hearsay import Call, Controlled, Node, Ok, Outcome, Read, RunResult, System, in_steps
from hearsay.base.loop_errors import LoopErrors
from hearsay.base.user_errors import UserCodeFailed
from hearsay.built_in_cluster.system import GossipRaft
from hearsay.campaign.records import TaskResult
from hearsay.campaign.task import Task
from hearsay.campaign.workers import job_runner, jobs
from hearsay.campaign.workers.jobs import CampaignBudget
from hearsay.cli.errors import explain_failure
from hearsay.nemesis.links.proxy.connection import Connection
from hearsay.store.store import CAMPAIGNS
from hearsay.system_under_test.nodes import nodes
from hearsay.system_under_test.nodes.logs import AlarmScanner
from hearsay.system_under_test.nodes.user_code import client
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.errors import ProcessControlError, ProcessFailed
from hearsay.workloads.generators.base import Stagger
from hearsay.worlds.live.system import LiveSystem
from tests.listeners import begin_run
from tests.processes import TIMEOUT_S

pytestmark = pytest.mark.live

LISTENS = """
import os, socket, sys
if os.path.exists("broken"):
    sys.exit("my files are broken")
server = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    server.accept()[0].close()
"""
FAULT = '[[fault]]\nat = 0.05\nlasts = 0.1\nkind = "{}"\ntarget = "all"\n'


class Idle(System):
    """A node that only listens.  It is its own client, and that reads nothing but ``None``."""

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-S", "-c", LISTENS, str(node.port())]

    def connect(self, node: Node) -> Idle:
        socket.create_connection((node.host, node.port())).close()
        return self

    def call(self, call: Call) -> Outcome:
        return in_steps(call, lambda _: None) if isinstance(call, Read) else Ok()

    def close(self) -> None: ...


def run(folder: Path, system: System, fault: str = "kill") -> RunResult:
    (schedule := folder / "faults.toml").write_text(FAULT.format(fault))
    store = folder / "runs"
    return hearsay.run(
        system, nodes=1, time=1, workload="set", schedule=schedule, seed=1, store=store
    )


def failure_of(folder: Path, system: System, fault: str = "kill") -> tuple[str, int]:
    """Return the message and the exit code of a run that must end without a verdict."""
    with pytest.raises(Exception) as failed:  # noqa: PT011  The caller looks at what it is.
        run(folder, system, fault)
    assert not list(folder.rglob("verdict.json"))
    line, code = explain_failure(failed.value)
    return f"hearsay: {line}", code


def broken(*_: object, **__: object) -> NoReturn:
    raise AttributeError("it is broken")


@pytest.fixture(autouse=True)
def tracebacks_stay_here(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))


@pytest.mark.cpu_allowance(1)
@pytest.mark.parametrize(
    ("owner", "name"),
    [
        (Connection, "open"),
        (AlarmScanner, "new_alarms"),
        (client, "_to_outcome"),
        (Stagger, "next"),
    ],
    ids=["callback", "background task", "call", "generator"],
)
def test_an_exception_in_hearsay_ends_the_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owner: object, name: str
) -> None:
    monkeypatch.setattr(owner, name, broken)
    message, code = failure_of(tmp_path, Idle())
    assert code == 4
    assert "a bug in Hearsay" in message
    assert "it is broken" in message


async def test_an_exception_in_the_built_in_system_is_not_blamed_on_the_user() -> None:
    guarded = GuardedSystem(GossipRaft())  # Without ``for_run`` it has no connections to ask.
    with pytest.raises(AttributeError):
        await guarded.leader(())
    assert guarded.user_error is None


async def test_report_of_asyncio_about_itself_ends_nothing() -> None:
    loop = asyncio.get_running_loop()
    with LoopErrors():
        loop.call_exception_handler({"message": "never retrieved", "exception": OSError()})
        loop.call_exception_handler({"message": "destroyed but pending"})


@pytest.mark.deep
@pytest.mark.parametrize(
    ("method", "fault"),
    [("kill", "kill"), ("pause", "pause"), ("resume", "pause")],
    ids=["kill", "pause", "resume"],
)
def test_a_users_fault_that_raises_is_bad_input(tmp_path: Path, method: str, fault: str) -> None:
    def refuse(*_: object) -> NoReturn:
        raise PermissionError("not allowed")

    methods: dict[str, Any] = {"pause": lambda *_: None, "resume": lambda *_: None, method: refuse}
    message, code = failure_of(tmp_path, type("Refusing", (Idle, Controlled), methods)(), fault)
    assert code == 2
    assert "PermissionError: not allowed" in message


class Elsewhere(Idle, Controlled):
    """A node that Hearsay did not start, and that goes on listening when it is killed."""

    command = System.command  # type: ignore[assignment]

    def __init__(self, port: int) -> None:
        self.port, self.orders = port, list[str]()

    def address(self, node: Node) -> str:
        return f"{node.host}:{self.port}"

    def kill(self, node: Node) -> None:
        self.orders.append(f"kill {node.name}")

    def start(self, node: Node) -> None:
        self.orders.append(f"start {node.name}")


def test_a_kill_that_kills_nothing_ends_the_run_and_is_undone(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(nodes, "PORT_CLOSE_TIMEOUT_S", 0)
    monkeypatch.setattr(nodes, "HANG_UP_TIMEOUT_S", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as server:
        system = Elsewhere(server.getsockname()[1])
        message, code = failure_of(tmp_path, system)
    assert code == 4
    assert "n0 was killed, but something still listens" in message
    assert system.orders == ["kill n0", "start n0"]


async def test_a_kill_that_raises_is_undone(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        system = type("Failing", (Elsewhere,), {"kill": broken})(server.getsockname()[1])
        async with LiveSystem(system, 1, tmp_path, random.Random(1)) as running:
            with pytest.raises(UserCodeFailed):
                await running.nodes.kill(running.names[0])
    assert system.orders == ["start n0"]


@pytest.mark.parametrize("greeting", [b"", b"220 ready"], ids=["forwarder", "living node"])
async def test_a_killed_node_may_leave_a_port_that_hangs_up_without_a_word(
    greeting: bytes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class HangsUp(asyncio.Protocol):
        def connection_made(self, transport: Any) -> None:
            transport.write(greeting)
            transport.close()

    monkeypatch.setattr(nodes, "PORT_CLOSE_TIMEOUT_S", 0)
    monkeypatch.setattr(nodes, "HANG_UP_TIMEOUT_S", TIMEOUT_S)
    async with await asyncio.get_running_loop().create_server(HangsUp, "127.0.0.1") as server:
        system = Elsewhere(server.sockets[0].getsockname()[1])
        async with LiveSystem(system, 1, tmp_path, random.Random(1)) as running:
            with pytest.raises(ProcessControlError) if greeting else nullcontext():
                await running.nodes.kill(running.names[0])


def test_a_process_that_survives_its_kill_ends_the_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def survives(pid: int) -> NoReturn:
        raise ProcessControlError(f"process {pid} survived SIGKILL")

    monkeypatch.setattr(tree, "kill", survives)
    message, code = failure_of(tmp_path, Idle())
    assert code == 4
    assert "survived SIGKILL" in message


@pytest.mark.deep
def test_a_system_that_never_settles_at_its_start_is_not_checked(tmp_path: Path) -> None:
    class Leaderless(Idle):
        start_timeout_s = recovery_timeout_s = 2

        def unsettled(self, nodes: Sequence[Node]) -> str:
            return f"{nodes[0].name} knows no leader"

    message, code = failure_of(tmp_path, Leaderless())
    assert code == 4
    assert "nothing was tested: n0 knows no leader" in message


@pytest.mark.deep
def test_a_program_that_cannot_be_launched_again_is_not_blamed(tmp_path: Path) -> None:
    class Uninstalled(Idle, Controlled):
        def command(self, node: Node) -> list[str]:
            program = node.directory / "python"
            if not node.starts:
                program.symlink_to(Path(sys.executable).resolve())
            return [str(program), *super().command(node)[1:]]

        def kill(self, node: Node) -> None:
            (node.directory / "python").unlink()

    message, code = failure_of(tmp_path, Uninstalled())
    assert code == 4
    assert "cannot run n0" in message


@pytest.mark.deep
async def test_a_node_that_does_not_come_back_stays_the_systems_fault(tmp_path: Path) -> None:
    deaths: list[tuple[object, ...]] = []
    async with LiveSystem(Idle(), 1, tmp_path, random.Random(1)) as system:
        begin_run(system.channel, on_death=lambda *death: deaths.append(death))
        await system.nodes.kill(*system.names)
        (tmp_path / "n0" / "broken").touch()
        with pytest.raises(ProcessFailed):
            await system.nodes.start(*system.names)
    assert "did not start again" in str(deaths)
    assert "my files are broken" in str(deaths)
    assert [death[-1] for death in deaths] == [1], "the exit code"


def test_a_campaign_does_not_count_a_crash_among_its_inconclusive_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (campaign := tmp_path / CAMPAIGNS / "c").mkdir(parents=True)
    (campaign / "campaign.json").touch()
    settings = jobs.WorkerSettings(
        store=str(tmp_path), campaign="c", keep="failures", budget=CampaignBudget()
    )
    monkeypatch.setattr("hearsay.worlds.live.world.run_live", broken)
    result = job_runner.run_job(settings, jobs.RunJob(task=Task.of(1, {}, live=True)))
    assert isinstance(result, TaskResult)
    assert result.verdict == "environment"
    assert "a bug in Hearsay: AttributeError: it is broken" in result.sentence
    assert (tmp_path / result.logs / "run.json").is_file()


@pytest.mark.deep
@pytest.mark.parametrize(
    ("argv", "code", "text"),
    [
        (["/nowhere/docker", "run", "etcd"], 2, "hearsay docs images"),
        (["./orphan"], 4, "interpreter"),
        (["./absent"], 4, "No such file"),
    ],
)
def test_a_command_that_cannot_be_a_node_is_explained(
    tmp_path: Path, argv: list[str], code: int, text: str
) -> None:
    class Unfit(Idle):
        def command(self, node: Node) -> list[str]:
            (script := node.directory / "orphan").write_text("#!/nowhere/sh")
            script.chmod(0o755)
            return argv

    message, exit_code = failure_of(tmp_path, Unfit())
    assert exit_code == code
    assert text in message
