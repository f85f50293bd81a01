"""A report can describe any operation in words, however odd its values are."""

from __future__ import annotations

import pytest

from hearsay.base.printable import printable
from hearsay.histories.calls.call import (
    Ok,
    Read,
    Write,
)
from hearsay.report.wording import TEXT_MAX, describe_answer, describe_call, shorten
from tests.hearsay.report.html.hostile import NASTY


def test_operations_read_as_in_a_history_file_but_none_is_endless() -> None:
    assert describe_call(Write("x", "a\u202eb")) == 'write x "a\\u202eb"'
    assert describe_answer(Read("x"), Ok(None)) == "-> nil"
    answer = describe_answer(Read("x"), Ok(tuple(range(10_000))))
    assert answer.startswith("-> [0, 1, 2,")
    assert len(answer) < TEXT_MAX + 30


@pytest.mark.parametrize("text", NASTY)
def test_shown_text_is_always_printable_utf8(text: str) -> None:
    assert printable(text).isprintable()
    printable(text).encode("utf-8")


def test_long_text_is_cut_and_says_how_long_it_was() -> None:
    assert shorten("x" * TEXT_MAX) == "x" * TEXT_MAX
    assert shorten("x" * 1_000_000) == "x" * TEXT_MAX + "… (1,000,000 characters)"
