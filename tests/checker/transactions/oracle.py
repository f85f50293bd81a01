"""Decide isolation levels by brute force, straight from the definitions."""

from __future__ import annotations

import dataclasses
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import combinations, permutations, product
from typing import NamedTuple

from msgspec.structs import replace

from hearsay.histories.calls.call import (
    Append,
    Failed,
    Indeterminate,
    MicroOp,
    Ok,
    Read,
    Scalar,
    Txn,
    Value,
    Write,
    answered_steps,
)
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op

State = tuple[tuple[str, Value], ...]
Versions = Mapping[str, tuple[tuple[int, Value], ...]]
"""The versions of each key in the order of commits, each as (its writer, its value)."""

_NOBODY = -1
"""The writer of the nil that a key holds at first."""


def with_idle_deletes(history: History) -> Iterator[History]:
    """Yield the history, and each variant in which some deletes found no row and did nothing."""
    for ops in product(*map(_idle_variants, history.ops)):
        yield dataclasses.replace(history, ops=ops)


def _idle_variants(op: Op) -> list[Op]:
    assert isinstance(op.call, Txn)
    steps = list(answered_steps(op.call, op.outcome))
    last = {step.key: step for step, _ in steps if not isinstance(step, Read)}
    found = dict(_seen_outside(op))
    keys = [key for key, step in last.items() if step == Write(key, None) and not found.get(key)]
    missed_own = {key for key, answer, own in _reads(op) if own and answer != own[-1]}
    keys = [key for key in keys if key not in missed_own]
    variants = [op]
    for count in range(1, len(keys) + 1) if not isinstance(op.outcome, Failed) else ():
        for idle in combinations(keys, count):
            kept: list[tuple[MicroOp, Value]] = []
            written: set[str] = set()
            for step, answer in steps:
                if isinstance(step, Write) and step.key in idle:
                    written.add(step.key)
                    if step is last[step.key] and step.key not in found:
                        kept.append((Read(step.key), None))
                elif not isinstance(step, Read) or (
                    isinstance(op.outcome, Ok) and step.key not in written
                ):
                    kept.append((step, answer))
            answers = (answer for step, answer in kept if isinstance(step, Read))
            call = Txn(op.call.key, tuple(step for step, _ in kept))
            variants.append(replace(op, call=call, outcome=Ok(*answers)))
    return variants


def is_serializable(history: History, *, sessions: bool = False, strict: bool = False) -> bool:
    """Return whether a serial order of the transactions explains all answers.

    The order has every ok transaction, and any subset of the indeterminate ones. If ``sessions`` is
    true, it must respect the order of each process; if ``strict`` is true, also real time.
    """
    return any(
        _serial(chosen, frozenset(), {}, (sessions or strict, strict), set())
        for chosen in _committed(history)
    )


def explains_final_reads(history: History) -> bool:
    """Return whether some serial order puts each final read after the known writes of its key.

    A transaction is known once it was acknowledged, or one of its unique values was read.
    """

    def confirms(op: Op, writer: Op) -> bool:
        return op is writer or any(
            Write(key, value) in steps_of(writer.call)
            or Append(key, value) in steps_of(writer.call)
            for key, seen, _ in _reads(op)
            for value in (seen if isinstance(seen, tuple) else (seen,))
        )

    pairs = {
        (writer.index, read.index)
        for writer, read in permutations(history.ops, 2)
        if read.final and any(key in _written(writer) for key, _ in _seen_outside(read))
        if any(op.completed < read.invoked and confirms(op, writer) for op in history.ops)
    }

    def fits(left: list[Op], state: dict[str, Value]) -> bool:
        return not left or any(
            fits([other for other in left if other is not op], after)
            for op in left
            if all((other.index, op.index) not in pairs for other in left)
            if (after := _executed(op, state)) is not None
        )

    return any(fits(ops, {}) for ops in _committed(history))


def is_snapshot_isolated(history: History, *, sessions: bool = False, strict: bool = False) -> bool:
    """Return whether some choice of snapshot times and commit times explains the history.

    If concurrent transactions write the same key, the first committer wins. If ``sessions`` is
    true, a transaction must see the earlier ones of its process; if ``strict`` is true, all that
    had ended before it began.
    """
    order = sessions or strict, strict
    return any(
        _snapshots(chosen, {}, {}, frozenset(), order=order, dead=set())
        for chosen in _committed(history)
    )


