"""Decide whether a set is linearizable; each element that a read shows must be added only once.

Two kinds of histories are covered. In the first, nothing is removed, so the set only grows. The
reads can then be ordered by size, and each element was added between the last read that lacks it
and the first that has it. In the second, no op reads the whole set, so each element is checked as
an object of its own.

Example of a violation: "a" is added during the time [0, 1] and "b" during [2, 5]. A read during
[3, 4] returns {"b"}. It lacks "a", although that addition had ended before the read began.
"""

from __future__ import annotations

from typing import Any, Final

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
    unique_indices,
)
from hearsay.checker.linearizability.near_linear.lists import (
    ValueIndices,
    has_exact_equality,
    tuple_of,
)
from hearsay.histories.call import Scalar, Value
from hearsay.histories.columns import Int64s
from hearsay.histories.op import FOREVER

UNSEEN: Final = -1
"""In ``chain_positions``, this marks an op that is neither a read nor an add that was read."""
INCOMPATIBLE: Final = -2
"""A marker from the function ``chain_positions``: the read is impossible for a set that only grows.

Either its answer is malformed, or it conflicts with another read, as {a, c} does with {a, b}.
"""

_CALLS: Final = ("add", "read", "remove", "contains")
_ADD, _READ, _REMOVE, _CONTAINS = range(4)

