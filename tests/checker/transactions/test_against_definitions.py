"""The checker never raises a false alarm, and misses nothing if the order of versions is known."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial

import pytest

from hearsay.checker.transactions.polygraph import causal_order, visibility
from tests.checker.transactions.differential import (
    VISIBILITY,
    against_brute_force,
    against_definitions,
    at_every_level,
    at_the_end,
    with_deletes_and_scans,
    with_repeated_values,
)

LEVELS = (
    *("read-uncommitted", "read-committed", "read-atomic", "causal-cerone", "prefix"),
    *("parallel-snapshot-isolation", "snapshot-isolation", "serializable"),
    *("strong-session-snapshot-isolation", "strong-snapshot-isolation", "strict-serializable"),
)


@pytest.mark.cpu_allowance(6)
def test_lists_are_checked_as_brute_force_checks_them(depth: int) -> None:
    counts = against_brute_force(range(200 * depth), lists=True)
    assert counts["serializable: broken"] > 30 * depth
    assert counts["snapshot-isolation: broken"] > 30 * depth
    assert counts["strict-serializable: holds"] > 90 * depth


@pytest.mark.parametrize(
    "compare",
    [
        partial(against_brute_force, range(25), lists=False),
        partial(at_the_end, range(8), lists=False),
        partial(with_repeated_values, range(6), lists=True),
        partial(with_repeated_values, range(8), lists=False),
        partial(with_deletes_and_scans, range(5)),
    ],
    ids=["registers", "final reads", "repeated appends", "repeated writes", "deletes and scans"],
)
def test_a_few_histories_of_each_other_kind_are_checked_rightly(
    compare: Callable[[], Counter[str]],
) -> None:
    assert compare()


@pytest.mark.deep
def test_registers_are_checked_as_brute_force_checks_them(depth: int) -> None:
    counts = against_brute_force(range(200 * depth), lists=False)
    assert all(counts[f"{level}: broken"] > 15 * depth for level in ("read-atomic", "serializable"))
    assert counts["strict-serializable: holds"] > 90 * depth


@pytest.mark.deep
@pytest.mark.parametrize("lists", [True, False])
def test_every_level_requested_alone_is_checked_rightly(lists: bool, depth: int) -> None:
    counts = at_every_level(range(8 * depth), lists=lists)
    assert counts["strict-serializable: Invalid"]
    assert counts["consistent-view: Valid"]


@pytest.mark.deep
@pytest.mark.parametrize("lists", [True, False])
def test_final_reads_are_checked_as_brute_force_checks_them(lists: bool, depth: int) -> None:
    counts = at_the_end(range(80 * depth), lists=lists)
    assert min(counts["holds"], counts["broken"]) > 12 * depth


@pytest.mark.deep
def test_clocks_show_what_each_transaction_knew(
    monkeypatch: pytest.MonkeyPatch, depth: int
) -> None:
    # Use vector clocks even for small histories.
    monkeypatch.setattr(visibility, "VECTOR_CLOCK_TXNS_MIN", 0)
    monkeypatch.setattr(causal_order, "BLOCK_BYTES", 1)
    counts = against_brute_force(range(200 * depth), lists=False)
    assert all(counts[f"{level}: broken"] > 8 * depth for level in VISIBILITY), counts
    assert all(counts[f"{level}: holds"] > 120 * depth for level in VISIBILITY), counts


@pytest.mark.deep
@pytest.mark.parametrize("lists", [True, False])
def test_values_written_twice_and_written_nils_are_decided(lists: bool, depth: int) -> None:
    counts = with_repeated_values(range(60 * depth), lists=lists)
    assert not counts["undecided"]
    assert counts["serializable: broken"] == counts["serializable: seen"] > 3 * depth
    assert counts["serializable: kept"] > 15 * depth


@pytest.mark.deep
def test_a_proof_that_assumes_its_writers_names_no_level_that_allows_phantoms() -> None:
    assert with_deletes_and_scans(range(1610, 1611))["G1c"]


@pytest.mark.full
def test_deletes_and_scans_are_checked_as_brute_force_checks_them(depth: int) -> None:
    counts = with_deletes_and_scans(range(300 * depth))  # Only one history in 60 has a PMP.
    assert counts["Inconclusive"] == counts["NOTHING_TO_CHECK"]
    assert counts["Valid"] > 500 * depth
    assert counts["G2"]
    assert counts["PMP"]


@pytest.mark.deep
def test_five_appends_of_one_value_are_distinguished() -> None:
    assert not with_repeated_values(range(1266, 1267), lists=True)["undecided"]


def test_a_read_may_see_an_own_write_that_is_not_the_latest() -> None:
    counts = with_repeated_values(range(11410, 11411), lists=False)
    assert counts["strong-session-read-committed: kept"]


@pytest.mark.deep
def test_every_level_is_checked_as_its_formula_says(depth: int) -> None:
    counts = against_definitions(range(400 * depth))
    assert counts["histories"] > 200 * depth
    assert all(counts[level] > 0 for level in LEVELS if level != "read-uncommitted"), counts
