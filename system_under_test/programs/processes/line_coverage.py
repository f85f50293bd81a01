"""Measure with coverage.py which lines run, in this process and in the modules that it starts.

The processes share a temporary folder. It has the list of the files to measure, and a file of
executed lines from each child.
"""

from __future__ import annotations

import json
import os
import runpy
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, TypeAlias

from hearsay.system_under_test.programs.processes.child import module_command

Line: TypeAlias = tuple[str, int]
"""The real path of a file, and the number of a line in it."""

_FOLDER_VARIABLE: Final = "HEARSAY_LINE_COVERAGE"
_FILES: Final = "files.json"
_SAVE_INTERVAL_S: Final = 0.25
"""A child that is killed loses the lines that it first executed in its last interval; a guess."""


@contextmanager
def measuring(
    files: Iterable[str], executed: set[Line], *, only_children: bool = False
) -> Iterator[None]:
    """Add the lines of ``files`` that run in this context to ``executed``, when it ends.

    Python then runs about 2.4 times as slowly, in any file; without ``files``, nothing is done.
    """
    paths = sorted(set(files))
    if not paths:
        yield
        return
    tracing = nullcontext(_no_lines) if only_children else _tracing(paths)
    with TemporaryDirectory(ignore_cleanup_errors=True) as folder, tracing as own_lines:
        Path(folder, _FILES).write_bytes(json.dumps(paths).encode())
        os.environ[_FOLDER_VARIABLE] = folder
        try:
            yield
        finally:
            del os.environ[_FOLDER_VARIABLE]
        executed.update(own_lines())
        for saved in Path(folder).glob("*.lines"):
            executed.update(map(tuple, json.loads(saved.read_bytes())))


def _no_lines() -> list[Line]:
    return []


def measured_command(module: str) -> tuple[str, ...]:
    """Return ``module_command(module)``; within ``measuring``, its lines are measured, too."""
    if folder := os.environ.get(_FOLDER_VARIABLE):
        # This very module then runs ``module``; see ``_run_measured``.
        return *module_command(__name__), folder, module
    return module_command(module)


@contextmanager
def _tracing(paths: list[str]) -> Iterator[Callable[[], list[Line]]]:
    """Yield a function that returns the lines executed so far; any thread may call it."""
    from coverage import Coverage  # noqa: PLC0415  It is slow to import, and seldom needed.

    # A whole path might contain characters that are special in patterns.
    names = [f"*/{Path(path).name}" for path in paths]
    coverage = Coverage(data_file=None, config_file=False, include=names)
    coverage.set_option("run:disable_warnings", ["no-data-collected"])

    def lines() -> list[Line]:
        data = coverage.get_data()
        return [(path, number) for path in paths for number in data.lines(path) or ()]

    with coverage.collect():
        yield lines


def _run_measured(folder: Path, module: str) -> None:
    """Run ``module`` as a program, and save its lines often: nodes are killed without warning."""
    file = folder / os.urandom(8).hex()
    has_ended = threading.Event()

    def keep_saving(lines: Callable[[], list[Line]]) -> None:
        saved: list[Line] = []
        is_last = False
        while not is_last:
            is_last = has_ended.wait(_SAVE_INTERVAL_S)
            found = lines()
            if len(found) > len(saved):
                with suppress(OSError):  # A fault may have hit this write; the next one retries.
                    file.write_bytes(json.dumps(found).encode())
                    file.replace(file.with_suffix(".lines"))
                    saved = found

    with _tracing(json.loads((folder / _FILES).read_bytes())) as lines:
        saving = threading.Thread(target=keep_saving, args=(lines,))
        saving.start()
        try:
            runpy.run_module(module, run_name="__main__", alter_sys=True)
        finally:
            has_ended.set()
            saving.join()


if __name__ == "__main__":
    _folder, _module = sys.argv[1:3]
    del sys.argv[1:3]  # The other arguments are the module's.
    _run_measured(Path(_folder), _module)
