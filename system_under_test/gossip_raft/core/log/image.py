"""Serialize a state machine as an *image*: canonical JSON, so equal states give equal bytes.

::

    {"answers": {CLIENT: [sequence, term, index, [RESULT, ...]]},
     "raw": [COMPACTED INDEX, COMPACTED COMMANDS,
             [[term, index, CLIENT, sequence, [JSON TEXT, ...]]]],
     "values": {KEY: SCALAR or [SCALAR, ...]}}

A ``RESULT`` is a list of values for ``Executed``, and a text, the reason, for ``Refused``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, assert_never

from hearsay.system_under_test.gossip_raft.core.types import (
    ClientId,
    Compacted,
    Entry,
    Executed,
    LogIndex,
    Position,
    Raw,
    Refused,
    Result,
    Session,
    Term,
    Value,
)


class MalformedImage(ValueError):
    """The bytes cannot be decoded as an image (a serialized state machine)."""


@dataclass(frozen=True, slots=True)
class SessionAnswer:
    """The answer to the newest request of a client, and that request's position in the log."""

    sequence: int
    position: Position
    results: tuple[Result, ...]


@dataclass(frozen=True, slots=True)
class Image:
    """The state of a state machine, as a snapshot stores it.

    ``answers`` holds the answer to each client's latest request. ``raw`` holds the entries that
    clients can still read, reduced to their ``Raw`` commands (uninterpreted JSON). ``compacted``
    counts the older ``Raw`` commands that were dropped.
    """

    values: Mapping[str, Value]
    answers: Mapping[ClientId, SessionAnswer]
    raw: Iterable[Entry]
    compacted: Compacted


def encode_image(image: Image) -> bytes:
    compacted = image.compacted
    document = {
        "answers": {client: _encode_answer(answer) for client, answer in image.answers.items()},
        "raw": [compacted.index, compacted.commands, [_encode_raw(entry) for entry in image.raw]],
        "values": image.values,
    }
    return json.dumps(document, separators=(",", ":"), sort_keys=True).encode()


def decode_image(data: bytes) -> Image:
    """Return the state that ``data`` encodes.

    Raises:
        MalformedImage: ``data`` was not written by ``encode_image``.
    """
    try:
        document = json.loads(data)
        index, commands, raw = document["raw"]
        return Image(
            {key: _decode_value(value) for key, value in document["values"].items()},
            {
                ClientId(client): _decode_answer(answer)
                for client, answer in document["answers"].items()
            },
            tuple(map(_decode_raw, raw)),
            Compacted(LogIndex(index), commands),
        )
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise MalformedImage(f"cannot decode the snapshot: {error}") from error


def _encode_answer(answer: SessionAnswer) -> list[Any]:
    position = answer.position
    results = [_encode_result(result) for result in answer.results]
    return [answer.sequence, position.term, position.index, results]


def _encode_result(result: Result) -> tuple[Value, ...] | str:
    match result:
        case Executed(values=values):
            return values
        case Refused(reason=reason):
            return reason
        case _:
            assert_never(result)


def _encode_raw(entry: Entry) -> list[Any]:
    session = entry.session
    texts = [command.json for command in entry.commands if isinstance(command, Raw)]
    client, sequence = (None, 0) if session is None else (session.client, session.sequence)
    return [entry.term, entry.index, client, sequence, texts]


def _decode_value(value: Any) -> Value:
    if isinstance(value, list):
        return tuple(map(_decode_scalar, value))
    return _decode_scalar(value)


def _decode_scalar(scalar: Any) -> int | str | None:
    if scalar is None or (isinstance(scalar, int | str) and not isinstance(scalar, bool)):
        return scalar
    raise ValueError(f"{scalar!r} is not an integer, a string or null")


def _decode_answer(answer: Any) -> SessionAnswer:
    sequence, term, index, results = answer
    return SessionAnswer(
        sequence, Position(Term(term), LogIndex(index)), tuple(map(_decode_result, results))
    )


def _decode_result(result: Any) -> Result:
    if isinstance(result, str):
        return Refused(result)
    return Executed(tuple(map(_decode_value, result)))


def _decode_raw(raw: Any) -> Entry:
    term, index, client, sequence, texts = raw
    session = None if client is None else Session(ClientId(client), sequence)
    return Entry(Term(term), LogIndex(index), session, tuple(map(Raw, texts)))
