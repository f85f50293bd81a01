"""All tests in this folder need hosts."""

from __future__ import annotations

import pytest

from tests.skips import require_hosts


@pytest.fixture(autouse=True)
def needs_hosts() -> None:
    require_hosts()