def is_causal(history: History) -> bool | None:
    """Return whether no transaction read a value that it knew to be overwritten.

    A transaction knows of the earlier ones of its process and of those that it read from, and of
    all that they knew of (Bouajjani et al. 2017). This works for registers only. Return None if a
    read may be wrong whatever the order of the transactions, such as a read of an aborted write:
    this model does not cover such reads.
    """
    ops = [op for op in history.ops if not isinstance(op.outcome, Failed)]
    left = {op.index: _installed(op, {}) for op in ops}
    choices = [
        [(op.index, key, at) for at in left if at != op.index and (key, value) in left[at].items()]
        + ([(op.index, key, _NOBODY)] if value is None else [])
        for op in ops
        for key, value in dict.fromkeys(_seen_outside(op))
    ]
    if not _explains_itself(ops):
        return None
    if any(_misses_nothing(ops, reads) for reads in product(*choices)):
        return True
    micro = (m for op in history.ops if isinstance(op.call, Txn) for m in op.call.micro)
    writes = Counter[tuple[str, Value]]((m.key, m.value) for m in micro if isinstance(m, Write))
    seen = (read for op in ops for read in dict.fromkeys(_seen_outside(op)))
    sound = (sum(writer != _NOBODY for _, _, writer in sources) for sources in choices)
    return None if any(writes[w] > count for w, count in zip(seen, sound, strict=True)) else False


def _misses_nothing(ops: list[Op], reads: Sequence[tuple[int, str, int]]) -> bool:
    """Return whether the reads, each as (reader, key, writer), are causally consistent."""
    known = {
        op.index: {one.index for one in ops if _precedes(one, op, True, False)}
        | {writer for reader, _, writer in reads if reader == op.index}
        | {_NOBODY}
        for op in ops
    }
    for _ in ops:
        for knows in known.values():
            knows.update(*(known.get(other, ()) for other in tuple(knows)))
    return not any(index in knows for index, knows in known.items()) and not any(
        other.index in known[reader] and writer in known[other.index] and key in _written(other)
        for reader, key, writer in reads
        for other in ops
    )


def is_read_committed(history: History, *, sessions: bool = False) -> bool:
    """Return whether some order of commits lets each read see what was committed before.

    As in Elle, a read may either see or miss the earlier writes of its own transaction.
    """

    def may_know(op: Op, past: _Past) -> Iterator[frozenset[int]]:
        for key, answer, own in _reads(op):
            held = [None, *(value for _, value in past.versions.get(key, ()))]
            for value in own:
                before = held[-1] if isinstance(held[-1], tuple) else ()
                held.append((*before, value) if isinstance(answer, tuple) else value)
            if answer not in held:
                return
        yield frozenset()

    return any(_commits(ops, _Past({}, {}), may_know, sessions) for ops in _committed(history))


def is_visible(history: History, *, transitively: bool, sessions: bool = False) -> bool:
    """Return whether writes can be ordered so that no transaction missed a write that it knew of.

    A transaction knows of the transactions that it read from (Biswas & Enea 2019). If ``sessions``
    is true, it also knows of the earlier ones of its process. If ``transitively`` is true, it also
    knows of every transaction that any of these knew of.
    """

    def may_know(op: Op, past: _Past) -> Iterator[frozenset[int]]:
        before = {at for at in past.known if sessions and history.op(at).process == op.process}
        for choice in product(*_versions_seen(op, past.versions)):
            read = dict(choice)
            known = before | {past.versions[key][at - 1][0] for key, at in choice if at}
            known = known.union(*(past.known[other] for other in known if transitively))
            missed = {by for key, at in choice for by, _ in past.versions.get(key, ())[at:]}
            if len(read) == len(set(choice)) and known.isdisjoint(missed):
                yield frozenset(known)

    return _sees_own_writes(history) and any(
        _commits(ops, _Past({}, {}), may_know, sessions) for ops in _committed(history)
    )


