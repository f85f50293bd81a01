"""What a checker of isolation levels may assume about the order of each key's values."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyAssumptions:
    """Assumptions about each key by itself.

    ``sequential_keys``: all processes see the key's values in the same order.
    ``linearizable_keys``: that order also agrees with real time.
    ``final_reads``: pairs of a key and the index of an operation that read its final value, which
    comes after every write that was acknowledged before that read.
    ``committed_reads``: a transaction of unknown outcome counts as acknowledged once it was read.
    """

    sequential_keys: bool = False
    linearizable_keys: bool = False
    final_reads: frozenset[tuple[str, int]] = frozenset()
    committed_reads: bool = False
