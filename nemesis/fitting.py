"""Check whether a schedule fits its cluster, before anything runs.

This module is pure: it does no input or output.
"""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.names import NodeId
from hearsay.base.spelling import not_one_of
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.fault import Fault, HealAll
from hearsay.nemesis.schedule import Schedule, Timed
from hearsay.nemesis.target import Named, There


def check_fits(schedule: Schedule, nodes: Sequence[NodeId]) -> None:
    """Refuse a schedule that names nodes that do not exist, or needs more nodes than there are.

    Raises:
        MalformedSchedule: The message names the first such step (from 0) and its field.
    """
    for number, step in enumerate(schedule.steps):
        if (found := misfit_of_step(step, nodes)) is not None:
            field, problem = found
            raise MalformedSchedule(f"step {number}: {field}: {problem}")


def misfit_of_step(step: Timed, nodes: Sequence[NodeId]) -> tuple[str, str] | None:
    """Return (field name, problem) if the fault or the trigger does not fit, else ``None``."""
    for node in () if step.when is None else step.when.nodes:
        if node not in nodes:
            return "when.nodes", not_one_of(node, nodes)
    for name in step.fault.__struct_fields__ if step.when is None else ():
        if isinstance(getattr(step.fault, name), There):
            return name, "'there' is the node of an event, so the fault needs the field 'when'"
    return misfit(step.fault, nodes)


def misfit(fault: Fault, nodes: Sequence[NodeId]) -> tuple[str, str] | None:
    """Return (field name, problem) if ``fault`` does not fit this cluster, else ``None``."""
    if isinstance(fault, HealAll):
        return None
    if len(nodes) < fault.nodes_min:
        needed = f"{fault.__struct_config__.tag} needs at least {fault.nodes_min} nodes"
        return "kind", f"{needed}; this run has {len(nodes)}"
    for name in fault.__struct_fields__:
        aim = getattr(fault, name)
        unknown = (
            [node for node in aim.nodes if node not in nodes] if isinstance(aim, Named) else []
        )
        if unknown:
            return name, not_one_of(unknown[0], nodes)
    return None
