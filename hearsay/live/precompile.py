"""Compile the JIT functions that a run's check will need, while the run is under way."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from hearsay.base.jit_cache import needs_compiling
from hearsay.checker.base import Checker
from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.linearizability.engines import SMALL_OPS_MAX
from hearsay.checker.models.catalogue import identify_stock_model
from hearsay.checker.transactions.checker import TransactionChecker

RUN_SECONDS_MIN: Final = 10.0
"""A shorter run would end before the compiler has finished much."""

_NICENESS: Final = 15
_ROOT: Final = Path(__file__).parents[2]
"""The directory from which ``hearsay`` can be imported."""


def samples_for(checkers: Iterable[Checker], seconds: float, rate_hz: float) -> list[str]:
    """Return the names of the samples (see ``precompile``) that a run should compile."""
    if seconds < RUN_SECONDS_MIN or seconds * rate_hz <= SMALL_OPS_MAX:
        return []
    names = []
    for checker in checkers:
        if isinstance(checker, TransactionChecker):
            names.append(checker.workload)
        elif isinstance(checker, LinearizabilityChecker):
            # Users' models need only the search, and every model's samples compile that.
            names.append((identify_stock_model(checker.model) or ("counter",))[0])
    return list(filter(needs_compiling, names))


@contextmanager
def precompile_in_background(samples: list[str]) -> Iterator[None]:
    """Compile the JIT functions for ``samples`` at low priority while the context lasts.

    If it fails or does not finish, the check compiles what it misses.
    """
    command = (sys.executable, "-m", "hearsay.precompile", "--parent", str(os.getpid()))
    with ExitStack() as cleanup:
        if samples:
            with suppress(OSError):
                child = subprocess.Popen(  # noqa: S603  Our own module.
                    (*command, *samples),
                    cwd=_ROOT,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    process_group=0,
                )
                cleanup.callback(child.wait)
                cleanup.callback(child.kill)
                os.setpriority(os.PRIO_PROCESS, child.pid, _NICENESS)
        yield
