"""Tests of ``reseed``, which reseeds an existing generator so that it makes different calls."""

from __future__ import annotations

import random
from typing import NamedTuple

import pytest

from hearsay.base.units import MS, Nanos
from hearsay.histories.calls.call import Call, Failed, Outcome
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.generators.base import Generator
from hearsay.workloads.generators.rng import reseed
from tests.workloads.generators.simulation import simulate


def refused(call: Call, now: Nanos) -> tuple[Nanos, Outcome]:
    del call, now
    return Nanos(MS), Failed("refused")


def calls(generator: Generator) -> list[Call]:
    done = simulate(generator, concurrency=3, answer=refused, calls_max=100)
    return [completion.call for completion in done]


@pytest.mark.parametrize("name", WORKLOADS)
def test_a_workload_with_random_calls_makes_others_when_it_is_reseeded(name: str) -> None:
    one, other = (WORKLOADS[name].generator(random.Random(seed)) for seed in (1, 2))
    is_random = calls(one) != calls(other)
    assert (calls(reseed(one, random.Random(3))) != calls(one)) == is_random


def test_a_named_tuple_in_a_generator_keeps_its_type() -> None:
    class Held(NamedTuple):
        key: str

    (held,) = reseed((Held("k"),), random.Random(1))
    assert held.key == "k"
