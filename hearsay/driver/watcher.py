"""The interface of a display that follows a run while it is under way."""

from __future__ import annotations

from typing import Protocol

from hearsay.base.units import Nanos
from hearsay.driver.run_state import Phase
from hearsay.histories.cluster.event import Event


class Watcher(Protocol):
    """An observer of a live run, such as a progress display."""

    def on_event(self, event: Event) -> None: ...

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        """Note that ``phase`` begins, or is extended; it is over by ``deadline``."""
