"""Read a user's subclass of ``System``: check its members, and find its options and roles."""

from __future__ import annotations

import inspect
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields
from difflib import get_close_matches
from functools import cache
from itertools import count, permutations, starmap
from pathlib import Path
from typing import Any, Final

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.names import NodeId
from hearsay.base.spelling import not_one_of
from hearsay.system_under_test.interface.addresses import fixed_addresses
from hearsay.system_under_test.interface.custom_faults import fault_methods
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.settings import (
    Campaign,
    Clients,
    Defaults,
    Files,
    Logs,
    require_positive,
    require_tuple,
)
from hearsay.system_under_test.interface.system import (
    BASES,
    Reconfigurable,
    System,
    declares,
    overrides,
)
from hearsay.workloads import options
from hearsay.workloads.errors import BadSetting

NETWORKS: Final = ("proxies", "hosts")

MEMBERS: Final = {name: base for base in BASES for name in vars(base) if not name.startswith("_")}
"""The class to which each member belongs."""

_HINT_FOR_SETTING: Final = {
    field.name: f"write {group.__name__.lower()} = {group.__name__}({field.name}=...)"
    for group in (Clients, Files, Logs)
    for field in fields(group)
    if field.name not in MEMBERS
}
"""The hint for each setting that belongs in a group, if it is written on the system itself."""

_SIMILARITY_MIN: Final = 0.85
"""A name that is this similar to a member's may be a misspelling; a guess."""

_METHOD_PAIRS: Final = (("pause", "resume"), ("cut", "heal"), ("remove_node", "add_node"))
"""Methods of which one undoes the other."""


def validate_system(system: System) -> None:
    """Raise ``BadInput`` if the class of ``system`` lacks a method, or a member is wrong."""
    try:
        _check_names(system)
        _check_methods(system)
        _check_attributes(system)
        _check_programs(system)
    except ValueError as error:
        raise BadOption("--system", str(error)) from error
    fixed_addresses(system, nodes_by_role(system))  # These two raise their own errors.


def _check_names(system: System) -> None:
    """Refuse a name that looks like a member of ``System``, but that Hearsay would ignore.

    Otherwise a misspelled method or a misplaced setting could make a correct server look broken.
    """
    set_on_instance = getattr(system, "__dict__", {}).keys()
    for name in sorted(set_on_instance & _HINT_FOR_SETTING.keys()):
        if _is_distinctive(name):
            raise ValueError(
                f"{type(system).__name__}.{name} would be ignored; {_HINT_FOR_SETTING[name]}"
            )

    defined = frozenset(name for _, name in _user_members(system))
    for owner, name in _user_members(system):
        if (advice := _advice(system, owner, name, defined)) is not None:
            where = f"{owner.__name__}.{name} ({_source_location(owner, name)})"
            raise ValueError(f"{where} would be ignored; {advice}")


def _advice(system: System, owner: type, name: str, defined: frozenset[str]) -> str | None:
    """Return what to do about ``name`` in ``owner``; ``None`` if it is all right."""
    if name in MEMBERS:
        return _advice_on_bases(system, owner, name)

    intended = _closest_member(name, defined)
    if intended is None:
        return None
    # A name that merely resembles a member may be the user's own option or helper.
    is_misplaced_setting = intended in _HINT_FOR_SETTING and _is_distinctive(name)
    if not is_misplaced_setting and (name in options_of(system) or _is_used(system, name)):
        return None
    return _HINT_FOR_SETTING.get(intended, f"did you mean {intended}?")


def _advice_on_bases(system: System, owner: type, name: str) -> str | None:
    """Return what to do if the base classes of ``system`` keep its member ``name`` from working."""
    base = MEMBERS[name]
    if not isinstance(system, base):
        # For example, it has ``status``, but does not inherit from ``Replicated``.
        if name in options_of(system):
            return None
        return f"inherit from hearsay.{base.__name__}, or rename it if it is a helper"

    # In ``class Store(System, Mixin)``, the defaults of ``System`` hide the members of ``Mixin``.
    first = next(kind for kind in type(system).__mro__ if name in vars(kind))
    if first is base:
        return f"put {owner.__name__} before {base.__name__} among the base classes"
    return None


def _is_distinctive(name: str) -> bool:
    """Return whether a user would hardly mean something else by ``name``, as by ``events``."""
    return "_" in name or name == "refusals"


def _user_members(system: System) -> Iterator[tuple[type, str]]:
    faults = fault_methods(system)
    for owner in type(system).__mro__:
        if owner not in BASES:
            for name in vars(owner):
                if not name.startswith("_") and name.replace("_", "-") not in faults:
                    yield owner, name


