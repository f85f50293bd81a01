"""Decide whether a lock or semaphore is linearizable, if each owner makes one call at a time.

Let each acquire call take effect as late as possible, at its completion, and each release as early
as possible, at its invocation. That leaves the fewest permits held at any moment. If even then too
many are held, nothing explains the history.

Example: a acquires a mutex in [0, 5] and releases it in [8, 10], and b acquires it in [3, 9]. So a
holds it from time 5 to time 8, and b from time 9 on. Had b acquired it in [3, 7], both would have
held it at time 7.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

import numpy as np

from hearsay.checker.jit.decorators import inner_jit, jit
from hearsay.checker.jit.sorting import argsort
from hearsay.checker.linearizability.answer import Answer, Linearizable, Undecided
from hearsay.checker.linearizability.near_linear.base import (
    FAILED,
    OK,
    PatternCounterexample,
    Rows,
    counterexample_of,
)
from hearsay.histories.columns import Int64s

_CALLS: Final = ("acquire", "release")
_ACQUIRE, _RELEASE = range(2)

(
    _VALID,
    _UNSUPPORTED,
    _OVERLAP,
    _INDETERMINATE,
    _NOT_HELD,
    _TOO_MANY_HOLDERS,
    _STALE_TOKEN,
    _TIED,
) = range(8)
_REASONS: Final = {
    _UNSUPPORTED: "the history has an operation that this lock model does not support",
    _OVERLAP: "an owner had two calls in flight at the same time",
    _INDETERMINATE: (
        "cannot order the calls of a lock owner that went on after an indeterminate call"
    ),
    _TIED: "cannot order fencing tokens whose acquisitions completed at the same moment",
}
_HINTS: Final = {
    _NOT_HELD: "this owner did not hold the lock",
    _TOO_MANY_HOLDERS: "other owners held the lock during the whole acquire call",
    _STALE_TOKEN: "the fencing token is not larger than one that the lock gave out earlier",
}


class LockKind(Enum):
    """The kind of a lock.

    JIT functions receive its integer ``value`` as their argument ``lock``.
    """

    PERMITS = 0
    """A semaphore: there are a number of permits, of which an owner may hold several."""
    REENTRANT = 1
    """One owner holds the lock at a time, and may acquire it again."""
    FENCED = 2
    """One owner holds the lock at a time, and gets a larger token than all earlier owners."""


_PERMITS: Final = LockKind.PERMITS.value
_REENTRANT: Final = LockKind.REENTRANT.value
_FENCED: Final = LockKind.FENCED.value


def decide_keys(
    rows: Rows, lock: LockKind = LockKind.PERMITS, permits: int = 1
) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its lock are linearizable.

    The algorithm covers histories in which each owner made one call at a time, and none after an
    indeterminate call. A mutex that only its owner may release is a semaphore with one permit.

    Correctness: An owner's permits depend on its own calls alone, whose order is known. Place each
    acquisition at its completion and each release at its invocation. This placement keeps every
    owner's order and leaves the fewest permits held at every moment, so if it fails, all others
    fail too. For the same reason, assume that an indeterminate acquisition never happened and that
    an indeterminate release happened immediately. Fencing tokens must also grow in the order of the
    acquisitions. A fenced lock has one holder at a time, so the acquisitions have no other possible
    order.

    Cost: O(n log n).
    """
    effect_time = np.empty(rows.row.size, dtype=np.int64)
    codes = np.zeros(rows.key_count, dtype=np.int64)
    culprits = np.full((rows.key_count, 2), -1, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    requested = _integers(rows, rows.expected)
    token = _tokens(rows)
    _decide(
        rows.starts,
        kind,
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.process,
        rows.argument,
        requested,
        token,
        len(rows.values),
        lock.value,
        permits,
        codes,
        culprits,
        effect_time,
    )
    return [
        _answer(rows, key, effect_time, code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


_NO_TOKEN: Final = -1
_NO_INTEGER: Final = -2
_NEVER: Final = -1


def _integers(rows: Rows, numbers: Int64s) -> Int64s:
    """Return the integers at the indices ``numbers`` of ``rows.values``.

    Any value that is not an integer from 0 to 2**31 - 1 becomes ``_NO_INTEGER``.
    """
    used = np.unique(numbers)
    table = np.full(len(rows.values) + 1, _NO_INTEGER, dtype=np.int64)
    for number in used[used >= 0].tolist():
        value = rows.values[number]
        if type(value) is int and 0 <= value < 2**31:
            table[number] = value
    return table[numbers]


def _tokens(rows: Rows) -> Int64s:
    return np.where(rows.result >= 0, _integers(rows, rows.result), _NO_TOKEN)


def _answer(
    rows: Rows, key: int, effect_time: Int64s, code: int, culprits: list[int]
) -> Answer[PatternCounterexample]:
    if code == _VALID:
        return Linearizable(lambda: _linearization(rows, key, effect_time))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, effect_time, code, culprits[0])


def _violation(
    rows: Rows, key: int, effect_time: Int64s, code: int, i: int
) -> PatternCounterexample:
    """Build the proof of a violation found at the op with index ``i``; ``code`` says which kind.

    The evidence has the relevant calls (see ``_session``) of each lock owner involved.
    """
    if code == _NOT_HELD:
        owner_rows = [other for other in _session(rows, key, i) if other <= i]
        return counterexample_of(set(owner_rows), [i], _HINTS[code])
    if code == _STALE_TOKEN:
        order = [other for other in _linearization(rows, key, effect_time).tolist() if other != i]
        acquired = [
            other
            for other in order
            if rows.kinds(*_CALLS)[other] == _ACQUIRE and effect_time[other] <= effect_time[i]
        ]
        with_token = [
            position for position, other in enumerate(acquired) if rows.result[other] >= 0
        ]
        culprits = [*acquired[with_token[-1] if with_token else 0 :], i]
        evidence = {other for each in culprits for other in _session(rows, key, each)}
        return counterexample_of(evidence, culprits, _HINTS[code])
    kind = rows.kinds(*_CALLS)
    low, high = rows.span(key)
    begun = (effect_time[low:high] <= effect_time[i]) & (effect_time[low:high] != _NEVER)
    owners = set(rows.argument[low:high][begun & (kind[low:high] == _ACQUIRE)].tolist())
    evidence = set(_session(rows, key, i))
    culprits = [i]
    amount = np.where(kind == _ACQUIRE, 1, -1) * _integers(rows, rows.expected)
    for owner in sorted(owners - {int(rows.argument[i])}):
        of_owner = np.flatnonzero(begun & (rows.argument[low:high] == owner)) + low
        if amount[of_owner].sum() > 0:
            session = _session(rows, key, int(of_owner[-1]))
            evidence |= set(session)
            culprits.append(session[0])
    return counterexample_of(evidence, culprits[::-1], _HINTS[code])


def _session(rows: Rows, key: int, i: int) -> list[int]:
    """Return the rows of the session that contains row ``i``.

    A session is a run of one owner's calls that begins and ends with that owner holding no permit.
    """
    low, high = rows.span(key)
    owner_rows = (rows.argument[low:high] == rows.argument[i]) & (rows.outcome[low:high] != FAILED)
    kind = rows.kinds(*_CALLS)
    amount = _integers(rows, rows.expected)
    session: list[int] = []
    held = 0
    for other in (np.flatnonzero(owner_rows) + low).tolist():
        if held == 0:
            if i in session:
                break
            session = []
        session.append(other)
        held += int(amount[other]) if kind[other] == _ACQUIRE else -int(amount[other])
        held = max(held, 0)
    return session


def _linearization(rows: Rows, key: int, effect_time: Int64s) -> Int64s:
    low, high = rows.span(key)
    release = rows.kinds(*_CALLS)[low:high] == _RELEASE
    order = np.lexsort((~release, effect_time[low:high]))
    return np.asarray(low + order[effect_time[low:high][order] != _NEVER])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, process, owner, requested, token, values, lock,
    permits, codes, culprits, effect_time,
):  # fmt: skip
    latest = np.full(values + 1, -1, dtype=np.int64)
    held = np.zeros(values + 1, dtype=np.int64)
    delta = np.zeros(kind.size, dtype=np.int64)
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        codes[key] = _check_owners(
            low, high, kind, outcome, invoked, completed, process, owner, requested, lock,
            latest, held, culprits[key], effect_time, delta,
        )  # fmt: skip
        if codes[key] == _VALID:
            codes[key] = _check_permits(
                low, high, kind, token, lock, permits, culprits[key], effect_time, delta
            )
        for i in range(low, high):
            latest[owner[i]], held[owner[i]] = -1, 0


@inner_jit
def _check_owners(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, process, owner, requested, lock,
    latest, held, culprits, effect_time, delta,
):  # fmt: skip
    """Go through each owner's calls, and choose when each takes effect (``effect_time``).

    ``delta`` receives each call's effect on the number of permits held; a mutex has one permit.
    Return ``_VALID``, ``_NOT_HELD`` if an owner released what it did not hold, or another code if
    this algorithm cannot check the history.
    """
    for i in range(low, high):
        effect_time[i] = _NEVER
        if outcome[i] == FAILED:
            continue
        if kind[i] < 0 or requested[i] < 1 or (lock != _PERMITS and requested[i] != 1):
            return _UNSUPPORTED
        before = latest[owner[i]]
        if before >= 0:
            if outcome[before] != OK:
                return _INDETERMINATE
            touches = completed[before] == invoked[i] and process[before] == process[i]
            if completed[before] >= invoked[i] and not touches:
                return _OVERLAP
        latest[owner[i]] = i
    for i in range(low, high):
        if outcome[i] == FAILED:
            continue
        amount = requested[i]
        depth = held[owner[i]]
        if kind[i] == _RELEASE:
            if depth < amount:
                if outcome[i] != OK:
                    continue
                culprits[0] = i
                return _NOT_HELD
            held[owner[i]] = depth - amount
            effect_time[i] = invoked[i]
            # For a reentrant lock, only the outermost acquisition and its release count.
            delta[i] = -amount if lock != _REENTRANT else -int(depth == 1)
        elif outcome[i] == OK:
            held[owner[i]] = depth + amount
            effect_time[i] = completed[i]
            delta[i] = amount if lock != _REENTRANT else int(depth == 0)
    return _VALID


@jit
def _check_permits(low, high, kind, token, lock, permits, culprits, effect_time, delta):  # type: ignore[no-untyped-def]
    """Check that the number of held permits never exceeds ``permits``, and fencing tokens grow.

    Op i takes effect at the time ``effect_time[i]``, and adds ``delta[i]`` to that number. Return
    ``_VALID``, a violation (``_TOO_MANY_HOLDERS``: too many held; ``_STALE_TOKEN``: a token did not
    grow), or a reason to give up (``_UNSUPPORTED``: a token is no integer; ``_TIED``: two acquires
    are simultaneous).
    """
    order = np.empty(high - low, dtype=np.int64)
    count = 0
    # List releases first: the stable sort then keeps them before acquires of the same moment.
    for call_kind in (_RELEASE, _ACQUIRE):
        for i in range(low, high):
            if kind[i] == call_kind and effect_time[i] != _NEVER:
                order[count], count = i, count + 1
    order = order[:count][argsort(effect_time[order[:count]])]
    total = 0
    for i in order:
        total += delta[i]
        if total > permits:
            culprits[0] = i
            return _TOO_MANY_HOLDERS
    last, before = -1, -1
    for i in order:
        if lock != _FENCED or kind[i] != _ACQUIRE:
            continue
        if token[i] == _NO_INTEGER:
            return _UNSUPPORTED
        if before >= 0 and effect_time[before] == effect_time[i]:
            return _TIED
        # If the owner was not told its token, assume the smallest possible one.
        fence = token[i] if token[i] >= 0 else last + 1
        if fence <= last:
            culprits[0] = i
            return _STALE_TOKEN
        last, before = fence, i
    return _VALID