def is_read_uncommitted(
    history: History, *, sessions: bool = False, strict: bool = False
) -> bool | None:
    """Return whether the appends of committed transactions fit one order of these transactions.

    Return None unless the history has lists whose reads agree, with no element appended twice.
    """
    appends = [
        (step, op)
        for op in history.ops
        if isinstance(op.call, Txn)
        for step in op.call.micro
        if not isinstance(step, Read)
    ]
    writer = {(step.key, step.element): op for step, op in appends if isinstance(step, Append)}
    if len(writer) < len(appends):
        return None
    longest = _longest_lists(history)
    if longest is None:
        return None

    for (one, op), (two, other) in combinations(appends, 2):
        assert isinstance(one, Append)
        assert isinstance(two, Append)
        seen = longest.get(two.key, ())
        is_next = op is other and one.key == two.key and not isinstance(op.outcome, Failed)
        if is_next and two.element in seen and one.element not in seen[: seen.index(two.element)]:
            return False

    def fits(order: Sequence[Op]) -> bool:
        if any(_precedes(b, a, sessions or strict, strict) for a, b in combinations(order, 2)):
            return False
        for key, seen in longest.items():
            # As in Elle, only a transaction's last append must follow the list if nobody saw it.
            last = [op for op in order if key in _written(op) and _last_append(op, key) not in seen]
            shown = [order.index(op) for one in seen if (op := writer[key, one]) in order]
            if shown != sorted(shown) or any(
                order.index(op) < max(shown, default=0) for op in last
            ):
                return False
        return True

    return any(fits(order) for ops in _committed(history) for order in permutations(ops))


def _longest_lists(history: History) -> dict[str, tuple[Scalar, ...]] | None:
    """Return the longest list that was read of each key, if all its others are prefixes of it."""
    reads = [(key, seen) for op in history.ops for key, seen, _ in _reads(op)]
    longest: dict[str, tuple[Scalar, ...]] = {}
    for key, seen in reads:
        if isinstance(seen, tuple):
            shorter, longest[key] = sorted((longest.get(key, ()), seen), key=len)
            if longest[key][: len(shorter)] != shorter:
                return None
    return longest


def _last_append(op: Op, key: str) -> Scalar:
    appended = _installed(op, {})[key]
    assert isinstance(appended, tuple)
    return appended[-1]


Seen = tuple[str, int]
"""A key, and the number of the version that a read saw; 0 is nil."""
Rule = Callable[[History, Op, "_Past", Sequence[Seen]], frozenset[int] | None]
"""A function from the versions that a transaction read to those it knows of; None if forbidden."""


def obeys(history: History, rule: Rule, *, sees_itself: bool) -> bool | None:
    """Return whether some order of commits, and some source for each read, satisfies ``rule``.

    If a transaction misses its own write, return False if it must see itself (``sees_itself``), and
    otherwise None: Elle allows that, but no definition says what such a read implies.
    """
    if not _sees_own_writes(history):
        return False if sees_itself else None

    def may_know(op: Op, past: _Past) -> Iterator[frozenset[int]]:
        for choice in product(*_versions_seen(op, past.versions)):
            if (known := rule(history, op, past, choice)) is not None:
                yield known

    return any(_commits(ops, _Past({}, {}), may_know, False) for ops in _committed(history))


def cursor_stability(
    _: History, op: Op, past: _Past, reads: Sequence[Seen]
) -> frozenset[int] | None:
    """Check that nobody wrote a key between the read and the write of ``op`` (Adya 1999)."""
    own = [read for read in reads if read[0] in _written(op)]
    return None if _missed(past, own) else frozenset()


def monotonic_atomic_view(
    _: History, __: Op, past: _Past, reads: Sequence[Seen]
) -> frozenset[int] | None:
    """Check that no read misses a transaction that an earlier read saw (Bailis et al. 2013)."""
    vanished = (_sources(past, reads[:at]) & _missed(past, [read]) for at, read in enumerate(reads))
    return None if any(vanished) else frozenset()


def update_atomic(_: History, op: Op, past: _Past, reads: Sequence[Seen]) -> frozenset[int] | None:
    """Check that ``op`` sees those that it read from or overwrote (Cerone et al. 2015)."""
    known = _sources(past, reads) | _overwritten(op, past)
    return None if known & _missed(past, reads) else known


def consistent_view(
    _: History, op: Op, past: _Past, reads: Sequence[Seen]
) -> frozenset[int] | None:
    """Check that ``op`` sees all that it depends on, however indirectly (Adya 1999)."""
    return _with_their_past(_sources(past, reads) | _overwritten(op, past), past, reads)


def prefix(_: History, __: Op, past: _Past, reads: Sequence[Seen]) -> frozenset[int] | None:
    """Check that ``op`` sees some prefix of the order of commits (Cerone et al. 2015)."""
    order = list(past.known)
    size = max((order.index(source) + 1 for source in _sources(past, reads)), default=0)
    return None if _missed(past, reads).intersection(order[:size]) else frozenset()


