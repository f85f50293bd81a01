"""The options that shrinking takes, whether its trials are live or simulated."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class ShrinkOptions:
    """The options of ``hearsay shrink`` as they were typed."""

    run: str
    anomaly: str | None
    seconds: float | None
    runs: int
    jobs: int
