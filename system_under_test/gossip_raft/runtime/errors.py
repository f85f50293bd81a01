"""The errors that live nodes, clients and gateways raise."""

from __future__ import annotations

from pathlib import Path

from hearsay.system_under_test.programs.processes.errors import LiveError


class ConfigurationError(LiveError, ValueError):
    """A configuration file is invalid; the message names the file, the field and the problem."""

    def __init__(self, file: Path, field: str, problem: str) -> None:
        super().__init__(f"{file}: {field}: {problem}" if field else f"{file}: {problem}")


class CodecError(LiveError, ValueError):
    """A received message cannot be decoded, or an outgoing message cannot be encoded."""


class StorageError(LiveError):
    """The disk or the data directory cannot be used for a log."""


class NoSpace(StorageError):
    """A write failed because the disk is full; none of its data was synced."""


class DataDirectoryInUse(StorageError):
    """Another process has locked the data directory: two writers would destroy the log."""


class CorruptLog(StorageError):
    """Durable records are damaged, so the node must not start from this log."""

    def __init__(self, file: Path, offset: int, problem: str) -> None:
        super().__init__(f"{file}: offset {offset}: {problem}")


class UnknownLogVersion(StorageError):
    """Another Hearsay wrote the log.  That is no damage, so ``--rebuild`` must not replace it."""


class PortInUse(LiveError):
    """The address to listen on is taken, or does not belong to this machine."""


class NotConnected(LiveError):
    """There was no connection, so the message certainly never left."""


class NoAnswer(LiveError):
    """No answer came, so the message may or may not have been executed."""


class BadRequest(LiveError, ValueError):
    """The HTTP client sent a request that is wrong."""


class TooManyObjects(BadRequest):
    """The HTTP client sent more objects than may be written at once."""
