"""Read the history that a command was given: a file, or a run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hearsay.analysis.checker_choice.check_spec import DEFAULT_CHECK_OPTIONS, check_spec_of
from hearsay.analysis.inspector import read_traces
from hearsay.base.errors import BadInput
from hearsay.base.shell_words import join_words
from hearsay.histories.cluster.event import Event, JournalHeader
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.user_calls import UserCallCodec
from hearsay.histories.formats.parsed import Rival
from hearsay.histories.formats.read import read_header, read_history
from hearsay.histories.formats.traces import find_traces
from hearsay.histories.history import History
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.target import history_file, spool_if_pipe


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedHistory:
    """A history and its origin; a plain file has no ``run`` and no ``traces``.

    ``events`` is the journal, if the history has one.  ``left_out`` says what of a file it lacks,
    and ``rivals`` what else it may mean, as in ``ParsedHistory``.
    """

    name: str
    history: History
    events: Sequence[Event] = ()
    run: RunDirectory | None = None
    traces: Mapping[str, Sequence[NodeEvent]] = field(default_factory=dict)
    left_out: Sequence[tuple[str, int]] = ()
    rivals: Sequence[Rival] = ()


def codec_of(opened: JournalHeader | None) -> Codec:
    """Return the codec that translates the calls of the workload which a journal's header names.

    ``opened`` is that header, if any.  If the workload is unknown, return a codec for display only.
    """
    if opened is None or not opened.workload:
        return UserCallCodec(is_for_display=True)
    try:
        return check_spec_of(DEFAULT_CHECK_OPTIONS, opened).codec
    except BadInput:
        return UserCallCodec(is_for_display=True)


def read_source(target: str, store: Path, *, with_traces: bool = False) -> LoadedHistory:
    """Read ``target``: a history file if there is one of that name, else a run.

    Raises:
        BadInput: There is no such run, or its ``run.json`` is broken.
        HistoryError: The file, the journal or a trace is malformed.
    """
    if (path := history_file(target, store)) is not None:
        if find_traces(path):
            command = join_words(("hearsay", "check", str(path)))
            raise BadInput(f"{path} contains traces of nodes, not a history; try: {command}")
        with spool_if_pipe(path) as file:
            parsed = read_history(file, codec_of(read_header(file)))
        return LoadedHistory(
            name=path.stem,
            history=parsed.history,
            events=parsed.events,
            left_out=parsed.left_out,
            rivals=parsed.rivals,
        )
    run = RunStore(store).find(target)
    journal = read_journal(run.journal)
    return LoadedHistory(
        name=run.path.name,
        history=history_of(journal),
        events=journal.events,
        run=run,
        traces=read_traces(run, journal) if with_traces else {},
    )
