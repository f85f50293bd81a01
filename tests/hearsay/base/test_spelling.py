"""Test the answers to mistyped names, also in documents."""

from __future__ import annotations

from typing import Literal

import msgspec
import pytest

from hearsay.base.spelling import did_you_mean, not_one_of
from hearsay.histories.journal.validation import parse_validation_error

KNOWN = ("register", "set", "old-jepsen-edn", "jepsen-edn", "n1", "node1")


def test_a_close_name_comes_before_the_list() -> None:
    assert not_one_of("regster", KNOWN[:2]) == (
        "'regster' is unknown; did you mean register? If not, choose one of register, set"
    )
    assert not_one_of("poetry", KNOWN[:2]) == "'poetry' is not one of register, set"


@pytest.mark.parametrize(
    ("typed", "meant"),
    [("SET", "set"), ("ste", "set"), ("reg", "register"), ("edn", "jepsen-edn")],
)
def test_case_order_and_parts_of_names_are_forgiven(typed: str, meant: str) -> None:
    assert did_you_mean(typed, KNOWN) == f"did you mean {meant}?"


@pytest.mark.parametrize("typed", ["", "r", "n10", "node2", "poetry"])
def test_other_names_get_no_guess(typed: str) -> None:
    assert did_you_mean(typed, KNOWN) == ""


class Row(msgspec.Struct, forbid_unknown_fields=True):
    world: Literal["live", "simulated"]


class Document(msgspec.Struct):
    rows: tuple[Row, ...] | None


@pytest.mark.parametrize(
    ("row", "meant"), [({"wrold": "live"}, "world"), ({"world": "life"}, "live")]
)
def test_fields_and_words_of_a_document_are_suggested(row: object, meant: str) -> None:
    with pytest.raises(msgspec.ValidationError) as refused:
        msgspec.convert({"rows": [row]}, Document)
    assert f"; did you mean {meant}? " in parse_validation_error(refused.value, Document)[1]
