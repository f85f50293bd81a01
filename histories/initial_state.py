"""Give a history its initial state.

A history may begin on a database that already holds data: after an earlier run, or with registers
that start at 0.  Reads of that data are not a violation.

The state is given as *contents*, such as {"x": 0}. It is also turned into *setup calls*, such as
"write x 0", which bring a model into that state. A *store* is the set of keys that a transaction
acts on; it is named by ``Txn.key``, which is mostly "".
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain
from typing import Final

from msgspec import Struct, field

from hearsay.histories.calls.call import (
    UNREPORTED,
    WRITTEN_FIELDS,
    Acquire,
    Add,
    Append,
    Call,
    Code,
    CompareAndSet,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    MicroOp,
    Ok,
    Poll,
    Put,
    Read,
    Release,
    Scalar,
    Scan,
    Send,
    Transfer,
    Txn,
    Value,
    Write,
    answered_steps,
    item_steps,
    observes,
    rows_of,
    written_value,
)
from hearsay.histories.calls.keys import keys_of
from hearsay.histories.calls.op_classes import did_not_swap
from hearsay.histories.calls.values import value_key
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import Op, replace_fields
from hearsay.histories.text.notation import describe_key, describe_value

VERSIONS_MAX: Final = 100_000
"""The highest initial version of a key; a guess.  Version n takes n made-up ``Put`` calls."""
_NO_STORE: Final = ""
"""Stands for the store of the objects that are outside any."""


def with_initial_state(
    history: History, contents: Mapping[str, Value] | Value, functions: Iterable[str]
) -> History:
    """Return the history with these contents as its initial state (``History.initial``).

    Args:
        history: The history of a whole run.
        contents: A mapping from keys to initial values, or a single value to use for all keys.
        functions: The names of the calls and transaction steps that the workload uses ("write",
            "append" ...). They tell which kind of object holds the contents.

    Raises:
        ValueError: An initial value does not suit its object, such as a list for a register.
    """
    known = frozenset(functions)
    # Counters and logs are objects of their own, even if a transaction reads them.
    has_stores = known.isdisjoint({"increment", "send"})
    stores: dict[str, dict[str, Value]] = {}
    for op in history.ops:
        store = op.call.key if has_stores and isinstance(op.call, Txn | Transfer) else _NO_STORE
        for key in (*keys_of(op.call), *_scanned_keys(op, contents)):
            value = contents.get(key) if isinstance(contents, Mapping) else contents
            if value is not None:
                stores.setdefault(store, {})[key] = value

    calls: list[tuple[Call, Ok]] = []
    merged: dict[str, Value] = {}
    for store, held in stores.items():
        calls += _setup_calls(store, held, known)
        merged |= held
    ops = tuple(_without_unproven_inserts(op, merged) for op in history.ops)
    return replace(history, ops=ops, initial=InitialState(merged, tuple(calls)))


def _without_unproven_inserts(op: Op, contents: Mapping[str, Value]) -> Op:
    """Undo the inference that an unknown insert took effect, if its value is the initial one.

    Suppose that "insert x = 1" times out, and that somebody reads x = 1. The codec concludes that
    the insert took effect, and records it as a read of nil and a write. But if x began as 1, the
    read proves nothing.
    """
    match op.call, op.outcome:
        case Txn(key=store, micro=steps), Indeterminate(code=Code.TOOK_EFFECT, reason=reason):
            writes = [step for step in steps if type(step) is Write]

            def inserts_initial_value(write: Write) -> bool:
                return Read(write.key) in steps and write.value == contents.get(write.key)

            others = [write for write in writes if not inserts_initial_value(write)]
            if others != writes:
                # The implied reads go in any case.  Such an insert goes too, since it changes
                # nothing, unless the transaction would then have no step left.
                call = Txn(store, tuple(others or writes))
                return replace_fields(op, call=call, outcome=Indeterminate(reason))
        case _:
            pass
    return op


def _scanned_keys(op: Op, contents: Mapping[str, Value] | Value) -> Iterator[str]:
    """Yield the keys that the scans of ``op`` found, and those in ``contents`` that they cover."""
    for step, answer in answered_steps(op.call, op.outcome):
        if type(step) is Scan:
            yield from (key for key, _ in rows_of(answer))
            if isinstance(contents, Mapping):
                yield from filter(step.covers, contents)


def _setup_calls(
    store: str, contents: Mapping[str, Value], functions: frozenset[str]
) -> Iterator[tuple[Call, Ok]]:
    """Yield the calls that create the initial contents, each with its answer.

    ``store`` is the key of the transaction, if it takes one to create them.
    """
    if "transfer" in functions:
        # No call pays money into a bank, so a read of all accounts states the balances.
        yield Txn(store, tuple(map(Read, contents))), Ok(*contents.values())
    elif "increment" in functions:
        for key, value in contents.items():
            yield Increment(key, _require_integer(key, value)), Ok()
    elif "put" in functions:
        for key, value in contents.items():
            held, version = _split_version(key, value)
            yield from ((Put(key, held, at), Ok(True)) for at in range(version))
    elif "send" in functions or "txn" in functions:
        yield from _setup_transaction(store, contents, functions)
    else:
        for key, value in contents.items():
            yield from _setup_object(key, value, functions)


def _setup_transaction(
    store: str, contents: Mapping[str, Value], functions: frozenset[str]
) -> Iterator[tuple[Call, Ok]]:
    """Yield one transaction that fills all logs, lists and registers, unless all are empty."""
    steps: list[Write | Append | Send] = []
    has_only_lists = "write" not in functions
    for key, value in contents.items():
        is_list = has_only_lists or ("append" in functions and isinstance(value, tuple))
        if "send" in functions:
            steps += [Send(key, element) for element in _elements(value)]
        elif is_list:
            steps += [Append(key, element) for element in _elements(value)]
        else:
            steps.append(Write(key, _require_scalar(key, value)))

    if steps:
        # The offsets of the initial messages are unknown: each send answers None.
        offsets = [None for step in steps if isinstance(step, Send)]
        yield Txn(store, tuple(steps)), Ok(*offsets)


def _setup_object(key: str, value: Value, functions: frozenset[str]) -> Iterator[tuple[Call, Ok]]:
    """Yield the calls that fill a register, a lock, a source of identifiers or a collection."""
    if "write" in functions:
        if "append" in functions and not isinstance(value, str):
            raise ValueError(f"{describe_key(key)} must be a text, not {describe_value(value)}")
        yield Write(key, _require_scalar(key, value)), Ok()
    elif "acquire" in functions:
        yield Acquire(key, _require_scalar(key, value)), Ok()
    elif "generate-id" in functions:
        yield from ((GenerateId(key), Ok(element)) for element in _elements(value))
    else:
        insert = next(call for function, call in _INSERT_CALLS.items() if function in functions)
        yield from ((insert(key, element), Ok()) for element in _elements(value))


_INSERT_CALLS: Final[Mapping[str, Callable[[str, Scalar], Call]]] = {
    "append": Append,
    "add": Add,
    "enqueue": Enqueue,
}


def _elements(value: Value) -> tuple[Scalar, ...]:
    return value if isinstance(value, tuple) else (value,)


def _require_integer(key: str, value: Value) -> int:
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    raise ValueError(f"counter {describe_key(key)} must be an integer, not {describe_value(value)}")


def _require_scalar(key: str, value: Value) -> Scalar:
    if not isinstance(value, tuple):
        return value
    raise ValueError(f"{describe_key(key)} can hold only one value, not {describe_value(value)}")


def _split_version(key: str, value: Value) -> tuple[Scalar, int]:
    """Return a key's initial value as (value, version); the version is 1 if none is given."""
    match value:
        case (held, int() as version) if 0 < version <= VERSIONS_MAX:
            return held, version
        case tuple():
            raise ValueError(
                f"{describe_key(key)} needs [value, version] with a version from 1 to "
                f"{VERSIONS_MAX:,}, not {describe_value(value)}"
            )
        case _:
            return value, 1


