"""Look up the planted bug of a simulated run."""

from __future__ import annotations

from hearsay.runs.options import RunOptions
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant
from hearsay.system_under_test.gossip_raft.runtime.mutants import ZOO


def mutant_of(options: RunOptions) -> Mutant:
    """Return the mutant that ``options.bug`` names, or ``CORRECT`` if it names none."""
    return CORRECT if options.bug is None else ZOO[options.bug]


CORRECT = Mutant(name="correct", summary="Correct nodes.", breaks=())
