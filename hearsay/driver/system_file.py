"""Load a user's system, and check before a run that it can do what the run needs.

``--system`` names a system as ``store.py``, ``store.py:NAME`` or ``package.module:NAME``. Systems
that come with Hearsay have bare names, such as ``etcd``.
"""

from __future__ import annotations

import copy
import importlib
import importlib.util
import re
import shlex
import sys
from collections.abc import Collection, Mapping
from importlib import metadata
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption, EnvironmentFailure
from hearsay.base.loading import load, names_code
from hearsay.base.operating_system import require_linux
from hearsay.base.spelling import choose_from, not_one_of
from hearsay.judging.asked import with_promise
from hearsay.judging.inspector import inspector_class
from hearsay.machine.machine import require_machine
from hearsay.machine.settings import machine_settings
from hearsay.nemesis.catalogue import Catalogue
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.links.switch.hosts import why_no_hosts
from hearsay.nemesis.schedule import Schedule
from hearsay.nemesis.supported import catalogue_of
from hearsay.runs.options import OPTIONS, RunOptions
from hearsay.runs.project import file_named
from hearsay.runs.resolve import (
    absolute,
    place_in,
    read_options,
    refuse_message_limit,
    settings_in,
    stock_name,
    workloads_of,
)
from hearsay.runs.store import RunDirectory
from hearsay.runs.system_table import BUILT_IN, SYSTEMS
from hearsay.system_under_test.definition import (
    NETWORKS,
    nodes_by_role,
    options_of,
    require_complete,
    with_settings,
)
from hearsay.system_under_test.maelstrom import MaelstromNetwork
from hearsay.system_under_test.system import System, overrides
from hearsay.workloads.base import Workload


def prepare(options: RunOptions, schedule: Schedule) -> tuple[System, RunOptions]:
    """Load the system of ``options``, apply the ``--set`` values, and check that it fits the run.

    Returns:
        The system, and the options of the run, which now include its consistency guarantee.

    Raises:
        BadInput: The system cannot be loaded, is incomplete, or does not support a planned fault;
            or what it promises does not fit the workload.
        EnvironmentFailure: This machine cannot make live runs.
    """
    require_linux()
    system = _system_for(options)
    _count_nodes(system, options.nodes)
    if options.deterministic:
        if overrides(system, "address"):
            raise BadOption(
                "--deterministic",
                f"the nodes of {type(system).__name__} run outside Hearsay, where virtual time"
                " cannot reach; make a live run",
            )
        require_machine(machine_settings(options.machine, options.seed))
    if system.network == "hosts":
        if not options.deterministic and (obstacle := why_no_hosts()) is not None:
            raise EnvironmentFailure(f"--network hosts: {obstacle}")
        options = replace(options, network=system.network)
    try:
        catalogue_of(system).check(schedule)  # A run that is repeated brings its schedule along.
    except MalformedSchedule as error:
        raise BadOption("--system", f"the schedule does not fit: {error}") from error
    options = replace(options, inspector=_inspector_of(system), stall_max_s=system.stall_max_s)
    options = replace(options, automatic_failover=system.automatic_failover)
    inspector_class(options)  # A mistake in its name must not show only when the run is over.
    return system, with_promise(options, system.promises)


def load_catalogue(options: RunOptions) -> Catalogue:
    """Return the faults of the system of ``options``.

    Raises:
        BadInput: The system cannot be loaded, or is incomplete.
    """
    return catalogue_of(_system_for(options))


