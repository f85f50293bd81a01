"""Load a user's system, and check before a run that it can do what the run needs.

``--system`` names a system as ``store.py``, ``store.py:NAME`` or ``package.module:NAME``. Systems
that come with Hearsay have bare names, such as ``etcd``.
"""

from __future__ import annotations

import copy
import importlib
import importlib.util
import os
import re
import sys
from importlib import metadata
from pathlib import Path

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.installation import DISTRIBUTION
from hearsay.base.loading import files_of, load
from hearsay.base.shell_words import join_words, quote_word
from hearsay.base.spelling import not_one_of
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.supported import catalogue_of
from hearsay.options.options import OPTIONS, RunOptions
from hearsay.options.parsing import refuse_message_limit
from hearsay.options.system_table import SYSTEMS
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.options.workload_file import absolute_import_path
from hearsay.store.project import source_file
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.interface.addresses import uses_hosts
from hearsay.system_under_test.interface.definition import (
    NETWORKS,
    nodes_by_role,
    options_of,
    validate_system,
    with_settings,
)
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.system import System, overrides


def load_catalogue(options: RunOptions, objects: UserObjects = NO_OBJECTS) -> Catalogue:
    """Return the faults of the system of ``options``.

    Raises:
        BadInput: The system cannot be loaded, or is incomplete.
    """
    return catalogue_of(system_for(options, objects))


def load_system(import_path: str, objects: UserObjects = NO_OBJECTS) -> System:
    """Return the system that ``import_path`` names.  This imports, and so runs, the user's code.

    Raises:
        BadInput: There is no such file, module or name, or it is not a ``System``.
    """
    if objects.system is not None:
        return objects.system
    if import_path in SYSTEMS:
        return _load_bundled(import_path)
    _refuse_other_files(import_path)
    if import_path.isidentifier() and importlib.util.find_spec(import_path) is None:
        raise BadOption("--system", not_one_of(import_path, SYSTEMS))
    return load(import_path, System, "--system")


def system_directory(import_path: str) -> Path:
    """Return where the relative paths of a system begin: at its file, if it is the user's own."""
    source = import_path.rpartition(":")[0] or import_path
    files = [] if import_path in SYSTEMS else files_of(source)
    return files[-1].parent if files else Path.cwd()


def code_overrides(system: str | None, run: RunDirectory) -> dict[str, object]:
    """Return the fields of ``RunOptions`` that change if a stored run gets ``--system fixed.py``.

    Raises:
        BadInput: The system cannot be loaded, or the run was simulated.
    """
    if system is None:
        return {}
    record = run.read_record()
    if record.is_simulated:
        raise BadOption("--system", f"{run.path.name} is a simulated run of the built-in cluster")

    import_path = absolute_import_path(
        SYSTEMS[system].module if system in SYSTEMS else system, "system"
    )
    changed: dict[str, object] = {
        "system": system if system in SYSTEMS else import_path,
        "inspector": inspector_of(load_system(system)),
        "images": {},
    }
    if workload := _workload_in_new_system(record, import_path):
        changed["workload_place"] = workload
    return changed


def _workload_in_new_system(record: RunRecord, new_system: str) -> str | None:
    """Return the new import path of the run's workload, if that came with the run's system."""
    workload = record.options.workload_place
    if not workload:
        return None

    # "old.py:system.workloads[bank]" becomes "new.py:system.workloads[bank]".
    if listed := re.search(r"\.workloads\[[\w-]+]$", workload):
        return new_system + listed[0]

    # "old.py:Bank" becomes "new.py:Bank".
    if source_file(workload) == source_file(record.system_place):
        new_file, _, _ = new_system.rpartition(":")
        _, _, name = workload.rpartition(":")
        return f"{new_file}:{name}"
    return None


def system_for(options: RunOptions, objects: UserObjects = NO_OBJECTS) -> System:
    """Return the system of a run; raise ``BadInput`` if it would ignore one of the options."""
    system = with_settings(load_system(options.system, objects), options.settings)
    validate_system(system)

    # These options are short for settings of the built-in cluster.
    reads = None if options.reads == OPTIONS["reads"].default else options.reads
    shortcuts = (
        ("--bug", "bug", options.bug),
        ("--reads", "reads", reads),
        ("--option retries", "retries", options.workload_options.get("retries")),
    )
    for flag, name, value in shortcuts:
        if value is None:
            continue
        if name not in options_of(system):
            raise BadOption(
                flag, f"works only with the built-in cluster, not with {options.system}"
            )
        system = with_settings(system, {name: str(value)}, flag)

    system = with_network(system, options.network)
    if uses_hosts(system):
        _check_hosts_are_possible(system, options)
    if not isinstance(system.messages, MaelstromNetwork):
        refuse_message_limit(options)
    return system


