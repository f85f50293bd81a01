"""The errors that checkers raise: errors of the caller, never of the system under test."""

from __future__ import annotations

from hearsay.histories.calls.call import Call
from hearsay.histories.text.notation import describe_call


class CheckerError(Exception):
    """The base class of all errors that this package raises."""


class UnknownCall(CheckerError, ValueError):
    """A history holds a call that the model does not know: the wrong model was chosen."""

    def __init__(self, model: str, call: Call) -> None:
        super().__init__(f"a {model} has no operation {describe_call(call)!r}")
