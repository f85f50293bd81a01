"""Check histories with Porcupine, a linearizability checker in Go; ``go build`` downloads it."""

from __future__ import annotations

import math
import os
import resource
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, Final, assert_never
from urllib.parse import quote

from msgspec import Struct

from hearsay.histories.calls.call import (
    Add,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Enqueue,
    Failed,
    Increment,
    Indeterminate,
    Ok,
    Remove,
    Value,
    Write,
    function_of,
)
from hearsay.histories.history import History

BYTES_MAX: Final = 10 * 10**9

_SOURCES: Final = ("main.go", "models.go", "go.mod")
_ABSENT: Final = -2
"""The number that stands for an absent value in ``main.go``."""


class Timed(Struct, frozen=True):
    """Porcupine's answer: CPU seconds, and whether the history is linearizable."""

    seconds: float
    is_valid: bool


class NoPorcupine(Exception):
    """Go is not installed, or it cannot get Porcupine."""


def build(directory: Path) -> Path:
    """Compile ``main.go`` into ``directory``, and return the path of the executable.

    Raises:
        NoPorcupine: It cannot be built.
    """
    for name in _SOURCES:
        shutil.copy(Path(__file__).with_name(name), directory)
    try:
        made = subprocess.run(
            ["go", "build", "-mod=mod", "-o", "judge", "."],  # noqa: S607  Whichever Go is on the PATH.
            cwd=directory,
            capture_output=True,
            text=True,
            check=False,
        )
    except FileNotFoundError as error:
        raise NoPorcupine("Go is not installed") from error
    if made.returncode:
        raise NoPorcupine(made.stderr.strip())
    return directory / "judge"


class Porcupine:
    """A running Porcupine process that has loaded one history; its CPU and memory are limited."""

    def __init__(
        self, process: subprocess.Popen[str], requests: IO[str], answers: IO[str], limit: float
    ) -> None:
        self._process = process
        self._limit = limit
        self._asks = requests
        self._answers = answers

    def check(self) -> Timed | str:
        """Let Porcupine check the loaded history, and return its time and verdict.

        If it runs out of memory or time, return a text that says so. Do not call this again then.
        """
        self._asks.write("\n")
        self._asks.flush()
        answer = self._answers.readline().split()
        if answer:
            return Timed(float(answer[0]), answer[1] == "true")
        # Go exits with an error code when out of memory; at the CPU limit, a signal kills it.
        return "out of memory" if self._process.wait() > 0 else f"no answer in {self._limit:g} s"


@contextmanager
def porcupine(program: Path, model: str, history: History, limit: float) -> Iterator[Porcupine]:
    """Start the executable ``program`` and let it load ``history``, to be checked by ``model``.

    ``limit`` is how many CPU seconds it has for all checks together.
    """
    with TemporaryDirectory() as directory:
        path = write_history(Path(directory), history)
        with subprocess.Popen(  # noqa: S603  We built this program ourselves.
            [program, model, path],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
            env={**os.environ, "GOMAXPROCS": "1", "GOMEMLIMIT": str(BYTES_MAX * 9 // 10)},
        ) as process:
            assert process.stdin is not None, "Popen must have opened a pipe for stdin"
            assert process.stdout is not None, "Popen must have opened a pipe for stdout"
            resource.prlimit(process.pid, resource.RLIMIT_AS, (BYTES_MAX, BYTES_MAX))
            process.stdout.readline()
            seconds = math.ceil(limit)
            resource.prlimit(process.pid, resource.RLIMIT_CPU, (seconds, seconds))
            try:
                yield Porcupine(process, process.stdin, process.stdout, limit)
            finally:
                process.kill()


def write_history(folder: Path, history: History) -> Path:
    """Write ``history`` into ``folder`` as ``main.go`` reads it, and return the file."""
    path = folder / "history"
    path.write_text("".join(_lines(history)), encoding="ascii")
    return path


def _lines(history: History) -> Iterator[str]:
    for op in history.ops:
        match op.outcome:
            case Failed():
                continue
            case Indeterminate():
                returned, found = "never", "-"
            case Ok(values=values):
                returned, found = str(op.completed), _word(*(values or (None,)))
            case _:
                assert_never(op.outcome)
        args = (*_asked(op.call), found, str(op.process), str(op.invoked), returned)
        yield " ".join((*args, _word(op.call.key))) + "\n"


def _asked(call: Call) -> tuple[str, str, str]:
    """Encode ``call`` for ``main.go``: (function, value a cas expects, argument); "-" if none."""
    match call:
        case CompareAndSet(expected=expected, replacement=value):
            return function_of(call), _word(expected), _word(value)
        case Write(value=value) | Append(element=value) | Increment(by=value):
            return function_of(call), "-", _word(value)
        case Add() | Contains() | Remove() | Enqueue():
            return function_of(call), "-", _word(call.element)
        case _:
            return function_of(call), "-", "-"


def _word(value: Value) -> str:
    """Encode a value for ``main.go``: as a number, or as an apostrophe and a URL-quoted string."""
    match value:
        case None:
            return str(_ABSENT)
        case str():
            return f"'{quote(value)}"
        case int():
            return str(int(value))
        case _:
            raise AssertionError(f"expected None, a string or an integer, not {value!r}")
