"""Turn the options of a run into its faults and its driver, for live and simulated runs alike."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, pairwise
from typing import Final

from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.names import MS, SECOND, Nanos, NodeId
from hearsay.base.seeds import derive
from hearsay.checker.figures import AVAILABILITY
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.driver.driver import Driver
from hearsay.driver.fault_times import FaultTime
from hearsay.driver.options import PATIENCE, DriverOptions
from hearsay.driver.system_file import load_catalogue
from hearsay.driver.user_generator import generator_of
from hearsay.histories.call import Call
from hearsay.judging.asked import checkers_of
from hearsay.nemesis.catalogue import Catalogue
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule, NemesisError
from hearsay.nemesis.fault import kind_of
from hearsay.nemesis.fitting import check_fits
from hearsay.nemesis.kinds import ALL
from hearsay.nemesis.plan import Pace, plan
from hearsay.nemesis.schedule import Schedule, Timed, heal_at
from hearsay.runs.options import GivenOptions, RunOptions
from hearsay.runs.record import Script
from hearsay.runs.resolve import check_options, clients_of
from hearsay.runs.schedule_file import load_schedule
from hearsay.runs.store import RunDirectory
from hearsay.workloads.base import Workload
from hearsay.workloads.client_options import TXN_BURST
from hearsay.workloads.generators.base import Calls, Generator, Phases, Repeat, Stagger, once
from hearsay.workloads.generators.combinators import UntilOk
from hearsay.workloads.generators.draws import draws_from
from hearsay.workloads.generators.scripted import Scripted

ALL_AT_ONCE: Final = 3
"""The default limit on simultaneous faults with ``--faults all``."""

FAULTS_OF_ONE_NODE: Final = ("kill", "pause")
"""The default faults for a single node, which has no links to partition."""


def plan_faults(
    options: RunOptions,
    catalogue: Catalogue | None = None,
    *,
    pace: Pace | None = None,
    leader_first: bool = True,
) -> Schedule:
    """Return the schedule of faults for a run, drawn from its seed or read from its file.

    ``catalogue`` has the faults of its system; if it is not given, that system is loaded.

    Raises:
        BadInput: A kind of fault is unknown, or impossible in this system or time; or the
            schedule file is wrong.
    """
    catalogue, nodes = catalogue or load_catalogue(options), node_names(options)
    if options.schedule is not None:
        if options.at_events:
            raise BadInput(
                "--at-events: it cannot be combined with --schedule; give the faults in that file"
                " the field 'when'"
            )
        return load_schedule(options.schedule, nodes, catalogue)
    kinds = (kind for kind in options.faults if not catalogue.is_void(kind, nodes))
    named = (catalogue.routine(nodes) if kind == ALL else (kind,) for kind in kinds)
    at_once = options.at_once
    if at_once is None:
        at_once = ALL_AT_ONCE if ALL in options.faults else 1
    until = Nanos(int(options.time_s * 1e9))
    try:
        return plan(
            derive(options.seed, "nemesis"),
            tuple(chain.from_iterable(named)),
            nodes,
            until,
            pace=pace or _pace(options),
            leader_first=leader_first,
            at_once=at_once,
            at_events=options.at_events,
            catalogue=catalogue,
        )
    except (ImpossiblePlan, MalformedSchedule) as error:
        raise BadInput(f"--faults: {error}") from error


def _pace(options: RunOptions) -> Pace:
    """Return the usual pace, or a slower one if the run requires availability.

    Its faults must outlast the time-out: else a node that just waits for their end is available.
    """
    usual, least_ns = Pace(), options.operation_timeout_ms * MS + SECOND
    if AVAILABILITY not in options.workload_options or least_ns <= usual.duration_min_ns:
        return usual
    return Pace(
        duration_min_ns=least_ns,
        duration_max_ns=least_ns + usual.duration_max_ns - usual.duration_min_ns,
        interval_ns=least_ns + usual.recovery_ns,
    )


def left_out(options: RunOptions) -> list[str]:
    """Return lines that say which faults the kinds in ``--faults`` leave out, and why."""
    if options.schedule is not None:
        return []
    catalogue, nodes, lines = load_catalogue(options), node_names(options), []
    for kind in filter(catalogue.kinds.__contains__, options.faults):
        if catalogue.is_void(kind, nodes):
            lines.append(f"--faults {kind} does nothing: a single node has no links to other nodes")
        with suppress(ImpossiblePlan):  # A run that is repeated brings its schedule along.
            lines += [f"--faults {kind} leaves out {it}" for it in catalogue.missing(kind, nodes)]
    for why, kinds in catalogue.left_out(nodes).items() if ALL in options.faults else ():
        if unnamed := [kind for kind in kinds if kind not in options.faults]:
            lines.append(f"--faults all leaves out {', '.join(unnamed)}: {why}")
    return lines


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


def node_names(options: RunOptions) -> tuple[NodeId, ...]:
    """Return the names of all nodes: n0, n1 and so on."""
    return tuple(NodeId(f"n{number}") for number in range(options.nodes))


def apply_schedule(options: RunOptions, catalogue: Catalogue) -> RunOptions:
    """Return ``options`` with the kinds of faults taken from the file ``options.schedule``, if any.

    The run is also lengthened if it would end before that schedule does.

    Raises:
        BadInput: The file is wrong.
    """
    if options.schedule is None:
        return options
    steps = load_schedule(options.schedule, node_names(options), catalogue).steps
    kinds = dict.fromkeys(kind_of(step.fault) for step in steps[:-1])
    time_s = max(options.time_s, steps[-1].at_ns / 1e9)
    return replace(options, faults=tuple(kinds), time_s=time_s)


def fitting_schedule(run: RunDirectory, options: RunOptions) -> Schedule:
    """Read the fault schedule of ``run``, and check that it fits the cluster of ``options``.

    Raises:
        BadInput: ``schedule.json`` is broken, or does not fit the cluster.
    """
    schedule = run.read_schedule()
    try:
        check_fits(schedule, node_names(options))
    except NemesisError as error:
        raise BadInput(f"{run.schedule}: {error}") from error
    return schedule


def driver_of(
    options: RunOptions,
    workload: Workload,
    schedule: Schedule,
    *,
    settle_max: Nanos = PATIENCE,
    script: Script | None = None,
    first_read: Call | None = None,
    grace_ms: int = 0,
    interleaves_transactions: bool = True,
) -> Driver:
    """Return the driver of a new run; a ``script`` replaces the workload's generator.

    ``grace_ms`` and ``interleaves_transactions`` are those of ``System.clients``.
    """
    reads_at_end = script is None or script.final_reads
    return Driver(
        DriverOptions(
            concurrency=options.concurrency,
            nodes_count=options.nodes,
            time_limit=Nanos(int(options.time_s * 1e9)),
            operation_timeout=Nanos((options.operation_timeout_ms + grace_ms) * MS),
            quiet=Nanos(round(workload.quiet_s * 1e9) if reads_at_end else 0),
            settle_max=settle_max,
            reconnect_ops=clients_of(options).reconnect_ops,
        ),
        Scripted(script.calls)
        if script
        else _drawn(options, workload, interleaves_transactions, first_read),
        partial(generator_of, workload, is_final=True) if reads_at_end else lambda _: Calls(()),
        _times(schedule.steps[:-1]),
    )


def _times(steps: Sequence[Timed]) -> list[FaultTime]:
    return [
        FaultTime(Nanos(step.at_ns), Nanos(step.duration_ns), step.when, step.repeats(before))
        for before, step in pairwise((heal_at(0), *steps))
    ]


def _drawn(
    options: RunOptions, workload: Workload, interleaves: bool, first_read: Call | None
) -> Generator:
    can_conflict = interleaves and any(
        isinstance(checker, TransactionChecker) for checker in workload.checkers
    )
    calls = generator_of(workload, options.stream("workload"))
    if first_read is not None:
        calls = Phases((UntilOk(Repeat(once(first_read))), calls))
    return Stagger(
        Nanos(max(1, int(1e9 / options.rate_hz))),
        draws_from(options.stream("pace")),
        calls,
        burst=clients_of(options).burst or (TXN_BURST if can_conflict else 1),
    )
