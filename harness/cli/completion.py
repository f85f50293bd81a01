"""Complete names that users type: ``hearsay run --workload reg`` and then Tab.

Each function gets the beginning of a name and returns names, mostly with a description.  It imports
what it needs when it runs, so that ``--help`` answers immediately.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Final

import typer

Completions = list[str] | list[tuple[str, str]]


def complete_run(context: typer.Context, incomplete: str) -> Completions:
    """Return the links and runs of the store, the latest first."""
    from hearsay.harness.run.store import LATEST, LATEST_FAILED, RunStore

    runs = RunStore(Path(context.params.get("store") or "runs")).runs()
    names = [LATEST, LATEST_FAILED, *reversed([run.path.name for run in runs])]
    return [name for name in names if name.startswith(incomplete)]


def complete_workload(incomplete: str) -> Completions:
    from hearsay.workloads.catalogue import WORKLOADS, about

    return _beginning_with(incomplete, {name: about(name) for name in WORKLOADS}.items())


def complete_model(incomplete: str) -> Completions:
    from hearsay.checker.models.catalogue import MODELS

    return [name for name in MODELS if name.startswith(incomplete)]


def complete_faults(incomplete: str) -> Completions:
    """Return the list with its last name completed: "kill,partition" for "kill,par"."""
    from hearsay.nemesis.kinds import FAULT_KINDS

    before, comma, last = incomplete.rpartition(",")
    kinds = ((name, kind.summary) for name, kind in FAULT_KINDS.items())
    return [(f"{before}{comma}{name}", said) for name, said in _beginning_with(last, kinds)]


def complete_bug(incomplete: str) -> Completions:
    from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE

    return _beginning_with(incomplete, ((name, bug.summary) for name, bug in CATALOGUE.items()))


def complete_system(incomplete: str) -> Completions:
    """Return the databases that Hearsay knows, and the Python files in the current directory."""
    from hearsay.harness.systems.own.file import bundled

    names = [*bundled(), *sorted(path.name for path in Path().glob("*.py"))]
    return [name for name in names if name.startswith(incomplete)]


def _beginning_with(incomplete: str, said: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    return [
        (name, text.strip().splitlines()[0]) for name, text in said if name.startswith(incomplete)
    ]


OF_OPTIONS: Final[Mapping[str, Callable[..., Completions]]] = {
    "workload": complete_workload,
    "faults": complete_faults,
    "bug": complete_bug,
    "system": complete_system,
}
"""The functions that complete the values of a run's options, by the name of the option."""
