"""Measure how fast histories are checked: ``python -m benchmarks.linearizability [NAME ...]``.

There are three tables of results. The first shows how the time grows with the size of a history.
Its histories are built in memory: concurrent clients each make one call after another,
and each operation takes effect at one random instant. Only the check is timed.

Each row of that table shows CPU seconds (the best of several tries), operations per second, memory
beyond that of the history, and the growth: the exponent k in time ~ operations^k, estimated from a
history a tenth as long.

The second table has registers with repeated values, crashed clients or wrong answers, and the third
one (``--objects``) every kind of object for which Porcupine also has a model. The public function
``check`` checks them in memory, as it would after loading a file. Two times are
shown: one until the verdict, and one that includes the explanation of a violation, because
Porcupine explains nothing. ``--files MODEL FILE ...`` measures recorded histories in the same way.

``--porcupine`` needs Go. It lets https://github.com/anishathalye/porcupine check each of these
histories, too, by the same model, from its operations in memory to the verdict, on one core
(``GOMAXPROCS=1``) and with 10 GB of memory. Both checkers get ``--limit`` CPU seconds. Neither the
start of a program nor the loading of JIT functions is timed.
"""

from __future__ import annotations

import argparse
import dataclasses
import math
import os
import resource
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, TypeAlias
from unittest.mock import patch

import numpy as np
from msgspec import Struct, json

from benchmarks.object_histories import Case, Fault, object_history
from benchmarks.objects import OBJECTS
from benchmarks.porcupine.rival import Timed, build, porcupine
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability import check as checking
from hearsay.checker.linearizability.engines import search_with_numba
from hearsay.checker.linearizability.explanation import violations
from hearsay.checker.linearizability.explanation.explain import KIND
from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Valid, Verdict
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import History

CHECKED: Final = (
    Case(ops=10_000, clients=5),
    Case(ops=10_000, clients=10),
    Case(ops=10_000, clients=10, fault=Fault.MIXED_UP),
    Case(ops=10_000, clients=10, values=None),
    Case(ops=10_000, clients=10, values=None, fault=Fault.MIXED_UP),
    Case(ops=10_000, clients=5, crashed=0.01, fault=Fault.MADE_UP),
    Case(ops=10_000, clients=5, crashed=0.01, fault=Fault.STALE),
    Case(ops=10_000, clients=5, crashed=0.01, fault=Fault.MIXED_UP),
    Case(ops=10_000, clients=5, crashed=0.001, fault=Fault.WORN_OUT),
    Case(ops=10_000, clients=5, crashed=0.02),
    Case(ops=1_000, clients=10, crashed=0.01, fault=Fault.MADE_UP),
    Case(ops=1_000, clients=10, crashed=0.01, fault=Fault.STALE),
    Case(ops=1_000, clients=10, crashed=0.01, fault=Fault.MIXED_UP),
    Case(ops=100_000, clients=5, values=None),
    Case(ops=100_000, clients=5, values=None, fault=Fault.MIXED_UP),
    Case(ops=100_000, clients=10, values=None),
    Case(ops=100_000, clients=10, values=None, fault=Fault.MIXED_UP),
    Case(ops=100_000, clients=5),
    Case(ops=100_000, clients=25),
)
"""Hard register histories to time: repeated values, crashed clients or wrong answers."""
NEAR_LINEAR: Final = tuple(
    Case(model=model, ops=100_000, clients=10, values=None, keys=keys)
    for model, keys in (
        ("cas-register", 10_000),
        ("list-append", 10_000),
        *((model, 1) for model in OBJECTS if model not in {"counter", "mutex"}),
    )
)
"""Histories with unique values, for measuring how the time grows with their length."""
_RACED_MODELS: Final = ("cas-register", "kv", "set", "queue", "stack", "counter", "mutex")
RACED: Final = tuple(
    dataclasses.replace(case, fault=fault)
    for case in (
        *(Case(model=model, ops=2_000, clients=n) for model in _RACED_MODELS for n in (5, 15, 50)),
        Case(model="set", ops=50_000, clients=10, values=5_000),
        Case(model="kv", ops=20_000, clients=50, values=None),
    )
    for fault in (Fault.NOTHING, Fault.MIXED_UP)
)
"""The histories that ``--objects`` measures: each kind of object that Porcupine also models."""

Check: TypeAlias = Callable[[], object]
"""A function that runs the check to be timed; it returns a false value if the verdict is wrong."""

_REPEATS: Final = 3
_LONG_S: Final = 1.0
"""A check that takes more seconds than this is timed only once."""
_REPEATS_OF_SHORT: Final = 30
_SHORT_S: Final = 0.02
"""A check that takes fewer seconds than this is repeated more often, as its timing is noisier."""


