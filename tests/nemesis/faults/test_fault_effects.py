"""Every fault that can be planned has known effects on the cluster, and a name with help."""

from __future__ import annotations

from typing import get_args

import pytest
from hypothesis import given

from hearsay.histories.cluster.fault_effects import EFFECTS, Effect, effects_of
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.network import Isolate
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.kinds.kinds import FAULT_KINDS, SAMPLE_NODES, names_in, templates_of
from hearsay.nemesis.links.conditions import Condition, Cut, Flapping
from tests.nemesis.any_fault import conditions


@pytest.mark.parametrize("name", FAULT_KINDS)
def test_every_planned_fault_has_effects_and_help(name: str) -> None:
    names = names_in(templates_of(name, SAMPLE_NODES, FAULT_KINDS))
    assert names
    assert all(effects_of(name) and name in FAULT_KINDS for name in names)


def test_schedules_and_effects_use_only_the_names_of_the_table() -> None:
    classes = {*get_args(Fault)} - {Custom, HealAll}
    assert {
        *EFFECTS,
        *(fault_class.__struct_config__.tag for fault_class in classes),
    } <= FAULT_KINDS.keys()


@given(conditions())
def test_a_partition_passes_for_a_cut_only_if_it_cuts(how: Condition) -> None:
    name = kind_of(Isolate(Leader(), how=how))
    assert name in FAULT_KINDS
    assert (name == "partition:isolate") == isinstance(how, Cut)
    assert (effects_of(name) == Effect.CUTS_LINKS) == isinstance(how, Cut | Flapping)


def test_a_kind_of_another_project_has_none_that_are_known() -> None:
    assert effects_of(kind_of(HealAll())) == effects_of("start-partition") == Effect.NOTHING
