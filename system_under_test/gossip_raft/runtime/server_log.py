"""Write ``server.log``, one JSON object a line, through the standard library's logging."""

from __future__ import annotations

import logging
import sys
from pathlib import Path

import msgspec

from hearsay.histories.cluster.trace import NodeEvent, RoleChanged, Stopped
from hearsay.system_under_test.gossip_raft.ports import Recorder
from hearsay.system_under_test.gossip_raft.runtime.clock import true_monotonic_now
from hearsay.system_under_test.gossip_raft.runtime.errors import StorageError


class JsonFormatter(logging.Formatter):
    """Formats a log record as ``{"level": ..., "logger": ..., "message": ..., ...}``.

    Each line also has ``time`` (wall-clock time) and ``at`` (monotonic nanoseconds, as in traces).
    Callers add more fields like this: ``log.info("started", extra={"fields": {"port": 7001}})``.
    """

    def format(self, record: logging.LogRecord) -> str:
        line: dict[str, object] = {
            "time": record.created,
            "at": true_monotonic_now(),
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
    handler.setFormatter(JsonFormatter())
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
    handler.setFormatter(JsonFormatter())
    logging.basicConfig(level=logging.INFO, handlers=[handler], force=True)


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
