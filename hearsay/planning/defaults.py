"""Apply a system's own defaults to what a user types."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hearsay.base.errors import BadOption
from hearsay.base.loading import is_import_path
from hearsay.base.spelling import suggest_choices
from hearsay.options.options import OPTIONS
from hearsay.options.parsing import normalize_options, parse_options, parse_system_settings
from hearsay.options.system_table import BUILT_IN, SYSTEMS
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.options.workload_file import stock_name, workload_import_path, workloads_of
from hearsay.planning.system_file import (
    count_nodes,
    load_system,
)
from hearsay.system_under_test.interface.definition import (
    validate_system,
    with_settings,
)
from hearsay.system_under_test.interface.system import System
from hearsay.workloads.base import Workload


def with_defaults(
    raw_options: Mapping[str, Any], objects: UserObjects = NO_OBJECTS
) -> dict[str, Any]:
    """Return the options that the user gave (``raw_options``), plus the system's own defaults.

    Both are keyed by the names on the command line, such as "option" and "time", and are not yet
    parsed.  The result always names a workload, because parsing ``--option`` depends on it.
    Raises ``BadInput`` if the system cannot be loaded, or does not list that workload.
    """
    options = normalize_options(raw_options)
    name = options["system"] if _is_given(options, "system") else OPTIONS["system"].default
    system = load_system(name, objects)
    settings = parse_system_settings(options)
    system = with_settings(system, settings)
    validate_system(system)
    if name == BUILT_IN:  # Its simulator and its diagnoses read these two among the run's options.
        options = {key: settings[key] for key in ("bug", "reads") if key in settings} | options

    workload = _workload_for(system, options.pop("workload", None))
    if isinstance(workload, Workload):
        import_path = SYSTEMS[name].module if name in SYSTEMS else name
        workload = workload_import_path(import_path, workload)
    elif isinstance(workload, str):
        options = _with_default_workload_options(options, system, workload)

    # This respects the user's number of nodes, and is ``None`` if Hearsay's default applies.
    nodes = count_nodes(system, options.get("nodes"))
    if isinstance(options.get("concurrency"), str):  # "2n" needs the number of nodes.
        nodes = nodes or OPTIONS["nodes"].default

    implied = defaults_of(system, nodes)
    if _is_given(options, "schedule"):
        implied.pop("faults", None)
    # The user's options override the system's defaults; ``nodes`` has already taken both in.
    return {"workload": workload, **implied, **options, "nodes": nodes}


def _is_given(options: Mapping[str, Any], name: str) -> bool:
    # TOML has no null, so "none" means that an option is not given.
    return name in options and options[name] != "none"


def _with_default_workload_options(
    options: dict[str, Any], system: System, workload: str
) -> dict[str, Any]:
    defaults = system.defaults.options.get(stock_name(workload))
    if not defaults:
        return options
    # Parse the user's ``--option`` texts, so that they replace the defaults by name.
    given = parse_options({"workload": workload, "option": options.get("option")})
    return {**options, "option": {**defaults, **given.get("workload_options", {})}}


def defaults_of(system: System, nodes: object) -> dict[str, Any]:
    """Return the defaults that replace Hearsay's in a run of ``system``, by the option's name."""
    timeout_ms = system.defaults.timeout_ms
    defaults: dict[str, Any] = {
        "faults": system.defaults.faults,
        "timeout": None if timeout_ms is None else f"{timeout_ms}ms",
        "time": system.defaults.time_s,
    }
    if isinstance(nodes, int) and nodes > OPTIONS["concurrency"].default:
        defaults["concurrency"] = nodes  # Each node gets a client.
    return {name: value for name, value in defaults.items() if value is not None}


def _workload_for(system: System, requested: object) -> object:
    """Return the entry of ``system.workloads`` that is ``requested``, or else its default.

    The list does not restrict workloads that the user brings along: the system cannot know them.
    """
    listed = workloads_of(system)
    requested = requested or system.defaults.workload
    if requested is None:
        return next(iter(listed.values()), OPTIONS["workload"].default)
    if not listed or not isinstance(requested, str) or is_import_path(requested):
        return requested
    if requested in listed:
        return listed[requested]
    stock_names = (stock_name(entry) for entry in listed.values() if isinstance(entry, str))
    if stock_name(requested) in stock_names:  # The system lists it under another of its names.
        return requested
    hint = suggest_choices(requested, listed)
    raise BadOption("--workload", f"{type(system).__name__} does not list {requested!r}; {hint}")
