"""Find and read the partial traces that the nodes of any system have written.

In a *partial* trace, a node writes as few kinds of events and fields as it likes. A line is *torn*
if a kill cut it short. The restarted node then appends to that same line, as in ``{"type":
"appen{"type": "booted"}``, so an event may have to be recovered from its end.
"""

from __future__ import annotations

import re
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import msgspec

from hearsay.base.files import open_input
from hearsay.base.spelling import suggest_choices
from hearsay.base.stored_data import formats
from hearsay.histories.cluster.partial_trace import (
    EVENT_TYPES,
    PartialEvent,
    PartialTrace,
    required_fields,
)
from hearsay.histories.cluster.poll import normalize_role
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.journal.lines import decode_line, stored_lines

RESTART_MARKER: Final = b'\n{"type":"booted"}\n'
"""What Hearsay adds to a trace before it restarts the node; it also ends a torn line."""

_FIELDS: Final = {kind: {"type", *event.__struct_fields__} for kind, event in EVENT_TYPES.items()}
_EVENT_TYPE: Final = re.compile(rf'"type"\s*:\s*"({"|".join(EVENT_TYPES)})"'.encode())
_PADDING: Final = b"\0 \t\r\n"
_STRING: Final = re.compile(rb'"(?:[^"\\]|\\.)*+"')
_OPENING: Final = re.compile(rb'\{\s*"')
_OPENINGS_MAX: Final = 8
"""We look for the next incarnation's event at this many of a torn line's last braces; a guess."""
_SNIFF_BYTES: Final = 2**16
"""This much of a file's first line is searched to tell whether it is a trace; a guess."""


def find_traces(directory: Path) -> dict[str, Path]:
    """Return each node's file, ``NODE/trace.jsonl`` or ``NODE.jsonl``; {} if there are none."""
    found = {path.parent.name: path for path in directory.glob("*/trace.jsonl")}
    top_level = {path.stem: path for path in directory.glob("*.jsonl")}
    if any(map(_is_trace, top_level.values())):
        found |= top_level
    return dict(sorted(found.items()))


def _is_trace(path: Path) -> bool:
    if re.fullmatch(r"n\d+", path.stem):
        return True
    with suppress(OSError), open_input(path) as file:
        return _EVENT_TYPE.search(file.readline(_SNIFF_BYTES)) is not None
    return False


def read_partial_trace(path: Path, node: str) -> PartialTrace:
    """Read the trace of ``node``.  A line that a kill cut short is left out, wherever it is.

    Raises:
        UnreadableHistory: The file cannot be opened or read.
        MalformedHistory: A line is no event; the error names file, line and field.
    """
    file = str(path)
    unknown_fields: dict[str, int] = {}
    steps: list[PartialEvent] = []
    torn: dict[int, int] = {}  # For each torn line, the number of steps before it.

    def decode(line: bytes) -> PartialEvent | None:
        """Decode the line that the loop below has reached, ``number``; note it if it is torn."""
        try:
            fields = msgspec.json.decode(line, type=dict[str, Any])
        except msgspec.DecodeError, UnicodeDecodeError:
            rest = _event_after_tear(line)
            if rest is None and not _is_unclosed_object(line):
                raise  # It is malformed, and not torn.
            torn[number] = len(steps)
            return decode(rest) if rest else None
        return _parse_event(fields, node, file, number, unknown_fields)

    for number, line in stored_lines(path, formats.TRACE):
        text = line.strip(_PADDING)
        if text and (step := decode_line(decode, text, file, number)):
            steps.append(step)

    # Only a kill tears a line. So if the trace records restarts, one must follow each torn line.
    if any(step.type == "booted" for step in steps):
        for number, before in torn.items():
            if before < len(steps) and steps[before].type != "booted":
                problem = "not JSON: the line is cut short, but the node did not restart after it"
                raise MalformedHistory(problem, file=file, line=number)
    return PartialTrace(
        file=file, steps=tuple(steps), torn_lines=tuple(torn), unknown_fields=unknown_fields
    )


def _parse_event(
    fields: dict[str, Any], node: str, file: str, line: int, unknown_fields: dict[str, int]
) -> PartialEvent:
    kind = fields.get("type")
    if not isinstance(kind, str) or kind not in EVENT_TYPES:
        problem = "is missing" if kind is None else f"{kind!r:.40} is no kind of event"
        problem += f"; {suggest_choices(str(kind), EVENT_TYPES)}"
        raise MalformedHistory(problem, file=file, line=line, field="type")
    for name in required_fields(kind):
        if fields.get(name) is None:
            raise MalformedHistory("is missing", file=file, line=line, field=name)

    for name in sorted(fields.keys() - _FIELDS[kind]):
        unknown_fields.setdefault(f"{name!r:.40} of {kind}", line)
        del fields[name]
    if isinstance(role := fields.get("role"), str):
        fields["role"] = normalize_role(role)
    if str(fields.get("vote", "")).lower() in ("none", "null", "nil", "-1"):  # For nobody.
        fields["vote"] = ""
    return msgspec.convert(fields | {"node": node, "line": line}, PartialEvent)


def _event_after_tear(line: bytes) -> bytes | None:
    """Return the event that a restarted node wrote after a torn one in ``line``, if any."""
    openings = [found.start() for found in _OPENING.finditer(line, 1)]
    for start in reversed(openings[-_OPENINGS_MAX:]):
        head = line[:start].rstrip(_PADDING)
        rest = line[start:]
        # The kill may have come between an event and its newline.
        if _is_event(rest) and (_is_unclosed_object(head) or _is_event(head)):
            return rest
    return None


def _is_event(text: bytes) -> bool:
    try:
        msgspec.json.decode(text)
    except msgspec.DecodeError, UnicodeDecodeError:
        return False
    return _EVENT_TYPE.search(text) is not None


def _is_unclosed_object(text: bytes) -> bool:
    """Return whether ``text`` opens a JSON object that it does not close."""
    without_strings = _STRING.sub(b"", text)
    # A quote that is left opens a string that the kill has cut short.
    outside, _, _ = without_strings.partition(b'"')
    return text.startswith(b"{") and outside.count(b"{") > outside.count(b"}")
