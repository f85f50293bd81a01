"""Detect a user's client whose first calls all hit bugs in its code, to end the run early."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

FIRST_CALLS: Final = 20


class BrokenClientDetector:
    """Detects a client whose first calls, or first calls of one function, all hit a bug in it.

    As soon as one call of a function ends in any other way, that function counts as working.
    """

    def __init__(self) -> None:
        self._user_errors: dict[str, list[str]] = {}
        self._working: set[str] = set()

    def record_end(self, function: str, user_error: str | None) -> None:
        """Record that a call ended; ``user_error`` is a bug in the client, or is ``None``."""
        if user_error is None:
            self._working.add(function)
            self._user_errors.pop(function, None)
        elif function not in self._working:
            self._user_errors.setdefault(function, []).append(user_error)

    def problem(self, *, at_least: int = FIRST_CALLS) -> str | None:
        """Return why the client is broken; ``None`` if that is not certain.

        It is certain if ``at_least`` calls have ended and all of them hit a bug, or if the first
        ``FIRST_CALLS`` of one function did.
        """
        all_errors = [error for errors in self._user_errors.values() for error in errors]
        if not self._working and len(all_errors) >= at_least:
            return _describe(all_errors, "calls")
        for function, errors in self._user_errors.items():
            if len(errors) >= FIRST_CALLS:
                return _describe(errors, f"calls of {function!r}")
        return None


def _describe(errors: Sequence[str], calls: str) -> str:
    if all(error.startswith(NotImplementedError.__name__) for error in errors):
        return (
            "the client cannot make the calls of this workload ('hearsay list workloads' lists"
            f" others); the first error was {errors[0]}"
        )
    return f"{errors[0]}; the client crashed in each of its first {len(errors)} {calls}"