@cache  # A campaign checks its system for every run that it plans.
def _closest_member(name: str, defined: frozenset[str]) -> str | None:
    """Return the grouped setting or member that ``name`` resembles; skip those in ``defined``."""
    known = [*_HINT_FOR_SETTING, *(member for member in MEMBERS if member not in defined)]
    stem = re.sub("^(is|get|on)_", "", name)  # As in is_ready, get_status and on_setup.
    close = get_close_matches(stem, known, n=1, cutoff=_SIMILARITY_MIN)
    return next(iter(close), None)


def _is_used(system: System, name: str) -> bool:
    """Return whether the files of ``system`` read the attribute ``name``: it is then a helper."""
    for owner in set(type(system).__mro__) - {*BASES}:
        with suppress(OSError, TypeError, KeyError):
            if re.search(rf"self\.{name}\b", inspect.getsource(sys.modules[owner.__module__])):
                return True
    return False


def _source_location(owner: type, name: str) -> str:
    """Return the file and line at which ``owner`` defines ``name``, as far as they are known."""
    try:
        lines, first = inspect.getsourcelines(owner)
    except OSError, TypeError:
        return "in a class without a source file"
    found = (
        index for index, line in enumerate(lines) if re.match(rf"\s+(async )?(def )?{name}\b", line)
    )
    return f"{inspect.getsourcefile(owner)}:{first + next(found, 0)}"


def _check_methods(system: System) -> None:
    name = type(system).__name__
    is_local = overrides(system, "command")
    if is_local == overrides(system, "address"):
        raise ValueError(
            f"{name} needs exactly one of these methods: command() if Hearsay starts the nodes, or"
            " address() of hearsay.Controlled if they run elsewhere"
        )
    if is_local and overrides(system, "start"):
        raise ValueError(f"{name} has command() and start(); only one of them can start nodes")
    for pair in _METHOD_PAIRS:
        for method, other in permutations(pair):
            if overrides(system, method) and not overrides(system, other):
                raise ValueError(f"{name} has {method}(), and needs {other}(), too")
    if isinstance(system.messages, MaelstromNetwork) and not is_local:
        raise ValueError(f"{name} has a MaelstromNetwork, so it needs command()")


def _check_attributes(system: System) -> None:
    name, messages, ports = type(system).__name__, system.messages, system.ports
    for kind in (Files, Logs, Clients, Defaults, Campaign):
        attribute = kind.__name__.lower()  # ``system.files`` must be a ``Files``, and so on.
        value = getattr(system, attribute)
        if not isinstance(value, kind):
            hint = f"; write Files(durable={value!r})" if kind is Files else ""
            raise ValueError(  # noqa: TRY004  It is the user's input.
                f"{name}.{attribute} is {value!r}, not a hearsay.{kind.__name__}{hint}"
            )
    if not isinstance(messages, MaelstromNetwork) and messages not in (None, "lines", "grpc"):
        raise ValueError(
            f'{name}.messages is {messages!r}, not "lines", "grpc" or a MaelstromNetwork'
        )

    _check_guarantees(system)

    require_tuple(f"{name}.ports", ports)
    if not ports:
        raise ValueError(f"{name}.ports is {ports!r}, not a tuple of port names")
    if isinstance(ports, Mapping) and not all(port in range(1, 1 << 16) for port in ports.values()):
        raise ValueError(f"{name}.ports is {ports!r}; ports go from 1 to 65535")
    if system.network not in NETWORKS:
        raise ValueError(f"{name}.network: {not_one_of(str(system.network), NETWORKS)}")


def _check_guarantees(system: System) -> None:
    """Validate the time limits and the flags by which ``system`` declares what it guarantees."""
    name = type(system).__name__
    for limit in ("start_timeout_s", "stop_timeout_s", "recovery_timeout_s"):
        require_positive(f"{name}.{limit}", getattr(system, limit))
    if system.stall_max_s is not None:
        require_positive(f"{name}.stall_max_s", system.stall_max_s)

    for flag in (
        "automatic_failover",
        "allows_downgrade",
        "tolerates_partial_partitions",
        "locks_end_with_holder",
    ):
        value = getattr(system, flag)
        if type(value) is not bool:
            raise ValueError(f"{name}.{flag} is {value!r}, not a bool")
    if system.locks_end_with_holder and system.clients.smart:
        raise ValueError(
            f"{name} has locks_end_with_holder, so each client must stay at the node that holds its"
            " lock; leave out Clients(smart=True)"
        )

    serving: object = system.serving_nodes_min
    if serving is not None and not (type(serving) is int and serving > 0):
        raise ValueError(f"{name}.serving_nodes_min is {serving!r}, not a number of nodes")


