"""Parse the requests of clients in a transcript."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.units import MS, Nanos
from hearsay.system_under_test.gossip_raft.core.types import (
    AddToSet,
    Append,
    Cas,
    Command,
    Delete,
    Dequeue,
    Enqueue,
    Get,
    Increment,
    Put,
    Raw,
    Scalar,
    Txn,
)
from tests.directed.transcript import TranscriptError


def split_deadline(args: list[str]) -> tuple[list[str], Nanos | None]:
    """Split a trailing ``within MS`` off ``args``; return the rest and the nanoseconds, if any."""
    match args:
        case [*rest, "within", milliseconds]:
            return rest, Nanos(int(milliseconds) * MS)
        case _:
            return args, None


def commands(args: Sequence[str]) -> tuple[Command, ...]:
    """Parse the commands of one request, which are separated by ``+``."""
    return tuple(_command(part.split()) for part in " ".join(args).split(" + "))


def _command(args: Sequence[str]) -> Command:  # noqa: C901  It is a flat match.
    match args:
        case ["put", assignment]:
            key, written = assignment.split("=")
            return Put(key, _scalar(written))
        case ["append", key, element]:
            return Append(key, _scalar(element))
        case ["cas", key, expected, replacement]:
            return Cas(key, _scalar(expected), _scalar(replacement))
        case ["delete", key]:
            return Delete(key)
        case ["raw", json]:
            return Raw(json)
        case ["enqueue", key, element]:
            return Enqueue(key, _scalar(element))
        case ["dequeue", key]:
            return Dequeue(key)
        case ["add", key, element]:
            return AddToSet(key, _scalar(element))
        case ["increment", key, "by", number]:
            return Increment(key, int(number))
        case ["txn", *micro]:
            return Txn(tuple(map(_micro, micro)))
        case _:
            raise TranscriptError(f"unknown write: {' '.join(args)}")


def _micro(word: str) -> Get | Put | Append:
    """Parse one operation of a transaction: ``r:KEY``, ``w:KEY:VALUE`` or ``append:KEY:VALUE``."""
    match word.split(":"):
        case ["r", key]:
            return Get(key)
        case ["w", key, value]:
            return Put(key, _scalar(value))
        case ["append", key, element]:
            return Append(key, _scalar(element))
        case _:
            raise TranscriptError(f"unknown micro-operation: {word}")


def _scalar(word: str) -> Scalar:
    if word == "nil":
        return None
    return int(word) if word.isdigit() else word
