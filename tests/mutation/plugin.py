"""A plugin for pytest that runs the selected tests against mistakes, and lists the survivors.

First each test runs once, to learn which lines it executes.  Then each mistake is made in a forked
process, which runs the tests that execute its line until one fails.  A test that starts another
Python process does not see the mistake there, and neither does a cached result of an earlier test.
"""

from __future__ import annotations

import importlib
import os
import random
import resource
import signal
import tempfile
import traceback
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from enum import Enum
from functools import partial
from multiprocessing import Pipe, get_context
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Final, NamedTuple

import coverage
import pytest

from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import fresh_seed
from hearsay.system_under_test.programs.processes.parent import die_with_parent
from tests.mutation.mutants import LoadedFunctions, Mutant, mutants_of

HANG_MARGIN_S: Final = 10.0
"""A test hangs if it takes this much longer than five times its first run; a guess."""
MEMORY_MAX_BYTES: Final = 6 << 30
"""A mistake may make a loop fill the memory."""


class Outcome(Enum):
    NOTICED = "noticed"
    HANGS = "noticed only by hanging"
    SURVIVED = "survived"
    NOT_EXECUTED = "not executed by any test"
    NOT_MADE = "could not be made"


class _Measured(NamedTuple):
    """A test that has passed: its position among the collected ones, its time, and its lines."""

    position: int
    seconds: float
    lines: list[tuple[Path, int]]


@dataclass(slots=True)
class _Experiment:
    """What the forked processes inherit."""

    items: Sequence[pytest.Item] = ()
    functions: LoadedFunctions | None = None
    tests_by_line: dict[tuple[Path, int], list[_Measured]] = field(default_factory=dict)
    reports: list[pytest.TestReport] = field(default_factory=list)
    """The reports of the test that is running in this process."""


_EXPERIMENT: Final = _Experiment()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--mutate",
        action="append",
        default=[],
        metavar="PATH[:LINE]",
        help="make mistakes in this folder, file or line",
    )
    parser.addoption("--mutants", type=int, default=200, help="make at most this many mistakes")
    parser.addoption("--mutation-seed", type=int, help="choose the same mistakes as another run")


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    _EXPERIMENT.reports.append(report)


@pytest.hookimpl(tryfirst=True)
def pytest_report_teststatus() -> tuple[str, str, str]:
    return "", "", ""  # These tests are meant to fail, so the terminal does not show them.


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session: pytest.Session) -> bool:
    """Run the experiment in place of the tests; the session fails if a mistake goes unnoticed."""
    config = session.config
    if session.testsfailed:
        raise session.Interrupted("some tests could not be collected")
    write = config.get_terminal_writer().line
    seed = config.option.mutation_seed
    if seed is None:
        seed = fresh_seed()

    possible = [mutant for target in config.option.mutate for mutant in _mutants_in(target)]
    chosen = random.Random(seed).sample(possible, min(len(possible), config.option.mutants))
    chosen.sort(key=lambda mutant: (mutant.path, mutant.line, mutant.number))
    write(f"Making {len(chosen):,} of {len(possible):,} mistakes (--mutation-seed={seed}).")
    _prepare(session.items, chosen, config.rootpath)

    counts = dict.fromkeys(Outcome, 0)
    with _workers() as workers:
        for mutant, outcome in zip(chosen, workers.map(_try, chosen), strict=True):
            counts[outcome] += 1
            if outcome is not Outcome.NOTICED:
                place = f"{mutant.path.relative_to(config.rootpath)}:{mutant.line}"
                write(f"{place}: {outcome.value}: {mutant.description}", flush=True)

    write(", ".join(f"{count:,} {outcome.value}" for outcome, count in counts.items()))
    session.testsfailed = counts[Outcome.SURVIVED] + counts[Outcome.NOT_EXECUTED]
    return True


def _mutants_in(target: str) -> Iterator[Mutant]:
    name, _, line = target.partition(":")
    root = Path(name).resolve()
    if not root.exists():
        raise pytest.UsageError(f"--mutate: {name} does not exist")

    for path in [root] if root.is_file() else sorted(root.rglob("*.py")):
        if path.name != "__main__.py":
            yield from (one for one in mutants_of(path) if not line or one.line == int(line))


def _prepare(items: Sequence[pytest.Item], mutants: Sequence[Mutant], root: Path) -> None:
    """Load the code, and learn which tests execute the lines of ``mutants``."""
    paths = sorted({mutant.path for mutant in mutants})
    for path in paths:
        with suppress(ImportError):  # It needs a database's driver, so no quick test executes it.
            importlib.import_module(_module_name(path.relative_to(root)))
    _EXPERIMENT.items = items
    _EXPERIMENT.functions = LoadedFunctions()

    wanted = {(mutant.path, line) for mutant in mutants for line in mutant.lines}
    parts = _split_by_file(items, cpu_count())
    tests_by_line = defaultdict(list)
    with _workers() as workers:
        for measured in workers.map(partial(_measure, paths, wanted), parts):
            for test in measured:
                for line in test.lines:
                    tests_by_line[line].append(test)
    _EXPERIMENT.tests_by_line = tests_by_line


