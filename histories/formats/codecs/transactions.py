"""The codec of transactions as Elle has them: lists of steps, ``[[:append 3 7] [:r 5 nil]]``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, Self

from hearsay.histories.call import (
    Append,
    Failed,
    Indeterminate,
    Micro,
    Ok,
    Read,
    Txn,
    Value,
    Write,
)
from hearsay.histories.formats.codec import Exchange, LeftOut, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.codecs.base import (
    REFUSED,
    KeyNames,
    elements,
    in_edn,
    in_order,
    in_words,
    is_status,
    outcome_without_answer,
    repeats,
    scalar,
    unused_argument,
)
from hearsay.histories.formats.entry import Data, HistoryEntry, Members

STORE: Final = ""
"""The ``Txn.key`` of transactions that all share one store, which needs no name."""

UNTOLD_READS: Final = LeftOut(
    "transactions whose :ok does not say what was read, but for their writes"
)


@dataclass(frozen=True, slots=True)
class Transactions:
    """A codec that treats any list of steps, like ``[[:r x nil] [:w y 1]]``, as a transaction.

    The name in ``:f`` does not matter, except for ``:insert`` from Jepsen's test of predicate
    reads. There ``[k [a b]]`` describes a key with two cells, and nil leaves a cell alone. So
    ``:insert [k [nil 7]]`` is the transaction "if both cells of k are empty, set the second to 7".

    The steps ``[:insert k v]`` and ``[:update k v]`` of Jepsen's SQL library are writes that may
    find nothing to do. Their completion then leaves them out.

    With Jepsen's independent keys the value is ``[store steps]``, and each store has keys of its
    own. Key x of store 3 is named "3 x".

    Attributes:
        writes: The steps allowed besides reads: "append" (lists), "write" (registers), or both.
    """

    writes: tuple[str, ...]
    keys: KeyNames = field(default_factory=KeyNames, compare=False, repr=False)

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the allowed calls: transactions whose steps are reads or in ``self.writes``."""
        return Vocabulary(frozenset({"txn"}), steps=frozenset({"read", *self.writes}))

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        del entries, nil_is_absent  # In this codec, nil always means that the key is absent.
        return replace(self, keys=KeyNames())

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterator[Reading]:
        store, given = _split(asked)
        if answered is None or answered.type != "ok":
            steps = self._steps(given, asked)
            outcome = outcome_without_answer(answered)
            txn = self._txn(store, steps, asked)
            if isinstance(outcome, Indeterminate) and any(map(_is_sql, steps)):
                # Each write may have had no effect, even if the others were committed.
                alone = (Txn(txn.key, (step,)) for step in txn.micro if type(step) is not Read)
                yield from (Exchange(each, outcome) for each in alone)
            else:
                yield Exchange(txn, outcome)
            return
        other, output = _split(answered)
        if output is None or is_status(output):
            txn = self._txn(store, self._steps(given, asked), asked)
            # The results of its reads are unknown, but its writes took effect.
            writes = tuple(step for step in txn.micro if type(step) is not Read)
            if output is False:
                yield from (Exchange(txn, Failed("answered false")), REFUSED)
            elif writes or not txn.micro:
                yield Exchange(Txn(txn.key, writes), Ok())
                yield from ([UNTOLD_READS] if writes != txn.micro else [])
            else:
                yield Exchange(txn, Indeterminate("the answer does not say what was read"))
            return
        meant_steps = [] if given is None else self._steps(given, asked)
        steps = self._steps(output, answered)
        if any(map(_is_sql, meant_steps)):
            meant_steps = _effective(meant_steps, steps)
        meant = None if given is None else self._txn(store, meant_steps, asked)
        txn = self._txn(store if other is None else other, steps, answered)
        if (
            meant is not None
            and txn != meant
            and not (txn.key == meant.key and repeats(output, given))
        ):
            raise Unreadable("the completion and the invocation have different steps", answered)
        seen = (self._seen(step, answered) for step in steps if step[0] in _READS)
        yield Exchange(txn, Ok(*seen))
        for step, ended in zip(meant_steps, steps, strict=False):
            if step[0] in _READS and step[2:] not in ([], [None], [[]], ended[2:]):
                yield from unused_argument(step[2], asked)

    def _txn(self, store: Data, steps: list[list[Data]], entry: HistoryEntry) -> Txn:
        micro = tuple(self._step(store, step, entry) for step in steps)
        return Txn(STORE if store is None else self.keys.of(store), micro)

    def _seen(self, step: list[Data], entry: HistoryEntry) -> Value:
        value = step[2] if len(step) > 2 else None
        if "write" not in self.writes:
            return in_order(value, entry)
        is_whole = "append" not in self.writes or isinstance(value, Members | dict)
        return scalar(value) if is_whole else elements(value)

    def _steps(self, value: Data, entry: HistoryEntry) -> list[list[Data]]:
        match value:
            case [key, [None, element]] if entry.f == "insert":
                return self._insertion(key, "b", element)
            case [key, [element, None]] if entry.f == "insert":
                return self._insertion(key, "a", element)
            case list() as steps if all(isinstance(step, list) for step in steps):
                return steps
            case _:
                raise Unreadable("a transaction needs steps like [[f key value] ...]", entry)

    def _insertion(self, key: Data, cell: str, element: Data) -> list[list[Data]]:
        """Translate an ``:insert`` of Jepsen's predicate test into the steps of a transaction.

        That test gives each key two cells, "a" and "b". The steps read both as empty, and then
        write one.
        """
        cells: list[list[Data]] = [["r", f"{in_words(key)}.{name}"] for name in ("a", "b")]
        return [*cells, [self.writes[0], f"{in_words(key)}.{cell}", element]]

    def _step(self, store: Data, step: list[Data], entry: HistoryEntry) -> Micro:
        def name(key: Data) -> str:
            return self.keys.of(key if store is None else [store, key])

        match step:
            case ["r" | "read", key] | ["r" | "read", key, _]:
                return Read(name(key))
            case ["append", key, element] if "append" in self.writes:
                return Append(name(key), scalar(element))
            case ["w" | "write" | "insert" | "update", key, value] if "write" in self.writes:
                return Write(name(key), scalar(value))
            case ["delete", key] | ["delete", key, None] if self == ANY_STORE:
                # Only a model can take this: to the checker of transactions, nil is the beginning.
                return Write(name(key), None)
            case _:
                known = " or ".join(_SPELLED[write] for write in ("read", *self.writes))
                raise Unreadable(f"{in_edn(step)[:60]} is not a possible step; use {known}", entry)


def _is_sql(step: list[Data]) -> bool:
    return step[:1] in (["insert"], ["update"])


def _effective(meant: list[list[Data]], done: list[list[Data]]) -> list[list[Data]]:
    """Return the steps of an invocation without the SQL steps that its completion leaves out."""
    kept: list[list[Data]] = []
    for step in meant:
        if not _is_sql(step) or done[len(kept) : len(kept) + 1] == [step]:
            kept.append(step)
    return kept


def _split(entry: HistoryEntry) -> tuple[Data, Data]:
    """Return the store of a transaction (``None`` if it names none), and its steps."""
    match entry.value:
        case [store, [] | [list(), *_] as steps]:
            return store, steps
        case [int() | str() as store, None | bool() as answer]:
            return store, answer
        case value:
            return entry.key, value


LISTS: Final = Transactions(("append",))
REGISTERS: Final = Transactions(("write",))
ANY_STORE: Final = Transactions(("append", "write"))

_READS: Final = ("r", "read")
_SPELLED: Final = {
    "read": "[:r key value]",
    "append": "[:append key element]",
    "write": "[:w key value]",
}
