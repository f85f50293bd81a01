"""Make whole live runs in virtual time, with nodes that are objects and not processes.

Everything else is real, from the options to the verdict. The user's code runs in the run's own
event loop, so a run takes the same course however busy the machine is.
"""

from __future__ import annotations

import asyncio
import itertools
import selectors
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from hearsay import Call, Clients, Defaults, Logs, Node, Outcome, System, Write, in_steps
from hearsay.api.run import live_options_of, user_objects
from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.base.wall_clock import pause
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import Named
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.nemesis.schedules.trigger import Trigger
from hearsay.store.store import RunStore
from hearsay.system_under_test.nodes.nodes import Nodes
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.tree import CpuUse
from hearsay.worlds.live.executor import LiveRun
from hearsay.worlds.live.plan import LivePlan, live_options, resolve
from hearsay.worlds.live.run import run_live
from hearsay.worlds.live.system import LiveSystem
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.make_run import make_run
from hearsay.worlds.run_result import RunResult, analyze_run


@dataclass
class FakeProcess:
    """Stands in for the ``ChildProcess`` of a node."""

    name: str
    log: Path
    on_death: Callable[[UnexpectedExit], None]
    on_start: Callable[[], None]
    running: bool = False
    is_broken: bool = False
    start_s: float = 0.01

    async def start(self, *_: str, **__: object) -> None:
        if self.is_broken:
            raise ProcessFailed(f"{self.name} ended with exit code 1")
        self.running = True
        self.on_start()
        await pause(self.start_s)

    async def kill(self) -> None:
        self.running = False

    async def wait(self) -> None: ...

    pid = 2**22 + 1
    """Linux gives no process an ID this large."""

    def write(self, line: str) -> None:
        with self.log.open("a") as file:
            file.write(f"{line}\n")


class VirtualCluster:
    """The clock and the nodes of one test; ``live`` and ``system`` exist once a run has begun."""

    live: LiveRun
    system: LiveSystem

    def __init__(self, store: Path, patch: pytest.MonkeyPatch) -> None:
        self.store = RunStore(store)
        self.now_ns = 1000 * SECOND
        self.processes: dict[str, FakeProcess] = {}
        self._actions: list[tuple[float, Callable[[], object]]] = []
        self.wanted_and_got_cores = (0, 0.0)
        """The CPU of each node; tests may change it at any time."""
        self._used_s, self._sampled_ns = 0.0, self.now_ns
        cluster = self

        class SkippingSelector(selectors.DefaultSelector):
            def select(self, timeout: float | None = None) -> Any:
                if not (ready := super().select(0)):
                    cluster.now_ns += 1000 + round((timeout or 0) * SECOND)
                return ready

        async def not_listening_reason(nodes: Nodes, node: str) -> str | None:
            return None if nodes.is_running(node) else "nothing listens"

        def new_process(
            name: str, _: str, __: object, log: Path, on_death: Any, **hooks: Any
        ) -> FakeProcess:
            self.processes[name] = FakeProcess(name, log, on_death, hooks["on_start"])
            return self.processes[name]

        clock = SimpleNamespace(monotonic_ns=lambda: self.now_ns, process_time=time.process_time)
        patch.setattr("hearsay.base.wall_clock.time", clock)
        patch.setattr("selectors.DefaultSelector", SkippingSelector)
        patch.setattr("hearsay.system_under_test.nodes.nodes.ChildProcess", new_process)
        patch.setattr(Nodes, "_not_listening_reason", not_listening_reason)
        patch.setattr("hearsay.system_under_test.nodes.user_code.guarded.UserLoop", _NoUserLoop)
        patch.setattr("hearsay.nemesis.links.links.Links.detect_bypasses", _do_nothing)
        patch.setattr("hearsay.nemesis.disks.disks.Disks.detect_bypasses", _do_nothing)
        patch.setattr(
            "hearsay.worlds.live.world.run_live", partial(run_live, on_begin=self._on_begin)
        )
        # A real port may get the retries of another test's client, whose server had it before.
        ports = itertools.count(1)
        for module in ("proxy_layer", "tcp"):
            listener = f"hearsay.nemesis.links.proxy.{module}.Listener"
            patch.setattr(listener, lambda *_: _NoListener(("127.0.0.1", next(ports))))
        patch.setattr("hearsay.worlds.live.system.cpu_uses", self._cpu_uses)
        patch.setattr("hearsay.worlds.live.system.own_cpu_use", lambda: CpuUse(0, 0))
        # These only save time: fewer polls, no provenance, and no report.
        patch.setattr("hearsay.worlds.live.monitors.observer.POLL_INTERVAL_S", 0.1)
        patch.setattr("hearsay.store.provenance.git_commit", lambda: None)
        patch.setattr("hearsay.store.provenance._PACKAGES", ())
        patch.setattr("hearsay.worlds.make_run.analyze_run", partial(analyze_run, save=False))

    def _cpu_uses(self, nodes: Iterable[str]) -> dict[str, CpuUse]:
        wanted, got = self.wanted_and_got_cores
        self._used_s += got * (self.now_ns - self._sampled_ns) / SECOND
        self._sampled_ns = self.now_ns
        return dict.fromkeys(nodes, CpuUse(wanted, self._used_s))

    def at(self, seconds: float, *actions: Callable[[], object]) -> None:
        """Call ``actions`` this long after the main phase of the next run has begun."""
        self._actions += [(seconds, action) for action in actions]

    def crash(self, *nodes: str, for_good: bool = False) -> None:
        """Let ``nodes`` exit by themselves; ``for_good`` makes their later starts fail."""
        for process in (self.processes[node] for node in nodes):
            process.running, process.is_broken = False, for_good
            process.on_death(UnexpectedExit(process.name, 1, ("out of luck",)))

    def spec(self, kind: type[Store], *faults: TimedFault, **options: Any) -> LivePlan:
        """Return a run of one second with ``faults``; ``options`` are those of ``hearsay.run``.

        It has too few calls to be valid, which saves time, unless you raise its ``rate`` to 70.
        """
        options = {"time": 1, "rate": 25, "concurrency": 3, "seed": 1, **options}
        options["options"] = {"keys_active": 1, **options.get("options", {})}
        objects = user_objects(system := kind(self), None)
        schedule = Schedule(steps=(*faults, heal_at(options["time"] * SECOND)))
        given = live_options_of(system, options, objects)
        return resolve(live_options(given.pop("seed"), given), schedule, objects)

    def run(self, kind: type[Store], *faults: TimedFault, **options: Any) -> RunResult:
        return make_run(self.store, LIVE, self.spec(kind, *faults, **options))

    def _on_begin(self, live: LiveRun, system: LiveSystem) -> None:
        self.live, self.system = live, system
        for seconds, action in self._actions:
            asyncio.get_running_loop().call_later(seconds, action)
        self._actions = []


