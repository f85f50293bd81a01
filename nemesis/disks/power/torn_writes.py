"""Choose which of a file's unsynced sectors reach the disk as the power fails."""

from __future__ import annotations

import random
from collections.abc import Sequence
from typing import Final

from hearsay.nemesis.conditions import Tearing

SECTOR_BYTES: Final = 512
"""The bytes that a disk writes all or not at all."""


def choose_survivors(
    changed: Sequence[int], synced_size: int, torn: Tearing, rng: random.Random
) -> Sequence[int]:
    """Return the sectors among ``changed`` that survive; both are ascending offsets.

    1. At least one sector is lost. If ``torn``, and there are several, at least one survives.
    2. Unless ``torn`` is "sectors", no gap is left in what was appended beyond ``synced_size``:
       ext4 and XFS write data before the size that covers them, and many logs count on that.
    """
    if not torn or len(changed) <= 1:
        return ()

    count = rng.randrange(1, len(changed))
    if torn == "prefix" or (torn is True and rng.choice((True, False))):
        return changed[:count]
    chosen = sorted(rng.sample(changed, count))
    if torn == "sectors":
        return chosen

    # Keep any of the overwritten sectors, but of the appended ones only the first (rule 2).
    overwritten = [offset for offset in chosen if offset + SECTOR_BYTES <= synced_size]
    appended = [offset for offset in changed if offset + SECTOR_BYTES > synced_size]
    return overwritten + appended[: count - len(overwritten)]


def surviving_size(
    synced_size: int, size: int, survivors: Sequence[int], *, extended_to: int
) -> int:
    """Return the size of a file after the loss; a resize survives if any sector does.

    Writes let a file grow sector by sector, but ``ftruncate`` and ``fallocate`` do it in one step.
    So a file that was ``extended_to`` 9,000 bytes, and then written, never ends up with 1,024.
    """
    if not survivors:
        return synced_size
    return min(size, max(synced_size, extended_to, survivors[-1] + SECTOR_BYTES))
