"""The JSON in which a report hands its data to its script."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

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
