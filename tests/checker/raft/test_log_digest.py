from __future__ import annotations

from hashlib import blake2b

import pytest

from hearsay.checker.raft.log_digest import EMPTY_DIGEST, OutOfRange, chain_digest
from tests.checker.raft.scripts import chain


def test_the_empty_log_has_digest_zero() -> None:
    assert chain(()) == EMPTY_DIGEST == 0


def test_the_chain_is_blake2b_over_big_endian_words() -> None:
    first = int.from_bytes(
        blake2b(bytes(8) + bytes([0] * 7 + [3]) + bytes([255] * 8), digest_size=8).digest(), "big"
    )
    assert chain_digest(EMPTY_DIGEST, 3, 2**64 - 1) == first
    assert chain([(3, 2**64 - 1), (4, 5)]) == chain_digest(first, 4, 5)


@pytest.mark.parametrize(("term", "digest"), [(-1, 0), (0, -1), (0, 2**64)])
def test_numbers_beyond_64_unsigned_bits_are_refused(term: int, digest: int) -> None:
    with pytest.raises(OutOfRange, match="unsigned 64-bit"):
        chain_digest(EMPTY_DIGEST, term, digest)
