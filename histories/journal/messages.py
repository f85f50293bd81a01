"""The record of the messages that nodes, services and clients send each other.

A run's ``messages.jsonl`` has one ``RecordedMessage`` on each line, in the order in which they
arrived or were lost.  Its first line has its version, and its last line the ``MessageCounts``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, Self

import msgspec
from msgspec import Struct

from hearsay.base.files import open_input
from hearsay.base.stored_data import formats
from hearsay.histories.errors import UnwritableHistory
from hearsay.histories.journal.lines import decode_line, stored_lines, version_in

MESSAGES_FILE: Final = "messages.jsonl"

# The sizes below are guesses.
BODY_BYTES_MAX: Final = 240
"""A longer body is cut short."""
FILE_BYTES_MAX: Final = 64 << 20
"""Once the file is this large, messages are only counted."""

_COUNTS_BYTES_MAX: Final = 256
"""The counts are looked for in this many bytes at the end of the file."""
_WRITE_BUFFER_BYTES: Final = 1 << 16
_ELLIPSIS: Final = "…"
_IDS: Final = re.compile(r'"(msg_id|in_reply_to)":\s*\d+')
_CLIENT: Final = re.compile(r"c\d+|clients")


class RecordedMessage(Struct, frozen=True, array_like=True):
    """One message; times are nanoseconds on the journal's clock.

    Attributes:
        arrived: ``None`` if it was lost, or still under way when the run ended.
        source: A node ("n0"), a service ("lin-kv") or a client ("c1"); so is ``target``.
        kind: The type of the message, such as "gossip".
        body: Its text, cut to ``BODY_BYTES_MAX`` bytes.
    """

    departed: int
    arrived: int | None
    source: str
    target: str
    kind: str
    body: str

    @property
    def is_truncated(self) -> bool:
        return self.body.endswith(_ELLIPSIS)

    def mentions(self, element: object) -> bool:
        """Return whether the body has ``element`` as a word, other than as the ID of a message."""
        word = re.escape(str(element))
        return (
            re.search(rf"(?<![\w.-]){word}(?![\w.{_ELLIPSIS}])", _IDS.sub("", self.body))
            is not None
        )


class MessageCounts(Struct, frozen=True, kw_only=True):
    """How many messages were sent, whether or not they arrived or are in the file.

    As in Maelstrom, a message is ``between_servers`` unless it is from or to a client.
    """

    between_servers: int
    in_all: int


def is_client(name: str) -> bool:
    return _CLIENT.fullmatch(name) is not None


class MessageWriter:
    """Creates the file and adds messages to it; ``close`` adds their counts.

    Raises:
        UnwritableHistory: The file cannot be created (constructor) or written (``close``).
    """

    def __init__(self, path: Path, bytes_max: int = FILE_BYTES_MAX) -> None:
        self._path = path
        self._bytes_left = bytes_max
        self._between_servers = self._total = 0
        self._failure: OSError | None = None
        try:
            self._file = path.open("wb", buffering=_WRITE_BUFFER_BYTES)
            self._file.write(formats.MESSAGES.version_line)
        except OSError as error:
            raise UnwritableHistory(str(path), error.strerror or str(error)) from error

    def write(
        self,
        *,
        sent_ns: int,
        arrived_ns: int | None,
        source: str,
        target: str,
        kind: str,
        body: bytes,
    ) -> None:
        """Record a message once it arrived or is lost; see ``RecordedMessage``.  Never raises."""
        self._total += 1
        if not is_client(source) and not is_client(target):
            self._between_servers += 1
        if self._bytes_left <= 0:
            return

        text = body[:BODY_BYTES_MAX].decode(errors="replace")
        if len(body) > BODY_BYTES_MAX:
            text += _ELLIPSIS
        message = RecordedMessage(sent_ns, arrived_ns, source, target, kind[:BODY_BYTES_MAX], text)
        try:
            self._bytes_left -= self._file.write(msgspec.json.encode(message) + b"\n")
        except OSError as error:
            self._bytes_left, self._failure = 0, error

    def close(self) -> None:
        """Write the counts and close the file; a second call does nothing."""
        if self._file.closed:
            return
        self._bytes_left = 0
        counts = MessageCounts(between_servers=self._between_servers, in_all=self._total)
        try:
            with self._file:
                if self._failure is not None:
                    raise self._failure
                self._file.write(msgspec.json.encode(counts) + b"\n")
        except OSError as error:
            raise UnwritableHistory(str(self._path), error.strerror or str(error)) from error

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def read_messages(path: Path) -> Iterator[RecordedMessage]:
    """Yield the messages in a file; a torn last line is left out.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: A finished line is not a message.
    """
    decoder: msgspec.json.Decoder[RecordedMessage] = msgspec.json.Decoder(RecordedMessage)
    for number, line in stored_lines(path, formats.MESSAGES):
        if line.endswith(b"\n") and not line.startswith(b"{"):  # Only the counts are an object.
            yield decode_line(decoder.decode, line, str(path), number)


def read_counts(path: Path) -> MessageCounts | None:
    """Return the counts; ``None`` if there is no such file, or its writer was never closed.

    Raises:
        MalformedHistory: The file's version is unknown.
    """
    try:
        with open_input(path) as file:
            first_line = file.readline(_COUNTS_BYTES_MAX)
            file.seek(max(0, path.stat().st_size - _COUNTS_BYTES_MAX))
            tail = file.read()
    except OSError:
        return None

    version = version_in(first_line, formats.MESSAGES, str(path))
    with suppress(IndexError, ValueError, RecursionError):
        last_line = formats.MESSAGES.upgrade(tail.splitlines()[-1], version)
        return msgspec.json.decode(last_line, type=MessageCounts)
    return None
