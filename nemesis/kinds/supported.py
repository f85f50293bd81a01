"""Derive the faults that a system supports from what its class can do.

A fault has *requirements* of three sorts: capabilities such as ``Capability.KILL``, its own classes
such as ``LinkFault``, and the class of its link condition such as ``Lossy``.  A fault is
unsupported if the system lacks one of its requirements, or if this machine forbids the mechanism
that injects it.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache, partial
from typing import Final, TypeAlias

from hearsay.base.errors import BadInput
from hearsay.base.units import SECOND
from hearsay.base.user_errors import defined_at
from hearsay.nemesis.clocks.leased_time import vdso_unsupported_reason
from hearsay.nemesis.controls import Capability
from hearsay.nemesis.faults.base import LinkFault
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import Fault, HealAll
from hearsay.nemesis.faults.network import (
    FlappingPartition,
    LinkConditionFault,
    Partition,
    ResetConnections,
)
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.faults.target import parse_target
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import (
    ALL,
    FAULT_KINDS,
    FaultKind,
    FaultSeries,
    FaultTemplate,
    fixed_templates,
)
from hearsay.nemesis.links.conditions import CUT, Cut, Lossy, RpcFault
from hearsay.nemesis.links.maelstrom.network import NEED_CONNECTIONS, NO_CONNECTIONS
from hearsay.nemesis.schedules.trigger import (
    BecomesLeader,
    ChangesFile,
    LogsLine,
    Restarts,
    Trigger,
)
from hearsay.nemesis.supervisor import trial
from hearsay.system_under_test.interface.addresses import uses_hosts
from hearsay.system_under_test.interface.custom_faults import FaultMethod, fault_methods
from hearsay.system_under_test.interface.definition import MEMBERS
from hearsay.system_under_test.interface.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.interface.system import System, knows_leader, overrides

_Requirement: TypeAlias = Capability | type

_OPT_IN: Final = frozenset(
    {Capability.CLOCK, Capability.DAMAGE, Capability.POWER, Capability.DISK, Capability.CRASH}
)
"""Faults that need one of these are not planned by default, but must be asked for.

Hearsay's mechanisms for them damage files blindly, or change how a program runs.
"""

_NEED_OWN_PROCESSES: Final = (Capability.TERMINATE, Capability.UPGRADE, *_OPT_IN)
"""What Hearsay can do only to processes that it has started."""

_RESERVED_NAMES: Final = frozenset({*FAULT_KINDS, ALL, "none", "custom", "heal-all"})
"""Checkers and reports know a fault by its name alone, so a stock name has only one meaning."""


@dataclass(frozen=True, slots=True)
class Mechanism:
    """A way to inject faults.

    Attributes:
        name: What the list of faults prints after "by", such as "a packet switch".
        unsupported_reason: Finds out, by trying, why it does not work on this machine, and returns
            that with the remedy; or ``None``.  It is called only if a fault that is asked for needs
            it.
    """

    name: str
    unsupported_reason: Callable[[], str | None] = lambda: None


SUPERVISOR: Final = Mechanism("a supervisor of system calls", trial.unsupported_reason)
_METHODS: Final = Mechanism("the system's methods")

_REPEAT_NS: Final = 2 * SECOND
"""A system's own fault that has nothing to undo is repeated at this interval; a guess."""


def catalogue_of(system: System) -> Catalogue:
    """Return the kinds of faults of ``system``: the stock kinds that it supports, and its own.

    Raises:
        BadInput: One of its own faults has a name that is taken, or an unknown target.
    """
    missing = _missing_requirements(system)
    mechanisms = _mechanisms(system)

    def mechanism_of(fault: Fault) -> Mechanism:
        required = _requirements(fault)
        return next((mechanisms[key] for key in mechanisms if key in required), _METHODS)

    # A fault may be impossible on this machine, or for this system.  It is *forbidden* if only the
    # machine stands in its way.
    @cache
    def machine_reason(chosen: Mechanism) -> str | None:
        return chosen.unsupported_reason()

    def system_reason(fault: Fault) -> str | None:
        reason = next((missing[key] for key in _requirements(fault) if key in missing), None)
        if reason is None and isinstance(fault, CrashAt):
            reason = fault.unsupported_reason(at_syscalls=True)
        return f"{type(system).__name__} {reason}" if reason else None

    def unsupported_reason(fault: Fault) -> str | None:
        return system_reason(fault) or machine_reason(mechanism_of(fault))

    def is_forbidden(fault: Fault) -> bool:
        return not system_reason(fault) and bool(machine_reason(mechanism_of(fault)))

    methods = fault_methods(system)
    catalogue = Catalogue(
        kinds={**FAULT_KINDS, **_own_kinds(system, methods)},
        roles=tuple(system.roles),
        unsupported_reason=unsupported_reason,
        is_forbidden=is_forbidden,
        is_default=partial(_is_default, system),
        reports_leader=knows_leader(system),
        unsupported_triggers=_unsupported_triggers(system),
        log_events=tuple(system.logs.events),
        mechanism=lambda fault: mechanism_of(fault).name,
        tolerates=partial(_tolerates_damage, system),
        allows_noop_partitions=isinstance(system.messages, MaelstromNetwork),
    )
    for name, method in methods.items():
        _check_fault_method(name, method, catalogue)
    return catalogue


def _own_kinds(system: System, methods: Mapping[str, FaultMethod]) -> dict[str, FaultKind]:
    kinds = {name: _custom_kind(name, method) for name, method in methods.items()}
    # A class attribute can declare a kind that is made of stock faults.
    # ``getmembers`` would evaluate the annotations, which may name types that are not imported.
    for name, member in inspect.getmembers_static(type(system)):
        if isinstance(member, FaultKind):
            kinds[name.replace("_", "-")] = member
    return kinds


