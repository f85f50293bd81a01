"""A call gets an outcome even if it never returns; a fault whose node is gone is noted."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from hearsay import Settling
from hearsay.base.names import NodeId
from hearsay.base.seeds import RandomStreams
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.wall_clock import RunClock, monotonic_ns
from hearsay.driver.driver import Driver
from hearsay.driver.ending.ending import CATCH_UP_MARGIN
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.options import DriverOptions
from hearsay.histories.calls.call import Call, Indeterminate, Ok, Write
from hearsay.histories.cluster.event import (
    FaultBegan,
    Interference,
    Invoked,
    JournalHeader,
    LagChecked,
    Note,
)
from hearsay.histories.history import History
from hearsay.histories.journal.journal import Journal, JournalWriter, read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.op import ProcessId
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.faults.fault import HealAll
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault
from hearsay.system_under_test.nodes.lag import LagTracker
from hearsay.system_under_test.nodes.run_channel import RunChannel
from hearsay.system_under_test.nodes.user_code.client import DoneCallback, OperationClient
from hearsay.system_under_test.nodes.user_code.guarded import QUERY_TIMEOUT_S
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.workloads.generators.base import Calls
from hearsay.worlds.live.executor import LiveRun
from hearsay.worlds.live.system import LiveSystem
from tests.fake_system import FakeSystem


class Client(OperationClient):
    """A client whose calls raise ``error()``, or are answered if ``error`` is ``None``."""

    opened = closed = 0
    last_node = "n0"

    def __init__(self, error: Callable[[], BaseException] | None) -> None:
        self._error = error
        Client.opened += 1

    def send(self, call: Call, done: DoneCallback) -> None:
        del call
        if self._error is None:
            done(Ok(), monotonic_ns())
        elif isinstance(error := self._error(), Exception):
            raise error

    def abandon(self) -> None:
        pass

    async def close(self) -> None:
        Client.closed += 1


class Unkillable(FakeSystem):
    def __init__(self) -> None:
        super().__init__(count=1, leader="n0")
        self.skip_start_wait = asyncio.Event()

    async def kill(self, *nodes: NodeId) -> None:
        raise ProcessFailed(f"{nodes[0]} is not running")

    def crashed(self) -> list[NodeId]:
        return []

    def record_ack(self, node: NodeId, sent_ns: int) -> None:
        pass


class System:
    """A fake system on which every action succeeds immediately, except that killing fails."""

    def __init__(self, error: Callable[[], BaseException] | None) -> None:
        self.nodes = self.disks = Unkillable()
        self.controls = Controls.of(self.nodes)
        self.polling = SimpleNamespace(lag=LagTracker())
        self.guarded = SimpleNamespace(
            system=SimpleNamespace(stop_timeout_s=0), has_client_programs=False
        )
        self.operator = SimpleNamespace(removed=())
        self.channel = RunChannel()
        self.clients_keep_to_their_node = False
        self._error = error

    def client(self, process: ProcessId, contact: int) -> Client:
        del process, contact
        return Client(self._error)

    def set_roaming(self, *, is_allowed: bool) -> None:
        del is_allowed

    def node_of(self, client: Client, outcome: object) -> str:
        del outcome
        return client.last_node

    def shortages(self, now: Nanos) -> list[Interference]:
        del now
        return []

    newly_full_disk = shortages

    def permanently_down(self) -> list[str]:
        return []

    def lacks_quorum(self) -> bool:
        return False

    async def probe_connectivity(self) -> str | None:
        return None

    async def settle(self, seconds: float) -> Settling:
        del seconds
        return Settling(summary="at rest")


class Watcher:
    def on_event(self, event: object) -> None:
        pass

    def enter_phase(self, phase: object, deadline: object) -> None:
        pass


async def campaign(
    path: Path, calls: list[Call], error: Callable[[], BaseException] | None
) -> tuple[Journal, History]:
    driver = Driver(
        DriverOptions(
            concurrency=1,
            node_count=1,
            time_limit=Nanos(200 * MS),
            operation_timeout=Nanos(50 * MS),
            recovery_max=Nanos(50 * MS),
        ),
        Calls(tuple(calls)),
        lambda _: Calls((Write("last", 1),)),
        [FaultTime(Nanos(0), Nanos(60 * SECOND))],
    )
    # A fault whose time is over before it can begin would be skipped.
    kill = TimedFault(at_ns=Nanos(0), duration_ns=Nanos(60 * SECOND), fault=Kill(Leader()))
    heal = TimedFault(at_ns=Nanos(60 * SECOND), duration_ns=Nanos(0), fault=HealAll())
    with JournalWriter(path) as journal:
        live = LiveRun(
            driver=driver,
            system=cast("LiveSystem", System(error)),
            schedule=Schedule(steps=(kill, heal)),
            journal=journal,
            clock=RunClock(),
            streams=RandomStreams(1),
            watcher=cast("Any", Watcher()),
        )
        assert await live.run() is None
    read = read_journal(path)
    return read, history_of(read)


async def test_an_exception_of_our_own_client_ends_the_run(tmp_path: Path) -> None:
    with pytest.raises(KeyError):
        await campaign(tmp_path / "j", [Write("k", 1)], KeyError)


async def test_a_client_that_never_answers_leaves_its_call_indeterminate(tmp_path: Path) -> None:
    _, history = await campaign(tmp_path / "j", [Write("k", 1)], asyncio.CancelledError)
    assert isinstance(history.ops[0].outcome, Indeterminate)


async def test_an_invocation_is_in_the_file_before_it_is_sent_and_times_never_go_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sent: list[bool] = []

    def send(_: Client, call: Call, done: DoneCallback) -> None:
        events = read_journal(tmp_path / "j").events
        sent.append(any(isinstance(event, Invoked) and event.call == call for event in events))
        done(Ok(), 0)  # Long ago: the journal's times must not go back for it.

    monkeypatch.setattr(Client, "send", send)
    journal, _ = await campaign(tmp_path / "j", [Write("k", 1), Write("k", 2)], None)
    times = [event.time for event in journal.events if not isinstance(event, JournalHeader)]
    assert set(sent) == {True}
    assert times == sorted(times)


async def test_every_client_that_is_opened_is_closed(tmp_path: Path) -> None:
    Client.opened = Client.closed = 0
    await campaign(tmp_path / "j", [Write("k", 1), Write("k", 2)], asyncio.CancelledError)
    assert Client.opened == Client.closed > 2


async def test_a_fault_that_cannot_be_done_is_noted_and_the_run_goes_on(tmp_path: Path) -> None:
    journal, history = await campaign(tmp_path / "j", [Write("k", 1)], None)
    notes = [event.description for event in journal.events if isinstance(event, Note)]
    assert any("fault 0 failed" in text and "n0 is not running" in text for text in notes)
    assert not any(isinstance(event, FaultBegan) for event in journal.events)
    assert all(isinstance(op.outcome, Ok) for op in history.ops)
    assert [event.caught_up for event in journal.events if isinstance(event, LagChecked)] == [True]


def test_a_cluster_that_hangs_can_still_be_reported_as_unsettled() -> None:
    assert CATCH_UP_MARGIN > 2 * QUERY_TIMEOUT_S * 1e9, "ready() and waits() may both time out"
