"""The kinds of faults that one system suffers: the stock kinds that it can, and its own."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from hearsay.histories.spelling import not_one_of
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule
from hearsay.nemesis.fault import CrashAt, Custom, Fault, HealAll, kind_of
from hearsay.nemesis.faults.clock import sets_only_wall_clock
from hearsay.nemesis.faults.damage import is_damage, needs_files
from hearsay.nemesis.fitting import misfit
from hearsay.nemesis.kinds import (
    DAMAGE,
    FAULT_KINDS,
    SAMPLE_NODES,
    FaultKind,
    Variant,
    faults_of,
    variants_of,
)
from hearsay.nemesis.schedule import Schedule, Timed
from hearsay.nemesis.target import WORDS, Role
from hearsay.nemesis.trigger import ChangesFile, LogsLine, Trigger
from hearsay.system_under_test.names import NodeId

_ON_REQUEST: Final = "only on request"
_NOT_SIMULATED: Final[Mapping[type[Trigger], str]] = dict.fromkeys(
    (LogsLine, ChangesFile), "simulated nodes have neither logs nor files; use 'hearsay run'"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Catalogue:
    """The faults of one system.  The defaults describe a system that suffers all stock faults.

    Attributes:
        kinds: The stock kinds and the system's own, by name.
        roles: The roles of its nodes.
        obstacle: Returns why the system cannot suffer a fault, or ``None`` if it can.
        is_routine: Returns whether a possible fault is planned unasked. If not, it is planned only
            for a kind that is named, and that has no routine variant.
        means: Returns the name of the means by which a fault is injected.
        unseen: Why a kind of trigger cannot fire in this system, for each that cannot.
        log_events: Regular expressions for the lines of its logs that are worth a fault.
        tolerates: Returns whether the system survives a fault that damages synced data.  A kind
            has other such faults only if it has nothing else.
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

    def variants(self, kind: str, nodes: Sequence[NodeId]) -> Sequence[Variant]:
        """Return the variants of ``kind`` that the system suffers; there is at least one.

        Raises:
            ImpossiblePlan: There is no such kind, it needs more nodes, or the system suffers none
                of its variants.
        """
        known = self._known(kind, nodes)
        possible = [each for each in known if not any(map(self.obstacle, faults_of([each])))]
        if not possible:
            raise ImpossiblePlan(f"{kind}: {self.why_not(kind, nodes)}")
        return [
            each for each in possible if all(map(self.is_routine, faults_of([each])))
        ] or possible

    def _known(self, kind: str, nodes: Sequence[NodeId]) -> Sequence[Variant]:
        known = variants_of(kind, nodes, self.kinds)
        return [each for each in known if not self._ruins([each])] or known

    def _ruins(self, variants: Sequence[Variant]) -> bool:
        return any(is_damage(it) and not self.tolerates(it) for it in faults_of(variants))

    def missing(self, kind: str, nodes: Sequence[NodeId]) -> list[str]:
        """Say which faults a possible ``kind`` lacks, and why: "lose-power: only on request"."""
        drawn = faults_of(self.variants(kind, nodes))
        found: dict[str, dict[str, None]] = defaultdict(dict)
        for fault in faults_of(variants_of(kind, nodes, self.kinds)):
            if fault not in drawn:
                found[self.obstacle(fault) or _ON_REQUEST][kind_of(fault)] = None
        return [f"{', '.join(names)}: {why}" for why, names in found.items()]

    def why_not(self, kind: str, nodes: Sequence[NodeId]) -> str:
        """Return why the system suffers no variant of ``kind`` in a cluster of ``nodes``."""
        faults = faults_of(self._known(kind, SAMPLE_NODES))
        if all(obstacles := list(map(self.obstacle, faults))):
            return str(obstacles[0])
        return f"needs more than {len(nodes)} node{'s' * (len(nodes) > 1)}"

    def left_out(self, nodes: Sequence[NodeId]) -> dict[str, list[str]]:
        """Return the kinds that ``--faults all`` leaves out, by the reason for that."""
        suffered, routine = self.suffered(nodes), self.routine(nodes)
        found = defaultdict(list)
        for kind in (kind for kind in self.kinds if kind not in routine):
            if kind not in suffered:
                found[self.why_not(kind, nodes)].append(kind)
            elif kind != DAMAGE:
                found[_ON_REQUEST].append(kind)
            elif self._ruins(suffered[kind]):  # Otherwise its faults are drawn as those of "disk".
                found[f"{_ON_REQUEST}, or with Files(tolerates_damage=...)"].append(kind)
        return dict(found)

    def suffered(self, nodes: Sequence[NodeId] = SAMPLE_NODES) -> dict[str, Sequence[Variant]]:
        """Return the variants of every kind that is possible in a cluster of ``nodes``."""
        found = {}
        for kind in self.kinds:
            with suppress(ImpossiblePlan):
                variants = self.variants(kind, nodes)
                if not any(misfit(fault, nodes) for fault in faults_of(variants)):
                    found[kind] = variants
        return found

    def routine(self, nodes: Sequence[NodeId] = SAMPLE_NODES) -> tuple[str, ...]:
        """Return the kinds that ``--faults all`` stands for in a cluster of ``nodes``."""
        suffered = self.suffered(nodes)
        damage = suffered.pop(DAMAGE, ())
        kinds = [kind for kind in suffered if all(map(self.is_routine, faults_of(suffered[kind])))]
        is_missing = not self._ruins(damage) and not any(_damages(suffered[kind]) for kind in kinds)
        return (*kinds, DAMAGE) if damage and is_missing else tuple(kinds)

    def own(self, name: object) -> Custom | None:
        """Return the system's own fault of this name, with its usual target; else ``None``."""
        if (kind := self.kinds.get(str(name).replace("_", "-"))) is None:
            return None
        fault = faults_of(kind.variants(SAMPLE_NODES))[0]
        return fault if isinstance(fault, Custom) else None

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
        if isinstance(fault, Custom) and self.own(fault.name) is None:
            return "name", f"the system has no fault {fault.name!r} of its own"
        for name in fault.__struct_fields__:
            if isinstance(aim := getattr(fault, name), Role) and aim.name not in self.roles:
                return name, not_one_of(aim.name, (*WORDS, *self.roles))
        why = self.obstacle(fault)
        return None if why is None else ("kind", f"{kind_of(fault)}: {why}")


def _why_not_simulated(fault: Fault) -> str | None:
    if needs_files(fault):
        return "simulated nodes have no files"
    if sets_only_wall_clock(fault):
        return "simulated nodes have no wall clock"
    why = fault.why_unknown(at_calls=False) if isinstance(fault, CrashAt) else None
    return why and f"the simulator {why}"


def _damages(variants: Sequence[Variant]) -> bool:
    return any(map(is_damage, faults_of(variants)))


STOCK: Final = Catalogue(obstacle=_why_not_simulated)
"""The stock faults that the simulator injects."""