@dataclass(frozen=True, slots=True)
class Prepared:
    """A check that is ready to be timed: calling ``check`` runs it.

    ``history`` and ``model`` are the input for Porcupine; they are unset if it has no such model.
    """

    check: Check
    model: str = ""
    history: History | None = None


Prepare: TypeAlias = Callable[[int], Prepared]
"""A function that makes a history with the given number of operations, ready to be checked."""


class Cost(Struct, frozen=True):
    """The cost of one check: CPU seconds, peak memory in bytes, and the verdict.

    ``seconds`` is the time until the verdict; ``explained`` also includes explaining a violation.
    ``porcupine`` is Porcupine's result, the reason why it gave none, or ``None`` if it was not run.
    """

    seconds: float
    explained: float
    memory: int
    answer: str
    porcupine: Timed | str | None


def _checked(case: Case, limit: float) -> Prepare:
    """Return a function that makes a history as ``case`` describes it, ready to be checked."""

    def prepare(ops: int) -> Prepared:
        history = object_history(dataclasses.replace(case, ops=ops), seed=1)
        wrong = {Fault.NOTHING: Invalid, Fault.MIXED_UP: None}.get(case.fault, Valid)
        return _prepared(history, case.model_name, limit, wrong)

    return prepare


def _recorded(path: Path, model: str, limit: float) -> Prepare:
    """Return a ``Prepare`` function that ignores its size argument and loads ``path``."""
    return lambda _: _prepared(read_history(path, CODECS[model]).history, model, limit, None)


def _prepared(history: History, model: str, limit: float, wrong: type | None) -> Prepared:
    """Prepare the check of ``history`` for timing.

    If the check's verdict is of the class ``wrong``, the benchmark fails. Pass ``None`` to accept
    any verdict.
    """

    def check() -> Verdict | None:
        end = time.process_time() + limit
        budget = Budget(deadline=lambda: time.process_time() > end)
        verdict = checking.check(history, MODELS[model](None), budget=budget)
        return None if type(verdict) is wrong else verdict

    return Prepared(check, model, history)


def measure(
    prepare: Prepare, ops: int, program: Path | None = None, limit: float = math.inf
) -> Cost:
    """Measure one case in a process of its own, so that the peak memory is that of this check.

    Args:
        prepare: Makes the history.
        ops: The number of operations in the history.
        program: Porcupine's executable; if given, Porcupine and our checker take turns.
        limit: Porcupine's time limit, in CPU seconds.

    Raises:
        RuntimeError: The verdict was wrong, or the process died.
    """
    reading, writing = os.pipe()
    child = os.fork()
    if not child:
        os.close(reading)
        with os.fdopen(writing, "wb") as answer:
            answer.write(json.encode(_measure_here(prepare, ops, program, limit)))
        os._exit(0)
    os.close(writing)
    with os.fdopen(reading, "rb") as answer:
        written = answer.read()
    os.waitpid(child, 0)
    if not written:
        raise RuntimeError(f"the process that checks {ops:,} ops gave no answer")
    return json.decode(written, type=Cost)


def _measure_here(prepare: Prepare, ops: int, program: Path | None, limit: float) -> Cost:
    found = Anomaly(kind=KIND, evidence=(0,), explanation="left out")
    unexplained = patch.object(violations, "explain", lambda *_, **__: found)
    with unexplained:
        prepare(1000).check()
    prepared = prepare(ops)
    before = _resident_bytes()
    best = math.inf
    right: object = None
    peer_time: Timed | str | None = None
    with unexplained, ExitStack() as stack:
        rival = None
        if program is not None and prepared.history is not None:
            rival = stack.enter_context(porcupine(program, prepared.model, prepared.history, limit))
        for turn in range(_REPEATS_OF_SHORT):
            if right is None or _is_repeated(turn, best):
                seconds, right = _timed(prepared.check)
                best = min(best, seconds)
            if rival is not None and (
                peer_time is None
                or (isinstance(peer_time, Timed) and _is_repeated(turn, peer_time.seconds))
            ):
                peer_time = _better(peer_time, rival.check())
    memory = max(_peak_bytes() - before, 0)
    explained = best
    if isinstance(right, Invalid):
        explained, _ = _timed(prepared.check)
    return Cost(best, explained, memory, type(right).__name__, peer_time)


def _timed(check: Check) -> tuple[float, object]:
    began = time.process_time()
    right = check()
    assert right, "the timed check gave the wrong verdict"
    return time.process_time() - began, right


