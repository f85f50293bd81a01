"""What happens at the nodes and clients of a live run reaches its journal and its verdict."""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock
from urllib.request import proxy_bypass

import pytest
from rich.console import Console

from hearsay import Call, Failed, Node, Outcome, Read, Replicated, Status
from hearsay.base.errors import EnvironmentFailure
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.base.wall_clock import pause
from hearsay.campaign.records import TaskResult
from hearsay.campaign.task import Task
from hearsay.campaign.workers import job_runner
from hearsay.campaign.workers.jobs import CampaignBudget, RunJob, WorkerSettings
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.cli.running.run import TerminalWatcher
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Code, Ok
from hearsay.histories.cluster.event import (
    AssertionFailed,
    Completed,
    FaultBegan,
    Interference,
    InterferenceKind,
    Invoked,
    LagChecked,
    LogAlarm,
    NodeDied,
    Note,
)
from hearsay.histories.cluster.observation import Down, Leading, LogSize, ProxyPort, Up
from hearsay.histories.cluster.resources import Resource
from hearsay.histories.journal.journal import read_observations
from hearsay.nemesis.disks.disks import Disks
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.nemesis.schedules.trigger import (
    BecomesLeader,
    ChangesFile,
    LogsLine,
    Restarts,
    Trigger,
)
from hearsay.nemesis.supervisor.supervisor import Supervisors
from hearsay.store.incomplete import EarlyEnd
from hearsay.store.run_warnings import WarningKind
from hearsay.store.store import CAMPAIGNS, RunStore
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.programs.processes.errors import NotReady
from hearsay.worlds.live.executor import EARLY_CRASHES_MAX
from hearsay.worlds.live.run_loop import paused_ns, run_in_loop
from hearsay.worlds.live.world import LIVE, LiveWorld
from hearsay.worlds.make_run import make_run
from hearsay.worlds.run_result import RunResult
from tests.hearsay.worlds.live.test_assertions import violation
from tests.hearsay.worlds.live.virtual_cluster import (
    FakeProcess,
    Store,
    VirtualCluster,
    events_of,
    kill,
)


class Led(Store, Replicated):
    """n1 leads while it runs, and otherwise n2."""

    def leader(self, nodes: Sequence[Node]) -> Node:
        return nodes[1] if self.cluster.processes["n1"].running else nodes[2]


def cause_of(run: RunResult) -> Cause | None:
    return run.overall.cause if isinstance(run.overall, Inconclusive) else None


def notes_on(run: RunResult, topic: str) -> list[Note]:
    return [note for note in events_of(run, Note) if note.topic == topic]


def violate_assertion(cluster: VirtualCluster) -> None:
    (cluster.processes["n1"].log.parents[1] / "n1.1.assertions").write_text(violation("rule"))


def test_a_correct_store_is_valid_and_its_run_is_recorded(virtual: VirtualCluster) -> None:
    watcher = MagicMock()
    virtual.at(0.1, lambda: virtual.processes["n0"].write("hello"))
    run = make_run(virtual.store, LIVE, virtual.spec(Led, kill("n1", 300, 400), rate=70), watcher)
    assert (run.exit_code, run.warnings) == (0, ())
    assert not events_of(run, Interference)
    assert [(event.caught_up, event.leader) for event in events_of(run, LagChecked)] == [
        (True, "n1")
    ]
    assert not any(process.running for process in virtual.processes.values())

    display = watcher.running.return_value.__enter__.return_value
    assert [call.args[0] for call in display.on_event.call_args_list] == list(run.events[1:-1])
    assert events_of(run, Note)[-1].used == {Resource.FILES: False, Resource.PEER_LINKS: False}
    phases = [call.args[0] for call in display.enter_phase.call_args_list]
    assert phases == sorted(phases, key=list(Phase).index)
    assert {Phase.MAIN, Phase.FINAL} < set(phases)

    assert run.directory is not None
    seen = read_observations(run.directory.observations)
    assert [type(event) for event in seen if event.node == "n1" and type(event) in (Up, Down)] == [
        Up,
        Down,
    ] * 2
    assert [event.node for event in seen if type(event) is Leading] == ["n1", "n2", "n1"]
    assert [(event.node, event.size) for event in seen if type(event) is LogSize] == [
        ("n0", len("hello\n"))
    ]
    assert {event.node for event in seen if type(event) is ProxyPort} == {"n0", "n1", "n2"}


