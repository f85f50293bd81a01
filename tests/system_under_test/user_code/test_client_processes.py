"""Clients in several processes behave as in one, and a process that fails blames no system."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import Defaults
from hearsay.base.errors import EnvironmentFailure
from hearsay.base.tasks import LoopErrors
from hearsay.histories.call import Call, Failed, Ok, Read, Write
from hearsay.nemesis.conditions import CLIENTS
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.user_code import client_processes
from hearsay.system_under_test.user_code.client import OperationClient, RoutedClient
from hearsay.system_under_test.user_code.client_processes import ClientProcesses
from hearsay.system_under_test.user_code.guarded import FIRST_CALLS, GuardedSystem
from tests.processes import ROOT, wait_until_dead
from tests.system_under_test.hosts.allowed import require_hosts
from tests.system_under_test.user_code.test_guarded import NODE, StandIn, guarded, raising


@pytest.fixture(autouse=True)
def _quick_beats(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(client_processes, "BEAT_INTERVAL_S", 0.01)


@asynccontextmanager
async def clients_of(
    user_system: StandIn, count: int = 1
) -> AsyncIterator[tuple[GuardedSystem, list[OperationClient]]]:
    """Yield the guard, and one client in each of ``count`` processes."""
    system = GuardedSystem(user_system)
    processes = ClientProcesses(system, count, count)
    try:
        await processes.start()
        vars(user_system).update(table="made by setup", lock=threading.Lock())
        processes.share_setup()
        clients = [
            processes.client(n, 0, {"n0": NODE}, lambda _: True, lambda: "n0") for n in range(count)
        ]
        async with asyncio.timeout(60):
            yield system, clients
        for client in clients:
            await client.close()
    finally:
        await processes.close()


async def test_clients_have_processes_of_their_own_that_end_with_the_run(tmp_path: Path) -> None:
    user_system = StandIn(
        call=lambda: Ok((os.getpid(), vars(user_system)["table"])),
        close=lambda: (tmp_path / str(os.getpid())).touch(),  # noqa: PLW0108  Which process?
    )
    async with clients_of(user_system, 2) as (system, clients):
        answers: list[Any] = [await client.call(Read("x")) for client in clients]
    pids, tables = zip(*(answer.values[0] for answer in answers), strict=True)
    assert len({*pids, os.getpid()}) == 3
    assert set(tables) == {"made by setup"}
    assert all((tmp_path / str(pid)).exists() for pid in pids)
    assert (system.has_answered, system.wrong) == (True, None)
    wait_until_dead(*pids)


@pytest.mark.parametrize(
    "call", [raising(AttributeError("no 'ask'")), lambda: Ok("17"), lambda: Failed("full")]
)
async def test_mistakes_are_told_as_in_one_process(call: Callable[[], object]) -> None:
    async with clients_of(StandIn(call=call)) as (system, (client,)):
        outcomes = [await client.call(Read("x")) for _ in range(FIRST_CALLS)]
    async with guarded(StandIn(call=call)) as alone:
        client = RoutedClient(alone, {"n0": NODE}, lambda _: True, lambda: "n0", [])
        assert outcomes == [await client.call(Read("x")) for _ in range(FIRST_CALLS)]
    assert system.wrong == alone.wrong
    assert (system.wrong is None) == isinstance(outcomes[0], Failed)


async def test_an_answer_may_hold_what_another_process_has_sent_in_a_call_of_any_class() -> None:
    @dataclass(frozen=True)
    class Store(Call):
        blob: bytes

    async with clients_of(StandIn(call=lambda: Ok(b"1")), 2) as (system, (one, other)):
        await one.call(Store(b"1"))
        assert isinstance(await other.call(Read("x")), Ok)
    assert system.wrong is None


@pytest.mark.parametrize(
    ("call", "said"),
    [
        (lambda: os._exit(0), "ended with exit code 0"),
        (lambda: os.kill(os.getpid(), signal.SIGUSR1), "was killed by SIGUSR1"),
        (lambda: os.kill(os.getpid(), signal.SIGSTOP), "stood still"),
    ],
)
async def test_a_process_that_ends_or_hangs_is_the_users_mistake(
    call: Callable[[], object], said: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if said == "stood still":
        monkeypatch.setattr(client_processes, "SILENCE_MAX_S", 0.1)
    wrong = asyncio.get_running_loop().create_future()
    async with clients_of(StandIn(call=call)) as (system, (client,)):
        system.on_wrong = wrong.set_result
        client.send(Write("x", 1), lambda *_: None)
        assert said in await wrong


async def test_a_process_that_is_killed_is_trouble_of_the_environment() -> None:
    user_system = StandIn(call=lambda: os.kill(os.getpid(), signal.SIGKILL))
    with pytest.raises(EnvironmentFailure, match="SIGKILL"), LoopErrors() as errors:
        async with clients_of(user_system) as (_, (client,)), errors.cancelling():
            await client.call(Read("x"))


TELLS_ITS_PROCESS = """
import os, sys
sys.path.append("examples")
import hearsay
from run import Store

class Mine(Store):
    def connect(self, node):
        os.write(1, b"%d\\n" % os.getpid())
        return super().connect(node)

hearsay.run(Mine, faults=[], time=600, concurrency=2, client_processes=2, store=sys.argv[1])
"""


@pytest.mark.deep
def test_the_processes_die_with_a_run_that_is_killed(tmp_path: Path) -> None:
    command = [sys.executable, "-c", TELLS_ITS_PROCESS, str(tmp_path)]
    pids: set[int] = set()
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE) as run:
        try:
            assert run.stdout is not None
            while len(pids) < 2:
                pids.add(int(run.stdout.readline()))
        finally:
            run.kill()
    assert run.pid not in pids
    wait_until_dead(*pids)


LISTENS = "import socket\ns = socket.create_server(('', {}))\nwhile True: s.accept()[0].close()"


class Locating(StandIn):
    """Its clients connect to the node, and answer reads with their host and process."""

    defaults = Defaults(nodes=1)

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-S", "-c", LISTENS.format(node.port())]

    def connect(self, node: Node) -> Any:
        socket.create_connection((node.host, node.port())).close()
        return StandIn(call=lambda: Ok(f"{socket.gethostname()} {os.getpid()}"))


@pytest.mark.deep
def test_the_processes_are_on_the_host_of_the_clients(tmp_path: Path) -> None:
    require_hosts()
    run = hearsay.run(
        Locating(),
        options={"reads_percent": 100},
        faults=[],
        time=2,
        network="hosts",
        client_processes=2,
        store=tmp_path,
    )
    outcomes = (op.outcome for op in run.history.ops)
    places = {str(outcome.values[0]) for outcome in outcomes if isinstance(outcome, Ok)}
    assert [place.split()[0] for place in places] == [CLIENTS, CLIENTS]
