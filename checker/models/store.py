"""Two transactional models: a key-value store, and a group of registers."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import TypeAlias, assert_never

from hearsay.base.contrast import contrast
from hearsay.checker.interface.errors import UnknownCall
from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import (
    Append,
    Call,
    Commit,
    ListCommitted,
    Ok,
    Poll,
    Read,
    Scan,
    Send,
    Txn,
    Value,
    Write,
)
from hearsay.histories.calls.values import value_from_key, value_key
from hearsay.histories.text.abridging import describe_difference
from hearsay.histories.text.notation import describe_key, describe_value

StoreState: TypeAlias = tuple[tuple[str, Hashable], ...]
"""Pairs of a key and its value, sorted by key.  Absent keys are left out.

Values are tagged with their types by the function ``value_key``, so that 1 differs from True.
"""

_ABSENT: Hashable = value_key(None)


class KeyValueStore(Model[StoreState]):
    """A store that executes transactions one at a time; each key holds a value or a list.

    A transaction sees its own writes.  Linearizability with whole transactions as operations is
    strict serializability (Herlihy & Wing 1990).
    """

    name = "key-value-store"
    independent_keys = True  # ``Txn.key`` names the whole store, not a key in it.
    initial: StoreState = ()

    def step(self, state: StoreState, call: Call, outcome: Ok | None) -> StoreState | Inconsistent:
        self._require_known(call)
        assert isinstance(call, Txn), "the store accepts only transactions"
        held = dict(state)
        answers = iter(() if outcome is None else outcome.values)
        for micro in call.micro:
            current = held.get(micro.key, _ABSENT)
            match micro:
                case Read():
                    if outcome is None:
                        continue
                    answer = next(answers)
                    if answer == () and current == _ABSENT:
                        continue  # An absent key may also be read as an empty list.
                    if value_key(answer) != current:
                        was, read = contrast(describe_value_key(current), describe_value(answer))
                        return Inconsistent(
                            f"{describe_key(micro.key)} held {was}, but the transaction read {read}"
                        )
                case Write(value=value):
                    held[micro.key] = value_key(value)
                case Append(element=element):
                    held[micro.key] = (*_elements(current), value_key(element))
                case Scan() | Send() | Poll() | Commit() | ListCommitted():
                    raise UnknownCall(self.name, call)
                case _:
                    assert_never(micro)
        return tuple(sorted((key, value) for key, value in held.items() if value != _ABSENT))

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        self._require_known(call)
        return isinstance(call, Txn) and all(isinstance(micro, Read) for micro in call.micro)

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        assert isinstance(call, Txn), "the store accepts only transactions"
        for micro in call.micro:
            if isinstance(micro, Append):
                yield micro.key, value_key(micro.element)
            elif isinstance(micro, Write):
                yield _overwriting(micro.key)
                yield from _value_tokens(micro.key, micro.value)

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        assert isinstance(call, Txn), "the store accepts only transactions"
        if outcome is None:
            return
        reads = (micro for micro in call.micro if isinstance(micro, Read))
        for micro, answer in zip(reads, outcome.values, strict=True):
            yield from _value_tokens(micro.key, answer)
            # After "append 1, write nil, append 2", a read of [2] looks wrong without the write.
            if isinstance(answer, tuple):
                yield _overwriting(micro.key)

    def describe(self, state: StoreState) -> str:
        entries = (f"{describe_key(key)}: {describe_value_key(value)}" for key, value in state)
        return "{" + ", ".join(entries) + "}"

    def _require_known(self, call: Call) -> None:
        if not isinstance(call, Txn):
            raise UnknownCall(self.name, call)


class MultiRegister(KeyValueStore):
    """A set of registers; one transaction can read and write several of them."""

    name = "multi-register"

    def _require_known(self, call: Call) -> None:
        super()._require_known(call)
        if isinstance(call, Txn) and any(isinstance(micro, Append) for micro in call.micro):
            raise UnknownCall(self.name, call)


def _value_tokens(key: str, value: Value) -> list[Hashable]:
    """Return the token of a value in ``key``; a list has one for each element instead."""
    parts = value if isinstance(value, tuple) else (value,)
    return [(key, value_key(part)) for part in parts]


def _overwriting(key: str) -> str:
    """Return the token that all writes of ``key`` offer, and appends do not."""
    return f"a write of {key}"


def _elements(value: Hashable) -> tuple[Hashable, ...]:
    """Return the elements of a list.  A scalar or nil has none, so an append replaces it."""
    return value if isinstance(value, tuple) and _is_list(value) else ()


def _is_list(value: Hashable) -> bool:
    """Return whether ``value``, as tagged by ``value_key()``, is a list and not a scalar."""
    # A scalar is tagged as (type, value), such as (int, 3). A list is a tuple of tagged values.
    return isinstance(value, tuple) and not (len(value) == 2 and isinstance(value[0], type))


def describe_value_key(value: Hashable) -> str:
    """Describe as text the original value behind ``value``, a result of ``value_key``."""
    return describe_value(value_from_key(value))


def read_mismatch(container: str, answer: object, held: Iterable[Hashable]) -> Inconsistent:
    """Say how a read differs from a list or set with these ``value_key`` elements."""
    if not isinstance(answer, tuple | None):
        return Inconsistent(
            f"the read answered {describe_value(answer)}, which is not a {container}"
        )
    values = map(value_from_key, held)
    expected = sorted(values, key=describe_value) if isinstance(held, frozenset) else values
    return Inconsistent(f"the read {describe_difference(answer or (), expected)}")