def with_defaults(typed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options that the user gave (``typed``), plus the system's own defaults.

    The result always names a workload, because parsing ``--option`` depends on the workload.
    Raises ``BadInput`` if the system cannot be loaded, or does not list that workload.
    """
    chosen = {name: value for name, value in typed.items() if value is not None}
    name = chosen.get("system", "none")
    name = OPTIONS["system"].default if name == "none" else name
    system = with_settings(load_system(name), settings_in(chosen))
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
    nodes = _count_nodes(system, chosen.get("nodes"))
    if isinstance(chosen.get("concurrency"), str):  # It may be a multiple of the nodes.
        nodes = nodes or OPTIONS["nodes"].default
    return {"workload": workload, **_defaults_of(system, nodes), **chosen, "nodes": nodes}


def command_for(options: RunOptions) -> str:
    """Return the command that repeats a run; raise ``BadInput`` if its system cannot be loaded."""
    return options.command(spelled=own_defaults(options))


def own_defaults(options: RunOptions) -> Collection[str]:
    """Return the names of options that a repetition must spell, even if they look like defaults."""
    system = with_settings(load_system(options.system), options.settings)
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
    listed, wanted = workloads_of(system), wanted or system.defaults.workload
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


def load_system(where: str) -> System:
    """Return the system that ``where`` names.  This imports, and so runs, the user's code.

    Raises:
        BadInput: There is no such file, module or name, or it is not a ``System``.
    """
    if where in SYSTEMS:
        return _bundled(where)
    if where.isidentifier() and importlib.util.find_spec(where) is None:
        raise BadOption("--system", not_one_of(where, SYSTEMS))
    return load(where, System, "--system")  # type: ignore[type-abstract]  # Only for isinstance.


def code_from(system: str | None, run: RunDirectory) -> dict[str, str | None]:
    """Return the options of ``run`` that ``--system`` replaces, as ``in_project`` takes them.

    Raises:
        BadInput: The system cannot be loaded, or the run was simulated.
    """
    if system is None:
        return {}
    record = run.read_record()
    if record.is_simulated:
        raise BadOption("--system", f"{run.path.name} is a simulated run of the built-in cluster")
    import_path = absolute(SYSTEMS[system].module if system in SYSTEMS else system, "system")
    named: dict[str, str | None] = {
        "system": system if system in SYSTEMS else import_path,
        "inspector": _inspector_of(load_system(system)),
    }
    workload = record.options.workload_place or ""
    if listed := re.search(r"\.workloads\[[\w-]+]$", workload):
        named["workload_place"] = import_path + listed[0]
    elif workload and file_named(workload) == file_named(record.system_place):
        named["workload_place"] = f"{import_path.rpartition(':')[0]}:{workload.rpartition(':')[2]}"
    return named


def _system_for(options: RunOptions) -> System:
    """Return the system of a run; raise ``BadInput`` if it would ignore one of the options."""
    system = with_settings(load_system(options.system), options.settings)
    require_complete(system)
    special = {
        "--bug": options.bug,
        "--reads": None if options.reads == OPTIONS["reads"].default else options.reads,
        "--option retries": options.workload_options.get("retries"),
    }
    for flag, value in special.items():
        name = flag.split()[-1].lstrip("-")
        if value is not None and name not in options_of(system):
            raise BadOption(
                flag, f"works only with the built-in cluster, not with {options.system}"
            )
        system = system if value is None else with_settings(system, {name: str(value)}, flag)
    system = on_network(system, options.network)
    if system.network == "hosts" and overrides(system, "address"):
        raise BadInput(
            f"--network hosts: the nodes of {type(system).__name__} run outside Hearsay, where"
            " hosts cannot reach; use --network proxies"
        )
    entry = SYSTEMS.get(options.system)
    is_routed = isinstance(system.messages, MaelstromNetwork)
    if not is_routed:
        refuse_message_limit(options)
    if system.network == "hosts" and (is_routed or (entry is not None and entry.needs_proxies)):
        raise BadInput(f"--network hosts: {options.system} runs only with --network proxies")
    return system


def on_network(system: System, network: str | None) -> System:
    """Return ``system`` with the ``network`` that a run names, if it names one.

    Raises:
        BadInput: There is no such network.
    """
    if network is None or network == system.network:
        return system
    if network not in NETWORKS:
        raise BadOption("--network", not_one_of(network, NETWORKS))
    changed = copy.copy(system)
    vars(changed)["network"] = network  # It may be a frozen dataclass.
    if changed.network != network:
        raise BadOption("--network", f"{type(system).__name__}.network is a property, and decides")
    return changed


def _inspector_of(system: System) -> str:
    """Return ``system.inspector``, in a form that holds in every directory."""
    if not isinstance(system.inspector, str):
        name = type(system).__name__
        raise BadInput(f'--system: {name}.inspector must be a text, such as "store.py:LogsLine"')
    file, colon, name = system.inspector.rpartition(":")
    if not file.endswith(".py"):
        return system.inspector
    owner = next(kind for kind in type(system).__mro__ if "inspector" in vars(kind))
    beside = getattr(sys.modules.get(owner.__module__), "__file__", "")
    return f"{(Path(beside).parent / file).resolve()}{colon}{name}"


def _bundled(name: str) -> System:
    """Return a system that comes with Hearsay.

    Raises:
        BadInput: The Python package that its clients use is not installed.
    """
    try:
        system: System = importlib.import_module(SYSTEMS[name].module).system
    except ModuleNotFoundError as error:
        raise BadInput(
            f"--system {name}: the Python package {error.name} is not installed;"
            f" try: {_install_command(name.partition('_')[0])}"
        ) from error
    return system


def _install_command(extra: str) -> str:
    """Return the command that adds the packages of one of Hearsay's extras to this environment."""
    marker = f'; extra == "{extra}"'
    needs = metadata.requires("hearsay") or ()
    packages = [need.removesuffix(marker) for need in needs if need.endswith(marker)]
    if importlib.util.find_spec("pip") is None:  # uv makes environments without it.
        return shlex.join(["uv", "pip", "install", *packages, "--python", sys.executable])
    return shlex.join([sys.executable, "-m", "pip", "install", *packages])


def _count_nodes(system: System, wanted: int | None) -> int | None:
    """Return the number of nodes for a run that asks for ``wanted``; ``None`` is the default.

    Raises:
        BadInput: The roles of ``system`` are wrong, or add up to another number.
    """
    total = sum(map(len, nodes_by_role(system).values()))
    if total and wanted not in (None, total):
        raise BadOption(
            "--nodes",
            f"{type(system).__name__}.roles is {dict(system.roles)!r}, which makes"
            f" {total} nodes and not {wanted}; leave --nodes out",
        )
    return total or wanted or system.defaults.nodes