def _module_name(path: Path) -> str:
    parts = path.with_suffix("").parts
    is_linked = Path("hearsay", parts[0]).is_symlink()
    return ".".join(("hearsay", *parts) if is_linked else parts).removesuffix(".__init__")


def _split_by_file(items: Sequence[pytest.Item], count: int) -> list[list[int]]:
    """Deal the positions of ``items`` into ``count`` parts; the tests of a file stay together."""
    parts: list[list[int]] = [[] for _ in range(count)]
    part_of: dict[Path, int] = {}
    for position, item in enumerate(items):
        parts[part_of.setdefault(item.path, len(part_of) % count)].append(position)
    return parts


def _workers() -> ProcessPoolExecutor:
    return ProcessPoolExecutor(
        cpu_count(), get_context("fork"), initializer=die_with_parent, initargs=(os.getpid(),)
    )


def _measure(
    paths: Sequence[Path], wanted: set[tuple[Path, int]], positions: Sequence[int]
) -> list[_Measured]:
    """Run the tests at ``positions``, and return those that pass, with their ``wanted`` lines."""
    tracer = coverage.Coverage(data_file=None, config_file=False, include=list(map(str, paths)))
    tracer.set_option("run:disable_warnings", ["no-data-collected"])  # It may get no tests.
    tracer.set_option("run:core", "ctrace")  # The default core cannot tell which test ran a line.
    seconds = {}
    with _temporary_root(), tracer.collect():
        for position, following in zip(positions, (*positions[1:], None), strict=False):
            tracer.switch_context(str(position))
            if _passes(position, following):
                seconds[position] = sum(report.duration for report in _EXPERIMENT.reports)

    lines = defaultdict(list)
    for path in paths:
        for line, contexts in tracer.get_data().contexts_by_lineno(str(path)).items():
            if (path, line) in wanted:
                for context in contexts:
                    lines[context].append((path, line))
    return [_Measured(position, took, lines[str(position)]) for position, took in seconds.items()]


def _try(mutant: Mutant) -> Outcome:
    """Make the mistake in a new process, and run the tests there."""
    tests = _tests_for(mutant)
    if not tests:
        return Outcome.NOT_EXECUTED

    with _temporary_root(), _forked(partial(_run_against, mutant, tests)) as messages:
        limit_s = HANG_MARGIN_S
        while messages.poll(limit_s):
            try:
                message = messages.recv()
            except EOFError:  # The mistake has crashed the process.
                return Outcome.NOTICED
            if isinstance(message, Outcome):
                return message
            limit_s = 5 * message + HANG_MARGIN_S
    return Outcome.HANGS


def _tests_for(mutant: Mutant) -> list[_Measured]:
    """Return the tests that execute the statement: those of its folder first, and quick ones."""
    found = (_EXPERIMENT.tests_by_line.get((mutant.path, line), ()) for line in mutant.lines)
    tests = {test.position: test for of_line in found for test in of_line}

    def order(test: _Measured) -> tuple[bool, float]:
        folder = _EXPERIMENT.items[test.position].path.parent
        return folder.name != mutant.path.parent.name, test.seconds

    return sorted(tests.values(), key=order)


def _run_against(mutant: Mutant, tests: Sequence[_Measured], messages: Connection) -> None:
    """Send the usual seconds of each test before it begins, and at last the outcome."""
    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_MAX_BYTES, MEMORY_MAX_BYTES))
    assert _EXPERIMENT.functions is not None
    if not _EXPERIMENT.functions.mutate(mutant):
        messages.send(Outcome.NOT_MADE)
        return

    for test, following in zip(tests, (*tests[1:], None), strict=True):
        messages.send(test.seconds)
        if not _passes(test.position, following and following.position):
            messages.send(Outcome.NOTICED)
            return
    messages.send(Outcome.SURVIVED)


def _passes(position: int, next_position: int | None) -> bool:
    """Run one test; the fixtures that the next one shares with it are kept."""
    items = _EXPERIMENT.items
    following = None if next_position is None else items[next_position]
    _EXPERIMENT.reports.clear()
    items[position].ihook.pytest_runtest_protocol(item=items[position], nextitem=following)
    return not any(report.failed for report in _EXPERIMENT.reports)


@contextmanager
def _temporary_root() -> Iterator[None]:
    """Give pytest a folder for ``tmp_path``, since a forked process never cleans up by itself."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        os.environ["PYTEST_DEBUG_TEMPROOT"] = folder
        yield


@contextmanager
def _forked(work: Callable[[Connection], None]) -> Iterator[Connection]:
    """Do ``work`` in a child, and yield its messages; afterwards kill it and all that it began."""
    receiver, sender = Pipe(duplex=False)
    parent = os.getpid()
    child = os.fork()
    if child == 0:
        try:
            os.setsid()
            die_with_parent(parent)
            work(sender)
        except BaseException:  # noqa: BLE001  The child must never return to the parent's code.
            traceback.print_exc()
        os._exit(0)

    sender.close()
    try:
        yield receiver
    finally:
        receiver.close()
        os.kill(child, signal.SIGKILL)
        with suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)
        os.waitpid(child, 0)