def _check_hosts_are_possible(system: System, options: RunOptions) -> None:
    name = type(system).__name__
    if system.loopback_ports:
        cause, remedy = f"{name}.loopback_ports", "remove it"
    elif system.host_names:
        cause, remedy = f"{name}.host_names", "remove it"
    else:
        cause, remedy = "--network hosts", "use --network proxies"

    if options.network == "proxies":
        raise BadOption("--network", f"{cause} needs hosts, so leave out this option")
    if overrides(system, "address"):
        raise BadInput(
            f"{cause}: the nodes of {name} run outside Hearsay, so it cannot give them hosts;"
            f" {remedy}"
        )
    entry = SYSTEMS.get(options.system)
    if isinstance(system.messages, MaelstromNetwork) or (entry is not None and entry.needs_proxies):
        raise BadInput(f"{cause}: {options.system} runs only with --network proxies")
    if system.loopback_ports and options.deterministic:
        raise BadOption(
            "--deterministic",
            f"{cause} needs routing by port, which the kernel of deterministic runs lacks; leave"
            " out this option",
        )


def with_network(system: System, network: str | None) -> System:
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


def inspector_of(system: System) -> str:
    """Return ``system.inspector``, in a form that holds in every directory."""
    if not isinstance(system.inspector, str):
        name = type(system).__name__
        raise BadInput(f'--system: {name}.inspector must be a text, such as "store.py:Logs"')
    file, colon, name = system.inspector.rpartition(":")
    if not file.endswith(".py"):
        return system.inspector

    # The path is relative to the file of the class that set the attribute.
    owner = next(kind for kind in type(system).__mro__ if "inspector" in vars(kind))
    module_file = getattr(sys.modules.get(owner.__module__), "__file__", "")
    return f"{(Path(module_file).parent / file).resolve()}{colon}{name}"


def count_nodes(system: System, requested: int | None) -> int | None:
    """Return the number of nodes for a run that asks for ``requested``; ``None`` is the default.

    Raises:
        BadInput: The roles of ``system`` are wrong, or it has another number of nodes.
    """
    # A system fixes its number of nodes by declaring their roles, or their ports.
    total = sum(map(len, nodes_by_role(system).values())) or len(system.loopback_ports)
    if total == 0:
        return system.defaults.nodes if requested is None else requested

    if requested not in (None, total):
        attribute = "roles" if system.roles else "loopback_ports"
        raise BadOption(
            "--nodes",
            f"{type(system).__name__}.{attribute} is {dict(getattr(system, attribute))!r}, which"
            f" makes {total} nodes and not {requested}; leave --nodes out",
        )
    return total


def _refuse_other_files(import_path: str) -> None:
    """Raise ``BadInput`` if ``import_path`` names a file that is not Python, and no module."""
    path = import_path.rpartition(":")[0] or import_path
    if path.endswith(".py") or files_of(path):
        return
    if path.endswith((".yaml", ".yml")):
        raise BadOption(
            "--system",
            f"{path} is a YAML file, but a system is described in Python, because Hearsay also"
            " needs a client that calls it. If this is a Compose file, run 'hearsay init' and name"
            " your image in the file that it writes (see 'hearsay docs images'). To let Docker"
            " Compose run the containers instead, start from 'hearsay docs compose/system.py'.",
        )
    if path.endswith(".toml"):
        raise BadOption(
            "--system",
            f"{path} is not a Python file. If it describes a campaign, run: hearsay campaign"
            f" {quote_word(path)}",
        )
    if "/" in path or os.path.exists(path):  # noqa: PTH110  It never raises.
        raise BadOption(
            "--system",
            f"{path} is not a Python file. Hearsay needs a short one that says how to start your"
            " server and how to call it; 'hearsay init' writes one that you can adapt.",
        )


def _load_bundled(name: str) -> System:
    """Return a system that comes with Hearsay.

    Raises:
        BadInput: The Python package that its clients use is not installed.
    """
    try:
        system: System = importlib.import_module(SYSTEMS[name].module).system
    except ModuleNotFoundError as error:
        raise BadInput(
            f"--system {name}: the Python package {error.name} is not installed;"
            f" try: {install_command(name.partition('_')[0])}"
        ) from error
    return system


def install_command(extra: str) -> str:
    """Return the command that adds the packages of one of Hearsay's extras to this environment."""
    marker = f'; extra == "{extra}"'
    requirements = metadata.requires(DISTRIBUTION) or ()
    packages = [
        requirement.removesuffix(marker)
        for requirement in requirements
        if requirement.endswith(marker)
    ]
    if importlib.util.find_spec("pip") is None:  # uv makes environments without it.
        return join_words(["uv", "pip", "install", *packages, "--python", sys.executable])
    return join_words([sys.executable, "-m", "pip", "install", *packages])
