"""Find where the values in a piece of EDN or JSON end, without parsing them."""

from __future__ import annotations

import re
from typing import Final

from hearsay.histories.formats.syntax.tokens import DEPTH_MAX

_AS_SQUARE: Final = bytes.maketrans(b"{(})", b"[[]]")
_ALL_BUT_MARKS: Final = bytes(range(256)).translate(None, b'"[]{}()')
_ESCAPE: Final = re.compile(r"\\.", re.DOTALL)
_MARK: Final = re.compile(r'["\[\]{}()]')


class Nesting:
    """The brackets of a text that begins outside any value and has no comments."""

    def __init__(self, text: str) -> None:
        # After this, each quote begins or ends a string.
        self._text = _ESCAPE.sub("__", text) if "\\" in text else text
        marks = self._text.encode().translate(_AS_SQUARE, _ALL_BUT_MARKS)
        parts = marks.replace(b'""', b"").split(b'"')
        self._brackets = b"".join(parts[::2])
        self._open_count = 2 * self._brackets.count(b"[") - len(self._brackets)
        self.ends_in_string = len(parts) % 2 == 0

    def is_too_deep(self) -> bool:
        """Return whether more than ``DEPTH_MAX`` brackets are open somewhere."""
        brackets = self._brackets + b"]" * self._open_count
        for _ in range(DEPTH_MAX):
            brackets = brackets.replace(b"[]", b"")  # Remove the innermost level.
        return b"[]" in brackets

    def last_end(self) -> int:
        """Return the offset after the last bracket that closes a top-level value, or 0."""
        depth = self._open_count
        is_in_string = self.ends_in_string
        for mark in _MARK.finditer(self._text[::-1]):
            if mark[0] == '"':
                is_in_string = not is_in_string
            elif is_in_string:
                continue
            elif mark[0] in "[{(":
                depth -= 1
            elif depth == 0:
                return len(self._text) - mark.start()
            else:
                depth += 1
        return 0

    def last_quote(self) -> int:
        """Return the offset of the last quote that is not escaped."""
        return self._text.rfind('"')
