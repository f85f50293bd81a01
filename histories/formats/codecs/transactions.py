"""The codec of transactions as Elle has them: lists of steps, ``[[:append 3 7] [:r 5 nil]]``."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Final, Self

from hearsay.histories.calls.call import (
    Append,
    Code,
    Failed,
    Indeterminate,
    MicroOp,
    Ok,
    Read,
    Scan,
    Txn,
    Value,
    Write,
    ok_with,
)
from hearsay.histories.formats.codec import (
    CodecError,
    Decoded,
    DecodedOp,
    InitialValues,
    LeftOut,
    Vocabulary,
)
from hearsay.histories.formats.codecs.base import (
    ANSWERED_FALSE,
    KeyNames,
    fills_in,
    is_status,
    outcome_without_answer,
    report_unused_argument,
    to_edn,
    to_elements,
    to_ordered_elements,
    to_scalar,
    to_text,
)
from hearsay.histories.formats.entry import Data, EdnSet, HistoryEntry, calls_of

DEFAULT_STORE: Final = ""
"""The ``Txn.key`` of transactions that all share one store, which needs no name."""

UNREPORTED_READS: Final = LeftOut(
    "transactions whose :ok does not say what was read, but for their writes"
)

_WRITE_STEPS: Final = ("w", "write", "insert", "update", "delete", "init")
_READ_STEPS: Final = ("r", "read", "rp")  # "rp" is a predicate read.
_WITHOUT_VALUE: Final = (*_READ_STEPS, "delete")
"""These steps may leave out their value, as in ``[:r x]``."""
_STEP_TYPES: Final = frozenset({list})
_STEPS_WITH_ROWS: Final = ("rp", "init")
"""The steps whose value is a map from keys to values."""

_STEP_SYNTAX: Final = {
    "read": "[:r key value]",
    "append": "[:append key element]",
    "write": "[:w key value]",
}


class _FileIndex:
    """The steps of all transactions in a file, which are looked at only if that is needed.

    Some steps cannot be understood by themselves. For example, only a later read shows whether an
    insert of unknown outcome did anything. Keys and values are compared here as EDN text.
    """

    def __init__(self, entries: Sequence[HistoryEntry] = ()) -> None:
        self._entries = entries

    def row_key(self, key: Data) -> Data:
        """Return the key that a map of rows means.  JSON writes "2" there for 2, or for 2.0."""
        if not isinstance(key, str) or to_edn(key) in self._key_texts:
            return key
        try:
            meanings = json.loads(key), json.loads(key, parse_int=float)
        except ValueError:
            return key
        return next((meaning for meaning in meanings if to_edn(meaning) in self._key_texts), key)

    def read_proves_write(self, store: Data, key: Data, value: Data) -> bool:
        """Return whether some read saw ``value`` in ``key``, and only one step writes that."""
        name, text = to_edn([store, key]), to_edn(value)
        return (
            value is not None
            and (name, text) in self._values_read
            and self._written[name][text] == 1
        )

    def has_no_rival_writer(self, store: Data, key: Data) -> bool:
        """Return whether some read found ``key`` absent, and only one step may have filled it."""
        name = to_edn([store, key])
        return (name, "nil") in self._values_read and self._written[name].total() == 1

    @cached_property
    def _key_texts(self) -> frozenset[str]:
        """Return the EDN of each key that a step names."""
        steps = (step for entry in self._entries for step in _raw_steps(entry))
        return frozenset(to_edn(key) for f, key, _ in steps if f not in _STEPS_WITH_ROWS)

    @cached_property
    def _values_read(self) -> frozenset[tuple[str, str]]:
        """Return (EDN of [store key], EDN of the value) for each answered read."""
        entries = (entry for entry in self._entries if entry.type == "ok")
        return frozenset(read for entry in entries for read in self._accesses(entry, _READ_STEPS))

    @cached_property
    def _written(self) -> defaultdict[str, Counter[str]]:
        """Count the steps that may have written each value to each key."""
        written = defaultdict[str, Counter[str]](Counter)
        # An ok completion replaces the steps of its invocation, and a failure withdraws them.
        for invocation, end in calls_of(self._entries):
            if end is not None and end.type == "fail":
                continue
            entry = invocation
            if end is not None and end.type == "ok" and any(_raw_steps(end)):
                entry = end
            for name, value in self._accesses(entry, _WRITE_STEPS):
                written[name][value] += 1
        return written

    def _accesses(self, entry: HistoryEntry, kinds: Sequence[str]) -> Iterator[tuple[str, str]]:
        """Yield ([store key], value) as EDN for the steps of these kinds, and the rows in them."""
        store, _ = _split_store(entry)
        for f, key, value in _raw_steps(entry):
            if f in kinds:
                pairs = [(key, value)]
                if f in _STEPS_WITH_ROWS and isinstance(value, dict):
                    pairs = [(self.row_key(row), held) for row, held in value.items()]
                yield from ((to_edn([store, row]), to_edn(held)) for row, held in pairs)


@dataclass(frozen=True, slots=True)
class TxnCodec:
    """A codec that treats any list of steps, like ``[[:r x nil] [:w y 1]]``, as a transaction.

    The name in ``:f`` does not matter. These dialects are read, too:

    1. Jepsen's SQL library has the steps ``[:insert k v]`` and ``[:update k v]``. They may find
       nothing to do, and the completion then leaves them out. An insert that is done has also read
       that its key was absent. If the outcome is unknown, a step counts as done once it was read.
    2. Elle's test of predicates has ``[:delete k]``, and ``[:rp predicate {k v ...}]`` for a scan.
       The predicate is ``:true``, ``[:= v]``, ``[:mod m r]``, or our own ``[:range first end]``.
       Its call ``:init {k v ...}`` gives the initial state.
    3. Jepsen's test of predicate reads has the call ``:insert [k [a b]]``; see ``_insertion``.
    4. With Jepsen's independent keys the value is ``[store steps]``, and each store has keys of its
       own. Key x of store 3 is named "3 x".

    Attributes:
        writes: The steps allowed besides reads: "append" (lists), "write" (registers), or both.
    """

    writes: tuple[str, ...]
    keys: KeyNames = field(default_factory=KeyNames, compare=False, repr=False)
    file: _FileIndex = field(default_factory=_FileIndex, compare=False, repr=False)

    @property
    def has_only_registers(self) -> bool:
        """Return whether the keys hold single values, as scans and ``:init`` require."""
        return self.writes == ("write",)

    @property
    def vocabulary(self) -> Vocabulary:
        """Return the allowed calls: transactions whose steps are reads or in ``self.writes``."""
        scans = ("scan",) if self.has_only_registers else ()
        return Vocabulary(frozenset({"txn"}), steps=frozenset({"read", *scans, *self.writes}))

    def adapt_to(self, entries: Sequence[HistoryEntry]) -> Self:
        return replace(self, keys=KeyNames(), file=_FileIndex(entries))

    def read(self, invocation: HistoryEntry, completion: HistoryEntry | None) -> Iterable[Decoded]:
        store, argument = _split_store(invocation)
        if invocation.f == "init" and isinstance(argument, dict) and self.has_only_registers:
            argument = [["w", self.file.row_key(key), value] for key, value in argument.items()]
            if completion is not None and completion.type == "ok":
                setup = self._txn(store, self._parse_steps(argument, invocation), invocation)
                return (InitialValues(setup),)
            # An ``:init`` that did not end "ok" is an ordinary transaction of writes.

        if completion is None or completion.type != "ok":
            return self._read_unanswered(store, argument, invocation, completion)
        completed_store, output = _split_store(completion)
        if type(output) is not list and (output is None or is_status(output)):
            txn = self._txn(store, self._parse_steps(argument, invocation), invocation)
            return _with_status(txn, output)

        # The completion repeats the steps, with the results of the reads.
        if completed_store is None:
            completed_store = store
        steps = self._parse_steps(output, completion)
        txn, answers = self._decode(completed_store, steps, completion, is_answered=True)
        answered = DecodedOp(txn, ok_with(tuple(answers)))
        without_results = [["r", step[1], None] if step[0] == "r" else step for step in steps]
        if argument is None or (argument == without_results and store is completed_store):
            return (answered,)
        return answered, *self._compare_steps(invocation, completion)

    def _read_unanswered(
        self, store: Data, argument: Data, invocation: HistoryEntry, completion: HistoryEntry | None
    ) -> Iterator[Decoded]:
        steps = self._parse_steps(argument, invocation)
        outcome = outcome_without_answer(completion)
        txn = self._txn(store, steps, invocation)
        if isinstance(outcome, Indeterminate) and any(map(_may_do_nothing, steps)):
            yield from self._unknown_sql(store, steps, outcome, invocation)
        else:
            yield DecodedOp(txn, outcome)

    def _compare_steps(
        self, invocation: HistoryEntry, completion: HistoryEntry
    ) -> Iterator[Decoded]:
        """Report what an invocation says beyond its completion.

        Raises:
            CodecError: The completion differs in more than the places where the invocation has nil.
        """
        store, argument = _split_store(invocation)
        completed_store, output = _split_store(completion)
        invoked_steps = self._parse_steps(argument, invocation)
        completed_steps = self._parse_steps(output, completion)
        if any(map(_may_do_nothing, invoked_steps)):
            invoked_steps = _effective_steps(invoked_steps, completed_steps)

        invoked = self._txn(store, invoked_steps, invocation)
        if completed_store is None:
            completed_store = store
        completed = self._txn(completed_store, completed_steps, completion)
        if completed != invoked and not (
            completed.key == invoked.key and fills_in(output, argument)
        ):
            raise CodecError("the completion and the invocation have different steps", completion)

        for step, completed_step in zip(invoked_steps, completed_steps, strict=False):
            if step[0] in _READ_STEPS and _has_stray_argument(step, completed_step):
                yield from report_unused_argument(step[2], invocation)

    def _unknown_sql(
        self, store: Data, steps: list[list[Data]], outcome: Indeterminate, entry: HistoryEntry
    ) -> Iterator[DecodedOp]:
        """Split an SQL transaction of unknown outcome, in which some steps may have done nothing.

        Even if ``[[:w x 1] [:update y 2]]`` committed, its update may have found no row. So the
        first operation has only the writes that took effect if the transaction did. Each other
        write follows as an operation of its own.
        """
        atomic_steps: list[list[Data]] = []
        uncertain: list[list[Data]] = []
        for step in steps:
            if step[0] in _READ_STEPS:
                continue
            if not _may_do_nothing(step):
                atomic_steps.append(step)
            elif self.file.read_proves_write(store, *step[1:]):
                atomic_steps += _with_implied_read(step)
            elif step[0] == "insert" and self.file.has_no_rival_writer(store, step[1]):
                atomic_steps.append(step)  # No other row can have been in its way.
            else:
                uncertain.append(step)

        if atomic_steps:
            # An insert whose value was read took effect, and so it found its key absent.
            implied_answers = tuple(None for step in atomic_steps if step[0] in _READ_STEPS)
            atomic_outcome = outcome
            if implied_answers:
                atomic_outcome = Indeterminate(outcome.reason, implied_answers, Code.TOOK_EFFECT)
            yield DecodedOp(self._txn(store, atomic_steps, entry), atomic_outcome)
        yield from (DecodedOp(self._txn(store, [step], entry), outcome) for step in uncertain)

    def _txn(self, store: Data, steps: list[list[Data]], entry: HistoryEntry) -> Txn:
        txn, _ = self._decode(store, steps, entry, is_answered=False)
        return txn

    def _decode(
        self, store: Data, steps: list[list[Data]], entry: HistoryEntry, *, is_answered: bool
    ) -> tuple[Txn, list[Value]]:
        """Return the transaction of these steps, and the answers if they are a completion's."""
        name = self.keys.of if store is None else partial(self._name, store)
        micro: list[MicroOp] = []
        answers: list[Value] = []
        read_value = self._read_value if "write" in self.writes else to_ordered_elements
        for step in steps:
            match step if len(step) != 2 or step[0] not in _WITHOUT_VALUE else [*step, None]:
                case ["append", key, element] if "append" in self.writes:
                    micro.append(Append(name(key), to_scalar(element)))
                case ["r" | "read", key, value]:
                    micro.append(Read(name(key)))
                    if is_answered:
                        answers.append(read_value(value, entry))
                case ["insert", key, value] if is_answered and "write" in self.writes:
                    # An insert that is done has also found its key absent.
                    micro += (Read(name(key)), Write(name(key), to_scalar(value)))
                    answers.append(None)
                case ["w" | "write" | "insert" | "update", key, value] if "write" in self.writes:
                    micro.append(Write(name(key), to_scalar(value)))
                case ["delete", key, None] if "write" in self.writes:
                    micro.append(Write(name(key), None))
                case ["rp", predicate, rows] if self.has_only_registers:
                    micro.append(_scan(store, predicate))
                    if is_answered:
                        answers.append(self._rows(store, rows, entry))
                case _:
                    known = " or ".join(_STEP_SYNTAX[write] for write in ("read", *self.writes))
                    problem = f"{to_edn(step)[:60]} is not a possible step; use {known}"
                    raise CodecError(problem, entry)
        return Txn(DEFAULT_STORE if store is None else self.keys.of(store), tuple(micro)), answers

    def _read_value(self, value: Data, _entry: HistoryEntry) -> Value:
        """Return what a read saw, if keys may be registers."""
        # Where lists and registers are mixed, only a vector is taken for a list of elements.
        is_whole = "append" not in self.writes or isinstance(value, EdnSet | dict)
        return to_scalar(value) if is_whole else to_elements(value)

    def _rows(self, store: Data, rows: Data, entry: HistoryEntry) -> Value:
        """Return the answer to a predicate read, in the form that ``Scan`` has."""
        if not isinstance(rows, dict):
            raise CodecError("a predicate read must return a map from keys to values", entry)
        names = (self._name(store, self.file.row_key(key)) for key in rows)
        pairs = zip(names, map(to_scalar, rows.values()), strict=True)
        return tuple(part for pair in pairs for part in pair)

    def _name(self, store: Data, key: Data) -> str:
        return self.keys.of(key if store is None else [store, key])

    def _parse_steps(self, value: Data, entry: HistoryEntry) -> list[list[Data]]:
        if isinstance(value, list) and _STEP_TYPES.issuperset(map(type, value)):
            return value  # type: ignore[return-value]  # Each item is a list.
        match value:
            case [key, [None, element]] if entry.f == "insert":
                return self._insertion(key, "b", element)
            case [key, [element, None]] if entry.f == "insert":
                return self._insertion(key, "a", element)
            case _:
                raise CodecError("a transaction needs steps like [[f key value] ...]", entry)

    def _insertion(self, key: Data, cell: str, element: Data) -> list[list[Data]]:
        """Translate an ``:insert`` of Jepsen's predicate test into the steps of a transaction.

        That test gives each key two cells, "a" and "b", and nil leaves a cell alone. So
        ``:insert [k [nil 7]]`` means "if both cells of k are empty, set the second to 7".
        """
        cells: list[list[Data]] = [["r", f"{to_text(key)}.{name}"] for name in ("a", "b")]
        return [*cells, [self.writes[0], f"{to_text(key)}.{cell}", element]]


