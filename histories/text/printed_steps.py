"""Print the steps of an operation one by one, each with what it wrote or read."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from hearsay.histories.calls.call import (
    Add,
    Append,
    Call,
    Ok,
    Poll,
    Read,
    Remove,
    Scan,
    Send,
    Write,
    rows_of,
    written_value,
)
from hearsay.histories.final_reads import steps_of
from hearsay.histories.op import Op
from hearsay.histories.text.abridging import excerpt
from hearsay.histories.text.notation import describe_call, describe_key, describe_value

_ELEMENTS_SHOWN_MAX: Final = 5


class PrintedStep(NamedTuple):
    """A step of a transaction, with what it wrote or read in printed form.

    Attributes:
        number: Its position in the transaction.
        text: The call as printed; a send or a scan includes its answer.
        written: The printed value, or "" if it writes none.
        seen: The value or the elements that an answered read or poll returned.
        is_list: True if the key holds a list or a log, and not one value.
        offset: The answer to a send.
        scanned: For a scan, those keys of the anomaly that lie in its range.
    """

    number: int
    key: str
    text: str
    written: str = ""
    seen: tuple[str, ...] | None = None
    is_list: bool = False
    offset: int | None = None
    scanned: frozenset[str] = frozenset()


def printed_steps(op: Op, anomaly_keys: Collection[str]) -> Iterator[PrintedStep]:
    """Yield the steps of ``op``; a scan notes which of ``anomaly_keys`` it covers."""
    # Sends, scans, reads and polls each take the next answer; other steps have none.
    answers = iter(op.outcome.values if isinstance(op.outcome, Ok) else ())
    for number, call in enumerate(steps_of(op.call)):
        step = PrintedStep(number, describe_key(call.key), describe_call(call))
        match call:
            case Write() | Append() | Send():
                written = describe_value(written_value(call))
                step = step._replace(written=written, is_list=call.only_adds)
                offset = next(answers, None) if type(call) is Send else None
                if isinstance(offset, int):
                    step = step._replace(offset=offset, text=f"{step.text} -> offset {offset}")
            case Scan() if isinstance(op.outcome, Ok):
                answer = next(answers)
                rows = (f"{describe_key(k)}: {describe_value(v)}" for k, v in rows_of(answer))
                step = step._replace(
                    text=f"{step.text} -> {{{excerpt(tuple(rows), (), _ELEMENTS_SHOWN_MAX)}}}",
                    scanned=frozenset(map(describe_key, filter(call.covers, anomaly_keys))),
                )
            case Read() | Poll() if isinstance(op.outcome, Ok):
                answer = next(answers, None)
                values = answer if isinstance(answer, tuple) else (answer,)
                if type(call) is Poll:
                    values = values[1::2]  # Offsets and messages alternate.
                seen = tuple(map(describe_value, values))
                step = step._replace(seen=seen, is_list=isinstance(answer, tuple))
            case _:
                pass
        yield step


def describe_step(step: PrintedStep, focus: Sequence[str]) -> str:
    """Return a step as text; a read also names the values in ``focus`` that it did not see."""
    if step.seen is None:
        return step.text
    value = excerpt(step.seen, focus, _ELEMENTS_SHOWN_MAX)
    text = f"{step.text} -> [{value}]" if step.is_list else f"{step.text} -> {value}"
    absent = " or ".join(wanted for wanted in focus if wanted not in step.seen)
    if not absent:
        return text
    return f"{text} without {absent}" if step.is_list else f"{text}, not {absent}"


def changed_elements(call: Call) -> Iterator[str]:
    """Yield the printed elements that ``call`` puts into a set, a list or a log, or takes out."""
    steps = (step for step in steps_of(call) if isinstance(step, Add | Append | Remove | Send))
    return (describe_value(step.element) for step in steps)
