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
            there = options.list_options(name, "it", known)
            raise BadInput(
                f"--set {name}: {type(system).__name__} has no such option; {there}"
                " (--option sets those of the workload)"
            )
        try:
            system = options.with_settings(system, {name.replace("-", "_"): text}, System)
        except BadOption as error:
            raise BadInput(f"--set {name}: {error.problem}") from error
    return system


def variants_of(system: System) -> dict[str, tuple[str, ...]]:
    """Return ``system.variants``, with the values as ``--set`` takes them.

    Raises:
        BadInput: It names no option of the system, or a value that the option cannot have.
    """
    where = f"--system: {type(system).__name__}.variants"
    variants: object = system.variants
    if not isinstance(variants, Mapping) or not all(
        isinstance(name, str) and isinstance(values, tuple | list)
        for name, values in variants.items()
    ):
        raise BadInput(
            f'{where} is {variants!r}; it must give options a tuple of values: {{"batch": (1, 8)}}'
        )
    texts = {name: tuple(map(str, values)) for name, values in variants.items()}
    try:
        for name, values in texts.items():
            for text in values:
                with_settings(system, {name: text})
    except BadInput as error:
        raise BadInput(f"{where}: {str(error).removeprefix('--set ')}") from error
    return texts
