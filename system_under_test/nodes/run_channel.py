"""The channel through which the parts of a live system tell their run what happens at the nodes.

The nodes start before the run that tests them, and end after it.  So the parts get the channel when
they are made, and the run listens to it from its first call on.
"""

from __future__ import annotations

from hearsay.base.names import NodeId
from hearsay.histories.cluster.assertions import Assertion
from hearsay.histories.cluster.event import Topic


class RunListener:
    """The reports that a run gets.  This base class ignores them all."""

    def on_death(
        self, node: str, status: str, last_lines: tuple[str, ...], exit_status: int | str | None
    ) -> None:
        """Record that ``node`` has died by itself; ``status`` says how, in words."""

    def on_starting(self) -> None:
        """Record that a node restarts by itself, or that some start is over."""

    def on_log_alarm(self, node: str, line: str, pattern: str) -> None:
        """Record that ``node`` has logged a line that matches an alarm pattern."""

    def on_failed_assertion(self, node: NodeId, assertion: Assertion) -> None:
        """Record that ``node`` has violated one of its own assertions."""

    def on_note(self, text: str, topic: Topic = "") -> None:
        """Write ``text`` into the journal."""

    def interrupt(self, reason: str) -> None:
        """Make no more calls, heal all faults, and finish."""


class RunChannel:
    """Leads to the run once that has begun.

    Attributes:
        listener: The run.  It still listens after its end, because a node may violate an assertion
            as it shuts down.
        has_begun: Whether the run has begun.  Until then, alarms and assertions are kept for it.
        is_running: Whether it has begun and not ended.  A node that dies at any other time has
            failed to start, or is being shut down.
    """

    def __init__(self) -> None:
        self.listener = RunListener()
        self.has_begun = False
        self.is_running = False

    def begin(self, listener: RunListener) -> None:
        self.listener = listener
        self.has_begun = True
        self.is_running = True

    def end(self) -> None:
        self.is_running = False

    def interrupt(self, reason: str) -> None:
        """Cut the run short, if it has begun."""
        self.listener.interrupt(reason)
