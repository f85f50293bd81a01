"""Let a verdict on a file stand only if it holds for each meaning that the file may have."""

from __future__ import annotations

from dataclasses import replace
from typing import Final, Protocol

from hearsay.analysis.checker_choice.check_spec import CheckSpec
from hearsay.checker.interface.base import Budget, Deadline
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid
from hearsay.histories.formats.parsed import Doubts, ParsedHistory, Rival
from hearsay.report.result import Result

_SESSION_CONDITIONS: Final = (Condition.SEQUENTIAL, Condition.MONOTONIC_READS)


class CheckReading(Protocol):
    def __call__(self, parsed: ParsedHistory, *, budget: Budget) -> Result: ...


def passed_deadline() -> Deadline:
    """Give a violation that will never be shown no time for a smaller proof."""
    return lambda: True


def check_with_rivals(
    parsed: ParsedHistory, spec: CheckSpec, budget: Budget, check: CheckReading
) -> Result:
    """Return ``check(parsed)``, or an inconclusive result if a rival has another verdict."""
    is_violation_certain = not any(Doubts.INVALID in rival.doubts for rival in parsed.rivals)
    own_budget = budget if is_violation_certain else replace(budget, on_violation=None)
    result = check(parsed, budget=own_budget)

    for rival in parsed.rivals:
        if not _doubts(rival, result, spec) or (reading := rival.read()) is None:
            continue
        other = check(reading, budget=replace(budget, on_violation=passed_deadline))
        # A meaning for which little speaks counts only if it explains the whole history.
        is_unlikely = rival.doubts == Doubts.INVALID
        if other.word == result.word or (is_unlikely and not _finds_nothing_wrong(other)):
            continue
        detail = f"the verdict depends on {rival.question}"
        undecided = Inconclusive(Cause.INCOMPLETE_EVIDENCE, detail)
        return replace(result, verdicts={"file": undecided}, notes=parsed.notes)
    return result


def _finds_nothing_wrong(result: Result) -> bool:
    match result.overall:
        case Valid() | Inconclusive(cause=Cause.NOTHING_TO_CHECK):
            return True
        case _:
            return False


def _doubts(rival: Rival, result: Result, spec: CheckSpec) -> bool:
    match result.overall:
        case Invalid():
            return Doubts.INVALID in rival.doubts
        case Valid() if Doubts.VALID_BY_SESSIONS in rival.doubts:
            return any(
                isinstance(checker, WeakerChecker) and checker.condition in _SESSION_CONDITIONS
                for checker in spec.checkers
            )
        case Valid():
            return Doubts.VALID in rival.doubts
        case _:
            return False
