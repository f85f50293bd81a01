"""The options that are suggested for a file follow from what it shows."""

from __future__ import annotations

import pytest

from hearsay.analysis.checker_choice.hints import initial_state_hint, suggest_options
from hearsay.histories.formats.parsed import ParsedHistory
from tests.checker.scenes import calls


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("txn { write x 1 } @1, txn { write x 1 } @2", "--model multi-register"),
        ("txn { write x 1 }: failed @1, txn { write x 1 } @2", "--workload wr"),
        (
            "add s 1 @1, read s: failed @2, read s -> nil @3, read s -> [1] @4",
            "--workload set-full",
        ),
        ("write x 1 @1, enqueue q 1 @2", ""),
        ("", ""),
    ],
)
def test_the_first_kind_of_test_that_fits_all_calls_is_suggested(text: str, options: str) -> None:
    suggested = suggest_options(lambda _: ParsedHistory(history=calls(text), format="text"))
    assert suggested.partition(",")[0] == options


@pytest.mark.parametrize(
    ("other", "advice"),
    [
        (7, "If it did not begin empty, add --initial 7, or --initial unknown"),
        (8, "If the keys did not begin empty, add --initial unknown"),
    ],
)
def test_one_initial_value_is_suggested_only_if_all_keys_agree(other: int, advice: str) -> None:
    history = calls(f"read x -> 7 @1, read y -> {other} @2")
    assert initial_state_hint(history, history.ops[:1], in_real_time=True) == (
        f"Key x held 7, which no operation had tried to write. {advice} to accept whatever was"
        " read first."
    )
