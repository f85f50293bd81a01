"""Find the partitions that did not separate their nodes, by the values that crossed them.

A store sends its heartbeats through the proxies, but its data on brief direct connections.  A
partition then drops thousands of bytes, and tests nothing.  Whichever way the data take, the
history shows it: n1 reads a value that only n0 can know while the cut lasts.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from itertools import product
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple, TypeAlias

from hearsay.checker.interface.observations import elements_of, identities_of
from hearsay.checker.losses.missed_writes import Access, accesses_of
from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    CompareAndSet,
    Dequeue,
    Enqueue,
    Failed,
    Increment,
    Ok,
    Poll,
    Send,
    Write,
)
from hearsay.histories.calls.values import fast_value_key
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.final_reads import full_key, steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op, precedes

_REMEDY: Final = (
    "let the nodes talk only at the addresses from Node.address_of(), and not at their own ports,"
    " through Unix sockets or through files; if your client may call another node than its own,"
    " declare Clients(smart=True); if the nodes share their storage by design, leave out partitions"
)

_TRACEABLE: Final = (Write, CompareAndSet, Add, Append, Enqueue, Dequeue, Send)
"""The steps that change a key, but put no value there other than the one that they name."""

_Value: TypeAlias = tuple[str, bool, Hashable]
"""A key, whether the value is an element of its collection, and the value's identity."""


class _Cut(NamedTuple):
    """While ``fault`` certainly held, no path led from the first of each pair to the second."""

    fault: int
    since_ns: int
    until_ns: int
    separated: frozenset[tuple[str, str]]

    def hides(self, write: Op, reader: str) -> bool:
        """Return whether the node ``reader`` cannot learn of ``write`` before the cut ends."""
        if write.invoked > self.until_ns:
            return True
        # A client that got no answer may have tried other nodes than the one that it names.
        is_placed = isinstance(write.outcome, Ok) and write.invoked > self.since_ns
        return is_placed and (write.node, reader) in self.separated


def crossed_cuts(
    events: Sequence[Event], history: History, nodes: Collection[str]
) -> dict[int, str]:
    """Return the number of each partition that a value crossed, with the proof and the remedy."""
    cuts = [cut for cut in _cuts(events, nodes) if cut.separated]
    if not cuts:
        return {}

    writers, totals = _writers(history), _counter_totals(history)
    crossed = {}
    for cut in cuts:
        first = bisect_right(history.ops, cut.since_ns, key=attrgetter("invoked"))
        last = bisect_right(history.ops, cut.until_ns, key=attrgetter("invoked"))
        begun = history.ops[first:last]
        # Only an answer that came before the end of the cut shows what its node knew meanwhile.
        answered = [
            op for op in begun if isinstance(op.outcome, Ok) and op.completed < cut.until_ns
        ]
        proof = (
            _crossed_value(cut, answered, writers)
            or _crossed_count(cut, begun, answered, totals)
            or _crossed_lock(cut, answered)
        )
        if proof:
            crossed[cut.fault] = f"fault {cut.fault} did not separate the nodes: {proof}; {_REMEDY}"
    return crossed


def _cuts(events: Sequence[Event], nodes: Collection[str]) -> Iterator[_Cut]:
    """Yield the partitions that were undone, and that cut their links for all of their time."""
    # A system's own ``heal`` restores all links, so a cut is certain only until any one is undone.
    undone = {
        event.fault: event.time - event.undo_ns
        for event in events
        if isinstance(event, FaultEnded) and event.undo_ns
    }
    for began in events:
        if not (isinstance(began, FaultBegan) and began.fault in undone):
            continue
        if Effect.CUTS_LINKS in effects_of(began.kind) and began.kind != "partition:flapping":
            until_ns = min((time for time in undone.values() if time > began.time), default=0)
            yield _Cut(began.fault, began.time, until_ns, _separated(nodes, began.cuts))


def _separated(
    nodes: Collection[str], cuts: Iterable[tuple[str, str]]
) -> frozenset[tuple[str, str]]:
    """Return the pairs without a path of working links, since other nodes may pass values on."""
    separated = set(cuts)
    for via in nodes:  # This is Warshall's algorithm.
        separated -= {
            (source, target)
            for source, target in separated
            if (source, via) not in separated and (via, target) not in separated
        }
    return frozenset(separated)


def _writers(history: History) -> dict[_Value, list[Op]]:
    """Return all calls that may have written each value, if it can have no other origin."""
    writers: dict[_Value, list[Op]] = defaultdict(list)
    untraceable = set(history.initial.contents)
    for op in history.ops:
        if op.call.read_only or isinstance(op.outcome, Failed):
            continue
        for step in steps_of(op.call):
            if not (step.read_only or isinstance(step, _TRACEABLE)):
                untraceable.add(full_key(op, str(step.key)))
        for access in _accesses(op):
            if access.is_write and access.value is not None:  # Every key begins with nil.
                writers[access.key, access.is_element, fast_value_key(access.value)].append(op)
    return {value: ops for value, ops in writers.items() if value[0] not in untraceable}


