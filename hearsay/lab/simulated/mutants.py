"""Look up the planted bug of a simulated run."""

from __future__ import annotations

from hearsay.base.errors import BadOption
from hearsay.runs.options import RunOptions
from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant


def can_simulate(bug: str | None) -> bool:
    """Return whether simulated runs can have ``bug``, which rules out those in ``runtime/``."""
    return bug is None or bug in CATALOGUE


def mutant_of(options: RunOptions) -> Mutant:
    """Return the mutant that ``options.bug`` names, or ``CORRECT`` if it names none.

    Raises:
        BadOption: Only live runs can have that bug.
    """
    if not can_simulate(options.bug):
        raise BadOption(
            "--bug",
            f"{options.bug} is in code that only live runs execute, so it cannot be simulated;"
            f" use 'hearsay run --bug {options.bug}'",
        )
    return CORRECT if options.bug is None else CATALOGUE[options.bug]


CORRECT = Mutant(name="correct", summary="Correct nodes.", breaks=())
