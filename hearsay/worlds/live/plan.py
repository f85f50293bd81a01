"""Plan a live run: turn the names in its options into objects, and validate them."""

from __future__ import annotations

import dataclasses
import math
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from hearsay.analysis.checker_choice.requested_checkers import apply_guarantee, checkers_of
from hearsay.analysis.inspector import inspector_class
from hearsay.base.errors import BadInput, BadOption, EnvironmentFailure
from hearsay.base.operating_system import require_linux
from hearsay.checker.interface.base import Checker
from hearsay.driver.options import Cutoff
from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.supported import catalogue_of
from hearsay.nemesis.links.switch.hosts import hosts_unsupported_reason
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.options.machine_settings import machine_settings
from hearsay.options.options import GivenOptions, RunOptions
from hearsay.options.parsing import validate_options
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.options.workload_file import workload_of
from hearsay.planning.faults import (
    node_names,
    options_for_schedule,
    plan_faults,
)
from hearsay.planning.plan import Plan
from hearsay.planning.repeat_command import command_for
from hearsay.planning.system_file import (
    count_nodes,
    inspector_of,
    system_directory,
    system_for,
)
from hearsay.system_under_test.interface.addresses import uses_hosts
from hearsay.system_under_test.interface.definition import stall_max_s
from hearsay.system_under_test.interface.system import System, overrides
from hearsay.system_under_test.programs.images.cache import load_image
from hearsay.system_under_test.programs.images.image import Image
from hearsay.system_under_test.programs.images.sandbox import require_sandbox
from hearsay.workloads.base import Workload
from hearsay.worlds.live.deterministic.machine import require_machine
from hearsay.worlds.live.deterministic.machine_record import MachineRecord
from hearsay.worlds.world import Simulated

SINGLE_NODE_FAULTS: Final = ("kill", "pause")
"""The default faults for a single node, which has no links to partition."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LivePlan(Plan):
    """The plan of a live run, with the user's code loaded and validated.

    Its ``options`` include what the system declares for the checkers.

    Attributes:
        system: The system, with its settings and its network.
        workload: The workload, with its options.
        checkers: The workload's checkers, set to the consistency model of the run.
        catalogue: The faults that the system supports.
        images: The images of the system, once ``with_images`` has unpacked them.
        original: The machine of the deterministic run that this one replays.
        cutoff: See ``DriverOptions``.  It does not reach a deterministic run, which must not depend
            on the real time.
    """

    system: System
    workload: Workload
    checkers: tuple[Checker, ...]
    catalogue: Catalogue
    images: dict[str, Image] = dataclasses.field(default_factory=dict)
    original: MachineRecord | None = None
    cutoff: Cutoff | None = None


def live_options(seed: int, given: GivenOptions) -> RunOptions:
    """Return the options of a live run; those that are not ``given`` have their defaults."""
    if given.get("nodes") == 1 and "faults" not in given:
        given = {**given, "faults": SINGLE_NODE_FAULTS}
    return RunOptions(seed=seed, **given)


def resolve(
    options: RunOptions, schedule: Schedule | None = None, objects: UserObjects = NO_OBJECTS
) -> LivePlan:
    """Load what ``options`` name, and check that it fits together.  This runs the user's code.

    Args:
        schedule: The faults of a run that is repeated; by default they are planned.

    Raises:
        BadInput: An option is wrong; the system or the workload cannot be loaded or is incomplete;
            or the system does not support a fault, or guarantees nothing that the workload tests.
    """
    system = system_for(options, objects)
    catalogue = catalogue_of(system)
    if schedule is None:
        options = options_for_schedule(options, catalogue)
    validate_options(options, system.planted_bugs if isinstance(system, Simulated) else ())
    workload = workload_of(options, objects)
    if schedule is None:
        schedule = plan_faults(options, catalogue)

    _check_system_fits(system, options, workload)
    try:
        catalogue.check(schedule)
    except MalformedSchedule as error:
        raise BadOption("--system", f"the schedule does not fit: {error}") from error

    options = _with_declarations(options, system, workload)
    return LivePlan(
        options=options,
        system=system,
        workload=workload,
        checkers=checkers_of(options, workload),
        catalogue=catalogue,
        schedule=schedule,
        objects=objects,
        command=command_for(options, system),
    )


def require_environment(plan: LivePlan) -> None:
    """Raise ``EnvironmentFailure`` if this computer cannot make the run."""
    require_linux()
    if plan.options.deterministic:
        require_machine(machine_settings(plan.options.machine, plan.options.seed))
    elif uses_hosts(plan.system) and (reason := hosts_unsupported_reason()) is not None:
        raise EnvironmentFailure(f"--network hosts: {reason}")


def with_images(plan: LivePlan) -> LivePlan:
    """Unpack the images of the system, and add them and their digests to ``plan``.

    Raises:
        BadInput: An image cannot be used, or is not that of the run that is repeated.
        EnvironmentFailure: This computer cannot fetch or run images.
    """
    sources = plan.system.images
    directory = system_directory(plan.options.system)
    images = {name: load_image(str(source), directory) for name, source in sources.items()}
    digests = {name: image.digest for name, image in images.items()}

    # A run that is repeated has the digests of its original among its options.
    for name, digest in digests.items():
        if (recorded := plan.options.images.get(name, digest)) != digest:
            raise BadInput(
                f"the image {sources[name]} is {digest:.19}, but the run used {recorded:.19};"
                f" restore that, or test the new image by adding --system {plan.options.system}"
            )

    if images and not plan.options.deterministic:  # A machine has its own kernel.
        require_sandbox()
    return dataclasses.replace(plan, options=replace(plan.options, images=digests), images=images)


def _check_system_fits(system: System, options: RunOptions, workload: Workload) -> None:
    if not (overrides(system, "connect") or workload.connect_client):
        raise BadOption(
            "--system",
            f"{type(system).__name__} needs a method connect() that returns a client for the"
            f" workload {workload.name}; to run test programs of your own instead, write workloads"
            " = (Programs(...),)",
        )
    count_nodes(system, options.nodes)  # It raises if the roles add up to another number.
    if absent := sorted(system.host_names.keys() - set(node_names(options))):
        raise BadOption(
            "--nodes",
            f"{type(system).__name__}.host_names has {absent[0]}, but this run has only"
            f" {format_count(options.nodes, 'node')}; ask for more, or set defaults ="
            " Defaults(nodes=...) in the class",
        )
    if options.deterministic and overrides(system, "address"):
        raise BadOption(
            "--deterministic",
            f"the nodes of {type(system).__name__} run outside Hearsay, so they cannot run in"
            " virtual time; leave out this option",
        )


def _with_declarations(options: RunOptions, system: System, workload: Workload) -> RunOptions:
    """Add what ``system`` declares, so that the stored run can be checked without loading it."""
    options = replace(
        options,
        network="hosts" if system.network == "hosts" else options.network,
        inspector=inspector_of(system),
        stall_max_s=stall_max_s(system),
        tolerates_partial_partitions=system.tolerates_partial_partitions,
        locks_end_with_holder=system.locks_end_with_holder,
        automatic_failover=system.automatic_failover,
        role_sizes=tuple(system.roles.values()),
        versions=tuple(system.versions),
        operation_timeout_ms=max(
            options.operation_timeout_ms, math.ceil(1000 * workload.call_timeout_s)
        ),
    )
    inspector_class(options)  # An error in its name must not show only when the run is over.
    return apply_guarantee(options, workload, system.promises)
