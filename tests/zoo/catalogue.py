"""All planted bugs, by name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from types import MappingProxyType
from typing import Final
from unittest import mock

from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from tests.zoo.mutant import Mutant
from tests.zoo.mutants import (
    commitment,
    degradation,
    durability,
    elections,
    membership,
    replication,
    requests,
    snapshots,
    transactions,
    votes,
)
from tests.zoo.mutants.runtime import RUNTIME_CATALOGUE

CATALOGUE: Final[Mapping[str, Mutant]] = MappingProxyType(
    {
        mutant.name: mutant
        for mutant in (
            *elections.MUTANTS,
            *votes.MUTANTS,
            *commitment.MUTANTS,
            *replication.MUTANTS,
            *durability.MUTANTS,
            *snapshots.MUTANTS,
            *membership.MUTANTS,
            *requests.MUTANTS,
            *transactions.MUTANTS,
            *degradation.MUTANTS,
        )
    }
)
"""The bugs of the node and its storage, each of which has a directed schedule."""

ZOO: Final[Mapping[str, Mutant]] = MappingProxyType({**CATALOGUE, **RUNTIME_CATALOGUE})


@contextmanager
def zoo_installed() -> Iterator[None]:
    """Let the option ``bug`` name every bug of the zoo, in this process and its forks."""
    with mock.patch.dict(BUGS, ZOO):
        yield