def _has_stray_argument(invoked_read: list[Data], completed_read: list[Data]) -> bool:
    """Return whether a read was invoked with a value that is neither empty nor its answer."""
    argument = invoked_read[2:]
    is_empty = argument in ([], [None], [[]], [{}])
    return not is_empty and argument != completed_read[2:]


def _with_status(txn: Txn, status: Data) -> Iterator[Decoded]:
    """Read a transaction whose completion only says whether it was done."""
    if status is False:
        yield from (DecodedOp(txn, Failed("answered false")), ANSWERED_FALSE)
        return

    # The results of its reads are unknown, but its writes took effect.
    writes = _writes_of(txn)
    if writes == txn.micro:
        yield DecodedOp(txn, Ok())
    elif writes:
        yield from (DecodedOp(Txn(txn.key, writes), Ok()), UNREPORTED_READS)
    else:
        yield DecodedOp(txn, Indeterminate("the answer does not say what was read"))


def _scan(store: Data, predicate: Data) -> Scan:
    """Return the scan for a predicate; ``Scan.selects`` says which of them can be evaluated."""
    # The names of all keys of store 3 begin with "3 ", and "!" follows the space.
    first, end = ("", None) if store is None else (f"{to_text(store)} ", f"{to_text(store)}!")
    match predicate:
        case True | "true":
            return Scan(first, end)
        case ["range", str() as key, str() | None as limit]:
            return Scan(first + key, end if limit is None else first + limit)
        case [str(), *operands] if not any(isinstance(part, list | dict) for part in operands):
            return Scan(first, end, tuple(map(to_scalar, predicate)))
        case _:
            return Scan(first, end, (to_text(predicate),))


