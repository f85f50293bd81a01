"""Tell the failures that a user has listed as known from new ones."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.base.printable import printable_json
from hearsay.base.spelling import not_one_of
from hearsay.campaign.sampling.values import pairs_in
from hearsay.campaign.task import SETTING_SHORTCUTS, Task
from hearsay.checker.symptoms import IMPOSSIBLE
from hearsay.checker.verdicts.signature import signature_of
from hearsay.checker.verdicts.verdict import Invalid, Verdict
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    SAMPLE_NODES,
    is_usual_variant,
    names_in,
    templates_of,
    unknown_kind_message,
    without_variant,
)
from hearsay.options.option_types import setting_key
from hearsay.options.options import RunOptions
from hearsay.options.toml_file import TomlFile
from hearsay.workloads.aliases import WORKLOAD_ALIASES
from hearsay.workloads.catalogue import WORKLOADS

LOST_WRITE: Final = "any: lost-write"
STALE_READ: Final = "any: stale-read"
"""The general signatures, which fit all workloads; ``weaker_guarantees`` says what they allow."""

_UNIQUE_FAULTS: Final = frozenset({"power", "disk", "damage", "clock", "upgrade"})
"""No other kind of fault does what one of these does.

The others stand in for each other: a node lags after a partition, but also after a pause or a kill.
"""
_NEAR_MISSES_MAX: Final = 2


class _Comparison(NamedTuple):
    """What a run had, and whether that meets a condition."""

    found: object
    is_met: bool


class KnownFailure(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A ``[[known]]`` table: a failure that is expected, perhaps only in some runs.

    Attributes:
        signature: The failure's signature, as a summary gives it; a list if it has several.
        reason: Why it is accepted, such as a link to the bug report.
        workload: Only in runs of this workload.
        faults: Only in runs in which all these kinds of faults were injected.  A loss of writes is
            allowed after each of them, and after no other; "any: lost-write" needs this field.
        system: Only in runs of the system with this name or file name.
        nodes: Only in runs with this many nodes.
        set: Only in runs that set these options of the system.
        option: Only in runs that set these options of the workload.
    """

    signature: str | tuple[str, ...]
    reason: str
    workload: str | None = None
    faults: tuple[str, ...] = ()
    system: str | None = None
    nodes: int | None = None
    set: dict[str, str | int | float | bool] = {}
    option: dict[str, str | int | float | bool] = {}

    @property
    def signatures(self) -> tuple[str, ...]:
        return (self.signature,) if isinstance(self.signature, str) else self.signature

    @property
    def conditions(self) -> dict[str, str]:
        """Return each condition as it is written in the file: {"nodes": "nodes = 1"}."""
        fields = {
            **{name: getattr(self, name) for name in ("system", "workload", "faults", "nodes")},
            **{f"set.{name}": value for name, value in self.set.items()},
            **{f"option.{name}": value for name, value in self.option.items()},
        }
        given = {name: value for name, value in fields.items() if value not in (None, ())}
        return {name: f"{name} = {_toml(value)}" for name, value in given.items()}

    def differences(self, options: RunOptions, faults: Collection[str]) -> list[str]:
        """Describe each condition that a run misses; ``faults`` were injected, by its journal."""
        actual = self._compare(options, faults)
        differences = []
        for name, condition in self.conditions.items():
            found, is_met = actual[name]
            if not is_met:
                had = "the default" if found is None else _toml(found)
                differences.append(f"{condition}, and this run had {had}")
        return differences

    def _compare(self, options: RunOptions, faults: Collection[str]) -> dict[str, _Comparison]:
        """Map the name of each condition to its comparison with the run."""
        injected = {name for fault in faults for name in _fault_aliases(fault, options.faults)}
        workloads = (options.workload, options.workload_alias)
        # A failover may lose writes after a kill, and also after a partition.
        has_faults = injected.issuperset(self.faults)
        if LOST_WRITE in self.signatures:
            has_faults = not injected.isdisjoint(self.faults)
        actual: dict[str, _Comparison] = {
            "system": _Comparison(Path(options.system).name, self.matches_system(options.system)),
            "workload": _Comparison(options.workload, self.workload in workloads),
            "faults": _Comparison(list(faults), has_faults),
            "nodes": _Comparison(options.nodes, self.nodes == options.nodes),
        }

        settings = {name: getattr(options, name) for name in SETTING_SHORTCUTS} | options.settings
        tables = (("set", self.set, settings), ("option", self.option, options.workload_options))
        for table, wanted, given in tables:
            values = {setting_key(name): value for name, value in given.items()}
            for name, value in wanted.items():
                found = values.get(setting_key(name))
                is_met = found is not None and _normalize(found) == _normalize(value)
                actual[f"{table}.{name}"] = _Comparison(found, is_met)
        return actual

    def named_among(self, options: RunOptions, faults: Iterable[str]) -> frozenset[str]:
        """Return those of a run's ``faults`` that this entry names."""
        names = {fault: set(_fault_aliases(fault, options.faults)) for fault in faults}
        return frozenset(fault for fault in names if names[fault].intersection(self.faults))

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
        if problem := _signature_problem(entry.signatures):
            raise file.error_at(("known", number, "signature"), problem)
        if not entry.reason.strip():
            raise file.error_at(("known", number, "reason"), "is empty; say why this is accepted")
        # An entry for the loss after a power failure must not hide one after a plain kill.
        if LOST_WRITE in entry.signatures and not entry.faults:
            problem = (
                'needs the faults after which writes may be lost, as in faults = ["power"]; the'
                " summary of a campaign without this entry proposes them"
            )
            raise file.error_at(("known", number, "signature"), problem)

        if not any(map(entry.matches_system, systems)):
            continue
        if entry.workload is not None and entry.workload not in workloads:
            problem = not_one_of(entry.workload, dict.fromkeys(workloads))
            raise file.error_at(("known", number, "workload"), problem)
        for name in entry.faults:
            if name not in faults:
                raise file.error_at(("known", number, "faults"), unknown_kind_message(name, faults))
    return entries


