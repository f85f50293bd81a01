"""Precompute what operations on texts do, so that the model need not be asked.

The state is a string that ops write, append to and read. A string matters only if some
read returned it, or if appends can extend it to one that a read returned. If the state is any
other string, no read in the history fits until the next write. So all those strings share one
state, called the *sink*.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from hearsay.checker.linearizability.search.compiled.layout import KnownSteps, NeedAndPut
from hearsay.checker.linearizability.search.compiled.problem import ANY, LOOKUP
from hearsay.checker.models.text import Text, text_of
from hearsay.histories.calls.call import Append, Ok, Read, Write
from hearsay.histories.op import Op


@dataclass(frozen=True, slots=True, kw_only=True)
class Precomputed:
    """The state transitions of a string, for each kind of op (same call and answer).

    Attributes:
        initial: The number of the initial state.
        states: The states by number. A string is listed only if appends can turn it into some
            read's answer. All other strings share one number, past the end of this list.
        pairs: The need and the put of each kind.
        steps: The transition table for appends, whose result depends on the state before.
    """

    initial: int
    states: Sequence[Any]
    pairs: list[NeedAndPut]
    steps: KnownSteps


def precompute(examples: Sequence[Op], model: Text) -> Precomputed:
    """Compute all state transitions; ``examples`` has one op for each pair of call and answer."""
    pieces: dict[str, list[int]] = {}
    for kind, op in enumerate(examples):
        if isinstance(op.call, Append) and op.call.element:
            pieces.setdefault(str(op.call.element), []).append(kind)
    sizes = sorted({len(piece) for piece in pieces})

    # Work backwards from the texts that were read: "abc" follows from "ab" by appending "c".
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
                    # The first number is the key of (state, kind), as ``KnownSteps`` defines it.
                    steps.append((before * len(examples) + kind, after))

    sink = len(texts)
    pairs = [_need_and_put(op, numbers, sink) for op in examples]
    keys, values = np.array(steps, dtype=np.int64).reshape(-1, 2).T.copy()
    initial = numbers.get(model.initial, sink)
    known = KnownSteps(keys, values, sink)
    return Precomputed(initial=initial, states=texts, pairs=pairs, steps=known)


def _need_and_put(op: Op, numbers: Mapping[str, int], sink: int) -> NeedAndPut:
    match op.call:
        case Write(value=written):
            return NeedAndPut(ANY, numbers.get(str(written), sink))
        case Append(element=piece) if piece:
            return NeedAndPut(ANY, LOOKUP)
        case Read() if isinstance(op.outcome, Ok):
            answer = _text_read(op)
            if answer is None:
                return NeedAndPut(sink + 1, ANY)  # An answer that is not a text matches no state.
            return NeedAndPut(numbers[answer], ANY)
        case _:
            return NeedAndPut(ANY, ANY)


def _text_read(op: Op) -> str | None:
    """Return the text that a read answered, or None if there is none."""
    if not isinstance(op.call, Read) or not isinstance(op.outcome, Ok):
        return None
    return text_of(op.outcome)
