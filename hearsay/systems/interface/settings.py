"""Apply ``--set NAME=VALUE`` to a system, whose options are declared like a workload's."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hearsay.errors import BadInput
from hearsay.systems.interface.system import System
from hearsay.workloads import options
from hearsay.workloads.errors import BadOption


def options_of(system: System) -> dict[str, Any]:
    """Return the type of each option of ``system`` by its name.

    Raises:
        BadInput: A type annotation in the system's class cannot be resolved.
    """
    try:
        return {one.attribute: one.kind for one in options.options_of(system, System)}
    except BadOption as error:
        raise BadInput(f"--system: {error.problem}") from error


def with_settings(system: System, settings: Mapping[str, str]) -> System:
    """Return a copy of ``system`` with ``settings`` applied to its options.

    Raises:
        BadInput: It has no such option, or the option cannot have that value.
    """
    for name, text in settings.items():
        known = options_of(system)
        if name.replace("-", "_") not in known:
            there = f"it has {', '.join(known)}" if known else "it has none"
            raise BadInput(f"--set {name}: {type(system).__name__} has no such option; {there}")
        try:
            system = options.with_settings(system, {name.replace("-", "_"): text}, System)
        except BadOption as error:
            raise BadInput(f"--set {name}: {error.problem}") from error
    return system
