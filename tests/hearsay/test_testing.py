"""``hearsay.check`` judges a history without any fixture."""

from __future__ import annotations

import pytest

from hearsay import check
from hearsay.histories.notation import parse_history


def test_check_accepts_a_valid_history_and_raises_with_the_evidence() -> None:
    writes = "0: write x 1 [0, 1]\n0: write x 2 [2, 3]\n"
    check(parse_history(f"{writes}1: read x -> 2 [4, 5]"), model="register")
    with pytest.raises(AssertionError, match=r"(?s)Stale read.*op 2: process 1: read x -> 1"):
        check(parse_history(f"{writes}1: read x -> 1 [4, 5]"), model="register")
