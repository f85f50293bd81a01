from __future__ import annotations

import pytest


@pytest.fixture(scope="module", autouse=True)
def _with_zoo(zoo: None) -> None:
    """Let all tests in this folder name the bugs of the zoo."""
