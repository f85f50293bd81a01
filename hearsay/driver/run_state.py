"""Keep what all parts of the driver share: the time, the phase, and why the run was cut short."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from enum import Enum
from typing import Final, TypeAlias

from hearsay.base.units import MS, Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.driver.outbox import Outbox
from hearsay.histories.cluster.event import Note, Topic
from hearsay.histories.op import FOREVER

RETRY_INTERVAL: Final = Nanos(100 * MS)
"""The time between attempts, after healing, to reach the nodes and get an answer; a guess."""

Waiting: TypeAlias = Iterator[None]
"""A step at the end of a run.  It yields whenever it has to wait for the next ``Driver.poll``."""


class Phase(Enum):
    MAIN = "main phase"
    DRAINING = "waiting for the calls in flight"
    HEALING = "healing"
    PROBING = "probing connectivity"
    READING = "waiting for the system to serve reads"
    QUIET = "quiet period"
    CATCHING_UP = "waiting for the nodes to catch up"
    FINAL = "final reads"
    RECOVERING = "waiting for the system to serve all calls"
    CHECKING_LAG = "waiting for the nodes to agree"
    CLOSING = "ending"
    FINISHED = "finished"


class RunState:
    """Where a run stands.

    Attributes:
        now: The time of the driver's latest input.
        phase: The current phase; ``None`` before the start.
        deadline: When the current phase, or the current wait within it, is over.
        waits_until: How long the phase may go on beyond ``deadline``; it is only displayed.
        retry_at: When the current phase has something to do, even if no input comes.
        aftermath_until: Until then, a call may fail only because Hearsay itself had paused.
        abort_reason: Why the run is cut short, if it is.
        user_error: The error in a user's workload that has ended the run, if one has.
    """

    def __init__(self, outbox: Outbox) -> None:
        self.now = Nanos(0)
        self.phase: Phase | None = None
        self.deadline = FOREVER
        self.waits_until = Nanos(0)
        self.retry_at = FOREVER
        self.aftermath_until = Nanos(0)
        self.abort_reason: str | None = None
        self.user_error: UserCodeFailed | None = None
        self._outbox = outbox

    @property
    def has_expired(self) -> bool:
        return self.now >= self.deadline

    @property
    def is_aborted(self) -> bool:
        return self.abort_reason is not None

    def start_clock(self, now: Nanos) -> None:
        assert self.phase is None, "a driver drives one run"
        self.now = now

    def advance_clock(self, now: Nanos) -> None:
        assert self.phase is not None, "start comes first"
        assert now >= self.now, "the clock went backwards"
        self.now = now

    def enter(self, phase: Phase, deadline: Nanos = FOREVER, topic: Topic = "") -> None:
        """Begin ``phase``, and journal that with a note on ``topic``."""
        self.phase = phase
        self.deadline = deadline
        self.waits_until = Nanos(0)
        self.retry_at = FOREVER
        # An aborted run only passes through its phases, so its journal must not claim them.
        if not self.is_aborted:
            self.note(phase.value, topic)

    def postpone(self, postponed: Callable[[Nanos], Nanos], *, aftermath_until: Nanos) -> None:
        """Move the deadline to ``postponed(deadline)``, because Hearsay itself did not run."""
        self.deadline = postponed(self.deadline)
        self.aftermath_until = aftermath_until

    def finish(self) -> None:
        """End the run with the effect ``Finished``."""
        self.phase = Phase.FINISHED
        self._outbox.finish(self.abort_reason)

    def sleep(self, duration_ns: int) -> Waiting:
        self.deadline = Nanos(self.now + duration_ns)
        while not self.has_expired:
            yield

    def note(self, text: str, topic: Topic = "") -> None:
        self._outbox.journal(Note(time=self.now, text=text, topic=topic))

    def abort(self, reason: str) -> None:
        """Cut the run short.  Only the first reason counts, since others may follow from it."""
        if not self.is_aborted:
            self.abort_reason = reason
            self.note(reason)

    def abort_for_error(self, source: str, error: Exception) -> None:
        """Cut the run short because ``source``, such as "the generator", has raised ``error``."""
        if isinstance(error, UserCodeFailed):
            self.user_error = self.user_error or error
            self.abort(str(error))
        else:
            self.abort(f"{source} raised {error!r}")
