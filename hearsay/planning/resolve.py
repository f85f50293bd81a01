"""Resolve the options of a live run: turn their names into objects, and validate them."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from hearsay.base.errors import BadOption, EnvironmentFailure
from hearsay.base.operating_system import require_linux
from hearsay.judging.asked import checkers_of, with_promise
from hearsay.judging.inspector import inspector_class
from hearsay.machine.machine import require_machine
from hearsay.machine.settings import machine_settings
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.links.switch.hosts import why_no_hosts
from hearsay.nemesis.schedule import Schedule
from hearsay.nemesis.supported import catalogue_of
from hearsay.planning.faults import (
    apply_schedule,
    plan_faults,
)
from hearsay.planning.system_file import (
    count_nodes,
    inspector_of,
    load_catalogue,
    system_for,
)
from hearsay.runs.options import GivenOptions, RunOptions
from hearsay.runs.parsing import check_options
from hearsay.system_under_test.system import System, overrides

FAULTS_OF_ONE_NODE: Final = ("kill", "pause")
"""The default faults for a single node, which has no links to partition."""


def live_options(seed: int, given: GivenOptions) -> RunOptions:
    """Return the options of a live run; those that are not ``given`` have their defaults.

    Raises:
        BadInput: An option is wrong; the message names the option.
    """
    if given.get("nodes") == 1 and "faults" not in given:
        given = {**given, "faults": FAULTS_OF_ONE_NODE}
    options = RunOptions(seed=seed, **given)
    catalogue = load_catalogue(options)
    options = apply_schedule(options, catalogue)
    check_options(options)
    checkers_of(options)
    plan_faults(options, catalogue)
    return options


def prepare(options: RunOptions, schedule: Schedule) -> tuple[System, RunOptions]:
    """Load the system of ``options``, apply the ``--set`` values, and check that it fits the run.

    Returns:
        The system, and the options of the run, which now include its consistency guarantee.

    Raises:
        BadInput: The system cannot be loaded, is incomplete, or does not support a planned fault;
            or what it promises does not fit the workload.
        EnvironmentFailure: This machine cannot make live runs.
    """
    require_linux()
    system = system_for(options)
    count_nodes(system, options.nodes)
    if options.deterministic:
        if overrides(system, "address"):
            raise BadOption(
                "--deterministic",
                f"the nodes of {type(system).__name__} run outside Hearsay, where virtual time"
                " cannot reach; make a live run",
            )
        require_machine(machine_settings(options.machine, options.seed))
    if system.network == "hosts":
        if not options.deterministic and (obstacle := why_no_hosts()) is not None:
            raise EnvironmentFailure(f"--network hosts: {obstacle}")
        options = replace(options, network=system.network)
    try:
        catalogue_of(system).check(schedule)  # A run that is repeated brings its schedule along.
    except MalformedSchedule as error:
        raise BadOption("--system", f"the schedule does not fit: {error}") from error
    options = replace(options, inspector=inspector_of(system), stall_max_s=system.stall_max_s)
    options = replace(options, automatic_failover=system.automatic_failover)
    inspector_class(options)  # A mistake in its name must not show only when the run is over.
    return system, with_promise(options, system.promises)
