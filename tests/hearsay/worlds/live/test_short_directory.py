"""The link of a killed run is removed, and nothing else."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.worlds.live.short_directory import short_directory


def test_only_links_that_no_run_uses_are_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hearsay.worlds.live.short_directory._LINKS", str(tmp_path))
    nodes, left, foreign = (
        tmp_path / name for name in ("deep" * 20, "hearsay-link-1", "hearsay-link-2")
    )
    for folder in (nodes, left, foreign):
        folder.mkdir()
    (left / nodes.name).symlink_to(nodes)
    (foreign / nodes.name).touch()
    with short_directory(nodes) as first, short_directory(nodes) as second:
        assert first.readlink() == second.readlink() == nodes
    assert set(tmp_path.iterdir()) == {nodes, foreign}
