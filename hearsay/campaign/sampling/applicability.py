"""Find the faults that cannot apply to a system, so that a campaign stops trying them.  No I/O.

A kind of fault is left out while no node has used, in any run, the ``Resource`` that it breaks.
Runs measure files and links whatever their faults are, so a kind comes back as soon as one does.
A fault that has merely missed decides nothing.  If nodes use a resource out of Hearsay's reach, its
faults are left out, too, but the campaign is inconclusive.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from hearsay.campaign.sampling.values import FAULTS, Choices
from hearsay.campaign.task import Task
from hearsay.checker.metrics.impact import Impact
from hearsay.histories.cluster.resources import Resource, resource_of
from hearsay.nemesis.kinds.kinds import without_variant

_REASONS: Final = {
    Resource.FILES: "no node wrote any data in node.directory or node.shared_directory; if your"
    " system has files, keep them there",
    Resource.PEER_LINKS: "the nodes never contacted each other through Hearsay; if they do talk,"
    " give them the addresses from Node.address_of(), or use --network hosts; if your clients"
    " coordinate them, declare Clients(smart=True)",
    Resource.CLOCKS: "no node read its clock",
}
_SUBSTITUTES: Final = ("kill", "pause")
"""These faults apply to every process."""


def inapplicable(kinds: Iterable[str], impact: Impact) -> dict[str, str]:
    """Return the ``kinds`` that cannot apply to a system with this ``impact``, with the reasons."""
    reasons = {}
    for kind in kinds:
        resource = resource_of(kind)
        if without_variant(kind) == "partition" and impact.used.get(Resource.QUORUM_LINKS):
            continue  # The nodes never talk, but a partition cuts the clients that coordinate them.
        # A resource that is missing from ``used`` was not measured, so its faults may still apply.
        if resource and impact.used.get(resource) is False:
            bypassed = f"the {resource.value} are out of Hearsay's reach"
            reasons[kind] = bypassed if resource in impact.bypassed else _REASONS[resource]
    return reasons


def has_sampled_faults(task: Task, choices: Sequence[Choices]) -> bool:
    """Return whether the campaign has chosen the faults of ``task``, and the user named none."""
    index = task.choices_index
    return index is not None and FAULTS in task.sampled and not choices[index].has_named_faults


def is_wasted(task: Task, choices: Sequence[Choices], impact: Impact) -> bool:
    """Return whether ``task`` has sampled faults, of which none can apply."""
    useless = inapplicable(task.faults, impact)
    return bool(useless) and useless.keys() == {*task.faults} and has_sampled_faults(task, choices)


def adapted(task: Task, choices: Sequence[Choices], impact: Impact) -> Task | None:
    """Return ``task`` with kills and pauses in place of the sampled faults that cannot apply.

    Return ``None`` if no fault is left, because the system need not survive those either.
    """
    useless = inapplicable(task.faults, impact)
    if not useless or task.choices_index is None or not has_sampled_faults(task, choices):
        return task

    own = choices[task.choices_index]
    ruled_out = _ruled_out_values(task, own)
    kinds = [kind for kind in task.faults if kind not in useless]
    for substitute in _SUBSTITUTES:
        if substitute in own.kinds and substitute not in {*kinds, *ruled_out}:
            kinds.append(substitute)
    return task.with_faults(kinds) if kinds else None


def _ruled_out_values(task: Task, choices: Choices) -> set[str]:
    """Return the values that cannot go with those of ``task``: "kill", say, with too few nodes."""
    chosen = task.sampled.items()
    ruled_out = (other for one, other in choices.conflicts if one in chosen)
    return {value for _option, value in ruled_out}
