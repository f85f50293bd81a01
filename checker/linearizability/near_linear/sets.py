"""Decide whether a set is linearizable; each element that a read shows must be added only once.

Two kinds of histories are covered. In the first, nothing is removed, so the set only grows. The
reads can then be ordered by size, and each element was added between the last read that lacks it
and the first that has it. In the second, no op reads the whole set, so each element is judged as an
object of its own.

Example of a violation: "a" is added during the time [0, 1] and "b" during [2, 5]. A read during
[3, 4] returns {"b"}. It lacks "a", although that addition had ended before the read began.
"""

from __future__ import annotations

from typing import Any, Final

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
    each_once,
)
from hearsay.checker.linearizability.near_linear.lists import Numbers, is_plain, tuple_of
from hearsay.histories.call import Scalar, Value
from hearsay.histories.columns import Int64s
from hearsay.histories.op import FOREVER

UNSEEN: Final = -1
"""A marker in the arrays from ``places``: the op is neither a read nor an add that was read."""
ODD: Final = -2
"""A marker from the function ``places``: the read is impossible for a set that only grows.

Either its answer is malformed, or it conflicts with another read, as {a, c} does with {a, b}.
"""

_CALLS: Final = ("add", "read", "remove", "contains")
_ADD, _READ, _REMOVE, _CONTAINS = range(4)

_FINE, _AMBIGUOUS, _FOREIGN, _MIXED, _PHANTOM, _TWICE, _REPEATED, _APART, _LATE, _ABSENT = range(10)
_REASONS: Final = {
    _AMBIGUOUS: "cannot tell which add an operation saw: the element may have been added twice",
    _FOREIGN: "the history has an operation or an answer that a set does not support",
    _MIXED: "this algorithm cannot handle removals together with reads of the whole set",
}
_HINTS: Final = {
    _PHANTOM: "nobody added the element that was seen",
    _TWICE: "an element that was added once was removed twice",
    _REPEATED: "the answer has an element twice, or is not a set",
    _APART: "two reads returned sets of which neither contains the other",
    _LATE: "the second operation ended before the first began, but the answers imply the opposite",
    _ABSENT: "a call did not find an element that was in the set throughout the call",
}


