"""Which unsynced sectors survive, for each kind of tearing."""

from __future__ import annotations

import random

from hearsay.nemesis.conditions import Tearing
from hearsay.nemesis.disks.power.torn_writes import choose_survivors, surviving_size

A, B, C = CHANGED = (0, 512, 1024)
PREFIXES = {(A,), (A, B)}
PARTS = {*PREFIXES, (B,), (C,), (A, C), (B, C)}


def outcomes(torn: Tearing, synced_size: int) -> set[tuple[int, ...]]:
    rngs = map(random.Random, range(100))
    return {tuple(choose_survivors(CHANGED, synced_size, torn, rng)) for rng in rngs}


def test_none_a_prefix_or_any_sectors_survive_but_never_all() -> None:
    assert outcomes(torn=False, synced_size=0) == {()}
    assert outcomes("prefix", 2000) == PREFIXES
    assert outcomes("sectors", 0) == PARTS


def test_a_random_tearing_leaves_gaps_only_in_what_was_overwritten() -> None:
    assert outcomes(torn=True, synced_size=2000) == PARTS
    assert outcomes(torn=True, synced_size=100) == PREFIXES


def test_a_file_is_as_long_as_its_survivors_need() -> None:
    assert surviving_size(100, 1100, [A], extended_to=0) == 512
    assert surviving_size(100, 1100, [A], extended_to=900) == 900
    assert surviving_size(100, 1100, [C], extended_to=0) == 1100
    assert surviving_size(2000, 1100, [], extended_to=0) == 2000
    assert surviving_size(2000, 1100, [A], extended_to=0) == 1100
