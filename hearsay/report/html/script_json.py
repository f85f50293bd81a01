"""The JSON in which a report hands its data to its script.

Long tables are stored by columns.  A *packed* column is a list of integers that ``varint.pack`` has
encoded as one short string.  A text in such a column is an index into a ``StringTable``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, TypeAlias

import numpy as np

from hearsay.report.html.varint import pack

Json: TypeAlias = "bool | int | float | str | Sequence[Json] | Mapping[str, Json] | None"

UNKNOWN: Final = -1
"""Marks a missing number in the report's JSON data, such as the latency of an unanswered call."""


def to_script_json(value: Json) -> str:
    """Return JSON that is safe inside a ``<script>`` element, whatever strings it holds.

    It is plain ASCII, so that lone surrogates (which msgspec and UTF-8 refuse) survive as escapes.
    It has no ``<``, ``>`` or ``&``, so that no string can close the element or open another one.
    """
    text = json.dumps(value, ensure_ascii=True, allow_nan=False, separators=(",", ":"))
    return text.replace("<", "\\u003c").replace(">", "\\u003e").replace("&", "\\u0026")


class StringTable:
    """A list of distinct texts; columns refer to a text by its index, so each is stored once."""

    def __init__(self, known: Sequence[str] = ()) -> None:
        self._indexes = {text: number for number, text in enumerate(known)}

    def intern(self, text: str) -> int:
        return self._indexes.setdefault(text, len(self._indexes))

    def as_list(self) -> list[str]:
        return list(self._indexes)


def packed(values: Iterable[int]) -> str:
    return pack(np.fromiter(values, np.int64))