class Store(System):
    """A correct store whose nodes share one dictionary."""

    clients = Clients(never_blocks=True)
    logs = Logs(alarms=("PANIC",))
    defaults = Defaults(workload="register", nodes=3, faults=(), timeout_ms=500)
    start_timeout_s = recovery_timeout_s = 1.0

    def __init__(self, cluster: VirtualCluster) -> None:
        self.cluster = cluster
        self.data: dict[object, object] = {}

    def command(self, node: Node) -> list[str]:
        return ["store", node.name]

    async def connect(self, node: Node) -> Any:
        return SimpleNamespace(call=partial(self.answer, node.name), close=_do_nothing)

    async def answer(self, node: str, call: Call) -> Outcome:
        await pause(0.001)
        if not self.cluster.processes[node].running:
            raise ConnectionResetError
        return in_steps(call, self._take_step)

    def _take_step(self, step: Any) -> object:
        if isinstance(step, Write):
            self.data[step.key] = step.value
        return self.data.get(step.key)


@dataclass(frozen=True, slots=True)
class _NoListener:
    """Stands in for the port of a proxy, so that nothing outside the test can reach the run."""

    address: tuple[str, int]

    def accept(self) -> None: ...

    def close(self) -> None: ...


class _NoUserLoop:
    """Stands in for the thread of the user's code, which a system that never blocks leaves idle."""

    async def wait_until_blocked(self) -> None:
        await asyncio.Event().wait()

    async def close(self) -> None: ...


async def _do_nothing(*_: object) -> None: ...


def events_of[E](run: RunResult, kind: type[E]) -> list[E]:
    return [event for event in run.events if isinstance(event, kind)]


def kill(node: str, at_ms: int, lasts_ms: int, when: Trigger | None = None) -> TimedFault:
    at_ns, duration_ns = Nanos(at_ms * MS), Nanos(lasts_ms * MS)
    fault = Kill(Named((NodeId(node),)))
    return TimedFault(at_ns=at_ns, duration_ns=duration_ns, fault=fault, when=when)
