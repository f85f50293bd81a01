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

from hearsay.checker.kernels.jit import inner_jit, jit
from hearsay.checker.kernels.sorting import ascending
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

_FINE, _FOREIGN, _OVERLAP, _UNSURE, _UNHELD, _FULL, _TOKENS, _TIED = range(8)
_REASONS: Final = {
    _FOREIGN: "the history has an operation that this lock model does not support",
    _OVERLAP: "an owner had two calls in flight at the same time",
    _UNSURE: "cannot order the calls of a lock owner that went on after an indeterminate call",
    _TIED: "cannot order fencing tokens whose acquisitions completed at the same moment",
}
_HINTS: Final = {
    _UNHELD: "this owner did not hold the lock",
    _FULL: "other owners held the lock during the whole acquire call",
    _TOKENS: "the fencing token is not larger than one that the lock gave out earlier",
}


class Lock(Enum):
    """The kind of a lock. Kernels receive its integer ``value`` as their argument ``lock``."""

    PERMITS = 0
    """A semaphore: there are a number of permits, of which an owner may hold several."""
    REENTRANT = 1
    """One owner holds the lock at a time, and may acquire it again."""
    FENCED = 2
    """One owner holds the lock at a time, and gets a larger token than all earlier owners."""


def decide_keys(
    rows: Rows, lock: Lock = Lock.PERMITS, permits: int = 1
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
    moment = np.empty(rows.row.size, dtype=np.int64)
    codes = np.zeros(rows.keys, dtype=np.int64)
    named = np.full((rows.keys, 2), -1, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    wanted = _integers(rows, rows.expected)
    token = _tokens(rows)
    _decide(
        rows.starts,
        kind,
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.process,
        rows.argument,
        wanted,
        token,
        len(rows.values),
        lock.value,
        permits,
        codes,
        named,
        moment,
    )
    return [
        _answer(rows, key, moment, code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


_NONE: Final = -1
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
    return np.where(rows.result >= 0, _integers(rows, rows.result), _NONE)


def _answer(
    rows: Rows, key: int, moment: Int64s, code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    if code == _FINE:
        return Linearizable(lambda: _witness(rows, key, moment))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, moment, code, core[0])


def _violation(rows: Rows, key: int, moment: Int64s, code: int, at: int) -> PatternCounterexample:
    """Build the proof of a violation found at the op with index ``at``; ``code`` says which kind.

    The evidence has the relevant calls (see ``_session``) of each lock owner involved.
    """
    if code == _UNHELD:
        mine = [other for other in _session(rows, key, at) if other <= at]
        return counterexample_of(set(mine), [at], _HINTS[code])
    if code == _TOKENS:
        order = [other for other in _witness(rows, key, moment).tolist() if other != at]
        acquired = [
            other
            for other in order
            if rows.kinds(*_CALLS)[other] == _ACQUIRE and moment[other] <= moment[at]
        ]
        with_token = [place for place, other in enumerate(acquired) if rows.result[other] >= 0]
        core = [*acquired[with_token[-1] if with_token else 0 :], at]
        evidence = {other for each in core for other in _session(rows, key, each)}
        return counterexample_of(evidence, core, _HINTS[code])
    kind = rows.kinds(*_CALLS)
    low, high = rows.span(key)
    begun = (moment[low:high] <= moment[at]) & (moment[low:high] != _NEVER)
    owners = set(rows.argument[low:high][begun & (kind[low:high] == _ACQUIRE)].tolist())
    evidence = set(_session(rows, key, at))
    core = [at]
    many = np.where(kind == _ACQUIRE, 1, -1) * _integers(rows, rows.expected)
    for owner in sorted(owners - {int(rows.argument[at])}):
        of_owner = np.flatnonzero(begun & (rows.argument[low:high] == owner)) + low
        if many[of_owner].sum() > 0:
            session = _session(rows, key, int(of_owner[-1]))
            evidence |= set(session)
            core.append(session[0])
    return counterexample_of(evidence, core[::-1], _HINTS[code])


def _session(rows: Rows, key: int, at: int) -> list[int]:
    """Return the rows of the session that contains row ``at``.

    A session is a run of one owner's calls that begins and ends with that owner holding no permit.
    """
    low, high = rows.span(key)
    mine = (rows.argument[low:high] == rows.argument[at]) & (rows.outcome[low:high] != FAILED)
    kind = rows.kinds(*_CALLS)
    many = _integers(rows, rows.expected)
    session: list[int] = []
    held = 0
    for other in (np.flatnonzero(mine) + low).tolist():
        if held == 0:
            if at in session:
                break
            session = []
        session.append(other)
        held += int(many[other]) if kind[other] == _ACQUIRE else -int(many[other])
        held = max(held, 0)
    return session


def _witness(rows: Rows, key: int, moment: Int64s) -> Int64s:
    low, high = rows.span(key)
    release = rows.kinds(*_CALLS)[low:high] == _RELEASE
    order = np.lexsort((~release, moment[low:high]))
    return np.asarray(low + order[moment[low:high][order] != _NEVER])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, process, owner, wanted, token, values, lock,
    permits, codes, named, moment,
):  # fmt: skip
    latest = np.full(values + 1, -1, dtype=np.int64)
    held = np.zeros(values + 1, dtype=np.int64)
    change = np.zeros(kind.size, dtype=np.int64)
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        codes[key] = _owners(
            low, high, kind, outcome, invoked, completed, process, owner, wanted, lock,
            latest, held, named[key], moment, change,
        )  # fmt: skip
        if codes[key] == _FINE:
            codes[key] = _count(low, high, kind, token, lock, permits, named[key], moment, change)
        for at in range(low, high):
            latest[owner[at]], held[owner[at]] = -1, 0


@inner_jit
def _owners(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, process, owner, wanted, lock,
    latest, held, named, moment, change,
):  # fmt: skip
    """Go through each owner's calls, and choose the time at which each takes effect (``moment``).

    ``change`` receives each call's effect on the number of permits held; a mutex has one permit.
    Return ``_FINE``, ``_UNHELD`` if an owner released what it did not hold, or another code if this
    algorithm cannot judge the history.
    """
    for at in range(low, high):
        moment[at] = _NEVER
        if outcome[at] == FAILED:
            continue
        if kind[at] < 0 or wanted[at] < 1 or (lock != 0 and wanted[at] != 1):
            return _FOREIGN
        before = latest[owner[at]]
        if before >= 0:
            if outcome[before] != OK:
                return _UNSURE
            touches = completed[before] == invoked[at] and process[before] == process[at]
            if completed[before] >= invoked[at] and not touches:
                return _OVERLAP
        latest[owner[at]] = at
    for at in range(low, high):
        if outcome[at] == FAILED:
            continue
        many = wanted[at]
        depth = held[owner[at]]
        if kind[at] == _RELEASE:
            if depth < many:
                if outcome[at] != OK:
                    continue
                named[0] = at
                return _UNHELD
            held[owner[at]] = depth - many
            moment[at] = invoked[at]
            # For a reentrant lock, only the outermost acquisition and its release count.
            change[at] = -many if lock != 1 else -int(depth == 1)
        elif outcome[at] == OK:
            held[owner[at]] = depth + many
            moment[at] = completed[at]
            change[at] = many if lock != 1 else int(depth == 0)
    return _FINE


@jit
def _count(low, high, kind, token, lock, permits, named, moment, change):  # type: ignore[no-untyped-def]
    """Check that the number of held permits never exceeds ``permits``, and fencing tokens grow.

    Op i takes effect at the time ``moment[i]``, and adds ``change[i]`` to that number. Return
    ``_FINE``, a violation (``_FULL``: too many held; ``_TOKENS``: a token did not grow), or a
    reason to give up (``_FOREIGN``: a token is no integer; ``_TIED``: two acquires are
    simultaneous).
    """
    order = np.empty(high - low, dtype=np.int64)
    many = 0
    # List releases first: the stable sort then keeps them before acquires of the same moment.
    for wanted in (_RELEASE, _ACQUIRE):
        for at in range(low, high):
            if kind[at] == wanted and moment[at] != _NEVER:
                order[many], many = at, many + 1
    order = order[:many][ascending(moment[order[:many]])]
    total = 0
    for at in order:
        total += change[at]
        if total > permits:
            named[0] = at
            return _FULL
    last, before = -1, -1
    for at in order:
        if lock != 2 or kind[at] != _ACQUIRE:
            continue
        if token[at] == _NO_INTEGER:
            return _FOREIGN
        if before >= 0 and moment[before] == moment[at]:
            return _TIED
        # If the owner was not told its token, assume the smallest possible one.
        mine = token[at] if token[at] >= 0 else last + 1
        if mine <= last:
            named[0] = at
            return _TOKENS
        last, before = mine, at
    return _FINE
