"""The cache of JIT functions lies in the first folder that can be written, and is safe."""

from __future__ import annotations

import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hearsay.base import jit_cache
from hearsay.base.jit_cache import cache_dir

NAME = f"hearsay-{os.geteuid()}"


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a folder with an installation and a ``tmp``, for a user whose home does not exist."""
    for name in ("tmp", "checker"):
        (tmp_path / name).mkdir()
    for name in ("NUMBA_CACHE_DIR", "XDG_CACHE_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    monkeypatch.setattr(jit_cache, "_PACKAGE", tmp_path)
    return tmp_path


def parent() -> Path | None:
    return folder.parent if (folder := cache_dir()) else None


def test_the_cache_is_in_the_chosen_folder_or_the_home_or_a_private_temporary_folder(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert parent() == root / "tmp" / NAME
    assert (root / "tmp" / NAME).stat().st_mode & 0o777 == 0o700
    (root / "home").mkdir()
    assert parent() == root / "home" / ".cache" / "hearsay"
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(root / "elsewhere"))
    assert parent() == root / "elsewhere" / NAME


@pytest.mark.parametrize("trap", ["link", "open to all", "another owner"])
def test_a_folder_that_others_can_write_is_not_used(
    root: Path, trap: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    (foreign := root / "theirs").mkdir()
    if trap == "link":
        (root / "tmp" / NAME).symlink_to(foreign)
    elif trap == "open to all":
        foreign.rename(root / "tmp" / NAME).chmod(0o777)
    else:
        foreign.rename(root / "tmp" / "hearsay-4711")
        monkeypatch.setattr(os, "geteuid", lambda: 4711)
    assert cache_dir() is None


def test_an_edit_of_any_source_leads_to_another_folder(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (source := root / "checker" / "constants.py").write_text("ANY = -1")
    assert cache_dir() is None, "this process may have imported the file before the edit"
    monkeypatch.setattr(jit_cache, "STARTED", datetime(9000, 1, 1, tzinfo=UTC))
    before = cache_dir()
    assert cache_dir() == before
    source.write_text("ANY = -2")
    assert cache_dir() not in {before, None}
