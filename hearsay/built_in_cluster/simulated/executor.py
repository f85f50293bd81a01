"""Carry out what the driver decides, in virtual time, on a simulated cluster."""

from __future__ import annotations

import asyncio
import random
from collections import deque
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import Any, Final, TypeAlias, assert_never

import msgspec

from hearsay.base.errors import BadInput
from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.units import Nanos
from hearsay.built_in_cluster.adapter.session_client import SessionClient
from hearsay.built_in_cluster.adapter.settling import (
    describe_settled,
    disconnected_reason,
    pending_waits,
    unsettled_reason,
)
from hearsay.driver.driver import Driver
from hearsay.driver.effects import (
    AwaitCatchUp,
    CloseClient,
    Dispatch,
    Effect,
    ExpediteUndo,
    Finished,
    HealCluster,
    Inject,
    OpenClient,
    ProbeConnectivity,
    Undo,
    WaitUntil,
    WriteEvent,
)
from hearsay.driver.faults.nemesis_runner import NemesisRunner
from hearsay.histories.calls.call import Call, Indeterminate
from hearsay.histories.cluster.event import Completed, Event, JournalHeader
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.op import ProcessId
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.nemesis.schedules.trigger import (
    BecomesLeader,
    ChangesFile,
    LeaderTracker,
    LogsLine,
    Restarts,
    Trigger,
    TriggerEvent,
)
from hearsay.system_under_test.gossip_raft.core.client_session import (
    ClientPolicy,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.core.types import ClientId
from hearsay.system_under_test.gossip_raft.simulation.cluster import SimulatedCluster
from hearsay.system_under_test.gossip_raft.simulation.scheduler import StopFlag, Timer
from hearsay.workloads.base import Workload

NemesisStep: TypeAlias = Inject | Undo | HealCluster | ProbeConnectivity | AwaitCatchUp

SETTLE_POLL_INTERVAL: Final = Nanos(100_000_000)
"""The interval, in nanoseconds, at which to check whether the cluster has settled."""
LEADER_POLL_INTERVAL: Final = Nanos(5_000_000)
"""The interval, in nanoseconds, at which to look who leads, if a fault waits for a new leader."""


class SimulatedExecutor:
    """Executes one simulated run: it performs the driver's effects on a simulated cluster.

    When ``run`` returns, ``events`` is the journal.
    """

    def __init__(
        self,
        *,
        driver: Driver,
        cluster: SimulatedCluster,
        workload: Workload,
        header: JournalHeader,
        schedule: Schedule,
        rng: random.Random,
        timeouts: SessionTimeouts,
        policy: ClientPolicy,
        reads: Sequence[Consistency],
    ) -> None:
        self.events: Final[list[Event]] = [header]
        self._driver = driver
        self._cluster = cluster
        self._scheduler = cluster.scheduler
        self._workload = workload
        self._timeouts = timeouts
        self._policy = policy
        self._reads = reads
        self._clients: dict[ProcessId, SessionClient] = {}
        self._calls: dict[ProcessId, asyncio.Task[None]] = {}
        self._answering_nodes: dict[ProcessId, str] = {}
        self._nemesis = NemesisRunner(
            spawn=spawn,
            driver=driver,
            controls=Controls.of(cluster),
            schedule=schedule,
            rng=rng,
            now=lambda: self._now,
            apply_effects=self._execute_and_poll,
        )
        self._steps: deque[NemesisStep] = deque()
        self._trigger_types = {type(step.when) for step in schedule.steps}
        self._leader_tracker = LeaderTracker()
        self._stepping = False
        self._finished = StopFlag()
        self._poll_timer = Timer(self._scheduler, self._on_poll_timer)

    def run(self) -> None:
        self._cluster.on_death = self._on_node_death
        self._execute(self._driver.start(self._now))
        self._poll_driver()
        if BecomesLeader in self._trigger_types:
            self._poll_leader(None)
        for node, machine in self._cluster.machines.items():
            if LogsLine in self._trigger_types:
                machine.on_trace = partial(self._on_trace, node)
            if ChangesFile in self._trigger_types:
                machine.on_file_change = partial(self._on_event, ChangesFile, node)
        try:
            self._scheduler.run(self._finished)
        finally:
            self._cluster.close()

    def stop(self) -> None:
        """End the run at once, whatever the driver is doing."""
        self._finished.set()

    @property
    def _now(self) -> Nanos:
        return Nanos(self._scheduler.now)

    # --- effects ---------------------------------------------------------------------

    def _on_poll_timer(self) -> None:
        # Answers that arrive at this instant come first. If a script has a call now, then one of
        # them has caused it in the recorded run, and another order would make this another run.
        self._scheduler.call_at(self._now, lambda _: self._poll_driver())

    def _poll_driver(self) -> None:
        self._execute(self._driver.poll(self._now))

    def _execute_and_poll(self, effects: tuple[Effect, ...]) -> None:
        self._execute(effects)
        self._poll_driver()

    def _execute(self, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            match effect:
                case WriteEvent(event=event):
                    self._write_event(event)
                case Dispatch(process=process, call=call):
                    self._on_clients_loop(self._dispatch, process, call)
                case WaitUntil(time=time):
                    self._poll_timer.set(time)
                case OpenClient(process=process, node_index=contact):
                    self._on_clients_loop(self._open_client, process, contact)
                case CloseClient(process=process):
                    # From now on the driver must not hear of the client's call.
                    task = self._calls.pop(process, None)
                    self._on_clients_loop(self._close_client, process, task)
                case Inject() | Undo() | HealCluster() | ProbeConnectivity() | AwaitCatchUp():
                    self._steps.append(effect)
                    self._scheduler.call_at(self._now, self._run_nemesis_steps)
                case ExpediteUndo():
                    pass  # A simulated node starts at once.
                case Finished():
                    self._finished.set()
                case _:
                    assert_never(effect)

    def _write_event(self, event: Event) -> None:
        # Only the journal gets the node that answered.  The driver goes by the node that a process
        # contacts, so that its choices do not depend on redirects.
        if type(event) is Completed:
            node = self._answering_nodes.pop(event.process, "")
            event = msgspec.structs.replace(event, node=node)
        self.events.append(event)

    # --- calls -----------------------------------------------------------------------

    def _open_client(self, process: ProcessId, contact: int) -> None:
        client = self._cluster.client(
            ClientId(f"p{process}"), contact, self._timeouts, self._policy
        )
        self._clients[process] = SessionClient(client, self._workload.name, self._reads)

    def _dispatch(self, process: ProcessId, call: Call) -> None:
        self._calls[process] = spawn(self._call(process, call))

    async def _call(self, process: ProcessId, call: Call) -> None:
        client = self._clients[process]
        try:
            outcome = await client.call(call)
        except BadInput:
            raise
        except Exception as error:  # noqa: BLE001  The call may have been executed all the same.
            outcome = Indeterminate(f"{type(error).__name__}: {error}")
        if self._calls.pop(process, None) is not None:
            self._answering_nodes[process] = client.asked
            self._execute_and_poll(self._driver.record_completion(process, outcome, self._now))

    def _close_client(self, process: ProcessId, call: asyncio.Task[None] | None) -> None:
        if call is not None:
            call.cancel()
        spawn(self._clients.pop(process).close())

    def _on_clients_loop(self, callback: Callable[..., None], *args: object) -> None:
        # The call may end at once, and the driver must not hear of that while its effects are still
        # being carried out.  So this is a separate event.
        loop = self._cluster.clients.loop
        self._scheduler.call_at(self._now, lambda _: loop.submit(callback, *args))

    # --- faults ----------------------------------------------------------------------

    def _run_nemesis_steps(self, _: object) -> None:
        """Take the steps of the nemesis one after another.

        A step may advance virtual time, so the scheduler may call this method again meanwhile.
        Such a nested call returns at once.
        """
        if self._stepping:
            return
        self._stepping = True
        while self._steps:
            self._run_nemesis_step(self._steps.popleft())
        self._stepping = False

    def _run_nemesis_step(self, step: NemesisStep) -> None:
        driver = self._driver
        match step:
            case Inject() | Undo() | HealCluster():
                incarnations = dict(self._cluster.processes)
                if isinstance(step, HealCluster):
                    self._cluster.end_noise()
                _run_sync(self._nemesis.execute(step))
                for node, incarnation in self._cluster.processes.items():
                    if incarnation is not incarnations[node]:
                        self._leader_tracker.record_restart(node)
                        self._notify_driver(TriggerEvent(Restarts, node))
            case ProbeConnectivity():
                problem = disconnected_reason(self._cluster.nodes, self._cluster.statuses())
                self._record_dead_nodes()
                self._execute_and_poll(driver.record_probe(problem, self._now))
            case AwaitCatchUp(until=until):
                self._poll_settled(until)
            case _:
                assert_never(step)

    def _poll_leader(self, _: object) -> None:
        leader = _run_sync(self._cluster.leader())
        if leader is not None and self._leader_tracker.record_leader(leader):
            self._notify_driver(TriggerEvent(BecomesLeader, leader))
        self._scheduler.call_at(self._now + LEADER_POLL_INTERVAL, self._poll_leader)

    def _on_trace(self, node: NodeId, event: NodeEvent) -> None:
        """Let the lines of a node's trace stand for those of its log."""
        self._on_event(LogsLine, node, msgspec.json.encode(event).decode())

    def _on_event(self, kind: type[Trigger], node: NodeId, subject: str) -> None:
        self._notify_driver(TriggerEvent(kind, node, subject))

    def _notify_driver(self, event: TriggerEvent) -> None:
        if self._driver.fire_triggers(event, self._now):
            self._poll_driver()

    def _poll_settled(self, until: Nanos) -> None:
        cluster = self._cluster
        statuses = cluster.statuses()
        problem = unsettled_reason(cluster.nodes, statuses)
        if problem is None:
            effects = self._driver.record_lag(
                describe_settled(statuses[cluster.nodes[0]]), self._now, caught_up=True
            )
        elif self._now >= until:
            pending = pending_waits(cluster.nodes, statuses)
            effects = self._driver.record_lag(problem, self._now, caught_up=False, waits=pending)
        else:
            self._scheduler.call_at(
                min(until, self._now + SETTLE_POLL_INTERVAL), self._poll_settled, until
            )
            return
        self._execute_and_poll(effects)

    def _on_node_death(self, node: str, status: str, last_lines: tuple[str, ...]) -> None:
        self._execute_and_poll(self._driver.record_node_death(node, status, last_lines, self._now))

    def _record_dead_nodes(self) -> None:
        """Tell the driver which nodes are down although healing has started all."""
        nodes = self._cluster.nodes
        dead = set(nodes) - self._cluster.statuses().keys()
        self._driver.record_absent(
            dead, lacks_quorum=not Roles.of(nodes).has_majority(set(nodes) - dead)
        )


def _run_sync[Result](coroutine: Coroutine[Any, Any, Result]) -> Result:
    """Run ``coroutine`` to completion without an event loop; it must never suspend."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: Result = end.value
        return result
    raise AssertionError("a coroutine of a simulated system must not suspend")