@pytest.mark.parametrize(
    ("clients", "routes"),
    [
        ("pinned", ["n0 n0 n0", "n1 n1 n1", "n2 n2 n2"]),
        ("roaming", ["n0 n1 n2", "n1 n2 n0", "n2 n0 n1"]),
        ("leader", ["n1 n1 n1"] * 3),
    ],
)
def test_calls_go_where_the_option_clients_says(
    virtual: VirtualCluster, clients: str, routes: list[str]
) -> None:
    run = virtual.run(Led, options={"clients": clients})
    ended = events_of(run, Completed)
    nodes = [[event.node for event in ended if event.process == process] for process in range(3)]
    assert [" ".join(node[:3]) for node in nodes] == routes


def test_roaming_clients_make_their_final_reads_at_their_own_nodes(virtual: VirtualCluster) -> None:
    history = virtual.run(Store, options={"clients": "roaming"}).history
    since, until = history.last_reads_from, history.last_reads_until
    final = [op for op in history.ops if since <= op.invoked < until]
    assert {(op.process % 3, op.node) for op in final} == {(0, "n0"), (1, "n1"), (2, "n2")}


@pytest.mark.parametrize("declared", [None, 2])
def test_a_node_may_stop_serving_only_if_that_is_declared(
    virtual: VirtualCluster, declared: int | None
) -> None:
    class Refusing(Store):
        serving_nodes_min = declared

        async def answer(self, node: str, call: Call) -> Outcome:
            is_refused = node == "n2" and virtual.now_ns > began_ns + 500 * MS
            return Failed("no") if is_refused else await super().answer(node, call)

    began_ns = virtual.now_ns
    run = virtual.run(Refusing, kill("n2", 400, 100), options={"clients": "roaming"})
    assert run.signatures == (() if declared else ("liveness: never recovers: some nodes",))


@pytest.mark.parametrize(("at_ms", "is_early"), [(20, True), (600, False)])
def test_a_first_fault_before_most_nodes_have_served_gets_a_warning(
    virtual: VirtualCluster, at_ms: int, *, is_early: bool
) -> None:
    kinds = {warning.kind for warning in virtual.run(Store, kill("n0", at_ms, 100)).typed_warnings}
    assert (WarningKind.EARLY_FAULT in kinds) == is_early