def _with_implied_read(step: list[Data]) -> tuple[list[Data], ...]:
    """Return the steps that a completed step stands for: an insert also found its key absent."""
    return (["r", step[1], None], step) if step[0] == "insert" else (step,)


def _writes_of(txn: Txn) -> tuple[MicroOp, ...]:
    return tuple(step for step in txn.micro if not isinstance(step, Read | Scan))


def _may_do_nothing(step: list[Data]) -> bool:
    """Return whether ``step`` is an insert or an update, which may find nothing to do."""
    return step[:1] in (["insert"], ["update"])


def _effective_steps(invoked: list[list[Data]], completed: list[list[Data]]) -> list[list[Data]]:
    """Return the steps of an invocation without the SQL steps that its completion leaves out."""
    kept: list[list[Data]] = []
    for step in invoked:
        # An SQL step was done if the completion has it in the next position.
        if not _may_do_nothing(step) or completed[len(kept) : len(kept) + 1] == [step]:
            kept.append(step)
    return kept


def _raw_steps(entry: HistoryEntry) -> Iterator[tuple[Data, Data, Data]]:
    """Yield (f, key, value) for each well-formed step; an ``:init`` is one step with its rows."""
    _, steps = _split_store(entry)
    if isinstance(steps, dict):
        yield entry.f, None, steps
    elif isinstance(steps, list):
        for step in steps:
            if isinstance(step, list) and len(step) > 1:
                yield step[0], step[1], step[2] if len(step) > 2 else None


def _split_store(entry: HistoryEntry) -> tuple[Data, Data]:
    """Return the store of a transaction (``None`` if it names none), and its steps."""
    match entry.value:
        case [_] | [_, _, _, *_] | [[_, _, _], [str(), _, _]]:  # Nearly always, these are steps.
            return entry.key, entry.value
        case [store, [] | [list(), *_] | dict() as steps]:  # [3 [[:r x nil]]]
            return store, steps
        case [int() | str() as store, None | bool() as answer]:  # [3 true]: the store and a status
            return store, answer
        case value:
            return entry.key, value


LIST_TXNS: Final = TxnCodec(("append",))
REGISTER_TXNS: Final = TxnCodec(("write",))
MIXED_TXNS: Final = TxnCodec(("append", "write"))
