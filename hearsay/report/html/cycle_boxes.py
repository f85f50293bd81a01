"""Find the steps of two transactions that a dependency leads from and to, and word them.

A dependency is drawn as an arrow from the earlier transaction to the later one.  Its kind is "wr"
if the later one read what the earlier one wrote, "ww" if it overwrote that, and "rw" if it
overwrote what the earlier one read.  So a "wr" arrow leads from "append x 5" to "read x -> [5]".
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, product
from typing import Final, NamedTuple

from hearsay.checker.verdicts.verdict import Dependency
from hearsay.histories.calls.call import Ok
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import format_count
from hearsay.histories.text.printed_steps import PrintedStep, describe_step, printed_steps

_STEPS_SHOWN_MAX: Final = 6
"""A longer transaction is cut down to the steps that its arrows touch."""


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


class _Ends(NamedTuple):
    """The steps at which an arrow begins and ends; ``None`` means the whole transaction."""

    tail: PrintedStep | None
    head: PrintedStep | None


class _Line(NamedTuple):
    """A line of a box, and the first step that it stands for; the title has none."""

    step: PrintedStep | None
    text: str


def boxes_of(cycle: Sequence[Dependency], history: History, names: dict[int, str]) -> list[Box]:
    """Return a box for each transaction of ``cycle``; ``names`` has their names, by op index.

    Raises:
        KeyError: The cycle names an operation that is not in ``history``.
    """
    ops = [history.op(edge.earlier) for edge in cycle]
    keys = {step.key for op in ops for step in steps_of(op.call)}
    steps = [list(printed_steps(op, keys)) for op in ops]
    ends = [
        _edge_endpoints(edge, steps[index], steps[(index + 1) % len(ops)])
        for index, edge in enumerate(cycle)
    ]

    boxes = []
    for index, (op, edge) in enumerate(zip(ops, cycle, strict=True)):
        incoming, outgoing = ends[index - 1], ends[index]
        title = _Line(None, _title(op, names[op.index]))
        lines = [title, *_step_lines(steps[index], incoming, outgoing)]
        line_steps = [line.step for line in lines]
        boxes.append(
            Box(
                lines=tuple(line.text for line in lines),
                in_line=line_steps.index(incoming.head),
                out_line=line_steps.index(outgoing.tail),
                edge=edge,
            )
        )
    return boxes


def _title(op: Op, name: str) -> str:
    where = f" at {op.node}" if op.node else ""
    unknown = "" if isinstance(op.outcome, Ok) else ", outcome unknown"
    return f"{name}: op {op.index}, process {op.process}{where}{unknown}"


def _step_lines(steps: Sequence[PrintedStep], incoming: _Ends, outgoing: _Ends) -> Iterator[_Line]:
    """Yield a line for each step; in a long transaction, only count those that no arrow touches."""
    # Each pair has a step of this transaction, and the step at the other end of its arrow.
    arrows = {(incoming.head, incoming.tail), (outgoing.tail, outgoing.head)}
    shown = set(steps) if len(steps) <= _STEPS_SHOWN_MAX else {incoming.head, outgoing.tail}

    for is_shown, group in groupby(steps, shown.__contains__):
        adjacent = list(group)
        if not is_shown and len(adjacent) > 1:
            yield _Line(adjacent[0], f"... {format_count(len(adjacent), 'more step')}")
            continue
        for step in adjacent:
            # A read is labelled with the elements that it saw or missed, by its arrows.
            peers = (peer for own, peer in arrows if own == step)
            written = sorted(peer.written for peer in peers if peer and peer.written)
            yield _Line(step, describe_step(step, written))


def _edge_endpoints(
    edge: Dependency, earlier: Sequence[PrintedStep], later: Sequence[PrintedStep]
) -> _Ends:
    """Return the step of ``earlier`` at which ``edge`` begins, and that of ``later`` at its end."""
    writes, overwrites = _writes_of(earlier, edge.key), _writes_of(later, edge.key)
    reads, later_reads = _reads_of(earlier, edge.key), _reads_of(later, edge.key)
    # In a list, the first append follows the others' elements; a register shows its last write.
    if overwrites and not overwrites[0].is_list:
        overwrites.reverse()

    # Each case lists the pairs of steps that can explain the edge, the best first.
    read_from = [
        (write, read)
        for read, write in product(later_reads, writes[::-1])
        if _observes(read, write)
    ]
    match edge.kind:
        case "wr":
            scans = (read for read in later_reads if read.scanned)
            pairs = read_from or [(write, scan) for scan, write in product(scans, writes)]
        case "rw":
            pairs = [pair for pair in product(reads, overwrites) if not _observes(*pair)]
        case "ww":
            replaced = [write for write, _ in read_from if not write.is_list]
            pairs = [
                (first, second)
                for first, second in product([*replaced, *writes[::-1]], overwrites)
                if first.offset is None or second.offset is None or first.offset < second.offset
            ]
        case _:
            pairs = []
    return _Ends(*pairs[0]) if pairs else _Ends(None, None)


def _writes_of(steps: Sequence[PrintedStep], key: str) -> list[PrintedStep]:
    return [step for step in steps if step.key == key and step.written]


def _reads_of(steps: Sequence[PrintedStep], key: str) -> list[PrintedStep]:
    """Return the reads of ``key``, or else the scans that cover it."""
    reads = [step for step in steps if step.key == key and step.seen is not None]
    return reads or [step for step in steps if key in step.scanned]


def _observes(read: PrintedStep, write: PrintedStep) -> bool:
    return write.written in (read.seen or ())
