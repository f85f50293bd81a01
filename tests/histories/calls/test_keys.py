"""A run's prefix is taken off the keys in an answer, and nothing else changes."""

from __future__ import annotations

from hearsay.histories.calls.call import Ok, Read, Scan, Send, Txn, Write
from hearsay.histories.calls.keys import without_prefix


def test_the_answers_of_the_steps_beside_a_scan_stay() -> None:
    call = Txn("", (Send("log", 1), Write("a", 2), Scan("a", "c"), Read("b")))
    assert without_prefix(call, Ok(7, ("p/a", 2), None), "p/") == Ok(7, ("a", 2), None)
