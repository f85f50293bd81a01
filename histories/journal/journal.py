"""The journal, which a run writes while it happens, and the functions that read it back.

Each event is one line of JSON and is handed to the operating system whole.  If the process is
killed, only the last line can be *torn*, that is, partly written.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache
from io import BytesIO
from pathlib import Path
from types import TracebackType
from typing import Final, Self

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hearsay.base.files import open_input
from hearsay.histories.calls.json_values import convert, to_json
from hearsay.histories.cluster.event import SCHEMA_VERSION, Completed, Event, Invoked, JournalHeader
from hearsay.histories.cluster.observation import Observation
from hearsay.histories.cluster.poll import NodePoll
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.errors import MalformedHistory, UnreadableHistory, UnwritableHistory
from hearsay.histories.journal.validation import parse_validation_error

LINE_BYTES_MAX: Final = 16 * 2**20
"""Longer lines are refused, so that an untrusted file cannot fill the memory; a guess."""

_BLOCK_BYTES: Final = 2**16
"""About this much is read and decoded at once; a guess."""
_QUOTED_CHARS_MAX: Final = 60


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
            event, or a newer version of Hearsay wrote the file. The error says where.
    """
    file = str(path)
    events: list[Event] = []
    unknown_fields: list[str] = []
    torn: str | None = None
    for block in _blocks(path):
        progress(len(block))
        # The first block always takes the slow way, which checks the header.
        if events and (decoded := _decode_block_fast(block)):
            events += decoded
            continue

        for number, line in _lines(block, file, len(events) + 1):
            if not line.endswith(b"\n"):
                torn = describe_torn_line(number, line)
                break
            if number == 1:
                _require_schema(line, file)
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
    for number, line in numbered_lines(path):
        if not line.endswith(b"\n"):
            return Trace(tuple(events), describe_torn_line(number, line), file)
        events.append(decode_line(decoder.decode, line, file, number))
    return Trace(tuple(events), None, file)


def append_poll(path: Path, poll: NodePoll) -> None:
    """Add ``poll`` to a file for ``read_polls``, creating it first.  Raises UnwritableHistory."""
    try:
        with path.open("ab") as file:
            file.write(_ENCODER.encode(poll) + b"\n")
    except OSError as error:
        raise UnwritableHistory(str(path), error.strerror or str(error)) from error


def read_polls(path: Path) -> Iterator[NodePoll]:
    """Yield the polls of a run, one for each line; a torn last line is left out.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: A finished line is not a poll.
    """
    decoder: msgspec.json.Decoder[NodePoll] = msgspec.json.Decoder(NodePoll)
    for number, line in numbered_lines(path):
        if line.endswith(b"\n"):
            yield decode_line(decoder.decode, line, str(path), number)


def numbered_lines(path: Path) -> Iterator[tuple[int, bytes]]:
    """Yield the lines of a file with their newlines, numbered from 1.  Raises HistoryError."""
    next_number = 1
    for block in _blocks(path):
        for number, line in _lines(block, str(path), next_number):
            yield number, line
            next_number = number + 1


def read_observations(path: Path) -> list[Observation]:
    """Return the lines that can be read; none for a run without this file."""
    decoder: msgspec.json.Decoder[Observation] = msgspec.json.Decoder(Observation)
    found: list[Observation] = []
    with suppress(OSError), open_input(path) as file:
        for line in file:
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


def _blocks(path: Path) -> Iterator[bytes]:
    """Yield the file in blocks of whole lines; the last line may be torn or cut for its length."""
    try:
        with open_input(path) as stream:
            while block := stream.read(_BLOCK_BYTES) + stream.readline(LINE_BYTES_MAX + 1):
                yield block
                if not block.endswith(b"\n"):
                    return  # If a run is still writing, what follows would be half a line.
    except OSError as error:
        raise UnreadableHistory(str(path), error.strerror or str(error)) from error


def _lines(block: bytes, file: str, first: int) -> Iterator[tuple[int, bytes]]:
    for number, line in enumerate(BytesIO(block), start=first):
        if len(line) > LINE_BYTES_MAX:
            raise MalformedHistory(
                f"the line is longer than {LINE_BYTES_MAX:,} bytes", file=file, line=number
            )
        yield number, line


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


def decode_line[EventType](
    decode: Callable[[bytes], EventType], line: bytes, file: str, number: int
) -> EventType:
    """Return ``decode(line)``; raise ``MalformedHistory``, with the location, on an error."""
    try:
        return decode(line)
    except msgspec.ValidationError as error:
        field, problem = parse_validation_error(error)
        field_path = ".".join(map(str, field)) or None
        raise MalformedHistory(problem, file=file, line=number, field=field_path) from error
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise MalformedHistory(
            f"not JSON: {error}: {_quoted(line)}", file=file, line=number
        ) from error


class _Version(msgspec.Struct):
    """The schema version from a journal's first line, readable in every version of the format."""

    schema_version: int | None = None


def _require_schema(line: bytes, file: str) -> None:
    try:
        version = msgspec.json.decode(line, type=_Version).schema_version
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return  # decoding the line as an event gives the better error
    if version is not None and version > SCHEMA_VERSION:
        raise MalformedHistory(
            f"a newer version of Hearsay wrote this journal (schema {version}); "
            f"this version can read schemas up to {SCHEMA_VERSION}",
            file=file,
            line=1,
            field="schema_version",
        )


def describe_torn_line(number: int, line: bytes) -> str:
    """Describe an unfinished last line, for ``Journal.torn``."""
    return f"line {number} is incomplete and was left out: {_quoted(line)}"


def _quoted(line: bytes) -> str:
    text = line.rstrip(b"\n").decode("utf-8", "backslashreplace")
    return ascii(text if len(text) <= _QUOTED_CHARS_MAX else text[:_QUOTED_CHARS_MAX] + "...")


@cache
def _event_decoder() -> msgspec.json.Decoder[Event]:
    """Build the decoder on first use, because that is slow and other formats do not need it."""
    return msgspec.json.Decoder(Event)
