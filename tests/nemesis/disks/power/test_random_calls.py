"""After random system calls and a power loss, files hold only what POSIX allows.

Each byte, size, attribute and name must be one that the file has had since it was last durable.
"""

from __future__ import annotations

import pickle
import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import pytest

from hearsay.nemesis.conditions import Tearing
from hearsay.nemesis.disks.power.torn_writes import SECTOR_BYTES
from tests.nemesis.disks.power import random_calls
from tests.nemesis.disks.power.machine import machine_in
from tests.nemesis.disks.power.random_calls import Attributes, Content, Step, attributes_of
from tests.processes import eventually
from tests.tiers import full_after

SEEDS_PER_TEST = 12
_WRITES = ("call_write", "call_pwritev2", "call_copy")


class Allowed:
    """What a power loss may leave of one file or folder, by the ``steps`` that a program saw."""

    def __init__(self, inode: int, steps: Sequence[Step]) -> None:
        self._versions: list[Content] = []
        self._attributes: list[Attributes] = []
        self._sizes = {0}
        self._durable_writes: list[tuple[int, range]] = []
        """The index of the version that each has made, and the offsets that it has written."""
        for call, state, durable_inode, durable_data in steps:
            if inode in state:
                self._add(call, *state[inode])
            if durable_inode == inode:
                self._make_durable(durable_data)

    def _add(self, call: str, content: Content, attributes: Attributes) -> None:
        if call in _WRITES and self._versions:  # A write lets a file grow sector by sector.
            grown = range(len(self._versions[-1]), len(content))
            self._sizes.update(grown[-grown.start % SECTOR_BYTES :: SECTOR_BYTES])
        if not self._versions:
            self._versions.append(type(content)())  # Everything is born empty.
        self._versions.append(content)
        self._attributes.append(attributes)
        self._sizes.add(len(content))

    def _make_durable(self, data: bytes | None) -> None:
        content = self._versions[-1]
        if data is None:
            self._versions, self._sizes, self._durable_writes = [content], {len(content)}, []
            self._attributes = self._attributes[-1:]
        elif len(data) > 1:  # The data are random, so they show where they went.
            assert isinstance(content, bytes)
            start = content.index(data)
            self._durable_writes.append((len(self._versions) - 1, range(start, start + len(data))))
            self._sizes = {size for size in self._sizes if size >= start + len(data)}

    def permits_file(self, data: bytes, attributes: Attributes) -> bool:
        if attributes not in self._attributes or len(data) not in self._sizes:
            return False

        oldest = np.zeros(len(data), int)  # For each byte, the first version that may come back.
        for index, written in self._durable_writes:
            oldest[written.start : written.stop] = index
        is_allowed = np.zeros(len(data), bool)
        for index, version in enumerate(self._versions):
            if not isinstance(version, bytes):
                return False  # It is a folder.
            padded = version[: len(data)].ljust(len(data), b"\0")
            is_equal = np.frombuffer(padded, np.uint8) == np.frombuffer(data, np.uint8)
            is_allowed |= is_equal & (oldest <= index)
        return bool(is_allowed.all())

    def listings(self, attributes: Attributes) -> list[dict[str, int]]:
        """Return the versions of a folder; none if it never had these ``attributes``."""
        folders = [version for version in self._versions if isinstance(version, dict)]
        return folders if attributes in self._attributes else []


def is_allowed(path: Path, inode: int | None, steps: Sequence[Step]) -> bool:
    """Return whether ``path`` may be what is left of ``inode``; ``None`` stands for no file."""
    if inode is None or not path.exists():
        return inode is None and not path.exists()
    allowed = Allowed(inode, steps)
    if path.is_file():
        return allowed.permits_file(path.read_bytes(), attributes_of(path))

    listings = allowed.listings(attributes_of(path))
    names = {child.name for child in path.iterdir()}.union(*listings)
    return bool(listings) and all(
        any(
            is_allowed(path / name, child, steps)
            for child in {listing.get(name) for listing in listings}
        )
        for name in names
    )


@pytest.mark.parametrize("batch", full_after(1, range(5)))
@pytest.mark.parametrize(
    ("torn", "syncs_directories"), [(False, False), (True, True), ("sectors", False)]
)
def test_a_power_loss_loses_only_what_posix_allows(
    tmp_path: Path, batch: int, torn: Tearing, *, syncs_directories: bool
) -> None:
    first = (3 * batch + [False, True, "sectors"].index(torn)) * SEEDS_PER_TEST
    with machine_in(tmp_path, syncs_directories=syncs_directories) as machine:
        for seed in range(first, first + SEEDS_PER_TEST):
            (machine.directory / str(seed)).mkdir()
        arguments = random_calls.__file__, str(first), str(SEEDS_PER_TEST)
        with machine.running(sys.executable, "-IS", *arguments) as process:

            def has_ended() -> bool:
                machine.supply.catch_up()  # A run does this at any time.
                return process.poll() is not None

            eventually(has_ended)
        assert process.returncode == 0
        before = machine.files()
        description = machine.cut(torn, seed=batch).description

    assert "not seen being opened" not in description
    steps: dict[int, list[Step]] = pickle.loads((tmp_path / "steps").read_bytes())  # noqa: S301
    folders = {seed: machine.directory / str(seed) for seed in steps}
    wrong = [
        seed
        for seed, path in folders.items()
        if not is_allowed(path, path.stat().st_ino, steps[seed])
    ]
    assert wrong == []

    # The control: to lose nothing at all would be allowed, too.
    after = machine.files()
    losses = Counter(Path(name).parts[0] for name in before if after.get(name) != before[name])
    assert len(losses) >= SEEDS_PER_TEST // 4
