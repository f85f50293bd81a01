"""The kinds of faults that one system supports: the stock kinds that it can, and its own."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from hearsay.base.names import MS, SECOND, NodeId
from hearsay.base.spelling import not_one_of
from hearsay.nemesis.conditions import Moment
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule
from hearsay.nemesis.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.clock import SkewClock
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.damage import DamageFault, needs_files
from hearsay.nemesis.faults.network import Imposed
from hearsay.nemesis.faults.process import CrashAt
from hearsay.nemesis.kinds import (
    FAULT_KINDS,
    SAMPLE_NODES,
    FaultKind,
    Form,
    always,
    faults_of,
    forms_of,
    is_usual,
    why_unknown,
)
from hearsay.nemesis.links.conditions import ByteCondition
from hearsay.nemesis.schedule import Schedule, Timed
from hearsay.nemesis.target import WORDS, AnyNode, Follower, Leader, Minority, Role
from hearsay.nemesis.trigger import ChangesFile, LogsLine, Trigger

_ON_REQUEST: Final = "only on request"
_NOT_SIMULATED: Final[Mapping[type[Trigger], str]] = dict.fromkeys(
    (LogsLine, ChangesFile), "simulated nodes have neither logs nor files; use 'hearsay run'"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Catalogue:
    """The faults of one system.  The defaults describe a system that suffers all stock faults.

    Attributes:
        kinds: The stock kinds and variants, and the system's own kinds, by name.
        roles: The roles of its nodes.
        obstacle: Returns why the system cannot suffer a fault, or ``None`` if it can.
        is_routine: Returns whether a possible fault is planned unasked. If not, it is planned only
            for a kind that is named, and that has no routine form.
        means: Returns the name of the means by which a fault is injected.
        unseen: Why a kind of trigger cannot fire in this system, for each that cannot.
        log_events: Regular expressions for the lines of its logs that are worth a fault.
        tolerates: Returns whether the system survives a fault that destroys synced data.
        allows_void_partitions: True if a single node may be asked to suffer "partition", which
            then does nothing; otherwise that is an error.
    """

    kinds: Mapping[str, FaultKind] = field(default_factory=lambda: FAULT_KINDS)
    roles: Collection[str] = ()
    obstacle: Callable[[Fault], str | None] = lambda _: None
    is_routine: Callable[[Fault], bool] = lambda _: True
    means: Callable[[Fault], str] = lambda _: "the simulator"
    unseen: Mapping[type[Trigger], str] = field(default_factory=lambda: _NOT_SIMULATED)
    log_events: Sequence[str] = ()
    tolerates: Callable[[Fault], bool] = lambda _: True
    allows_void_partitions: bool = False

    def is_void(self, kind: str, nodes: Sequence[NodeId]) -> bool:
        """Return whether ``kind`` may be asked for, but leaves nothing to do among ``nodes``."""
        return self.allows_void_partitions and kind == "partition" and len(nodes) == 1

    def forms(self, kind: str, nodes: Sequence[NodeId]) -> Sequence[Form]:
        """Return the forms of a kind or variant that the system supports; there is at least one.

        Raises:
            ImpossiblePlan: There is no such kind, it needs more nodes, or the system supports none
                of its forms.
        """
        if kind not in self.kinds:
            raise ImpossiblePlan(why_unknown(kind, self.supported()))
        if not (possible := self._possible(kind, nodes)):
            raise ImpossiblePlan(f"{kind}: {self.why_not(kind, nodes)}")
        return [form for form in possible if self._are_routine([form])] or possible

    def _possible(self, kind: str, nodes: Sequence[NodeId]) -> list[Form]:
        forms = forms_of(kind, nodes, self.kinds)
        return [form for form in forms if not any(map(self.obstacle, faults_of([form])))]

    def _are_routine(self, forms: Sequence[Form]) -> bool:
        return all(
            self.tolerates(fault) if isinstance(fault, DamageFault) else self.is_routine(fault)
            for fault in faults_of(forms)
        )

    def why_not(self, kind: str, nodes: Sequence[NodeId]) -> str:
        """Return why the system supports no form of ``kind`` in a cluster of ``nodes``."""
        for least in range(len(nodes) + 1, len(SAMPLE_NODES) + 1):
            if self._possible(kind, SAMPLE_NODES[:least]):
                return f"needs at least {least} nodes; this run has {len(nodes)}"
        faults = faults_of(forms_of(kind, SAMPLE_NODES, self.kinds))
        return next(filter(None, map(self.obstacle, faults)))

    def missing(self, kind: str, nodes: Sequence[NodeId]) -> list[str]:
        """Say which faults a possible ``kind`` lacks, and why: "power: only on request"."""
        drawn = faults_of(self.forms(kind, nodes))
        found: dict[str, dict[str, None]] = defaultdict(dict)
        for fault in faults_of(forms_of(kind, nodes, self.kinds)):
            if fault not in drawn:
                found[self.obstacle(fault) or _ON_REQUEST][kind_of(fault)] = None
        return [f"{', '.join(names)}: {why}" for why, names in found.items()]

    def distinct(self) -> list[str]:
        """Return the kinds, and those variants that a kind alone does not stand for."""
        return [kind for kind in self.kinds if not is_usual(kind)]

    def supported(self, nodes: Sequence[NodeId] = SAMPLE_NODES) -> dict[str, Sequence[Form]]:
        """Return the forms of every kind and variant that is possible in a cluster of ``nodes``."""
        return {kind: self.forms(kind, nodes) for kind in self.kinds if self._possible(kind, nodes)}

    def routine(self, nodes: Sequence[NodeId] = SAMPLE_NODES) -> tuple[str, ...]:
        """Return the names that ``--faults all`` stands for in a cluster of ``nodes``."""
        suffered = self.supported(nodes)
        possible = filter(suffered.__contains__, self.distinct())
        return tuple(kind for kind in possible if self._are_routine(suffered[kind]))

    def left_out(self, nodes: Sequence[NodeId]) -> dict[str, list[str]]:
        """Return the names that ``--faults all`` leaves out, by the reason for that."""
        suffered = self.supported(nodes)
        found = defaultdict(list)
        for kind in self.distinct():
            if kind not in suffered:
                found[self.why_not(kind, nodes)].append(kind)
            elif not self._are_routine(suffered[kind]):
                damages = isinstance(suffered[kind][0], DamageFault)
                found[_ON_REQUEST + ", or with Files(tolerates_damage=...)" * damages].append(kind)
        return dict(found)

    def check(self, schedule: Schedule) -> None:
        """Raise ``MalformedSchedule`` at the first step that the system cannot suffer."""
        for number, step in enumerate(schedule.steps):
            if (found := self.refusal_of_step(step)) is not None:
                raise MalformedSchedule(f"step {number}: {': '.join(found)}")

    def refusal_of_step(self, step: Timed) -> tuple[str, str] | None:
        """Return (field name, problem) if the trigger or the fault is impossible, else ``None``."""
        if step.when is not None and type(step.when) in self.unseen:
            return (
                "when.event",
                f"{step.when.__struct_config__.tag}: {self.unseen[type(step.when)]}",
            )
        return self.refusal(step.fault)

    def refusal(self, fault: Fault) -> tuple[str, str] | None:
        """Return (field name, problem) if the system cannot suffer ``fault``, else ``None``."""
        if isinstance(fault, HealAll):
            return None
        if isinstance(fault, Custom) and (
            fault.name in FAULT_KINDS or fault.name not in self.kinds
        ):
            return "name", f"the system has no fault {fault.name!r} of its own"
        for name in fault.__struct_fields__:
            if isinstance(aim := getattr(fault, name), Role) and aim.name not in self.roles:
                return name, not_one_of(aim.name, (*WORDS, *self.roles))
        why = self.obstacle(fault)
        return None if why is None else ("kind", f"{kind_of(fault)}: {why}")


def _why_not_simulated(fault: Fault) -> str | None:
    if needs_files(fault):
        return "simulated nodes have no files"
    if isinstance(fault, Imposed) and isinstance(fault.condition, ByteCondition):
        return "simulated messages have no bytes"
    why = fault.why_unknown(at_calls=False) if isinstance(fault, CrashAt) else None
    return why and f"the simulator {why}"


CRASHES_AT_STEPS: Final = FaultKind(
    FAULT_KINDS["crash"].summary,
    always(
        CrashAt(Leader(), Moment.PERSISTED),
        CrashAt(Leader(), Moment.SEND, 2),
        CrashAt(AnyNode(), Moment.PERSIST, 3),
        CrashAt(Follower(), Moment.PERSISTED, 2),
        CrashAt(AnyNode(), Moment.ANY, 25),
    ),
)
"""Simulated nodes make no system calls, so they crash between the steps of the protocol."""

_SMALL_SKEWS: Final = FaultKind(
    FAULT_KINDS["clock:skew"].summary,
    always(
        SkewClock(Leader(), 3 * SECOND),
        SkewClock(AnyNode(), -1 * SECOND),
        SkewClock(Minority(), 500 * MS),
    ),
)
"""A simulated node's only clock stands still instead of going back, so an hour would never end."""

STOCK: Final = Catalogue(
    kinds={**FAULT_KINDS, "crash": CRASHES_AT_STEPS, "clock:skew": _SMALL_SKEWS},
    obstacle=_why_not_simulated,
)
"""The stock faults that the simulator injects."""