def infer_initial_values(history: History, *, before_writes: bool = False) -> dict[str, Value]:
    """Return the value that each object must have had before the history began.

    A value counts as initial if it was read before any operation had written it. Keys that began
    empty, or about which no answer reveals anything, are left out. Cost: O(n log n).

    Args:
        history: Any history.
        before_writes: If true, use only answers from before the first write to the object.
    """
    inference = _InitialValueInference(before_writes)
    ops = history.ops
    # An event is (time, is_completion, operation).  Sorting by the first two puts invocations
    # before the completions of the same time.
    invocations = ((op.invoked, False, op) for op in ops if not isinstance(op.outcome, Failed))
    completions = ((op.completed, True, op) for op in ops if isinstance(op.outcome, Ok))
    events = sorted(chain(invocations, completions), key=lambda event: event[:2])

    for _, is_completion, op in events:
        for call, answer in external_steps(op):
            if is_completion:
                inference.record_answer(op.index, call, answer)
            elif not did_not_swap(op):  # A cas that found another value wrote nothing.
                inference.record_call(op.index, call)
    return {key: value for key, value in inference.contents.items() if value not in (None, ())}


def observes_only_initial_state(history: History) -> bool:
    """Return whether the history has observations, but they only reveal initial values.

    Suppose that each key is read just once, before any write. ``infer_initial_values`` takes each
    answer as that key's initial value, so no answer can be wrong, and a check would prove nothing.
    """
    unread_keys = set(infer_initial_values(history))
    answered = [op for op in history.ops if observes(op.call, op.outcome)]
    for op in sorted(answered, key=lambda op: op.completed):
        read_first_here = unread_keys.intersection(keys_of(op.call))
        if not read_first_here:
            return False
        unread_keys -= read_first_here
    return bool(answered)


