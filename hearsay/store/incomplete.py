"""The reasons for which a run may end early."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from hearsay.base.exit_codes import ExitCode


class EarlyEnd(Enum):
    INTERRUPTED = auto()
    """SIGINT or SIGTERM came."""
    USER_ERROR = auto()
    """The user's code has a bug."""
    ABORTED = auto()
    """Hearsay ended the run: at a violation, or because a fault had a side effect."""


@dataclass(frozen=True, slots=True)
class Incomplete:
    """Why a run ended early: ``reason`` is for people, and ``kind`` for decisions."""

    reason: str
    kind: EarlyEnd

    @property
    def code(self) -> ExitCode:
        """Return the run's exit code, which applies unless the verdict is worse."""
        return ExitCode.BAD_INPUT if self.kind is EarlyEnd.USER_ERROR else ExitCode.INCONCLUSIVE
