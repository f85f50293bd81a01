"""Shell tab completion for option values, such as ``hearsay run --workload reg<Tab>``.

Each function takes the prefix typed so far and returns the matching names, often with descriptions.
Imports are inside the functions, so that ``--help`` answers immediately.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from pkgutil import resolve_name
from typing import Final

import typer

from hearsay.options.system_table import SYSTEMS

Completions = list[str] | list[tuple[str, str]]


def complete_run(context: typer.Context, incomplete: str) -> Completions:
    """Return matching run names: "latest" and "latest-failed", then stored runs, newest first."""
    from hearsay.store.store import LATEST, LATEST_FAILED, RunStore

    runs = RunStore(Path(context.params.get("store") or "runs")).runs()
    names = [LATEST, LATEST_FAILED, *reversed([run.path.name for run in runs])]
    return [name for name in names if name.startswith(incomplete)]


def complete_workload(incomplete: str) -> Completions:
    from hearsay.workloads.catalogue import describe_workload, workload_names

    names = workload_names().items()
    return _with_prefix(
        incomplete, ((name, describe_workload(workload)) for name, workload in names)
    )


def completer_for(import_path: str) -> Callable[[str], Completions]:
    """Return a completer for the names in ``import_path``, a "MODULE:NAME" relative to ``hearsay``.

    Pass the collection that also validates the option, so that the two cannot disagree.
    """

    def complete(incomplete: str) -> Completions:
        return [
            name for name in resolve_name(f"hearsay.{import_path}") if name.startswith(incomplete)
        ]

    return complete


def complete_faults(incomplete: str) -> Completions:
    """Return completions of a comma-separated list: "kill,par" gives "kill,partition".

    Variants are offered once the colon is typed.
    """
    from hearsay.nemesis.kinds.kinds import FAULT_KINDS

    before, comma, last = incomplete.rpartition(",")
    kinds = (
        (name, kind.summary) for name, kind in FAULT_KINDS.items() if (":" in name) == (":" in last)
    )
    return [(f"{before}{comma}{name}", summary) for name, summary in _with_prefix(last, kinds)]


def complete_bug(incomplete: str) -> Completions:
    from hearsay.worlds.world_choice import planted_bugs

    return _with_prefix(incomplete, ((name, bug.summary) for name, bug in planted_bugs().items()))


def complete_explorer(incomplete: str) -> Completions:
    from hearsay.worlds.world_choice import simulated_system

    return [
        name for name in simulated_system().simulator().explorers if name.startswith(incomplete)
    ]


def complete_system(incomplete: str) -> Completions:
    """Return the systems that come with Hearsay, and the Python files in the current directory."""
    names = [*SYSTEMS, *sorted(path.name for path in Path().glob("*.py"))]
    return [name for name in names if name.startswith(incomplete)]


def complete_page(incomplete: str) -> Completions:
    from hearsay.cli.manual import pages

    return [name for name in pages() if name.startswith(incomplete)]


def _with_prefix(incomplete: str, candidates: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
    return [
        (name, text.strip().splitlines()[0])
        for name, text in candidates
        if name.startswith(incomplete)
    ]


OPTION_COMPLETERS: Final[Mapping[str, Callable[..., Completions]]] = {
    "workload": complete_workload,
    "faults": complete_faults,
    "bug": complete_bug,
    "system": complete_system,
    "network": completer_for("system_under_test.interface.definition:NETWORKS"),
    "reads": completer_for("options.parsing:READ_MODES"),
    "consistency-model": completer_for("analysis.checker_choice.check_spec:CONSISTENCY_MODELS"),
}
"""The functions that complete the values of a run's options, by the name of the option."""
