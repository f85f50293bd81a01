"""``hearsay workloads`` and ``hearsay faults``: list all workloads and all kinds of faults."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final

from hearsay.checker.base import Checker
from hearsay.errors import BadInput
from hearsay.exit_codes import ExitCode
from hearsay.limits import not_one_of
from hearsay.nemesis.kinds import (
    ANY_CLOCK,
    ANY_FILES,
    ANY_LINES,
    ANY_SYSTEM,
    FAULT_KINDS,
    variants_of,
)
from hearsay.system_under_test.names import NodeId
from hearsay.workloads.catalogue import WORKLOADS, about, all_checkers, options, workload
from hearsay.workloads.options import Option

FIVE: Final = tuple(NodeId(f"n{number}") for number in range(5))
"""Node names of a five-node cluster, which is large enough for every variant of every fault."""


def show_workloads(name: str | None, *, as_json: bool) -> ExitCode:
    """Print a line for each workload, or everything about the workload ``name``.

    Raises:
        BadInput: No workload has that name.
    """
    if name is not None:
        return _show_workload(name, as_json=as_json)
    if as_json:
        print(json.dumps([_workload_json(each) for each in WORKLOADS], indent=2))
        return ExitCode.VALID
    print_columns([(each, _summary(each)) for each in WORKLOADS])
    return ExitCode.VALID


def _show_workload(name: str, *, as_json: bool) -> ExitCode:
    if name not in WORKLOADS:
        raise BadInput(not_one_of(name, WORKLOADS))
    if as_json:
        print(json.dumps(_workload_json(name), indent=2))
        return ExitCode.VALID
    print(about(name).strip())
    print(f"\nCheckers: {', '.join(checker.name for checker in _checkers(name))}.")
    print("\nOptions (--option NAME=VALUE) with their defaults, ranges and meanings:\n")
    print_columns([(one.name, str(one.default), one.range, one.meaning) for one in options(name)])
    print("\nEvery workload also has --rate, --timeout, --concurrency and --reads.")
    return ExitCode.VALID


def show_faults(name: str | None, *, as_json: bool) -> ExitCode:
    """Print a line for each kind of fault, or everything about the kind ``name``.

    Raises:
        BadInput: No kind has that name.
    """
    if name is not None:
        return _show_fault(name, as_json=as_json)
    if as_json:
        print(json.dumps([_fault_json(kind) for kind in FAULT_KINDS], indent=2))
        return ExitCode.VALID
    print_columns([(kind, _systems(kind), known.summary) for kind, known in FAULT_KINDS.items()])
    return ExitCode.VALID


def _show_fault(kind: str, *, as_json: bool) -> ExitCode:
    if kind not in FAULT_KINDS:
        raise BadInput(not_one_of(kind, FAULT_KINDS))
    if as_json:
        print(json.dumps(_fault_json(kind), indent=2))
        return ExitCode.VALID
    print(f"{kind}: {FAULT_KINDS[kind].summary}.")
    print(
        f"\nIt works on {_systems(kind)}. A run with --faults {kind} picks from these variants:\n"
    )
    for variant in variants_of(kind, FIVE):
        print(f"  {variant.describe()}")
    return ExitCode.VALID


def _systems(kind: str) -> str:
    """Return which systems support faults of ``kind``."""
    if kind in (*ANY_CLOCK, *ANY_LINES, *ANY_FILES):
        return "some systems"
    return "any system" if kind in ANY_SYSTEM else "Hearsay's cluster"


def _summary(name: str) -> str:
    return about(name).strip().splitlines()[0]


def _checkers(name: str) -> tuple[Checker, ...]:
    return all_checkers(workload(name))


def _workload_json(name: str) -> dict[str, Any]:
    return {
        "name": name,
        "summary": _summary(name),
        "about": about(name).strip(),
        "checkers": [checker.name for checker in _checkers(name)],
        "options": [_option_json(option) for option in options(name)],
    }


def _option_json(option: Option) -> dict[str, Any]:
    return {
        "name": option.name,
        "default": option.default,
        "range": option.range,
        "meaning": option.meaning,
    }


def _fault_json(kind: str) -> dict[str, Any]:
    return {
        "kind": kind,
        "summary": FAULT_KINDS[kind].summary,
        "any_system": kind in ANY_SYSTEM,
        "faults": [variant.describe() for variant in variants_of(kind, FIVE)],
    }


def print_columns(rows: Sequence[tuple[str, ...]]) -> None:
    """Print one line for each row, aligned but never wrapped, so that grep works on it."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
        print("  ".join(cells).rstrip())
