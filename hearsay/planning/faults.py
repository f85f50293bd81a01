"""Plan the faults of a run from its options, for live and simulated runs alike."""

from __future__ import annotations

import math
from contextlib import suppress
from itertools import chain
from typing import Final

from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption, EnvironmentFailure
from hearsay.base.names import NodeId
from hearsay.base.seeds import derive_rng
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.checker.metrics.metrics import AVAILABILITY
from hearsay.driver.faults.pacing import pace_scale
from hearsay.driver.options import FAILOVER_TIME_NS
from hearsay.nemesis.errors import ImpossiblePlan, MalformedSchedule, NemesisError
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import ALL
from hearsay.nemesis.planning.plan import FaultTiming, plan
from hearsay.nemesis.schedules.schedule import Schedule, check_against_cluster
from hearsay.options.limits import read_duration
from hearsay.options.options import RunOptions
from hearsay.planning.schedule_file import load_schedule
from hearsay.store.store import RunDirectory

ALL_FAULTS_CONCURRENCY: Final = 3
"""The default limit on simultaneous faults with ``--faults all``; a guess."""

FAULT_MARGIN_S: Final = (
    FaultTiming().first_ns + FaultTiming().recovery_ns + FaultTiming().tail_ns
) / 1e9
"""The seconds that a run usually has before and after its faults."""

_FAULT_MARGIN_MIN_S: Final = 1
"""A run must be at least this much longer than its longest fault."""


def plan_faults(
    options: RunOptions,
    catalogue: Catalogue,
    *,
    timing: FaultTiming | None = None,
    leader_first: bool = True,
) -> Schedule:
    """Return the schedule of faults for a run, sampled from its seed or read from its file.

    ``catalogue`` has the faults of its system.
    Unless ``timing`` or the options fix the times, random faults are paced by the system's
    progress.  With ``leader_first``, each kind begins with its variant that aims at the leader.

    Raises:
        BadInput: A kind of fault is unknown, or impossible in this system or time; or the
            schedule file is wrong.
    """
    nodes = node_names(options)
    if options.schedule is not None:
        return load_schedule(options.schedule, nodes, catalogue)

    _refuse_conflicting_options(options)
    at_once = options.at_once
    if at_once is None:
        at_once = ALL_FAULTS_CONCURRENCY if ALL in options.faults else 1
    until = Nanos(int(options.time_s * 1e9))
    fixed = _fixed_timing(options)
    try:
        return plan(
            derive_rng(options.seed, "nemesis"),
            fault_kinds(options, catalogue),
            nodes,
            until,
            timing=timing or fixed,
            is_paced=timing is None and fixed is None,
            scale=scale_of(options),
            leader_first=leader_first,
            at_once=at_once,
            at_events=options.at_events,
            at_leader=options.at_leader,
            lasting_ns=_lasting_ns(options),
            catalogue=catalogue,
            parameters_rng=derive_rng(options.seed, "fault parameters"),
        )
    except (ImpossiblePlan, MalformedSchedule) as error:
        raise BadOption("--faults", str(error)) from error


def _refuse_conflicting_options(options: RunOptions) -> None:
    if options.failover_time_s and options.fault_time:
        raise BadOption("--failover-time", "it cannot be combined with --fault-time")
    if options.at_leader and (options.fault_time or options.at_events):
        raise BadOption("--at-leader", "it cannot be combined with --fault-time or --at-events")


def _lasting_ns(options: RunOptions) -> int:
    """Return the length of a run's occasional long faults; 0 if it is to have none.

    Some systems fail over well, and stall only when the fault has lasted for a while.
    """
    if options.overload:  # Such a run may stall in any case, so a long fault would show nothing.
        return 0

    # A campaign sets --failover-time to seven times the failover that it has measured, so a long
    # fault lasts for about ten of them.  But it must leave most of the run to the other faults.
    wanted_s = 1.5 * options.failover_time_s if options.failover_time_s else math.inf
    return round(1000 * min(wanted_s, options.time_s / 4)) * MS


def failover_time_ns(options: RunOptions) -> int:
    """Return the run's ``--failover-time``, or its default."""
    return round(1e9 * options.failover_time_s) if options.failover_time_s else FAILOVER_TIME_NS


def scale_of(options: RunOptions) -> float:
    """Return the factor, at most 1, by which ``--failover-time`` shortens faults and waits."""
    return pace_scale(failover_time_ns(options))


def fault_kinds(options: RunOptions, catalogue: Catalogue) -> tuple[str, ...]:
    """Return the kinds and variants that ``--faults`` asks for, with "all" spelled out."""
    nodes = node_names(options)
    kinds = (kind for kind in options.faults if not catalogue.is_noop(kind, nodes))
    expanded = (catalogue.default_kinds(nodes) if kind == ALL else (kind,) for kind in kinds)
    return tuple(chain.from_iterable(expanded))


