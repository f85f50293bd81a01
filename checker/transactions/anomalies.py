"""Turn the anomalies found among transactions into explanations that name the operations."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from types import MappingProxyType
from typing import Final

import numpy as np

from hearsay.checker.consistency_models import RULES_OUT, implied_by, weakest_of
from hearsay.checker.transactions.cycles.classes import EDGE_NAMES, Step
from hearsay.checker.transactions.cycles.find import EXAMPLES_MAX, Cycle
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.kernels import (
    ABORTED,
    DISORDERED,
    FUTURE,
    GARBAGE,
    INCOMPATIBLE,
    INTERMEDIATE,
    INTERNAL,
    PROCESS,
    REALTIME,
    RW,
    WR,
)
from hearsay.checker.transactions.words import Words
from hearsay.checker.verdict import Anomaly, Dependency
from hearsay.histories.notation import describe_key
from hearsay.histories.quantities import join_names
from hearsay.histories.txn_columns import FAILED, READ, TxnColumns

_ADYA: Final = "Adya 1999"
_ELLE: Final = "Kingsbury & Alvaro 2020"
_CERONE: Final = "Cerone, Bernardi & Gotsman 2015"
_BERENSON: Final = "Berenson et al. 1995"
_BISWAS: Final = "Biswas & Enea 2019"
_PAPADIMITRIOU: Final = "Papadimitriou 1979"
_TERRY: Final = "Terry et al. 1994"

SOURCES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "garbage-read": _ELLE,
        "duplicate-elements": _ELLE,
        "cyclic-versions": _ELLE,
        "dirty-update": _ELLE,
        "incompatible-order": _ELLE,
        "future-read": _ELLE,
        "internal": _CERONE,
        "fractured-read": "Bailis et al. 2014",
        "observed-transaction-vanishes": "Bailis et al. 2013",
        "write-conflict": _CERONE,
        "causal-violation": _CERONE,
        "prefix-violation": _CERONE,
        "long-fork": "Sovran et al. 2011",
        "no-atomic-order": _BISWAS,
        "no-causal-order": _BISWAS,
        "no-atomic-order-process": _BISWAS,
        "no-causal-order-process": _BISWAS,
        "missed-past-process": "Bouajjani et al. 2017",
        "no-snapshot-order": _CERONE,
        "no-snapshot-order-process": _CERONE,
        "no-snapshot-order-realtime": _CERONE,
        "no-serial-order": _PAPADIMITRIOU,
        "no-serial-order-process": _PAPADIMITRIOU,
        "no-serial-order-realtime": _PAPADIMITRIOU,
        "lost-update": f"{_BERENSON}, P4",
        "write-skew": f"{_BERENSON}, A5B; {_ADYA}, G2-item",
        "monotonic-reads-violation": _TERRY,
        "monotonic-writes-violation": _TERRY,
        "read-your-writes-violation": _TERRY,
        "writes-follow-reads-violation": _TERRY,
    }
)
"""The source that defines each anomaly; Adya (1999) defines those that are not listed."""

_TITLES: Final[Mapping[str, str]] = MappingProxyType(
    {
        "G0": "transactions overwrote each other in a cycle",
        "G1c": "transactions form a cycle in which each saw or replaced a write of the one before",
        "G-single": "a transaction missed a write that must precede it",
        "G-cursor": "a lost update of one key",
        "G-nonadjacent": "transactions saw writes in orders that contradict each other",
        "G2-item": "transactions fit no order: they form a cycle in which each precedes the next",
        "write-skew": "write skew: each of two transactions missed what the other wrote",
        "fractured-read": "part of a transaction's writes was seen and part was not",
        "observed-transaction-vanishes": "a reader saw a transaction, but later missed its writes",
        "write-conflict": "two transactions wrote the same key, but one missed the other's write",
        "causal-violation": "a transaction missed a write, but saw another that depends on it",
        "prefix-violation": "no order of transactions lets each reader see a prefix of that order",
        "long-fork": "a long fork: two writes were seen in opposite orders",
        "G-update": "the transactions that write fit into no order",
    }
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """An anomaly whose transactions are given as rows of ``TxnColumns``, not as operations.

    Attributes:
        kind: A key of ``hearsay.checker.consistency_models.RULES_OUT``.
        txns: The rows of the transactions that show the anomaly.
        sentence: The explanation, in one sentence.
        headline: A summary that names processes instead of using the labels T1, T2 and so on.
        details: Further lines.
        steps: The edges of the cycle, if the anomaly is a cycle. ``details`` then ends with one
            line of explanation for each edge.
        alternatives: If two writes fit in neither order, the cycle that each order would create.
        elements: The printed elements of a list that are missing or differ.
    """

    kind: str
    txns: tuple[int, ...]
    sentence: str
    details: tuple[str, ...] = ()
    steps: tuple[Step, ...] = ()
    alternatives: tuple[tuple[Step, ...], ...] = ()
    headline: str = ""
    elements: tuple[str, ...] = ()

    def anomaly(self, inferred: Inferred, kinds: Sequence[str], models: Iterable[str]) -> Anomaly:
        """Convert this finding to an ``Anomaly``, whose last detail names the violated models.

        ``kinds`` has the names of all anomalies that the same evidence shows, and ``models`` has
        the consistency models that the user asked for.
        """
        weakest = weakest_of({model for kind in kinds for model in RULES_OUT[kind]})
        hit = [m for m in models if m not in weakest and not implied_by(m).isdisjoint(weakest)]
        such_as = f", such as {join_names(hit)}" if hit else ""
        names = f"; also a case of {join_names(kinds[1:])}" if len(kinds) > 1 else ""
        reasons = self.details[len(self.details) - len(self.steps) :]
        return Anomaly(
            kind=self.kind,
            source=SOURCES.get(self.kind, _ADYA),
            evidence=tuple(sorted({int(inferred.columns.index[row]) for row in self.txns})),
            explanation=self.sentence,
            details=(*self.details, f"breaks {levels_broken(weakest)}{such_as}{names}"),
            cycle=tuple(map(partial(dependency_of, inferred.columns), self.steps, reasons)),
            elements=self.elements,
            headline=self.headline,
            has_legend=bool(self.txns and self.details),
        )


def dependency_of(columns: TxnColumns, step: Step, why: str = "") -> Dependency:
    """Return an edge between two rows of ``columns`` as an edge between operations."""
    return Dependency(
        earlier=int(columns.index[step.src]),
        later=int(columns.index[step.dst]),
        kind=EDGE_NAMES[step.kind],
        key="" if step.key < 0 else describe_key(columns.keys[step.key]),
        why=why,
    )


def levels_broken(weakest: Sequence[str]) -> str:
    """Name the violated isolation levels, as in ``repeatable-read and all stronger levels``."""
    return join_names([*weakest, "all stronger levels"])


def title_of(anomaly: str) -> str:
    """Say in a phrase what happens in a cycle of this kind."""
    return _TITLES[anomaly.removesuffix("-realtime").removesuffix("-process")]


def of_cycle(cycle: Cycle, words: Words) -> Finding:
    """Describe a cycle as a finding."""
    return Finding(
        kind=cycle.name,
        txns=tuple(step.src for step in cycle.steps),
        sentence=_sentence(cycle, words, lambda row: f"T{_place(cycle, row)}"),
        details=tuple(words.cycle(cycle.steps)),
        steps=cycle.steps,
        headline=_headline(cycle, words),
    )


def _place(cycle: Cycle, row: int) -> int:
    return [step.src for step in cycle.steps].index(row) + 1


def _sentence(cycle: Cycle, words: Words, name: Callable[[int], str]) -> str:
    """Describe a cycle in one sentence.

    If the cycle's last step is its only rw edge, say which read missed which write.
    """
    first, *_, missed = cycle.steps
    if _is_one_miss(cycle):
        reader, writer = name(missed.src), name(missed.dst)
        what, _ = words.describe_miss(missed, reader, "it" if reader == writer else writer)
        if len(cycle.steps) == 2 and first.kind == WR:
            return f"{what}, although it saw what {writer} wrote to {words.key(first.key)}"
        if reader == writer and all(step.kind in (PROCESS, REALTIME) for step in cycle.steps[:-1]):
            return f"{what} in an earlier transaction"
        return f"{what}, although {_why_first(cycle, words)}"
    title = title_of(cycle.name)
    if cycle.name.endswith("-process"):
        title += ", given the order within each process"
    if cycle.name.endswith("-realtime"):
        title += ", given their real-time order"
    return title


def _is_one_miss(cycle: Cycle) -> bool:
    return [step.kind for step in cycle.steps].count(RW) == 1 and cycle.steps[-1].kind == RW


def _why_first(cycle: Cycle, words: Words) -> str:
    """Say why the write that the last step of a cycle misses must precede the read."""
    first = cycle.steps[0]
    if all(step.kind == REALTIME for step in cycle.steps[:-1]):
        return "the writer had finished before the reader began"
    if all(step.kind == PROCESS for step in cycle.steps[:-1]):
        return "the same process had made that write before"
    if len(cycle.steps) == 2:
        return f"the reader's own write to {words.key(first.key)} follows the writer's"
    return "other dependencies put the writer before the reader"


def _headline(cycle: Cycle, words: Words) -> str:
    """Say what happened in a cycle, with the processes and keys concerned."""
    missed = cycle.steps[-1]
    if cycle.name == "G-cursor" and len(cycle.steps) == 2:
        key = words.key(missed.key)
        seen = words.describe_read(words.reads(missed.src, missed.key)[-1])
        return (
            f"Lost update on {key}: {words.processes(missed.src)} read {seen} and wrote {key}, "
            f"on top of a write of {words.processes(missed.dst)} that it had not seen"
        )
    sentence = _sentence(cycle, words, words.processes)
    if _is_one_miss(cycle):
        return sentence
    keys = dict.fromkeys(words.key(step.key) for step in cycle.steps if step.key >= 0)
    where = f" on {join_names(tuple(keys))}" if keys else ""
    return f"{sentence} ({words.processes(*(step.src for step in cycle.steps))}{where})"


def vanishing(
    inferred: Inferred, words: Words, rows: Iterable[int], known: Iterable[Finding], *, lists: bool
) -> Iterator[Finding]:
    """Yield a finding for each transaction that saw a writer's effects and then lost sight of them.

    For example, T1 writes x and y; T2 reads T1's x, and then an older y. Only the transactions in
    ``rows``, those on dependency cycles, are examined. ``known`` has the earlier findings; if a
    fractured read among them shows the same thing, its evidence is reused.
    """
    kind, columns = "observed-transaction-vanishes", inferred.columns
    cyclic = dict.fromkeys(rows)
    fractured = {(f.steps[-2], f.steps[-1].key): f for f in known if f.kind == "fractured-read"}

    for row in cyclic:
        observed: dict[int, int] = {}  # Maps each writer seen so far to the key that showed it.
        for m in words.micro_of(row):
            if columns.f[m] != READ:
                continue
            key = int(columns.key[m])
            gone = [
                w
                for w in observed
                if inferred.external[m] and _misses(inferred, words, m, w, lists)
            ]
            if gone:
                pair = gone[0], row
                saw = Step(src=gone[0], dst=row, kind=WR, key=observed[gone[0]])
                shown = fractured.get((saw, key)) or Finding(
                    kind=kind, txns=pair, sentence="", details=tuple(words.name_transactions(pair))
                )
                one, other = words.key(saw.key), words.key(key)
                yield replace(
                    shown,
                    kind=kind,
                    sentence=f"{_TITLES[kind]}: T{len(shown.txns)} read {one}, then {other}",
                    headline=f"{words.processes(row)} saw a transaction when it read {one}, "
                    f"but missed it when it then read {other}",
                )
                break
            writers = (_writer(inferred, version) for version in reversed(words.seen_by(m)))
            writer = next((w for w in writers if w != row), -1)
            if writer in cyclic:
                observed.setdefault(writer, key)


def _writer(inferred: Inferred, version: int) -> int:
    """Return the row of the only writer of ``version``, or -1 if it has none or several."""
    writes = inferred.writes
    if version < 0 or writes.repeated[version] or writes.writer[version] < 0:
        return -1
    return int(writes.txn_of[writes.writer[version]])


def _misses(inferred: Inferred, words: Words, m: int, writer: int, lists: bool) -> bool:
    """Return whether the read ``m`` certainly saw its key as it was before ``writer`` wrote it."""
    key = int(inferred.columns.key[m])
    seen = words.last_seen(m)
    made = words.writes(writer, key)
    if not made or (seen >= 0 and inferred.writes.repeated[seen]):
        return False
    if lists or seen < 0:
        return made[-1] not in words.seen_by(m)
    # Go back through the register's versions, as long as each writer had read the one before.
    passed = {-1, _writer(inferred, seen)}
    while writer not in passed and (reads := words.reads(writer, key)):
        passed.add(writer)
        if (replaced := words.last_seen(reads[-1])) == seen:
            return True
        writer = _writer(inferred, replaced)
    return False


def without_cycles(inferred: Inferred, words: Words) -> Iterator[Finding]:
    """Yield the findings that need no cycle search, such as aborted reads and lost updates."""
    reads = _Reads(inferred, words)
    yield from reads.of_bit(GARBAGE, reads.garbage)
    yield from reads.of_bit(ABORTED, reads.explain_aborted)
    yield from reads.of_bit(INTERMEDIATE, reads.intermediate)
    yield from reads.of_bit(INTERNAL, reads.internal)
    yield from reads.own_writes_missed()
    yield from reads.of_bit(FUTURE, reads.future)
    yield from reads.of_bit(INCOMPATIBLE, reads.incompatible)
    yield from reads.of_bit(DISORDERED, reads.explain_disordered)
    yield from reads.duplicates()
    yield from _dirty_updates(inferred, words)
    yield from _lost_updates(inferred, words)
    for key in inferred.cyclic[:EXAMPLES_MAX]:
        yield Finding(
            kind="cyclic-versions",
            txns=(),
            sentence=f"the values of {words.key(key)} fit no order: one would precede itself",
        )


class _Reads:
    """Builds findings about single reads; the parameter ``m`` is the index of a micro-operation."""

    def __init__(self, inferred: Inferred, words: Words) -> None:
        self._inferred = inferred
        self._columns = inferred.columns
        self._words = words

    def of_bit(self, bit: int, describe: Callable[[int], Finding]) -> Iterator[Finding]:
        """Yield findings for the first few micro-operations that have one kind of problem.

        ``bit`` selects the problem, such as ``GARBAGE``. ``describe`` builds the finding from the
        index of a micro-operation.
        """
        found = np.flatnonzero(self._inferred.problem & bit)
        for m in found[:EXAMPLES_MAX]:
            yield describe(int(m))

    def _row(self, m: int) -> int:
        return int(self._inferred.writes.txn_of[m])

    def _read(self, m: int, up_to: int | None = None) -> str:
        key = self._words.key(int(self._columns.key[m]))
        return f"T1 read {key} -> {self._words.describe_read(m, up_to)}"

    def _seen(self, m: int) -> list[int]:
        return [int(v) for v in self._columns.seen[slice(*self._columns.seen_offset[m : m + 2])]]

    def _finding(
        self, m: int, kind: str, rows: tuple[int, ...], sentence: str, *versions: int
    ) -> Finding:
        headline = f"{self._words.processes(rows[0])}{sentence.removeprefix('T1')}"
        if len(rows) > 1:
            headline = headline.replace(" but T2", f" but {self._words.processes(rows[1])}", 1)
        keys = {int(self._columns.key[m])}
        return Finding(
            kind=kind,
            txns=rows,
            sentence=sentence,
            details=tuple(self._words.name_transactions(rows, keys, versions)),
            headline=headline,
            elements=tuple(map(self._words.value, versions)),
        )

    def garbage(self, m: int) -> Finding:
        writer = self._inferred.writes.writer
        version = next(v for v in self._seen(m) if writer[v] < 0)
        why = f"nobody ever wrote {self._words.value(version)}"
        if self._words.lacks_initial(m) or self._columns.values[version] is None:
            why = f"it began as {self._words.initial(int(self._columns.key[m]))}, and {why}"
        sentence = f"{self._read(m, version)}, but {why}"
        return self._finding(m, "garbage-read", (self._row(m),), sentence, version)

    def explain_aborted(self, m: int) -> Finding:
        writer, outcome = self._inferred.writes.writer, self._columns.outcome
        version, row = next(
            (v, self._row(int(writer[v])))
            for v in self._seen(m)
            if writer[v] >= 0 and outcome[self._row(int(writer[v]))] == FAILED
        )
        return self._finding(
            m,
            "G1a",
            (self._row(m), row),
            f"{self._read(m, version)}, but T2, which wrote {self._words.value(version)}, "
            f"had failed",
            version,
        )

    def intermediate(self, m: int) -> Finding:
        version = self._words.last_seen(m)
        row = self._row(int(self._inferred.writes.writer[version]))
        final = self._words.value(self._words.writes(row, int(self._columns.key[m]))[-1])
        return self._finding(
            m,
            "G1b",
            (self._row(m), row),
            f"{self._read(m)}, but T2, which wrote {self._words.value(version)}, "
            f"went on to write {final}",
        )

    def internal(self, m: int) -> Finding:
        before = self._words.own_before(m)
        return self._finding(
            m,
            "internal",
            (self._row(m),),
            f"{self._read(m)}, although it had {before} in the same transaction",
        )

    def own_writes_missed(self) -> Iterator[Finding]:
        """Yield findings for the first few reads that lack a write of their own transaction."""
        suspects = np.flatnonzero(self._inferred.problem & INTERNAL)
        missed = (m for m in suspects.tolist() if self._words.misses_own_write(m))
        for m in islice(missed, EXAMPLES_MAX):
            yield replace(self.internal(m), kind="read-your-writes-violation")

    def future(self, m: int) -> Finding:
        own = self._words.writes(self._row(m), int(self._columns.key[m]))
        version = next(v for v in own if v in self._seen(m))
        return self._finding(
            m,
            "future-read",
            (self._row(m),),
            f"{self._read(m, version)} before it wrote {self._words.value(version)} itself",
        )

    def incompatible(self, m: int) -> Finding:
        other = int(self._inferred.longest[self._columns.key[m]])
        pairs = zip(self._seen(m), self._seen(other), strict=False)
        place, one, two = next(
            (number, one, two) for number, (one, two) in enumerate(pairs, start=1) if one != two
        )
        return self._finding(
            m,
            "incompatible-order",
            (self._row(m), self._row(other)),
            f"{self._read(m, one)}, but T2 read {self._words.describe_read(other, two)}:"
            " the two lists "
            f"first differ at position {place}, with {self._words.value(one)} and"
            f" {self._words.value(two)}",
            one,
            two,
        )

    def explain_disordered(self, m: int) -> Finding:
        key = int(self._columns.key[m])
        row = self._row(m)
        own = self._words.writes(row, key)
        later = int(self._columns.argument[m])
        earlier = own[own.index(later) - 1]
        one, two = self._words.value(earlier), self._words.value(later)
        wrong = "before" if self._inferred.position[earlier] >= 0 else "without"
        other = int(self._inferred.longest[key])
        return self._finding(
            m,
            "incompatible-order",
            (row, self._row(other)),
            f"T1 appended {one} to {self._words.key(key)} and then {two}, but T2 read "
            f"{self._words.describe_read(other, later)}: {two} {wrong} {one}",
            earlier,
            later,
        )

    def duplicates(self) -> Iterator[Finding]:
        """Yield findings for reads whose list has an element twice that was appended only once.

        Such a read always sets ``Inferred.unordered`` for its key, so only those keys are examined.
        """
        inferred, columns = self._inferred, self._columns
        if not inferred.unordered.any():
            return
        suspects = np.flatnonzero(
            (columns.f == READ)
            & (inferred.unordered[columns.key] == 1)
            & (np.diff(columns.seen_offset) > 1)
        )
        shown: set[int] = set()
        for m in map(int, suspects):
            key = int(columns.key[m])
            seen = self._seen(m)
            if key in shown or len(set(seen)) == len(seen):
                continue
            version = next(v for place, v in enumerate(seen) if v in seen[:place])
            if inferred.writes.repeated[version]:
                continue
            shown.add(key)
            yield self._finding(
                m,
                "duplicate-elements",
                (self._row(m),),
                f"{self._read(m)}, which has {self._words.value(version)} twice, although it "
                "was written only once",
                version,
            )
            if len(shown) == EXAMPLES_MAX:
                return


def _dirty_updates(inferred: Inferred, words: Words) -> Iterator[Finding]:
    for key in np.flatnonzero(inferred.dirty >= 0)[:EXAMPLES_MAX]:
        version = int(inferred.dirty[key])
        row = int(inferred.writes.txn_of[inferred.writes.writer[version]])
        read = int(inferred.longest[key])
        rows = (row, int(inferred.writes.txn_of[read]))
        yield Finding(
            kind="dirty-update",
            txns=rows,
            sentence=f"T1 failed, but others built upon the {words.value(version)} that it had "
            f"appended to {words.key(int(key))}: T2 read {words.describe_read(read, version)}",
            details=tuple(words.name_transactions(rows, {int(key)})),
        )


def _lost_updates(inferred: Inferred, words: Words) -> Iterator[Finding]:
    lost, columns = inferred.lost, inferred.columns
    triples = zip(lost.one, lost.other, lost.slot, strict=True)
    for one, other, slot in list(triples)[:EXAMPLES_MAX]:
        versions = len(columns.values)
        initial = slot >= versions
        key = int(slot) - versions if initial else int(columns.version_key[slot])
        read = words.describe_read(words.reads(int(one), key)[-1])
        rows = (int(one), int(other))
        name = words.key(key)
        said = [words.wrote(row, key) for row in rows]
        who = [words.processes(row) for row in rows]
        if who[0] == who[1]:
            who[1] = "another transaction of the same process"
        more = f" (one of {lost.count:,} such pairs)" if lost.count > 1 else ""
        yield Finding(
            kind="lost-update",
            txns=rows,
            sentence=f"T1 and T2 both read {name} -> {read}, then T1 {said[0]} and T2 {said[1]}: "
            f"one of them changed {name} without having seen what the other wrote{more}",
            details=tuple(words.name_transactions(rows, {key})),
            headline=f"Lost update on {name}: {who[0]} {said[0]} and "
            f"{who[1]} {said[1]}, but both had read {read}",
        )
