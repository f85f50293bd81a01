"""Detect a user's client whose first calls all hit bugs in its code, to end the run early."""

from __future__ import annotations

from typing import Final

FIRST_CALLS: Final = 20


class BrokenClientDetector:
    """Detects a broken client: one whose first calls all end in a bug in the user's code.

    As soon as one call ends in any other way, the client counts as working.
    """

    def __init__(self) -> None:
        self._user_errors: list[str] = []
        self._client_works = False

    def record_end(self, user_error: str | None) -> None:
        """Record that a call ended; ``user_error`` is a bug in the client, or is ``None``."""
        if user_error is None:
            self._client_works = True
        elif not self._client_works and len(self._user_errors) < FIRST_CALLS:
            self._user_errors.append(user_error)

    def problem(self, *, at_least: int = FIRST_CALLS) -> str | None:
        """Return why the client is broken; ``None`` if that is not certain.

        It is certain if at least ``at_least`` calls have ended, and every call so far hit a bug in
        the client's code.
        """
        if self._client_works or len(self._user_errors) < at_least:
            return None
        count = len(self._user_errors)
        first = self._user_errors[0]
        if all(
            user_error.startswith(NotImplementedError.__name__) for user_error in self._user_errors
        ):
            return (
                "the client cannot make the calls of this workload ('hearsay list workloads' lists"
                f" others); the first error was {first}"
            )
        return f"an error in the client ended each of the first {count} calls: {first}"
