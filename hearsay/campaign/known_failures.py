"""Tell the failures that a user has listed as known from new ones."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from msgspec import Struct

from hearsay.base.spelling import not_one_of
from hearsay.campaign.task import Task
from hearsay.checker.signature import signature_of
from hearsay.checker.verdict import Invalid, Verdict
from hearsay.nemesis.kinds import (
    FAULT_KINDS,
    SAMPLE_NODES,
    is_default_variant,
    names_in,
    templates_of,
    unknown_kind_message,
    without_variant,
)
from hearsay.runs.options import RunOptions
from hearsay.runs.toml_file import TomlFile
from hearsay.workloads.aliases import WORKLOAD_ALIASES
from hearsay.workloads.catalogue import WORKLOADS


class KnownFailure(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A ``[[known]]`` table: a failure that is expected, perhaps only in some runs.

    Attributes:
        signature: The failure's signature, as a summary gives it.
        reason: Why it is accepted, such as a link to the bug report.
        workload: Only in runs of this workload.
        faults: Only in runs in which all these kinds of faults were injected.
        system: Only in runs of the system with this name or file name.
        nodes: Only in runs with this many nodes.
        set: Only in runs that set these options of the system.
        option: Only in runs that set these options of the workload.
    """

    signature: str
    reason: str
    workload: str | None = None
    faults: tuple[str, ...] = ()
    system: str | None = None
    nodes: int | None = None
    set: dict[str, str | int | float | bool] = {}
    option: dict[str, str | int | float | bool] = {}

    @property
    def conditions(self) -> str:
        """Return the conditions as they are written in the file, such as "nodes = 1"; or ""."""
        fields = {
            **{name: getattr(self, name) for name in ("system", "workload", "faults", "nodes")},
            **{f"set.{name}": value for name, value in self.set.items()},
            **{f"option.{name}": value for name, value in self.option.items()},
        }
        return ", ".join(
            f"{name} = {_toml(it)}" for name, it in fields.items() if it not in (None, ())
        )

    def applies_to(self, options: RunOptions, faults: Collection[str]) -> bool:
        """Return whether a run meets all conditions; ``faults`` were injected, by its journal."""
        injected = {name for fault in faults for name in _fault_aliases(fault, options.faults)}
        return (
            self.workload in (None, options.workload, options.workload_alias)
            and injected.issuperset(self.faults)
            and self.matches_system(options.system)
            and self.nodes in (None, options.nodes)
            and _normalize_settings(self.set) <= _normalize_settings(options.settings)
            and _normalize_settings(self.option) <= _normalize_settings(options.workload_options)
        )

    def matches_system(self, system: str) -> bool:
        name = Path(system).name
        return self.system is None or Path(self.system).name in (name, name.split(":")[0])


class _KnownFailuresFile(Struct, frozen=True, forbid_unknown_fields=True):
    known: tuple[KnownFailure, ...] = ()


def read_known_failures(
    path: Path, systems: Collection[str], workloads: Iterable[str] = (), faults: Iterable[str] = ()
) -> tuple[KnownFailure, ...]:
    """Read a file of known failures; raise ``BadInput`` with line and field if it is wrong.

    An entry about one of ``systems`` may name only stock workloads and faults, and the given ones.
    Other entries may serve another campaign, whose names are not known here.
    """
    file = TomlFile(path)
    entries = file.decode(_KnownFailuresFile).known
    workloads, faults = [*workloads, *WORKLOADS, *WORKLOAD_ALIASES], [*faults, *FAULT_KINDS]
    for number, entry in enumerate(entries):
        if not all((text := entry.signature).partition(": ")):
            problem = (
                f"{text!r} does not have the form 'CHECKER: KIND'; copy the entry from a"
                " campaign's summary"
            )
            raise file.error_at(("known", number, "signature"), problem)
        if not entry.reason.strip():
            raise file.error_at(("known", number, "reason"), "is empty; say why this is accepted")
        if not any(map(entry.matches_system, systems)):
            continue
        if entry.workload is not None and entry.workload not in workloads:
            problem = not_one_of(entry.workload, dict.fromkeys(workloads))
            raise file.error_at(("known", number, "workload"), problem)
        for name in entry.faults:
            if name not in faults:
                raise file.error_at(("known", number, "faults"), unknown_kind_message(name, faults))
    return entries


def without_signatures(
    verdicts: Mapping[str, Verdict], signatures: Collection[str]
) -> dict[str, Invalid]:
    """Return the invalid ones of ``verdicts``, less the anomalies with these ``signatures``."""
    remaining: dict[str, Invalid] = {}
    for name, verdict in verdicts.items():
        if isinstance(verdict, Invalid):
            new = tuple(
                one for one in verdict.anomalies if str(signature_of(name, one)) not in signatures
            )
            if new == verdict.anomalies:
                remaining[name] = verdict
            elif new:  # The counts of the whole may be about the other anomalies.
                remaining[name] = replace(verdict, anomalies=new, more=0, loss="", note="")
    return remaining


def format_known_entries(failures: Iterable[tuple[str, Task, Collection[str]]]) -> list[str]:
    """Return the lines that list each (signature, run, faults) as known, and no more than these.

    The reason is left for the user to give.
    """
    listed: list[tuple[dict[str, str], set[str]]] = []
    for signature, task, faults in sorted(failures, key=lambda it: len(it[2])):
        system = Path(task.given_options.get("system", "")).name
        workload = task.given_options.get("workload", "")
        fields = {"signature": signature, "system": system, "workload": workload}
        if not any(
            other == fields and other_faults.issubset(faults) for other, other_faults in listed
        ):
            listed.append((fields, set(faults)))
    lines: list[str] = []
    for fields, kinds in listed:
        pairs = (*fields.items(), ("faults", sorted(kinds)))
        assignments = (f"{name} = {_toml(value)}" for name, value in pairs if value)
        lines += ("", "[[known]]", *assignments, 'reason = ""  # Say why.')
    return lines[1:]


def _fault_aliases(fault: str, requested: Collection[str]) -> Iterator[str]:
    """Yield the names of an injected ``fault``, in a run that was ``requested`` for these kinds."""
    kinds = {
        it for it in FAULT_KINDS if fault in names_in(templates_of(it, SAMPLE_NODES, FAULT_KINDS))
    }
    yield fault
    yield from (it for it in kinds if it == without_variant(fault) or is_default_variant(it))
    # A journal does not say that a kill is part of "kill:loop", so that counts only if it must be.
    if len(sources := {fault, *kinds}.intersection(requested)) == 1:
        yield from sources


def _normalize_settings(settings: Mapping[str, object]) -> set[tuple[str, str]]:
    """Return (name, value) pairs that are equal however TOML or a command spelled them."""
    synonyms = {"true": "yes", "on": "yes", "false": "no", "off": "no"}
    return {
        (name.replace("_", "-"), synonyms.get(str(value).lower(), str(value)))
        for name, value in settings.items()
    }


def _toml(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)