def _is_default(system: System, fault: Fault) -> bool:
    if isinstance(fault, Partition | FlappingPartition) and not overrides(system, "command"):
        # Without ``command``, the nodes run outside Hearsay, and seldom talk to each other through
        # the proxies. So a partition is planned only if the system's own ``cut`` can make it, and
        # that method cannot slow a link down.
        return overrides(system, "cut") and getattr(fault, "how", CUT) == CUT
    return _OPT_IN.isdisjoint(_requirements(fault))


def _tolerates_damage(system: System, fault: Fault) -> bool:
    # ``WipeDisk`` is the only damage without ``how``.
    return getattr(fault, "how", "wipe") in system.files.tolerated


def _check_fault_method(name: str, method: FaultMethod, catalogue: Catalogue) -> None:
    where = f"--system: @fault {name} ({defined_at(method.method)})"
    if name in _RESERVED_NAMES or name.replace("-", "_") in MEMBERS:
        raise BadInput(f"{where}: a stock fault or a member of System has this name; rename it")
    error = catalogue.fault_error(Custom(parse_target(method.target), name))
    if error is not None:
        raise BadInput(f"{where}: {': '.join(error)}")


def _mechanisms(system: System) -> Mapping[_Requirement, Mechanism]:
    """Return the mechanism for each requirement; the first entry that a fault has counts."""
    signals, switch = Mechanism("signals"), Mechanism("a packet switch")
    transport = Mechanism(
        "a router" if isinstance(system.messages, MaelstromNetwork) else "proxies"
    )
    return {
        **({Cut: _METHODS} if overrides(system, "cut") else {}),
        Capability.MEMBERSHIP: _METHODS,
        Capability.CLOCK: Mechanism(
            "patching the process's clock functions", vdso_unsupported_reason
        ),
        **dict.fromkeys((Capability.POWER, Capability.DISK, Capability.CRASH), SUPERVISOR),
        Capability.DAMAGE: Mechanism("changing files"),
        LinkFault: switch if uses_hosts(system) else transport,
        Capability.TERMINATE: signals,
        Capability.PAUSE: _METHODS if overrides(system, "pause") else signals,
        Capability.KILL: _METHODS if overrides(system, "kill") else signals,
    }


def _missing_requirements(system: System) -> Mapping[_Requirement, str]:
    """Return why ``system`` lacks each capability, class of faults or condition that it lacks."""
    return {**_missing_capabilities(system), **_missing_link_support(system)}


def _missing_capabilities(system: System) -> dict[_Requirement, str]:
    missing: dict[_Requirement, str] = {}
    methods: dict[Capability, tuple[str, ...]] = {
        Capability.MEMBERSHIP: ("add_node", "remove_node"),
        Capability.TRANSFER: ("transfer_leadership",),
    }
    if len(system.versions) < 2:
        missing[Capability.UPGRADE] = 'needs versions = ("OLD", "NEW") for that'
    if not system.allows_downgrade:
        missing[Capability.DOWNGRADE] = "needs allows_downgrade = True for that"

    if not overrides(system, "command"):
        # Hearsay has no processes to work on, so it can only call the system's methods.
        missing |= dict.fromkeys(_NEED_OWN_PROCESSES, "runs outside Hearsay")
        methods |= {Capability.KILL: ("kill", "start"), Capability.PAUSE: ("pause", "resume")}
    for capability, names in methods.items():
        if not all(overrides(system, name) for name in names):
            missing[capability] = f"needs {' and '.join(f'{name}()' for name in names)} for that"
    return missing


def _missing_link_support(system: System) -> dict[_Requirement, str]:
    missing: dict[_Requirement, str] = {}
    if isinstance(system.messages, MaelstromNetwork):
        missing |= dict.fromkeys((ResetConnections, *NEED_CONNECTIONS), NO_CONNECTIONS)
    elif uses_hosts(system):
        missing[RpcFault] = (
            "uses --network hosts, where Hearsay sees only packets and not calls; use --network"
            " proxies"
        )
    elif system.messages in (None, "lines"):
        missing[RpcFault] = (
            'must declare messages = "grpc", so that the proxies can recognize single calls'
        )
    if not uses_hosts(system) and system.messages is None:
        missing[Lossy] = (
            'must declare messages = "lines" or "grpc", so that the proxies can recognize single'
            " messages, or run with --network hosts"
        )
    return missing


def _unsupported_triggers(system: System) -> Mapping[type[Trigger], str]:
    """Return why Hearsay cannot see each kind of event that it cannot see in ``system``."""
    name = type(system).__name__
    unsupported: dict[type[Trigger], str] = {}
    if not knows_leader(system):
        unsupported[BecomesLeader] = f"{name} needs leader() or status() for that"
    if not overrides(system, "command"):
        reason = f"{name} runs outside Hearsay, which sees neither its logs nor its files"
        unsupported |= {LogsLine: reason, ChangesFile: reason}
        if not overrides(system, "start"):
            unsupported[Restarts] = f"{name} needs kill() and start() for that"
    return unsupported


def _requirements(fault: Fault) -> tuple[_Requirement, ...]:
    """Return the capabilities that ``fault`` needs, its classes, and that of its condition."""
    if isinstance(fault, HealAll):
        return ()
    condition = [type(fault.condition)] if isinstance(fault, LinkConditionFault) else []
    return (*fault.needs, *type(fault).__mro__, *condition)


def _custom_kind(name: str, method: FaultMethod) -> FaultKind:
    fault = Custom(parse_target(method.target), name)
    template: FaultTemplate = fault
    if not method.has_undo:
        template = FaultSeries(faults=(fault,), period_ns=_REPEAT_NS, active_ns=0)
    return FaultKind(method.summary or "a fault of the system's own", fixed_templates(template))
