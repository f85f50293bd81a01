"""Prove in words that a small set of transactions fits no order.

The proof finds two writes to one key, and shows that neither can have come before the other.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import combinations
from typing import Final, NamedTuple

import numpy as np

from hearsay.checker.transactions.cycles.classes import Step
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.kernels import PROCESS, REALTIME, RW, WR, WW
from hearsay.checker.transactions.polygraph.problem import answered_outside
from hearsay.checker.transactions.words import Words
from hearsay.histories.quantities import join_names
from hearsay.histories.txn_columns import WRITE

_TOTAL: Final = ("serial", "snapshot")
"""The kinds of order, as ``Demand.by`` names them, that put all transactions on one timeline.

They belong to serializability and snapshot isolation. Weaker models order at most the writes.
"""

Moment = tuple[int, int]
"""A pair (transaction, 0 for its start or 1 for its commit). The second number is always 0 if the
model treats start and commit as one instant."""


class _Entry(NamedTuple):
    """A version of a key and its writer; the initial state has version -1 and writer -1."""

    key: int
    version: int
    writer: int


class _Edge(NamedTuple):
    """One "precedes" step of a proof, which leads to ``dst``, a transaction's start or commit.

    Attributes:
        why: The reason, in words.
        is_known_of: True if the later transaction must see the earlier one's writes, as with wr and
            process edges.
        rests_on: The earlier conclusions that this step needs, as indices in
            ``Reasons._concluded``.
    """

    dst: Moment
    why: str
    is_known_of: bool
    rests_on: frozenset[int] = frozenset()
    step: Step | None = None


class _Against(NamedTuple):
    """The evidence that write A cannot have come before write B of the same key.

    Usually it is a path of dependencies from B's writer, either to A's writer or to a transaction
    that read A. "A before B" would turn that path into a cycle.

    Attributes:
        way: One phrase for each edge of the path, such as "T3 read y from T2". It is empty if no
            path is needed: a read of a list shows B first, or B is the initial state.
        reader: The reader of A at which the path ends, or -1 if it ends at A's writer.
        rests_on: The orders of other writes that were deduced earlier and that the path uses, as
            indices in ``Reasons._concluded``.
        cycle: The steps of the cycle.
    """

    way: tuple[str, ...] = ()
    reader: int = -1
    rests_on: frozenset[int] = frozenset()
    cycle: tuple[Step, ...] = ()


class _Conclusion(NamedTuple):
    """The order of two writes, and the reason why the opposite order is impossible."""

    first: _Entry
    second: _Entry
    otherwise: _Against


class Stale(NamedTuple):
    """A read that saw one version of a key, although it should have seen a later one."""

    reader: int
    key: int
    seen: int
    later: int


class Reasons:
    """Proves in words that a few transactions, called T1, T2, ..., cannot be ordered as demanded.

    Args:
        inferred: The history.
        words: Describes its transactions.
        by: The kind of order that the consistency model demands, such as "serial"; see ``Demand``.
        without: The kinds of edges (``PROCESS``, ``REALTIME``) that this order may ignore.
        lists: True if reads return lists.
    """

    def __init__(
        self, inferred: Inferred, words: Words, by: str, without: tuple[int, ...], *, lists: bool
    ) -> None:
        self._inferred = inferred
        self._words = words
        self._by = by
        self._lists = lists
        self._commit = int(by == "snapshot")
        self._after: dict[Moment, list[_Edge]] = {}
        self._concluded: list[_Conclusion] = []
        self.alternatives: tuple[tuple[Step, ...], ...] = ()
        """The dependency cycles with which the proof ends; the method ``lines`` sets them.

        The proof finds two writes A and B that fit in neither order: "A before B" would create one
        cycle, and "B before A" another.
        """
        self.keys: frozenset[int] = frozenset()
        """The keys that the proof of "no valid order" mentions; the method ``lines`` sets them."""
        self.stale: Stale | None = None
        """The stale read with which the proof ends, if any; the method ``lines`` sets it."""
        self._readers: dict[_Entry, list[int]] = {}
        self._take_accesses()
        self._take_clients(without)

    def lines(self) -> tuple[str, ...]:
        """Return the lines of a proof that no order exists.

        Return () if deduction alone finds no contradiction, so that a proof would have to try
        cases.
        """
        pairs = [pair for pair in combinations(self._readers, 2) if pair[0].key == pair[1].key]
        progress = True
        while progress:
            progress = False
            for pair in list(pairs):
                one, other = self._against(*pair), self._against(*pair[::-1])
                if one is not None and other is not None:
                    return tuple(self._proof_lines(pair, one, other))
                if one is not None:
                    self._conclude(*pair[::-1], one)
                elif other is not None:
                    self._conclude(*pair, other)
                else:
                    continue
                pairs.remove(pair)
                progress = True
        return ()

    def _take_accesses(self) -> None:
        columns, writes = self._inferred.columns, self._inferred.writes
        final = (columns.f == WRITE) & (writes.final == 1)
        entry: dict[tuple[int, int], _Entry] = {}
        for m in np.flatnonzero(final & (self._inferred.committed[writes.txn_of] == 1)):
            key, version = int(columns.key[m]), int(columns.argument[m])
            entry[key, version] = _Entry(key, version, int(writes.txn_of[m]))
        self._readers = {each: [] for each in entry.values()}
        for twice in np.flatnonzero(writes.repeated):
            entry.pop((int(columns.version_key[twice]), int(twice)), None)
        for m in answered_outside(self._inferred):
            key = int(columns.key[m])
            version = self._words.last_seen(int(m))
            if version < 0:
                entry.setdefault((key, version), _Entry(key, version, -1))
            seen = entry.get((key, version))
            reader = int(writes.txn_of[m])
            if seen is not None and reader != seen.writer:
                self._readers.setdefault(seen, []).append(reader)
                self._take_read(seen.writer, reader, key)
        graph = self._inferred.graph  # The graph also has reads after the reader's own append.
        for at in np.flatnonzero(graph.kind == WR):
            self._take_read(int(graph.src[at]), int(graph.dst[at]), int(graph.key[at]))

    def _take_read(self, writer: int, reader: int, key: int) -> None:
        why = f"{_name(reader)} read {self._words.key(key)} from {_name(writer)}"
        edge = _Edge((reader, 0), why, is_known_of=True, step=_step(writer, reader, WR, key))
        self._add((writer, self._commit), edge)

    def _take_clients(self, without: tuple[int, ...]) -> None:
        columns = self._inferred.columns
        for row in range(len(columns.index) if self._commit else 0):
            self._add((row, 0), _Edge((row, 1), "", is_known_of=False))
        for one, other in combinations(range(len(columns.index)), 2):
            if PROCESS not in without and columns.process[one] == columns.session[other]:
                why = f"{_order(one, other)} in process {columns.process[one]}"
                step = _step(one, other, PROCESS, -1)
                edge = _Edge((other, 0), why, is_known_of=True, step=step)
                self._add((one, self._commit), edge)
            elif REALTIME not in without and columns.completed[one] < columns.invoked[other]:
                why = f"{_name(one)} ended before {_name(other)} began"
                step = _step(one, other, REALTIME, -1)
                edge = _Edge((other, 0), why, is_known_of=False, step=step)
                self._add((one, self._commit), edge)

    def _add(self, src: Moment, edge: _Edge) -> None:
        self._after.setdefault(src, []).append(edge)

    def _against(self, first: _Entry, second: _Entry) -> _Against | None:
        """Return the reason why ``first`` cannot have been written before ``second``, or None."""
        if self._is_known_before(second, first):
            return _Against()
        found = []
        way = self._way(
            (second.writer, 0), (first.writer, self._commit), is_of_knowledge=self._by == "past"
        )
        if way is not None:
            found.append((-1, _step(first.writer, second.writer, WW, first.key), way))
        for reader in self._readers[first]:
            way = self._way((second.writer, self._commit), (reader, 0), is_of_knowledge=True)
            if reader != second.writer and way is not None:
                found.append((reader, _step(reader, second.writer, RW, first.key), way))
        if not found:
            return None
        reader, closing, way = min(found, key=lambda each: len(each[2]))
        return _Against(
            tuple(dict.fromkeys(edge.why for edge in way if edge.why)),
            reader,
            frozenset().union(*(edge.rests_on for edge in way)),
            (closing, *(edge.step for edge in way if edge.step is not None)),
        )

    def _is_known_before(self, one: _Entry, other: _Entry) -> bool:
        """Return whether version ``one`` is known, without any deduction, to precede ``other``.

        The initial state precedes every other version, and a read of a list shows the order of its
        elements.
        """
        if one.version < 0 or other.version < 0:
            return one.version < 0
        place = self._inferred.position[[one.version, other.version]]
        return bool(place[0] >= 0 and (place[1] < 0 or place[0] < place[1]))

    def _way(
        self, src: Moment, dst: Moment, *, is_of_knowledge: bool = False
    ) -> tuple[_Edge, ...] | None:
        """Return the shortest path of dependencies from ``src`` to ``dst``, or None.

        Each end is the start or the commit of a transaction. ``is_of_knowledge`` asks for a path
        which proves that ``dst`` must see the writes of ``src``. Under causal consistency, this
        allows only wr and process edges; under read atomicity, only one such edge. Under
        serializability and snapshot isolation, it makes no difference.
        """
        limited = is_of_knowledge and self._by not in _TOTAL
        ways: dict[Moment, tuple[_Edge, ...]] = {src: ()}
        left = deque([src])
        while left:
            place = left.popleft()
            if place == dst:
                return ways[place]
            if limited and self._by == "atomic" and ways[place]:
                continue
            for edge in self._after.get(place, ()):
                if edge.dst not in ways and (edge.is_known_of or not limited):
                    ways[edge.dst] = (*ways[place], edge)
                    left.append(edge.dst)
        return None

    def _conclude(self, first: _Entry, second: _Entry, otherwise: _Against) -> None:
        """Record that version ``first`` precedes version ``second``, and add the implied edges.

        ``otherwise`` is the reason why the opposite order is impossible.
        """
        order = _order(first.writer, second.writer)
        rests_on = otherwise.rests_on
        if otherwise.way not in ((), (order,)):
            rests_on = frozenset([len(self._concluded)])
            self._concluded.append(_Conclusion(first, second, otherwise))
        step = _step(first.writer, second.writer, WW, first.key)
        then = _Edge((second.writer, 0), order, False, rests_on, step)
        self._add((first.writer, self._commit), then)
        if self._by in _TOTAL:
            source = f" from {_name(first.writer)}" if first.version >= 0 else ""
            read = f"read {self._words.key(first.key)}{source}"
            for reader in self._readers[first]:
                why = f"{_name(reader)} {read} before {_name(second.writer)} wrote it"
                step = _step(reader, second.writer, RW, first.key)
                missed = _Edge((second.writer, self._commit), why, False, rests_on, step)
                self._add((reader, 0), missed)

    def _proof_lines(
        self, pair: tuple[_Entry, _Entry], one: _Against, other: _Against
    ) -> Iterator[str]:
        """Yield the lines of a proof that neither of the two writes in ``pair`` can come first.

        ``one`` is the evidence against the order (pair[0], pair[1]), and ``other`` against the
        reverse. The proof begins with the orders of other writes on which that evidence relies.
        """
        needed = set(one.rests_on | other.rests_on)
        for number in range(len(self._concluded) - 1, -1, -1):
            if number in needed:
                needed |= self._concluded[number].otherwise.rests_on
        conclusions = [self._concluded[number] for number in sorted(needed)]
        for first, second, otherwise in conclusions:
            yield _because(
                _order(first.writer, second.writer), self._why_before(first, second, otherwise)
            )
        reasons = (*(each.otherwise for each in conclusions), one, other)
        self.alternatives = tuple(against.cycle for against in (one, other) if against.cycle)
        steps = (step for against in reasons for step in against.cycle)
        self.keys = frozenset(step.key for step in steps) | {pair[0].key}
        yield from self._contradiction(*pair, one, other)

    def _contradiction(
        self, first: _Entry, second: _Entry, one: _Against, other: _Against
    ) -> Iterator[str]:
        """Yield the proof's last lines: why two versions of a key fit in neither order."""
        if (other.reader >= 0, bool(other.way)) > (one.reader >= 0, bool(one.way)):
            first, second, one, other = second, first, other, one
        order, opposite = _order(first.writer, second.writer), _order(second.writer, first.writer)
        if one.reader >= 0:
            self.stale = Stale(one.reader, first.key, first.version, second.version)
        if one.reader >= 0 and other.reader >= 0:
            both = f"{_name(first.writer)} and {_name(second.writer)}"
            key = self._words.key(first.key)
            yield f"{both} wrote {key}, so one must precede the other. But neither is possible:"
            yield f"If {order}: {self._reason(first, second, one)}"
            yield f"If {opposite}: {self._reason(second, first, other)}"
            return
        # Give no reason if ``first`` is the initial state, or if it would only repeat ``order``.
        if first.version >= 0 and other.way != (order,):
            how = (
                self._why_before(first, second, other)
                if other.way
                else "as the reads of the list show"
            )
            yield _because(order, how)
        if one.reader >= 0:
            yield self._known(second, one)
            yield f"But {_name(one.reader)} {self._missed(first, second)}"
        else:
            yield f"But {_because(opposite, self._known(second, one))}"

    def _why_before(self, first: _Entry, second: _Entry, otherwise: _Against) -> str:
        """Say why ``first`` was written before ``second``, as an intermediate step of a proof."""
        known = self._known(first, otherwise)
        if otherwise.reader < 0:
            return known
        read = f"{_name(otherwise.reader)} {self._missed(second, first)}"
        last = f"{_name(second.writer)} wrote {self._words.key(second.key)} last"
        return f"{known}. Yet {read}, so {last}"

    def _reason(self, first: _Entry, second: _Entry, against: _Against) -> str:
        """Say why version ``first`` cannot precede version ``second``."""
        known = self._known(second, against)
        if against.reader < 0:
            return known
        return f"{known}. Yet {_name(against.reader)} {self._missed(first, second)}"

    def _known(self, second: _Entry, against: _Against) -> str:
        """Join the phrases of the dependency path ``against.way`` into one clause of a proof.

        Example: ``T3 read y from T2 and T4 read z from T3, so T4 must see T2's writes``. Here T2 is
        ``second.writer`` and T4 is ``against.reader``. If there is no reader, "so ..." is left out.
        """
        known = join_names(against.way)
        if against.reader >= 0:
            known += f", so {_name(against.reader)} must see {_name(second.writer)}'s writes"
        return known

    def _missed(self, first: _Entry, second: _Entry) -> str:
        """Say that a read saw the version ``first`` of a key, and not the version ``second``.

        Example: ``read x -> 1 from T1, not the 2 from T2``.
        """
        read = f"read {self._words.key(first.key)}"
        if first.version < 0:
            read += f" -> {self._words.initial(first.key)}"
        else:
            value = self._words.value(first.version)
            read += f" {'up to' if self._lists else '->'} {value} from {_name(first.writer)}"
        return f"{read}, not the {self._words.value(second.version)} from {_name(second.writer)}"


def _because(order: str, why: str) -> str:
    """Join a claim such as "T1 precedes T2" and its reason, unless the reason restates it."""
    return why if why.startswith(f"{order} in ") else f"{order}: {why}"


def _order(one: int, other: int) -> str:
    return f"{_name(one)} precedes {_name(other)}"


def _step(src: int, dst: int, kind: int, key: int) -> Step:
    return Step(src=src, dst=dst, kind=kind, key=key)


def _name(row: int) -> str:
    return f"T{row + 1}"