def external_steps(op: Op) -> Iterator[tuple[Call | MicroOp, Value]]:
    """Yield (step, answer or ``None``) for each step of a transaction, or for a plain call.

    Reads of keys that the same transaction has overwritten are left out.
    """
    overwritten: set[str] = set()
    for step, answer in item_steps(op.call, op.outcome):
        if not isinstance(step, Read) or step.key not in overwritten:
            yield step, answer
        if isinstance(step, Write):
            overwritten.add(step.key)


class _CounterSums(Struct):
    """Two sums of a counter's increments: those invoked so far, and those completed so far."""

    invoked: int = 0
    completed: int = 0


class _InitialValueInference(Struct):
    """Infers the initial value of each key from calls and answers, given to it in time order.

    Attributes:
        before_writes: A setting: if true, ignore a key's answers once a write to it has begun.
        contents: The result: each key's initial value, or ``None`` if the answers do not show it.
        written: The values that calls have written to each key so far; for an append, the piece
            added.
        appended_keys: The keys that received an append.
        versioned: The keys for which a read returns a value with its version.
        sums: The increments of each counter.
        sum_at_invocation: The increments that a read of a counter must include, because they had
            completed when it began. Maps (index of the read, key) to their sum.
    """

    before_writes: bool
    contents: dict[str, Value] = field(default_factory=dict)
    written: dict[str, set[Hashable]] = field(default_factory=dict)
    appended_keys: set[str] = field(default_factory=set)
    versioned: set[str] = field(default_factory=set)
    sums: dict[str, _CounterSums] = field(default_factory=dict)
    sum_at_invocation: dict[tuple[int, str], int] = field(default_factory=dict)

    def record_call(self, op_index: int, call: Call | MicroOp) -> None:
        """Record an invocation, so that a value it writes is not mistaken for an initial value."""
        if type(call) in WRITTEN_FIELDS:
            self._record_write(call.key, written_value(call))
        match call:
            case Put(key=key):
                self.versioned.add(key)
            case Append(key=key):
                self.appended_keys.add(key)
            case Increment(key=key, by=by):
                self.sums.setdefault(key, _CounterSums()).invoked += by
            case Read(key=key):
                self.sum_at_invocation[op_index, key] = self.sums.get(key, _CounterSums()).completed
            case _:
                pass

    def record_answer(self, op_index: int, call: Call | MicroOp, answer: Value) -> None:
        """Record what an answer reveals about the initial value of its object.

        For example, a read of a value that no call has written yet reveals that value. Usually only
        the first such answer counts; for queues and logs, each answer may reveal another element.
        """
        key = call.key
        if self.before_writes and (key in self.written or key in self.sums):
            self.contents.setdefault(key, None)
            return

        match call:
            case Increment(by=by):
                self.sums[key].completed += by
            case Dequeue() if answer is not None and value_key(answer) not in self._written_to(key):
                held = self.contents.get(key) or ()
                assert isinstance(held, tuple), "the contents of a queue must be a tuple"
                self.contents[key] = (*held, answer)  # type: ignore[arg-type]  # A single value.
            case Poll() if isinstance(answer, tuple):
                held = self.contents.get(key) or ()
                new = self._unwritten_part(key, answer[1::2])  # Offsets and messages alternate.
                assert isinstance(held, tuple), "the contents of a log must be a tuple"
                assert isinstance(new, tuple), "the new elements of a poll must be a tuple"
                self.contents[key] = (*held, *new)
                for element in new:  # Later polls see the same element.
                    self._record_write(key, element)
            case Release(owner=owner) if value_key(owner) not in self._written_to(key):
                self.contents.setdefault(key, owner)
            case Read() if key in self.sums:
                completed_sum = self.sum_at_invocation[op_index, key]
                # With a concurrent increment, we would not know what the answer includes.
                if type(answer) is int and self.sums[key].invoked == completed_sum:
                    self.contents.setdefault(key, answer - completed_sum)
            case Read() | CompareAndSet() if answer not in (None, UNREPORTED):
                self.contents.setdefault(key, self._unwritten_part(key, answer))
            case _:
                pass

    def _record_write(self, key: str, value: Value) -> None:
        self.written.setdefault(key, set()).add(value_key(value))

    def _written_to(self, key: str) -> set[Hashable]:
        return self.written.get(key, set())

    def _unwritten_part(self, key: str, answer: Value) -> Value:
        """Return what ``key`` held initially: the part of ``answer`` that no call wrote.

        Return ``None`` if the answer does not reveal the initial value.
        """
        written = self._written_to(key)
        if isinstance(answer, tuple) and key in self.versioned:  # It is (value, version).
            return None if answer and value_key(answer[0]) in written else answer
        if isinstance(answer, tuple):
            return tuple(element for element in answer if value_key(element) not in written)
        if value_key(answer) in written:
            return None
        if written and key in self.appended_keys:
            return None  # A text does not show where its initial part ends.
        return answer
