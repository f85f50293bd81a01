r"""Write commands that a user can paste into a shell.

``shlex.quote`` leaves a tab or a line break as it is, but our output would then expand or escape
it, and the pasted command would have another setting. So such a word is written as ``$'a\tb'``,
which bash, zsh and the shell of POSIX.1-2024 understand.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable
from typing import Final

from hearsay.base.printable import CONTROL

_NEEDS_ESCAPE: Final = re.compile(rf"['\\]|{CONTROL.pattern}")
_SHORT_ESCAPES: Final = {"\\": r"\\", "\t": r"\t", "\n": r"\n", "\r": r"\r"}


def join_words(argv: Iterable[str]) -> str:
    """Return one line without control characters, which a shell splits into exactly ``argv``."""
    return " ".join(map(quote_word, argv))


def quote_word(word: str) -> str:
    """Return one argument, in quotes if it needs them."""
    if not CONTROL.search(word):
        return shlex.quote(word)
    return f"$'{_NEEDS_ESCAPE.sub(_escape, word)}'"


def _escape(found: re.Match[str]) -> str:
    character = found[0]
    if character in _SHORT_ESCAPES:
        return _SHORT_ESCAPES[character]

    # Python keeps a byte of an argument that is not UTF-8 as one of these surrogates.
    is_raw_byte = "\udc80" <= character <= "\udcff"
    encoded = character.encode(errors="surrogateescape" if is_raw_byte else "surrogatepass")
    # An octal escape has at most three digits, so a digit after it cannot become part of it.
    return "".join(f"\\{byte:03o}" for byte in encoded)