(
    _VALID,
    _AMBIGUOUS,
    _UNSUPPORTED,
    _MIXED,
    _UNWRITTEN,
    _REMOVED_TWICE,
    _REPEATED,
    _DIVERGED,
    _WRONG_ORDER,
    _ABSENT,
) = range(10)
_REASONS: Final = {
    _AMBIGUOUS: "cannot tell which add an operation saw: the element may have been added twice",
    _UNSUPPORTED: "the history has an operation or an answer that a set does not support",
    _MIXED: "this algorithm cannot handle removals together with reads of the whole set",
}
_HINTS: Final = {
    _UNWRITTEN: "nobody added the element that was seen",
    _REMOVED_TWICE: "an element that was added once was removed twice",
    _REPEATED: "the answer has an element twice, or is not a set",
    _DIVERGED: "two reads returned sets of which neither contains the other",
    _WRONG_ORDER: (
        "the second operation ended before the first began, but the answers imply the opposite"
    ),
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
    pos, new_count = chain_positions(rows)
    return decide_from_positions(rows, pos, new_count)


def chain_positions(rows: Rows) -> tuple[Int64s, Int64s]:
    """Sort the sets that reads returned by size, and find the position of each op in that order.

    Each key is treated separately. Return two arrays with one entry per op, ``pos`` and
    ``new_count``. For example, if reads returned {a} and {a, b, c}:

        op              pos     new_count
        add a           0               a first appears in set 0
        read {a}        0       1       set 0 has one new element
        add b           1               b first appears in set 1
        read {a, b, c}  1       2       set 1 has two new elements
        add d           UNSEEN          no read saw d

    A read has the position ``INCOMPATIBLE`` if it is malformed or lacks an element of the set
    sorted before it. Ops other than adds and successful reads have the position ``UNSEEN``.
    """
    pos, new_count = np.full((2, rows.row.size), UNSEEN, dtype=np.int64)
    kind = rows.kinds(*_CALLS)
    value_indices = ValueIndices(rows.values, unique_indices(rows.argument[kind == _ADD]))
    first_in = np.full(len(rows.values) + 1, UNSEEN, dtype=np.int64)
    for key in range(rows.key_count):
        low, high = rows.span(key)
        reads = low + np.flatnonzero((kind[low:high] == _READ) & (rows.outcome[low:high] == OK))
        if not reads.size:
            continue
        numbers, inverse = np.unique(rows.result[reads], return_inverse=True)
        position, new_elements = _subset_chain([rows.values[number] for number in numbers.tolist()])
        pos[reads] = position[inverse]
        new_count[reads] = np.array([len(new) for new in new_elements] + [0, 0])[position[inverse]]
        additions = low + np.flatnonzero(kind[low:high] == _ADD)
        elements = [value_indices.of(new) for new in new_elements]
        for i, new in enumerate(elements):
            first_in[new] = i
        first_in[-1] = UNSEEN
        pos[additions] = first_in[rows.argument[additions]]
        for new in elements:
            first_in[new] = UNSEEN
    return pos, new_count


def _subset_chain(answers: list[Value]) -> tuple[Int64s, list[list[Scalar]]]:
    """Sort the sets in ``answers`` into a chain in which each set contains the previous one.

    Return each answer's position in the chain (the marker ``INCOMPATIBLE`` if it fits nowhere), and
    for each position the elements that are new there.
    """
    position = np.full(len(answers), INCOMPATIBLE, dtype=np.int64)
    new_elements: list[list[Scalar]] = []
    before: frozenset[Any] | None = None
    kinds = {kind for answer in answers for kind in set(map(type, tuple_of(answer)))}
    is_exact = has_exact_equality(kinds)
    members = [_members(answer, is_exact) for answer in answers]
    for i in sorted(range(len(answers)), key=lambda each: len(tuple_of(answers[each]))):
        current = members[i]
        if current is None or (before is not None and not before <= current):
            continue
        if current != before:
            new = current - before if before else current
            new_elements.append([element if is_exact else element[1] for element in new])
            before = current
        position[i] = len(new_elements) - 1
    return position, new_elements


def _members(answer: Value, is_exact: bool) -> frozenset[Any] | None:
    """Return the elements of a set that was read; None if it is not a set or has a duplicate.

    Unless ``is_exact`` is true, each element is paired with its type, to tell 1 from True.
    """
    if answer is not None and not isinstance(answer, tuple):
        return None
    elements = tuple_of(answer)
    members = frozenset(elements if is_exact else zip(map(type, elements), elements, strict=True))
    return members if len(members) == len(elements) else None


def decide_from_positions(
    rows: Rows, pos: Int64s, new_count: Int64s
) -> list[Answer[PatternCounterexample]]:
    """Decide for each key whether its set is linearizable, given the result of ``chain_positions``.

    Both arrays have one entry per op. If reads returned {a} and {a, b, c}, then "add a" and the
    first read have ``pos`` 0; "add b", "add c" and the second read have ``pos`` 1. ``new_count``
    counts the new elements in each read: here 1 and 2.
    """
    kind = rows.kinds(*_CALLS)
    result = _bool_results(rows)
    codes = np.zeros(rows.key_count, dtype=np.int64)
    culprits = np.full((rows.key_count, 4), -1, dtype=np.int64)
    effect_time, tiebreak = np.zeros((2, rows.row.size), dtype=np.int64)
    _decide(
        rows.starts,
        kind,
        rows.outcome,
        rows.invoked,
        rows.completed,
        rows.argument,
        result,
        pos,
        new_count,
        len(rows.values),
        codes,
        culprits,
        effect_time,
        tiebreak,
    )
    return [
        _answer(rows, key, pos, (effect_time, tiebreak), code, culprits)
        for key, (code, culprits) in enumerate(zip(codes.tolist(), culprits.tolist(), strict=True))
    ]


def _bool_results(rows: Rows) -> Int64s:
    """Return for each row 1 if it was answered true, 0 if false, and -1 otherwise."""
    result = np.full(len(rows.values) + 1, -1, dtype=np.int64)
    for answer in (False, True):
        number = rows.value_index(answer)
        if number >= 0:
            result[number] = int(answer)
    return np.where(rows.outcome == OK, result[rows.result], -1)


def _answer(
    rows: Rows,
    key: int,
    pos: Int64s,
    sort_keys: tuple[Int64s, Int64s],
    code: int,
    culprits: list[int],
) -> Answer[PatternCounterexample]:
    if code == _VALID:
        return Linearizable(lambda: _linearization(rows, key, *sort_keys))
    if code in _REASONS:
        return Undecided(reason=_REASONS[code])
    return _violation(rows, key, pos, code, culprits)


def _violation(
    rows: Rows, key: int, pos: Int64s, code: int, contradicting: list[int]
) -> PatternCounterexample:
    """Return a counterexample; ``contradicting`` has the indices of its ops, ``code`` the reason.

    ``PatternCounterexample.evidence`` also gets the reads that show in what order elements were
    added, and all additions of elements in these reads.
    """
    low, high = rows.span(key)
    kind = rows.kinds(*_CALLS)
    culprits = [i for i in contradicting if i >= 0]
    if code == _UNWRITTEN:
        return counterexample_of(set(), culprits, _HINTS[code])
    answered = low + np.flatnonzero((kind[low:high] == _READ) & (rows.outcome[low:high] == OK))
    reads = [i for i in culprits if kind[i] == _READ]
    if code == _DIVERGED:
        incompatible = _members(rows.values[rows.result[reads[0]]], is_exact=False)
        if incompatible is None:
            return counterexample_of(set(), culprits, _HINTS[_REPEATED])
        for i in answered.tolist():
            other = _members(rows.values[rows.result[i]], is_exact=False)
            if other is not None and not other <= incompatible and not incompatible <= other:
                reads.append(i)
                culprits.append(i)
                break
    elif code == _WRONG_ORDER and answered.size:
        # Add a read of the smallest set that shows the first op: it puts that op before the second.
        early = int(pos[culprits[0]])
        if kind[culprits[0]] != _READ:
            added = (kind == _ADD) & (rows.argument == rows.argument[culprits[0]])
            early = int(pos[low:high][added[low:high]].max(initial=UNSEEN))
        reads += [i for i in answered.tolist() if pos[i] == early][:1]
    elements = {int(rows.argument[i]) for i in culprits if kind[i] != _READ}
    shown = np.full(len(rows.values) + 1, False)
    shown[list(elements)] = True
    numbers = ValueIndices(rows.values, unique_indices(rows.argument[kind == _ADD]))
    for i in reads:
        shown[numbers.of(tuple_of(rows.values[rows.result[i]]))] = True
    shown[-1] = False
    added = (kind == _ADD) & (rows.outcome != FAILED) & shown[rows.argument]
    return counterexample_of(
        {low + int(i) for i in np.flatnonzero(added[low:high])} | set(reads), culprits, _HINTS[code]
    )


def _linearization(rows: Rows, key: int, effect_time: Int64s, tiebreak: Int64s) -> Int64s:
    low, high = rows.span(key)
    order = np.lexsort((tiebreak[low:high], effect_time[low:high]))
    return np.asarray(low + order[tiebreak[low:high][order] >= 0])


@jit
def _decide(  # type: ignore[no-untyped-def]
    starts, kind, outcome, invoked, completed, argument, result, pos, new_count, values,
    codes, culprits, effect_time, tiebreak,
):  # fmt: skip
    by_value = np.full((6, values + 1), -1, dtype=np.int64)
    for key in range(starts.size - 1):
        low, high = starts[key], starts[key + 1]
        has_reads, has_removals = False, False
        codes[key] = _VALID
        for i in range(low, high):
            if outcome[i] == FAILED:
                continue
            is_query = kind[i] == _REMOVE or kind[i] == _CONTAINS
            if kind[i] < 0 or (is_query and outcome[i] == OK and result[i] < 0):
                codes[key] = _UNSUPPORTED
            has_reads |= kind[i] == _READ and outcome[i] == OK
            has_removals |= kind[i] == _REMOVE and (outcome[i] != OK or result[i] != 0)
        if codes[key] != _VALID:
            continue
        if has_reads and has_removals:
            codes[key] = _MIXED
        elif has_reads:
            codes[key] = _check_grow_only(
                low, high, kind, outcome, invoked, completed, argument, result, pos, new_count,
                by_value, culprits[key], effect_time, tiebreak,
            )  # fmt: skip
        else:
            codes[key] = _check_per_element(
                low, high, kind, outcome, invoked, completed, argument, result,
                by_value, culprits[key], effect_time, tiebreak,
            )  # fmt: skip
        for i in range(low, high):
            by_value[:, argument[i]] = -1


@inner_jit
def _check_grow_only(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, completed, argument, result, pos, new_count,
    by_value, culprits, effect_time, tiebreak,
):  # fmt: skip
    """Check a set that only grows and is read as a whole; return ``_VALID`` or an error code.

    The linearization goes into two arrays. ``effect_time`` gets the earliest time at which each op
    can take effect. ``tiebreak`` orders the ops with equal times, and is -1 for an op that is left
    out.
    """
    level = np.empty(high - low, dtype=np.int64)
    code, sets = _assign_levels(
        low, high, kind, outcome, invoked, argument, result, pos, new_count,
        by_value, level, culprits, effect_time, tiebreak,
    )  # fmt: skip
    if code != _VALID:
        return code
    missed, cause = by_value[2], by_value[3]
    order = argsort(level)
    before, tail, current_level = -1, -1, -1
    for each in range(order.size):
        i = low + order[each]
        if level[order[each]] > 2 * sets:
            break
        if level[order[each]] != current_level:
            current_level, before = level[order[each]], tail
        last = before
        if kind[i] == _ADD:
            miss = missed[argument[i]]
            if miss >= 0 and (last < 0 or invoked[miss] > invoked[last]):
                last = miss
        if last >= 0 and completed[i] < invoked[last]:
            culprits[0], culprits[1] = last, i
            return _WRONG_ORDER
        if last < 0 or invoked[i] > invoked[last]:
            last = i
        effect_time[i], tiebreak[i] = invoked[last], 1 + current_level
        if kind[i] == _ADD:
            cause[argument[i]] = last
        if tail < 0 or invoked[last] > invoked[tail]:
            tail = last
    for i in range(low, high):
        if outcome[i] == OK and result[i] == 1 and kind[i] == _CONTAINS:
            last = cause[argument[i]]
            if completed[i] < invoked[last]:
                culprits[0], culprits[1] = last, i
                return _WRONG_ORDER
            effect_time[i], tiebreak[i] = max(invoked[i], invoked[last]), 2 * sets + 2
    return _VALID


@inner_jit
def _assign_levels(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, invoked, argument, result, pos, new_count,
    by_value, level, culprits, effect_time, tiebreak,
):  # fmt: skip
    """Assign ranks to the ops on a set without removals, in the order that the reads impose.

    The ranks are written to ``level``. For example, if reads returned {a} and {a, b}:

        0: add a    1: read {a}    2: add b    3: read {a, b}
        4: adds that happened but that no read shows    5: all other ops

    Rows 0 to 2 of ``by_value`` receive, for each element, its add, a "contains" call that found it,
    and one that did not. Return (``_VALID`` or an error code, the number of distinct sets read).
    """
    adder, found, missed = by_value[0], by_value[1], by_value[2]
    sets = 0
    for i in range(low, high):
        tiebreak[i] = -1
        if kind[i] == _READ and outcome[i] == OK:
            if pos[i] == INCOMPATIBLE:
                culprits[0] = i
                return _DIVERGED, sets
            sets = max(sets, pos[i] + 1)
        elif outcome[i] == OK and kind[i] != _ADD:
            if result[i] == 1:
                found[argument[i]] = i
            elif missed[argument[i]] < 0 or invoked[i] > invoked[missed[argument[i]]]:
                missed[argument[i]] = i
    level[:] = 2 * sets + 1
    shown = np.zeros(sets, dtype=np.int64)
    for i in range(low, high):
        if kind[i] == _ADD and outcome[i] != FAILED:
            element = argument[i]
            seen = pos[i] >= 0 or found[element] >= 0
            if seen and adder[element] >= 0:
                return _AMBIGUOUS, sets
            if outcome[i] != OK and not seen:
                continue
            adder[element] = i
            level[i - low] = 2 * pos[i] if pos[i] >= 0 else 2 * sets
            if pos[i] >= 0:
                shown[pos[i]] += 1
        elif kind[i] == _READ and outcome[i] == OK:
            level[i - low] = 2 * pos[i] + 1
    for i in range(low, high):
        if outcome[i] != OK:
            continue
        if kind[i] == _READ and shown[pos[i]] != new_count[i]:
            culprits[0] = i
            return _UNWRITTEN, sets
        if kind[i] != _READ and kind[i] != _ADD and result[i] == 1 and adder[argument[i]] < 0:
            culprits[0] = i
            return _UNWRITTEN, sets
        if kind[i] != _READ and kind[i] != _ADD and result[i] != 1:
            effect_time[i], tiebreak[i] = invoked[i], 0
    return _VALID, sets


@inner_jit
def _check_per_element(  # type: ignore[no-untyped-def]
    low,
    high,
    kind,
    outcome,
    invoked,
    completed,
    argument,
    result,
    by_value,
    culprits,
    effect_time,
    tiebreak,
):
    """Check each element of a set separately; return ``_VALID`` or an error code.

    This requires a history without reads of the whole set. The code is ``_AMBIGUOUS`` if some
    element may have been added twice. ``effect_time`` and ``tiebreak`` are outputs: sorting the ops
    by them gives a linearization, and an op with the tiebreak -1 is left out.
    """
    code = _index_elements(
        low, high, kind, outcome, completed, argument, result, by_value, culprits, tiebreak
    )
    if code != _VALID:
        return code
    adder, remover, maybe_remover = by_value[0], by_value[1], by_value[2]
    added_by, last_seen = by_value[3], by_value[4]
    for i in range(low, high):
        element = argument[i]
        if outcome[i] == FAILED or kind[i] == _READ:
            continue
        first_seen = added_by[element]
        if first_seen < 0:
            if outcome[i] == OK:
                effect_time[i], tiebreak[i] = invoked[i], 0
            continue
        add, begun, until = adder[element], completed[first_seen], FOREVER
        last = last_seen[element]
        if invoked[add] > invoked[last]:
            last = add
        if completed[first_seen] < invoked[add]:
            culprits[0], culprits[1] = add, first_seen
            return _WRONG_ORDER
        removal = remover[element]
        if removal >= 0 and completed[removal] < invoked[last]:
            culprits[0], culprits[1] = last, removal
            return _WRONG_ORDER
        if removal < 0 and maybe_remover[element] >= 0:
            removal = maybe_remover[element]
        if removal >= 0:
            until = max(invoked[last], invoked[removal])
        if i == add:
            effect_time[i], tiebreak[i] = begun, 1
        elif i == removal:
            effect_time[i], tiebreak[i] = max(begun, until), 3
        elif outcome[i] == OK and result[i] == 1:
            effect_time[i], tiebreak[i] = max(begun, invoked[i]), 2
        elif outcome[i] == OK:
            if invoked[i] <= begun:
                effect_time[i], tiebreak[i] = invoked[i], 0
            elif completed[i] >= until:
                effect_time[i], tiebreak[i] = max(invoked[i], until), 4
            else:
                culprits[0], culprits[1], culprits[2], culprits[3] = i, first_seen, last, removal
                return _ABSENT
    return _VALID


@inner_jit
def _index_elements(  # type: ignore[no-untyped-def]
    low, high, kind, outcome, completed, argument, result, by_value, culprits, tiebreak
):
    """Fill ``by_value`` with the operations that added, removed or saw each element.

    Return ``_AMBIGUOUS`` if an element may have been added twice, ``_UNWRITTEN`` if one was seen
    but never added, ``_REMOVED_TWICE`` if one was removed twice, and otherwise ``_VALID``.
    """
    adder, remover, maybe_remover, added_by, last_seen, adders = by_value
    for i in range(low, high):
        tiebreak[i] = -1
        element = argument[i]
        if outcome[i] == FAILED or kind[i] == _READ:
            continue
        if kind[i] == _ADD:
            adder[element] = i
            adders[element] += 1
        if kind[i] == _REMOVE and outcome[i] != OK:
            if maybe_remover[element] < 0:
                maybe_remover[element] = i
        elif outcome[i] == OK and (kind[i] == _ADD or result[i] == 1):
            if kind[i] == _REMOVE:
                if remover[element] >= 0:
                    culprits[0], culprits[1] = remover[element], i
                else:
                    remover[element] = i
            if added_by[element] < 0 or completed[i] < completed[added_by[element]]:
                added_by[element] = i
            last_seen[element] = i
    for i in range(low, high):
        element = argument[i]
        if element >= 0 and adders[element] > 0:
            return _AMBIGUOUS
        if element >= 0 and adders[element] < 0 and added_by[element] >= 0:
            culprits[0], culprits[1] = added_by[element], -1
            return _UNWRITTEN
    if culprits[0] >= 0:
        return _REMOVED_TWICE
    return _VALID
