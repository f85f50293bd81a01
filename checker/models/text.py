"""A model of a string with the calls write, append and read."""

from __future__ import annotations

from hearsay.base.contrast import contrast
from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import (
    UNREPORTED,
    Append,
    Call,
    CompareAndSet,
    Ok,
    Read,
    Scalar,
    Write,
)
from hearsay.histories.text.notation import describe_value


class Text(Model[str]):
    """One key of the key-value service that Porcupine's tests model (put, append, get).

    1. A write replaces the text, an append adds to its end.
    2. A read returns the text.  Before the first write the text is empty, and a read may return
       None instead.
    3. A compare-and-set is as in a register. It also stands for a write or an append that returned
       the old text.
    """

    name = "kv"
    independent_keys = True

    def __init__(self, initial: Scalar = None) -> None:
        """Create the model; ``initial`` is the string before the first write, and None means ""."""
        match initial:
            case None | str():
                self.initial = initial or ""
            case _:
                given = describe_value(initial)
                raise ValueError(f"a {self.name} needs a string as initial value, not {given}")

    def step(self, state: str, call: Call, outcome: Ok | None) -> str | Inconsistent:
        match call:
            case Write(value=str() as text):
                return text
            case Append(element=str() as text):
                return state + text
            case Read():
                if outcome is None or text_of(outcome) == state:
                    return state
                was, answer = contrast(describe_value(state), describe_value(outcome.values[0]))
                return Inconsistent(f"the text was {was}, but the read answered {answer}")
            case CompareAndSet(expected=expected, replacement=str() as text):
                swapped = state == (expected or "")
                if outcome is not None and not _cas_answer_fits(state, outcome, swapped=swapped):
                    was, answer = contrast(describe_value(state), describe_value(outcome.values[0]))
                    return Inconsistent(f"the text was {was}, but the call found {answer}")
                return text if swapped else state
            case _:
                raise UnknownCall(self.name, call)

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        match call:
            case Read():
                return True
            case Write(value=str()) | CompareAndSet(replacement=str()):
                return False
            case Append(element=str() as text):
                return not text
            case _:
                raise UnknownCall(self.name, call)

    def describe(self, state: str) -> str:
        return describe_value(state)


def text_of(outcome: Ok) -> str | None:
    """Return the text that a read answered, or None if the answer is not a text."""
    answer = outcome.values[0]
    if answer is None:
        return ""
    return answer if isinstance(answer, str) else None


def _cas_answer_fits(state: str, outcome: Ok, *, swapped: bool) -> bool:
    if outcome.values[0] == UNREPORTED:
        return not swapped  # The client learned only that the text was not the expected one.
    return text_of(outcome) == state
