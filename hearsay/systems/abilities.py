"""Derive the faults that a system suffers from what its class can do."""

from __future__ import annotations

import inspect
from collections.abc import Mapping
from functools import cache
from typing import Final

from hearsay.errors import BadInput
from hearsay.mistakes import defined_at
from hearsay.nemesis.catalogue import CRASHES_AT_STEPS, Catalogue
from hearsay.nemesis.fault import (
    CrashAt,
    Custom,
    Fault,
    FlappingPrimary,
    HealAll,
    TearLog,
)
from hearsay.nemesis.faults.base import LinkFault
from hearsay.nemesis.faults.damage import is_damage, needs_files
from hearsay.nemesis.faults.network import CUT, Imposed, Partition, ResetConnections
from hearsay.nemesis.kinds import FAULT_KINDS, FaultKind, FaultSeries, Form, always
from hearsay.nemesis.target import parse_target
from hearsay.nemesis.trigger import ChangesFile, Leads, LogsLine, Restarts, Trigger
from hearsay.runs.options import ALL
from hearsay.system_under_test.conditions import Cut, Lossy, RpcFault
from hearsay.system_under_test.control import (
    Corruptible,
    Crashable,
    Damageable,
    DiskFaulty,
    Fillable,
    Killable,
    Pausable,
    Powered,
    Reconfigurable,
    Skewable,
    Terminable,
    Transferable,
)
from hearsay.system_under_test.names import SECOND
from hearsay.systems.faults.leased_time import CLOCK_MEANS
from hearsay.systems.hosts.network import why_no_hosts
from hearsay.systems.interface.fault import FaultMethod, fault_methods
from hearsay.systems.interface.maelstrom import MaelstromNetwork
from hearsay.systems.interface.system import System, knows_leader, overrides
from hearsay.systems.maelstrom.stations import NEED_CONNECTIONS, NO_CONNECTIONS
from hearsay.systems.means import Means
from hearsay.systems.supervisor.trial import SUPERVISOR

_ON_REQUEST: Final = frozenset({Skewable, Damageable, Powered, Fillable, DiskFaulty, Crashable})
"""Hearsay's means for these damage files blindly, or change how a program runs."""

FAILPOINTS: Final[Mapping[str, tuple[type, ...]]] = {
    "clock": (Skewable,),
    "disk": (Fillable, DiskFaulty),
    "power": (Powered,),
    "crash": (Crashable,),
}
"""The capabilities that each group of ``System.failpoints`` gives a system."""

_TAKEN: Final = frozenset({*FAULT_KINDS, ALL, "none", "custom", "heal-all"})
"""Checkers and reports know a fault by its name alone, so a stock name has only one meaning."""

_METHODS: Final = Means("the system's methods")
_SWITCH: Final = Means("a packet switch", lambda _: why_no_hosts())

_REPEAT_NS: Final = 2 * SECOND
"""The time between two faults that happen at once, while it is their kind's turn."""


