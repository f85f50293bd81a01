"""Precompute what operations on texts and sets do, so that the model need not be asked.

Texts: The state is a string that ops write, append to and read. A string matters only if some
read returned it, or if appends can extend it to one that a read returned. If the state is any
other string, no read in the history fits until the next write. So all those strings share one
state, called *lost*.

Sets: If no op reads the whole set, each element is an object of its own, either present or
absent.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

import numpy as np

from hearsay.checker.linearizability.search.compiled.layout import KnownSteps
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    LOOKUP,
)
from hearsay.checker.model import Model
from hearsay.checker.models.text import Text, text_of
from hearsay.histories.call import (
    UNREPORTED,
    Add,
    Append,
    Contains,
    Ok,
    Read,
    Remove,
    Value,
    Write,
)
from hearsay.histories.op import Op, answer_of

_ABSENT: Final = 0
_PRESENT: Final = 1
_NEITHER: Final = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Precomputed:
    """The state transitions of a string or a set, for each kind of op (same call and answer).

    Attributes:
        initial: The number of the initial state.
        states: The states by number. A string is listed only if appends can turn it into some
            read's answer. All other strings share one number, past the end of this list.
        pairs: One ``(need, put)`` per kind: the state it requires and the state it produces, as in
            ``rows.step``.
        steps: The transition table for appends, whose result depends on the state before.
    """

    initial: int
    states: Sequence[Any]
    pairs: list[tuple[int, int]]
    steps: KnownSteps


def precompute(
    examples: Sequence[Op], model: Model[Any], *, per_element: bool
) -> Precomputed | None:
    """Compute the state transitions of a ``Text`` or set model in advance; None if not possible.

    ``examples`` has one op for each distinct pair of call and answer. ``per_element`` says that the
    model is a set whose elements are checked as objects of their own.
    """
    if type(model) is Text:
        return _text_transitions(examples, model)
    return _element_transitions(examples) if per_element else None


def _text_transitions(examples: Sequence[Op], model: Text) -> Precomputed:
    pieces: dict[str, list[int]] = {}
    for kind, op in enumerate(examples):
        if isinstance(op.call, Append) and op.call.element:
            pieces.setdefault(str(op.call.element), []).append(kind)
    sizes = sorted({len(piece) for piece in pieces})
    texts = list(dict.fromkeys(text for text in map(_text_read, examples) if text is not None))
    numbers = {text: number for number, text in enumerate(texts)}
    steps: list[tuple[int, int]] = []
    for after, text in enumerate(texts):  # The list grows during the loop.
        for size in sizes:
            if size <= len(text):
                for kind in pieces.get(text[-size:], ()):
                    before = numbers.setdefault(text[:-size], len(texts))
                    if before == len(texts):
                        texts.append(text[:-size])
                    steps.append((before * len(examples) + kind, after))
    sink = len(texts)
    pairs = []
    for op in examples:
        match op.call:
            case Write(value=written):
                pairs.append((ANY, numbers.get(str(written), sink)))
            case Append(element=piece) if piece:
                pairs.append((ANY, LOOKUP))
            case Read() if isinstance(op.outcome, Ok):
                # An answer that is not a text matches no state.
                answer = _text_read(op)
                pairs.append((sink + 1 if answer is None else numbers[answer], ANY))
            case _:
                pairs.append((ANY, ANY))
    keys, values = np.array(steps, dtype=np.int64).reshape(-1, 2).T.copy()
    initial = numbers.get(model.initial, sink)
    known = KnownSteps(keys, values, sink)
    return Precomputed(initial=initial, states=texts, pairs=pairs, steps=known)


def _text_read(op: Op) -> str | None:
    """Return the text that a read answered, or None if there is none."""
    if not isinstance(op.call, Read) or not isinstance(op.outcome, Ok):
        return None
    return text_of(op.outcome)


def _required_state(answer: Value) -> int:
    """Map a set's answer True to ``_PRESENT``, False to ``_ABSENT``, others to ``_NEITHER``."""
    if answer == UNREPORTED:
        return ANY
    return _PRESENT if answer is True else _ABSENT if answer is False else _NEITHER


def _element_transitions(examples: Sequence[Op]) -> Precomputed:
    pairs = []
    for op in examples:
        assert isinstance(op.call, Add | Remove | Contains), "expected add, remove or contains"
        answer = answer_of(op)
        if isinstance(op.call, Add):
            pairs.append((ANY, _PRESENT))
        else:
            found = ANY if answer is None else _required_state(answer.values[0])
            pairs.append((found, ANY if isinstance(op.call, Contains) else _ABSENT))
    none = np.zeros(0, dtype=np.int64)
    known = KnownSteps(none, none, _NEITHER)
    return Precomputed(initial=_ABSENT, states=(), pairs=pairs, steps=known)
