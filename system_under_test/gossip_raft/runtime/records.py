"""Write what a node records: ``trace.jsonl`` for the checkers, and ``server.log`` for people."""

from __future__ import annotations

import errno
import logging
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from hearsay.histories.cluster.trace import NodeEvent, RoleChanged, Stopped
from hearsay.system_under_test.gossip_raft.ports import Recorder
from hearsay.system_under_test.gossip_raft.runtime.clock import monotonic_now
from hearsay.system_under_test.gossip_raft.runtime.errors import StorageError

_ENCODER: Final = msgspec.json.Encoder()


class TraceRecorder:
    """Implements ``ports.Recorder`` by appending to one file, across restarts of the node.

    Each ``record`` is one write of whole lines. The operating system has them when ``record``
    returns, so they survive the death of the process, though not of the machine.
    """

    def __init__(
        self,
        file: Path,
        now: Callable[[], int],
        on_error: Callable[[StorageError], None],
        make_room: Callable[[], bool] = lambda: False,
    ) -> None:
        """Open the trace.

        ``make_room`` is called when the disk is full, and returns whether it freed any space.

        Raises:
            StorageError: The file cannot be opened.
        """
        self._make_room = make_room
        self._name = file
        self._on_error = on_error
        self._now = now
        try:
            self._file = os.open(file, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o644)
            _cut_unfinished_line(self._file)
        except OSError as error:
            raise StorageError(f"{file}: {error.strerror}") from error

    def record(self, events: tuple[NodeEvent, ...]) -> None:
        """Append ``events`` to the trace, all with the same time stamp.

        Raises:
            StorageError: The disk is full or fails; ``on_error`` has been called. The node must
                then not carry out the effects that the events describe.
        """
        at = self._now()
        lines = _ENCODER.encode_lines([replace(event, at=at) for event in events])
        try:
            self._write(lines)
        except StorageError as error:
            self._on_error(error)
            raise

    def _write(self, lines: bytes) -> None:
        try:
            written = os.write(self._file, lines)
        except OSError as error:
            if error.errno != errno.ENOSPC or not self._make_room():
                raise StorageError(f"{self._name}: {error.strerror}") from error
            written = 0
        if written == len(lines):
            return
        if written and not self._make_room():
            raise StorageError(
                f"{self._name}: the disk had room for only {written} of {len(lines)} bytes"
            )
        self._write(lines[written:])

    def close(self) -> None:
        os.close(self._file)


def _cut_unfinished_line(file: int) -> None:
    """Cut off everything after the last newline.

    A node that is killed during a write can leave half a line, to which the next line would be
    appended. The cut is safe, because a node acts on an event only after it is fully written.
    """
    end = os.fstat(file).st_size
    block = 65536
    position = end
    while position > 0:
        start = max(0, position - block)
        newline = os.pread(file, position - start, start).rfind(b"\n")
        if newline >= 0:
            position = start + newline + 1
            break
        position = start
    if position != end:
        os.ftruncate(file, position)


# --------------------------------------------------------------------------------------
# Write ``server.log``, one JSON object a line, through the standard library's logging.


class JsonLines(logging.Formatter):
    """Formats a log record as ``{"level": ..., "logger": ..., "message": ..., ...}``.

    Each line also has ``time`` (wall-clock time) and ``at`` (monotonic nanoseconds, as in traces).
    Callers add more fields like this: ``log.info("started", extra={"fields": {"port": 7001}})``.
    """

    def format(self, record: logging.LogRecord) -> str:
        line: dict[str, object] = {
            "time": record.created,
            "at": monotonic_now(),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
        }
        line.update(getattr(record, "fields", {}))
        if record.exc_info:
            error = record.exc_info[1]
            line["exception"] = type(error).__name__
            if record.levelno == logging.ERROR:  # Libraries only say that something was raised.
                line["message"] = f"{record.getMessage().strip()}: {error!r}"
            line["traceback"] = self.formatException(record.exc_info)
        return msgspec.json.encode(line).decode()


def log_problems_to_stderr() -> None:
    """Write warnings and errors to stderr as JSON lines; our parent process collects them."""
    handler = logging.StreamHandler()
    handler.setFormatter(JsonLines())
    logging.basicConfig(level=logging.WARNING, handlers=[handler], force=True)


def log_to(file: Path) -> None:
    """Append all logging of this process to ``file``.

    Raises:
        StorageError: The file cannot be opened.
    """
    try:
        handler = logging.FileHandler(file, encoding="utf-8")
    except OSError as error:
        raise StorageError(f"{file}: {error.strerror}") from error
    handler.setFormatter(JsonLines())
    logging.basicConfig(level=logging.INFO, handlers=[handler], force=True)


# --------------------------------------------------------------------------------------
# Copy the trace events that matter to operators (role changes, stops) into ``server.log``.

log = logging.getLogger(__name__)
role_log = log.getChild("role")


class LoggedRecorder:
    """Implements ``ports.Recorder``, and also logs when the node changes its role or stops."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder

    def record(self, events: tuple[NodeEvent, ...]) -> None:
        self._recorder.record(events)
        for event in events:
            match event:
                case RoleChanged(role=role, term=term):
                    role_log.info("role changed", extra={"fields": {"role": role, "term": term}})
                case Stopped(reason=reason):
                    log.info("node ended", extra={"fields": {"reason": reason}})
                case _:
                    pass


def print_role_changes(node: str) -> None:
    """Also print each role change of ``node`` on stdout, as in "n0 is leader in term 2"."""
    handler = logging.StreamHandler(sys.stdout)
    line = "{node} is {fields[role]} in term {fields[term]}"
    handler.setFormatter(logging.Formatter(line, style="{", defaults={"node": node}))
    role_log.addHandler(handler)
