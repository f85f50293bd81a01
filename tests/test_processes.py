"""Tests rely on ``eventually`` as an assertion, so it must both wait and fail."""

from __future__ import annotations

import pytest

from tests import processes
from tests.processes import eventually


def test_eventually_asks_until_the_condition_holds() -> None:
    answers = iter([*[False] * 10, True, False])
    eventually(lambda: next(answers))
    assert list(answers) == [False]


def test_eventually_fails_at_its_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processes, "TIMEOUT_S", 0)
    answers = iter([False, True])
    with pytest.raises(AssertionError, match="still false"):
        eventually(lambda: next(answers))
