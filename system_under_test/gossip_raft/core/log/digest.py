"""Digests that let logs of different nodes be compared by one integer.

Every digest is an unsigned 64-bit integer: blake2b with ``digest_size=8``, read big-endian. The
digest of an entry covers the UTF-8 text of Python's ``repr`` of ``(session, commands)``, so equal
requests have equal digests at any position. The results of executing an entry are hashed in the
same way. The chained digest H[i] also covers the term of entry i and all earlier entries (+
concatenates)::

    H[0] = 0
    H[i] = blake2b(H[i-1] + term[i] + digest[i])    each as 8 bytes, big-endian
"""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import blake2b
from struct import Struct
from typing import Final

from hearsay.system_under_test.gossip_raft.core.types import (
    APPLIED,
    Entry,
    Result,
)

_CHAINED: Final = Struct(">QQQ")


def entry_digest(entry: Entry) -> int:
    """Return the digest of the entry's session and commands; term and index are not hashed."""
    memo = entry.digest_memo
    if not memo:
        memo.append(_digest(repr((entry.session, entry.commands)).encode()))
    return memo[0]


def results_digest(results: tuple[Result, ...]) -> int:
    if len(results) == 1 and results[0] is APPLIED:
        return _APPLIED_DIGEST
    return _digest(repr(results).encode())


def chain_digest(previous: int, term: int, digest: int) -> int:
    """Extend the hash of a log, ``previous``, by one entry with the given term and digest."""
    return _digest(_CHAINED.pack(previous, term, digest))


def log_digest(entries: Iterable[Entry], before: int = 0) -> int:
    """Return the chained digest after ``entries``, continuing from the digest ``before``."""
    value = before
    for entry in entries:
        value = chain_digest(value, entry.term, entry_digest(entry))
    return value


def image_digest(image: bytes) -> int:
    """Return the digest of a snapshot's image."""
    return _digest(image)


def _digest(data: bytes) -> int:
    return int.from_bytes(blake2b(data, digest_size=8).digest(), "big")


_APPLIED_DIGEST: Final = _digest(repr((APPLIED,)).encode())
"""The precomputed digest of the most common result: one command succeeded and returned nothing."""
