"""Run a few cases of a test in ``nox -s tests``, and leave the rest to the slow ``nox -s deep``."""

from __future__ import annotations

from collections.abc import Iterable

import pytest


def deep_after(count: int, cases: Iterable[object]) -> list[object]:
    """Return ``cases`` as test parameters; all but the first ``count`` get ``pytest.mark.deep``."""
    rows = (case if isinstance(case, tuple) else (case,) for case in cases)
    return [
        pytest.param(*row, marks=[pytest.mark.deep] if position >= count else [])
        for position, row in enumerate(rows)
    ]
