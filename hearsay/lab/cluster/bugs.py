"""The bugs that ``--bug`` plants in the built-in cluster, as the general commands show them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from hearsay.runs.system_table import Bug
from hearsay.system_under_test.gossip_raft.mutants.mutant import Mutant
from hearsay.system_under_test.gossip_raft.runtime.mutants import ZOO, RuntimeMutant


def _bug(name: str, mutant: Mutant) -> Bug:
    needs = mutant.docstring_part("Needs") or ", ".join(need.value for need in mutant.needs)
    nodes = f", in a cluster of at least {mutant.nodes_min} nodes" if mutant.nodes_min > 3 else ""
    hint = f"'hearsay simulate --bug {name}' tries many runs"
    if isinstance(mutant, RuntimeMutant):
        hint += f", and 'hearsay run --bug {name} {mutant.arguments}' a live one"
    return Bug(summary=mutant.summary, needs=f"{needs or 'luck'}{nodes}; {hint}")


BUGS: Final[Mapping[str, Bug]] = {name: _bug(name, mutant) for name, mutant in ZOO.items()}
