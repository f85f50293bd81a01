"""Cached JIT functions are used only if nothing that they were compiled from has changed."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hearsay.base.jit_cache import use_jit_cache


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("NUMBA_CACHE_DIR", raising=False)
    (tmp_path / "checker").mkdir()
    (tmp_path / "checker" / "callee.py").write_text("@njit\ndef f(): return 1\n")
    (tmp_path / "checker" / "caller.py").write_text("@njit\ndef g(): return f()\n")
    (tmp_path / "nemesis").mkdir()
    (tmp_path / "nemesis" / "plain.py").write_text("x = 1\n")
    return tmp_path


def chosen(root: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.delenv("NUMBA_CACHE_DIR", raising=False)
    use_jit_cache(root)
    return Path(os.environ["NUMBA_CACHE_DIR"])


def test_a_jit_function_is_compiled_afresh_when_one_that_it_calls_changes(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = chosen(root, monkeypatch)
    assert chosen(root, monkeypatch) == before
    (root / "nemesis" / "plain.py").write_text("x = 2\n")
    assert chosen(root, monkeypatch) == before
    (root / "checker" / "callee.py").write_text("@njit\ndef f(): return 2\n")
    after = chosen(root, monkeypatch)
    assert after != before
    assert not before.exists(), "what nobody needs any more is removed"


def test_a_jit_function_is_compiled_afresh_when_a_constant_that_it_imports_changes(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    constants = root / "checker" / "constants.py"
    constants.write_text("FIRST = 0\n")
    (root / "checker" / "user.py").write_text(
        "from hearsay.checker.constants import (\n    FIRST,\n    Other,\n)\n"
        "@njit\ndef f(): return FIRST\n"
    )
    before = chosen(root, monkeypatch)
    (root / "nemesis" / "plain.py").write_text("x = 2\n")
    assert chosen(root, monkeypatch) == before
    constants.write_text("FIRST = 1\n")
    assert chosen(root, monkeypatch) != before


def test_cache_that_the_user_chose_stays(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NUMBA_CACHE_DIR", "elsewhere")
    use_jit_cache(root)
    assert os.environ["NUMBA_CACHE_DIR"] == "elsewhere"
    assert not (root / ".jit_cache").exists()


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
    read_only: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    private = read_only / "tmp" / f"hearsay-{os.geteuid()}"
    assert chosen(read_only, monkeypatch).is_relative_to(private)
    assert private.stat().st_mode & 0o777 == 0o700
    (read_only / "home").mkdir()
    assert chosen(read_only, monkeypatch).is_relative_to(read_only / "home" / ".cache" / "hearsay")


@pytest.mark.parametrize("trap", ["link", "open to all"])
def test_jit_functions_run_without_a_cache_rather_than_from_a_folder_that_others_can_write(
    read_only: Path, trap: str
) -> None:
    private, foreign = read_only / "tmp" / f"hearsay-{os.geteuid()}", read_only / "theirs"
    foreign.mkdir()
    if trap == "link":
        private.symlink_to(foreign)
    else:
        foreign.rename(private).chmod(0o777)
    # Numba can cache no function of ``python -c``, just as if it could write nowhere.
    program = (
        "import pathlib, numba; from hearsay.base.jit_cache import use_jit_cache;"
        f"use_jit_cache(pathlib.Path({str(read_only)!r})); numba.njit(cache=True)(lambda: 1)"
    )
    subprocess.run([sys.executable, "-c", program], check=True)
    assert not any(private.iterdir())


def test_only_caches_are_removed_and_none_behind_a_link(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, notes = root / ".jit_cache" / ("0" * 16), root / ".jit_cache" / "notes"
    old.mkdir(parents=True)
    notes.mkdir()
    current = chosen(root, monkeypatch)
    assert (old.exists(), notes.exists()) == (False, True)
    current.rename(old)
    (root / ".jit_cache").symlink_to((root / ".jit_cache").rename(root / "elsewhere"))
    chosen(root, monkeypatch)
    assert old.exists()