def _accesses(op: Op) -> Iterator[Access]:
    """Yield the ``accesses_of`` registers, lists and sets, and also those of queues and logs."""
    yield from accesses_of(op)
    steps = steps_of(op.call)
    answers = op.outcome.values if isinstance(op.outcome, Ok) else ()
    for position, step in enumerate(steps):
        if isinstance(step, Enqueue | Send):
            yield Access(op, full_key(op, step.key), step.element, is_write=True, is_element=True)
        elif isinstance(step, Dequeue):
            yield from (Access(op, step.key, element) for element in answers)
        elif isinstance(step, Poll) and len(answers) == len(steps):
            elements = elements_of(answers[position])[1::2]  # Each follows its offset.
            yield from (Access(op, full_key(op, step.key), element) for element in elements)


def _crossed_value(cut: _Cut, answered: Iterable[Op], writers: dict[_Value, list[Op]]) -> str:
    """Describe a read of a value that was written only beyond ``cut``; "" if there is none."""
    reads = (access for op in answered for access in _accesses(op) if not access.is_write)
    for read in reads:
        values: list[_Value] = [(read.key, False, fast_value_key(read.value))]
        values += ((read.key, True, one) for one in identities_of(elements_of(read.value)))
        for value in values:
            writes = writers.get(value, [])
            # A value that nobody has written by then is a violation, and says nothing of the cut.
            is_written = bool(writes) and writes[0].invoked < read.op.completed
            if is_written and all(cut.hides(write, read.op.node) for write in writes):
                return (
                    f"op {read.op.index} at {read.op.node} read what op {writes[0].index} had"
                    f" written at {writes[0].node}"
                )
    return ""


def _counter_totals(history: History) -> dict[str, list[tuple[int, int]]]:
    """Return for each counter the start of each increment, and the most that it may hold then."""
    totals: dict[str, list[tuple[int, int]]] = {}
    overwritten = set(history.initial.contents)
    for op in history.ops:
        if isinstance(op.call, _TRACEABLE):
            overwritten.add(op.call.key)
        elif isinstance(op.call, Increment) and not isinstance(op.outcome, Failed):
            own = totals.setdefault(op.call.key, [(0, 0)])
            own.append((op.invoked, own[-1][1] + max(0, op.call.by)))
    return {key: own for key, own in totals.items() if key not in overwritten}


def _crossed_count(
    cut: _Cut, begun: Sequence[Op], answered: Sequence[Op], totals: dict[str, list[tuple[int, int]]]
) -> str:
    """Describe a read of a counter that exceeds all that was added on its side of ``cut``."""
    if not totals:
        return ""
    # Add up, for each reader and counter, the increments beyond the cut.
    hidden = Counter[tuple[str, str]]()
    for reader, op in product({op.node for op in answered}, begun):
        if isinstance(op.call, Increment) and cut.hides(op, reader):
            hidden[reader, op.call.key] += max(0, op.call.by)

    reads = (access for op in answered for access in accesses_of(op) if access.key in totals)
    for read in reads:
        own = totals[read.key]
        _, total = own[bisect_right(own, cut.until_ns, key=itemgetter(0)) - 1]
        total_on_side = total - hidden[read.op.node, read.key]
        # A count above the total is a violation, and says nothing of the cut.
        if type(read.value) is int and total_on_side < read.value <= total:
            return (
                f"op {read.op.index} at {read.op.node} read {read.value}, although at most"
                f" {total_on_side} was added on its side"
            )
    return ""


def _crossed_lock(cut: _Cut, answered: Iterable[Op]) -> str:
    """Describe locks that moved across ``cut`` in both directions; "" if none did.

    In a failover, locks move to the side with the majority.  But the other side can only know that
    a lock is free again if it is told.
    """
    last_grants: dict[str, dict[str, Op]] = defaultdict(dict)  # By key, and then by node.
    gained: dict[str, Op] = {}
    lost: dict[str, Op] = {}
    for op in answered:
        if not isinstance(op.call, Acquire):
            continue
        for node, earlier in last_grants[op.call.key].items():
            if precedes(earlier, op) and (node, op.node) in cut.separated:
                gained[op.node] = lost[node] = op
        last_grants[op.call.key][op.node] = op

    for node in sorted(gained.keys() & lost.keys()):
        return f"locks moved to {node} (op {gained[node].index}) and away (op {lost[node].index})"
    return ""
