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
    normalize_role,
)

ENTRIES_MAX: Final = 100_000
"""Of a longer log only the newest entries are kept, so that a poll fits a line of its file."""

_DIGEST_CHARACTERS_MAX: Final = 40
_INT64_LIMIT: Final = 2**63


class InvalidPollAnswer(Exception):
    """An answer breaks the contract of its method; the message completes "status() returned"."""


def parse_status(answer: object) -> Status:
    """Return the status that ``answer`` gives; raise ``InvalidPollAnswer`` if it is none."""
    if not isinstance(answer, Status):
        raise InvalidPollAnswer(f"{answer!r:.80}, not a hearsay.Status(term=..., role=...)")
    term = _parse_optional_int("term", answer.term)
    commit_index = _parse_optional_int("commit_index", answer.commit_index)
    applied_index = _parse_optional_int("applied_index", answer.applied_index)
    return Status(
        term=term,
        role=None if answer.role is None else _parse_role(answer.role),
        commit_index=commit_index,
        applied_index=applied_index,
        digest=None if answer.digest is None else _parse_digest(answer.digest),
        atomic=bool(answer.atomic),
    )


def parse_log(answer: object) -> list[LogEntry]:
    """Return the log that ``answer`` gives; raise ``InvalidPollAnswer`` if it is none."""
    if isinstance(answer, str | bytes | Mapping) or not isinstance(answer, Iterable):
        raise InvalidPollAnswer(f"{answer!r:.80}, not a list of entries (index, term, digest)")
    return [_parse_entry(entry) for entry in list(answer)[-ENTRIES_MAX:]]


def _parse_entry(raw: object) -> LogEntry:
    match raw:
        case LogEntry(index, term, digest) | (index, term, digest):
            return LogEntry(
                _parse_int("index", index), _parse_int("term", term), _parse_digest(digest)
            )
        case _:
            raise InvalidPollAnswer(f"the entry {raw!r:.80}, not (index, term, digest)")


def _parse_optional_int(name: str, value: object) -> int | None:
    return None if value is None else _parse_int(name, value)


def _parse_int(name: str, value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, Integral):
        raise InvalidPollAnswer(f"the {name} {value!r:.80}, not an int")
    number = int(value)
    if not 0 <= number < _INT64_LIMIT:
        raise InvalidPollAnswer(
            f"the {name} {number}, which is {'too large' if number > 0 else 'negative'}"
        )
    return number


def _parse_role(role: object) -> str:
    name = role.name if isinstance(role, Enum) else role
    if not isinstance(name, str):
        raise InvalidPollAnswer(f'the role {role!r:.80}, not a word such as "leader" or "follower"')
    return normalize_role(name)


def _parse_digest(digest: object) -> int | str:
    """Return a short digest as it is, and of a long one its beginning and a hash."""
    if isinstance(digest, Integral):
        number = int(digest)
        if -_INT64_LIMIT <= number < 2 * _INT64_LIMIT:
            return number
        text = f"{number:x}"
    elif isinstance(digest, bytes | bytearray):
        text = digest.hex()
    elif isinstance(digest, str):
        text = digest.encode(errors="backslashreplace").decode()
    else:
        raise InvalidPollAnswer(f"the digest {digest!r:.80}, not an int, a str or bytes")
    if len(text) <= _DIGEST_CHARACTERS_MAX:
        return text
    rest = f"…{blake2b(text.encode(), digest_size=8).hexdigest()}"
    return text[: _DIGEST_CHARACTERS_MAX - len(rest)] + rest
