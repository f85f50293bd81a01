"""Recognize a broken client by its first calls, so that a run with it can end immediately."""

from __future__ import annotations

from typing import Final

FIRST_CALLS: Final = 20


class FirstCalls:
    """Collects the errors in a client's own code, until the first call that ends without one."""

    def __init__(self) -> None:
        self._mistakes: list[str] = []
        self._is_over = False

    def ended(self, mistake: str | None) -> None:
        """Record the end of a call; ``mistake`` is the client's bug that ended it, if one did."""
        if mistake is None:
            self._is_over = True
        elif not self._is_over and len(self._mistakes) < FIRST_CALLS:
            self._mistakes.append(mistake)

    def problem(self, *, at_least: int = FIRST_CALLS) -> str | None:
        """Return why the client is broken; ``None`` if that is not certain.

        It is certain when ``at_least`` calls have ended, each with an error in the client's code.
        """
        if self._is_over or len(self._mistakes) < at_least:
            return None
        count, first = len(self._mistakes), self._mistakes[0]
        if all(mistake.startswith(NotImplementedError.__name__) for mistake in self._mistakes):
            return (
                "the client cannot make the calls of this workload ('hearsay workloads' lists"
                f" others): {first}"
            )
        return f"an error in the client ended each of the first {count} calls: {first}"