def decide_keys(rows: Rows) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether the operations on its set are linearizable.

    The algorithm covers histories in which each element that was seen was added once. Besides
    additions and membership queries, there may be removals or reads of the whole set, not both.

    Correctness: Without removals a set only grows, so the reads are ordered by size. Each addition
    falls between the last read without its element and the first read with it. A query that found
    an element follows the addition, and one that missed it precedes the addition. All these
    constraints can be met unless some operation ended before one of its direct or indirect
    predecessors began.

    If there are removals but no reads of the whole set, each element is a set of its own (Horn &
    Kroening, FORTE 2015). Consider the operations that added, found or removed it. The element must
    be in the set strictly between the first completion and the last invocation among them; this
    interval may be empty. An operation that did not find the element needs a moment outside that
    interval.

    Cost: O(n log n + the elements of the distinct sets read).
    """
    place, fresh = places(rows)
    return decide_placed(rows, place, fresh)


def places(rows: Rows) -> tuple[Int64s, Int64s]:
    """Sort the sets that reads returned by size, and find the place of each op in that order.

    Each key is treated separately. Return two arrays with one entry per op, ``place`` and
    ``fresh``. For example, if reads returned {a} and {a, b, c}:

        op              place   fresh
        add a           0               a first appears in set 0
        read {a}        0       1       set 0 has one new element
        add b           1               b first appears in set 1
        read {a, b, c}  1       2       set 1 has two new elements
        add d           UNSEEN          no read saw d

    A read has the place ``ODD`` if it is malformed or lacks an element of the set sorted before it.
    Ops other than adds and successful reads have the place ``UNSEEN``.
    """
    place, fresh = np.full((2, rows.row.size), UNSEEN, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    named = Numbers(rows.values, each_once(rows.argument[kind == _ADD]))
    first_in = np.full(len(rows.values) + 1, UNSEEN, dtype=np.int64)
    for key in range(rows.keys):
        low, high = rows.span(key)
        reads = low + np.flatnonzero((kind[low:high] == _READ) & (rows.outcome[low:high] == OK))
        if not reads.size:
            continue
        numbers, which = np.unique(rows.result[reads], return_inverse=True)
        position, news = _chain([rows.values[number] for number in numbers.tolist()])
        place[reads] = position[which]
        fresh[reads] = np.array([len(new) for new in news] + [0, 0])[position[which]]
        additions = low + np.flatnonzero(kind[low:high] == _ADD)
        elements = [named.of(new) for new in news]
        for at, new in enumerate(elements):
            first_in[new] = at
        first_in[-1] = UNSEEN
        place[additions] = first_in[rows.argument[additions]]
        for new in elements:
            first_in[new] = UNSEEN
    return place, fresh


def _chain(answers: list[Value]) -> tuple[Int64s, list[list[Scalar]]]:
    """Sort the sets in ``answers`` into a chain in which each set contains the previous one.

    Return each answer's position in the chain (the marker ``ODD`` if it fits nowhere), and for each
    position the elements that are new there.
    """
    position = np.full(len(answers), ODD, dtype=np.int64)
    news: list[list[Scalar]] = []
    before: frozenset[Any] | None = None
    kinds = {kind for answer in answers for kind in set(map(type, tuple_of(answer)))}
    plain = is_plain(kinds)
    members = [_members(answer, plain) for answer in answers]
    for at in sorted(range(len(answers)), key=lambda each: len(tuple_of(answers[each]))):
        mine = members[at]
        if mine is None or (before is not None and not before <= mine):
            continue
        if mine != before:
            new = mine - before if before else mine
            news.append([element if plain else element[1] for element in new])
            before = mine
        position[at] = len(news) - 1
    return position, news


def _members(answer: Value, plain: bool) -> frozenset[Any] | None:
    """Return the elements of a set that was read; None if it is not a set or has a duplicate.

    Unless ``plain`` is true, each element is paired with its type, to tell 1 from True.
    """
    if answer is not None and not isinstance(answer, tuple):
        return None
    elements = tuple_of(answer)
    members = frozenset(elements if plain else zip(map(type, elements), elements, strict=True))
    return members if len(members) == len(elements) else None


def decide_placed(rows: Rows, place: Int64s, fresh: Int64s) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether its set is linearizable, given the result of ``places``.

    Both arrays have one entry per op. If reads returned {a} and {a, b, c}, then "add a" and the
    first read have ``place`` 0; "add b", "add c" and the second read have ``place`` 1. ``fresh``
    counts the new elements in each read: here 1 and 2.
    """
    kind = rows.kinds(*_CALLS)
    truth = _truths(rows)
    codes = np.zeros(rows.keys, dtype=np.int64)
    named = np.full((rows.keys, 4), -1, dtype=np.int64)
    moment, step = np.zeros((2, rows.row.size), dtype=np.int64)
    _decide(
        rows.starts,
        kind,
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.argument,
        truth,
        place,
        fresh,
        len(rows.values),
        codes,
        named,
        moment,
        step,
    )
    return [
        _answer(rows, key, place, (moment, step), code, core)
        for key, (code, core) in enumerate(zip(codes.tolist(), named.tolist(), strict=True))
    ]


def _truths(rows: Rows) -> Int64s:
    """Return for each row 1 if it was answered true, 0 if false, and -1 otherwise."""
    truth = np.full(len(rows.values) + 1, -1, dtype=np.int64)
    for answer in (False, True):
        number = rows.number_of(answer)
        if number >= 0:
            truth[number] = int(answer)
    return np.where(rows.outcome == OK, truth[rows.result], -1)


