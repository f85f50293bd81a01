"""Find the values that calls saw although nobody wrote them, as if a key had not begun empty."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence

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
    kinds: set[type] = set()
    for op in history.ops:
        for call in _writes_of(op):
            writes[call.key].append((op, call))
            kinds.add(type(call))
    first_answers_ns = _first_answer_times(history)

    for op in evidence:
        if not isinstance(op.outcome, Ok):
            continue
        for call, answer in external_steps(op):
            # Once an answer has shown a counter's sum, no initial value explains a wrong one.
            if Increment in kinds and op.invoked > first_answers_ns.get(call.key, op.invoked):
                continue

            possible_sources = [
                write
                for writer, write in writes[call.key]
                if write is not call and (not in_real_time or writer.invoked <= op.completed)
            ]
            for value in _unwritten(call, answer, possible_sources, kinds):
                yield call.key, value


def _first_answer_times(history: History) -> dict[str, int]:
    """Return, for each key, when the first answer with a value came."""
    answered = (op for op in history.ops if isinstance(op.outcome, Ok) and op.outcome.values)
    latest_first = sorted(answered, key=lambda op: -op.completed)
    return {key_of(op.call): op.completed for op in latest_first}


def _writes_of(op: Op) -> Iterable[Call | MicroOp]:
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
    if answer == UNREPORTED:
        return []  # A compare-and-set may answer only that it found some other value.

    written = {value_key(written_value(other)) for other in others if type(other) in WRITTEN_FIELDS}
    found: Sequence[Value]
    match call, answer:
        case Read() | Increment(), int(number) if Increment in kinds:
            if isinstance(call, Increment):
                number -= call.by  # This is what the increment found.
            deltas = [other.by for other in others if isinstance(other, Increment)]
            return [number] if is_impossible_sum(number, deltas) else []
        case Read(), str(text) if Append in kinds:
            found = [_without_pieces(text, map(value_from_key, written))]
        case Read(), (value, int()) if Put in kinds:  # The answer is a value and its version.
            found = [value]
        case Read() | CompareAndSet() | Dequeue(), _ if value_key(answer) not in written:
            found = elements_of(answer)
        case Poll(), tuple(records):
            found = records[1::2]  # Offsets and messages alternate.
        case (Contains(element=value) | Remove(element=value), True) | (Release(owner=value), _):
            found = [value]
        case _:
            found = []

    present = (value for value in found if value not in (None, ""))
    return [value for value in present if value_key(value) not in written]


def _without_pieces(text: str, appended: Iterable[Value]) -> str:
    """Return what remains of ``text`` without the ``appended`` texts, the longest taken first."""
    pieces = (piece for piece in appended if isinstance(piece, str))
    for piece in sorted(pieces, key=len, reverse=True):
        text = text.replace(piece, "")
    return text
