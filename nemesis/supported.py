"""Derive the faults that a system supports from what its class can do."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.base.mistakes import defined_at
from hearsay.base.names import SECOND
from hearsay.nemesis.catalogue import Catalogue
from hearsay.nemesis.clocks.leased_time import vdso_obstacle
from hearsay.nemesis.fault import Fault, HealAll
from hearsay.nemesis.faults.base import LinkFault
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.network import (
    CUT,
    FlappingPrimary,
    Imposed,
    Partition,
    ResetConnections,
)
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.kinds import ALL, FAULT_KINDS, FaultKind, FaultSeries, Form, always
from hearsay.nemesis.links.conditions import Cut, Lossy, RpcFault
from hearsay.nemesis.links.maelstrom.network import NEED_CONNECTIONS, NO_CONNECTIONS
from hearsay.nemesis.links.switch.hosts import why_no_hosts
from hearsay.nemesis.parts import Capability
from hearsay.nemesis.supervisor import probe
from hearsay.nemesis.target import parse_target
from hearsay.nemesis.trigger import ChangesFile, Leads, LogsLine, Restarts, Trigger
from hearsay.system_under_test.custom_faults import FaultMethod, fault_methods
from hearsay.system_under_test.definition import MEMBERS
from hearsay.system_under_test.maelstrom_network import MaelstromNetwork
from hearsay.system_under_test.system import System, knows_leader, overrides

_ON_REQUEST: Final = frozenset(
    {Capability.CLOCK, Capability.DAMAGE, Capability.POWER, Capability.DISK, Capability.CRASH}
)
"""Hearsay's means for these damage files blindly, or change how a program runs."""

_TAKEN: Final = frozenset({*FAULT_KINDS, ALL, "none", "custom", "heal-all"})
"""Checkers and reports know a fault by its name alone, so a stock name has only one meaning."""


@dataclass(frozen=True, slots=True)
class Means:
    """A way to inject faults.

    Attributes:
        name: What the list of faults prints after "by", such as "a packet switch".
        obstacle: Finds out, by trying, why it does not work on this machine, and returns that with
            the remedy; or ``None``.  It is called only if a fault that is asked for needs it.
    """

    name: str
    obstacle: Callable[[], str | None] = lambda: None


SUPERVISOR: Final = Means("a supervisor of system calls", probe.obstacle)
_METHODS: Final = Means("the system's methods")

_REPEAT_NS: Final = 2 * SECOND
"""The time between two faults that happen at once, while it is their kind's turn."""


def catalogue_of(system: System) -> Catalogue:
    """Return the kinds of faults of ``system``: the stock kinds that it can suffer, and its own.

    Raises:
        BadInput: One of its own faults has a name that is taken, or an unknown target.
    """
    lacking = _lacking(system)
    table = _means(system)

    def means(fault: Fault) -> Means:
        return next((table[need] for need in table if need in _needs(fault)), _METHODS)

    @cache
    def tried(chosen: Means) -> str | None:
        return chosen.obstacle()

    def obstacle(fault: Fault) -> str | None:
        why = next((lacking[need] for need in _needs(fault) if need in lacking), None)
        if why is None and isinstance(fault, CrashAt):
            why = fault.why_unknown(at_calls=True)
        return f"{type(system).__name__} {why}" if why else tried(means(fault))

    def is_routine(fault: Fault) -> bool:
        if isinstance(fault, Partition | FlappingPrimary) and not overrides(system, "command"):
            # Nodes that run elsewhere seldom talk to each other through the proxies.
            return overrides(system, "cut") and getattr(fault, "how", CUT) == CUT
        return _ON_REQUEST.isdisjoint(_needs(fault))

    def tolerates(fault: Fault) -> bool:
        return getattr(fault, "how", "wipe") in system.files.tolerated

    methods = fault_methods(system)
    own = {name: _kind(name, each) for name, each in methods.items()}
    # A class attribute can declare a kind that is made of stock faults.
    for name, member in inspect.getmembers(type(system), lambda it: isinstance(it, FaultKind)):
        own[name.replace("_", "-")] = member
    catalogue = Catalogue(
        kinds={**FAULT_KINDS, **own},
        roles=tuple(system.roles),
        obstacle=obstacle,
        is_routine=is_routine,
        unseen=_unseen(system),
        log_events=tuple(system.logs.events),
        means=lambda fault: means(fault).name,
        tolerates=tolerates,
        allows_void_partitions=isinstance(system.messages, MaelstromNetwork),
    )
    for name, each in methods.items():
        where = f"--system: @fault {name} ({defined_at(each.method)})"
        if name in _TAKEN or name.replace("-", "_") in MEMBERS:
            raise BadInput(f"{where}: a stock fault or a member of System has this name; rename it")
        if (refusal := catalogue.refusal(Custom(parse_target(each.target), name))) is not None:
            raise BadInput(f"{where}: {': '.join(refusal)}")
    return catalogue


