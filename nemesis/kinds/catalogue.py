"""The kinds of faults that one system supports: the stock kinds that it can, and its own.

A *kind* is a name that ``--faults`` accepts, such as "kill", and "kill:loop" is a *variant* of it.
Each stands for a list of *templates*: faults such as "kill the leader", or series of them, from
which a plan chooses. A supported template is *default* if ``--faults all`` may plan it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from hearsay.base.errors import EnvironmentFailure
from hearsay.base.names import NodeId
from hearsay.base.spelling import not_one_of
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.damage import DamageFault
from hearsay.nemesis.faults.fault import Fault, HealAll, kind_of
from hearsay.nemesis.faults.target import TARGETS_BY_NAME, Role
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    ONLY_IF_NAMED,
    SAMPLE_NODES,
    FaultKind,
    FaultTemplate,
    faults_of,
    is_usual_variant,
    templates_of,
    unknown_kind_message,
)
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault
from hearsay.nemesis.schedules.trigger import ChangesFile, LogsLine, Trigger

_ON_REQUEST: Final = "it must be named in --faults"
_NOT_SIMULATED: Final[Mapping[type[Trigger], str]] = dict.fromkeys(
    (LogsLine, ChangesFile),
    "simulated nodes have neither logs nor files; use 'hearsay run' for this",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Catalogue:
    """The faults of one system.  The defaults describe a simulator with all stock faults.

    Attributes:
        kinds: The stock kinds and variants, and the system's own kinds, by name.
        roles: The roles of its nodes.
        reports_leader: True if it can say which node leads.
        unsupported_reason: Returns why the system does not support a fault, or ``None``.
        is_forbidden: Returns whether the system supports a fault, but this machine forbids it.
        is_default: Returns whether a supported fault is planned by default. If not, it is planned
            only for a kind that is named, and that has no default template.
        mechanism: Returns the name of the mechanism by which a fault is injected.
        unsupported_triggers: Why a kind of trigger cannot fire in this system, for each that
            cannot.
        log_events: Regular expressions for the lines of its logs that are worth a fault.
        tolerates: Returns whether the system survives a fault that destroys synced data.
        allows_noop_partitions: True if a single node accepts "partition", which
            then does nothing; otherwise that is an error.
    """

    kinds: Mapping[str, FaultKind] = field(default_factory=lambda: FAULT_KINDS)
    roles: Collection[str] = ()
    reports_leader: bool = True
    unsupported_reason: Callable[[Fault], str | None] = lambda _: None
    is_forbidden: Callable[[Fault], bool] = lambda _: False
    is_default: Callable[[Fault], bool] = lambda _: True
    mechanism: Callable[[Fault], str] = lambda _: "the simulator"
    unsupported_triggers: Mapping[type[Trigger], str] = field(
        default_factory=lambda: _NOT_SIMULATED
    )
    log_events: Sequence[str] = ()
    tolerates: Callable[[Fault], bool] = lambda _: True
    allows_noop_partitions: bool = False

    def is_noop(self, kind: str, nodes: Sequence[NodeId]) -> bool:
        """Return whether ``kind`` may be asked for, but leaves nothing to do among ``nodes``."""
        return self.allows_noop_partitions and kind == "partition" and len(nodes) == 1

    def templates(self, kind: str, nodes: Sequence[NodeId]) -> Sequence[FaultTemplate]:
        """Return the templates of a kind or variant that the system supports: at least one.

        Raises:
            ImpossiblePlan: There is no such kind, it needs more nodes, or the system supports none
                of its templates.
            EnvironmentFailure: The system does, but this machine forbids them.
        """
        if kind not in self.kinds:
            raise ImpossiblePlan(unknown_kind_message(kind, self.supported()))
        if not (supported := self._supported_templates(kind, nodes)):
            error = EnvironmentFailure if self.forbids(kind, nodes) else ImpossiblePlan
            raise error(f"{kind}: {self.explain_unsupported(kind, nodes)}")
        # A kind without any default template was asked for by name, and so gets all that it has.
        return [template for template in supported if self._are_default([template])] or supported

    def forbids(self, kind: str, nodes: Sequence[NodeId]) -> bool:
        """Return whether only this machine keeps ``kind`` from working."""
        faults = faults_of(templates_of(kind, nodes, self.kinds))
        return not self._supported_templates(kind, nodes) and any(map(self.is_forbidden, faults))

    def _supported_templates(self, kind: str, nodes: Sequence[NodeId]) -> list[FaultTemplate]:
        templates = templates_of(kind, nodes, self.kinds)
        return [
            template
            for template in templates
            if not any(map(self.unsupported_reason, faults_of([template])))
        ]

    def _are_default(self, templates: Sequence[FaultTemplate]) -> bool:
        return all(
            self.tolerates(fault) if isinstance(fault, DamageFault) else self.is_default(fault)
            for fault in faults_of(templates)
        )

    def explain_unsupported(self, kind: str, nodes: Sequence[NodeId]) -> str:
        """Return why the system supports no template of ``kind`` in a cluster of ``nodes``."""
        for node_count in range(len(nodes) + 1, len(SAMPLE_NODES) + 1):
            if self._supported_templates(kind, SAMPLE_NODES[:node_count]):
                return f"needs at least {node_count} nodes; this run has {len(nodes)}"
        faults = faults_of(templates_of(kind, SAMPLE_NODES, self.kinds))
        return next(filter(None, map(self.unsupported_reason, faults)))

    def describe_missing(self, kind: str, nodes: Sequence[NodeId]) -> list[str]:
        """Say which faults a supported ``kind`` lacks, and why: "power: it must be named ...".

        Raises:
            ImpossiblePlan: The kind is not supported; see ``templates``.
        """
        planned = faults_of(self.templates(kind, nodes))
        by_reason: dict[str, list[str]] = defaultdict(list)
        for fault in faults_of(templates_of(kind, nodes, self.kinds)):
            if fault not in planned:
                reason = self.unsupported_reason(fault) or _ON_REQUEST
                if kind_of(fault) not in by_reason[reason]:
                    by_reason[reason].append(kind_of(fault))
        return [f"{', '.join(names)}: {reason}" for reason, names in by_reason.items()]

    def distinct_kinds(self) -> list[str]:
        """Return the kinds, and the variants that they do not include, such as "kill:loop"."""
        kinds = (kind for kind in self.kinds if kind not in ONLY_IF_NAMED)
        return [kind for kind in kinds if not is_usual_variant(kind)]

    def supported(
        self, nodes: Sequence[NodeId] = SAMPLE_NODES
    ) -> dict[str, Sequence[FaultTemplate]]:
        """Return the templates of every kind and variant that is supported with ``nodes``."""
        return {
            kind: self.templates(kind, nodes)
            for kind in self.kinds
            if self._supported_templates(kind, nodes)
        }

    def default_kinds(self, nodes: Sequence[NodeId] = SAMPLE_NODES) -> tuple[str, ...]:
        """Return the names that ``--faults all`` stands for in a cluster of ``nodes``."""
        supported = self.supported(nodes)
        kinds = [kind for kind in self.distinct_kinds() if kind in supported]
        return tuple(kind for kind in kinds if self._are_default(supported[kind]))

    def excluded_kinds(self, nodes: Sequence[NodeId]) -> dict[str, list[str]]:
        """Return the names that ``--faults all`` leaves out, by the reason for that."""
        supported = self.supported(nodes)
        by_reason = defaultdict(list)
        for kind in self.distinct_kinds():
            if kind not in supported:
                by_reason[self.explain_unsupported(kind, nodes)].append(kind)
            elif not self._are_default(supported[kind]):
                reason = _ON_REQUEST
                if isinstance(supported[kind][0], DamageFault):
                    reason += ", or needs Files(tolerates_damage=...)"
                by_reason[reason].append(kind)
        return dict(by_reason)

    def check(self, schedule: Schedule) -> None:
        """Raise ``MalformedSchedule`` at the first step that the system does not support."""
        for number, step in enumerate(schedule.steps):
            if (error := self.step_error(step)) is not None:
                field_name, problem = error
                raise MalformedSchedule(f"step {number}: {field_name}: {problem}")

    def step_error(self, step: TimedFault) -> tuple[str, str] | None:
        """Return (field name, problem) if the trigger or the fault is impossible, else ``None``."""
        if step.when is not None and type(step.when) in self.unsupported_triggers:
            return (
                "when.event",
                f"{step.when.__struct_config__.tag}: {self.unsupported_triggers[type(step.when)]}",
            )
        return self.fault_error(step.fault)

    def fault_error(self, fault: Fault) -> tuple[str, str] | None:
        """Return (field name, problem) if the system does not support ``fault``, else ``None``.

        Raises:
            EnvironmentFailure: The system supports it, but this machine forbids it.
        """
        if isinstance(fault, HealAll):
            return None
        if isinstance(fault, Custom) and (
            fault.name in FAULT_KINDS or fault.name not in self.kinds
        ):
            return "name", f"the system has no fault {fault.name!r} of its own"

        for name in fault.__struct_fields__:
            if isinstance(target := getattr(fault, name), Role) and target.name not in self.roles:
                problem = not_one_of(target.name, (*TARGETS_BY_NAME, *self.roles))
                return name, f'{problem}. To name nodes, write a list, such as ["n0"]'

        reason = self.unsupported_reason(fault)
        if self.is_forbidden(fault):
            raise EnvironmentFailure(f"{kind_of(fault)}: {reason}")
        return None if reason is None else ("kind", f"{kind_of(fault)}: {reason}")
