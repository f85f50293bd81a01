"""The fixtures of the tests of live runs."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.hearsay.worlds.live.virtual_cluster import VirtualCluster


@pytest.fixture
def virtual(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> VirtualCluster:
    return VirtualCluster(tmp_path / "runs", monkeypatch)
