"""Carry out what the driver decides, in virtual time, on a simulated cluster."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Coroutine, Sequence
from functools import partial
from typing import Any, Final, TypeAlias, TypeVar, assert_never

from hearsay.base.names import Nanos
from hearsay.driver.driver import Driver
from hearsay.driver.effects import (
    AwaitSettled,
    CloseClient,
    Dispatch,
    Effect,
    Finished,
    HealCluster,
    Hurry,
    Inject,
    OpenClient,
    ProbeConnectivity,
    Undo,
    WaitUntil,
    WriteEvent,
)
from hearsay.driver.nemesis_steps import NemesisSteps
from hearsay.histories.call import Call, Indeterminate, Outcome
from hearsay.histories.cluster.event import Event, Opened
from hearsay.histories.op import ProcessId
from hearsay.lab.cluster.requests import outcome_of, requests_of
from hearsay.lab.cluster.settling import disagreement, disconnection, rest, waits
from hearsay.nemesis.parts import Parts
from hearsay.nemesis.schedule import Schedule
from hearsay.nemesis.trigger import Leads, Occurrence, Restarts, Succession
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    ClientPolicy,
    Ending,
    Request,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.messages import Consistency
from hearsay.system_under_test.gossip_raft.core.types import ClientId
from hearsay.system_under_test.gossip_raft.simulation.client import SimulatedClient
from hearsay.system_under_test.gossip_raft.simulation.cluster import SimulatedCluster
from hearsay.system_under_test.gossip_raft.simulation.scheduler import Goal, Timer
from hearsay.workloads.base import Workload

NemesisStep: TypeAlias = Inject | Undo | HealCluster | ProbeConnectivity | AwaitSettled

LOOK_INTERVAL: Final = Nanos(100_000_000)
"""The interval, in nanoseconds, at which to check whether the cluster has settled."""
LEADER_INTERVAL: Final = Nanos(5_000_000)
"""The interval, in nanoseconds, at which to look who leads, if a fault waits for a new leader."""

_Result = TypeVar("_Result")


class SimulatedRun:
    """Executes one simulated run: it performs the driver's effects on a simulated cluster.

    When ``run`` returns, ``events`` is the journal, and ``problem`` says why the run is incomplete,
    or is ``None``.
    """

    def __init__(
        self,
        *,
        driver: Driver,
        cluster: SimulatedCluster,
        workload: Workload,
        opening: Opened,
        schedule: Schedule,
        rng: random.Random,
        timeouts: SessionTimeouts,
        policy: ClientPolicy,
        reads: Sequence[Consistency],
    ) -> None:
        self.events: Final[list[Event]] = [opening]
        self.problem: str | None = None
        self._driver = driver
        self._cluster = cluster
        self._scheduler = cluster.scheduler
        self._workload = workload
        self._timeouts = timeouts
        self._policy = policy
        self._reads = reads
        self._clients: dict[ProcessId, SimulatedClient] = {}
        self._nemesis = NemesisSteps(
            driver=driver,
            parts=Parts.of(cluster),
            schedule=schedule,
            rng=rng,
            now=lambda: self._now,
            obey=self._tell,
        )
        self._steps: deque[NemesisStep] = deque()
        self._awaited = {type(step.when) for step in schedule.steps}
        self._succession = Succession()
        self._stepping = False
        self._finished = Goal()
        self._poll = Timer(self._scheduler, self._polled)

    def run(self) -> None:
        self._cluster.on_death = self._node_died
        self._obey(self._driver.start(self._now))
        self._polled()
        if Leads in self._awaited:
            self._follow_leader(None)
        self._scheduler.run(self._finished)

    @property
    def _now(self) -> Nanos:
        return Nanos(self._scheduler.now)

    # --- effects ---------------------------------------------------------------------

    def _polled(self) -> None:
        self._obey(self._driver.poll(self._now))

    def _tell(self, effects: tuple[Effect, ...]) -> None:
        self._obey(effects)
        self._polled()

    def _obey(self, effects: tuple[Effect, ...]) -> None:
        for effect in effects:
            match effect:
                case WriteEvent(event=event):
                    self.events.append(event)
                case Dispatch(process=process, call=call):
                    requests = requests_of(call, self._workload.name, self._reads)
                    self._dispatch(process, call, requests)
                case WaitUntil(time=time):
                    self._poll.set(time)
                case OpenClient(process=process, contact=contact):
                    self._clients[process] = self._cluster.client(
                        _name(process), contact, self._timeouts, self._policy
                    )
                case CloseClient(process=process):
                    del self._clients[process]
                    self._cluster.close_client(_name(process))
                case Inject() | Undo() | HealCluster() | ProbeConnectivity() | AwaitSettled():
                    self._steps.append(effect)
                    self._scheduler.at(self._now, self._take_steps)
                case Hurry():
                    pass  # A simulated node starts at once.
                case Finished(problem=problem):
                    self.problem = problem
                    self._finished.is_reached = True
                case _:
                    assert_never(effect)

    # --- calls -----------------------------------------------------------------------

    def _dispatch(self, process: ProcessId, call: Call, requests: Sequence[Request]) -> None:
        # The call may end at once, and the driver must not hear of that while its effects are still
        # being carried out.  So schedule the call as a separate event.
        self._scheduler.at(self._now, self._call, (process, call, requests))

    def _call(self, what: tuple[ProcessId, Call, Sequence[Request]]) -> None:
        process, call, (request, *later) = what
        client = self._clients.get(process)
        if client is None:
            return
        client.call(request, partial(self._completed, process, call, later))

    def _completed(
        self, process: ProcessId, call: Call, later: Sequence[Request], ending: Ending
    ) -> None:
        if later and isinstance(ending, CallAnswered):
            self._dispatch(process, call, later)
            return
        try:
            outcome: Outcome = outcome_of(call, ending)
        except Exception as error:  # noqa: BLE001  # The call was executed despite the error.
            outcome = Indeterminate(f"{type(error).__name__}: {error}")
        self._tell(self._driver.record_completion(process, outcome, self._now))

    # --- faults ----------------------------------------------------------------------

    def _take_steps(self, _: object) -> None:
        """Take the steps of the nemesis one after another.

        A step may advance virtual time, so the scheduler may call this method again meanwhile.
        Such a nested call returns at once.
        """
        if self._stepping:
            return
        self._stepping = True
        while self._steps:
            self._take_step(self._steps.popleft())
        self._stepping = False

    def _take_step(self, step: NemesisStep) -> None:
        driver = self._driver
        match step:
            case Inject() | Undo() | HealCluster():
                lives = dict(self._cluster.lives)
                _run(self._nemesis.take(step))
                for node, life in self._cluster.lives.items():
                    if life is not lives[node]:
                        self._succession.restarted(node)
                        self._notice(Occurrence(Restarts, node))
            case ProbeConnectivity():
                problem = disconnection(self._cluster.nodes, self._cluster.statuses())
                self._tell(driver.record_probe(problem, self._now))
            case AwaitSettled(until=until):
                self._look(until)
            case _:
                assert_never(step)

    def _follow_leader(self, _: object) -> None:
        leader = _run(self._cluster.leader())
        if leader is not None and self._succession.is_new(leader):
            self._notice(Occurrence(Leads, leader))
        self._scheduler.at(self._now + LEADER_INTERVAL, self._follow_leader)

    def _notice(self, event: Occurrence) -> None:
        if self._driver.notice(event, self._now):
            self._polled()

    def _look(self, until: Nanos) -> None:
        cluster = self._cluster
        statuses = cluster.statuses()
        problem = disagreement(cluster.nodes, statuses)
        if problem is None:
            settled = self._driver.record_settling(
                True, rest(statuses[cluster.nodes[0]]), self._now
            )
        elif self._now >= until:
            who = waits(cluster.nodes, statuses)
            settled = self._driver.record_settling(False, problem, self._now, who)
        else:
            self._scheduler.at(min(until, self._now + LOOK_INTERVAL), self._look, until)
            return
        self._tell(settled)

    def _node_died(self, node: str, status: str, last_lines: tuple[str, ...]) -> None:
        self._tell(self._driver.node_died(node, status, last_lines, self._now))


def _name(process: ProcessId) -> ClientId:
    return ClientId(f"p{process}")


def _run(work: Coroutine[Any, Any, _Result]) -> _Result:
    """Run ``work`` to completion without an event loop; it must never suspend."""
    try:
        work.send(None)
    except StopIteration as end:
        result: _Result = end.value
        return result
    raise AssertionError("a coroutine of a simulated system must not suspend")
