"""Find the values that calls saw although nobody wrote them, as if a key had not begun empty."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Container, Hashable, Iterable, Iterator, Sequence

from hearsay.checker.by_workload.counter import is_impossible_sum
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
    Write,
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
    writes: dict[str, list[tuple[Op, Call | MicroOp]]] = defaultdict(list)
    write_types: set[type] = set()
    for op in history.ops:
        for call in _writes_of(op):
            writes[call.key].append((op, call))
            write_types.add(type(call))
    first_answers_ns = _first_answer_times(history)

    for op in evidence:
        if not isinstance(op.outcome, Ok):
            continue
        for call, answer in external_steps(op):
            first_answer_ns = first_answers_ns.get(call.key)
            follows_an_answer = first_answer_ns is not None and op.invoked > first_answer_ns
            if Increment in write_types and follows_an_answer:
                continue  # If a counter read 5, its initial value cannot explain a wrong 9 later.

            possible_sources = [
                write
                for writer, write in writes[call.key]
                if write is not call and (not in_real_time or writer.invoked <= op.completed)
            ]
            for value in _unwritten(call, answer, possible_sources, write_types):
                yield call.key, value


def _first_answer_times(history: History) -> dict[str, int]:
    """Return, for each key, when the first answer with a value came."""
    answered = (op for op in history.ops if isinstance(op.outcome, Ok) and op.outcome.values)
    first_ns: dict[str, int] = {}
    for op in sorted(answered, key=lambda op: op.completed):
        first_ns.setdefault(key_of(op.call), op.completed)
    return first_ns


def _writes_of(op: Op) -> Iterable[Call | MicroOp]:
    """Return the steps with which ``op`` tried to change keys; a transfer is two increments."""
    match op.call, op.outcome:
        case Transfer(source=source, target=target, amount=amount), _:
            return Increment(source, -amount), Increment(target, amount)
        case CompareAndSet(expected=expected), Ok(values=(held,)) if held != expected:
            return ()  # It found another value, so it wrote nothing.
        case _:
            return (step for step, _ in item_steps(op.call, op.outcome) if type(step) is not Read)


def _unwritten(
    call: Call | MicroOp,
    answer: Value,
    possible_sources: Sequence[Call | MicroOp],
    write_types: Container[type],
) -> list[Value]:
    """Return the values that ``call`` found at its key, although no possible source wrote them.

    ``write_types`` has the types of all writes, which tell a counter or a text from a register.
    """
    if answer == UNREPORTED:
        return []  # A compare-and-set may answer only that it found some other value.

    if Increment in write_types and isinstance(call, Read | Increment) and isinstance(answer, int):
        return _unexplained_sum(call, answer, possible_sources)

    written = {
        value_key(written_value(source))
        for source in possible_sources
        if type(source) in WRITTEN_FIELDS
    }
    found = _values_found(call, answer, written, write_types)
    return [value for value in found if value not in (None, "") and value_key(value) not in written]


def _unexplained_sum(
    call: Read | Increment, answer: int, possible_sources: Sequence[Call | MicroOp]
) -> list[Value]:
    """Return the sum that ``call`` found in a counter, if no increments add up to it."""
    found = answer - call.by if isinstance(call, Increment) else answer
    deltas = [source.by for source in possible_sources if isinstance(source, Increment)]
    return [found] if is_impossible_sum(found, deltas) else []


def _values_found(
    call: Call | MicroOp, answer: Value, written: Collection[Hashable], write_types: Container[type]
) -> Sequence[Value]:
    """Return the values that ``answer`` shows, given the ``value_key`` of each write."""
    match call, answer:
        case Read(), str(text) if Append in write_types:
            return [_without_pieces(text, map(value_from_key, written))]
        case Read(), (value, int()) if Put in write_types:  # The answer is a value and its version.
            return [value]
        case Read(), tuple() if Write in write_types and Append not in write_types:
            return []  # No option lets a register begin with a list.
        case Read() | CompareAndSet() | Dequeue(), _:
            # A list that was written as a whole is one value; otherwise look at its elements.
            return [answer] if value_key(answer) in written else elements_of(answer)
        case Poll(), tuple(records):
            return records[1::2]  # Offsets and messages alternate.
        case (Contains(element=value) | Remove(element=value), True) | (Release(owner=value), _):
            return [value]
        case _:
            return []


def _without_pieces(text: str, appended: Iterable[Value]) -> str:
    """Return what remains of ``text`` without the ``appended`` texts, the longest taken first."""
    pieces = (piece for piece in appended if isinstance(piece, str))
    for piece in sorted(pieces, key=len, reverse=True):
        text = text.replace(piece, "")
    return text
