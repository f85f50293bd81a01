"""Check what ``Replicated.status`` and ``log`` return, and bring it into the stored form."""

from __future__ import annotations

from collections.abc import (
    Iterable,
    Mapping,
)
from enum import Enum
from hashlib import blake2b
from numbers import Integral
from typing import Final

from hearsay.histories.cluster.poll import (
    LogEntry,
    Status,
    role_of,
)

ENTRIES_MAX: Final = 100_000
"""Of a longer log only the newest entries are kept, so that a poll fits a line of its file."""

_DIGEST_CHARACTERS_MAX: Final = 40
_NUMBER_END: Final = 2**63


class WrongAnswer(Exception):
    """An answer breaks the contract of its method; the message completes "status() returned"."""


def status_of(answer: object) -> Status:
    """Return the status that ``answer`` gives; raise ``WrongAnswer`` if it is none."""
    if not isinstance(answer, Status):
        raise WrongAnswer(f"{answer!r:.80}, not a hearsay.Status(term=..., role=...)")
    term, commit_index, applied_index = (
        None if (value := getattr(answer, name)) is None else _number(name, value)
        for name in ("term", "commit_index", "applied_index")
    )
    return Status(
        term=term,
        role=None if answer.role is None else _role(answer.role),
        commit_index=commit_index,
        applied_index=applied_index,
        digest=None if answer.digest is None else _digest(answer.digest),
    )


def log_of(answer: object) -> list[LogEntry]:
    """Return the log that ``answer`` gives; raise ``WrongAnswer`` if it is none."""
    if isinstance(answer, str | bytes | Mapping) or not isinstance(answer, Iterable):
        raise WrongAnswer(f"{answer!r:.80}, not a list of entries (index, term, digest)")
    log: list[LogEntry] = []
    for entry in map(_entry, list(answer)[-ENTRIES_MAX:]):
        if log and entry.index <= log[-1].index:
            raise WrongAnswer(
                f"index {entry.index} after index {log[-1].index}; it must return the entries"
                " oldest first"
            )
        log.append(entry)
    return log


def _entry(given: object) -> LogEntry:
    match given:
        case LogEntry(index, term, digest) | (index, term, digest):
            return LogEntry(_number("index", index), _number("term", term), _digest(digest))
        case _:
            raise WrongAnswer(f"the entry {given!r:.80}, not (index, term, digest)")


def _number(name: str, value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, Integral):
        raise WrongAnswer(f"the {name} {value!r:.80}, not an int")
    if not 0 <= (number := int(value)) < _NUMBER_END:
        raise WrongAnswer(
            f"the {name} {number}, which is {'too large' if number > 0 else 'negative'}"
        )
    return number


def _role(role: object) -> str:
    word = role.name if isinstance(role, Enum) else role
    if not isinstance(word, str):
        raise WrongAnswer(f'the role {role!r:.80}, not a word such as "leader" or "follower"')
    return role_of(word)


def _digest(digest: object) -> int | str:
    """Return a short digest as it is, and of a long one its beginning and a hash."""
    if isinstance(digest, Integral):
        number = int(digest)
        if -_NUMBER_END <= number < 2 * _NUMBER_END:
            return number
        text = f"{number:x}"
    elif isinstance(digest, bytes | bytearray):
        text = digest.hex()
    elif isinstance(digest, str):
        text = digest.encode(errors="backslashreplace").decode()
    else:
        raise WrongAnswer(f"the digest {digest!r:.80}, not an int, a str or bytes")
    if len(text) <= _DIGEST_CHARACTERS_MAX:
        return text
    rest = f"…{blake2b(text.encode(), digest_size=8).hexdigest()}"
    return text[: _DIGEST_CHARACTERS_MAX - len(rest)] + rest
