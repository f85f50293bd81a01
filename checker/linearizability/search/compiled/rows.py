"""Compute state transitions, and compare and store the configurations of the compiled search.

A configuration is stored as a *row* of 64-bit words, which the package's docstring shows. New rows
are collected in the *pool*, ``Memory.pool``. The numbered pruning rules are listed in
``breadth_first.py``.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.base.jit import inner_jit, jit
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    ASK_MODEL,
    BLOCKED,
    COUNTER,
    DEFAULT_STATE,
    DOMINATED,
    EMPTY_KEY,
    EMPTY_TRAIL,
    EXPLORED,
    FRONTIER_SIZE,
    GOAL,
    GOALS,
    IN_EXPANSION,
    LANE_BITS,
    LANE_MEMBERS_MAX,
    LOOKUP,
    MISSES,
    NO_LANE,
    POOL_SIZE,
    STAMP,
    TRAILS,
    Memory,
    Problem,
    Window,
)
from hearsay.histories.columns.columns import Bools, Int32s, Int64s

STATE: Final = 0
"""The word of a row that has the state."""
DONE_START: Final = 1
"""The word of a row at which the mask ``done`` begins."""

REDUNDANT: Final = -1
"""The result of ``insert`` if the pool has a row that is at least as good."""
NO_ROOM: Final = -2
"""The result of ``insert`` if the pool is full."""
_MISSING: Final = -2
"""The result of ``step`` if the transition is not in the table yet and the model must be asked."""
_END_OF_BUCKET: Final = -1

_GUARDS: Final = 0x8000_8000_8000_8000 - 2**64
"""A bitmask of the top bit of each 16-bit lane in a word, as a signed integer."""
_DE_BRUIJN: Final = np.uint64(0x03F79D71B4CB0A89)
"""A constant in which every window of six bits is unique, so its top six bits reveal how far it was
shifted (Leiserson, Prokop & Randall 1998)."""
_DE_BRUIJN_INDEX: Final = np.zeros(64, dtype=np.int64)
"""A lookup table from the top six bits of ``_DE_BRUIJN << n`` to n, used by ``lowest_bit``."""
_DE_BRUIJN_INDEX[[(1 << bit) * 0x03F79D71B4CB0A89 >> 58 & 63 for bit in range(64)]] = np.arange(64)


@inner_jit
def hash_word(word: int) -> int:
    """Hash a word to a non-negative number with the finalizer of MurmurHash3."""
    bits = np.uint64(word)
    bits ^= bits >> np.uint64(33)
    bits *= np.uint64(0xFF51AFD7ED558CCD)
    bits ^= bits >> np.uint64(33)
    bits *= np.uint64(0xC4CEB9FE1A85EC53)
    bits ^= bits >> np.uint64(33)
    return np.int64(bits & np.uint64(0x7FFF_FFFF_FFFF_FFFF))


@inner_jit
def lowest_bit(word: int) -> int:
    """Return the index of the lowest set bit. ``word`` must not be zero."""
    return _DE_BRUIJN_INDEX[np.uint64(word & -word) * _DE_BRUIJN >> np.uint64(58)]


@inner_jit
def bit_of(i: int) -> int:
    """Return the mask for bit ``i`` of a multi-word bitmask, within its 64-bit word."""
    return np.int64(1) << np.int64(i & 63)


@inner_jit
def word_of(slot: int) -> int:
    """Return the word of a multi-word bitmask that has the bit ``slot``."""
    return slot >> 6


@inner_jit
def pending_start(words: int) -> int:
    """Return where the mask ``pending`` begins in a row, if each mask has ``words`` words."""
    return DONE_START + words


@inner_jit
def lanes_start(words: int) -> int:
    return DONE_START + 2 * words


@inner_jit
def lane_index(words: int, lane: int) -> int:
    """Return the word of a row that has the counter of ``lane``; each word has four."""
    return lanes_start(words) + (lane >> 2)


@inner_jit
def lane_shift(lane: int) -> int:
    """Return the bit at which the counter of ``lane`` begins in its word."""
    return np.int64(LANE_BITS * (lane & 3))


@inner_jit
def used_in_lane(row: Int64s, words: int, lane: int) -> int:
    """Return how many ops of ``lane`` have taken effect in ``row``."""
    return (row[lane_index(words, lane)] >> lane_shift(lane)) & LANE_MEMBERS_MAX


@inner_jit
def step(mode: int, problem: Problem, memory: Memory, state: int, kind: int) -> int:
    """Apply an operation of this kind to ``state``, and return the next state.

    Return ``BLOCKED`` if the op's answer does not fit the state. Return ``_MISSING`` if the
    transition is not known yet; it is then noted in ``memory.misses``, for the JIT function's
    caller to get from the Python model. Both are negative, and no state is.
    """
    # Each kind of op requires the state ``need`` and leaves the state ``put``; see ``problem.py``.
    need, put = problem.need, problem.put
    if mode == COUNTER:
        total = state + put[kind]
        return total if need[kind] == ANY or need[kind] == total else BLOCKED
    if need[kind] != ANY and need[kind] != state:
        return BLOCKED
    if put[kind] != LOOKUP:
        return state if put[kind] == ANY else put[kind]

    # Look the transition up in the hash table, with linear probing.
    key = state * np.int64(need.size) + kind
    mask = memory.step_keys.size - 1
    i = hash_word(key) & mask
    while memory.step_keys[i] != EMPTY_KEY:
        if memory.step_keys[i] == key:
            return memory.step_values[i]
        i = (i + 1) & mask

    if memory.scalars[DEFAULT_STATE] != ASK_MODEL:
        return memory.scalars[DEFAULT_STATE]
    count = memory.scalars[MISSES]
    if count < memory.misses.size:
        memory.misses[count] = key
        memory.scalars[MISSES] = count + 1
    return _MISSING


@inner_jit
def copy(target: Int64s, source: Int64s) -> None:
    """Copy an array word by word, because numba allocates memory for a slice assignment."""
    for i in range(source.size):
        target[i] = source[i]


@inner_jit
def _dominates(window: Window, better: Int64s, worse: Int64s, words: int) -> bool:
    """Return whether the configuration ``better`` makes the configuration ``worse`` redundant.

    The caller has checked that they have the same state and have linearized the same answered
    writes. Two conditions remain (rules 4 and 8: see ``breadth_first.py``):

    - ``better`` has linearized every read that ``worse`` has.
    - For each indeterminate op that is still unused in ``worse``, ``better`` has an unused op that
      can do the same (see ``_has_substitutes``).
    """
    for i in range(pending_start(words), lanes_start(words)):
        if better[i] & ~worse[i]:
            return False
    for i in range(lanes_start(words), better.size):
        # One subtraction compares four lanes: it clears a guard bit where ``better`` used more.
        if ((worse[i] | _GUARDS) - better[i]) & _GUARDS != _GUARDS:
            return _has_substitutes(window, better, worse, words)
    return True


@inner_jit
def _has_substitutes(window: Window, better: Int64s, worse: Int64s, words: int) -> bool:
    """Return whether ``better`` has indeterminate ops left that can do all that ``worse``'s can.

    Both are configurations, and an op is *left* if it is not linearized yet. For example, if
    ``worse`` has one "cas 1 to 5" left, ``better`` needs one too, or else a spare "write 5" (rule 8
    in ``breadth_first.py``).
    """
    # For each lane of writes, count how many more ``better`` has left than ``worse``, minus those
    # that must stand in for a compare-and-set to the same value.
    spare_writes = window.spare_writes
    for lane in range(spare_writes.size):
        spare_writes[lane] = 0
    for lane in range(spare_writes.size):
        extra_used = used_in_lane(better, words, lane) - used_in_lane(worse, words, lane)
        substitute = window.substitute_lane[lane]
        if substitute == lane:  # This is a lane of writes.
            spare_writes[lane] -= extra_used
        elif extra_used > 0:
            if substitute == NO_LANE:
                return False
            spare_writes[substitute] -= extra_used  # Each missing cas takes a write.
    for lane in range(spare_writes.size):
        if spare_writes[lane] < 0:
            return False
    return True


@inner_jit
def insert(window: Window, memory: Memory, row: Int64s, flag: int, words: int) -> int:
    """Add the configuration ``row`` to ``memory.pool``, unless the pool has one at least as good.

    Configurations that ``row`` makes redundant are marked ``DOMINATED``. Return the new index in
    the pool, or else ``REDUNDANT`` or ``NO_ROOM``, which are negative.

    Args:
        flag: ``GOAL`` if ``row`` has linearized the op that is now completing, else ``LACKS_OP``.
        words: The number of 64-bit words in each bitmask of a configuration.
    """
    scalars, pool, pool_flag = memory.scalars, memory.pool, memory.pool_flag
    bucket = _bucket_of(memory, row, flag, words)
    # A bucket with an old stamp counts as empty, so that the table never needs clearing.
    first = memory.heads[bucket] if memory.stamps[bucket] == scalars[STAMP] else _END_OF_BUCKET

    # Look in the bucket for a row that makes the new one redundant.
    i = first
    while i != _END_OF_BUCKET:
        same_key = pool_flag[i] == flag and _has_same_key(pool[i], row, words)
        if same_key and _dominates(window, pool[i], row, words):
            return REDUNDANT
        i = memory.pool_next[i]
    if scalars[POOL_SIZE] == pool.shape[0]:
        return NO_ROOM

    # Mark the rows that the new one makes redundant.
    i = first
    while i != _END_OF_BUCKET:
        same_key = pool_flag[i] == flag and _has_same_key(pool[i], row, words)
        if same_key and _dominates(window, row, pool[i], words):
            pool_flag[i] = DOMINATED
            if flag == GOAL:
                scalars[GOALS] -= 1
        i = memory.pool_next[i]

    i = scalars[POOL_SIZE]
    copy(pool[i], row)
    pool_flag[i] = flag
    memory.pool_next[i] = first
    memory.heads[bucket] = i
    memory.stamps[bucket] = scalars[STAMP]
    scalars[POOL_SIZE] = i + 1
    scalars[EXPLORED] += 1
    if flag == GOAL:
        scalars[GOALS] += 1
    return i


@inner_jit
def _bucket_of(memory: Memory, row: Int64s, flag: int, words: int) -> int:
    """Return the hash bucket of the configuration ``row``; the arguments are as for ``insert``."""
    key = row[STATE] * 2 + flag
    for i in range(DONE_START, pending_start(words)):
        key = hash_word(key) ^ row[i]
    return hash_word(key) & (memory.heads.size - 1)


@inner_jit
def _has_same_key(one: Int64s, other: Int64s, words: int) -> bool:
    """Return whether two configurations agree on the state, and on the mask ``done``."""
    for i in range(pending_start(words)):
        if one[i] != other[i]:
            return False
    return True


@jit
def rehash(memory: Memory, words: int) -> None:
    """Rebuild the hash table of the configurations in ``memory.pool``, after the pool has grown."""
    scalars = memory.scalars
    for i in range(scalars[POOL_SIZE]):
        if memory.pool_flag[i] == DOMINATED:
            continue
        bucket = _bucket_of(memory, memory.pool[i], memory.pool_flag[i], words)
        is_current = memory.stamps[bucket] == scalars[STAMP]
        memory.pool_next[i] = memory.heads[bucket] if is_current else _END_OF_BUCKET
        memory.heads[bucket] = i
        memory.stamps[bucket] = scalars[STAMP]


@jit
def insert_steps(memory: Memory, keys: Int64s, values: Int64s) -> None:
    """Add state transitions to the hash table in ``memory``, which must have room for them."""
    mask = memory.step_keys.size - 1
    for number in range(keys.size):
        i = hash_word(keys[number]) & mask
        while memory.step_keys[i] != EMPTY_KEY and memory.step_keys[i] != keys[number]:
            i = (i + 1) & mask
        memory.step_keys[i] = keys[number]
        memory.step_values[i] = values[number]


@jit
def compact_trails(memory: Memory, roots: Int32s) -> None:
    """Free the unused entries of the recorded linearizations, and renumber the rest.

    The linearizations are linked lists in ``memory.trail_op``. An entry is in use if it is
    reachable from a current configuration or from ``roots``, which is updated in place.
    """
    scalars = memory.scalars
    count = scalars[TRAILS]
    in_use = np.zeros(count, dtype=np.bool_)
    _mark_all(memory, in_use, roots)

    # The extra, last entry is what ``EMPTY_TRAIL`` (-1) selects, so that it maps to itself.
    new_index = np.full(count + 1, EMPTY_TRAIL, dtype=np.int32)
    # Move the marked entries to the front. A parent precedes its children, so it has moved already.
    kept = 0
    for i in range(count):
        if in_use[i]:
            memory.trail_op[kept] = memory.trail_op[i]
            memory.trail_parent[kept] = new_index[memory.trail_parent[i]]
            new_index[i] = kept
            kept += 1

    for i in range(roots.size):
        roots[i] = new_index[roots[i]]
    for i in range(scalars[FRONTIER_SIZE]):
        memory.frontier_trail[i] = new_index[memory.frontier_trail[i]]
    if scalars[IN_EXPANSION]:
        for i in range(scalars[POOL_SIZE]):
            memory.pool_trail[i] = new_index[memory.pool_trail[i]]
    scalars[TRAILS] = kept


@inner_jit
def _mark_all(memory: Memory, in_use: Bools, roots: Int32s) -> None:
    """Mark the linearizations of all current configurations, and those that end at ``roots``."""
    scalars = memory.scalars
    for i in range(scalars[FRONTIER_SIZE]):
        _mark(memory, in_use, memory.frontier_trail[i])
    if scalars[IN_EXPANSION]:
        for i in range(scalars[POOL_SIZE]):
            _mark(memory, in_use, memory.pool_trail[i])
    for i in range(roots.size):
        _mark(memory, in_use, roots[i])


@inner_jit
def _mark(memory: Memory, in_use: Bools, trail: int) -> None:
    """Mark the entries of the linearization that ends at ``trail``."""
    while trail != EMPTY_TRAIL and not in_use[trail]:
        in_use[trail] = True
        trail = memory.trail_parent[trail]


@inner_jit
def append_to_trail(memory: Memory, trail: int, op: int) -> int:
    """Append ``op`` to a recorded linearization, and return the index of the new entry.

    The linearization is a linked list whose last entry so far is ``memory.trail_op[trail]``.
    """
    i = memory.scalars[TRAILS]
    memory.trail_op[i] = op
    memory.trail_parent[i] = trail
    memory.scalars[TRAILS] = i + 1
    return i
