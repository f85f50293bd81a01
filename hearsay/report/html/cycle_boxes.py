"""Find the steps of two transactions that a dependency leads from and to, and word them.

A dependency is drawn as an arrow from the earlier transaction to the later one.  Its kind is "wr"
if the later one read what the earlier one wrote, "ww" if it overwrote that, and "rw" if it
overwrote what the earlier one read.  So a "wr" arrow leads from "append x 5" to "read x -> [5]".
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, product
from typing import Final, NamedTuple

from hearsay.checker.verdicts.proofs import Dependency
from hearsay.histories.calls.call import Ok
from hearsay.histories.final_reads import full_key, steps_of
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import format_count
from hearsay.histories.text.notation import describe_key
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
    # In "txn bank { read x }", the step has the key x, but a dependency calls that bank/x.
    step_keys = {describe_key(full_key(op, key)): describe_key(key) for op in ops for key in keys}
    ends = [
        _edge_endpoints(
            replace(edge, key=step_keys.get(edge.key, edge.key)),
            steps[index],
            steps[(index + 1) % len(ops)],
        )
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
    shown = set(steps) if len(steps) <= _STEPS_SHOWN_MAX else {incoming.head, outgoing.tail}

    for is_shown, group in groupby(steps, shown.__contains__):
        adjacent = list(group)
        if not is_shown and len(adjacent) > 1:
            yield _Line(adjacent[0], f"... {format_count(len(adjacent), 'more step')}")
            continue
        for step in adjacent:
            # A read is labelled with the elements that it saw or missed, by its arrows.
            peers = set()
            if step == incoming.head:
                peers.add(incoming.tail)
            if step == outgoing.tail:
                peers.add(outgoing.head)
            written = sorted(peer.written for peer in peers if peer and peer.written)
            yield _Line(step, describe_step(step, written))


def _edge_endpoints(
    edge: Dependency, earlier: Sequence[PrintedStep], later: Sequence[PrintedStep]
) -> _Ends:
    """Return the step of ``earlier`` at which ``edge`` begins, and that of ``later`` at its end."""
    earlier_writes = _writes_of(earlier, edge.key)
    later_reads = _reads_of(later, edge.key)
    # If the later one appends 5 and then 6, the arrow ends at 5, which follows the other's element.
    # If it writes 5 and then 6 to a register, the arrow ends at 6, the only value that others see.
    later_writes = _writes_of(later, edge.key)
    if later_writes and not later_writes[0].is_list:
        later_writes.reverse()

    # Each case lists the pairs of steps that can explain the edge, the best first.
    match edge.kind:
        case "wr":
            scans = (read for read in later_reads if read.scanned)
            scanned = [(write, scan) for scan, write in product(scans, earlier_writes)]
            pairs = _observed_writes(earlier_writes, later_reads) or scanned
        case "rw":
            earlier_reads = _reads_of(earlier, edge.key)
            pairs = [pair for pair in product(earlier_reads, later_writes) if not _observes(*pair)]
        case "ww":
            # Prefer a write that the later one has read before it overwrote it, and else the last.
            observed = _observed_writes(earlier_writes, later_reads)
            replaced = [write for write, _ in observed if not write.is_list]
            candidates = product([*replaced, *reversed(earlier_writes)], later_writes)
            pairs = [pair for pair in candidates if _may_precede(*pair)]
        case _:
            pairs = []
    return _Ends(*pairs[0]) if pairs else _Ends(None, None)


def _observed_writes(
    writes: Sequence[PrintedStep], reads: Sequence[PrintedStep]
) -> list[tuple[PrintedStep, PrintedStep]]:
    """Pair each read with the writes that it has seen, the last write first."""
    return [(write, read) for read in reads for write in reversed(writes) if _observes(read, write)]


def _may_precede(first: PrintedStep, second: PrintedStep) -> bool:
    """Return whether two writes may be in this order; in a Kafka log, their offsets tell."""
    return first.offset is None or second.offset is None or first.offset < second.offset


def _writes_of(steps: Sequence[PrintedStep], key: str) -> list[PrintedStep]:
    return [step for step in steps if step.key == key and step.written]


def _reads_of(steps: Sequence[PrintedStep], key: str) -> list[PrintedStep]:
    """Return the reads of ``key``, or else the scans that cover it."""
    reads = [step for step in steps if step.key == key and step.seen is not None]
    return reads or [step for step in steps if key in step.scanned]


def _observes(read: PrintedStep, write: PrintedStep) -> bool:
    return write.written in (read.seen or ())
