"""Collect the effects that the parts of the driver decide on, in their order."""

from __future__ import annotations

from hearsay.driver.effects import Effect, Finished, WriteEvent
from hearsay.histories.cluster.event import Event


class Outbox:
    """The effects that the driver has not yet returned to its caller."""

    def __init__(self) -> None:
        self._effects: list[Effect] = []
        self._is_finished = False

    def add(self, effect: Effect) -> None:
        self._effects.append(effect)

    def journal(self, event: Event) -> None:
        # Nodes may be reported dead at shutdown, but ``Finished`` is last (guarantee 7).
        if not self._is_finished:
            self._effects.append(WriteEvent(event))

    def finish(self, abort_reason: str | None) -> None:
        self._effects.append(Finished(abort_reason))
        self._is_finished = True

    def take(self) -> tuple[Effect, ...]:
        """Return the effects so far, and forget them."""
        effects = tuple(self._effects)
        self._effects = []
        return effects
