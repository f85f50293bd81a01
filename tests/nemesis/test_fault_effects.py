"""Every kind of fault that can be planned has a description of its effects on the cluster."""

from __future__ import annotations

from hearsay.histories.cluster.fault_effects import EFFECTS, Effect, effects_of
from hearsay.nemesis.fault import HealAll, kind_of
from hearsay.nemesis.kinds import KINDS, faults_of, meaning_of, variants_of
from tests.nemesis.fake_system import node_names

NAMES = EFFECTS.keys() - {"weather"}
"""Only old journals have that name."""


def test_every_planned_fault_has_effects() -> None:
    variants = (variant for kind in KINDS for variant in variants_of(kind, node_names(5)))
    assert set(map(kind_of, faults_of(variants))) == NAMES


def test_every_planned_fault_is_explained_in_words() -> None:
    for meaning in map(meaning_of, NAMES):
        assert " " in meaning
        assert not {"`", "_", "\n"} & set(meaning), "users do not know the names in the code"
    assert meaning_of("start-partition") == ""


def test_a_kind_of_another_project_has_none_that_are_known() -> None:
    assert effects_of(kind_of(HealAll())) == effects_of("start-partition") == Effect.NOTHING