def catalogue_of(system: System) -> Catalogue:
    """Return the kinds of faults of ``system``: the stock kinds that it can suffer, and its own.

    Raises:
        BadInput: One of its own faults has a name that is taken, or an unknown target.
    """
    lacking, on_request = _lacking(system), _ON_REQUEST - _native(system)
    table = _means(system)
    at_calls = "crash" not in system.failpoints

    def means(fault: Fault) -> Means:
        return next((table[need] for need in table if need in _needs(fault)), _METHODS)

    @cache
    def trial(chosen: Means) -> str | None:
        return chosen.obstacle(system)

    def obstacle(fault: Fault) -> str | None:
        why = next((lacking[need] for need in _needs(fault) if need in lacking), None)
        if why is None and isinstance(fault, CrashAt):
            why = fault.why_unknown(at_calls=at_calls)
        return f"{type(system).__name__} {why}" if why else trial(means(fault))

    def is_routine(fault: Fault) -> bool:
        if isinstance(fault, Partition | FlappingPrimary) and not overrides(system, "command"):
            # Nodes that run elsewhere seldom talk to each other through the proxies.
            return overrides(system, "cut") and getattr(fault, "how", CUT) == CUT
        is_tolerated = system.tolerates_damage or not is_damage(fault)
        return is_tolerated and on_request.isdisjoint(_needs(fault))

    methods = fault_methods(system)
    own = {name: _kind(name, each) for name, each in methods.items()}
    # A class attribute can declare a kind that is made of stock faults.
    for name, member in inspect.getmembers(type(system), lambda it: isinstance(it, FaultKind)):
        own[name.replace("_", "-")] = member
    if not at_calls:
        own["crash"] = CRASHES_AT_STEPS
    catalogue = Catalogue(
        kinds={**FAULT_KINDS, **own},
        roles=tuple(system.roles),
        obstacle=obstacle,
        is_routine=is_routine,
        unseen=_unseen(system),
        log_events=tuple(system.log_events),
        means=lambda fault: means(fault).name,
        tolerates_damage=system.tolerates_damage,
        allows_void_partitions=isinstance(system.messages, MaelstromNetwork),
    )
    for name, each in methods.items():
        where = f"--system: @fault {name} ({defined_at(each.method)})"
        if name in _TAKEN or hasattr(System, name.replace("-", "_")):
            raise BadInput(f"{where}: a stock fault or a member of System has this name; rename it")
        if (refusal := catalogue.refusal(Custom(parse_target(each.target), name))) is not None:
            raise BadInput(f"{where}: {': '.join(refusal)}")
    return catalogue


def _means(system: System) -> Mapping[type, Means]:
    """Return the means for each need of a fault; the first entry that a fault needs counts."""
    signals = Means("signals")
    carrier = Means("a router" if isinstance(system.messages, MaelstromNetwork) else "proxies")
    table: dict[type, Means] = {
        Reconfigurable: _METHODS,
        Skewable: CLOCK_MEANS,
        Powered: SUPERVISOR,
        Fillable: SUPERVISOR,
        DiskFaulty: SUPERVISOR,
        Crashable: SUPERVISOR,
        TearLog: _METHODS if overrides(system, "damage") else SUPERVISOR,
        Damageable: Means("changing files"),
        LinkFault: _SWITCH if system.network == "hosts" else carrier,
        Terminable: signals,
        Pausable: _METHODS if overrides(system, "pause") else signals,
        Killable: _METHODS if overrides(system, "kill") else signals,
    }
    if overrides(system, "cut"):
        table = {Cut: _METHODS, **table}
    return table | dict.fromkeys(_native(system), _METHODS)


def _lacking(system: System) -> Mapping[type, str]:
    """Return why ``system`` lacks each capability, class of faults or condition that it lacks."""
    lacking: dict[type, str] = {}
    methods: dict[type, tuple[str, ...]] = {
        Reconfigurable: ("add_node", "remove_node"),
        Transferable: ("transfer_leadership",),
    }
    if not overrides(system, "command"):
        lacking |= dict.fromkeys((Terminable, *_ON_REQUEST), "runs outside Hearsay")
        methods |= {Killable: ("kill", "start"), Pausable: ("pause", "resume")}
    if overrides(system, "damage"):
        lacking[Corruptible] = "has its own damage(), which only tears, flips a bit or wipes"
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
    native = _native(system)
    return {need: why for need, why in lacking.items() if need not in native}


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


def _native(system: System) -> frozenset[type]:
    """Return the capabilities for which ``system`` has means of its own."""
    groups = (needs for group, needs in FAILPOINTS.items() if group in system.failpoints)
    return frozenset[type]().union(*groups, [Damageable] if overrides(system, "damage") else [])


def _needs(fault: Fault) -> tuple[type, ...]:
    """Return the capabilities that ``fault`` needs, its classes, and that of its condition."""
    if isinstance(fault, HealAll):
        return ()
    condition = [type(fault.condition)] if isinstance(fault, Imposed) else []
    files = [Corruptible] if needs_files(fault) else []
    return (*files, *fault.needs, *type(fault).__mro__, *condition)


def _kind(name: str, method: FaultMethod) -> FaultKind:
    fault = Custom(parse_target(method.target), name)
    form: Form = fault
    if not method.holds:
        form = FaultSeries(faults=(fault,), period_ns=_REPEAT_NS, held_ns=0)
    return FaultKind(method.summary or "a fault of the system's own", always(form))
