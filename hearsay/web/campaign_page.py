"""Render the summary of a campaign: one self-contained page with links into the run store."""

from __future__ import annotations

from typing import Final

from hearsay.campaign import wording
from hearsay.campaign.records import KNOWN, NO_EFFECT, TOLERATED
from hearsay.campaign.summary import NOT_RUN, VERDICTS, Summary
from hearsay.web.rendering import render

_UP: Final = "../../../"
"""The relative path from a campaign's directory to the store."""

_TONES: Final = {
    "valid": "good",
    "invalid": "bad",
    "inconclusive": "doubtful",
    "environment": "broken",
    KNOWN: "doubtful",
    NO_EFFECT: "muted",
    TOLERATED: "muted",
    NOT_RUN: "muted",
}
_WORDS: Final = {**{word: word for word in (*VERDICTS, NOT_RUN)}, "environment": "could not run"}


def page(summary: Summary) -> str:
    return render(
        "summary.html",
        summary=summary,
        wording=wording,
        cells=[cell for cell in summary.table if cell.has_runs],
        verdicts=(*VERDICTS, NOT_RUN),
        words=_WORDS,
        tones=_TONES,
        up=_UP,
        bugs=any(cell.bug for cell in summary.table),
    )
