"""The cache of JIT functions lies in the first folder that can be written, and is safe."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hearsay.base import jit, jit_cache
from hearsay.base.jit_cache import cache_dir


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the folder in which Hearsay seems to be installed."""
    monkeypatch.delenv("NUMBA_CACHE_DIR", raising=False)
    monkeypatch.setattr(jit_cache, "_PACKAGE", tmp_path / "hearsay")
    return tmp_path


def test_the_cache_is_in_the_installation_unless_the_user_chooses_a_folder(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert cache_dir() == root / ".jit_cache"
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(root / "elsewhere"))
    assert cache_dir() == root / "elsewhere" / "hearsay"


@pytest.fixture
def read_only(root: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return an installation that can hold no cache, for a user whose home does not exist."""
    (root / ".jit_cache").touch()  # Permissions would not stop root, but a file in the way does.
    (root / "tmp").mkdir()
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setenv("HOME", str(root / "home"))
    monkeypatch.setenv("TMPDIR", str(root / "tmp"))
    return root


def test_a_read_only_installation_uses_the_home_or_else_a_private_temporary_folder(
    read_only: Path,
) -> None:
    private = read_only / "tmp" / f"hearsay-{os.geteuid()}"
    assert cache_dir() == private / "jit"
    assert private.stat().st_mode & 0o777 == 0o700
    (read_only / "home").mkdir()
    assert cache_dir() == read_only / "home" / ".cache" / "hearsay" / "jit"


@pytest.mark.parametrize("trap", ["link", "open to all"])
def test_jit_functions_run_without_a_cache_rather_than_from_a_folder_that_others_can_write(
    read_only: Path, trap: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    private, foreign = read_only / "tmp" / f"hearsay-{os.geteuid()}", read_only / "theirs"
    foreign.mkdir()
    if trap == "link":
        private.symlink_to(foreign)
    else:
        foreign.rename(private).chmod(0o777)
    monkeypatch.setattr(jit, "INTERPRETED_LINES_MAX", 0)
    assert jit.lazy_jit(lambda: 1)() == 1
    assert not any(private.iterdir())
    assert not jit_cache.needs_compiling("queue")
