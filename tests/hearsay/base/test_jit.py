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
    monkeypatch.setattr(numba.config, "CACHE_DIR", str(tmp_path))
    monkeypatch.setattr(jit, "INTERPRETED_LINES_MAX", 5_000)
    return lambda: jit.lazy_jit(_add_up)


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
    jitted, later = fresh(), fresh()
    assert jitted(np.zeros(1, np.int64), 10) == later(np.zeros(1, np.int64), 10) == (90, True)
    assert jitted.signatures
    assert later.stats.cache_hits


def test_a_jit_function_is_not_stored_while_another_process_compiles_it(
    fresh: Callable[[], Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jit, "_LOCK_TIMEOUT_S", 0.01)
    jitted = fresh()
    with Path(jitted.stats.cache_path, f"{__name__}._add_up.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert jitted(np.zeros(1, np.int64), 10_000) == (9_999 * 10_000, True)
    assert not list(tmp_path.rglob("*.nbc"))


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
