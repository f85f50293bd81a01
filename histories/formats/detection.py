"""Tell the format of a file from its beginning, and that of records from the names in the first."""

from __future__ import annotations

import re
from typing import Final

from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.fields import FIELD_NAMES, names_of, plain_name, type_named
from hearsay.histories.formats.tools import plume
from hearsay.histories.formats.tools.jepsen import NEMESIS
from hearsay.histories.formats.tools.jepsen_log import format_of_log
from hearsay.histories.text.notation_parser import is_notation

_JSON: Final = re.compile(r"""[\s,\[\]]*+\{\s*+(?:['“]|"[^"]*+"(?::|\s++:[\s"\[{\d]))""")
"""Matches up to the colon after the first name. Other quotes are meant as JSON, and refused so."""
_EDN: Final = re.compile(r"[\[({;]|#[\w.:/-]*+\{|#\w++[./][\w./-]++\s++\{|#_")
_NEEDED_NAMES: Final = {
    "journal": {"event"},
    "dbcop-json": {"data"},
    "porcupine-events": {"id", "value"},
}
_ETCD_REQUESTS: Final = frozenset({"Range", "Txn", "LeaseGrant", "LeaseRevoke"})


def is_json(head: str) -> bool:
    return _JSON.match(head) is not None


def has_records(head: str) -> bool:
    """Return whether a file that begins with this text is JSON or EDN."""
    return _EDN.match(head.lstrip()) is not None


def format_of_text(head: str) -> str | None:
    """Return the format of a file that is neither JSON nor EDN; ``None`` if it is unknown."""
    first_line, _, _ = head.lstrip().partition("\n")
    if first_line.startswith("<") and "porcupine" in head.lower():
        return "porcupine-page"
    if log_format := format_of_log(first_line):
        return log_format
    if plume.is_step(first_line):
        return "isolation-text"
    return "notation" if not first_line or is_notation(first_line) else None


def format_of_record(first: Data) -> str:
    """Return the format that begins with this record; Jepsen's is "jepsen", whatever its syntax.

    That is also the answer if no format fits, and Jepsen's reader then says what is wrong.
    """
    if not isinstance(first, dict):
        return "dbcop-json" if isinstance(first, list) else "jepsen"
    fields = {plain_name(name): value for name, value in first.items()}
    types = {type_named(fields.get(name)) for name in FIELD_NAMES["type"]} - {None}
    has_f = not fields.keys().isdisjoint(FIELD_NAMES["f"])
    has_start = not fields.keys().isdisjoint(names_of("start"))

    request = fields.get("input")
    if has_f and has_start and isinstance(request, dict):
        # Porcupine's Input names the function; the record may repeat it.
        has_f = set(FIELD_NAMES["f"]).isdisjoint(map(plain_name, request))

    is_nemesis = plain_name(fields.get("process")) == NEMESIS
    if "invoke" in types or (is_nemesis and types) or (has_f and not has_start):
        return "jepsen"
    if has_f:
        return "operations"
    if "input" in fields or "return" in fields:
        is_etcd = isinstance(request, dict) and not _ETCD_REQUESTS.isdisjoint(request)
        return "etcd-report" if is_etcd else "porcupine-json"
    if types:
        return "jepsen"
    fitting = (name for name, needed in _NEEDED_NAMES.items() if needed <= fields.keys())
    return next(fitting, "operations" if has_start else "jepsen")
