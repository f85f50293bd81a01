"""Find the steps of two transactions that a dependency leads from and to, and word them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby, product
from typing import Final

from hearsay.checker.verdicts.verdict import Dependency
from hearsay.histories.calls.call import Ok
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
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
        in_step, out_step = ends[index - 1][1], ends[index][0]
        # A read is labelled with the elements that it saw or missed, by the arrows that touch it.
        peers = {(in_step, ends[index - 1][0]), (out_step, ends[index][1])}
        unknown = "" if isinstance(op.outcome, Ok) else ", outcome unknown"
        where = f" at {op.node}" if op.node else ""
        lines: list[tuple[PrintedStep | None, str]] = [
            (None, f"{names[op.index]}: op {op.index}, process {op.process}{where}{unknown}")
        ]
        is_short = len(steps[index]) <= _STEPS_SHOWN_MAX
        shown = set(steps[index]) if is_short else {in_step, out_step}
        for is_shown, group in groupby(steps[index], shown.__contains__):
            run = list(group)
            if is_shown or len(run) == 1:
                for step in run:
                    written = sorted(b.written for a, b in peers if a == step and b and b.written)
                    lines.append((step, describe_step(step, written)))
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


def _edge_endpoints(
    edge: Dependency, earlier: Sequence[PrintedStep], later: Sequence[PrintedStep]
) -> tuple[PrintedStep | None, PrintedStep | None]:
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


def _observes(read: PrintedStep, write: PrintedStep) -> bool:
    return write.written in (read.seen or ())
