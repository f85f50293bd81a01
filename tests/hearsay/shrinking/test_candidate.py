"""The moves that make a live run smaller."""

from __future__ import annotations

import dataclasses
import random
from itertools import chain

import pytest
from msgspec.structs import replace

from hearsay.base.names import NodeId
from hearsay.nemesis.faults.damage import WipeDisk
from hearsay.nemesis.faults.disk import PowerLoss
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.network import Halves, Isolate, LossyLinks, OneWay
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All, AnyNode, Leader, Named, Target, TriggerNode
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.links.conditions import Slow
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.planning.plan import plan
from hearsay.nemesis.schedules.schedule import TimedFault
from hearsay.nemesis.schedules.trigger import Restarts
from hearsay.shrinking.candidate import Candidate, Reduction, reductions, until_violation
from hearsay.shrinking.simplification import pin_targets, simpler_faults
from tests.hearsay.shrinking.runs import ns, step, symptom

NODES = tuple(NodeId(f"n{number}") for number in range(5))
N1 = Named((NODES[1],))


def run_of(*steps: TimedFault, nodes: int = 3) -> Candidate:
    return Candidate(steps=steps, time_ns=ns(60), client_count=4, node_count=nodes)


def test_gaps_are_closed_and_overlaps_kept() -> None:
    cut, kill = Isolate(Leader()), Kill(Leader())
    failed = run_of(step(20, 4, cut), step(21, 1, kill), step(50, 1, kill))
    closed, in_place = reductions(failed, symptom(failed, ns(25)))[Reduction("keep", (0, 1))][:2]
    assert (closed.steps, closed.time_ns) == ((step(3, 4, cut), step(4, 1, kill)), ns(10))
    assert (in_place.steps, in_place.time_ns) == (failed.steps[:2], ns(27))


def test_no_move_keeps_only_what_came_after_the_violation() -> None:
    failed = run_of(step(1, 1, Kill(Leader())), step(50, 1, Kill(Leader())))
    kept = {move.args for move in reductions(failed, symptom(failed, ns(5))) if move.name == "keep"}
    assert kept == {(), (0,)}


def test_a_trigger_is_tried_as_it_is_and_as_a_time() -> None:
    waiting = replace(step(1, 1, Kill(TriggerNode())), when=Restarts())
    failed = run_of(waiting)
    forms = reductions(failed, symptom(failed, ns(3)))[Reduction("keep", (0,))]
    assert forms[0].steps == (replace(waiting, when=Restarts(within_ns=ns(2))),)
    assert forms[-1].steps == (step(1, 1, Kill(N1)),)


@pytest.mark.parametrize(("leader", "target"), [("n1", Leader()), ("n2", N1), (None, N1)])
def test_a_node_that_stood_in_for_the_leader_is_named(leader: str | None, target: Target) -> None:
    failed = run_of(step(1, 1, Kill(Leader())))
    seen = symptom(failed, ns(3))
    began = {0: replace(seen.began[0], leader=leader)}
    forms = reductions(failed, dataclasses.replace(seen, began=began))[Reduction("keep", (0,))]
    assert forms[0].steps[0].fault == Kill(target)


def test_a_one_way_cut_is_named_by_the_links_that_it_hit() -> None:
    failed = run_of(step(1, 1, OneWay(Leader(), All())))
    began = replace(symptom(failed, ns(3)).began[0], cuts=(("n1", "n0"), ("n1", "n2")))
    (named,) = pin_targets(failed.steps, {0: began})
    assert named.fault == OneWay(N1, Named((NODES[0], NODES[2])))


def test_a_fault_on_a_dropped_node_gets_another() -> None:
    failed = run_of(step(1, 1, Kill(Named((NODES[2], NODES[4])))), nodes=5)
    (fewer,) = reductions(failed, symptom(failed, ns(3)))[Reduction("nodes", (3,))]
    assert fewer.steps[0].fault == Kill(Named((NODES[2], NODES[1])))


@pytest.mark.parametrize(("fault", "may"), [(WipeDisk(AnyNode()), False), (PowerLoss(All()), True)])
def test_the_loss_of_a_minority_does_not_become_the_loss_of_all(fault: Fault, may: bool) -> None:
    failed = run_of(step(1, 1, fault))
    assert (Reduction("nodes", (1,)) in reductions(failed, symptom(failed, ns(3)))) is may


@pytest.mark.deep
@pytest.mark.parametrize("seed", range(20))
def test_every_candidate_of_a_planned_run_can_be_written_and_read_again(seed: int) -> None:
    catalogue = Catalogue(unsupported_triggers={})
    kinds = tuple(catalogue.supported(NODES))
    planned = plan(
        random.Random(seed),
        kinds,
        NODES,
        ns(60),
        at_once=3,
        at_events=bool(seed % 2),
        catalogue=catalogue,
    )
    failed = run_of(*planned.steps[:-1], nodes=5)
    for forms in [(failed,), *list(reductions(failed, symptom(failed, ns(59))).values())[:8]]:
        for form in forms:
            text = toml_schedule.write(form.schedule)
            assert toml_schedule.read(text, NODES, catalogue) == form.schedule, text


@pytest.mark.parametrize(
    "fault",
    [
        Isolate(AnyNode(), how=Slow(ns(0.3))),
        Halves(how=Slow(ns(0.3))),
        OneWay(Named((NODES[4],)), N1, how=Slow(ns(0.3))),
    ],
)
def test_a_slow_link_never_becomes_a_cut(fault: Isolate | Halves | OneWay) -> None:
    failed = run_of(step(1, 1, fault), nodes=5)
    forms = chain(*reductions(failed, symptom(failed, ns(3))).values())
    assert {getattr(one.fault, "how", None) for form in forms for one in form.steps} == {fault.how}


def test_a_lossy_link_never_loses_everything() -> None:
    lossy = LossyLinks(All(), loss=0.2, duplication=0.1)
    assert set(simpler_faults(lossy)) == {replace(lossy, loss=0), replace(lossy, duplication=0)}


def test_a_run_is_cut_soon_after_its_violation_unless_only_final_reads_show_it() -> None:
    steps = (step(1, 1, Kill(N1)), step(3, 20, Isolate(N1)), step(25, 1, Kill(N1)))
    failed = Candidate(steps=steps, time_ns=ns(30), client_count=5, node_count=3)
    cut = until_violation(failed, symptom(failed, ns(4)))
    assert (cut.steps, cut.time_ns) == ((steps[0], step(3, 3, Isolate(N1))), ns(6))
    assert until_violation(failed, symptom(failed, ns(31))) == failed