def test_disks_learn_of_acknowledged_changes_but_not_of_reads(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    acks: list[str] = []
    monkeypatch.setattr(Disks, "record_ack", lambda _, node, __: acks.append(node))
    run = virtual.run(Store)
    answers = [event for event in events_of(run, Completed) if event.outcome == Ok()]
    assert sorted(acks) == sorted(answer.node for answer in answers) != []


@pytest.mark.parametrize(
    ("trouble", "kind"),
    [
        (lambda cluster: cluster.crash("n1"), NodeDied),
        (lambda cluster: cluster.processes["n1"].write("PANIC: bad page"), LogAlarm),
        (violate_assertion, AssertionFailed),
    ],
    ids=["death", "alarm", "assertion"],
)
@pytest.mark.parametrize("troubled", ["n0", "n1"])
def test_the_trouble_of_a_node_is_explained_only_by_a_side_effect_on_that_node(
    virtual: VirtualCluster,
    monkeypatch: pytest.MonkeyPatch,
    trouble: Callable[[VirtualCluster], None],
    kind: type[NodeDied],
    troubled: str,
) -> None:
    monkeypatch.setattr(Supervisors, "possible_cause", lambda _, node: "ours" * (node == troubled))
    virtual.at(0.2, partial(trouble, virtual))
    run = virtual.run(Store)
    assert [event.node for event in events_of(run, kind) if event.time < SECOND] == ["n1"]
    expected = (3, Cause.SIDE_EFFECT) if troubled == "n1" else (1, None)
    assert (run.exit_code, cause_of(run)) == expected


@pytest.mark.parametrize(
    ("owner", "method", "explained"),
    [
        (Disks, "possible_cause", 1),
        (Nodes, "describe_unclean_upgrade", 2),
        (Nodes, "describe_write_to_image", 2),
    ],
)
def test_a_disk_error_explains_a_death_but_no_assertion(
    virtual: VirtualCluster,
    monkeypatch: pytest.MonkeyPatch,
    owner: type,
    method: str,
    explained: int,
) -> None:
    monkeypatch.setattr(owner, method, lambda *_: "ours")
    virtual.at(0.1, partial(violate_assertion, virtual))
    virtual.at(0.6, partial(virtual.crash, "n0"))
    found = events_of(virtual.run(Store), Interference)
    assert [event.node for event in found] == ["n1", "n0"][-explained:]


FULL_DISK = os.statvfs_result((4096, 4096, 100, 0, 0, 100, 50, 50, 0, 255))


@pytest.mark.parametrize("is_full", [False, True])
def test_a_full_disk_is_no_error_in_the_users_code(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, *, is_full: bool
) -> None:
    class Unwritten(Store):
        def command(self, node: Node) -> list[str]:
            if is_full:
                monkeypatch.setattr(os, "statvfs", lambda _: FULL_DISK)
            raise KeyError(node.name)

    with pytest.raises(EnvironmentFailure if is_full else UserCodeFailed):
        virtual.run(Unwritten)


@pytest.mark.parametrize("dies", [False, True])
def test_a_full_disk_is_never_the_systems_verdict(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, *, dies: bool
) -> None:
    class Forgetful(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            self.data.clear()
            return await super().answer(node, call)

    virtual.at(0.1, partial(monkeypatch.setattr, os, "statvfs", lambda _: FULL_DISK))
    if dies:
        virtual.at(0.2, partial(virtual.crash, "n0"))
    run = virtual.run(Forgetful)
    assert [event.kind for event in events_of(run, Interference)] == [InterferenceKind.FULL_DISK]
    assert (run.exit_code, cause_of(run)) == (4, Cause.FULL_DISK)
    assert "choose another --store" in run.message


@pytest.mark.parametrize("is_starved", [False, True])
def test_a_starved_run_does_not_blame_the_client(
    virtual: VirtualCluster, *, is_starved: bool
) -> None:
    class Slow(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            await pause(delays_s.pop() if delays_s else 0)
            return await super().answer(node, call)

    delays_s = [1] * 9
    virtual.wanted_and_got_cores = (2 * is_starved, 0)
    text = " ".join(virtual.run(Slow, time=3).warnings)
    assert ("--jobs" in text, "check your client" in text) == (is_starved, not is_starved)


@pytest.mark.parametrize(("cores", "exit_code"), [((0, 0), 1), ((1, 0.9), 1), ((1, 0.4), 3)])
@pytest.mark.parametrize("trouble", ["calls hang", "never settles"])
def test_nodes_that_lack_cpu_are_not_blamed_for_being_slow(
    virtual: VirtualCluster, trouble: str, cores: tuple[int, float], exit_code: int
) -> None:
    troubles: set[str] = set()

    class Slow(Store):
        recovery_timeout_s = 12.0

        async def answer(self, node: str, call: Call) -> Outcome:
            if "calls hang" in troubles:
                await asyncio.Event().wait()
            return await super().answer(node, call)

        def unsettled(self, nodes: Sequence[Node]) -> str | None:
            del nodes
            return "no node leads" if "never settles" in troubles else None

    virtual.wanted_and_got_cores = cores
    virtual.at(0.9, lambda: troubles.add(trouble))
    run = virtual.run(Slow, rate=70)
    assert run.exit_code == exit_code
    assert ("starved of CPU" in run.message) == (exit_code == 3)


@pytest.mark.parametrize(("got_cores", "is_blamed"), [(1.0, True), (0.1, False)])
@pytest.mark.parametrize("timeout_s", [7.0, 9.0, 10.5, 12.0, 15.5])
def test_a_starved_node_is_not_blamed_for_a_late_start(
    virtual: VirtualCluster,
    monkeypatch: pytest.MonkeyPatch,
    timeout_s: float,
    got_cores: float,
    *,
    is_blamed: bool,
) -> None:
    async def start_in_vain(process: FakeProcess, *_: str, **__: object) -> None:
        process.running = True
        process.on_start()
        await pause(timeout_s)
        await process.kill()
        raise NotReady(f"{process.name} was not ready in time")

    def slow_down() -> None:
        virtual.wanted_and_got_cores = (1, got_cores)
        monkeypatch.setattr(FakeProcess, "start", start_in_vain)

    virtual.at(0, slow_down)
    virtual.at(0.9, partial(virtual.crash, "n0"))
    run = virtual.run(Store, nodes=1, rate=70)
    late = [anomaly for anomaly in run.anomalies if "not ready in time" in anomaly.explanation]
    assert bool(late) == is_blamed


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize(
    ("says_so", "start_max_s", "exit_code"), [(True, 30, 0), (False, 30, 1), (True, 5, 1)]
)
def test_a_restarted_node_is_starting_until_it_is_ready_or_its_time_is_up(
    virtual: VirtualCluster, nodes: int, start_max_s: int, exit_code: int, *, says_so: bool
) -> None:
    warm_at_ns = [0]

    class WarmsUp(Store):
        start_timeout_s, stall_max_s = start_max_s, 2.0

        async def ready(self, node: Node) -> bool:
            del node
            return virtual.now_ns >= warm_at_ns[0] or not says_so

        async def answer(self, node: str, call: Call) -> Outcome:
            is_warm = virtual.now_ns >= warm_at_ns[0]
            return await super().answer(node, call) if is_warm else Failed("warming up")

    virtual.at(2.1, lambda: warm_at_ns.insert(0, virtual.now_ns + 13 * SECOND))
    kill = TimedFault(at_ns=Nanos(2 * SECOND), duration_ns=Nanos(SECOND), fault=Kill(All()))
    run = virtual.run(WarmsUp, kill, nodes=nodes, time=25, rate=10)
    assert run.exit_code == exit_code, run.message


@pytest.mark.parametrize("exempt", ["inner.example", "*"])
def test_loopback_traffic_never_goes_to_a_web_proxy(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, exempt: str
) -> None:
    variables = {"HTTP_PROXY": "http://proxy.example", "NO_PROXY": exempt}
    others = {
        name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")
    }
    monkeypatch.setattr(os, "environ", others | variables)
    hosts = ("127.0.0.1:80", "localhost", "inner.example", "outer.example")
    bypasses: list[bool] = []
    virtual.at(0, lambda: bypasses.extend(map(proxy_bypass, hosts)))
    virtual.run(Store)
    assert bypasses == [True, True, True, exempt == "*"]
    assert "127.0.0.1" in os.environ["no_grpc_proxy"].split(",")  # noqa: SIM112  gRPC's name.


def test_a_nodes_directory_has_room_for_a_unix_socket(
    virtual: VirtualCluster, tmp_path: Path
) -> None:
    class Listening(Store):
        def command(self, node: Node) -> list[str]:
            (path := node.directory / ("s" * 50)).unlink(missing_ok=True)
            with socket.socket(socket.AF_UNIX) as listener:
                listener.bind(str(path))
            return super().command(node)

    virtual.at(0.2, partial(virtual.crash, "n0"))  # A failed run keeps the nodes' files.
    run = make_run(RunStore(tmp_path / ("deep" * 30)), LIVE, virtual.spec(Listening))
    assert run.directory is not None
    assert (run.directory.nodes / "n0" / ("s" * 50)).is_socket()
    assert not virtual.system.nodes.all[0].directory.parents[1].exists()


def test_an_overload_is_journaled_once_a_second_and_covers_the_failed_calls(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Supervisors, "describe_overload", lambda _: "too slow")
    run = virtual.run(Store, kill("n0", 200, 1500), time=2)
    found = events_of(run, Interference)
    failed = [
        event.time for event in events_of(run, Completed) if not isinstance(event.outcome, Ok)
    ]
    assert [event.kind for event in found] == [InterferenceKind.OVERLOAD] * 2
    assert found[0].since < failed[0] < found[0].until <= found[1].time
    assert failed[-1] < found[1].until


def test_a_pause_of_hearsay_is_journaled_and_lets_no_call_time_out(virtual: VirtualCluster) -> None:
    class Freezing(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            virtual.now_ns += pauses.pop() if pauses else 0
            return await super().answer(node, call)

    pauses = [30 * SECOND]
    run = virtual.run(Freezing)
    (found,) = events_of(run, Interference)
    assert (found.kind, round((found.time - found.since) / SECOND)) == (InterferenceKind.PAUSE, 30)
    assert {type(event.outcome) for event in events_of(run, Completed)} == {Ok}
    assert not run.anomalies


def test_a_loop_that_only_waits_has_not_paused(virtual: VirtualCluster) -> None:
    async def wait() -> int:
        await pause(30)
        return paused_ns()

    began_ns = virtual.now_ns
    assert run_in_loop(wait()) == 0
    assert round((virtual.now_ns - began_ns) / SECOND) == 30


class Crashing(Store):
    async def answer(self, node: str, call: Call) -> Outcome:
        if node == "n2":
            raise KeyError(node)
        return await super().answer(node, call)


def test_a_client_that_keeps_crashing_is_the_users_error(virtual: VirtualCluster) -> None:
    run = virtual.run(Crashing)
    crashed = [event.op for event in events_of(run, Completed) if event.node == "n2"]
    assert [event.op for event in events_of(run, Interference)] == crashed
    assert (run.exit_code, cause_of(run)) == (2, Cause.USER_ERROR)


def test_a_client_is_not_blamed_for_crashing_after_its_node_has_died(
    virtual: VirtualCluster,
) -> None:
    class Fragile(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            if not virtual.processes["n2"].running:
                raise KeyError(node)
            return await super().answer(node, call)

    virtual.at(0.3, lambda: virtual.crash("n2"))
    run = virtual.run(Fragile, time=3)
    assert len(events_of(run, Interference)) > EARLY_CRASHES_MAX
    assert (run.exit_code, notes_on(run, "user-error")) == (1, [])


def test_a_death_in_the_first_call_counts_although_every_call_crashes(
    virtual: VirtualCluster,
) -> None:
    class Doomed(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            if virtual.processes[node].running:
                virtual.crash(node)
            raise KeyError(call)

    assert virtual.run(Doomed).exit_code == 1


class AnsweringText(Store):
    async def answer(self, node: str, call: Call) -> Outcome:
        outcome = await super().answer(node, call)
        is_value = isinstance(outcome, Ok) and outcome.values and outcome.values[0] is not None
        return Ok("1") if is_value else outcome


@pytest.mark.parametrize(("kind", "error"), [(Crashing, "KeyError"), (AnsweringText, "TypeError")])
def test_an_error_in_the_users_code_is_the_headline_and_is_shown_once(
    virtual: VirtualCluster, kind: type[Store], error: str
) -> None:
    console = Console(record=True, width=1000)
    run = make_run(virtual.store, LIVE, virtual.spec(kind), TerminalWatcher(console, quiet=True))
    assert run.exit_code == 2
    for text in (console.export_text(), str(run)):
        assert text.startswith("Error in your code: ")
        assert error in text.splitlines()[0]
        assert text.count(error) == 1


@pytest.mark.parametrize("kind", [Store, Crashing])
def test_a_campaign_takes_a_crashing_client_for_bad_input(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, kind: type[Store]
) -> None:
    (campaign := virtual.store.root / CAMPAIGNS / "c").mkdir(parents=True)
    (campaign / "campaign.json").touch()
    monkeypatch.setattr(Task, "plan", lambda _: virtual.spec(kind, rate=70))
    settings = WorkerSettings(
        store=str(virtual.store.root), campaign="c", keep="failures", budget=CampaignBudget()
    )
    task = Task.of(1, {}, live=True)
    result = job_runner.run_job(settings, RunJob(task=task))
    assert isinstance(result, TaskResult)
    assert result.is_bad_input == ("client crashed in" in result.sentence) == (kind is Crashing)
    assert bool(list(virtual.store.runs())) == (kind is Crashing), "only a valid run is deleted"


@pytest.mark.parametrize("is_program", [False, True])
def test_clients_that_hang_in_connect_get_one_warning_and_programs_are_tolerated(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, *, is_program: bool
) -> None:
    class Hanging(Store):
        async def connect(self, node: Node) -> Any:
            await pause(60 if node.process and node.process >= 3 else 0)
            return await super().connect(node)

    monkeypatch.setattr(GuardedSystem, "has_client_programs", is_program)
    run = virtual.run(Hanging, options={"reconnect_ops": 2}, timeout="100ms")
    hung = {
        event.op: event.outcome
        for event in events_of(run, Completed)
        if not isinstance(event.outcome, Ok)
    }
    assert {(type(outcome), outcome.code) for outcome in hung.values()} == {
        (Failed, Code.CLIENT_STARTING if is_program else Code.TIMED_OUT)
    }
    assert [event.op for event in events_of(run, Interference)] == (
        list(hung) if is_program else []
    )
    (note,) = notes_on(run, "clients")
    assert note.time == [event.time for event in events_of(run, Completed) if event.op in hung][2]


@pytest.mark.parametrize(
    ("when", "at_ms"),
    [
        (LogsLine(pattern="snapshot"), 600),
        (ChangesFile(glob="epoch"), 700),
        (BecomesLeader(), 200),
        (Restarts(), 400),
    ],
    ids=["log", "file", "leader", "restart"],
)
def test_a_fault_begins_at_its_event(virtual: VirtualCluster, when: Trigger, at_ms: int) -> None:
    class Logging(Led):
        def setup(self, nodes: Sequence[Node]) -> None:
            virtual.processes[nodes[2].name].write("a snapshot before the run is no event")

    def write_epoch(node: str) -> None:
        (virtual.processes[node].log.parent / "epoch").touch()

    virtual.at(0.3, partial(write_epoch, "n1"))  # It is down, so this is not its own change.
    virtual.at(0.6, lambda: virtual.processes["n2"].write("took a snapshot"))
    virtual.at(0.7, partial(write_epoch, "n2"))
    run = virtual.run(Logging, kill("n0", 0, 100, when), kill("n1", 200, 200), nodes=5)
    began = next(event for event in events_of(run, FaultBegan) if event.nodes == ("n0",))
    assert 0 <= began.time - notes_on(run, "main-phase")[0].time - at_ms * MS < 25 * MS


def test_a_leader_that_restarts_and_leads_again_is_a_new_leader(virtual: VirtualCluster) -> None:
    class Reelected(Store, Replicated):
        def leader(self, nodes: Sequence[Node]) -> Node | None:
            return nodes[1] if virtual.processes["n1"].running else None

    run = virtual.run(Reelected, kill("n0", 0, 100, BecomesLeader()), kill("n1", 200, 200))
    assert [event.nodes for event in events_of(run, FaultBegan)] == [("n1",), ("n0",)]


def test_the_journal_says_which_nodes_are_still_starting(virtual: VirtualCluster) -> None:
    virtual.at(0.1, lambda: setattr(virtual.processes["n0"], "start_s", 0.5))
    run = virtual.run(Store, kill("n1", 0, 100, Restarts()), kill("n0", 100, 100), nodes=5)
    assert [event.nodes for event in notes_on(run, "starting")] == [("n0",), ()]
    assert events_of(run, FaultBegan)[1].time < 300 * MS, "a trigger does not wait for a start"


def test_a_signal_ends_the_calls_and_heals(virtual: VirtualCluster) -> None:
    virtual.at(0.5, lambda: virtual.live.interrupt_by_signal())  # noqa: PLW0108  No ``live`` yet.
    run = make_run(virtual.store, LIVE, virtual.spec(Store, kill("n0", 100, 800)), MagicMock())
    assert run.incomplete is not None
    assert (run.incomplete.kind, run.exit_code) == (EarlyEnd.INTERRUPTED, 3)
    assert max(event.time for event in events_of(run, Invoked)) < 520 * MS
    assert virtual.system.nodes["n0"].starts == 2


def test_the_first_violation_can_stop_the_run(virtual: VirtualCluster) -> None:
    class Lying(Store):
        async def answer(self, node: str, call: Call) -> Outcome:
            outcome = await super().answer(node, call)
            return Ok(-1) if isinstance(call, Read) and self.data.get(call.key) else outcome

    run = make_run(virtual.store, LiveWorld(stop_on_violation=True), virtual.spec(Lying))
    assert run.incomplete is not None
    assert (run.incomplete.kind, run.exit_code) == (EarlyEnd.ABORTED, 1)
    lie = next(event for event in events_of(run, Completed) if event.outcome == Ok(-1))
    assert events_of(run, Invoked)[-1].time < lie.time + 100 * MS


@pytest.mark.parametrize(("answers", "is_checked"), [(0, False), (5, True)])
def test_a_bug_in_the_client_ends_the_run_and_earlier_answers_are_checked(
    virtual: VirtualCluster, answers: int, *, is_checked: bool
) -> None:
    class Buggy(Store):
        async def answer(self, node: str, call: Call) -> Any:
            return await super().answer(node, call) if next(good, False) else "no outcome"

    good, began_ns = iter([True] * answers), virtual.now_ns
    with pytest.raises(UserCodeFailed, match="no outcome") as failed:
        virtual.run(Buggy)
    assert ("the run is stored in" in str(failed.value)) == is_checked
    assert virtual.now_ns < began_ns + SECOND


@pytest.mark.parametrize("side_effect", ["", "ours"])
def test_a_start_that_fails_is_an_error_unless_hearsay_may_have_caused_it(
    virtual: VirtualCluster, monkeypatch: pytest.MonkeyPatch, side_effect: str
) -> None:
    class Unready(Store):
        def ready(self, _: Node) -> bool:
            return False

    monkeypatch.setattr(Supervisors, "possible_cause", lambda *_: side_effect)
    if side_effect:
        assert "ours" in str(virtual.run(Unready).incomplete)
    else:
        with pytest.raises(EnvironmentFailure, match="was not ready within 1 s"):
            virtual.run(Unready)
    assert not any(process.running for process in virtual.processes.values())


def test_a_system_that_never_settles_is_not_tested(virtual: VirtualCluster) -> None:
    class Leaderless(Store, Replicated):
        def status(self, node: Node) -> Status:
            return Status(role="follower" if node.name == "n0" else "candidate")

        def unsettled(self, nodes: Sequence[Node]) -> str:
            return f"{len(nodes)} nodes vote"

    with pytest.raises(EnvironmentFailure, match=r"within 1 s.*3 nodes vote.*candidate, follower"):
        virtual.run(Leaderless)


@pytest.mark.parametrize("is_started", [False, True])
def test_an_assertion_counts_even_before_and_after_the_calls(
    virtual: VirtualCluster, *, is_started: bool
) -> None:
    class Asserting(Store):
        def unsettled(self, nodes: Sequence[Node]) -> str | None:
            return None if is_started else f"{nodes[1].name} is stuck"

        def teardown(self, _: Sequence[Node]) -> None:
            violate_assertion(virtual)

    run = virtual.run(Asserting)
    assert [event.node for event in events_of(run, AssertionFailed)] == ["n1"]
    assert (run.exit_code, run.incomplete is None) == (1, is_started)


def test_a_leader_that_is_never_named_gets_a_warning(virtual: VirtualCluster) -> None:
    class Unled(Store, Replicated):
        def leader(self, _: Sequence[Node]) -> None: ...

    assert [event.text for event in notes_on(virtual.run(Unled), "leader")] == [
        "leader() never named a node"
    ]


def test_futures_agree_until_they_are_reseeded(virtual: VirtualCluster) -> None:
    def calls(seed: int) -> list[tuple[bool, Call]]:
        virtual.at(0.5, lambda: virtual.live.reseed(seed, new_faults=False))
        run = virtual.run(Store, kill("n0", 700, 100))
        assert not events_of(run, FaultBegan)
        return [(event.time > 500 * MS, event.call) for event in events_of(run, Invoked)]

    first, second = calls(1), calls(2)
    assert first != second
    assert (
        [entry for entry in first if not entry[0]]
        == [entry for entry in second if not entry[0]]
        != []
    )
