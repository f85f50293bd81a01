"""Hypothesis strategies for calls, outcomes and histories of every kind of object.

There are two strategies for histories.  ``histories`` obeys the invariants of ``Op`` but draws
random answers, so most of its histories are not linearizable.  In ``linearizable_histories`` every
operation takes effect on a sequential object at one instant within its interval.  This module needs
Hypothesis, a development dependency.  Strategies are cached, because building one takes much longer
than drawing from it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from typing import Final, NamedTuple, assert_never

from hypothesis import strategies as st

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    MicroOp,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Release,
    Remove,
    Scalar,
    Send,
    Transfer,
    Txn,
    Value,
    Write,
    is_valid_answer_count,
)
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId

INT_MAX: Final = 2**63 - 1
VALUES: Final = st.integers(0, 3)
"""A small range of values, so that the same value is drawn often."""
REFUSED: Final = Failed("refused")
LOST: Final = Indeterminate("timed out")


@cache
def keys(count: int = 2) -> st.SearchStrategy[str]:
    return st.sampled_from([f"k{number}" for number in range(count)])


@cache
def scalars() -> st.SearchStrategy[Scalar]:
    """Draw any single value that a journal can hold."""
    return st.one_of(
        st.none(),
        st.booleans(),
        st.integers(-INT_MAX - 1, INT_MAX),
        st.floats(allow_nan=False, allow_infinity=False),
        st.text(),
    )


@cache
def values() -> st.SearchStrategy[Value]:
    return scalars() | st.lists(scalars(), max_size=4).map(tuple)


# --- calls ------------------------------------------------------------------------------


def _micro(key: st.SearchStrategy[str]) -> st.SearchStrategy[MicroOp]:
    return st.one_of(
        st.builds(Read, key), st.builds(Write, key, VALUES), st.builds(Append, key, VALUES)
    )


def _register(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.one_of(
        st.builds(Read, key),
        st.builds(Write, key, VALUES),
        st.builds(CompareAndSet, key, VALUES, VALUES),
    )


def _list(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.builds(Read, key) | st.builds(Append, key, VALUES)


def _set(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.one_of(
        st.builds(Read, key),
        st.builds(Add, key, VALUES),
        st.builds(Remove, key, VALUES),
        st.builds(Contains, key, VALUES),
    )


def _queue(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.builds(Enqueue, key, VALUES) | st.builds(Dequeue, key)


def _counter(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.builds(Read, key) | st.builds(Increment, key, st.integers(-2, 2))


def _lock(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    owner = st.sampled_from(("a", "b"))
    return st.builds(Acquire, key, owner) | st.builds(Release, key, owner)


def _ids(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.builds(GenerateId, key)


def _bank(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    account = st.sampled_from(("x", "y", "z"))
    return st.builds(Read, key) | st.builds(Transfer, key, account, account, st.integers(0, 5))


def _versioned(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    return st.builds(Read, key) | st.builds(Put, key, VALUES, VALUES)


def _logs(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    step = st.builds(Send, keys(), VALUES) | st.builds(Poll, keys(), st.none() | VALUES)
    return st.builds(Txn, key, st.lists(step, min_size=1, max_size=4).map(tuple))


def _store(key: st.SearchStrategy[str]) -> st.SearchStrategy[Call]:
    micro = st.lists(_micro(keys()), min_size=1, max_size=4).map(tuple)
    return st.builds(Txn, key, micro)


_KINDS: Final[dict[str, Callable[[st.SearchStrategy[str]], st.SearchStrategy[Call]]]] = {
    "register": _register,
    "list": _list,
    "set": _set,
    "queue": _queue,
    "counter": _counter,
    "lock": _lock,
    "ids": _ids,
    "bank": _bank,
    "versioned": _versioned,
    "logs": _logs,
    "store": _store,
}
KINDS: Final = tuple(_KINDS)
"""The names of the kinds of objects."""


@cache
def calls(kind: str, key: st.SearchStrategy[str] | None = None) -> st.SearchStrategy[Call]:
    """Draw a call on an object of ``kind``, one of ``KINDS``."""
    return _KINDS[kind](keys() if key is None else key)


@cache
def any_calls() -> st.SearchStrategy[Call]:
    return st.sampled_from(KINDS).flatmap(calls)


# --- outcomes ---------------------------------------------------------------------------


def outcomes(call: Call) -> st.SearchStrategy[Outcome]:
    """Draw an answer that is well-formed for ``call``, a refusal, or an indeterminate outcome."""
    return _definite(call) | st.just(LOST)


def _definite(call: Call) -> st.SearchStrategy[Outcome]:
    count_max = len(call.micro) if isinstance(call, Txn) else 1
    counts = [count for count in range(count_max + 1) if is_valid_answer_count(call, count)]
    answers = st.lists(VALUES | values(), min_size=counts[0], max_size=counts[-1]).map(tuple)
    return answers.map(lambda values: Ok(*values)) | st.just(REFUSED)


# --- histories --------------------------------------------------------------------------


@st.composite
def histories(
    draw: st.DrawFn,
    call: st.SearchStrategy[Call] | None = None,
    *,
    ops_max: int = 12,
    processes_max: int = 4,
) -> History:
    """Draw a well-formed history (see the invariants of ``Op``) whose answers are random."""
    of_op = any_calls() if call is None else call
    spans = draw(_spans(ops_max=ops_max, processes_max=processes_max))
    requested = [draw(of_op) for _ in spans]
    answers = [
        LOST if span.lost else draw(_definite(request))
        for span, request in zip(spans, requested, strict=True)
    ]
    return _history(spans, requested, answers)


@st.composite
def linearizable_histories(
    draw: st.DrawFn,
    kind: str,
    *,
    ops_max: int = 12,
    processes_max: int = 4,
) -> History:
    """Draw a linearizable history of operations on objects of ``kind``, one object per key.

    Refused operations never take effect.  Indeterminate ones take effect at some time from their
    invocation on, or never.
    """
    spans = draw(_spans(ops_max=ops_max, processes_max=processes_max))
    requested = [draw(calls(kind)) for _ in spans]
    effects = [draw(_effect(span)) for span in spans]
    order = sorted(
        (instant, number) for number, instant in enumerate(effects) if instant is not None
    )
    objects: dict[str, SequentialObject] = {}
    answers: list[Outcome] = [REFUSED] * len(spans)
    for _, number in order:
        held = objects.setdefault(requested[number].key, SequentialObject(kind))
        answers[number] = held.apply(requested[number])
    for number, span in enumerate(spans):
        if span.lost:
            answers[number] = LOST
    return _history(spans, requested, answers)


class _Span(NamedTuple):
    """The interval and process of one operation.  If ``lost`` is true, it gets no answer."""

    process: int
    invoked: int
    completed: int
    lost: bool


class _Sampled(NamedTuple):
    worker: int
    pause: int
    length: int
    lost: bool


@cache
def _spans(*, ops_max: int, processes_max: int) -> st.SearchStrategy[list[_Span]]:
    """Draw the intervals of operations, sorted by start.  They shrink to fewer, sequential ones."""
    sampled = st.builds(
        _Sampled,
        st.integers(0, processes_max - 1),
        st.integers(0, 3),
        st.integers(0, 9),
        st.sampled_from((False, False, False, False, True)),
    )
    return st.lists(sampled, max_size=ops_max).map(
        lambda samples: _arranged(samples, processes_max=processes_max)
    )


def _arranged(sampled: Sequence[_Sampled], *, processes_max: int) -> list[_Span]:
    process = list(range(processes_max))
    free = [0] * processes_max
    spans, now = [], 0
    for worker, pause, length, lost in sampled:
        now = max(now + pause, free[worker])
        spans.append(_Span(process[worker], now, now + length, lost))
        free[worker] = now + length + 1
        if lost:
            process[worker] += processes_max
    return spans


def _effect(span: _Span) -> st.SearchStrategy[int | None]:
    """Draw the instant at which an operation takes effect; ``None`` means never."""
    if span.lost:
        return st.none() | st.integers(span.invoked, span.invoked + 20)
    # Hypothesis shrinks toward the first choice, taking effect: a history of refusals says little.
    return st.integers(span.invoked, span.completed) | st.none()


def _history(
    spans: Sequence[_Span], requested: Sequence[Call], answers: Sequence[Outcome]
) -> History:
    return History.of(
        Op(
            index=index,
            process=ProcessId(span.process),
            call=call,
            outcome=outcome,
            invoked=Nanos(span.invoked),
            completed=FOREVER if span.lost else Nanos(span.completed),
        )
        for index, (span, call, outcome) in enumerate(zip(spans, requested, answers, strict=True))
    )


class SequentialObject:
    """A correct object of one of ``KINDS``, which executes one call after the other.

    A queue is first in, first out.  A counter begins at 0.  A lock belongs to the owner who
    acquired it and has not released it.  Accounts begin with 10 each and are never overdrawn, and a
    read of a bank returns the balances of all accounts.  A store executes transactions; each of its
    keys is a register, or a list once something is appended to it.
    """

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._value: Value = () if kind in {"list", "set"} else None
        self._counter = 0
        self._accounts = {"x": 10, "y": 10, "z": 10}
        self._store: dict[str, SequentialObject] = {}

    def apply(self, call: Call | MicroOp) -> Outcome:  # noqa: C901  It is a flat match.
        match call:
            case Read():
                return Ok(self._read())
            case Write(value=value):
                self._value = value
                return Ok()
            case CompareAndSet(expected=expected, replacement=replacement):
                before = self._value
                if before == expected:
                    self._value = replacement
                return Ok(before)
            case Put(value=value, version=version):
                held = self._elements()[1:] or (0,)
                if held != (version,):
                    return Ok(False)
                self._value = (value, version + 1)
                return Ok(True)
            case Send(element=element):
                self._value = (*self._elements(), element)
                return Ok(len(self._value) - 1)
            case Poll(start=start):
                messages = list(enumerate(self._elements()))[start or 0 :]
                return Ok(tuple(part for message in messages for part in message))
            case Append(element=element) | Enqueue(element=element):
                self._value = (*self._elements(), element)
                return Ok()
            case Add() | Remove() | Contains():
                return self._apply_to_set(call)
            case Dequeue():
                first, self._value = self._elements()[:1], self._elements()[1:]
                return Ok(*first)
            case Increment(by=by):
                self._counter += by
                return Ok(self._counter)
            case Acquire(owner=owner) | Release(owner=owner):
                free = isinstance(call, Acquire)
                if self._value != (None if free else owner):
                    return Failed("not now")
                self._value = owner if free else None
                return Ok()
            case GenerateId():
                self._counter += 1
                return Ok(self._counter)
            case Transfer():
                return self._transfer(call)
            case Txn(micro=micro):
                return Ok(*(value for step in micro for value in self._micro(step)))
            case _:
                raise NotImplementedError(call)

    def _read(self) -> Value:
        match self._kind:
            case "counter":
                return self._counter
            case "bank":
                return tuple(self._accounts.values())
            case _:
                return self._value

    def _elements(self) -> tuple[Scalar, ...]:
        return self._value if isinstance(self._value, tuple) else ()

    def _apply_to_set(self, call: Add | Remove | Contains) -> Outcome:
        held = self._elements()
        is_in = call.element in held
        match call:
            case Add(element=element):
                self._value = held if is_in else (*held, element)
                return Ok()
            case Remove(element=element):
                self._value = tuple(other for other in held if other != element)
                return Ok(is_in)
            case Contains():
                return Ok(is_in)
            case _:
                assert_never(call)

    def _micro(self, step: MicroOp) -> tuple[Value, ...]:
        outcome = self._store.setdefault(step.key, SequentialObject("register")).apply(step)
        assert isinstance(outcome, Ok), outcome
        return outcome.values

    def _transfer(self, call: Transfer) -> Outcome:
        if self._accounts[call.source] < call.amount:
            return Failed("not covered")
        self._accounts[call.source] -= call.amount
        self._accounts[call.target] += call.amount
        return Ok()
