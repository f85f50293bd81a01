"""The lines of JSON that a client program reads and writes: those of a journal, with an ID."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct

from hearsay.histories.calls.call import Call, Failed, Indeterminate, Ok, Outcome, Txn
from hearsay.histories.calls.json_values import from_json, to_json
from hearsay.workloads.shapes import ANY, Answers

READY_LINE: Final = '{"type":"ready"}'


class _Line(Struct, tag_field="type", forbid_unknown_fields=True):
    """Unlike a journal's, it has no defaults: a misspelled "values" must not mean "empty"."""

    id: int


class _Ok(_Line, tag="ok"):
    values: list[Any] | None  # Go writes null for an empty slice.
    version: int | None = None


class _Failed(_Line, tag="fail"):
    reason: str


class _Indeterminate(_Line, tag="info"):
    reason: str


_DECODER: Final = msgspec.json.Decoder(_Ok | _Failed | _Indeterminate)


def is_ready(line: bytes) -> bool:
    """Return whether ``line`` is ``READY_LINE``, apart from white space."""
    return b"".join(line.split()) == READY_LINE.encode()


def encode_call(call_id: int, call: Call, client: int | None = None) -> bytes:
    """Return the line for ``call``, with its newline.  A shared program also gets ``client``."""
    head = b'{"id":%d,' % call_id + (b"" if client is None else b'"client":%d,' % client)
    fields = msgspec.json.encode(to_json(call))[1:]  # ``head`` has the opening brace.
    return b"%b%b\n" % (head, fields)


def decode_answer(line: bytes) -> tuple[int, Outcome]:
    """Return the call's ID and the outcome in ``line``; raise ``ValueError`` if it has none."""
    try:
        answer = _DECODER.decode(line)
        if isinstance(answer, _Ok):
            return answer.id, Ok(*map(from_json, answer.values or ()), version=answer.version)
    except (msgspec.DecodeError, TypeError, OverflowError, RecursionError) as error:
        raise ValueError(str(error)) from error
    kind = Failed if isinstance(answer, _Failed) else Indeterminate
    return answer.id, kind(answer.reason)


def describe_ok(call_id: int, call: Call, shapes: Answers) -> str:
    """Return the line that answers ``call``, with a placeholder in capitals for each value."""
    shape = shapes.get(type(call), ANY)
    parts = [shape]
    if isinstance(call, Txn) and isinstance(shape, Mapping):
        parts = [shape.get(type(step)) for step in call.micro]
    values = [msgspec.Raw(part.form.upper()) for part in parts if part is not None]
    return msgspec.json.encode({"id": call_id, "type": "ok", "values": values}).decode()