def _signature_problem(signatures: Sequence[str]) -> str:
    """Say what is wrong with the signatures of an entry; return "" if nothing is."""
    advice = "copy the entry from a campaign's summary"
    if not signatures:
        return f"is empty; {advice}"
    for text in signatures:
        checker, _, kind = text.partition(": ")
        if not checker or not kind:
            return f"{text!r} does not have the form 'CHECKER: KIND'; {advice}"
        if text.startswith("any: ") and text not in (LOST_WRITE, STALE_READ):
            return not_one_of(text, (LOST_WRITE, STALE_READ))
    return ""


def without_signatures(
    verdicts: Mapping[str, Verdict], signatures: Collection[str]
) -> dict[str, Invalid]:
    """Return the invalid ones of ``verdicts``, less the anomalies with these ``signatures``."""
    remaining: dict[str, Invalid] = {}
    for name, verdict in verdicts.items():
        if isinstance(verdict, Invalid):
            new = tuple(
                anomaly
                for anomaly in verdict.anomalies
                if str(signature_of(name, anomaly)) not in signatures
            )
            if new == verdict.anomalies:
                remaining[name] = verdict
            elif new:  # Clear the totals and notes, which may describe the removed anomalies.
                remaining[name] = replace(verdict, anomalies=new, more=0, loss="", note="")
    return remaining


def near_misses(
    entries: Iterable[KnownFailure],
    found: Mapping[str, Collection[str]],
    options: RunOptions,
    faults: Collection[str],
) -> tuple[str, ...]:
    """Say how a run differs from the closest ``entries``, none of which covers it.

    ``found`` has the run's new signatures, each with its general ones.
    """
    run_signatures = set(found).union(*found.values())
    misses = []
    for entry in entries:
        differences = entry.differences(options, faults)
        if run_signatures.isdisjoint(entry.signatures):
            # A signature reads "CHECKER: KIND: SYMPTOM", and only another symptom is a near miss.
            kinds = [signature.split(": ")[:2] for signature in entry.signatures]
            other = next((own for own in found if own.split(": ")[:2] in kinds), None)
            if other is None:
                continue
            wanted = _toml(entry.signature)
            differences.append(f"signature = {wanted}, and this run had {_toml(other)}")
        misses.append((len(differences), entry.reason, "; and it has ".join(differences)))

    return tuple(
        f'It resembles the known failure "{reason}", but that has {text}.'
        for _, reason, text in sorted(set(misses))[:_NEAR_MISSES_MAX]
    )


