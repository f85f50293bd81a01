"""Lay out the drawing of a few operations: one bar for each, one row for each process and node.

The horizontal axis shows the order of invocations and completions, which is all that matters to
linearizability, but not the time between them.  Five calls of a millisecond each, spread over a
minute, would otherwise be five invisible dots.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from hearsay.base.printable import printable
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.notation import describe_extra
from hearsay.report.wording import (
    describe_answer,
    describe_call,
    describe_interval,
    value_formatter,
)

OPS_MAX: Final = 40
"""If there are more operations than this, only the last ones to complete are drawn."""

LABEL_MAX: Final = 56
CHAR_PX: Final = 7.3
CAPTION_CHAR_PX: Final = 6.0
STEP_PX: Final = 26.0
PADDING_PX: Final = 10.0
ROW_PX: Final = 76.0
BAR_PX: Final = 44.0
TOP_PX: Final = 14.0
OPEN_END_PX: Final = 34.0
WIDTH_MIN_PX: Final = 640.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Bar:
    """The box that shows one operation in the drawing, with the texts in and under it.

    ``call`` and ``answer`` may be shortened to fit; ``full`` has both at full length.  ``is_open``
    is true if the outcome is unknown; the bar then reaches the right edge.
    """

    index: int
    x: float
    y: float
    width: float
    caller: str
    call: str
    answer: str
    caption: str
    full: str
    css: str
    is_open: bool


@dataclass(frozen=True, slots=True)
class RowLabel:
    y: float
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Drawing:
    """The layout, in pixels, of a diagram that shows the operations of an anomaly as bars.

    ``guides`` are the x positions of two vertical lines, at the invocation and the completion of
    the operation whose answer is wrong. ``left_out`` counts operations that did not fit.
    ``left`` is the x position at which the labels of the rows end.
    """

    width: float
    height: float
    left: float
    bars: tuple[Bar, ...]
    rows: tuple[RowLabel, ...]
    guides: tuple[float, ...]
    left_out: int


def culprit_index(ops: Sequence[Op]) -> int | None:
    """Return the index of the op with the impossible answer; ``None`` if no op completed.

    ``ops`` must be a minimal non-linearizable set. The culprit is then the last op to complete:
    linearizability is prefix-closed, so without that answer the others would be linearizable.
    """
    completed = [op for op in ops if op.completed != FOREVER]
    if not completed:
        return None
    return max(completed, key=lambda op: (op.completed, op.index)).index


def layout_ops(
    history: History,
    evidence: Sequence[int],
    culprit: int | None = None,
    *,
    is_timed: bool = True,
    elements: Sequence[str] = (),
) -> Drawing | None:
    """Lay out the ops whose indices are in ``evidence``; return ``None`` if none is in ``history``.

    ``culprit`` is the op to mark, by default the last to complete. ``is_timed`` is true if the
    history's times are nanoseconds, and false if they are just sequence numbers.  Long
    answers are shown around the printed ``elements``.
    """
    found = _known_ops(history, evidence)
    if not found:
        return None

    # If there are too many to draw, keep those that completed last: the culprit is usually one.
    ops = sorted(found, key=lambda op: (op.completed, op.index))[-OPS_MAX:]
    ops.sort(key=lambda op: op.index)

    row_of = {caller: row for row, caller in enumerate(dict.fromkeys(map(_caller, ops)))}
    left = CHAR_PX * max(map(len, row_of))
    captions = [
        f"#{op.index} {describe_interval(op, is_timed=is_timed)}{printable(describe_extra(op))}"
        for op in ops
    ]
    answers = [describe_answer(op.call, op.outcome, value_formatter(op, elements)) for op in ops]
    x_at, right = _x_positions(ops, list(map(_width_of, ops, answers, captions, strict=True)), left)

    offending = culprit if culprit in {op.index for op in ops} else culprit_index(ops)
    bars = tuple(
        _bar(
            op,
            answer,
            caption,
            row=row_of[_caller(op)],
            x_at=x_at,
            right=right,
            offending=offending,
        )
        for op, answer, caption in zip(ops, answers, captions, strict=True)
    )
    marked = next((op for op in ops if op.index == offending), None)
    guides = () if marked is None else (x_at[marked.invoked], x_at[marked.completed])
    return Drawing(
        width=right + PADDING_PX,
        height=TOP_PX + ROW_PX * len(row_of) + PADDING_PX,
        left=left,
        bars=bars,
        rows=tuple(
            RowLabel(TOP_PX + ROW_PX * row + BAR_PX / 2, caller) for caller, row in row_of.items()
        ),
        guides=guides,
        left_out=len(found) - len(ops),
    )


def _known_ops(history: History, indexes: Sequence[int]) -> list[Op]:
    found: list[Op] = []
    for index in set(indexes):
        with suppress(KeyError):
            found.append(history.op(index))
    return found


def _caller(op: Op) -> str:
    """Name the process, and the node that it asked if that is known: "process 4 at n1"."""
    where = f" at {_truncate(printable(op.node))}" if op.node else ""
    return f"process {op.process}{where}"


def _x_positions(
    ops: Sequence[Op], widths: Sequence[float], left: float
) -> tuple[Mapping[int, float], float]:
    """Return the x position of each invocation and completion time, and the drawing's right edge.

    The positions are as close together as the least ``widths`` of the bars allow.
    """
    instants = sorted({t for op in ops for t in (op.invoked, op.completed) if t != FOREVER})
    x_at: dict[int, float] = {}
    x = left + PADDING_PX
    for instant in instants:
        # The bars that end at this instant must be wide enough for their texts.
        needed = [
            x_at.get(op.invoked, x) + width
            for op, width in zip(ops, widths, strict=True)
            if op.completed == instant
        ]
        x = max([x, *needed])
        x_at[instant] = x
        x += STEP_PX

    open_ends = [
        x_at[op.invoked] + width + OPEN_END_PX
        for op, width in zip(ops, widths, strict=True)
        if op.completed == FOREVER
    ]
    return x_at, max([x, WIDTH_MIN_PX, *open_ends])


def _width_of(op: Op, answer: str, caption: str) -> float:
    label = max(len(_truncate(describe_call(op.call))), len(_truncate(answer)))
    return max(label * CHAR_PX + 2 * PADDING_PX, len(caption) * CAPTION_CHAR_PX)


def _bar(
    op: Op,
    answer: str,
    caption: str,
    *,
    row: int,
    x_at: Mapping[int, float],
    right: float,
    offending: int | None,
) -> Bar:
    is_open = op.completed == FOREVER
    x = x_at[op.invoked]
    end = right if is_open else x_at[op.completed]
    call = describe_call(op.call)
    css = "open" if is_open else ""
    return Bar(
        index=op.index,
        x=x,
        y=TOP_PX + ROW_PX * row,
        width=end - x,
        caller=_caller(op),
        call=_truncate(call),
        answer=_truncate(answer),
        caption=caption,
        full=f"{call} {answer}",
        css="offending" if op.index == offending else css,
        is_open=is_open,
    )


def _truncate(text: str) -> str:
    return text if len(text) <= LABEL_MAX else text[: LABEL_MAX - 1] + "…"
