"""Carry messages in batches between a process and its forked child."""

from __future__ import annotations

import asyncio
import io
import pickle
from collections.abc import Callable, Iterator
from typing import Any, Final, cast

from msgspec import Struct

from hearsay.base.mistakes import UserCodeFailed
from hearsay.histories.call import Call

_LENGTH_BYTES: Final = 8


class Channel(asyncio.Protocol):
    """One end of a socket; each message is a call of a method of the other end's ``receiver``.

    Attributes:
        has_heard: Set whenever something arrives.
    """

    def __init__(self, receiver: object) -> None:
        self.has_heard = False
        self._receiver = receiver
        self._transport: asyncio.WriteTransport | None = None
        self._outgoing: list[tuple[str, tuple[object, ...]]] = []
        self._incoming = bytearray()
        self._loop = asyncio.get_running_loop()

    def tell(self, method: Callable[..., None], *arguments: object) -> None:
        """Have the other end call ``method``.  All messages of one round of the loop go at once."""
        if not self._outgoing:
            self._loop.call_soon(self._flush)
        self._outgoing.append((method.__name__, arguments))

    def close(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.WriteTransport", transport)

    def data_received(self, data: bytes) -> None:
        self.has_heard = True
        self._incoming += data
        while len(self._incoming) >= (
            end := _LENGTH_BYTES + int.from_bytes(self._incoming[:_LENGTH_BYTES])
        ):
            # An error in a callback is told to the loop's handler as it is.
            self._loop.call_soon(self._receive, self._incoming[_LENGTH_BYTES:end])
            del self._incoming[:end]

    def _receive(self, batch: bytearray) -> None:
        for name, arguments in pickle.loads(batch):  # noqa: S301  It comes from a copy of us.
            getattr(self._receiver, name)(*arguments)

    def _flush(self) -> None:
        batch, self._outgoing = self._outgoing, []
        if self._transport is not None and not self._transport.is_closing():
            _Pickler(file := io.BytesIO()).dump(batch)
            self._transport.write(file.tell().to_bytes(_LENGTH_BYTES) + file.getvalue())


class _Pickler(pickle.Pickler):
    def reducer_override(self, value: Any) -> Any:
        """Name a user's class of calls by its address, for it may be local to a function."""
        if isinstance(value, type) and issubclass(value, Call) and not issubclass(value, Struct):
            return _class_at, (id(value), value.__qualname__)
        return NotImplemented


def _class_at(address: int, name: str) -> type:
    for kind in _subclasses(Call):
        if id(kind) == address and kind.__qualname__ == name:
            return kind
    raise UserCodeFailed(
        f"--client-processes: the class {name} was made after the run began, so the clients'"
        " processes lack it; define it at the top of your file"
    )


def _subclasses(kind: type[Call]) -> Iterator[type[Call]]:
    for child in kind.__subclasses__():
        yield child
        yield from _subclasses(child)
