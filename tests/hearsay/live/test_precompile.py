"""A long run compiles what its check needs, in a process that ends with it."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from hearsay.base.jit_cache import record_compiled
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.catalogue import MODELS
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.live.precompile import precompile_in_background, samples_for
from hearsay.precompile import SAMPLES


def test_only_a_long_run_compiles_and_only_what_is_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path))
    checkers = (LinearizabilityChecker(MODELS["queue"](None)), TransactionChecker("append"))
    assert samples_for(checkers, seconds=30, rate_hz=100) == ["queue", "append"]
    assert samples_for(checkers, seconds=3, rate_hz=1000) == []
    assert samples_for(checkers, seconds=30, rate_hz=10) == []
    record_compiled("queue")
    assert samples_for(checkers, seconds=30, rate_hz=100) == ["append"]


def test_every_model_has_a_sample(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NUMBA_CACHE_DIR", str(tmp_path))
    checkers = [LinearizabilityChecker(make(None)) for make in MODELS.values()]
    assert set(samples_for(checkers, seconds=30, rate_hz=100)) <= set(SAMPLES)


def test_the_compiler_has_a_low_priority_and_ends_with_the_run(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    children, start = [], subprocess.Popen

    def record(*args: Any, **options: Any) -> subprocess.Popen[Any]:
        children.append(start(*args, **options))
        return children[-1]

    monkeypatch.setattr(subprocess, "Popen", record)
    with precompile_in_background([]):
        assert not children
    with precompile_in_background(["queue"]):
        assert os.getpriority(os.PRIO_PROCESS, children[0].pid) >= 15
    assert children[0].returncode is not None