def _check_programs(system: System) -> None:
    name = type(system).__name__
    images: object = system.images
    if not isinstance(images, Mapping) or not all(
        isinstance(key, str) and isinstance(source, str | Path) for key, source in images.items()
    ):
        raise ValueError(f'{name}.images is {images!r}, not a dict such as {{"db": "db.tar"}}')

    versions = require_tuple(f"{name}.versions", system.versions)
    texts = {version for version in versions if isinstance(version, str)}
    are_distinct_texts = len(texts) == len(versions)
    if not isinstance(versions, Sequence) or not are_distinct_texts:
        raise ValueError(f"{name}.versions is {versions!r}, not a tuple of different names")


# --- options ---------------------------------------------------------------------------


_STOCK_ATTRIBUTES: Final = Reconfigurable
"""This class has all attributes that Hearsay declares; those are not options of the user's."""


def options_of(system: System) -> dict[str, Any]:
    """Return the type of each option of ``system`` by its name.

    Raises:
        BadInput: A type annotation in the system's class cannot be resolved.
    """
    try:
        return {
            option.attribute: option.kind
            for option in options.declared_options(system, _STOCK_ATTRIBUTES)
        }
    except BadSetting as error:
        raise BadOption("--system", error.problem) from error


def with_settings(system: System, settings: Mapping[str, str], flag: str | None = None) -> System:
    """Return a copy of ``system`` with ``settings`` applied; errors name ``flag`` or ``--set``.

    Raises:
        BadOption: It has no such option, or the option cannot have that value.
    """
    known = options_of(system)
    for name, text in settings.items():
        if name.replace("-", "_") not in known:
            available = options.suggest_options(name, "it", known)
            raise BadOption(
                f"--set {name}",
                f"{type(system).__name__} has no such option; {available}"
                " (--option sets those of the workload)",
            )
        try:
            system = options.with_settings(
                system, {name.replace("-", "_"): text}, _STOCK_ATTRIBUTES
            )
        except BadSetting as error:
            raise BadOption(flag or f"--set {name}", error.problem) from error
    return system


def variants_of(system: System) -> dict[str, tuple[str, ...]]:
    """Return ``system.campaign.variants``, with the values as ``--set`` takes them.

    Raises:
        BadInput: It names no option of the system, or a value that the option cannot have.
    """
    texts = {name: tuple(map(str, values)) for name, values in system.campaign.variants.items()}
    try:
        for name, values in texts.items():
            for text in values:
                with_settings(system, {name: text})
    except BadInput as error:
        where = f"{type(system).__name__}.campaign.variants"
        raise BadOption("--system", f"{where} stands for {error}") from error
    return texts


def has_fixed_size(system: System) -> bool:
    """Return whether campaigns and shrinking must leave the number of nodes as it is."""
    return bool(system.roles or system.loopback_ports) or overrides(system, "address")


def recovery_timeout_s(system: System) -> float:
    """Return the seconds that ``system`` may take to recover after healing.

    A declared limit holds as it is.  The default is never below the limits for a start or a stall.
    """
    if declares(system, "recovery_timeout_s"):
        return system.recovery_timeout_s
    return max(system.recovery_timeout_s, system.start_timeout_s, system.stall_max_s or 0)


def stall_max_s(system: System) -> float:
    """Return the seconds within which a healthy majority of ``system`` must serve."""
    return system.stall_max_s or recovery_timeout_s(system)


# --- roles -----------------------------------------------------------------------------


def nodes_by_role(system: System) -> dict[str, tuple[NodeId, ...]]:
    """Return the nodes of each role, numbered in the order of the roles; {} if there are no roles.

    Raises:
        BadInput: ``roles`` or ``clients.roles`` is wrong.
    """
    name = type(system).__name__
    roles: object = system.roles
    if not isinstance(roles, Mapping) or not all(starmap(_is_role, roles.items())):
        raise BadOption(
            "--system",
            f"{name}.roles is {roles!r}; it must give each role at least one node:"
            ' {"router": 1, "shard": 3}',
        )
    for role in system.clients.roles:
        if role not in roles:
            problem = not_one_of(role, roles) if roles else f"{name} has no roles"
            raise BadOption("--system", f"{name}.clients.roles: {problem}")

    numbers = count()
    return {
        role: tuple(NodeId(f"n{next(numbers)}") for _ in range(size))
        for role, size in roles.items()
    }


def _is_role(name: object, size: object) -> bool:
    return isinstance(name, str) and name != "" and type(size) is int and size > 0
