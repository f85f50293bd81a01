"""Divide the cases of a test between ``nox -s tests`` and ``nox -s deep``."""

from __future__ import annotations

from collections.abc import Iterable

import pytest


def deep_after(count: int, cases: Iterable[object]) -> list[object]:
    """Return ``cases`` as parameters of a test; all but the first ``count`` are marked deep."""
    rows = (case if isinstance(case, tuple) else (case,) for case in cases)
    return [
        pytest.param(*row, marks=[pytest.mark.deep] if place >= count else [])
        for place, row in enumerate(rows)
    ]