def _is_repeated(turn: int, seconds: float) -> bool:
    """Return whether to time a check once more; slower checks get fewer repetitions.

    ``turn`` counts the repetitions so far, and ``seconds`` is the best time among them.
    """
    return seconds < (_LONG_S if turn < _REPEATS else _SHORT_S)


def _better(one: Timed | str | None, other: Timed | str) -> Timed | str:
    if isinstance(one, Timed) and isinstance(other, Timed):
        return min(one, other, key=lambda timed: timed.seconds)
    return other


def _check_all(cases: Sequence[Case], program: Path | None, limit: float) -> None:
    """Measure the check of each case; print verdicts, times and memory as a Markdown table."""
    _print_head("model", "operations", "clients", "crashed", "values", "answers")
    for case in cases:
        cost = measure(_checked(case, limit), case.ops, program, limit)
        size = f"{case.ops:,}", case.clients, f"{case.crashed:.1%}", case.values or "unique"
        _print_row(cost, case.model, *size, case.fault.value)


def _check_files(model: str, files: Sequence[str], program: Path | None, limit: float) -> None:
    """Measure the check of each file; print verdicts, times and memory as a Markdown table."""
    _print_head("file")
    for path in map(Path, files):
        _print_row(measure(_recorded(path, model, limit), 0, program, limit), path.name)


def _print_head(*names: str) -> None:
    columns = (*names, "verdict", "s", "explained", "MB", "Porcupine s")
    print(f"\n|{'|'.join(columns)}|\n|{'---|' * len(columns)}", flush=True)


def _print_row(cost: Cost, *case: object) -> None:
    metrics = f"{cost.seconds:.5f}", f"{cost.explained:.3f}", f"{cost.memory / 1e6:.0f}"
    print("|", " | ".join(map(str, (*case, cost.answer, *metrics, _beside(cost)))), "|", flush=True)


def _beside(cost: Cost) -> str:
    match cost.porcupine:
        case None:
            return ""
        case str() as reason:
            return reason
        case Timed(seconds=seconds, is_valid=is_valid):
            known = {Valid.__name__: True, Invalid.__name__: False}
            assert known.get(cost.answer, is_valid) == is_valid, "Hearsay and Porcupine disagree"
            return f"{seconds:.5f} ({seconds / cost.seconds:.1f})"


def _resident_bytes() -> int:
    pages = Path("/proc/self/statm").read_text(encoding="ascii").split()[1]
    return int(pages) * resource.getpagesize()


def _peak_bytes() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help="measure only the growth of these models")
    parser.add_argument(
        "--checked", action="store_true", help="print only the second table (registers)"
    )
    parser.add_argument("--ops", type=int, default=1_000_000)
    parser.add_argument(
        "--objects", action="store_true", help="print only the third table (kinds of objects)"
    )
    parser.add_argument("--files", nargs="+", metavar=("MODEL", "FILE"), help="judge only these")
    parser.add_argument(
        "--limit", type=float, default=5.0, help="time limit of each check, in CPU seconds"
    )
    parser.add_argument("--porcupine", action="store_true", help="measure Porcupine, too")
    chosen = parser.parse_args()
    print(f"python {sys.version.split()[0]}, numpy {np.__version__}, {os.cpu_count()} cores")
    for case in CHECKED[1], CHECKED[6]:  # Load the JIT functions before any measurement.
        search_with_numba(object_history(case, seed=1).ops, MODELS[case.model](None), Budget())
    with TemporaryDirectory() as directory:
        program = build(Path(directory)) if chosen.porcupine else None
        if chosen.files:
            _check_files(chosen.files[0], chosen.files[1:], program, chosen.limit)
            return
        if not chosen.checked and not chosen.objects:
            _grow(chosen.names or tuple(OBJECTS), chosen.ops)
        if not chosen.names and not chosen.objects:
            _check_all(CHECKED, program, chosen.limit)
        if not chosen.names and not chosen.checked:
            _check_all(RACED, program, chosen.limit)


def _grow(names: Sequence[str], ops: int) -> None:
    """Print each named case's speed, and how its time grows with the length of the history."""
    print(f"{'history':28}{'ops':>11}{'s':>9}{'ops/s':>13}{'MB':>8}{'growth':>8}")
    for case in (case for case in NEAR_LINEAR if case.model in names):
        name = f"{case.model}, {case.keys:,} keys" if case.keys > 1 else case.model
        small, large = (measure(_checked(case, math.inf), count) for count in (ops // 10, ops))
        growth = math.log10(large.seconds / small.seconds)
        print(
            f"{name:28}{ops:11,}{large.seconds:9.3f}{ops / large.seconds:13,.0f}"
            f"{large.memory / 1e6:8.0f}{growth:8.2f}",
            flush=True,
        )


if __name__ == "__main__":
    main()