def _answer(
    rows: Rows, key: int, place: Int64s, when: tuple[Int64s, Int64s], code: int, core: list[int]
) -> Answer[PatternCounterexample]:
    if code == _FINE:
        return Linearizable(lambda: _witness(rows, key, *when))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, place, code, core)


def _violation(
    rows: Rows, key: int, place: Int64s, code: int, core: list[int]
) -> PatternCounterexample:
    """Return a counterexample; ``core`` has the indices of its ops, ``code`` the reason.

    ``PatternCounterexample.evidence`` also gets the reads that show in what order elements were
    added, and all additions of elements in these reads.
    """
    low, high = rows.span(key)
    kind = rows.kinds(*_CALLS)
    named = [at for at in core if at >= 0]
    if code == _PHANTOM:
        return counterexample_of(set(), named, _HINTS[code])
    answered = low + np.flatnonzero((kind[low:high] == _READ) & (rows.outcome[low:high] == OK))
    reads = [at for at in named if kind[at] == _READ]
    if code == _APART:
        odd = _members(rows.values[rows.result[reads[0]]], plain=False)
        if odd is None:
            return counterexample_of(set(), named, _HINTS[_REPEATED])
        for at in answered.tolist():
            other = _members(rows.values[rows.result[at]], plain=False)
            if other is not None and not other <= odd and not odd <= other:
                reads.append(at)
                named.append(at)
                break
    elif code == _LATE and answered.size:
        # Add a read of the smallest set that shows the first op: it puts that op before the second.
        early = int(place[named[0]])
        if kind[named[0]] != _READ:
            added = (kind == _ADD) & (rows.argument == rows.argument[named[0]])
            early = int(place[low:high][added[low:high]].max(initial=UNSEEN))
        reads += [at for at in answered.tolist() if place[at] == early][:1]
    elements = {int(rows.argument[at]) for at in named if kind[at] != _READ}
    shown = np.full(len(rows.values) + 1, False)
    shown[list(elements)] = True
    numbers = Numbers(rows.values, each_once(rows.argument[kind == _ADD]))
    for at in reads:
        shown[numbers.of(tuple_of(rows.values[rows.result[at]]))] = True
    shown[-1] = False
    added = (kind == _ADD) & (rows.outcome != FAILED) & shown[rows.argument]
    return counterexample_of(
        {low + int(at) for at in np.flatnonzero(added[low:high])} | set(reads), named, _HINTS[code]
    )


def _witness(rows: Rows, key: int, moment: Int64s, step: Int64s) -> Int64s:
    low, high = rows.span(key)
    order = np.lexsort((step[low:high], moment[low:high]))
    return np.asarray(low + order[step[low:high][order] >= 0])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, truth, place, fresh, values,
    codes, named, moment, step,
):  # fmt: skip
    by_value = np.full((6, values + 1), -1, dtype=np.int64)
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        whole, removed = False, False
        codes[key] = _FINE
        for at in range(low, high):
            if outcome[at] == FAILED:
                continue
            asks = kind[at] == _REMOVE or kind[at] == _CONTAINS
            if kind[at] < 0 or (asks and outcome[at] == OK and truth[at] < 0):
                codes[key] = _FOREIGN
            whole |= kind[at] == _READ and outcome[at] == OK
            removed |= kind[at] == _REMOVE and (outcome[at] != OK or truth[at] != 0)
        if codes[key] != _FINE:
            continue
        if whole and removed:
            codes[key] = _MIXED
        elif whole:
            codes[key] = _grown(
                low, high, kind, outcome, invoked, completed, argument, truth, place, fresh,
                by_value, named[key], moment, step,
            )  # fmt: skip
        else:
            codes[key] = _one_by_one(
                low, high, kind, outcome, invoked, completed, argument, truth,
                by_value, named[key], moment, step,
            )  # fmt: skip
        for at in range(low, high):
            by_value[:, argument[at]] = -1


