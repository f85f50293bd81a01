"""Render the summary of a campaign: one self-contained page with links into the run store."""

from __future__ import annotations

from typing import Final

from hearsay.campaign.records import KNOWN, NO_EFFECT, TOLERATED
from hearsay.campaign.summary import wording
from hearsay.campaign.summary.summary import Summary
from hearsay.campaign.summary.table import NOT_RUN, VERDICTS
from hearsay.cli.web.rendering import render

_STORE_PREFIX: Final = "../../../"
"""The relative path from a campaign's directory to the store."""

_CSS_CLASSES: Final = {
    "valid": "good",
    "invalid": "bad",
    "inconclusive": "caution",
    "environment": "broken",
    KNOWN: "caution",
    NO_EFFECT: "muted",
    TOLERATED: "muted",
    NOT_RUN: "muted",
}
_VERDICT_LABELS: Final = {
    **{word: word for word in (*VERDICTS, NOT_RUN)},
    "environment": "could not run",
}


def render_campaign_page(summary: Summary, *, is_served: bool = False) -> str:
    """Return the page; if it ``is_served``, it also links to the lists of ``hearsay serve``."""
    return render(
        "summary.html",
        summary=summary,
        is_served=is_served,
        wording=wording,  # The template calls the functions of this module by name.
        cells=[cell for cell in summary.table if cell.done],
        verdicts=[
            word for word in (*VERDICTS, NOT_RUN) if any(row.counts[word] for row in summary.table)
        ],
        words=_VERDICT_LABELS,
        tones=_CSS_CLASSES,
        up=_STORE_PREFIX,
        bugs=any(cell.bug for cell in summary.table),
    )