def suggest_entry(
    signatures: Sequence[str],
    tasks: Sequence[Task],
    shared: Collection[str],
    needed: Collection[str],
    loss_causes: Iterable[str] = (),
) -> tuple[str, ...]:
    """Return the lines of one entry that lists a failure as known, except for the reason.

    The conditions are what the user has set in all ``tasks``, the runs with this failure, since the
    next campaign chooses the rest anew.

    Args:
        shared: The kinds of faults that all runs with this failure had.
        needed: The kinds that shrinking could neither drop nor weaken.
        loss_causes: The faults after which these runs lost writes.
    """
    faults = tuple(sorted(_UNIQUE_FAULTS.intersection(shared, needed)))
    if LOST_WRITE in signatures:
        faults = tuple(sorted(set(map(_general_name, loss_causes))))
    first, *others = (_conditions_of(task, signatures, faults) for task in tasks)
    conditions = [line for line in first if all(line in other for other in others)]

    signature = signatures[0] if len(signatures) == 1 else signatures
    lines = ["[[known]]", f"signature = {_toml(signature)}", *conditions]
    if shared and not faults:
        lines.append(f"# faults = {_toml(sorted(shared))}  # Name those that the bug needs.")
    return (*lines, 'reason = ""  # Say why.')


def least_likely_first(faults: Iterable[str]) -> list[str]:
    """Sort the possible causes of a loss: a power loss is a likelier one than a kill after it."""
    return sorted(faults, key=lambda fault: (without_variant(fault) in _UNIQUE_FAULTS, fault))


def _general_name(fault: str) -> str:
    """Return "partition" for "partition:isolate", since the next run will have another shape."""
    kind = without_variant(fault)
    return kind if kind in _fault_aliases(fault, ()) else fault


def _conditions_of(task: Task, signatures: Sequence[str], faults: tuple[str, ...]) -> list[str]:
    given = task.given
    typed_by_user = set(map(setting_key, pairs_in(task.fixed.get("option"))))
    workload_options = given.get("workload_options", {})

    # This symptom only says that some answer is wrong, so the entry is limited to one workload.
    is_vague = any(f": {IMPOSSIBLE}" in signature for signature in signatures)
    entry = KnownFailure(
        signature=tuple(signatures),
        reason="",
        system=Path(given["system"]).name if "system" in given else None,
        workload=given.get("workload") if is_vague else None,
        faults=faults,
        nodes=given.get("nodes") if "nodes" in task.fixed else None,
        set=dict(task.settings),
        option={
            name: value
            for name, value in workload_options.items()
            if setting_key(name) in typed_by_user
        },
    )
    return list(entry.conditions.values())


def _fault_aliases(fault: str, requested: Collection[str]) -> Iterator[str]:
    """Yield the names that an entry may use for ``fault``; the run ``requested`` these kinds."""
    # These kinds may inject such a fault: "kill" comes from "kill", but also from "kill:loop".
    kinds = {
        kind
        for kind in FAULT_KINDS
        if fault in names_in(templates_of(kind, SAMPLE_NODES, FAULT_KINDS))
    }
    yield fault
    yield from _UNIQUE_FAULTS & {without_variant(fault)}  # "disk" for "disk:full".
    # Its kind, and variants such as "kill:once" that a kind alone stands for.
    yield from (kind for kind in kinds if kind == without_variant(fault) or is_usual_variant(kind))

    # A journal does not say that a kill is part of "kill:loop".  It counts as one under --faults
    # kill:loop, but not under --faults kill,kill:loop, where it may be either.
    if len(sources := {fault, *kinds}.intersection(requested)) == 1:
        yield from sources


def _normalize(value: object) -> str:
    """Return a text that is the same however TOML or a command spelled ``value``."""
    synonyms = {"true": "yes", "on": "yes", "false": "no", "off": "no"}
    return synonyms.get(str(value).lower(), str(value))


def _toml(value: object) -> str:
    return printable_json(value)
