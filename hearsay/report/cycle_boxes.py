"""Find the steps of two transactions that a dependency leads from and to, and word them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, product
from typing import Final, NamedTuple

from hearsay.checker.verdict import Dependency
from hearsay.histories.abridging import excerpt
from hearsay.histories.call import Append, Ok, Poll, Read, Scan, Send, Write, rows_of
from hearsay.histories.final_reads import steps_of
from hearsay.histories.formatting import format_count
from hearsay.histories.history import History
from hearsay.histories.notation import describe_call, describe_key, describe_value
from hearsay.histories.op import Op

_STEPS_SHOWN_MAX: Final = 6
"""A longer transaction is cut down to the steps that its arrows touch."""

_ELEMENTS_SHOWN_MAX: Final = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Box:
    """One transaction of a cycle, as lines of text: its title, and then its steps.

    Attributes:
        in_line: The line at which the arrow from the transaction before it ends.
        out_line: The line at which ``edge``, the arrow to the next transaction, begins.  The order
            of processes and of real time concerns a whole transaction, so its arrows touch line 0.
    """

    lines: tuple[str, ...]
    in_line: int
    out_line: int
    edge: Dependency


def boxes_of(cycle: Sequence[Dependency], history: History, names: dict[int, str]) -> list[Box]:
    """Return a box for each transaction of ``cycle``; ``names`` has their names, by op index.

    Raises:
        KeyError: The cycle names an operation that is not in ``history``.
    """
    ops = [history.op(edge.earlier) for edge in cycle]
    keys = {step.key for op in ops for step in steps_of(op.call)}
    steps = [list(_micro_ops(op, keys)) for op in ops]
    ends = [
        _edge_endpoints(edge, steps[index], steps[(index + 1) % len(ops)])
        for index, edge in enumerate(cycle)
    ]
    boxes = []
    for index, (op, edge) in enumerate(zip(ops, cycle, strict=True)):
        in_step, out_step = ends[index - 1][1], ends[index][0]
        # A read is labelled with the elements that it saw or missed, by the arrows that touch it.
        peers = {(in_step, ends[index - 1][0]), (out_step, ends[index][1])}
        unknown = "" if isinstance(op.outcome, Ok) else ", outcome unknown"
        where = f" at {op.node}" if op.node else ""
        lines: list[tuple[_MicroOp | None, str]] = [
            (None, f"{names[op.index]}: op {op.index}, process {op.process}{where}{unknown}")
        ]
        is_short = len(steps[index]) <= _STEPS_SHOWN_MAX
        shown = set(steps[index]) if is_short else {in_step, out_step}
        for is_shown, group in groupby(steps[index], shown.__contains__):
            run = list(group)
            if is_shown or len(run) == 1:
                for step in run:
                    written = sorted(b.written for a, b in peers if a == step and b and b.written)
                    lines.append((step, _describe(step, written)))
            else:
                lines.append((run[0], f"... {format_count(len(run), 'more step')}"))
        line_steps, texts = zip(*lines, strict=True)
        boxes.append(
            Box(
                lines=texts,
                in_line=line_steps.index(in_step),
                out_line=line_steps.index(out_step),
                edge=edge,
            )
        )
    return boxes


class _MicroOp(NamedTuple):
    """A step of a transaction, with what it wrote or read in printed form."""

    number: int
    key: str
    text: str
    written: str = ""
    seen: tuple[str, ...] | None = None
    is_list: bool = False
    offset: int | None = None
    scanned: frozenset[str] = frozenset()
    """The keys of the cycle that the step covers, if it is a scan."""


def _micro_ops(op: Op, keys: Collection[str]) -> Iterator[_MicroOp]:
    answers = iter(op.outcome.values if isinstance(op.outcome, Ok) else ())
    for number, call in enumerate(steps_of(op.call)):
        step = _MicroOp(number, describe_key(call.key), describe_call(call))
        match call:
            case Write(value=value) | Append(element=value):
                step = step._replace(written=describe_value(value), is_list=type(call) is Append)
            case Send(element=value):
                offset = next(answers, None)
                step = step._replace(written=describe_value(value), is_list=True)
                if isinstance(offset, int):
                    step = step._replace(offset=offset, text=f"{step.text} -> offset {offset}")
            case Scan() if isinstance(op.outcome, Ok):
                rows = (
                    f"{describe_key(k)}: {describe_value(v)}" for k, v in rows_of(next(answers))
                )
                step = step._replace(
                    text=f"{step.text} -> {{{excerpt(tuple(rows), (), _ELEMENTS_SHOWN_MAX)}}}",
                    scanned=frozenset(map(describe_key, filter(call.covers, keys))),
                )
            case Read() | Poll() if isinstance(op.outcome, Ok):
                answer = next(answers, None)
                values = answer if isinstance(answer, tuple) else (answer,)
                seen = tuple(map(describe_value, values[1::2] if type(call) is Poll else values))
                step = step._replace(seen=seen, is_list=isinstance(answer, tuple))
            case _:
                pass
        yield step


def _edge_endpoints(
    edge: Dependency, earlier: Sequence[_MicroOp], later: Sequence[_MicroOp]
) -> tuple[_MicroOp | None, _MicroOp | None]:
    """Return the steps at which ``edge`` begins and ends; ``None`` means the whole transaction."""
    writes, overwrites = (
        [step for step in steps if step.key == edge.key and step.written]
        for steps in (earlier, later)
    )
    reads, later_reads = (
        [step for step in steps if step.key == edge.key and step.seen is not None]
        or [step for step in steps if edge.key in step.scanned]
        for steps in (earlier, later)
    )
    # In a list, the first append follows the others' elements; a register shows its last write.
    if overwrites and not overwrites[0].is_list:
        overwrites.reverse()
    read_from = [(w, r) for r, w in product(later_reads, writes[::-1]) if _observes(r, w)]
    match edge.kind:
        case "wr":
            pairs = read_from or [(w, r) for r, w in product(later_reads, writes) if r.scanned]
        case "rw":
            pairs = [(r, w) for r, w in product(reads, overwrites) if not _observes(r, w)]
        case "ww":
            replaced = [w for w, _ in read_from if not w.is_list]
            pairs = [
                (one, other)
                for one, other in product([*replaced, *writes[::-1]], overwrites)
                if one.offset is None or other.offset is None or one.offset < other.offset
            ]
        case _:
            pairs = []
    return pairs[0] if pairs else (None, None)


def _observes(read: _MicroOp, write: _MicroOp) -> bool:
    return write.written in (read.seen or ())


def _describe(step: _MicroOp, values: Sequence[str]) -> str:
    """Word a step; a read says whether it has the values ``values``."""
    if step.seen is None:
        return step.text
    value = excerpt(step.seen, values, _ELEMENTS_SHOWN_MAX)
    text = f"{step.text} -> [{value}]" if step.is_list else f"{step.text} -> {value}"
    absent = " or ".join(each for each in values if each not in step.seen)
    return f"{text}{' without' if step.is_list else ', not'} {absent}" if absent else text
