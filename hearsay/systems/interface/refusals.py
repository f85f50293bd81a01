"""Recognize the errors that mean that a call was certainly not executed (``System.refusals``)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from hearsay.systems.interface.system import Refusal

_CODES: Final = ("sqlstate", "pgcode", "errno", "code", "err_code")
"""The attributes in which the exceptions of database client libraries keep their error code."""


def is_refusal(error: BaseException, refusals: Iterable[Refusal]) -> bool:
    """Return whether ``error`` matches one of the exception classes or codes in ``refusals``."""
    listed = tuple(refusals)
    classes = tuple(one for one in listed if isinstance(one, type))
    if isinstance(error, classes):
        return True
    codes = {str(one) for one in listed if not isinstance(one, type)}
    # Never match an errno: it does not tell whether the call was executed (104: connection reset).
    return not isinstance(error, OSError) and not codes.isdisjoint(_codes_of(error))


def _codes_of(error: object) -> Iterator[str]:
    """Yield whatever may be an error code, from the places where database drivers put one."""
    for name in _CODES:
        code = getattr(error, name, None)
        code = code() if callable(code) else code
        yield str(getattr(code, "name", code))
    for argument in getattr(error, "args", ())[:1]:
        yield str(argument).partition(" ")[0]  # Redis: "NOREPLICAS Not enough good replicas ..."
        if hasattr(argument, "code"):
            yield from _codes_of(argument)
