"""Detect a user's client whose first calls all hit bugs in its code, to end the run early."""

from __future__ import annotations

from typing import Final

FIRST_CALLS: Final = 20


class FirstCalls:
    """Detects a broken client: one whose first calls all end in a bug in the user's code.

    As soon as one call ends in any other way, the client counts as working.
    """

    def __init__(self) -> None:
        self._mistakes: list[str] = []
        self._is_over = False

    def record_end(self, mistake: str | None) -> None:
        """Record that a call ended; ``mistake`` describes a bug in the client, or is ``None``."""
        if mistake is None:
            self._is_over = True
        elif not self._is_over and len(self._mistakes) < FIRST_CALLS:
            self._mistakes.append(mistake)

    def problem(self, *, at_least: int = FIRST_CALLS) -> str | None:
        """Return why the client is broken; ``None`` if that is not certain.

        It is certain if at least ``at_least`` calls have ended, and every call so far hit a bug in
        the client's code.
        """
        if self._is_over or len(self._mistakes) < at_least:
            return None
        count = len(self._mistakes)
        first = self._mistakes[0]
        if all(mistake.startswith(NotImplementedError.__name__) for mistake in self._mistakes):
            return (
                "the client cannot make the calls of this workload ('hearsay list workloads' lists"
                f" others); the first error was {first}"
            )
        return f"an error in the client ended each of the first {count} calls: {first}"
