"""Size a campaign's live runs by the time that their system needs for a failover.

These measurements only make good use of the campaign's time.  The limit for stalls, which decides
verdicts, is the one that the system declares.  The factors here are guesses.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from statistics import median_high
from typing import Final, NamedTuple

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


class _Failovers(NamedTuple):
    """What the attempts so far show about the ways in which a run can lose its leader."""

    slowest_s: float | None
    """The usual time of a failover in the slowest way; ``None`` if there has been no failover."""
    are_all_measured: bool
    """Whether each way has led to a failover, or to none within the whole limit."""


def durations_for(
    task: Task, attempts: Sequence[FailoverAttempt], *, seconds_left: float, may_lengthen: bool
) -> dict[str, float]:
    """Return the options that a live ``task`` needs, given the system's ``attempts`` so far."""
    modes = _failure_modes(task)
    if not modes:
        return {}
    limit_s = stall_max_s(task.system())
    failovers = _measure(attempts, modes, limit_s)
    available_s = seconds_left - LIVE_OVERHEAD_S
    durations: dict[str, float] = {}

    if not task.options.failover_time_s:  # Otherwise the user has chosen it.
        standby_s = min(_standby_s(failovers, limit_s), available_s)
        if _has_pair(task) and standby_s > _DEFAULT_FAILOVER_TIME_S:
            durations["failover_time_s"] = float(math.ceil(standby_s))
        elif (fast_s := _fast_s(failovers)) is not None and _may_speed_up(task):
            durations["failover_time_s"] = float(fast_s)

    if may_lengthen and failovers.slowest_s is not None:
        wanted_s = FAILOVERS_PER_RUN * failovers.slowest_s
        if wanted_s > task.options.time_s:
            # A run without room for one failover is of no use.  So it gets that room even if too
            # little time is left, and the coordinator then skips it.
            affordable_s = min(wanted_s, available_s / 2)
            time_s = max(affordable_s, failovers.slowest_s, task.options.time_s)
            durations["time_s"] = float(math.ceil(time_s))
    return durations


def _standby_s(failovers: _Failovers, limit_s: float) -> float:
    """Return the ``--failover-time`` that the standby of a pair needs.

    If a pair of primary and standby loses a node, no majority is left, so the fault waits only that
    long for the takeover.  Until all is measured, the standby gets at least the whole limit.
    """
    needed_s = 2 * (failovers.slowest_s or 0)
    return needed_s if failovers.are_all_measured else max(needed_s, limit_s)


def _fast_s(failovers: _Failovers) -> int | None:
    """Return a ``--failover-time`` below the default; ``None`` unless the system is that fast."""
    if not failovers.are_all_measured or not failovers.slowest_s:
        return None
    fast_s = max(_FAST_MIN_S, math.ceil(_FAST_FAILOVERS * failovers.slowest_s))
    return fast_s if fast_s < _DEFAULT_FAILOVER_TIME_S else None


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


def _measure(attempts: Sequence[FailoverAttempt], modes: set[Effect], limit_s: float) -> _Failovers:
    usual_times_s = []
    are_all_measured = True
    for mode in modes:
        own = [attempt for attempt in attempts if failure_mode(attempt.kind) == mode]
        if times_s := [attempt.duration_ns / 1e9 for attempt in own if attempt.has_failed_over]:
            usual_times_s.append(median_high(times_s))
        elif all(attempt.duration_ns / 1e9 < limit_s for attempt in own):
            are_all_measured = False  # A longer wait might yet see a failover.
    return _Failovers(max(usual_times_s, default=None), are_all_measured)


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
