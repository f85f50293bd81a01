"""Find the values that calls saw although nobody wrote them, as if a key had not begun empty."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from functools import reduce

from hearsay.checker.by_workload.counter import can_add_up_to
from hearsay.checker.interface.observations import elements_of
from hearsay.histories.calls.call import (
    UNREPORTED,
    WRITTEN_FIELDS,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Increment,
    MicroOp,
    Ok,
    Poll,
    Put,
    Read,
    Release,
    Remove,
    Transfer,
    Value,
    item_steps,
    key_of,
    written_value,
)
from hearsay.histories.calls.values import value_from_key, value_key
from hearsay.histories.history import History
from hearsay.histories.initial_state import external_steps
from hearsay.histories.op import Op


def unwritten_values(
    history: History, evidence: Iterable[Op], *, in_real_time: bool
) -> Iterator[tuple[str, Value]]:
    """Yield (key, value) for each value that ``evidence`` shows, but that no call tried to write.

    With ``in_real_time``, a write counts only if it began before the value was seen.
    """
    calls: dict[str, list[tuple[Op, Call | MicroOp]]] = defaultdict(list)
    for op in history.ops:
        for call in _changes(op):
            calls[call.key].append((op, call))
    kinds = {type(call) for each in calls.values() for _, call in each}
    answered = (op for op in history.ops if isinstance(op.outcome, Ok) and op.outcome.values)
    latest_first = sorted(answered, key=lambda op: -op.completed)
    first_answers = {key_of(op.call): op.completed for op in latest_first}
    return (
        (call.key, value)
        for op in evidence
        if isinstance(op.outcome, Ok)
        for call, answer in external_steps(op)
        # Once an answer has shown a counter's sum, no initial value explains a wrong one.
        if Increment not in kinds or op.invoked <= first_answers.get(call.key, op.invoked)
        for value in _unwritten(
            call,
            answer,
            [
                earlier
                for other, earlier in calls[call.key]
                if earlier is not call and (other.invoked <= op.completed or not in_real_time)
            ],
            kinds,
        )
    )


def _changes(op: Op) -> Iterable[Call | MicroOp]:
    """Return the steps with which ``op`` tried to change keys; a transfer is two increments."""
    match op.call, op.outcome:
        case Transfer(source=source, target=target, amount=amount), _:
            return Increment(source, -amount), Increment(target, amount)
        case CompareAndSet(expected=expected), Ok(values=(held,)) if held != expected:
            return ()
        case _:
            return (step for step, _ in item_steps(op.call, op.outcome) if type(step) is not Read)


def _unwritten(
    call: Call | MicroOp, answer: Value, others: Sequence[Call | MicroOp], kinds: Container[type]
) -> list[Value]:
    """Return the values that ``call`` found at its key, although none of ``others`` wrote them.

    ``kinds`` has the types of the history's calls, which tell a counter or a text from a register.
    """
    written = {value_key(written_value(it)) for it in others if type(it) in WRITTEN_FIELDS}
    match call, answer:
        case Read() | Increment(), int(number) if Increment in kinds:
            number -= call.by if isinstance(call, Increment) else 0
            deltas = [it.by for it in others if isinstance(it, Increment)]
            return [number] if can_add_up_to(number, deltas) is False else []
        case Read(), str(text) if Append in kinds:
            pieces = sorted(
                (it for it in map(value_from_key, written) if isinstance(it, str)),
                key=len,
                reverse=True,
            )
            found: Sequence[Value] = [
                reduce(lambda rest, piece: rest.replace(piece, ""), pieces, text)
            ]
        case Read(), (value, int()) if Put in kinds:
            found = [value]
        case Read() | CompareAndSet() | Dequeue(), _ if value_key(answer) not in written:
            found = elements_of(answer)
        case Poll(), tuple(records):
            found = records[1::2]
        case (Contains(element=value) | Remove(element=value), True) | (Release(owner=value), _):
            found = [value]
        case _:
            found = []
    return [it for it in found if it not in (None, "", UNREPORTED) and value_key(it) not in written]
