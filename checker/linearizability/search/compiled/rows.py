"""Compute state transitions, and compare and store the configurations of the compiled search.

A configuration is stored as a *row* of 64-bit words, which the package's docstring shows. New rows
are collected in the *pool*, ``Memory.pool``. The numbered pruning rules are listed in
``kernel.py``.

Numba recompiles a cached kernel only if the file that defines it has changed.  Hearsay's commands
and tests work around that (``hearsay/base/kernel_cache.py``).  In any other program, touch
``kernel.py`` after a change in this file.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from hearsay.checker.kernels.jit import bare_inner_jit, bare_jit, inner_jit, jit
from hearsay.checker.linearizability.search.compiled.problem import (
    ANY,
    ASK,
    COUNTER,
    COVERED,
    EXPLORED,
    GOAL,
    GOALS,
    IN_WAVE,
    LANE_BITS,
    MISSES,
    OTHERWISE,
    POOL,
    ROWS,
    STAMP,
    TRAILS,
    Guess,
    Memory,
    Problem,
    Tried,
    Window,
)
from hearsay.histories.columns import Int32s, Int64s

_BLOCKED: Final = -1
"""The result of ``step`` if the op's answer does not fit the state."""
_MISSING: Final = -2
"""The result of ``step`` if the transition is not in the table yet and the model must be asked."""
_GUARDS: Final = -0x7FFF_7FFF_7FFF_8000
"""A bitmask of the top bit of each 16-bit lane in a word, as a signed integer."""
_DE_BRUIJN: Final = np.uint64(0x03F79D71B4CB0A89)
"""A constant in which every window of six bits is unique, so its top six bits reveal how far it was
shifted (Leiserson, Prokop & Randall 1998)."""
_NUMBERS: Final = np.zeros(64, dtype=np.int64)
"""A lookup table from the top six bits of ``_DE_BRUIJN << n`` to n, used by ``lowest``."""
_NUMBERS[[(1 << bit) * 0x03F79D71B4CB0A89 >> 58 & 63 for bit in range(64)]] = np.arange(64)


@bare_inner_jit
def mix(word: int) -> int:
    """Hash a word to a non-negative number with the finalizer of MurmurHash3."""
    bits = np.uint64(word)
    bits ^= bits >> np.uint64(33)
    bits *= np.uint64(0xFF51AFD7ED558CCD)
    bits ^= bits >> np.uint64(33)
    bits *= np.uint64(0xC4CEB9FE1A85EC53)
    bits ^= bits >> np.uint64(33)
    return np.int64(bits & np.uint64(0x7FFF_FFFF_FFFF_FFFF))


@bare_inner_jit
def lowest(word: int) -> int:
    """Return the index of the lowest set bit. ``word`` must not be zero."""
    return _NUMBERS[np.uint64(word & -word) * _DE_BRUIJN >> np.uint64(58)]


@bare_inner_jit
def bit_of(at: int) -> int:
    """Return the mask for bit ``at`` of a multi-word bitmask, within its 64-bit word."""
    return np.int64(1) << np.int64(at & 63)


@bare_inner_jit
def step(mode: int, problem: Problem | Guess, memory: Memory | Tried, state: int, kind: int) -> int:
    """Apply an operation of this kind to ``state``, and return the next state.

    Return ``_BLOCKED`` if the op's answer does not fit the state. Return ``_MISSING`` if the
    transition is not known yet; it is then noted in ``memory.misses``, for the kernel's caller to
    get from the Python model.

    For a register, "cas 1 to 5" has ``problem.need[kind]`` 1 and ``problem.put[kind]`` 5. A write
    has the need ``ANY``, and a read has the put ``ANY``. A put of ``ASK`` means that the next state
    is looked up in ``memory``. If ``mode`` is ``COUNTER``, the put is added to the state, and the
    need is compared with the new sum.
    """
    need, put = problem.need, problem.put
    if mode == COUNTER:
        total = state + put[kind]
        return total if need[kind] == ANY or need[kind] == total else _BLOCKED
    if need[kind] != ANY and need[kind] != state:
        return _BLOCKED
    if put[kind] != ASK:
        return state if put[kind] == ANY else put[kind]
    key = state * np.int64(need.size) + kind
    last = memory.step_keys.size - 1
    at = mix(key) & last
    while memory.step_keys[at] != -1:
        if memory.step_keys[at] == key:
            return memory.step_values[at]
        at = (at + 1) & last
    if memory.scalars[OTHERWISE] != ASK:
        return memory.scalars[OTHERWISE]
    count = memory.scalars[MISSES]
    if count < memory.misses.size:
        memory.misses[count] = key
        memory.scalars[MISSES] = count + 1
    return _MISSING


