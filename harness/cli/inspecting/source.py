"""Read the history that a command was given: a file, or a run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hearsay.harness.cli.inspecting.target import history_file
from hearsay.harness.run.store import RunDirectory, RunStore
from hearsay.harness.run.traces import read_traces
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.formats.forms.any import AnyForm
from hearsay.histories.formats.read import read_history
from hearsay.histories.history import History
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedHistory:
    """A history and its origin; a plain file has no ``run`` and no ``traces``."""

    name: str
    history: History
    run: RunDirectory | None = None
    traces: Mapping[str, Sequence[NodeEvent]] = field(default_factory=dict)


def read_source(target: str, store: Path, *, with_traces: bool = False) -> LoadedHistory:
    """Read ``target``: a history file if there is one of that name, else a run.

    Raises:
        BadInput: There is no such run, or its ``run.json`` is broken.
        HistoryError: The file, the journal or a trace is malformed.
    """
    if (path := history_file(target, store)) is not None:
        return LoadedHistory(name=path.stem, history=read_history(path, AnyForm()).history)
    run = RunStore(store).find(target)
    return LoadedHistory(
        name=run.path.name,
        history=history_of(read_journal(run.journal)),
        run=run,
        traces=read_traces(run, run.read_record())[0] if with_traces else {},
    )
