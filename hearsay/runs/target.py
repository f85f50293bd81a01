"""Distinguish history files from runs: commands take either as their target."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.histories.formats.source import file_of
from hearsay.histories.formats.traces import traces_in
from hearsay.runs.pipes import STANDARD_INPUT, is_pipe

STANDARD_INPUTS: Final = ("-", str(STANDARD_INPUT))


def history_file(target: str, store: Path) -> Path | None:
    """Return the history file that ``target`` names, or ``None`` to treat ``target`` as a run.

    A directory counts as a run if it has a ``run.json``, or if the store has a run of that name.
    For any other directory, the history file inside it is returned; or the directory itself, if
    it holds the traces of nodes.  The file may be a pipe; "-" is standard input.

    Raises:
        BadInput: ``target`` has a file extension, but does not exist.
        UnreadableHistory: The directory holds no history.
    """
    path = STANDARD_INPUT if target in STANDARD_INPUTS else Path(target)
    if path.is_file() or is_pipe(path):
        return path
    is_run = any((place / "run.json").is_file() for place in (path, store / target))
    if path.suffix and not path.exists() and not is_run:
        raise BadInput(f"{target}: no such file")
    if is_run or not path.is_dir():
        return None
    return path if traces_in(path) else file_of(path)
