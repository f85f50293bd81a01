"""Find what a part of a history must contain to prove something about the whole.

A part proves something only if it is *closed*: it contains the dependencies of each of its
operations.  Then any linearization of the whole, restricted to the part, is a linearization of the
part; so if the part has none, the whole has none.  An operation's dependencies are the operations
that it cannot be checked without, and they vary with the model:

1. Values (``ValueModel``): the operations that may have installed the value it needs.
2. Elements (``ElementModel``): the operations that added and removed the elements in its answer.
   The additions and removals of an element stay together.
3. Locks: an acquisition and the release that ends it stay together.  For a lock that anybody may
   release, this rule applies only if every owner releases only what it acquired, so that the pairs
   of different owners are independent.
4. Texts: the writes and appends whose values may make up the string that a read returned.
5. Others: all operations that may change the state, so that only reads can be left out.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Container, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from msgspec import Struct

from hearsay.base.units import Nanos
from hearsay.checker.interface.model import ElementModel, Model, ValueModel, is_value_model
from hearsay.checker.models.locks import FencedMutex, Mutex, OwnedMutex, ReentrantMutex, Semaphore
from hearsay.checker.models.text import Text, text_of
from hearsay.histories.calls.call import Acquire, Append, Failed, Ok, Read, Release, Write
from hearsay.histories.calls.values import value_key
from hearsay.histories.op import FOREVER, Op, answer_of

_MIN_TIME: Final = Nanos(-(2**63))


def dependencies[State](ops: Sequence[Op], model: Model[State]) -> list[list[int]]:
    """Return the dependency graph: entry ``i`` lists the positions that ``ops[i]`` depends on.

    For models with elements or texts, entries from ``len(ops)`` on are extra nodes, one per element
    or piece of text. An op that needs an element depends on the element's node, which in turn
    depends on the ops that added or removed the element.
    """
    if _has_independent_holds(ops, model):
        return _by_lock_hold(ops)
    if is_value_model(model):
        sources = SourceIndex(ops, model)
        return [sources.of(op) for op in ops]
    if isinstance(model, ElementModel):
        return _by_element(ops, model)
    if isinstance(model, Text):
        return _by_substring(ops, model.initial)
    return _all_mutators(ops, model)


def _has_independent_holds[State](ops: Sequence[Op], model: Model[State]) -> bool:
    """Return whether ``model`` is a lock, and each owner releases only what it has acquired."""
    if isinstance(model, Mutex):  # Anybody may release it.
        return _all_alternate(ops)
    return isinstance(model, OwnedMutex | ReentrantMutex | FencedMutex | Semaphore)


def _by_element(ops: Sequence[Op], model: ElementModel) -> list[list[int]]:
    """Return the dependencies for an ``ElementModel``.

    The result is a graph, as in ``dependencies``.  Each token, such as ("added", 3), gets an extra
    node.  Ops that rely on the token point to that node, and the node points to the ops that offer
    it.  This takes fewer edges than linking the ops directly.
    """
    node_of_token: dict[Hashable, int] = {}
    graph: list[list[int]] = [[] for _ in ops]
    for position, op in enumerate(ops):
        if isinstance(op.outcome, Failed):
            continue
        for token in model.offers(op.call, answer_of(op)):
            if token not in node_of_token:
                node_of_token[token] = len(graph)
                graph.append([])
            graph[node_of_token[token]].append(position)

    for position, op in enumerate(ops):
        if not isinstance(op.outcome, Failed):
            relies_on = dict.fromkeys(model.relies_on(op.call, answer_of(op)))
            graph[position] = [
                node_of_token[token] for token in relies_on if token in node_of_token
            ]
    return graph


def _by_substring(ops: Sequence[Op], initial: str) -> list[list[int]]:
    """Return the graph of ``dependencies`` for a string that ops write, append to and read.

    Each piece that was written or appended gets an extra graph node, which depends on the ops that
    wrote it.  A read depends on the nodes of the pieces that may make up its answer.
    """
    # With two appends of "a" at positions 0 and 1, and a read of "a" at 2, the piece is node 3.
    # The read depends on 3, and 3 on 0 and 1.
    node_of_piece: dict[str, int] = {}
    graph: list[list[int]] = [[] for _ in ops]
    for position, op in enumerate(ops):
        if isinstance(op.call, Write | Append):
            piece = str(op.call.value if isinstance(op.call, Write) else op.call.element)
            if piece not in node_of_piece:
                node_of_piece[piece] = len(graph)
                graph.append([])
            graph[node_of_piece[piece]].append(position)

    sizes = sorted({len(piece) for piece in node_of_piece})
    for position, op in enumerate(ops):
        if isinstance(op.call, Read) and isinstance(op.outcome, Ok):
            text = text_of(op.outcome) or ""
            graph[position] = [
                node_of_piece[piece] for piece in _pieces_of(text, initial, node_of_piece, sizes)
            ]
    return graph


def _pieces_of(
    text: str, initial: str, pieces: Container[str], sizes: Sequence[int]
) -> Iterator[str]:
    """Yield the ``pieces`` that may be part of ``text``; ``sizes`` has their lengths.

    A piece must begin at the start of the text, after the initial text, or after another piece.
    """
    starts = [0, len(initial)]
    seen = set(starts)
    for start in starts:  # The list grows during the loop.
        for size in sizes:
            end = start + size
            if end <= len(text) and text[start:end] in pieces:
                yield text[start:end]
                if end not in seen:
                    seen.add(end)
                    starts.append(end)


def _by_lock_hold(ops: Sequence[Op]) -> list[list[int]]:
    """Return the dependency graph for a lock: an acquire and its release depend on each other.

    Entry ``i`` lists the positions that ``ops[i]`` depends on. If an owner's acquisitions and
    releases do not alternate, all its ops depend on each other.
    """
    graph: list[list[int]] = [[] for _ in ops]
    for owner_ops in _by_owner(ops):
        if _alternate([ops[position] for position in owner_ops]):
            groups = [owner_ops[i : i + 2] for i in range(0, len(owner_ops), 2)]
        else:
            groups = [owner_ops]
        # Each op of a group depends on the next one, in a ring.
        for group in groups:
            for position, other in zip(group, [*group[1:], group[0]], strict=True):
                if other != position:
                    graph[position].append(other)
    return graph


def _by_owner(ops: Sequence[Op]) -> list[list[int]]:
    """Group the positions of acquisitions and releases by lock owner, skipping failed ones."""
    owners: dict[Hashable, list[int]] = {}
    for position, op in enumerate(ops):
        if isinstance(op.call, Acquire | Release) and not isinstance(op.outcome, Failed):
            owners.setdefault(value_key(op.call.owner), []).append(position)
    return list(owners.values())


def _all_alternate(ops: Sequence[Op]) -> bool:
    return all(
        _alternate([ops[position] for position in owner_ops]) for owner_ops in _by_owner(ops)
    )


def _alternate(ops: Sequence[Op]) -> bool:
    """Return whether one owner's ``ops`` are acquire, release, acquire ..., one after another.

    Each release must return the permits that were acquired. Only the last op may lack an answer.
    """
    for i, op in enumerate(ops):
        should_acquire = i % 2 == 0
        if isinstance(op.call, Acquire) != should_acquire:
            return False
        if i == 0:
            continue
        previous = ops[i - 1]
        if previous.completed >= op.invoked and previous.process != op.process:
            return False  # The two may have taken effect in either order.
        if not should_acquire and op.call.permits != previous.call.permits:  # type: ignore[attr-defined]
            return False
    return all(isinstance(op.outcome, Ok) for op in ops[:-1])


def _all_mutators[State](ops: Sequence[Op], model: Model[State]) -> list[list[int]]:
    mutators = [
        position
        for position, op in enumerate(ops)
        if not (isinstance(op.outcome, Failed) or model.observes_only(op.call, answer_of(op)))
    ]
    if not mutators:
        return [[] for _ in ops]
    # Every op depends on all mutators. Going through the first one takes O(n) edges, not O(n^2).
    graph = [[mutators[0]] for _ in ops]
    graph[mutators[0]] = mutators[1:]
    return graph


class _Writer(Struct, gc=False):
    position: int
    op: Op


class _OkWrite(Struct, gc=False):
    completed: Nanos
    invoked: Nanos
    value: Hashable


@dataclass(slots=True)
class _Writers:
    """The ops that write a given value, grouped by outcome: ok, indeterminate, failed.

    Each group is in order of invocation.
    """

    answered: list[_Writer] = field(default_factory=list)
    latest_end: list[Nanos] = field(default_factory=list)
    """Entry ``i`` is the latest completion time among the first ``i + 1`` answered writes."""
    indeterminate: list[_Writer] = field(default_factory=list)
    failed: list[_Writer] = field(default_factory=list)


class SourceIndex:
    """Finds the operations that may have installed the value that an operation needs."""

    def __init__(self, ops: Sequence[Op], model: ValueModel) -> None:
        self._model = model
        self._writers: dict[Hashable, _Writers] = {}
        ok_writes: list[_OkWrite] = []
        for position, op in enumerate(ops):
            value = model.installs(op.call, answer_of(op))
            if value is None:
                continue
            writers = self._writers.setdefault(value, _Writers())
            if isinstance(op.outcome, Ok):
                writers.answered.append(_Writer(position, op))
                before = writers.latest_end[-1] if writers.latest_end else op.completed
                writers.latest_end.append(max(before, op.completed))
                ok_writes.append(_OkWrite(op.completed, op.invoked, value))
            elif isinstance(op.outcome, Failed):
                writers.failed.append(_Writer(position, op))
            else:
                writers.indeterminate.append(_Writer(position, op))
        self._overwriters = _Overwriters(ok_writes)
        self._needed_until = self._latest_needs(ops)

    def of(self, op: Op) -> list[int]:
        """Return the positions of the writes whose value ``op`` may have seen.

        If ``op`` read 3 but no write can explain that, the result may still hold one write of 3,
        for the explanation to name. This is the last one that was overwritten before ``op`` began,
        or else one that failed.
        """
        if isinstance(op.outcome, Failed):
            return []
        value = self._model.needs(op.call, answer_of(op))
        writers = None if value is None else self._writers.get(value)
        if writers is None:
            return []

        effect_by_ns = self._latest_effect(op)
        begun_count = bisect_right(writers.answered, effect_by_ns, key=attrgetter("op.invoked"))
        # An answered write that ended before this time was overwritten before ``op`` began.
        overwritten_ns = self._overwriters.latest_start_of_other_value(value, before=op.invoked)
        sources: list[int] = []
        for i in reversed(range(begun_count)):
            if writers.latest_end[i] < overwritten_ns:
                break  # All earlier writes had ended by then, too.
            writer = writers.answered[i]
            if writer.op.completed >= overwritten_ns and writer.op is not op:
                sources.append(writer.position)
        sources += [
            writer.position
            for writer in writers.indeterminate
            if writer.op.invoked <= effect_by_ns and writer.op is not op
        ]
        return sources or self._write_to_name(op, value, begun_count)

    def _write_to_name(self, op: Op, value: Hashable, begun_count: int) -> list[int]:
        """Return at most one write of ``value`` for the explanation, as none is a source."""
        writers = self._writers[value]
        for writer in reversed(writers.answered[:begun_count]):
            if writer.op is not op:
                return [writer.position]
        if writers.failed and value != self._model.initial:
            return [writers.failed[0].position]
        return []

    def _latest_effect(self, op: Op) -> Nanos:
        """Return the latest time at which ``op`` may have taken effect, normally its completion.

        An indeterminate op has no completion. If it writes 3, use the last time at which any op may
        have seen 3: nobody would have noticed a later effect.
        """
        if op.completed != FOREVER:
            return op.completed
        return self._needed_until.get(self._model.installs(op.call, None), _MIN_TIME)

    def _latest_needs(self, ops: Sequence[Op]) -> dict[Hashable, Nanos]:
        """Map each value to the latest completion of a read or compare-and-set that needs it."""
        until: dict[Hashable, Nanos] = {}
        for op in ops:
            value = self._model.needs(op.call, answer_of(op))
            if value is not None and not isinstance(op.outcome, Failed):
                until[value] = max(until.get(value, _MIN_TIME), op.completed)
        return until


class _LastBegun(Struct, gc=False):
    """Of some writes, the last to begin did so at ``invoked``, and wrote ``value``.

    The last one with another value began at ``other_value_invoked``.
    """

    invoked: Nanos
    value: Hashable
    other_value_invoked: Nanos


class _Overwriters:
    """The answered operations that installed a value, sorted by completion time."""

    def __init__(self, ok_writes: Iterable[_OkWrite]) -> None:
        self._completed: list[Nanos] = []
        self._last_begun: list[_LastBegun] = []
        """Entry ``i`` covers writes 0 to ``i``, in order of completion."""
        last = _LastBegun(_MIN_TIME, None, _MIN_TIME)
        for write in sorted(ok_writes, key=attrgetter("completed", "invoked")):
            if write.value == last.value:
                invoked = max(last.invoked, write.invoked)
                last = _LastBegun(invoked, last.value, last.other_value_invoked)
            elif write.invoked > last.invoked:
                last = _LastBegun(write.invoked, write.value, last.invoked)
            else:
                other_value_invoked = max(last.other_value_invoked, write.invoked)
                last = _LastBegun(last.invoked, last.value, other_value_invoked)
            self._completed.append(write.completed)
            self._last_begun.append(last)

    def latest_start_of_other_value(self, value: Hashable, *, before: Nanos) -> Nanos:
        """Return the latest invocation time of a write of any value other than ``value``.

        Only writes that completed earlier than the time ``before`` count. For example, after a
        write of 2 during [5, 7], the result for the value 1 and the time 8 is 5. So by time 8,
        every write of 1 that ended before time 5 has been overwritten.
        """
        count = bisect_left(self._completed, before)
        if not count:
            return _MIN_TIME
        last = self._last_begun[count - 1]
        return last.other_value_invoked if last.value == value else last.invoked
