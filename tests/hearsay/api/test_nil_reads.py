"""A history is not valid just because its reads of nil, or of a missing key, were left out."""

from __future__ import annotations

import sys
from typing import Any
from unittest.mock import Mock, patch

import pytest

import hearsay
from hearsay.analysis.checks import run_checks
from hearsay.base.errors import BadInput
from hearsay.histories.formats.codecs.registers import RegisterCodec
from tests.tiers import deep_after

NIL = {"type": "ok", "value": None}
ANSWERS = [
    NIL,
    {"type": "fail", "error": ["key-does-not-exist", "no such thing"]},
    {"type": "fail", "error": 20},
    {"type": "info", "error": "Key not found"},
]


def call(f: str, argument: object, **completion: object) -> list[dict[str, object]]:
    entry = {"process": 0, "f": f, "key": "k", "value": argument}
    return [entry | {"type": "invoke"}, entry | {"type": "ok"} | completion]


def history(answer: dict[str, Any], *, is_late: bool, f: str = "write") -> list[dict[str, object]]:
    """Return a change and a read of it, with a read that gets ``answer`` before or after them."""
    seen = [*call(f, 1), *call("read", None, value=1)]
    other = call("read", None, **answer)
    return [*seen, *other] if is_late else [*other, *seen]


@pytest.mark.parametrize("answer", ANSWERS)
@pytest.mark.parametrize(("model", "f"), deep_after(1, [("register", "write"), ("counter", "add")]))
def test_a_value_that_vanishes_needs_an_option(answer: dict[str, Any], model: str, f: str) -> None:
    vanishes = history(answer, is_late=True, f=f)
    result = hearsay.check(vanishes, model=model)
    assert result.word == "inconclusive"
    for meaning, word in (("absent", "invalid"), ("ignored", "valid")):
        assert f"--nil-reads {meaning}" in result.message
        assert hearsay.check(vanishes, model=model, nil_reads=meaning).word == word
    assert hearsay.check(history(answer, is_late=False, f=f), model=model)


@pytest.mark.parametrize("answer", ANSWERS)
def test_a_valid_file_is_decoded_and_checked_once(
    answer: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    checked = Mock(wraps=run_checks)
    monkeypatch.setattr(sys.modules[hearsay.check.__module__], "run_checks", checked)
    with patch.object(RegisterCodec, "read", autospec=True, side_effect=RegisterCodec.read) as read:
        assert hearsay.check(history(answer, is_late=False), model="register")
    assert checked.call_count == 1
    assert read.call_count == 3 + 1  # Only the read of nil is decoded twice.


def test_a_violation_beside_a_read_of_nil_is_shown_without_that_read() -> None:
    result = hearsay.check([*history(NIL, is_late=True), *call("read", None, value=2)])
    assert result.word == "invalid"
    assert len(result.history.ops) == 3


@pytest.mark.parametrize("error", ["timeout", "node-not-found", "20 ms have passed"])
def test_other_errors_say_nothing_of_the_key(error: str) -> None:
    assert hearsay.check(history({"type": "fail", "error": error}, is_late=True))


def test_nil_may_stand_for_a_default_but_not_for_the_contents_of_a_key() -> None:
    assert hearsay.check(history(NIL, is_late=False), initial=0)
    assert hearsay.check(history(NIL, is_late=True), initial=0).word == "inconclusive"
    assert hearsay.check(history(NIL, is_late=False), initial={"k": 0}).word == "inconclusive"


@pytest.mark.parametrize("options", [{"nil_reads": "x"}, {"nil_reads": "ignored", "initial": None}])
def test_a_wrong_meaning_is_refused(options: dict[str, Any]) -> None:
    with pytest.raises(BadInput, match="--nil-reads"):
        hearsay.check(history(NIL, is_late=True), **options)
