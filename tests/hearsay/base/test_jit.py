"""JIT functions are interpreted until compiling pays; compiling counts against no deadline."""

from __future__ import annotations

import fcntl
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numba
import numpy as np
import pytest

from hearsay.base import jit, jit_cache
from hearsay.base.wall_clock import deadline_after, deadlines_suspended


@jit.callee_jit
def _double(number: int) -> int:
    return 2 * number


def _add_up(totals: Any, count: int) -> tuple[int, bool]:
    for number in range(count):
        totals[0] += _double(number)
    return totals[0], totals[0] > 0


@pytest.fixture
def fresh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[], Any]:
    """Return a function that makes a JIT function as a new process would; the cache is shared."""
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path))
    monkeypatch.setattr(jit, "INTERPRETED_LINES_MAX", 5_000)
    return lambda: jit.lazy_jit(_add_up)


@pytest.mark.cpu_allowance(1)
def test_a_jit_function_is_interpreted_until_it_takes_too_long(
    fresh: Callable[[], Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    message: list[str] = []
    monkeypatch.setattr(jit_cache, "pre_compile_hooks", [lambda: message.append("compiling")])
    jitted, totals = fresh(), np.zeros(1, np.int64)
    assert repr(jitted(totals, 10)) == "(90, True)"
    assert not jitted.signatures
    assert not message

    # What the interpreter has added before it gives up must not be added twice.
    assert jitted(totals, 10_000) == (90 + 9_999 * 10_000, True)
    assert jitted.signatures
    assert message == ["compiling"]

    jit_cache.pre_compile_hooks.append(lambda: message.append("again"))
    later = fresh()
    assert later(np.zeros(1, np.int64), 10) == (90, True)
    assert later.stats.cache_hits
    assert message == ["compiling"]


def test_a_jit_function_is_compiled_at_once_if_numba_lacks_a_private_method(
    fresh: Callable[[], Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jit, "_NUMBA_INTERNALS", (*jit._NUMBA_INTERNALS, (numba.njit, "_renamed")))
    jitted = fresh()
    assert jitted(np.zeros(1, np.int64), 10) == (90, True)
    assert jitted.signatures
    assert jitted.stats.cache_path is None, "numba's own cache would miss a changed callee"


@pytest.mark.cpu_allowance(2)
def test_a_damaged_file_or_a_lock_that_is_never_released_only_costs_time(
    fresh: Callable[[], Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jit, "INTERPRETED_LINES_MAX", 0)
    monkeypatch.setattr(jit, "_LOCK_TIMEOUT_S", 0.01)
    fresh()(np.zeros(1, np.int64), 10)
    (stored,) = tmp_path.rglob("*.nbc")
    stored.write_bytes(stored.read_bytes()[:100])
    assert fresh()(np.zeros(1, np.int64), 10) == (90, True)
    stored.unlink()
    with stored.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert fresh()(np.zeros(1, np.int64), 10) == (90, True)
    assert stored.exists()


@pytest.mark.cpu_allowance(1)
def test_cached_code_is_not_used_once_a_callee_has_changed(
    fresh: Callable[[], Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jit, "INTERPRETED_LINES_MAX", 0)
    assert fresh()(np.zeros(1, np.int64), 10) == (90, True)
    monkeypatch.setitem(globals(), "_double", jit.callee_jit(lambda number: 3 * number))
    assert fresh()(np.zeros(1, np.int64), 10) == (135, True)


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
