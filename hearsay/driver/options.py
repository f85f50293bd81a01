"""The driver's own settings, such as its time limits; users' options are in ``hearsay.options``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.liveness.guarantee import Guarantee
from hearsay.histories.cluster.roles import Roles
from hearsay.histories.history import History
from hearsay.system_under_test.interface.system import System

RECOVERY_MAX: Final = Nanos(round(System.recovery_timeout_s * SECOND))
FINAL_MAX: Final = Nanos(20 * SECOND)
"""A round of the final reads ends if it has shown nothing new for this long; a guess."""
MAIN_PHASE_MIN_NS: Final = 10 * SECOND
"""A campaign's ``Cutoff`` leaves the main phase this long, so that the run tests something."""
FAILOVER_TIME_NS: Final = 12 * SECOND
"""The default of ``--failover-time``.  The planned lengths of random faults are meant for it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cutoff:
    """A run is cut short ``at`` this time of its clock, but not before it has had a main phase."""

    at: Nanos
    main_phase_min_ns: int = MAIN_PHASE_MIN_NS


@dataclass(frozen=True, slots=True, kw_only=True)
class DriverOptions:
    """Limits of a run; all durations are in nanoseconds.

    Attributes:
        concurrency: The number of workers, and so the largest number of calls in flight.
        node_count: The number of nodes. Worker w first contacts node ``w % node_count``.
        role_sizes: The number of nodes of each role, if the system has roles.
        time_limit: Length of the main phase.
        cutoff: When the run's campaign is out of time, if it has a limit.
        operation_timeout: Limit for one call; a little more than the client's own time-out, which
            gives a more specific reason.
        recovery_max: Limit from healing until the system serves, and all nodes agree.
        healing_max_ns: Limit for the healing itself, which may start nodes; 0 is ``recovery_max``.
        final_pause: If not 0, the pause without calls before the final reads.
        final_max: A round of final reads ends once it has shown nothing new for this long.
        reconnect_ops: A worker reconnects after this many ok or failed calls; 0 means never.
        stall_max_ns, automatic_failover, tolerates_partial_partitions: See ``Guarantee``.
        failover_time_ns: A paced fault waits this long for a reaction that no rule demands.
        acknowledged_min: A run in which fewer calls have succeeded is inconclusive.
        late_faults_keep_duration: True if a fault that begins late must still last as long as
            planned.
        serving_nodes_min: If not 0, no more nodes than this must serve after healing.
        must_end_with_reads: True if no call may follow the final reads.
        lacks_writes: Given only if reads may lag.  It returns whether the final reads of a history
            lack a write, which may yet appear.
        has_final_check: True if the final calls are a check that fails unless the system has
            recovered.  They then do not test recovery, and may take ``recovery_max``.
        takes_free_locks: True if the run ends by taking each lock that should be free.
        locks_end_with_holder: See ``System``.
        is_overload: True if ``concurrency`` is meant to overwhelm the nodes (``--overload``).
    """

    concurrency: int
    node_count: int
    role_sizes: tuple[int, ...] = ()
    time_limit: Nanos
    cutoff: Cutoff | None = None
    operation_timeout: Nanos
    recovery_max: Nanos = RECOVERY_MAX
    healing_max_ns: int = 0
    final_pause: Nanos = Nanos(0)  # noqa: RUF009  The default is an immutable int.
    final_max: Nanos = FINAL_MAX
    reconnect_ops: int = 0
    stall_max_ns: int = RECOVERY_MAX
    automatic_failover: bool = True
    tolerates_partial_partitions: bool = False
    failover_time_ns: int = FAILOVER_TIME_NS
    acknowledged_min: int = 0
    late_faults_keep_duration: bool = False
    serving_nodes_min: int = 0
    must_end_with_reads: bool = False
    lacks_writes: Callable[[History], bool] | None = None
    has_final_check: bool = False
    takes_free_locks: bool = False
    locks_end_with_holder: bool = False
    is_overload: bool = False

    def __post_init__(self) -> None:
        assert self.concurrency > 0, self
        assert self.node_count > 0, self
        assert self.operation_timeout > 0, self

    @property
    def guarantee(self) -> Guarantee:
        nodes = [f"n{number}" for number in range(self.node_count)]
        return Guarantee(
            roles=Roles.of(nodes, self.role_sizes),
            stall_max_ns=self.stall_max_ns,
            automatic_failover=self.automatic_failover,
            tolerates_partial_partitions=self.tolerates_partial_partitions,
        )
