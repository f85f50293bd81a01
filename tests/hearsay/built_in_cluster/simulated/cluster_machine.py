"""A simulated cluster that Hypothesis drives step by step, and that is checked after each step."""

from __future__ import annotations

from typing import ClassVar, Final

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.tasks import spawn
from hearsay.base.units import MS, Nanos
from hearsay.built_in_cluster.adapter.requests import outcome_of, request_of
from hearsay.built_in_cluster.adapter.settling import unsettled_reason
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.complete_traces.monitor import RaftMonitor
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Call, Indeterminate
from hearsay.histories.cluster.event import Completed, Event, Invoked, JournalHeader
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId
from hearsay.nemesis.controls import Controls
from hearsay.nemesis.errors import NemesisError
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallOutcome,
    CallTimedOut,
    SessionTimeouts,
)
from hearsay.system_under_test.gossip_raft.core.types import ClientId
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT, PlantedBug
from hearsay.system_under_test.gossip_raft.simulation.clients import SimulatedClient
from hearsay.system_under_test.gossip_raft.simulation.cluster import (
    ClusterOptions,
    SimulatedCluster,
)
from hearsay.workloads.catalogue import all_checkers, workload
from tests.history_strategies import calls
from tests.system_under_test.gossip_raft.watched import done

WORKERS: Final = 3
NAMED: Final = tuple(NodeId(f"n{number}") for number in range(3))
"""The nodes n0 to n2. Faults name only these, because they exist in a cluster of any size."""
TIMEOUT_NS: Final = 120_000 * MS


class ClusterMachine(RuleBasedStateMachine):
    """Base of Hypothesis state machines; subclasses choose the cluster and faults. It checks:

    1. After every step no invariant of Raft is broken, and no node has died by itself.
    2. When everything is healed, the nodes come to agree, and what clients saw is linearizable.
    """

    nodes: ClassVar[PlantedBug] = CORRECT
    steps: ClassVar[list[str]] = []
    """The steps of the latest example; after a failure, that is the smallest failing one."""

    def __init__(self) -> None:
        super().__init__()
        type(self).steps = []
        self.cluster: SimulatedCluster | None = None
        self.monitor = RaftMonitor()
        self.watched: dict[NodeId, int] = {}
        self.deaths: list[str] = []
        self.held: list[InjectedFault] = []
        self.events: list[Event] = [JournalHeader()]
        self.workload = workload("register")
        self.clients: dict[int, tuple[ProcessId, SimulatedClient]] = {}
        self.busy: set[int] = set()
        self.ops = 0

    # --- steps -----------------------------------------------------------------------

    @rule(worker=st.integers(0, WORKERS - 1), call=calls("register"))
    def invoke(self, worker: int, call: Call) -> None:
        if worker in self.busy:
            return
        self._step(f"process {worker}: {call}")
        self.busy.add(worker)
        process, client = self.clients[worker]
        op, self.ops = self.ops, self.ops + 1
        self.events.append(Invoked(time=self._now, op=op, process=process, call=call))

        async def make_call() -> None:
            ending = await client.call(request_of(call, self.workload.name))
            if isinstance(ending, CallTimedOut):
                await client.close()
            self._completed(worker, op, call, ending)

        self._cluster.clients.loop.submit(spawn, make_call())

    def _inject(self, fault: Fault, seed: int) -> None:
        self._step(f"{fault}")
        rng = derive_rng(seed, "injection")
        try:
            self.held.append(done(inject(fault, Controls.of(self._cluster), rng, self.held)))
        except NemesisError:
            return  # This cluster cannot have that partition, or the fault finds no node to hit.

    @precondition(lambda self: self.held)
    @rule(number=st.integers(0, 9))
    def undo(self, number: int) -> None:
        injected = self.held.pop(number % len(self.held))
        self._step(f"undo {injected.fault}")
        done(undo(injected, Controls.of(self._cluster)))

    @rule()
    def heal(self) -> None:
        self._step("heal all")
        self.held.clear()
        done(heal_all(Controls.of(self._cluster)))

    @rule(milliseconds=st.sampled_from((5, 50, 700)))
    def wait(self, milliseconds: int) -> None:
        self._step(f"{milliseconds} ms pass")
        self._cluster.scheduler.run_for(milliseconds * MS)

    # --- what must hold ----------------------------------------------------------------

    @invariant()
    def nothing_is_violated(self) -> None:
        if self.cluster is None:
            return
        new = []
        for node, trace in self.cluster.traces.items():
            since, self.watched[node] = self.watched.get(node, 0), len(trace)
            new += [(event.at, node, event) for event in trace[since:]]
        for _, node, event in sorted(new, key=lambda item: item[0]):
            self.monitor.feed(node, event)
        assert not self.monitor.anomalies()
        assert not self.deaths

    def teardown(self) -> None:
        if self.cluster is None or self.monitor.anomalies() or self.deaths:
            return
        done(heal_all(Controls.of(self._cluster)))
        scheduler = self._cluster.scheduler
        timeout = scheduler.now + TIMEOUT_NS
        problem: str | None = ""
        while problem is not None or self.busy:
            assert scheduler.now < timeout, problem
            scheduler.run_for(100 * MS)
            self.nothing_is_violated()
            problem = unsettled_reason(self._cluster.nodes, self._cluster.statuses())
        verdict = self.monitor.finish()
        assert not isinstance(verdict, Invalid), verdict
        for checker in all_checkers(self.workload):
            verdict = checker.check(pair_events(self.events), Budget())
            assert not isinstance(verdict, Invalid), verdict

    # --- helpers -----------------------------------------------------------------------

    def _begin(self, cluster_options: ClusterOptions, seed: int) -> None:
        """Start the cluster and wait for a leader, so that each Hypothesis example has one."""
        self.cluster = cluster = SimulatedCluster(
            cluster_options,
            lambda name: derive_rng(seed, "world", name),
            parts=self.nodes.parts,
        )
        cluster.on_death = lambda node, status, _: self.deaths.append(f"{node}: {status}")
        for worker in range(WORKERS):
            self._open(worker, ProcessId(worker))
        while not any(status.role == "leader" for status in cluster.statuses().values()):
            cluster.scheduler.run_for(10 * MS)

    @property
    def _cluster(self) -> SimulatedCluster:
        assert self.cluster is not None
        return self.cluster

    @property
    def _now(self) -> Nanos:
        return Nanos(self._cluster.scheduler.now)

    def _step(self, what: str) -> None:
        type(self).steps.append(what)

    def _open(self, worker: int, process: ProcessId) -> None:
        timeouts = SessionTimeouts()
        name = ClientId(f"p{process}")
        contact = worker % len(self._cluster.nodes)
        self.clients[worker] = process, self._cluster.client(name, contact, timeouts)

    def _completed(self, worker: int, op: int, call: Call, ending: CallOutcome) -> None:
        process, _ = self.clients[worker]
        outcome = outcome_of(call, ending)
        self.events.append(Completed(time=self._now, op=op, process=process, outcome=outcome))
        self.busy.discard(worker)
        if isinstance(outcome, Indeterminate):
            self._open(worker, ProcessId(process + WORKERS))
