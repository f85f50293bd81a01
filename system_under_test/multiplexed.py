"""Split a gRPC stream into messages, and a message into the calls that it carries."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple, Protocol

PREFIX: Final = struct.Struct("!BI")


class InnerCall(NamedTuple):
    """One request or reply within a gRPC message that can carry several.

    ``number`` identifies the call in its stream; ``method`` is "" in a reply. The proxy never looks
    into ``content``: only the system's own parser (a ``Multiplexed``) does.
    """

    number: int
    method: str
    content: Any


class Multiplexed(Protocol):
    """The interface to a system's format for packing many calls into the messages of one stream.

    Set ``System.messages`` to an object with these methods, and proxies disturb each call in a gRPC
    stream by itself.  Each request has a number, which its reply repeats.  Numbers from 2**62
    (``COPY``) upward are reserved for the duplicate requests that the relay injects.
    """

    def carries(self, method: str) -> bool:
        """Return whether the gRPC ``method`` packs several calls into each of its messages."""

    def requests(self, message: bytes) -> Sequence[InnerCall]:
        """Return the requests in a message.

        Raises:
            ValueError: ``message`` does not decode as requests.
        """

    def replies(self, message: bytes) -> Sequence[InnerCall]:
        """Return the replies in a message.

        Raises:
            ValueError: ``message`` does not decode as replies.
        """

    def join_requests(self, calls: Sequence[InnerCall]) -> bytes:
        """Return the message that holds these requests."""

    def join_replies(self, calls: Sequence[InnerCall]) -> bytes:
        """Return the message that holds these replies."""

    def renumber(self, request: InnerCall, number: int) -> InnerCall:
        """Return a copy of ``request`` that has this number."""

    def failure(self, number: int, status: int, details: str) -> InnerCall:
        """Return a reply that ends the call ``number`` with this gRPC status."""


COPY: Final = 1 << 62
"""A request that the proxy duplicates is sent again with a call number above this value."""


class MessageSplitter:
    """A buffer that splits the data of a stream into messages."""

    def __init__(self) -> None:
        self._inbox = bytearray()

    def receive(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        """Add ``data``, and yield (flag, message) for each gRPC message that is now complete.

        The flag is 1 if the message is compressed, else 0.
        """
        inbox = self._inbox
        inbox += data
        while len(inbox) >= PREFIX.size:
            flag, length = PREFIX.unpack_from(inbox)
            end = PREFIX.size + length
            if len(inbox) < end:
                return
            message = bytes(inbox[PREFIX.size : end])
            del inbox[:end]
            yield flag, message


def frame_message(message: bytes, flag: int = 0) -> bytes:
    return PREFIX.pack(flag, len(message)) + message
