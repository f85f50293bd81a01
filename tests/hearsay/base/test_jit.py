"""JIT functions are compiled once and shared safely, and that counts against no deadline."""

from __future__ import annotations

import fcntl
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numba
import numpy as np
import pytest
from numba.extending import overload

from hearsay.base import jit, jit_cache
from hearsay.base.wall_clock import deadline_after, deadlines_suspended


@jit.inner_jit
def _double(number: int) -> int:
    return 2 * number


def _add_up(totals: Any, count: int) -> Any:
    for number in range(count):
        totals[0] += _double(number)
    return totals[0]


def add_up_anew() -> None:
    """Call a JIT function as a new process would."""
    jit._announce.cache_clear()
    assert jit.jit(_add_up)(np.zeros(1, np.int64), 10) == 90


@pytest.fixture(autouse=True)
def _own_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jit, "_FOLDER", tmp_path)


@pytest.mark.deep
def test_the_user_is_told_only_if_a_function_is_not_cached(
    caplog: pytest.LogCaptureFixture,
) -> None:
    theirs = vars(numba.config)["CACHE_DIR"]
    for _ in range(2):
        add_up_anew()
    numba.njit("int64(int64)")(_double)  # This stands for a user's own function.
    (message,) = caplog.messages
    assert message.endswith(f"The result is kept in {jit._FOLDER}.")
    assert vars(numba.config)["CACHE_DIR"] == theirs


@pytest.mark.deep
@pytest.mark.parametrize("folder", [None, Path("/proc/not writable")])
def test_numbas_own_cache_is_not_used_in_place_of_ours(
    folder: Path | None, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(jit, "_FOLDER", folder)
    add_up_anew()
    add_up_anew()
    assert caplog.text.count("Hearsay compiles") == 2


@pytest.mark.deep
@pytest.mark.parametrize("pattern", ["*.nbc", "*.nbi"])
@pytest.mark.parametrize("tail", [b"", b"garbage" * 999], ids=["truncated", "overwritten"])
def test_a_damaged_file_or_a_lock_that_is_never_released_only_costs_time(
    pattern: str, tail: bytes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jit_cache, "_LOCK_TIMEOUT_S", 0.01)
    add_up_anew()
    (stored,) = tmp_path.rglob(pattern)
    stored.write_bytes(stored.read_bytes()[:100] + tail)
    add_up_anew()
    assert b"garbage" not in stored.read_bytes()
    with (tmp_path / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        add_up_anew()
    assert stored.stat().st_size > 100


@pytest.mark.deep
def test_a_cache_that_cannot_be_repaired_is_not_used(tmp_path: Path) -> None:
    add_up_anew()
    (stored,) = tmp_path.rglob("*.nbi")
    stored.unlink()
    stored.mkdir()
    add_up_anew()


def _slow_to_compile() -> int:
    raise NotImplementedError


@pytest.mark.deep
def test_the_compiler_holds_the_lock_and_uses_up_no_deadline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = [10**15]
    monkeypatch.setattr(time, "monotonic_ns", lambda: now[0])
    monkeypatch.setattr("hearsay.base.wall_clock._STOPWATCH.suspended_ns", 0)

    def while_compiling() -> Callable[[], int]:
        now[0] += 60 * 10**9
        with (tmp_path / "lock").open("w") as lock, pytest.raises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return lambda: 7

    overload(_slow_to_compile)(while_compiling)
    is_over = deadline_after(2)
    assert jit.jit(lambda: _slow_to_compile() + 1)() == 8
    assert not is_over()


@pytest.mark.deep
def test_an_inner_function_counts_no_references_and_so_cannot_allocate() -> None:
    zeros = jit.inner_jit(lambda size: np.zeros(size + 1))
    with pytest.raises(numba.NumbaError, match=r"NRT|returning of array"):
        jit.jit(lambda: zeros(1).size)()


def test_suspended_time_does_not_count_towards_a_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    now = [10**15]
    monkeypatch.setattr(time, "monotonic_ns", lambda: now[0])
    monkeypatch.setattr("hearsay.base.wall_clock._STOPWATCH.suspended_ns", 0)
    is_over = deadline_after(2)
    with deadlines_suspended():
        with deadlines_suspended():
            now[0] += 60 * 10**9
        now[0] += 60 * 10**9
        assert not is_over()
    now[0] += 10**9
    assert not is_over()
    now[0] += 10**9
    assert is_over()
