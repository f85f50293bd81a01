"""Plan, pacing and the check of stalls work together, on stores modelled in virtual time.

``tests/hearsay/campaign/test_failovers.py`` has the same tables with real processes.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import product

import pytest
from msgspec import structs

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.names import NodeId
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict, combine
from hearsay.driver.driver import Driver
from hearsay.driver.effects import Effect, Inject, Undo
from hearsay.histories.calls.call import Call, Failed, Outcome, Read, Write
from hearsay.histories.cluster.event import Completed, FaultBegan, JournalHeader
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.nemesis.faults.base import ClusterView, LinkFault, NodeFault
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.planning.plan import plan
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.planning.driver_setup import fault_times
from hearsay.workloads.generators.base import Calls, Repeat, Stagger
from hearsay.workloads.generators.rng import RngState
from tests.hearsay.virtual_run import Run, answer, final_reads, instant, some_options
from tests.tiers import covering_sample

NODES = tuple(map(NodeId, ("n0", "n1", "n2")))
TRANSFER = "membership:transfer"
WAYS = ("kill", "pause", "partition:isolate", "partition:one-way", TRANSFER)
LIMIT_S = 4


@dataclass
class Store(Run):
    """Only its leader serves.  A failover takes ``failover_ns``; after ``flaw``, there is none."""

    steps: Sequence[TimedFault] = ()
    flaw: str = ""
    failover_ns: int = 300 * MS
    has_leader_method: bool = True
    is_smart: bool = False
    leader: NodeId = NODES[1]
    serves_from: int = 0
    hit: dict[int, Sequence[str]] = field(default_factory=dict)
    asked: dict[int, str] = field(default_factory=dict)

    def call(self, process: ProcessId, call: Call, now: Nanos) -> Iterable[tuple[int, Outcome]]:
        node = self.leader if self.is_smart else NODES[self.open[process]]
        self.asked[len(self.asked)] = node
        serves = node == self.leader and now >= self.serves_from and not self._is_hit(node)
        outcome = answer(call) if serves else Failed("no")
        self.at(now + MS, lambda: self.driver.record_completion(process, outcome, self.now, node))
        return ()

    def lead(self, node: NodeId) -> tuple[Effect, ...]:
        self.leader = node
        if self.has_leader_method:
            self.driver.record_leader(node, self.now)
        return ()

    def verdict(self) -> Verdict:
        header = JournalHeader(
            workload="register",
            live_nodes=3,
            stall_max_s=LIMIT_S,
            clients_choose_nodes=self.is_smart,
        )
        named = (
            structs.replace(event, node=self.asked[event.op]) if type(event) is Completed else event
            for event in self.events
        )
        events = [header, *named]
        evidence = Evidence(history=pair_events(events), events=events)
        verdicts = run_checks(evidence, Budget())
        return combine((verdicts["stalls"], verdicts["liveness"]))

    def _is_hit(self, node: str) -> bool:
        return any(node in nodes for nodes in self.hit.values())

    def _confirmation(self, effect: Effect) -> Callable[[], tuple[Effect, ...]]:
        if isinstance(effect, Inject):
            return lambda: self._inject(effect.fault)
        if isinstance(effect, Undo):
            del self.hit[effect.fault]
        return super()._confirmation(effect)

    def _inject(self, number: int) -> tuple[Effect, ...]:
        fault = self.steps[number].fault
        known = self.leader if self.has_leader_method else None
        view = ClusterView(NODES, known, random.Random(number), reports_leader=bool(known))
        cuts: tuple[tuple[str, str], ...] = ()
        if isinstance(fault, LinkFault):
            target, links = fault.choose_links(view)
            cuts = tuple((link.source, link.target) for link in links)
        else:
            assert isinstance(fault, NodeFault)
            target = view.resolve(fault.target)

        kind = kind_of(fault)
        began = FaultBegan(
            time=self.now,
            fault=number,
            kind=kind,
            nodes=target.nodes,
            detail="",
            cuts=cuts,
            leader=known,
        )
        effects = self.driver.record_injection(began, in_background=kind == TRANSFER)
        if kind == TRANSFER:
            self.serves_from = FOREVER if self.flaw == TRANSFER else 0
            self.lead(target.nodes[0])
            return (
                *effects,
                *self.driver.record_background_end(number, "", self.now, took_effect=True),
            )

        self.hit[number] = target.nodes
        if self.leader in target.nodes and kind != self.flaw:
            self.at(self.now + self.failover_ns, self._elect)
        return effects

    def _elect(self) -> tuple[Effect, ...]:
        self.serves_from = 0  # An election also cures a leader that a transfer has blocked.
        healthy = [node for node in NODES if not self._is_hit(node)]
        return self.lead(healthy[0]) if healthy else ()


def run_store(*, concurrency: int = 3, seed: int = 1, **fields: object) -> Store:
    """Return the finished first run of a campaign, for the store with these ``fields``."""
    time_limit = Nanos(8 * SECOND)
    catalogue = Catalogue(reports_leader=fields.get("has_leader_method") is not False)
    schedule = plan(
        random.Random(seed),
        WAYS,
        NODES,
        time_limit,
        is_paced=True,
        at_leader=True,
        catalogue=catalogue,
    )
    steps = [step for step in schedule.fault_steps if step.is_required]

    options = some_options(concurrency=concurrency, time_limit=time_limit)
    calls = Stagger(Nanos(25 * MS), RngState(seed), Repeat(Calls((Read("k"), Write("k", 1)))))
    faults = fault_times(schedule)[: len(steps)]
    driver = Driver(replace(options, stall_max_ns=LIMIT_S * SECOND), calls, final_reads, faults)

    store = replace(Store(driver, instant, steps=steps), **fields)  # type: ignore[arg-type]
    store.client = store.call
    store.at(0, lambda: store.lead(store.leader))
    store.run()
    return store


CELLS = list(product(WAYS, (True, False), (True, False)))


@pytest.mark.parametrize(
    ("flaw", "has_leader_method", "is_smart"), covering_sample(CELLS, quick=True)
)
def test_a_store_that_stalls_after_one_way_of_losing_its_leader_is_never_valid(
    flaw: str, *, has_leader_method: bool, is_smart: bool
) -> None:
    verdict = run_store(flaw=flaw, has_leader_method=has_leader_method, is_smart=is_smart).verdict()

    # These clients call only the lost leader, and nobody knows whether another has taken over.
    is_unproven = is_smart and not has_leader_method and flaw != TRANSFER
    assert isinstance(verdict, Inconclusive if is_unproven else Invalid)


@pytest.mark.parametrize(
    ("has_leader_method", "is_smart", "concurrency"),
    covering_sample(list(product((True, False), (True, False), (3, 1))), quick=True),
)
def test_a_store_that_fails_over_just_within_its_limit_is_valid_and_meets_every_way_of_loss(
    *, has_leader_method: bool, is_smart: bool, concurrency: int
) -> None:
    store = run_store(
        failover_ns=3 * SECOND if has_leader_method else SECOND,
        has_leader_method=has_leader_method,
        is_smart=is_smart,
        concurrency=concurrency,
    )
    assert isinstance(store.verdict(), Valid)
    assert len(store.times(Inject)) == len(store.steps)


def test_a_single_client_moves_on_until_it_has_asked_every_node() -> None:
    assert isinstance(run_store(flaw="pause", concurrency=1).verdict(), Invalid)
