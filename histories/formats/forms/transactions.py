"""The form of transactions as Elle has them: lists of steps, ``[[:append 3 7] [:r 5 nil]]``."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Final, Literal, Self, TypeAlias

import msgspec
from msgspec import Meta, Struct

from hearsay.histories.call import (
    Append,
    Indeterminate,
    Micro,
    Ok,
    Outcome,
    Read,
    Txn,
    Value,
    Write,
)
from hearsay.histories.formats.entry import PROCESS_MAX, Data, HistoryEntry
from hearsay.histories.formats.form import Exchange, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.forms.base import elements, in_edn, in_words, scalar, unanswered

STORE: Final = ""
"""The dummy ``Txn.key`` of all transactions: they share one store, which needs no name."""


@dataclass(frozen=True, slots=True)
class Transactions:
    """A form that treats any list of steps, like ``[[:r x nil] [:w y 1]]``, as a transaction.

    The name in ``:f`` does not matter, except for ``:insert`` from Jepsen's test of predicate
    reads. There ``[k [a b]]`` describes a key with two cells, and nil leaves a cell alone. So
    ``:insert [k [nil 7]]`` is the transaction "if both cells of k are empty, set the second to 7".

    Attributes:
        writes: The steps allowed besides reads: "append" (lists), "write" (registers), or both.
    """

    writes: tuple[str, ...]

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the allowed calls: transactions whose steps are reads or in ``self.writes``."""
        return Vocabulary(frozenset({"txn"}), steps=frozenset({"read", *self.writes}))

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Self:
        del entries, nil_is_absent  # In this form, nil always means that the key is absent.
        return self

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> tuple[Reading]:
        if type(asked) is type(answered) is UsualOnLists and answered.type == "ok":
            usual = _usual(asked.value, answered.value)
            if usual is not None:
                return (usual,)
        micro = tuple(self._step(step, asked) for step in self._steps(asked))
        if answered is not None and answered.type == "ok" and answered.value is None:
            # The results of its reads are unknown, but its writes took effect.
            micro = tuple(step for step in micro if type(step) is not Read) or micro
        return (Exchange(Txn(STORE, micro), self._outcome(micro, answered)),)

    def _outcome(self, micro: tuple[Micro, ...], answered: HistoryEntry | None) -> Outcome:
        if answered is None or answered.type != "ok":
            return unanswered(answered)
        reads = any(type(step) is Read for step in micro)
        if answered.value is None:
            return Indeterminate("the answer does not say what was read") if reads else Ok()
        steps = self._steps(answered)
        if tuple(self._step(step, answered) for step in steps) != micro:
            raise Unreadable("the completion and the invocation have different steps", answered)
        return Ok(tuple(self._seen(step) for step in steps if step[0] in _READS)) if reads else Ok()

    def _seen(self, step: list[Data]) -> Value:
        value = step[2] if len(step) > 2 else None
        if "append" not in self.writes:
            return scalar(value)
        return () if value is None and "write" not in self.writes else elements(value)

    def _steps(self, entry: HistoryEntry) -> list[list[Data]]:
        match entry.value:
            case [_Append() | _Read(), *_]:
                plain: list[list[Data]] = msgspec.to_builtins(entry.value)
                return plain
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

    def _step(self, step: Data, entry: HistoryEntry) -> Micro:
        match step:
            case ["r" | "read", key, *_]:
                return Read(in_words(key))
            case ["append", key, element] if "append" in self.writes:
                return Append(in_words(key), scalar(element))
            case ["w" | "write", key, value] if "write" in self.writes:
                return Write(in_words(key), scalar(value))
            case _:
                known = " or ".join(_SPELLED[write] for write in ("read", *self.writes))
                raise Unreadable(f"{in_edn(step)[:60]} is not a possible step; use {known}", entry)


class _Append(
    Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True, tag="append"
):
    """A step as Jepsen writes it, ``["append", key, element]``."""

    key: int | str
    element: int | str


class _Read(Struct, frozen=True, gc=False, array_like=True, forbid_unknown_fields=True, tag="r"):
    """A read within a transaction, in Jepsen's notation: ``["r", key, seen]``."""

    key: int | str
    seen: tuple[int | str, ...] | None = None


_Steps: TypeAlias = list[_Append | _Read]


class UsualOnLists(
    HistoryEntry, frozen=True, kw_only=True, gc=False, rename={"number": "index", "final": "final?"}
):
    """The usual shape of an entry in a list-append history, declared for fast decoding.

    It is decoded from JSON in one go, twice as fast as into generic maps and lists.  ``number`` is
    Jepsen's own index, which nearly always is the position in the file.
    """

    number: int = -1
    process: Annotated[int, Meta(ge=0, le=PROCESS_MAX)]
    type: Literal["invoke", "ok", "fail", "info"]
    value: _Steps | None = None  # type: ignore[assignment]  # Structs instead of plain data.


def _usual(asked: _Steps | None, answered: _Steps | None) -> Exchange | None:
    """Convert the steps of an invocation and its "ok" completion to a transaction (fast path).

    Return ``None`` if either list is missing, or if they differ in more than the values that were
    read. ``Transactions.read`` handles those cases.
    """
    if asked is None or answered is None or len(asked) != len(answered):
        return None
    micro: list[Micro] = []
    seen: list[Value] = []
    for step, told in zip(asked, answered, strict=True):
        if type(step) is _Append and step == told:
            micro.append(Append(str(step.key), step.element))
        elif type(step) is _Read and type(told) is _Read and step.key == told.key:
            micro.append(Read(str(step.key)))
            seen.append(told.seen or ())
        else:
            return None
    return Exchange(Txn(STORE, tuple(micro)), Ok(tuple(seen)))


LISTS: Final = Transactions(("append",))
REGISTERS: Final = Transactions(("write",))
ANY_STORE: Final = Transactions(("append", "write"))

_READS: Final = ("r", "read")
_SPELLED: Final = {
    "read": "[:r key value]",
    "append": "[:append key element]",
    "write": "[:w key value]",
}
