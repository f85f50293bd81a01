"""The journal, which a run writes while it happens, and the functions that read it back.

Each event is one line of JSON and is handed to the operating system whole.  If the process is
killed, only the last line can be *torn*, that is, partly written.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import TracebackType
from typing import Final, Self

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hearsay.base.stored_data import formats
from hearsay.histories.calls.json_values import convert, to_json
from hearsay.histories.cluster.event import Completed, Event, Invoked, JournalHeader
from hearsay.histories.cluster.observation import Observation
from hearsay.histories.cluster.poll import NodePoll
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.errors import MalformedHistory, UnreadableHistory, UnwritableHistory
from hearsay.histories.journal.lines import (
    LINE_BYTES_MAX,
    append_lines,
    blocks,
    decode_line,
    describe_torn_line,
    lines_of,
    stored_lines,
    upgraded_line,
    version_in,
)

_ENCODER: Final = msgspec.json.Encoder()


class JournalWriter:
    """A writer that creates a journal file and appends events to it, beginning with ``header``.

    When ``write`` returns, the operating system has the line: it survives a SIGKILL of this
    process, but not a power loss.  After a write has failed all later ones fail too, so only the
    last line can be torn.

    Raises:
        UnwritableHistory: The file already exists or cannot be created (constructor), or a line
            cannot be written (``write``).
    """

    def __init__(self, path: Path, header: JournalHeader = JournalHeader()) -> None:  # noqa: B008  It is frozen.
        self._path = path
        self._failure: str | None = None
        try:
            flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC
            self._descriptor = os.open(path, flags, 0o644)
        except OSError as error:
            raise UnwritableHistory(str(path), error.strerror or str(error)) from error
        self.write(header)

    def write(self, *events: Event) -> None:
        """Append each event as a line, all with one system call.  Raises UnwritableHistory."""
        if self._failure is not None:
            raise UnwritableHistory(str(self._path), self._failure)
        lines = bytearray()
        for event in events:
            try:
                lines += encode_event(event) + b"\n"
            except (ValueError, TypeError, OverflowError) as error:  # The caller's fault.
                raise UnwritableHistory(str(self._path), f"{event!r}: {error}") from error
        try:
            while lines:  # one iteration, unless the disk is nearly full
                del lines[: os.write(self._descriptor, lines)]
        except OSError as error:
            self._failure = error.strerror or str(error)
            raise UnwritableHistory(str(self._path), self._failure) from error

    def close(self) -> None:
        """Close the file; a second call does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
            self._failure = "the journal is closed"

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()


class Journal(Struct, frozen=True):
    """The contents of a journal.

    Attributes:
        events: ``events[i]`` is line ``i + 1``.  The first is always ``JournalHeader``.  An empty
            file has none.
        torn: Describes the unfinished last line, which was left out; ``None`` if there is none.
        file: The path that it was read from, for messages.
        unknown_fields: The name of each field that no event has, once for each time that it occurs.
    """

    events: tuple[Event, ...]
    torn: str | None
    file: str
    unknown_fields: tuple[str, ...] = ()


class Trace(Struct, frozen=True):
    """The contents of one node's trace file.  ``events[i]`` is line ``i + 1`` of that file.

    ``torn`` describes the unfinished last line, which was left out; ``None`` if there is none.
    """

    events: tuple[NodeEvent, ...]
    torn: str | None
    file: str


def read_journal(path: Path, progress: Callable[[int], None] = lambda _: None) -> Journal:
    """Read a journal, complete or cut short by a crash; call ``progress`` with each block's size.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: A complete line is not an event, the first line is not a ``JournalHeader``
            event, or the file's version is unknown. The error says where.
    """
    file = str(path)
    events: list[Event] = []
    unknown_fields: list[str] = []
    torn: str | None = None
    for block in _current_blocks(path, progress):
        # The first block always takes the slow way, which checks the header.
        if events and (decoded := _decode_block_fast(block)):
            events += decoded
            continue

        for number, line in lines_of(block, file, first=len(events) + 1):
            # An editor may save the last line without its newline. To drop a stale read there
            # would turn the verdict, so only a line that is no whole JSON counts as torn.
            if not line.endswith(b"\n") and not _is_whole(line):
                torn = describe_torn_line(number, line)
                break
            event, unknown_in_line = decode_line(_decode_event, line, file, number)
            events.append(event)
            unknown_fields += unknown_in_line
            is_first_line = number == 1
            is_header = isinstance(event, JournalHeader)
            if is_header != is_first_line:
                raise MalformedHistory(
                    "the event 'opened' must be on the first line, and only there",
                    file=file,
                    line=number,
                    field="event",
                )
    return Journal(tuple(events), torn, file, tuple(unknown_fields))


def _is_whole(line: bytes) -> bool:
    try:
        msgspec.json.decode(line, type=msgspec.Raw)
    except msgspec.DecodeError, RecursionError:
        return False
    return True


def _current_blocks(path: Path, progress: Callable[[int], None]) -> Iterator[bytes]:
    """Yield the lines of a journal in blocks, converted to today's format."""
    file = str(path)
    version: int | None = None
    line_count = 0
    for block in blocks(path):
        progress(len(block))
        version = version or version_in(block.partition(b"\n")[0], formats.JOURNAL, file)
        if version == formats.JOURNAL.version:
            yield block
            continue

        lines = [
            upgraded_line(line, formats.JOURNAL, version, file, number)
            for number, line in lines_of(block, file, first=line_count + 1)
        ]
        line_count += len(lines)
        yield b"".join(lines)


