"""Read the history that a command was given: a file, or a run."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hearsay.base.errors import BadInput
from hearsay.histories.cluster.event import Event, Opened
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.user_calls import UserCalls
from hearsay.histories.formats.read import opening_of, read_history
from hearsay.histories.formats.traces import traces_in
from hearsay.histories.history import History
from hearsay.histories.journal import read_journal
from hearsay.histories.pairing import history_of
from hearsay.judging.check_spec import NOTHING_ASKED, check_spec_of
from hearsay.judging.inspector import read_traces
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.target import history_file, rereadable


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedHistory:
    """A history and its origin; a plain file has no ``run`` and no ``traces``.

    ``events`` is the journal, if the history has one.
    """

    name: str
    history: History
    events: Sequence[Event] = ()
    run: RunDirectory | None = None
    traces: Mapping[str, Sequence[NodeEvent]] = field(default_factory=dict)


def form_of(opened: Opened | None) -> Codec:
    """Return the form of a run's workload; without a run that we know, one that guesses."""
    if opened is None or not opened.workload:
        return UserCalls(is_for_display=True)
    try:
        return check_spec_of(NOTHING_ASKED, opened).codec
    except BadInput:
        return UserCalls(is_for_display=True)


def read_source(target: str, store: Path, *, with_traces: bool = False) -> LoadedHistory:
    """Read ``target``: a history file if there is one of that name, else a run.

    Raises:
        BadInput: There is no such run, or its ``run.json`` is broken.
        HistoryError: The file, the journal or a trace is malformed.
    """
    if (path := history_file(target, store)) is not None:
        if traces_in(path):
            command = shlex.join(("hearsay", "check", str(path)))
            raise BadInput(f"{path} holds no history, but traces; try: {command}")
        with rereadable(path) as file:
            reading = read_history(file, form_of(opening_of(file)))
        return LoadedHistory(name=path.stem, history=reading.history, events=reading.events)
    run = RunStore(store).find(target)
    journal = read_journal(run.journal)
    return LoadedHistory(
        name=run.path.name,
        history=history_of(journal),
        events=journal.events,
        run=run,
        traces=read_traces(run, journal) if with_traces else {},
    )
