"""Find what a command's argument names: a stored run, a history file, or a pipe.

The readers go through a file more than once, so a pipe is first copied to a temporary file.
"""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import IO, Final

from hearsay.base.errors import BadInput
from hearsay.base.files import is_inside, open_input
from hearsay.histories.errors import HistoryError, MalformedHistory, UnreadableHistory
from hearsay.histories.formats.syntax.text_file import find_history_file, sources_of
from hearsay.histories.formats.traces import find_traces

STANDARD_INPUT: Final = Path("/dev/stdin")


def is_pipe(path: Path) -> bool:
    """Return whether ``path`` can be read only once."""
    return path == STANDARD_INPUT or path.is_fifo()


def display_name(path: Path) -> str:
    """Return the name by which messages call ``path``."""
    return "standard input" if path == STANDARD_INPUT else str(path)


@contextmanager
def spool_if_pipe(path: Path) -> Iterator[Path]:
    """Yield ``path``, or a copy of it if it is a pipe.  Errors in the context name the original.

    Raises:
        BadInput: The pipe is empty, or standard input is a terminal.
        UnreadableHistory: The pipe cannot be opened.
    """
    if not is_pipe(path):
        yield path
        return
    name = display_name(path)
    with NamedTemporaryFile(prefix="hearsay-") as copy:
        with nullcontext(_standard_input()) if path == STANDARD_INPUT else _open(path) as pipe:
            shutil.copyfileobj(pipe, copy)
        if not copy.tell():
            raise BadInput(f"{name} is empty; the command before the pipe wrote no history")
        copy.flush()
        try:
            yield Path(copy.name)
        except (BadInput, HistoryError) as error:
            error.args = (str(error).replace(copy.name, name),)
            if isinstance(error, MalformedHistory | UnreadableHistory):
                error.file = name
            raise


def _standard_input() -> IO[bytes]:
    if not sys.stdin or sys.stdin.isatty():
        state = "a terminal" if sys.stdin else "closed"
        raise BadInput(f"standard input is {state}; pipe a history into it, or name a file")
    return sys.stdin.buffer


def _open(path: Path) -> IO[bytes]:
    try:
        return open_input(path)
    except OSError as error:
        raise UnreadableHistory(str(path), error.strerror or str(error)) from error


STANDARD_INPUTS: Final = ("-", str(STANDARD_INPUT))


def history_file(target: str, store: Path) -> Path | None:
    """Return the history file that ``target`` names, or ``None`` to treat ``target`` as a run.

    A directory counts as a run if it has a ``run.json``, or if the store has a run of that name.
    For any other directory, the history file inside it is returned; or the directory itself, if
    it holds the traces of nodes.  The file may be a pipe; "-" is standard input.

    Raises:
        BadInput: ``target`` has a file extension, but does not exist; or a link leads out of it.
        UnreadableHistory: The directory holds no history.
    """
    path = STANDARD_INPUT if target in STANDARD_INPUTS else Path(target)
    if path.is_file() or is_pipe(path):
        return path

    is_run = any((directory / "run.json").is_file() for directory in (path, store / target))
    if path.suffix and not path.exists() and not is_run:
        raise BadInput(f"{target}: no such file")
    if is_run or not path.is_dir():
        return None

    # The directory may be a stranger's, so no link out of it is followed.
    traces = find_traces(path)
    files = traces.values() if traces else [source.path for source in sources_of(path)]
    for file in files:
        if not is_inside(file, path):
            raise BadInput(f"{file} leads out of {path} through a link; name its target instead")
    return path if traces else find_history_file(path)
