"""Write our histories as EDN, one map per line, like the ``history.edn`` that Jepsen saves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import Any, Final, assert_never, cast

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import (
    UNREPORTED,
    Acquire,
    Add,
    Append,
    Call,
    Commit,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    ListCommitted,
    MicroOp,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Release,
    Remove,
    Scan,
    Send,
    Transfer,
    Txn,
    Value,
    Write,
    answered_steps,
    as_txn,
    fields_of,
    function_of,
    rows_of,
    written_value,
)
from hearsay.histories.calls.values import strict_equal
from hearsay.histories.final_reads import final_indices
from hearsay.histories.formats.codecs.base import to_edn
from hearsay.histories.formats.entry import Data, EdnSet
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op, ProcessId

NEMESIS: Final = ":nemesis"


class Rank:
    """The first number of ``Line.order``, which sorts the lines that have the same time."""

    HEADER: Final = -1  # Only ``edn_export.py`` writes headers and events.
    COMPLETION: Final = 0  # Completions come before invocations, as in a journal.
    INVOCATION: Final = 1  # Then follow the operation's index, and one of the places below.
    FAULT: Final = 2
    EVENT: Final = 3


_BEFORE_INVOCATION, _AT_INVOCATION, _AFTER_INVOCATION = -1, 0, 1


@dataclass(frozen=True, slots=True)
class Line:
    """One output line.

    ``order`` breaks ties in time.  ``process`` and ``value`` are EDN text, and so is
    ``extra_fields``: further fields, each after a comma.  ``op`` is the operation that the line
    completes, if any.
    """

    time: Nanos
    order: tuple[int, ...]
    process: str
    type: str
    f: str
    value: str
    error: str | None = None
    extra_fields: str = ""
    op: Op | None = None

    def edn(self, index: int) -> str:
        error = "" if self.error is None else f":error {to_edn(self.error)}, "
        return (
            f"{{{error}:f :{self.f}, :index {index}, :process {self.process}, "
            f":time {self.time}, :type :{self.type}, :value {self.value}{self.extra_fields}}}"
        )


def lines_of(history: History) -> list[Line]:
    """Return the lines of a history in the order of time.

    Values are pairs ``[key value]``, as with ``jepsen.independent``. A compare-and-set that found
    another value is written as ``:fail``, and so is a put whose version did not match. An
    indeterminate call gets an ``:info`` completion at the end of the history. In a history with
    transfers, each ``Txn`` is written as a ``:read`` of balances. In any other history with
    transactions, a single read, write or append becomes a ``:txn`` too. The sum that an increment
    returned is left out: Jepsen's entry has room only for the amount. The completions of final
    reads have the mark ``:final?``.  A user's call has a map of its fields as its value, and its
    completion the answer, if there is one.
    """
    end = _end_time(history)
    kinds = {type(op.call) for op in history.first_of_each_function()}
    is_bank = Transfer in kinds
    in_txns = Txn in kinds and not is_bank
    finals = final_indices(history)

    lines: list[Line] = []
    for op in history.ops:
        call = as_txn(op.call) if in_txns else op.call
        invocation, completion = _op_lines(op, call, end, is_bank=is_bank)
        if op.index in finals:
            marked = f"{completion.extra_fields}, :final? true"
            completion = replace(completion, extra_fields=marked)
        lines += (invocation, completion)
    lines += _assign_lines(history.ops)
    lines += [line for fault in history.faults for line in _fault_lines(fault)]
    return sorted(lines, key=lambda line: (line.time, line.order))


def _end_time(history: History) -> Nanos:
    """Return a time after everything in the history."""
    times = [op.invoked for op in history.ops]
    times += [op.completed for op in history.ops if op.completed != FOREVER]
    times += [fault.ended for fault in history.faults]
    return Nanos(max(times, default=0) + 1)


def _op_lines(op: Op, call: Call, end: Nanos, *, is_bank: bool) -> tuple[Line, Line]:
    """Return the invocation and the completion of ``op``, written as ``call``."""
    f = "read" if is_bank and isinstance(call, Txn) else function_of(call)
    process = str(op.process)
    argument = _value(call, answers=None, is_bank=is_bank)
    order: tuple[int, ...] = (Rank.INVOCATION, op.index, _AT_INVOCATION)
    invocation = Line(op.invoked, order, process, "invoke", f, argument)

    completed = end if op.completed == FOREVER else op.completed
    kind, error = _completion_type(call, op.outcome)
    answers = op.outcome.values if isinstance(op.outcome, Ok) else None
    if completed == op.invoked:  # A call that took no time must still end after its own invocation.
        order = (Rank.INVOCATION, op.index, _AFTER_INVOCATION)
    else:
        order = (Rank.COMPLETION,)
    value = _value(call, answers, is_bank=is_bank)
    node = f", :node {to_edn(op.node)}" if op.node else ""
    completion = Line(completed, order, process, kind, f, value, error, extra_fields=node, op=op)
    return invocation, completion


def _assign_lines(ops: Iterable[Op]) -> Iterator[Line]:
    """Yield the extra ``:assign`` lines that make polls from an unexpected offset legal.

    Jepsen's Kafka test expects a process to poll each log from where it last stopped. Our polls may
    start anywhere. An ``:assign`` of no logs, just before such a poll, resets that expectation.
    """
    next_offsets: dict[ProcessId, dict[str, int]] = {}
    for op in ops:
        if not isinstance(op.call, Txn):
            continue
        polls = [step for step in op.call.micro if isinstance(step, Poll)]
        if not polls:
            continue

        known = next_offsets.setdefault(op.process, {})
        if any(known.get(poll.key, poll.start) != poll.start for poll in polls):
            known.clear()
            just_before = (Rank.INVOCATION, op.index, _BEFORE_INVOCATION)
            for kind in ("invoke", "ok"):
                yield Line(op.invoked, just_before, str(op.process), kind, "assign", "[]")

        for step, answer in answered_steps(op.call, op.outcome):
            if isinstance(step, Poll) and isinstance(answer, tuple) and answer:
                last_offset = answer[-2]
                assert isinstance(last_offset, int), "offsets and elements alternate"
                known[step.key] = last_offset + 1


def _fault_lines(fault: FaultWindow) -> Iterator[Line]:
    nodes = to_edn(list(fault.nodes))
    start = Line(fault.began, (Rank.FAULT,), NEMESIS, "info", f"start-{fault.kind}", nodes)
    yield replace(start, error=fault.detail)
    yield replace(start, time=fault.ended, f=f"stop-{fault.kind}", error=fault.evidence)


def _completion_type(call: Call, outcome: Outcome) -> tuple[str, str | None]:
    """Return the ``:type`` and the ``:error`` of a completion."""
    match outcome:
        case Ok(values=(held,)) if isinstance(call, CompareAndSet) and not strict_equal(
            held, call.expected
        ):
            return "fail", "mismatch" if held == UNREPORTED else f"held {held}"
        case Ok(values=(False,)) if isinstance(call, Put):
            return "fail", "ErrVersion"
        case Ok(values=()) if isinstance(call, Put):
            # As in MIT's labs: the put has ended, but nobody knows whether it was applied.
            return "ok", "ErrMaybe"
        case Ok():
            return "ok", None
        case Failed(reason=reason):
            return "fail", reason
        case Indeterminate(reason=reason):
            return "info", reason
        case _:
            assert_never(outcome)


def _value(call: Call, answers: tuple[Value, ...] | None, *, is_bank: bool) -> str:  # noqa: C901  It is a flat match.
    """Return the ``:value`` of a completion, or of an invocation if ``answers`` is ``None``."""
    output = answers[0] if answers else None
    match call:
        case Txn() if is_bank:
            return _balances(call, answers)
        case Txn():
            return _micro_ops(call, answers)
        case Transfer(source=source, target=target, amount=amount):
            return f"{{:amount {amount}, :from {to_edn(source)}, :to {to_edn(target)}}}"
        case Read() | Dequeue() | GenerateId():
            return _edn_vector(call.key, output)
        case Write() | Append() | Add() | Enqueue():
            return _edn_vector(call.key, written_value(call))
        case CompareAndSet(expected=expected, replacement=replacement):
            return _edn_vector(call.key, (expected, replacement))
        case Put(value=value, version=version):
            return _edn_vector(call.key, (value, version))
        case Remove() | Contains():
            return _edn_vector(call.key, call.element if output in (None, UNREPORTED) else output)
        case Increment(by=by):
            return _edn_vector(call.key, by)
        case Acquire() if output is not None:
            return f"[{to_edn(call.key)} {{:fence {_edn_of(output)}}}]"
        case Acquire() | Release():
            return _edn_vector(call.key, call.permits)
        case _ if answers:
            return _edn_of(output if len(answers) == 1 else answers)
        case _:
            return _fields(call)


def _balances(snapshot: Txn, answers: tuple[Value, ...] | None) -> str:
    if answers is None:
        return "nil"
    balances = zip(snapshot.micro, answers, strict=True)
    return to_edn({step.key: _to_data(balance) for step, balance in balances})


def _micro_ops(txn: Txn, answers: tuple[Value, ...] | None) -> str:
    steps = answered_steps(txn, Ok(*answers or ()))
    texts = (_micro_op(step, answer, is_answered=answers is not None) for step, answer in steps)
    return f"[{' '.join(texts)}]"


def _fields(call: Call) -> str:
    pairs = [f":{name} {_edn_of(value)}" for name, value in fields_of(call).items()]
    return f"{{{', '.join(pairs)}}}" if pairs else "nil"


def _micro_op(step: MicroOp, answer: Value, *, is_answered: bool) -> str:
    match step:
        case Read() | ListCommitted():
            return _step(step, answer)
        case Scan():
            return _scan(step, answer)
        case Send(element=element) if is_answered:
            return _step(step, (cast("int | None", answer), element))
        case Write() | Append() | Send():
            return _step(step, written_value(step))
        case Poll(key=key):
            return _poll(key, answer)
        case Commit(offset=offset):
            return _step(step, offset)
        case _:
            assert_never(step)


def _step(step: MicroOp, value: Value) -> str:
    keyword = {Read: "r", Write: "w"}.get(type(step)) or function_of(step)
    return f"[:{keyword} {_edn_of(step.key)} {_edn_of(value)}]"


def _scan(scan: Scan, found: Value) -> str:
    """Return ``[:rp predicate {key value ...}]``; the predicate ``:range`` is Hearsay's own."""
    if scan.where:
        predicate = f"[:{scan.where[0]} {' '.join(map(_edn_of, scan.where[1:]))}]"
    elif scan.key or scan.end is not None:
        predicate = f"[:range {_edn_of(scan.key)} {_edn_of(scan.end)}]"
    else:
        predicate = ":true"
    return f"[:rp {predicate} {_edn_of(None if found is None else dict(rows_of(found)))}]"


def _poll(key: str, polled: Value) -> str:
    """Return ``[:poll {key [[offset element] ...]}]``, or ``[:poll]`` if there is no answer."""
    if not isinstance(polled, tuple):
        return "[:poll]"
    messages: list[Data] = [list(pair) for pair in zip(polled[::2], polled[1::2], strict=True)]
    return f"[:poll {to_edn({key: messages})}]"


def _edn_vector(*values: Value) -> str:
    """Return the values as an EDN vector."""
    return to_edn([_to_data(value) for value in values])


def _edn_of(value: object) -> str:
    return to_edn(_to_data(value))


def _to_data(value: Any) -> Any:
    """Return a value as ``entry.Data``; bytes, which EDN lacks, become a vector of numbers."""
    match value:
        case tuple() | bytes():
            return list(map(_to_data, value))
        case frozenset():
            return EdnSet(map(_to_data, value))
        case dict():
            return {_hashable_map_key(key): _to_data(part) for key, part in value.items()}
        case _:
            return value


def _hashable_map_key(key: object) -> object:
    """Return ``key``, or its EDN text if it would become a list or a dict."""
    return _edn_of(key) if isinstance(_to_data(key), list | dict) else key