@inner_jit
def _grown(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, truth, place, fresh,
    by_value, named, moment, step,
):  # fmt: skip
    """Judge a set that only grows and is read as a whole; return ``_FINE`` or an error code.

    The linearization goes into two arrays. ``moment`` gets the earliest time at which each op can
    take effect. ``step`` orders the ops with equal times, and is -1 for an op that is left out.
    """
    level = np.empty(high - low, dtype=np.int64)
    code, sets = _sort_out(
        low, high, kind, outcome, invoked, argument, truth, place, fresh,
        by_value, level, named, moment, step,
    )  # fmt: skip
    if code != _FINE:
        return code
    missed, cause = by_value[2], by_value[3]
    order = ascending(level)
    before, tail, now = -1, -1, -1
    for each in range(order.size):
        at = low + order[each]
        if level[order[each]] > 2 * sets:
            break
        if level[order[each]] != now:
            now, before = level[order[each]], tail
        last = before
        if kind[at] == _ADD:
            without = missed[argument[at]]
            if without >= 0 and (last < 0 or invoked[without] > invoked[last]):
                last = without
        if last >= 0 and completed[at] < invoked[last]:
            named[0], named[1] = last, at
            return _LATE
        if last < 0 or invoked[at] > invoked[last]:
            last = at
        moment[at], step[at] = invoked[last], 1 + now
        if kind[at] == _ADD:
            cause[argument[at]] = last
        if tail < 0 or invoked[last] > invoked[tail]:
            tail = last
    for at in range(low, high):
        if outcome[at] == OK and truth[at] == 1 and kind[at] == _CONTAINS:
            last = cause[argument[at]]
            if completed[at] < invoked[last]:
                named[0], named[1] = last, at
                return _LATE
            moment[at], step[at] = max(invoked[at], invoked[last]), 2 * sets + 2
    return _FINE


@inner_jit
def _sort_out(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, argument, truth, place, fresh,
    by_value, level, named, moment, step,
):  # fmt: skip
    """Assign ranks to the ops on a set without removals, in the order that the reads impose.

    The ranks are written to ``level``. For example, if reads returned {a} and {a, b}:

        0: add a    1: read {a}    2: add b    3: read {a, b}
        4: adds that happened but that no read shows    5: all other ops

    Rows 0 to 2 of ``by_value`` receive, for each element, its add, a "contains" call that found it,
    and one that did not. Return (``_FINE`` or an error code, the number of distinct sets read).
    """
    adder, found, missed = by_value[0], by_value[1], by_value[2]
    sets = 0
    for at in range(low, high):
        step[at] = -1
        if kind[at] == _READ and outcome[at] == OK:
            if place[at] == ODD:
                named[0] = at
                return _APART, sets
            sets = max(sets, place[at] + 1)
        elif outcome[at] == OK and kind[at] != _ADD:
            if truth[at] == 1:
                found[argument[at]] = at
            elif missed[argument[at]] < 0 or invoked[at] > invoked[missed[argument[at]]]:
                missed[argument[at]] = at
    level[:] = 2 * sets + 1
    shown = np.zeros(sets, dtype=np.int64)
    for at in range(low, high):
        if kind[at] == _ADD and outcome[at] != FAILED:
            element = argument[at]
            seen = place[at] >= 0 or found[element] >= 0
            if seen and adder[element] >= 0:
                return _AMBIGUOUS, sets
            if outcome[at] != OK and not seen:
                continue
            adder[element] = at
            level[at - low] = 2 * place[at] if place[at] >= 0 else 2 * sets
            if place[at] >= 0:
                shown[place[at]] += 1
        elif kind[at] == _READ and outcome[at] == OK:
            level[at - low] = 2 * place[at] + 1
    for at in range(low, high):
        if outcome[at] != OK:
            continue
        if kind[at] == _READ and shown[place[at]] != fresh[at]:
            named[0] = at
            return _PHANTOM, sets
        if kind[at] != _READ and kind[at] != _ADD and truth[at] == 1 and adder[argument[at]] < 0:
            named[0] = at
            return _PHANTOM, sets
        if kind[at] != _READ and kind[at] != _ADD and truth[at] != 1:
            moment[at], step[at] = invoked[at], 0
    return _FINE, sets