def update_serializable(
    history: History, op: Op, past: _Past, reads: Sequence[Seen]
) -> frozenset[int] | None:
    """Check that writers run serially, and no reader misses its own past (Adya 1999)."""
    if _written(op) and _missed(past, reads):
        return None
    earlier = (history.op(index) for index in past.known)
    overtaken = {
        other.index
        for other in earlier
        if _written(other) and any(key in _written(op) for key, _ in _seen_outside(other))
    }
    return _with_their_past(_sources(past, reads) | _overwritten(op, past) | overtaken, past, reads)


def _with_their_past(
    known: frozenset[int], past: _Past, reads: Sequence[Seen]
) -> frozenset[int] | None:
    known = known.union(*(past.known[other] for other in known))
    return None if known & _missed(past, reads) else known


def _sources(past: _Past, reads: Sequence[Seen]) -> frozenset[int]:
    return frozenset(past.versions[key][at - 1][0] for key, at in reads if at)


def _missed(past: _Past, reads: Sequence[Seen]) -> frozenset[int]:
    return frozenset(by for key, at in reads for by, _ in past.versions.get(key, ())[at:])


def _overwritten(op: Op, past: _Past) -> frozenset[int]:
    return _missed(past, [(key, 0) for key in _written(op)])


class _Past(NamedTuple):
    """The state after some transactions have committed.

    Attributes:
        versions: The versions of each key, oldest first, as (writer's index, value) pairs.
        known: Maps each committed transaction to the transactions whose writes it had to see.
    """

    versions: Versions
    known: Mapping[int, frozenset[int]]


def _commits(
    left: list[Op],
    past: _Past,
    may_know: Callable[[Op, _Past], Iterable[frozenset[int]]],
    sessions: bool,
) -> bool:
    """Return whether the transactions in ``left`` can commit in some order after ``past``.

    A transaction can commit next only if ``may_know(transaction, past)`` yields something. Each
    result is one explanation of its reads: the indexes of the earlier transactions that it saw.
    """
    for op in left:
        if any(_precedes(other, op, sessions, False) for other in left):
            continue
        for known in set(may_know(op, past)):
            after = _installed(
                op, {key: versions[-1][1] for key, versions in past.versions.items()}
            )
            new = {
                key: (*past.versions.get(key, ()), (op.index, after[key])) for key in _written(op)
            }
            later = _Past({**past.versions, **new}, {**past.known, op.index: known})
            if _commits([other for other in left if other is not op], later, may_know, sessions):
                return True
    return not left


def _versions_seen(op: Op, versions: Versions) -> Iterator[list[tuple[str, int]]]:
    """Yield for each read the versions that it may have seen, as (key, number); 0 is nil."""
    for key, answer, own in _reads(op):
        held = [None, *(value for _, value in versions.get(key, ()))]
        if not own:
            yield [(key, at) for at, value in enumerate(held) if value == answer]
        elif isinstance(answer, tuple):
            # The read must see the newest version, followed by the transaction's own appends.
            yield [(key, len(held) - 1)] if (answer[: -len(own)] or None) == held[-1] else []


def _sees_own_writes(history: History) -> bool:
    for op in history.ops:
        for key, answer, own in _reads(op):
            if own and isinstance(_installed(op, {})[key], tuple):
                if not isinstance(answer, tuple) or answer[-len(own) :] != own:
                    return False
                # A list that has not grown ends with others' equal elements, not with its own.
                before = dict(_seen_outside(op)).get(key)
                if isinstance(before, tuple) and len(answer) < len(before) + len(own):
                    return False
            elif own and answer != own[-1]:
                return False
    return True


def _reads(op: Op) -> Iterator[tuple[str, Value, tuple[Scalar, ...]]]:
    """Yield (key, answer, earlier writes of ``op`` to that key) for each answered read."""
    assert isinstance(op.call, Txn)
    answers = iter(op.outcome.values) if isinstance(op.outcome, Ok) else None
    own: dict[str, tuple[Scalar, ...]] = {}
    for micro in op.call.micro:
        match micro:
            case Append(key=key, element=value) | Write(key=key, value=value):
                own[key] = (*own.get(key, ()), value)
            case _ if answers is not None:
                yield micro.key, next(answers) or None, own.get(micro.key, ())
            case _:
                pass


