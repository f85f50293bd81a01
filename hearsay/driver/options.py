"""The limits within which the driver conducts a run."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.base.names import Nanos

PATIENCE: Final = Nanos(20_000_000_000)
"""The default for the limits ``recovery_max``, ``final_max`` and ``settle_max`` of a run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DriverOptions:
    """Limits of a run; all durations are in nanoseconds.

    Attributes:
        concurrency: The number of workers, and so the largest number of calls in flight.
        nodes_count: The number of nodes. Worker w first contacts node ``w % nodes_count``.
        time_limit: Length of the main phase.
        operation_timeout: Limit for one call; a little more than the client's own time-out, which
            gives a more specific reason.
        recovery_max: Limit from the beginning of healing to the first successful call.
        quiet: If not 0, the pause after healing that replaces the wait for a successful call.
        final_max: Limit for the final reads.
        settle_max: Limit for waiting until all nodes agree.
        reconnect_ops: A worker reconnects after this many ok or failed calls; 0 means never.
        reaction_max: A paced fault waits at least this long for the system's reaction.
    """

    concurrency: int
    nodes_count: int
    time_limit: Nanos
    operation_timeout: Nanos
    recovery_max: Nanos = PATIENCE
    quiet: Nanos = Nanos(0)  # noqa: RUF009  The default is an immutable int.
    final_max: Nanos = PATIENCE
    settle_max: Nanos = PATIENCE
    reconnect_ops: int = 0
    reaction_max: int = 0

    def __post_init__(self) -> None:
        assert self.concurrency > 0, self
        assert self.nodes_count > 0, self
        assert self.operation_timeout > 0, self
