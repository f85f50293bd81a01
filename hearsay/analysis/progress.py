"""Tell a display how far a check has come, and limit the time that the check takes."""

from __future__ import annotations

from typing import Final

from hearsay.base.wall_clock import deadline_after
from hearsay.checker.interface.base import Budget, Deadline

CHECK_SECONDS: Final = 300.0
"""By default, a check that takes longer is inconclusive; a guess."""
EVIDENCE_SECONDS: Final = 10.0
"""The time for making the evidence of a violation smaller, once the verdict is certain; a guess."""


class CheckProgress:
    """A listener that learns how far a check has come.  This one shows nothing."""

    def on_read(self, size: int) -> None:
        """Note that ``size`` more bytes of the file were read."""

    def on_check(self, operations: int) -> None:
        """Note that the whole history was read and that its operations are being checked."""

    def on_explain(self) -> None:
        """Note that the history is invalid, and that small evidence is being searched for."""


def budget_of(seconds: float, progress: CheckProgress) -> Budget:
    """Return a budget of ``seconds`` from now; the search for evidence gets time of its own."""

    def explaining() -> Deadline:
        progress.on_explain()
        return deadline_after(EVIDENCE_SECONDS)

    return Budget(deadline=deadline_after(seconds), on_violation=explaining)