@bare_inner_jit
def copy(target: Int64s, source: Int64s) -> None:
    """Copy an array word by word, because numba allocates memory for a slice assignment."""
    for at in range(source.size):
        target[at] = source[at]


@bare_inner_jit
def _covers(window: Window, better: Int64s, worse: Int64s, words: int) -> bool:
    """Return whether the configuration ``better`` makes the configuration ``worse`` redundant.

    The caller has checked that they have the same state and have linearized the same answered
    writes. Two conditions remain (rules 4 and 9: see ``kernel.py``):

    - ``better`` has linearized every read that ``worse`` has.
    - For each indeterminate op that is still unused in ``worse``, ``better`` has an unused op that
      can do the same (see ``_makes_up``).
    """
    for at in range(1 + words, 1 + 2 * words):
        if better[at] & ~worse[at]:
            return False
    for at in range(1 + 2 * words, better.size):
        # One subtraction compares four lanes: it clears a guard bit where ``better`` used more.
        if ((worse[at] | _GUARDS) - better[at]) & _GUARDS != _GUARDS:
            return _makes_up(window, better, worse, words)
    return True


@bare_inner_jit
def _makes_up(window: Window, better: Int64s, worse: Int64s, words: int) -> bool:
    """Return whether ``better`` has indeterminate ops left that can do all that ``worse``'s can.

    Both are configurations, and an op is *left* if it is not linearized yet. For example, if
    ``worse`` has one "cas 1 to 5" left, ``better`` needs one too, or else a spare "write 5" (rule 9
    in ``kernel.py``).
    """
    # ``slack`` counts, per lane of writes, how many more ``better`` has left than ``worse``, minus
    # the writes that must stand in for a compare-and-set to the same value.
    slack = window.slack
    for lane in range(slack.size):
        slack[lane] = 0
    for lane in range(slack.size):
        place = 1 + 2 * words + (lane >> 2)
        shift = np.int64(LANE_BITS * (lane & 3))
        more = (better[place] >> shift & 0x7FFF) - (worse[place] >> shift & 0x7FFF)
        writer = window.lane_writer[lane]
        if more > 0 and writer < 0:
            return False
        if writer == lane or more > 0:
            slack[writer] -= more
    for lane in range(slack.size):
        if slack[lane] < 0:
            return False
    return True


@bare_inner_jit
def insert(window: Window, memory: Memory, row: Int64s, flag: int, words: int) -> int:
    """Add the configuration ``row`` to ``memory.pool``, unless the pool has one at least as good.

    Configurations that ``row`` makes redundant are marked ``COVERED``. Return the new index in the
    pool, -1 if ``row`` is itself redundant, or -2 if the pool is full.

    Args:
        flag: ``GOAL`` if ``row`` has linearized the op that is now completing, else ``PASSED``.
        words: The number of 64-bit words in each bitmask of a configuration.
    """
    scalars, pool, pool_flag = memory.scalars, memory.pool, memory.pool_flag
    home = _home(memory, row, flag, words)
    first = memory.heads[home] if memory.stamps[home] == scalars[STAMP] else -1
    at = first
    while at != -1:
        alike = pool_flag[at] == flag and _is_alike(pool[at], row, words)
        if alike and _covers(window, pool[at], row, words):
            return -1
        at = memory.pool_next[at]
    if scalars[POOL] == pool.shape[0]:
        return -2
    at = first
    while at != -1:
        alike = pool_flag[at] == flag and _is_alike(pool[at], row, words)
        if alike and _covers(window, row, pool[at], words):
            pool_flag[at] = COVERED
            scalars[GOALS] -= flag == GOAL
        at = memory.pool_next[at]
    at = scalars[POOL]
    copy(pool[at], row)
    pool_flag[at] = flag
    memory.pool_next[at] = first
    memory.heads[home] = at
    memory.stamps[home] = scalars[STAMP]
    scalars[POOL] = at + 1
    scalars[EXPLORED] += 1
    scalars[GOALS] += flag == GOAL
    return at


