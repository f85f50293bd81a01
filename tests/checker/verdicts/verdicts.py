"""Test helpers that make a valid verdict, and that reduce a verdict to true or false."""

from __future__ import annotations

from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Observations, Valid, Verdict


def valid(note: str = "") -> Valid:
    """Return a valid verdict for tests, which claims to rest on one read."""
    return Valid(Observations(used=1, what="reads"), note)


def holds(verdict: Verdict) -> bool:
    """Return whether the verdict is valid, or inconclusive because there was nothing to check."""
    match verdict:
        case Valid() | Inconclusive(cause=Cause.NOTHING_TO_CHECK):
            return True
        case Invalid():
            return False
        case _:
            raise AssertionError(f"undecided: {verdict}")
