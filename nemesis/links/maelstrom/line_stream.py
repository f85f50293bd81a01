"""Read and write lines on pipes or a socket, without ever blocking the event loop."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from typing import Final

# Both sizes are guesses.
BUFFER_MAX_BYTES: Final = 64 * 1024 * 1024
"""The most bytes that wait for a reader; a longer line is also handed on in pieces."""
_READ_MAX_BYTES: Final = 64 * 1024
"""The most bytes of one read."""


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
        self._read_buffer = bytearray()
        self._write_buffer = bytearray()
        self._is_open = True
        self._is_write_blocked = False
        os.set_blocking(source, False)
        os.set_blocking(sink, False)
        self._loop.add_reader(source, self._read)

    def send(self, line: bytes) -> bool:
        """Queue ``line``, which has no line end; return ``False`` if it is lost instead."""
        if not self._is_open or len(self._write_buffer) > BUFFER_MAX_BYTES:
            return False
        if not self._write_buffer:  # The lines of one turn of the loop share a system call.
            self._loop.call_soon(self._write)
        self._write_buffer += line + b"\n"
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
            data = os.read(self._source, _READ_MAX_BYTES)
        except BlockingIOError:
            return
        except ConnectionError:
            data = b""
        self._read_buffer += data
        if not data:
            self.close()
        elif len(self._read_buffer) > BUFFER_MAX_BYTES:
            self._on_line(bytes(self._read_buffer))
            self._read_buffer.clear()
        elif b"\n" in data:
            *lines, rest = bytes(self._read_buffer).split(b"\n")
            self._read_buffer[:] = rest
            for line in lines:
                if self._is_open:
                    self._on_line(line)

    def _write(self) -> None:
        if not self._is_open:
            return
        try:
            del self._write_buffer[: os.write(self._sink, self._write_buffer)]
        except BlockingIOError:
            pass
        except ConnectionError:  # The reader has ended, but its last lines may still be unread.
            self._write_buffer.clear()
        if self._write_buffer and not self._is_write_blocked:
            self._loop.add_writer(self._sink, self._write)
        elif self._is_write_blocked and not self._write_buffer:
            self._loop.remove_writer(self._sink)
        self._is_write_blocked = bool(self._write_buffer)
