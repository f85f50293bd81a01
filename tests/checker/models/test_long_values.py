"""A message that sets two long values side by side shows where they differ."""

from __future__ import annotations

from typing import Any

import pytest

import hearsay
from hearsay.checker.interface.model import Inconsistent, compare_answer
from hearsay.checker.models.catalogue import MODELS
from hearsay.histories.calls.call import Call, Ok, Put, Read, Txn, Write

OLD, NEW = (f"{'a' * 300}<{name}>{'b' * 300}" for name in ("old", "new"))


def shows_both(text: str) -> bool:
    return "<old>" in text and "<new>" in text and len(text) < len(OLD) // 2


@pytest.mark.parametrize(
    ("name", "write", "read", "answer"),
    [
        ("register", Write("k", NEW), Read("k"), OLD),
        ("kv", Write("k", NEW), Read("k"), OLD),
        ("versioned-kv", Put("k", NEW, 0), Read("k"), (OLD, 1)),
        ("multi-register", Txn("", (Write("k", NEW),)), Txn("", (Read("k"),)), OLD),
    ],
)
def test_a_stock_model_shows_the_difference(
    name: str, write: Call, read: Call, answer: Any
) -> None:
    model = MODELS[name](None)
    refusal = model.step(model.step(model.initial, write, None), read, Ok(answer))
    assert isinstance(refusal, Inconsistent)
    assert shows_both(refusal.reason)


def test_a_user_s_model_shows_the_difference_unless_the_answers_are_short() -> None:
    long, short = (compare_answer(new, Read("k"), Ok(old)) for new, old in ((NEW, OLD), (1, 2)))
    assert long is not None
    assert shows_both(long.reason)
    assert short == Inconsistent("the model would answer 1", answer="1")


def test_the_headline_of_a_missed_write_shows_the_difference() -> None:
    calls: list[dict[str, Any]] = [
        {"f": "write", "value": OLD},
        {"f": "write", "value": NEW},
        {"f": "read", "result": OLD},
    ]
    ops = [call | {"process": 0, "start": at, "end": at + 0.5} for at, call in enumerate(calls)]
    assert shows_both(hearsay.check(ops, model="register").message)
