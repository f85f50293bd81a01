"""Size a campaign's live runs by the time that their system needs for a failover.

These measurements only make good use of the campaign's time.  The limit for stalls, which decides
verdicts, is the one that the system declares.  The factors here are guesses.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from statistics import median_high
from typing import Final

from hearsay.campaign.sampling.values import LONG_TIMEOUT_MS
from hearsay.campaign.task import LIVE_OVERHEAD_S, Task
from hearsay.checker.inconclusive.failover import FailoverAttempt
from hearsay.driver.options import FAILOVER_TIME_NS
from hearsay.histories.cluster.fault_effects import FAILURE_MODES, Effect, failure_mode
from hearsay.nemesis.kinds.kinds import ALL
from hearsay.system_under_test.interface.definition import stall_max_s
from hearsay.system_under_test.interface.system import knows_leader

FAILOVERS_PER_RUN: Final = 3
"""A run whose length is open lasts as long as this many failovers."""
_DEFAULT_FAILOVER_TIME_S: Final = FAILOVER_TIME_NS / 1e9
_FAST_FAILOVERS: Final = 7
"""A fast system gets a ``--failover-time`` of this many failovers, which shortens its faults."""
_FAST_MIN_S: Final = 2
"""However fast a system is, its ``--failover-time`` is at least this long."""


def durations_for(
    task: Task, attempts: Sequence[FailoverAttempt], *, seconds_left: float, may_lengthen: bool
) -> dict[str, float]:
    """Return the options that a live ``task`` needs, given the system's ``attempts`` so far."""
    modes = _failure_modes(task)
    if not modes:
        return {}

    options, limit_s = task.options, stall_max_s(task.system())
    measured_s = [
        _failover_s(
            [attempt for attempt in attempts if failure_mode(attempt.kind) == mode], limit_s
        )
        for mode in modes
    ]
    is_known = None not in measured_s
    slowest_s = max(seconds or 0 for seconds in measured_s)
    available_s = seconds_left - LIVE_OVERHEAD_S
    durations: dict[str, float] = {}

    # If a pair of primary and standby loses a node, no majority is left, so the fault waits only
    # --failover-time for the takeover.  A slow standby needs a longer one.
    # Until each way of losing the leader has been measured, the standby gets the whole limit.
    standby_s = 2 * slowest_s
    if not is_known:
        standby_s = max(standby_s, limit_s)
    standby_s = min(standby_s, available_s)

    fast_s = max(_FAST_MIN_S, math.ceil(_FAST_FAILOVERS * slowest_s))
    # ``slowest_s`` is 0 if the system has never failed over, which does not make it fast.
    is_fast = is_known and slowest_s > 0 and fast_s < _DEFAULT_FAILOVER_TIME_S

    if not options.failover_time_s:  # Otherwise the user has chosen it.
        if _has_pair(task) and standby_s > _DEFAULT_FAILOVER_TIME_S:
            durations["failover_time_s"] = float(math.ceil(standby_s))
        elif is_fast and _may_speed_up(task):
            durations["failover_time_s"] = float(fast_s)

    wanted_s = FAILOVERS_PER_RUN * slowest_s
    if may_lengthen and wanted_s > options.time_s:
        # A run without room for one failover is of no use.  So it gets that room even if too little
        # time is left, and the coordinator then skips it.
        affordable_s = min(wanted_s, available_s / 2)
        time_s = max(affordable_s, slowest_s, options.time_s)
        durations["time_s"] = float(math.ceil(time_s))
    return durations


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


def _failover_s(attempts: Sequence[FailoverAttempt], limit_s: float) -> float | None:
    """Return the usual time of a failover; 0 if waiting for one is useless, ``None`` if unknown."""
    if times_s := [attempt.duration_ns / 1e9 for attempt in attempts if attempt.has_failed_over]:
        return median_high(times_s)
    if any(attempt.duration_ns / 1e9 >= limit_s for attempt in attempts):
        return 0
    return None


def _has_pair(task: Task) -> bool:
    """Return whether some role has exactly two nodes, or a system without roles has."""
    sizes = task.system().roles.values() or (task.options.nodes,)
    return 2 in sizes


def _may_speed_up(task: Task) -> bool:
    """Return whether the faults of ``task`` may be shortened.

    They may not if the user has chosen the run, or if its clients wait long for the answers that
    come at the end of a long fault.
    """
    options = task.options
    # The sampler's profile ``_CLIENTS_WAIT_LONG`` has these two values.
    has_one_fault_at_a_time = (options.at_once or 1) == 1
    waits_long = options.operation_timeout_ms >= LONG_TIMEOUT_MS and has_one_fault_at_a_time
    return task.is_random and not waits_long
