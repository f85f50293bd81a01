"""Compute the chained digest of a log: a hash of all entries that identifies the log in traces."""

from __future__ import annotations

from hashlib import blake2b
from struct import Struct, error
from typing import Final

EMPTY_DIGEST: Final = 0
"""The digest of the log without entries."""


class OutOfRange(ValueError):
    """A number in a trace is not an unsigned 64-bit integer."""


_LINK: Final = Struct(">QQQ")


def chain_digest(previous: int, term: int, digest: int) -> int:
    """Return a log's digest after appending an entry; ``previous`` is the digest before that.

    ``term`` and ``digest`` describe the new entry. The arguments and the result are unsigned 64-bit
    integers: ``blake2b(previous || term || digest, digest_size=8)``, every part big-endian.

    Raises:
        OutOfRange: A number is out of range; the program that wrote the trace is at fault.
    """
    try:
        block = _LINK.pack(previous, term, digest)
    except error as problem:
        raise OutOfRange(
            f"term {term} or digest {digest} of an entry is not an unsigned 64-bit number"
        ) from problem
    return int.from_bytes(blake2b(block, digest_size=8).digest(), "big")
