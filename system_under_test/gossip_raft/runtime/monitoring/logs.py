"""Write ``server.log``, one JSON object a line, through the standard library's logging."""

from __future__ import annotations

import logging
from pathlib import Path

import msgspec

from hearsay.system_under_test.gossip_raft.runtime.clock import monotonic_now
from hearsay.system_under_test.gossip_raft.runtime.errors import StorageError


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
