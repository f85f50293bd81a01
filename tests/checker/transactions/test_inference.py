"""The array helpers of the inference also hold for numbers that only large histories have."""

from __future__ import annotations

import numpy as np

from hearsay.checker.transactions.inference.base import densify, distinct_pairs, stable_argsort


def test_large_numbers_are_sorted_and_equal_ones_keep_their_order() -> None:
    assert stable_argsort(np.array([2**16, 1, 2**17, 2**16, 0])).tolist() == [4, 1, 0, 3, 2]


def test_large_numbers_are_renumbered_in_their_order() -> None:
    assert densify(np.array([10**12, 5, 10**12, 7])).tolist() == [2, 0, 2, 1]


def test_pairs_of_large_numbers_stay_apart() -> None:
    large = 2**31 - 1
    pairs = distinct_pairs(*np.array([[large, 0, large], [1, large, 1]], dtype=np.int32))
    assert np.array(pairs).tolist() == [[0, large], [large, 1]]
