"""Read and write lines on pipes or a socket, without ever blocking the event loop."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from typing import Final

BUFFER_MAX: Final = 64 * 1024 * 1024
"""The most bytes that wait for a reader; a longer line is also handed on in pieces."""
_READ_MAX: Final = 64 * 1024


class LineStream:
    """Owns two descriptors.  It calls ``on_line`` for each whole line, and ``on_end`` once."""

    def __init__(
        self, source: int, sink: int, on_line: Callable[[bytes], None], on_end: Callable[[], None]
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._source = source
        self._sink = sink
        self._on_line = on_line
        self._on_end = on_end
        self._unfinished = bytearray()
        self._unsent = bytearray()
        self._is_open = True
        self._is_clogged = False
        os.set_blocking(source, False)
        os.set_blocking(sink, False)
        self._loop.add_reader(source, self._read)

    def send(self, line: bytes) -> bool:
        """Queue ``line``, which has no line end; return ``False`` if it is lost instead."""
        if not self._is_open or len(self._unsent) > BUFFER_MAX:
            return False
        if not self._unsent:  # The lines of one turn of the loop share a system call.
            self._loop.call_soon(self._write)
        self._unsent += line + b"\n"
        return True

    def close(self) -> None:
        """Close both descriptors, and drop what is unsent.  Repeating it is harmless."""
        if self._is_open:
            self._is_open = False
            self._loop.remove_reader(self._source)
            self._loop.remove_writer(self._sink)
            os.close(self._source)
            os.close(self._sink)
            self._on_end()

    def _read(self) -> None:
        try:
            data = os.read(self._source, _READ_MAX)
        except BlockingIOError:
            return
        except ConnectionError:
            data = b""
        self._unfinished += data
        if not data:
            self.close()
        elif len(self._unfinished) > BUFFER_MAX:
            self._on_line(bytes(self._unfinished))
            self._unfinished.clear()
        elif b"\n" in data:
            *lines, rest = bytes(self._unfinished).split(b"\n")
            self._unfinished[:] = rest
            for line in lines:
                if self._is_open:
                    self._on_line(line)

    def _write(self) -> None:
        if not self._is_open:
            return
        try:
            del self._unsent[: os.write(self._sink, self._unsent)]
        except BlockingIOError:
            pass
        except ConnectionError:  # The reader has ended, but its last lines may still be unread.
            self._unsent.clear()
        if self._unsent and not self._is_clogged:
            self._loop.add_writer(self._sink, self._write)
        elif self._is_clogged and not self._unsent:
            self._loop.remove_writer(self._sink)
        self._is_clogged = bool(self._unsent)
