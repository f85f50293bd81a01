"""Apply a system's own defaults to what a user types, and spell a run's command despite them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from hearsay.base.errors import BadOption
from hearsay.base.loading import names_code
from hearsay.base.spelling import choose_from
from hearsay.planning.system_file import (
    count_nodes,
    load_system,
)
from hearsay.runs.options import OPTIONS, RunOptions
from hearsay.runs.parsing import read_options, settings_in
from hearsay.runs.system_table import BUILT_IN, SYSTEMS
from hearsay.runs.user_objects import NO_OBJECTS, UserObjects
from hearsay.runs.workload_file import place_in, stock_name, workloads_of
from hearsay.system_under_test.definition import (
    require_complete,
    with_settings,
)
from hearsay.system_under_test.system import System
from hearsay.workloads.base import Workload


def with_defaults(typed: Mapping[str, Any], objects: UserObjects = NO_OBJECTS) -> dict[str, Any]:
    """Return the options that the user gave (``typed``), plus the system's own defaults.

    The result always names a workload, because parsing ``--option`` depends on the workload.
    Raises ``BadInput`` if the system cannot be loaded, or does not list that workload.
    """
    chosen = {name: value for name, value in typed.items() if value is not None}
    name = chosen.get("system", "none")
    name = OPTIONS["system"].default if name == "none" else name
    system = with_settings(load_system(name, objects), settings_in(chosen))
    require_complete(system)
    if name == BUILT_IN:  # Its simulator and its diagnoses read these two among the run's options.
        chosen |= {flag: it for flag, it in settings_in(chosen).items() if flag in ("bug", "reads")}
    wanted = chosen.pop("workload", None) or chosen.pop("workloads", None)
    workload = _workload_for(system, wanted)
    if isinstance(workload, Workload):
        where = SYSTEMS[name].module if name in SYSTEMS else name
        workload = place_in(where, workload)
    elif isinstance(workload, str) and (own := system.defaults.options.get(stock_name(workload))):
        texts = chosen.pop("options", None) or chosen.get("option")
        given = read_options({"workload": workload, "option": texts})
        chosen["option"] = {**own, **given.get("workload_options", {})}
    nodes = count_nodes(system, chosen.get("nodes"))
    if isinstance(chosen.get("concurrency"), str):  # It may be a multiple of the nodes.
        nodes = nodes or OPTIONS["nodes"].default
    return {"workload": workload, **_defaults_of(system, nodes), **chosen, "nodes": nodes}


def command_for(options: RunOptions, system: System) -> str:
    """Return the command that repeats a run of ``system``, which has the run's settings."""
    return options.command(spelled=own_defaults(options, system))


def own_defaults(options: RunOptions, system: System) -> Collection[str]:
    """Return the names of options that a repetition must spell, even if they look like defaults."""
    in_file = () if options.schedule is None else ("faults",)
    return _defaults_of(system, options.nodes).keys() - in_file


def _defaults_of(system: System, nodes: object) -> dict[str, Any]:
    """Return the defaults that replace Hearsay's in a run of ``system``, by the option's name."""
    defaults: dict[str, Any] = {
        "faults": system.defaults.faults,
        "timeout": None
        if (timeout_ms := system.defaults.timeout_ms) is None
        else f"{timeout_ms}ms",
    }
    if isinstance(nodes, int) and nodes > OPTIONS["concurrency"].default:
        defaults["concurrency"] = nodes  # Each node gets a client.
    return {name: value for name, value in defaults.items() if value is not None}


def _workload_for(system: System, wanted: object) -> object:
    """Return the entry of ``system.workloads`` that is ``wanted``, or else its default.

    The list does not restrict workloads that the user brings along: the system cannot know them.
    """
    listed = workloads_of(system)
    wanted = wanted or system.defaults.workload
    if wanted is None:
        return next(iter(listed.values()), OPTIONS["workload"].default)
    if not listed or not isinstance(wanted, str) or names_code(wanted):
        return wanted
    if wanted in listed:
        return listed[wanted]
    if stock_name(wanted) in (stock_name(it) for it in listed.values() if isinstance(it, str)):
        return wanted
    advice = choose_from(wanted, listed)
    raise BadOption("--workload", f"{type(system).__name__} does not list {wanted!r}; {advice}")
