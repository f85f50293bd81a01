"""All planted bugs, by name."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from hearsay.system_under_test.gossip_raft.mutants import (
    commitment,
    durability,
    elections,
    membership,
    replication,
    requests,
    snapshots,
    transactions,
    votes,
)
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant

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
        )
    }
)