@inner_jit
def _one_by_one(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, truth, by_value, named, moment, step
):
    """Judge each element of a set separately; return ``_FINE`` or an error code.

    This requires a history without reads of the whole set. The code is ``_AMBIGUOUS`` if some
    element may have been added twice. ``moment`` and ``step`` are outputs: sorting the ops by them
    gives a linearization, and an op with step -1 is left out.
    """
    code = _sum_up(low, high, kind, outcome, completed, argument, truth, by_value, named, step)
    if code != _FINE:
        return code
    adder, remover, maybe = by_value[0], by_value[1], by_value[2]
    added_by, there_until = by_value[3], by_value[4]
    for at in range(low, high):
        element = argument[at]
        if outcome[at] == FAILED or kind[at] == _READ:
            continue
        there = added_by[element]
        if there < 0:
            if outcome[at] == OK:
                moment[at], step[at] = invoked[at], 0
            continue
        add, begun, until = adder[element], completed[there], FOREVER
        last = there_until[element]
        if invoked[add] > invoked[last]:
            last = add
        if completed[there] < invoked[add]:
            named[0], named[1] = add, there
            return _LATE
        gone = remover[element]
        if gone >= 0 and completed[gone] < invoked[last]:
            named[0], named[1] = last, gone
            return _LATE
        if gone < 0 and maybe[element] >= 0:
            gone = maybe[element]
        if gone >= 0:
            until = max(invoked[last], invoked[gone])
        if at == add:
            moment[at], step[at] = begun, 1
        elif at == gone:
            moment[at], step[at] = max(begun, until), 3
        elif outcome[at] == OK and truth[at] == 1:
            moment[at], step[at] = max(begun, invoked[at]), 2
        elif outcome[at] == OK:
            if invoked[at] <= begun:
                moment[at], step[at] = invoked[at], 0
            elif completed[at] >= until:
                moment[at], step[at] = max(invoked[at], until), 4
            else:
                named[0], named[1], named[2], named[3] = at, there, last, gone
                return _ABSENT
    return _FINE


@inner_jit
def _sum_up(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, completed, argument, truth, by_value, named, step
):
    """Fill ``by_value`` with the operations that added, removed or saw each element.

    Return ``_AMBIGUOUS`` if an element may have been added twice, ``_PHANTOM`` if one was seen but
    never added, ``_TWICE`` if one was removed twice, and otherwise ``_FINE``.
    """
    adder, remover, maybe, added_by, there_until, adders = by_value
    for at in range(low, high):
        step[at] = -1
        element = argument[at]
        if outcome[at] == FAILED or kind[at] == _READ:
            continue
        if kind[at] == _ADD:
            adder[element] = at
            adders[element] += 1
        if kind[at] == _REMOVE and outcome[at] != OK:
            if maybe[element] < 0:
                maybe[element] = at
        elif outcome[at] == OK and (kind[at] == _ADD or truth[at] == 1):
            if kind[at] == _REMOVE:
                if remover[element] >= 0:
                    named[0], named[1] = remover[element], at
                else:
                    remover[element] = at
            if added_by[element] < 0 or completed[at] < completed[added_by[element]]:
                added_by[element] = at
            there_until[element] = at
    for at in range(low, high):
        element = argument[at]
        if element >= 0 and adders[element] > 0:
            return _AMBIGUOUS
        if element >= 0 and adders[element] < 0 and added_by[element] >= 0:
            named[0], named[1] = added_by[element], -1
            return _PHANTOM
    if named[0] >= 0:
        return _TWICE
    return _FINE
