"""Write a node's events to ``trace.jsonl``, for the checkers."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from hearsay.histories.cluster.trace import NodeEvent
from hearsay.system_under_test.gossip_raft.runtime.errors import StorageError

_ENCODER: Final = msgspec.json.Encoder()


class TraceRecorder:
    """Implements ``ports.Recorder`` by appending to one file, across restarts of the node.

    Each ``record`` is one write of whole lines. The operating system has them when ``record``
    returns, so they survive the death of the process, though not of the machine.
    """

    def __init__(
        self,
        path: Path,
        now_ns: Callable[[], int],
        on_error: Callable[[StorageError], None],
        try_to_free_space: Callable[[], bool] = lambda: False,
    ) -> None:
        """Open the trace.

        ``try_to_free_space`` is called when the disk is full, and returns whether it freed space.

        Raises:
            StorageError: The file cannot be opened.
        """
        self._try_to_free_space = try_to_free_space
        self._path = path
        self._on_error = on_error
        self._now_ns = now_ns
        try:
            self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
            _truncate_partial_line(self._fd)
        except OSError as error:
            raise StorageError(f"{path}: {error.strerror}") from error

    def record(self, events: tuple[NodeEvent, ...]) -> None:
        """Append ``events`` to the trace, all with the same time stamp.

        Raises:
            StorageError: The disk is full or fails; ``on_error`` has been called. The node must
                then not carry out the effects that the events describe.
        """
        at = self._now_ns()
        lines = _ENCODER.encode_lines([replace(event, at=at) for event in events])
        try:
            self._write(lines)
        except StorageError as error:
            self._on_error(error)
            raise

    def _write(self, lines: bytes) -> None:
        while lines:
            try:
                written = os.write(self._fd, lines)
            except OSError as error:
                is_full = error.errno in (errno.ENOSPC, errno.EDQUOT)
                if is_full and self._try_to_free_space():
                    continue
                raise StorageError(f"{self._path}: {error.strerror}") from error

            # A short write also means that the disk is full.
            if written < len(lines) and not self._try_to_free_space():
                raise StorageError(
                    f"{self._path}: the disk had room for only {written} of {len(lines)} bytes"
                )
            lines = lines[written:]

    def close(self) -> None:
        os.close(self._fd)


def _truncate_partial_line(fd: int) -> None:
    """Cut off everything after the last newline.

    A node that is killed during a write can leave half a line, to which the next line would be
    appended. The cut is safe, because a node acts on an event only after it is fully written.
    """
    end = os.fstat(fd).st_size
    block_bytes = 65536
    position = end
    while position > 0:
        start = max(0, position - block_bytes)
        newline = os.pread(fd, position - start, start).rfind(b"\n")
        if newline >= 0:
            position = start + newline + 1
            break
        position = start
    if position != end:
        os.ftruncate(fd, position)
