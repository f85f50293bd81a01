"""Named random streams: sampling from one stream does not affect the others."""

from __future__ import annotations

import random
from hashlib import blake2b


def derive_rng(seed: int, *path: str) -> random.Random:
    """Return an independent random generator for ``seed``; the strings in ``path`` name it.

    Equal arguments give equal streams, in every process and on every machine.
    """
    digest = blake2b(str(seed).encode(), digest_size=32)
    for name in path:
        # The length prefix makes ("a", "bc") and ("ab", "c") different streams.
        digest.update(f"/{len(name)}:{name}".encode())
    return random.Random(int.from_bytes(digest.digest(), "big"))


class RandomStreams:
    """The named random generators of one run, which can be reseeded while they are in use."""

    def __init__(self, seed: int) -> None:
        self._seed = seed
        self._streams: dict[tuple[str, ...], random.Random] = {}

    def get(self, *path: str) -> random.Random:
        return self._streams.setdefault(path, derive_rng(self._seed, *path))

    def reseed(self, seed: int) -> None:
        self._seed = seed
        for path, rng in self._streams.items():
            rng.setstate(derive_rng(seed, *path).getstate())
