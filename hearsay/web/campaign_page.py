"""Render the summary of a campaign: one self-contained page with links into the run store."""

from __future__ import annotations

from typing import Final, assert_never

from hearsay.campaign.records import DISTURBED, UNHARMED
from hearsay.campaign.summary import (
    NOT_RUN,
    VERDICTS,
    CanarySummary,
    Cell,
    Ending,
    Summary,
)
from hearsay.histories.quantities import format_count
from hearsay.web.rendering import render

_UP: Final = "../../../"
"""The relative path from a campaign's directory to the store."""

_TONES: Final = {
    "valid": "good",
    "invalid": "bad",
    "inconclusive": "doubtful",
    "environment": "broken",
    UNHARMED: "muted",
    DISTURBED: "muted",
    NOT_RUN: "muted",
}
_WORDS: Final = {**{word: word for word in (*VERDICTS, NOT_RUN)}, "environment": "could not run"}


def page(summary: Summary) -> str:
    return render(
        "summary.html",
        summary=summary,
        sentence=sentence(summary),
        ending=_ending(summary),
        self_test=_self_test(summary.canary),
        cells=[cell for cell in summary.table if _has_runs(cell)],
        verdicts=(*VERDICTS, NOT_RUN),
        words=_WORDS,
        tones=_TONES,
        up=_UP,
        bugs=any(cell.bug for cell in summary.table),
    )


def sentence(summary: Summary) -> str:
    """Say in one sentence what the campaign found."""
    failing, done = summary.counts["invalid"], format_count(summary.done, "run")
    causes = sum(group.verdict == "invalid" for group in summary.groups)
    if failing:
        return f"{failing:,} of {done} failed, apparently for {format_count(causes, 'reason')}."
    if not summary.done:
        return "Nothing was run."
    if undecided := summary.counts["inconclusive"] + summary.counts["environment"]:
        return f"No violation was found, but {undecided:,} of {done} could not be judged."
    if summary.done < summary.tasks:
        done = f"{summary.done:,} of {format_count(summary.tasks, 'run')}"
    missed = f", but no {summary.missed[0]} run was made" if summary.missed else ""
    if summary.coverage and (few := summary.counts[UNHARMED] + summary.counts[DISTURBED]):
        many = ", which is too many" if summary.too_disturbed or summary.too_unharmed else ""
        return f"Nothing wrong was found in {done}{missed}; {few:,} of them proved nothing{many}."
    return f"Nothing wrong was found in {done}{missed}{_unharmed(summary)}."


def _unharmed(summary: Summary) -> str:
    """Return the end of a sentence that says in how many runs no fault took effect, if in any."""
    if not (count := summary.counts.get(UNHARMED)):
        return ""
    share = f"{summary.unharmed_percent:g}%"
    if summary.too_unharmed:
        judged = f"more than the {share} of {summary.too_unharmed[0]} runs that are allowed"
    else:
        judged = f"within the {share} that are allowed"
    return f"; no fault took effect in {format_count(count, 'run')}, which is {judged}"


def _self_test(canary: CanarySummary | None) -> str:
    """Say whether the campaign noticed a planted bug; if not, its valid runs mean nothing."""
    if canary is None:
        return "There was no self-test: no bug was planted to prove that the campaign finds bugs."
    if canary.caught:
        return f"Self-test passed: the planted bug {canary.bug} was found in run {canary.runs}."
    runs = format_count(canary.runs, "run")
    return (
        f"Self-test failed: the planted bug {canary.bug} was not found in {runs}, "
        "so valid runs mean nothing."
    )


def _has_runs(cell: Cell) -> bool:
    return any(cell.counts[verdict] for verdict in VERDICTS)


def _ending(summary: Summary) -> str:
    left = f"{summary.tasks - summary.done:,}"
    match summary.ending:
        case Ending.COMPLETE:
            drawn = f"Runs were drawn from seed {summary.seed}."
            return "All runs were made." if summary.seed is None else drawn
        case Ending.BUDGET_SPENT:
            if summary.done == summary.tasks:
                return "Time ran out before all failures were examined."
            return f"Time ran out; {left} of {summary.tasks:,} runs did not begin."
        case Ending.INTERRUPTED:
            rest = "" if summary.coverage else f" with {left} runs left"
            return f"Interrupted{rest}; run the same command again to resume."
        case _:
            assert_never(summary.ending)