def _unknown_fields(line: bytes, reencoded: bytes) -> Iterable[str]:
    """Return the fields of ``line`` that its event has no use for.

    The decoder drops them in silence, so they are found by encoding the event again.
    """
    if line.startswith(reencoded):
        return ()
    return _dropped_fields(msgspec.json.decode(line), msgspec.json.decode(reencoded))


def _dropped_fields(written: object, reencoded: object) -> Iterator[str]:
    if isinstance(written, dict) and isinstance(reencoded, dict):
        for name, value in written.items():
            if name in reencoded:
                yield from _dropped_fields(value, reencoded[name])
            elif value not in (None, "", []):  # The encoder omits some fields that are empty.
                yield name
    elif isinstance(written, list) and isinstance(reencoded, list):
        for pair in zip(written, reencoded, strict=False):
            yield from _dropped_fields(*pair)


def read_trace(path: Path) -> Trace:
    """Read a trace that has every field of every event; a crash may have cut it short.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: A finished line is not a node event.
    """
    decoder: msgspec.json.Decoder[NodeEvent] = msgspec.json.Decoder(NodeEvent)
    file = str(path)
    events: list[NodeEvent] = []
    for number, line in stored_lines(path, formats.TRACE):
        if not line.endswith(b"\n"):
            return Trace(tuple(events), describe_torn_line(number, line), file)
        events.append(decode_line(decoder.decode, line, file, number))
    return Trace(tuple(events), None, file)


def append_poll(path: Path, poll: NodePoll) -> None:
    """Add ``poll`` to a file for ``read_polls``, creating it first.  Raises UnwritableHistory."""
    try:
        append_lines(path, formats.POLLS, _ENCODER.encode(poll) + b"\n")
    except OSError as error:
        raise UnwritableHistory(str(path), error.strerror or str(error)) from error


def read_polls(path: Path) -> Iterator[NodePoll]:
    """Yield the polls of a run, one for each line; a torn last line is left out.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: A finished line is not a poll.
    """
    decoder: msgspec.json.Decoder[NodePoll] = msgspec.json.Decoder(NodePoll)
    for number, line in stored_lines(path, formats.POLLS):
        if line.endswith(b"\n"):
            yield decode_line(decoder.decode, line, str(path), number)


def read_observations(path: Path) -> list[Observation]:
    """Return the lines that can be read; none for a run without this file.

    Raises:
        MalformedHistory: The file's version is unknown.
    """
    decoder: msgspec.json.Decoder[Observation] = msgspec.json.Decoder(Observation)
    found: list[Observation] = []
    with suppress(UnreadableHistory):
        for _, line in stored_lines(path, formats.OBSERVATIONS):
            with suppress(ValueError, RecursionError):  # This must not cost a verdict.
                found.append(decoder.decode(line))
    return found


def write_trace(path: Path, events: Iterable[NodeEvent]) -> None:
    """Write the whole trace of a node, for ``read_trace`` to read.  Raises OSError."""
    path.write_bytes(b"".join(line for event in events for line in (encode_event(event), b"\n")))


def encode_event(event: Event | NodeEvent) -> bytes:
    """Return the line for ``event`` in a journal or trace, without its newline.

    Raises:
        UnsupportedValue: A call or an answer in it cannot be recorded.
    """
    # ``to_json`` returns its argument itself if the encoder can write that as it is.
    if type(event) is Invoked:
        call = to_json(event.call)
        if call is not event.call:
            # A user's call is encoded as a dict.  It gets the field ``read_only``, because the
            # checks of a run need that, and may not have the call's class.
            if type(call) is dict and event.call.read_only:
                call = call | {"read_only": True}
            event = replace(event, call=call)
    elif type(event) is Completed and (outcome := to_json(event.outcome)) is not event.outcome:
        event = replace(event, outcome=outcome)
    return _ENCODER.encode(event)


def decode_event(line: bytes) -> Event:
    """Return the event in a line of a journal.  Raises msgspec.DecodeError."""
    return _decode_event(line)[0]


def _decode_event(line: bytes) -> tuple[Event, Iterable[str]]:
    """Return the event in ``line``, and the names of the fields that no event has."""
    event: Event
    try:
        event = _event_decoder().decode(line)
        reencoded = _ENCODER.encode(event)
    except msgspec.ValidationError:  # Users' calls and nested values take the slow way.
        event = convert(msgspec.json.decode(line), Event)
        reencoded = encode_event(event)
    return event, _unknown_fields(line, reencoded)


def _decode_block_fast(block: bytes) -> list[Event] | None:
    """Return the events of ``block`` if it is spelled exactly as Hearsay would write them.

    Nothing in it can then be wrong or unknown, and reading it at once is much faster.
    """
    try:
        events = _event_decoder().decode_lines(block)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None
    is_our_spelling = len(block) <= LINE_BYTES_MAX and _ENCODER.encode_lines(events) == block
    return events if is_our_spelling and JournalHeader not in map(type, events) else None


@cache
def _event_decoder() -> msgspec.json.Decoder[Event]:
    """Build the decoder on first use, because that is slow and other formats do not need it."""
    return msgspec.json.Decoder(Event)
