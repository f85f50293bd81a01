"""Choose the simulated run for a seed: at random, or in order."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from hearsay.base.errors import BadOption
from hearsay.base.spelling import not_one_of
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.exploration.systematic_runs import (
    aged,
    alone,
    branches,
    degraded,
    long_faults,
    pairs,
    resizes,
    workloads,
)
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.options.options import GivenOptions

Explorer: TypeAlias = Callable[[int, GivenOptions], SimulatedPlan]
"""A function that returns the plan for a seed; its arguments are those of ``sample_plan``."""


EXPLORERS: Final[dict[str, Explorer]] = {
    "random": sample_plan,
    "alone": alone,
    "pairs": pairs,
    "long": long_faults,
    "aged": aged,
    "branches": branches,
    "resizes": resizes,
    "degraded": degraded,
    "workloads": workloads,
}


def explorer_of(name: str) -> Explorer:
    """Return the explorer that ``--explore`` selects by this name.  Raises BadInput."""
    try:
        return EXPLORERS[name]
    except KeyError:
        raise BadOption("--explore", not_one_of(name, EXPLORERS)) from None