def _fixed_timing(options: RunOptions) -> FaultTiming | None:
    """Return the timing that the options fix; ``None`` if the system's progress is to set it.

    If the run requires availability, its faults must outlast the time-out: else a node that just
    waits for their end is available.

    Raises:
        BadInput: ``--fault-time`` is wrong.
    """
    default = FaultTiming()
    if options.fault_time is not None:
        return _requested_timing(options, options.fault_time)
    if AVAILABILITY not in options.workload_options:
        return None

    min_ns = options.operation_timeout_ms * MS + SECOND
    if min_ns <= default.duration_min_ns:
        return default
    return FaultTiming(
        duration_min_ns=min_ns,
        duration_max_ns=min_ns + default.duration_max_ns - default.duration_min_ns,
        interval_ns=min_ns + default.recovery_ns,
    )


def parse_fault_time(text: str) -> tuple[float, float]:
    """Return the least and the most seconds of ``--fault-time``; raise ``BadInput`` if wrong."""
    low, _, high = text.partition("..")
    min_s, max_s = (read_duration("fault-time", bound) for bound in (low, high or low))
    if not 0.001 <= min_s <= max_s < math.inf:
        reason = "must be a time, or a range such as 2s..5s, of at least 1 ms"
        raise BadOption("--fault-time", f"{text!r} {reason}")
    return min_s, max_s


def _requested_timing(options: RunOptions, fault_time: str) -> FaultTiming:
    min_s, max_s = parse_fault_time(fault_time)
    if options.at_events:
        reason = (
            "it cannot be combined with --at-events, which chooses the length of each fault to"
            " suit its event"
        )
        raise BadOption("--fault-time", reason)
    if options.faults and options.time_s < max_s + _FAULT_MARGIN_MIN_S:
        raise BadOption(
            "--fault-time",
            f"a fault of {max_s:g} s does not fit into a run of {options.time_s:g} s;"
            f" give --time {math.ceil(max_s + FAULT_MARGIN_S)} or more",
        )

    default = FaultTiming()
    min_ns = round(min_s * 1e9)
    # In a short run, the fault-free periods around the fault are shortened.  One millisecond is
    # left over, so that the fault ends before the run does.
    share = min(1, max(0, options.time_s - min_s - 0.001) / FAULT_MARGIN_S)
    return FaultTiming(
        first_ns=int(default.first_ns * share),
        duration_min_ns=min_ns,
        duration_max_ns=round(max_s * 1e9),
        recovery_ns=int(default.recovery_ns * share),
        interval_ns=default.interval_ns - default.duration_min_ns + min_ns,
        tail_ns=int(default.tail_ns * share),
    )


def describe_omitted_faults(options: RunOptions, catalogue: Catalogue) -> list[str]:
    """Return lines that say which faults the kinds in ``--faults`` leave out, and why."""
    if options.schedule is not None:
        return []
    nodes = node_names(options)
    lines = []
    for kind in filter(catalogue.kinds.__contains__, options.faults):
        if catalogue.is_noop(kind, nodes):
            lines.append(f"Fault kind {kind!r} does nothing: a single node has no links to others")

        # A run that is repeated brings its schedule along, so it may have a kind that could not be
        # planned here.  That is no error, and there is nothing to say about it.
        with suppress(ImpossiblePlan, EnvironmentFailure):
            lines += [
                f"Fault kind {kind!r} leaves out {missing}"
                for missing in catalogue.describe_missing(kind, nodes)
            ]
    if ALL in options.faults:
        for reason, kinds in catalogue.excluded_kinds(nodes).items():
            if unnamed := [kind for kind in kinds if kind not in options.faults]:
                lines.append(f"--faults all leaves out {', '.join(unnamed)}: {reason}")
    return lines


def node_names(options: RunOptions) -> tuple[NodeId, ...]:
    """Return the names of all nodes: n0, n1 and so on."""
    return tuple(NodeId(f"n{number}") for number in range(options.nodes))


def options_for_schedule(options: RunOptions, catalogue: Catalogue) -> RunOptions:
    """Return ``options`` with the kinds of faults taken from the file ``options.schedule``, if any.

    The run is also lengthened if it would end before that schedule does.

    Raises:
        BadInput: The file is wrong.
    """
    if options.schedule is None:
        return options
    *faults, healing = load_schedule(options.schedule, node_names(options), catalogue).steps
    kinds = dict.fromkeys(kind_of(step.fault) for step in faults)
    time_s = max(options.time_s, healing.at_ns / 1e9)
    return replace(options, faults=tuple(kinds), time_s=time_s)


def read_run_schedule(run: RunDirectory, options: RunOptions) -> Schedule:
    """Read the fault schedule of ``run``, and check that it fits the cluster of ``options``.

    Raises:
        BadInput: ``schedule.json`` is broken, or does not fit the cluster.
    """
    schedule = run.read_schedule()
    try:
        check_against_cluster(schedule, node_names(options))
    except NemesisError as error:
        raise BadInput(f"{run.schedule}: {error}") from error
    return schedule
