"""Size a campaign's live runs by the time that their system needs for a failover."""

from __future__ import annotations

import math
from collections.abc import Sequence
from statistics import median_high, median_low
from typing import Final

from hearsay.campaign.sampling.values import LONG_TIMEOUT_MS
from hearsay.campaign.task import LIVE_OVERHEAD_S, Task
from hearsay.checker.inconclusive.failover import FailoverAttempt
from hearsay.driver.faults.pacing import HANG_FAILOVERS, WAIT_MAX_NS
from hearsay.histories.cluster.fault_effects import FAILURE_MODES, Effect, failure_mode
from hearsay.nemesis.kinds.kinds import ALL
from hearsay.options.options import RunOptions
from hearsay.system_under_test.interface.definition import recovery_timeout_s
from hearsay.system_under_test.interface.system import knows_leader

FAILOVERS_PER_RUN: Final = 3
"""A run whose length is open lasts as long as this many failovers."""
HANG_MIN_S: Final = 10
"""A hang lasts at least this long, since time-outs for connecting do not shrink with elections."""
_DEFAULT_WAIT_S: Final = WAIT_MAX_NS / 1e9
_WAIT_FAILOVERS: Final = 7
_WAIT_MIN_S: Final = 2
"""A fast system is given the time of so many failovers, and its faults shrink in proportion."""


def durations_for(
    task: Task, attempts: Sequence[FailoverAttempt], *, seconds_left: float, may_lengthen: bool
) -> dict[str, float]:
    """Return the options that a live ``task`` needs, given the ``attempts`` so far on its system.

    Until it is known how a system reacts to a failure mode, a fault waits for a failover as long as
    the system may take to recover.  That costs a fast system nothing.
    """
    options = task.options
    if not (modes := _failure_modes(task)):
        return {}
    wait_max_s = options.failover_time_s or recovery_timeout_s(task.system())
    measured_s = [
        _failover_s([it for it in attempts if failure_mode(it.kind) == mode], wait_max_s)
        for mode in modes
    ]
    slowest_s = max(it or 0 for it in measured_s)
    available_s = seconds_left - LIVE_OVERHEAD_S
    wait_s = min(available_s, max(2 * slowest_s, wait_max_s if None in measured_s else 0))
    durations: dict[str, float] = {}
    if wait_s > _DEFAULT_WAIT_S and not options.failover_time_s:
        durations["failover_time_s"] = float(math.ceil(wait_s))
    elif task.is_random and slowest_s and None not in measured_s and _may_speed_up(options):
        fast_s = max(_WAIT_MIN_S, math.ceil(_WAIT_FAILOVERS * slowest_s))
        durations |= {"failover_time_s": float(fast_s)} if fast_s < _DEFAULT_WAIT_S else {}
    if may_lengthen and FAILOVERS_PER_RUN * slowest_s > options.time_s:
        # A run without room for one failover is of no use, and so had better not fit.
        time_s = max(min(FAILOVERS_PER_RUN * slowest_s, available_s / 2), slowest_s, options.time_s)
        durations["time_s"] = float(math.ceil(time_s))
    return durations


def hang_time_for(task: Task, attempts: Sequence[FailoverAttempt]) -> dict[str, float]:
    """Return the ``--hang-time`` of a live ``task``, if all that its faults cause was measured.

    The ``attempts`` must be those of runs with the very same settings, which may be time-outs.
    """
    modes = _failure_modes(task)
    outages_ns = [
        [it.outage_ns for it in attempts if it.outage_ns and failure_mode(it.kind) == mode]
        for mode in modes
    ]
    # Each of these is only an upper bound, since the node may have been ready long before.
    rejoins_ns = [it.rejoin_ns for it in attempts if it.rejoin_ns]
    if not (modes and all(outages_ns) and (rejoins_ns or Effect.ENDS_PROCESS not in modes)):
        return {}
    # A single outage can be long just because all clients were waiting for the old leader.
    elections_ns = (it.duration_ns for it in attempts if it.has_failed_over)
    slowest_s = max(*elections_ns, *map(median_low, outages_ns)) / 1e9
    hang_s = max(HANG_MIN_S, HANG_FAILOVERS * slowest_s) + min(rejoins_ns, default=0) / 1e9
    is_declared = task.options.hang_time_s or task.system().stall_max_s
    return {} if is_declared else {"hang_time_s": float(math.ceil(hang_s))}


def _failure_modes(task: Task) -> set[Effect]:
    """Return the ways in which ``task`` can lose a leader, if its faults await failovers."""
    options = task.options
    if options.schedule or options.fault_time or options.nodes == 1:
        return set()
    system = task.system()
    if not (knows_leader(system) and system.automatic_failover):
        return set()
    modes = FAILURE_MODES if ALL in options.faults else map(failure_mode, options.faults)
    return set(filter(None, modes))


def _may_speed_up(options: RunOptions) -> bool:
    """Return False for runs that are after what a node answers when a long fault is over."""
    waits_long = options.operation_timeout_ms >= LONG_TIMEOUT_MS and (options.at_once or 1) == 1
    return not (waits_long or options.failover_time_s)


def _failover_s(attempts: Sequence[FailoverAttempt], wait_max_s: float) -> float | None:
    """Return the usual time of a failover; 0 if waiting for one is useless, ``None`` if unknown."""
    if times_s := [it.duration_ns / 1e9 for it in attempts if it.has_failed_over]:
        outages_s = (it.outage_ns / 1e9 for it in attempts if it.outage_ns)
        return max(median_high(times_s), min(outages_s, default=0))
    return 0 if any(it.duration_ns / 1e9 >= wait_max_s for it in attempts) else None
