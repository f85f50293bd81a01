"""A campaign can write its summaries although the disk has no room for any new file."""

from __future__ import annotations

import errno
from pathlib import Path

import pytest

from hearsay.base.errors import EnvironmentFailure
from hearsay.campaign.ending.reserve import SPARE_FILES, Reserve


def test_files_take_the_place_of_spare_ones_until_none_is_left(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr("hearsay.campaign.ending.reserve.write_atomically", refuse)
    with Reserve(tmp_path) as reserve:
        inodes = {file.stat().st_ino for file in tmp_path.iterdir()}
        for number in range(SPARE_FILES):
            reserve.write(tmp_path / str(number), b"text")
        with pytest.raises(EnvironmentFailure, match="No space left"):
            reserve.write(tmp_path / "more", b"text")
    assert {file.stat().st_ino: file.read_bytes() for file in tmp_path.iterdir()} == dict.fromkeys(
        inodes, b"text"
    )


def test_a_link_in_a_resumed_campaign_is_not_written_through(tmp_path: Path) -> None:
    (outside := tmp_path / "outside").write_text("mine")
    (tmp_path / ".reserve-0").symlink_to(outside)
    with Reserve(tmp_path):
        assert outside.read_text() == "mine"
    assert list(tmp_path.iterdir()) == [outside]
