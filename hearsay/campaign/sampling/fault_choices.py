"""Find out which kinds of faults a campaign may inject into a system, and why not the others."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from hearsay.base.errors import BadOption, EnvironmentFailure
from hearsay.campaign.sampling.values import FAULTS, NODES, OptionValue
from hearsay.nemesis.faults.damage import is_damage
from hearsay.nemesis.faults.disk import CrashTorn
from hearsay.nemesis.faults.network import FlappingPartition, Partition
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import faults_of, names_in, unknown_kind_message, with_variants
from hearsay.nemesis.kinds.supported import catalogue_of
from hearsay.options.options import RunOptions
from hearsay.planning.faults import node_names
from hearsay.system_under_test.interface.addresses import uses_hosts
from hearsay.system_under_test.interface.system import System


class FaultChoices(NamedTuple):
    """The faults that the runs of a campaign may get.

    Attributes:
        kinds: The possible kinds, each with its names in journals.
        left_out: The other kinds, each with the reason.
        forbidden: Those of ``left_out`` that this machine forbids.
        conflicts: The pairs of a cluster size or a setting, and a kind that it rules out.
    """

    kinds: dict[str, tuple[str, ...]]
    left_out: dict[str, str]
    forbidden: tuple[str, ...] = ()
    conflicts: tuple[tuple[OptionValue, OptionValue], ...] = ()


def fault_choices(
    system: System,
    options: RunOptions,
    pool: Sequence[str],
    *,
    sizes: Iterable[str],
    variants: Mapping[OptionValue, System],
) -> FaultChoices:
    """Return the faults for runs with these cluster ``sizes`` and ``variants`` of ``system``.

    Raises:
        BadOption: ``pool`` has an unknown kind, or no possible one.
        EnvironmentFailure: This machine forbids a kind of ``pool``.
    """
    candidates = _candidates(system, pool)
    sized = {size: replace(options, nodes=int(size)) for size in sizes}
    largest = max(sized.values(), key=lambda resized: resized.nodes, default=options)
    kinds, left_out = _tolerated_faults(candidates, system, largest)

    catalogue, nodes = catalogue_of(system), node_names(largest)
    forbidden = tuple(kind for kind in left_out if catalogue.forbids(kind, nodes))
    # The user has asked for the faults of a pool, so they are not left out in silence.
    if pool and forbidden:
        raise EnvironmentFailure(f"{forbidden[0]}: {left_out[forbidden[0]]}")
    if pool and not kinds:
        kind, reason = next(iter(left_out.items()))
        raise BadOption("--fault_pool", f"{kind}: {reason}")

    # A smaller cluster, or a variant of the system, may tolerate fewer of these kinds.
    setups = {(NODES, size): (system, resized) for size, resized in sized.items()}
    for setting, variant in variants.items():
        if _fault_traits(variant) != _fault_traits(system):
            setups[setting] = variant, largest
    return FaultChoices(kinds, left_out, forbidden, tuple(_conflicts(kinds, setups)))


def _candidates(system: System, pool: Sequence[str]) -> list[str]:
    """Return the kinds and variants among which runs choose, if the system supports them."""
    catalogue = catalogue_of(system)
    if not pool:
        return catalogue.distinct_kinds()
    for kind in pool:
        if kind not in catalogue.kinds:
            raise BadOption("--fault_pool", unknown_kind_message(kind, catalogue.kinds))
    return list(chain.from_iterable(map(with_variants, pool)))


def _conflicts(
    kinds: Collection[str], setups: Mapping[OptionValue, tuple[System, RunOptions]]
) -> Iterator[tuple[OptionValue, OptionValue]]:
    """Yield each size or setting together with each of ``kinds`` that it does not tolerate."""
    for value, (system, options) in setups.items():
        _, not_tolerated = _tolerated_faults(kinds, system, options)
        yield from ((value, (FAULTS, kind)) for kind in kinds if kind in not_tolerated)


def survives_loss_of_a_node(system: System, node_count: int) -> bool:
    return max(system.roles.values(), default=node_count) >= 3


def _fault_traits(system: System) -> tuple[object, ...]:
    """Return the traits that decide which faults ``system`` supports or tolerates."""
    kinds = catalogue_of(system).kinds
    allowed = tuple(map(system.campaign.allows, kinds))
    return allowed, system.files, system.messages, uses_hosts(system), system.roles


def _tolerated_faults(
    candidates: Iterable[str], system: System, options: RunOptions
) -> tuple[dict[str, tuple[str, ...]], dict[str, str]]:
    """Split ``candidates`` into the kinds that the system must survive, and the others.

    The first result maps each kind to its names in journals, and the second to the reason.
    """
    nodes = node_names(options)
    catalogue = catalogue_of(system)
    supported = catalogue.supported(nodes)
    kinds = {}
    reasons = {}
    for kind in candidates:
        if kind not in supported:
            reasons[kind] = catalogue.explain_unsupported(kind, nodes)
        elif reason := _why_not_tolerated(kind, system, options, catalogue):
            reasons[kind] = reason
        else:
            kinds[kind] = names_in(supported[kind])
    return kinds, reasons


def _why_not_tolerated(kind: str, system: System, options: RunOptions, catalogue: Catalogue) -> str:
    """Return why ``system`` need not survive ``kind``; "" if it must."""
    name = type(system).__name__
    nodes = node_names(options)
    faults = faults_of(catalogue.templates(kind, nodes))
    if not all(map(system.campaign.allows, {kind, *names_in(faults)})):
        return f"{name} does not claim to survive them"

    for fault in faults:
        tears = isinstance(fault, CrashTorn) and not system.files.tolerated
        if tears or (is_damage(fault) and not catalogue.tolerates(fault)):
            return "the system must declare Files(tolerates_damage=...)"
        if is_damage(fault) and not survives_loss_of_a_node(system, len(nodes)):
            return "with fewer than three nodes of a role, no majority would keep its data"
        if isinstance(fault, Partition | FlappingPartition) and not catalogue.is_default(fault):
            return f"the nodes of {name} may bypass the proxies when they talk to each other"
    return ""