@bare_inner_jit
def _home(memory: Memory, row: Int64s, flag: int, words: int) -> int:
    """Return the hash bucket of the configuration ``row``; the arguments are as for ``insert``."""
    key = row[0] * 2 + flag
    for at in range(1, 1 + words):
        key = mix(key) ^ row[at]
    return mix(key) & (memory.heads.size - 1)


@bare_inner_jit
def _is_alike(one: Int64s, other: Int64s, words: int) -> bool:
    """Return whether two configurations agree on the state and on the answered writes done.

    The state is word 0. The next ``words`` words have a bit for each answered op in flight that may
    change the state; the bit is set once the op is linearized.
    """
    for at in range(1 + words):
        if one[at] != other[at]:
            return False
    return True


@bare_jit
def rehash(memory: Memory, words: int) -> None:
    """Rebuild the hash table of the configurations in ``memory.pool``, after the pool has grown."""
    scalars = memory.scalars
    for at in range(scalars[POOL]):
        if memory.pool_flag[at] == COVERED:
            continue
        home = _home(memory, memory.pool[at], memory.pool_flag[at], words)
        known = memory.stamps[home] == scalars[STAMP]
        memory.pool_next[at] = memory.heads[home] if known else -1
        memory.heads[home] = at
        memory.stamps[home] = scalars[STAMP]


@bare_jit
def learn(memory: Memory | Tried, keys: Int64s, values: Int64s) -> None:
    """Add state transitions to the hash table in ``memory``, which must have room for them."""
    last = memory.step_keys.size - 1
    for number in range(keys.size):
        at = mix(keys[number]) & last
        while memory.step_keys[at] != -1 and memory.step_keys[at] != keys[number]:
            at = (at + 1) & last
        memory.step_keys[at] = keys[number]
        memory.step_values[at] = values[number]


@jit
def compact(memory: Memory, roots: Int32s) -> None:
    """Free the unused entries of the recorded linearizations, and renumber the rest.

    The linearizations are linked lists in ``memory.trail_op``. An entry is in use if it is
    reachable from a current configuration or from ``roots``, which is updated in place.
    """
    scalars = memory.scalars
    count = scalars[TRAILS]
    # The extra entry is for trail -1, the empty order: it must stay -1.
    moved = np.full(count + 1, -1, dtype=np.int32)
    for at in range(scalars[ROWS]):
        _mark(memory, moved, memory.frontier_trail[at])
    if scalars[IN_WAVE]:
        for at in range(scalars[POOL]):
            _mark(memory, moved, memory.pool_trail[at])
    for at in range(roots.size):
        _mark(memory, moved, roots[at])
    kept = 0
    for at in range(count):
        if moved[at] >= 0:
            memory.trail_op[kept] = memory.trail_op[at]
            parent = memory.trail_parent[at]
            memory.trail_parent[kept] = moved[parent] if parent >= 0 else -1
            moved[at] = kept
            kept += 1
    for at in range(roots.size):
        roots[at] = moved[roots[at]]
    for at in range(scalars[ROWS]):
        memory.frontier_trail[at] = moved[memory.frontier_trail[at]]
    if scalars[IN_WAVE]:
        for at in range(scalars[POOL]):
            memory.pool_trail[at] = moved[memory.pool_trail[at]]
    scalars[TRAILS] = kept


@inner_jit
def _mark(memory: Memory, moved: Int32s, trail: int) -> None:
    """Mark one linked list of ops as in use: the mark phase of the garbage collector ``compact``.

    Follow ``memory.trail_parent`` from the index ``trail``, and set ``moved[i]`` to 0 for each
    index i on the way. Unmarked indices have -1.
    """
    while trail >= 0 and moved[trail] < 0:
        moved[trail] = 0
        trail = memory.trail_parent[trail]


@bare_inner_jit
def append_to_trail(memory: Memory, trail: int, op: int) -> int:
    """Append ``op`` to a recorded linearization, and return the index of the new entry.

    The linearization is a linked list whose last entry so far is ``memory.trail_op[trail]``.
    """
    at = memory.scalars[TRAILS]
    memory.trail_op[at] = op
    memory.trail_parent[at] = trail
    memory.scalars[TRAILS] = at + 1
    return at