def _means(system: System) -> Mapping[object, Means]:
    """Return the means for each need of a fault; the first entry that a fault needs counts."""
    signals, switch = Means("signals"), Means("a packet switch", why_no_hosts)
    carrier = Means("a router" if isinstance(system.messages, MaelstromNetwork) else "proxies")
    return {
        **({Cut: _METHODS} if overrides(system, "cut") else {}),
        Capability.MEMBERSHIP: _METHODS,
        Capability.CLOCK: Means("a patch in the vDSO", vdso_obstacle),
        **dict.fromkeys((Capability.POWER, Capability.DISK, Capability.CRASH), SUPERVISOR),
        Capability.DAMAGE: Means("changing files"),
        LinkFault: switch if system.network == "hosts" else carrier,
        Capability.TERMINATE: signals,
        Capability.PAUSE: _METHODS if overrides(system, "pause") else signals,
        Capability.KILL: _METHODS if overrides(system, "kill") else signals,
    }


def _lacking(system: System) -> Mapping[object, str]:
    """Return why ``system`` lacks each capability, class of faults or condition that it lacks."""
    lacking: dict[object, str] = {}
    methods: dict[Capability, tuple[str, ...]] = {
        Capability.MEMBERSHIP: ("add_node", "remove_node"),
        Capability.TRANSFER: ("transfer_leadership",),
    }
    if not overrides(system, "command"):
        lacking |= dict.fromkeys((Capability.TERMINATE, *_ON_REQUEST), "runs outside Hearsay")
        methods |= {Capability.KILL: ("kill", "start"), Capability.PAUSE: ("pause", "resume")}
    for capability, names in methods.items():
        if not all(overrides(system, name) for name in names):
            lacking[capability] = f"needs {' and '.join(f'{name}()' for name in names)} for that"
    if isinstance(system.messages, MaelstromNetwork):
        lacking |= dict.fromkeys((ResetConnections, *NEED_CONNECTIONS), NO_CONNECTIONS)
    elif system.network == "hosts":
        lacking[RpcFault] = "runs on hosts, where Hearsay sees no calls; use --network proxies"
    elif system.messages in (None, "lines"):
        lacking[RpcFault] = "makes calls that proxies cannot tell apart; see System.messages"
    if system.network != "hosts" and system.messages is None:
        lacking[Lossy] = "sends messages that proxies cannot tell apart; see System.messages"
    return lacking


def _unseen(system: System) -> Mapping[type[Trigger], str]:
    """Return why Hearsay cannot see each kind of event that it cannot see in ``system``."""
    name = type(system).__name__
    unseen: dict[type[Trigger], str] = {}
    if not knows_leader(system):
        unseen[Leads] = f"{name} needs leader() or status() for that"
    if not overrides(system, "command"):
        why = f"{name} runs outside Hearsay, which sees neither its logs nor its files"
        unseen |= {LogsLine: why, ChangesFile: why}
        if not overrides(system, "start"):
            unseen[Restarts] = f"{name} needs kill() and start() for that"
    return unseen


def _needs(fault: Fault) -> tuple[object, ...]:
    """Return the capabilities that ``fault`` needs, its classes, and that of its condition."""
    if isinstance(fault, HealAll):
        return ()
    condition = [type(fault.condition)] if isinstance(fault, Imposed) else []
    return (*fault.needs, *type(fault).__mro__, *condition)


def _kind(name: str, method: FaultMethod) -> FaultKind:
    fault = Custom(parse_target(method.target), name)
    form: Form = fault
    if not method.holds:
        form = FaultSeries(faults=(fault,), period_ns=_REPEAT_NS, held_ns=0)
    return FaultKind(method.summary or "a fault of the system's own", always(form))