def _seen_outside(op: Op) -> Iterator[tuple[str, Value]]:
    """Yield (key, answer) for each read that precedes the transaction's own writes to that key."""
    return ((key, answer) for key, answer, own in _reads(op) if not own)


def _explains_itself(order: Iterable[Op]) -> bool:
    """Return whether each transaction's reads agree with its own earlier reads and writes."""
    for op in order:
        before: dict[str, Value] = {}
        for key, seen in _seen_outside(op):
            before.setdefault(key, seen)
        if _executed(op, before) is None:
            return False
    return True


def _committed(history: History) -> Iterator[list[Op]]:
    certain = [op for op in history.ops if isinstance(op.outcome, Ok)]
    possible = [op for op in history.ops if isinstance(op.outcome, Indeterminate)]
    for count in range(len(possible) + 1):
        for some in combinations(possible, count):
            yield sorted([*certain, *some], key=lambda op: op.index)


def _serial(
    ops: list[Op],
    done: frozenset[int],
    state: dict[str, Value],
    order: tuple[bool, bool],
    dead: set[tuple[frozenset[int], State]],
) -> bool:
    if len(done) == len(ops):
        return True
    configuration = done, tuple(sorted(state.items()))
    if configuration in dead:
        return False
    left = [op for op in ops if op.index not in done]
    for op in left:
        if any(_precedes(other, op, *order) for other in left):
            continue
        after = _executed(op, state)
        if after is not None and _serial(ops, done | {op.index}, after, order, dead):
            return True
    dead.add(configuration)
    return False


def _precedes(one: Op, other: Op, sessions: bool, strict: bool) -> bool:
    if sessions and one.process == other.process:
        return one.index < other.index
    return strict and one.completed < other.invoked


def _snapshots(
    ops: list[Op],
    running: dict[int, bool],
    state: dict[str, Value],
    done: frozenset[int],
    *,
    order: tuple[bool, bool],
    dead: set[object],
) -> bool:
    """Search for an order in which the remaining transactions can take snapshots and commit.

    ``running`` maps each transaction between snapshot and commit to whether it has a write
    conflict. ``order`` says whether to respect (session order, real time). ``dead`` caches the
    search states that led nowhere.
    """
    if len(done) == len(ops):
        return True
    configuration = tuple(sorted(running.items())), tuple(sorted(state.items())), done
    if configuration in dead:
        return False
    by_index = {op.index: op for op in ops}
    for op in ops:
        if op.index in done:
            continue
        if op.index not in running:
            if any(_precedes(one, op, *order) for one in ops if one.index not in done):
                continue
            if _executed(op, state) is not None and _snapshots(
                ops, {**running, op.index: False}, state, done, order=order, dead=dead
            ):
                return True
        elif not running[op.index]:
            rest = {
                index: conflicts or bool(_written(by_index[index]) & _written(op))
                for index, conflicts in running.items()
                if index != op.index
            }
            after = _installed(op, state)
            if _snapshots(ops, rest, after, done | {op.index}, order=order, dead=dead):
                return True
    dead.add(configuration)
    return False


def _written(op: Op) -> frozenset[str]:
    assert isinstance(op.call, Txn)
    return frozenset(micro.key for micro in op.call.micro if not isinstance(micro, Read))


def _executed(op: Op, state: dict[str, Value]) -> dict[str, Value] | None:
    """Execute ``op`` on ``state``; return the new state, or None if a recorded read differs."""
    assert isinstance(op.call, Txn)
    answers = iter(op.outcome.values) if isinstance(op.outcome, Ok) else None
    after = dict(state)
    for micro in op.call.micro:
        match micro:
            case Read(key=key):
                if answers is not None and (next(answers) or None) != after.get(key):
                    return None
            case Append(key=key, element=element):
                held = after.get(key)
                after[key] = (*held, element) if isinstance(held, tuple) else (element,)
            case Write(key=key, value=value):
                after[key] = value
            case _:
                raise AssertionError("a database has no logs")
    return after


def _installed(op: Op, state: dict[str, Value]) -> dict[str, Value]:
    """Apply the writes of ``op`` to ``state``, ignoring its reads; return the new state."""
    assert isinstance(op.call, Txn)
    after = dict(state)
    for micro in op.call.micro:
        match micro:
            case Append(key=key, element=element):
                held = after.get(key)
                after[key] = (*held, element) if isinstance(held, tuple) else (element,)
            case Write(key=key, value=value):
                after[key] = value
            case _:
                pass
    return after
