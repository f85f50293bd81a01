"""Find the steps of a dependency cycle, and draw them as SVG, with arrows between steps.

The transactions stand one below the other, so that any cycle fits a narrow window. Arrows lead down
on the right, and the one that closes the cycle leads back up on the left::

        T1: op 52, process 8
    +-> append x 16
    |   read y -> [1, 4] without 9 --+
    |       rw y: T1 missed T2's write
    |   T2: op 53, process 7         |
    |   append y 9                 <-+
    +-- read x -> [4, 5] without 16
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from html import escape
from itertools import accumulate, groupby, product
from typing import Final, NamedTuple

from hearsay.checker.verdict import Anomaly, Dependency
from hearsay.histories.abridging import excerpt
from hearsay.histories.call import Append, Ok, Poll, Read, Send, Write
from hearsay.histories.ending import steps_of
from hearsay.histories.history import History
from hearsay.histories.notation import describe_call, describe_key, describe_value
from hearsay.histories.op import Op
from hearsay.histories.quantities import format_count
from hearsay.report.wording import shorten, visible

STEPS_MAX: Final = 100
"""The most edges that a drawn cycle may have; larger cycles are only described in words."""

_LINE_MAX: Final = 64
_CHAR_PX: Final = 7.3
_LINE_PX: Final = 22
_LABEL_PX: Final = 20
_GAP_PX: Final = 14
_PADDING_PX: Final = 8
_LANE_PX: Final = 22
_LANES_APART_PX: Final = 10
_LEFT_PX: Final = _LANE_PX + 2

_MEANINGS: Final = {
    "ww": "{1} wrote after {0}",
    "wr": "{1} read {0}'s write",
    "rw": "{0} missed {1}'s write",
    "process": "it ran {0}, then {1}",
    "realtime": "{0} ended before {1} began",
}

# The report defines the variables; a file of its own falls back on the light colours.
_STYLE: Final = """
svg.cycle { color: var(--muted, #5d6675); background: var(--paper, #fff); }
.cycle .ww { color: var(--node-1, #7a4fa3); } .cycle .wr { color: var(--node-0, #1d6f8f); }
.cycle .rw { color: var(--evidence, #d3222a); }
svg.cycle text { font: 12px var(--mono, monospace); fill: var(--ink, #1b1f27); }
svg.cycle text.title { font-weight: 700; }
svg.cycle text.label { font: 700 12px var(--sans, sans-serif); fill: currentColor; }
.cycle tspan { font-weight: 400; }
.cycle .box { fill: var(--raised, #f6f7f9); stroke: var(--muted, #5d6675); }
.cycle .touched { fill: currentColor; opacity: 0.16; }
.cycle .divider { stroke: var(--rule, #dfe3ea); }
.cycle .arrow { fill: none; stroke: currentColor; stroke-width: 1.8; stroke-linejoin: round; }
.cycle .head { fill: currentColor; }
.cycle .process .arrow, .cycle .realtime .arrow { stroke-dasharray: 5 3; }
"""


def draw_cycle(anomaly: Anomaly, history: History) -> str | None:
    """Return the anomaly's cycle as an ``<svg>`` element, with all text escaped.

    Return ``None`` if the anomaly is not a cycle in this history, or if the cycle is too large.
    """
    if not 0 < len(anomaly.cycle) <= STEPS_MAX:
        return None
    try:
        return picture(anomaly.cycle, history, names_in_cycle(anomaly), anomaly.explanation)
    except KeyError:
        return None


def names_in_cycle(anomaly: Anomaly) -> dict[int, str]:
    """Map the op index of each transaction in the cycle to its name in explanations: "T1", "T2"."""
    return {edge.earlier: f"T{number}" for number, edge in enumerate(anomaly.cycle, start=1)}


def picture(
    cycle: Sequence[Dependency], history: History, names: dict[int, str], title: str
) -> str:
    """Return the ``<svg>`` element of a cycle, which is also a complete SVG document.

    Raises:
        KeyError: The cycle names an operation that is not in ``history``, or not in ``names``.
    """
    boxes = boxes_of(cycle, history, names)
    labels = [_label(edge, names) for edge in cycle]
    longest = max(len(_cut(line)) for box in boxes for line in box.lines)
    inner = round(max(longest, *(len(a + b) for a, b in labels)) * _CHAR_PX) + 2 * _PADDING_PX
    heights = [len(box.lines) * _LINE_PX + _GAP_PX + _LABEL_PX for box in boxes]
    tops = list(accumulate(heights, initial=1))
    width, height = _LEFT_PX + inner + _LANE_PX + _LANES_APART_PX + 2, tops[-1] - _GAP_PX // 2
    parts = [part for at, box in enumerate(boxes) for part in _box(box, tops[at], inner)]
    parts += (_arrow(boxes, at, tops, inner, label) for at, label in enumerate(labels))
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="cycle" role="img" width="{width}"'
        f' height="{height}" viewBox="0 0 {width} {height}"><title>{escape(shorten(title))}</title>'
        f"<style>{_STYLE}</style>{''.join(parts)}</svg>"
    )


def _label(edge: Dependency, names: dict[int, str]) -> tuple[str, str]:
    """Return the name of an arrow, "rw x", and its meaning, ": T1 missed T2's write"."""
    meaning = _MEANINGS.get(edge.kind, "").format(names[edge.earlier], names[edge.later])
    return _cut(f"{edge.kind} {edge.key}".rstrip()), meaning and f": {meaning}"


def _box(box: Box, top: int, width: int) -> Iterator[str]:
    height = len(box.lines) * _LINE_PX
    yield f'<rect class="box" x="{_LEFT_PX}" y="{top}" width="{width}" height="{height}" rx="3"/>'
    for number, line in enumerate(box.lines):
        y = top + number * _LINE_PX
        if number:
            yield f'<path class="divider" d="M{_LEFT_PX + 1} {y}h{width - 2}"/>'
        yield (
            f'<text class="{"step" if number else "title"}" x="{_LEFT_PX + _PADDING_PX}"'
            f' y="{y + 15}">{escape(_cut(line))}</text>'
        )


def _arrow(
    boxes: Sequence[Box], at: int, tops: Sequence[int], width: int, label: tuple[str, str]
) -> str:
    """Draw the arrow that leaves the box ``at``, with its label and the two lines it touches."""
    following = (at + 1) % len(boxes)
    one, other = boxes[at], boxes[following]
    rows = (tops[at] + one.left * _LINE_PX, tops[following] + other.entered * _LINE_PX)
    # An arrow that ends at a line keeps clear of one that begins there.
    begin = rows[0] + _LINE_PX // 2 + 5 * (one.left == one.entered)
    end = rows[1] + _LINE_PX // 2 - 5 * (other.left == other.entered)
    if following:  # Neighbouring arrows take turns on two lanes, since they may overlap.
        x = _LEFT_PX + width
        outward = 1
        lane = _LANE_PX + at % 2 * _LANES_APART_PX
        anchor = "end"
    else:
        x = _LEFT_PX
        outward = -1
        lane = _LANE_PX
        anchor = "start"
    label_x = x + lane - 6 if following else 1
    label_y = tops[at + 1] - (_LABEL_PX + _GAP_PX) // 2 + (4 if following else 0)
    touched = "".join(
        f'<rect class="touched" x="{_LEFT_PX}" y="{y}" width="{width}" height="{_LINE_PX}"/>'
        for y in rows
    )
    return (
        f'<g class="{one.edge.kind if one.edge.kind in _MEANINGS else "other"}">'
        f"<title>{escape(shorten(one.edge.why, 1000))}</title>{touched}"
        f'<path class="arrow" d="M{x} {begin}h{outward * lane}V{end}H{x + outward * 8}"/>'
        f'<path class="head" d="M{x} {end}l{outward * 10} -4.5v9z"/>'
        f'<text class="label" x="{label_x}" y="{label_y}" text-anchor="{anchor}">'
        f"{escape(label[0])}<tspan>{escape(label[1])}</tspan></text></g>"
    )


def _cut(line: str) -> str:
    """Cut the middle out of a long line; its end says which value a read missed."""
    line = visible(line)
    half = _LINE_MAX // 2
    return line if len(line) <= _LINE_MAX else f"{line[: half - 1]}…{line[-half:]}"


# --------------------------------------------------------------------------------------
# Find the steps of two transactions that a dependency leads from and to, and word them.

_STEPS_WHOLE_MAX: Final = 6
"""A longer transaction is cut down to the steps that its arrows touch."""

_ELEMENTS_WHOLE_MAX: Final = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Box:
    """One transaction of a cycle, as lines of text: its title, and then its steps.

    Attributes:
        entered: The line at which the arrow from the transaction before it ends.
        left: The line at which ``edge``, the arrow to the next transaction, begins.  The order of
            processes and of real time concerns a whole transaction, so its arrows touch line 0.
    """

    lines: tuple[str, ...]
    entered: int
    left: int
    edge: Dependency


def boxes_of(cycle: Sequence[Dependency], history: History, names: dict[int, str]) -> list[Box]:
    """Return a box for each transaction of ``cycle``; ``names`` has their names, by op index.

    Raises:
        KeyError: The cycle names an operation that is not in ``history``.
    """
    ops = [history.op(edge.earlier) for edge in cycle]
    steps = [list(_steps(op)) for op in ops]
    ends = [_ends(edge, steps[at], steps[(at + 1) % len(ops)]) for at, edge in enumerate(cycle)]
    boxes = []
    for at, (op, edge) in enumerate(zip(ops, cycle, strict=True)):
        entered, left = ends[at - 1][1], ends[at][0]
        # A read is worded with the elements that it saw or missed, by the arrows that touch it.
        about = {(entered, ends[at - 1][0]), (left, ends[at][1])}
        unknown = "" if isinstance(op.outcome, Ok) else ", outcome unknown"
        where = f" at {op.node}" if op.node else ""
        lines: list[tuple[_Step | None, str]] = [
            (None, f"{names[op.index]}: op {op.index}, process {op.process}{where}{unknown}")
        ]
        is_short = len(steps[at]) <= _STEPS_WHOLE_MAX
        shown = set(steps[at]) if is_short else {entered, left}
        for is_shown, group in groupby(steps[at], shown.__contains__):
            run = list(group)
            if is_shown or len(run) == 1:
                for step in run:
                    written = sorted(b.written for a, b in about if a == step and b and b.written)
                    lines.append((step, _describe(step, written)))
            else:
                lines.append((run[0], f"... {format_count(len(run), 'more step')}"))
        places, texts = zip(*lines, strict=True)
        boxes.append(
            Box(lines=texts, entered=places.index(entered), left=places.index(left), edge=edge)
        )
    return boxes


class _Step(NamedTuple):
    """A step of a transaction, with what it wrote or read in printed form."""

    number: int
    key: str
    text: str
    written: str = ""
    seen: tuple[str, ...] | None = None
    is_list: bool = False
    offset: int | None = None


def _steps(op: Op) -> Iterator[_Step]:
    answers = iter(op.outcome.values if isinstance(op.outcome, Ok) else ())
    for number, call in enumerate(steps_of(op.call)):
        step = _Step(number, describe_key(call.key), describe_call(call))
        match call:
            case Write(value=value) | Append(element=value):
                step = step._replace(written=describe_value(value), is_list=type(call) is Append)
            case Send(element=value):
                offset = next(answers, None)
                step = step._replace(written=describe_value(value), is_list=True)
                if isinstance(offset, int):
                    step = step._replace(offset=offset, text=f"{step.text} -> offset {offset}")
            case Read() | Poll() if isinstance(op.outcome, Ok):
                answer = next(answers, None)
                values = answer if isinstance(answer, tuple) else (answer,)
                seen = tuple(map(describe_value, values[1::2] if type(call) is Poll else values))
                step = step._replace(seen=seen, is_list=isinstance(answer, tuple))
            case _:
                pass
        yield step


def _ends(
    edge: Dependency, earlier: Sequence[_Step], later: Sequence[_Step]
) -> tuple[_Step | None, _Step | None]:
    """Return the steps at which ``edge`` begins and ends; ``None`` means the whole transaction."""
    writes, overwrites = (
        [step for step in steps if step.key == edge.key and step.written]
        for steps in (earlier, later)
    )
    reads, later_reads = (
        [step for step in steps if step.key == edge.key and step.seen is not None]
        for steps in (earlier, later)
    )
    # In a list, the first append follows the others' elements; a register shows its last write.
    if overwrites and not overwrites[0].is_list:
        overwrites.reverse()
    read_from = [(w, r) for r, w in product(later_reads, writes[::-1]) if _shows(r, w)]
    match edge.kind:
        case "wr":
            pairs = read_from
        case "rw":
            pairs = [(r, w) for r, w in product(reads, overwrites) if not _shows(r, w)]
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


def _shows(read: _Step, write: _Step) -> bool:
    return write.written in (read.seen or ())


def _describe(step: _Step, about: Sequence[str]) -> str:
    """Word a step; a read says whether it has the values ``about``."""
    if step.seen is None:
        return step.text
    value = excerpt(step.seen, about, _ELEMENTS_WHOLE_MAX)
    text = f"{step.text} -> [{value}]" if step.is_list else f"{step.text} -> {value}"
    absent = " or ".join(each for each in about if each not in step.seen)
    return f"{text}{' without' if step.is_list else ', not'} {absent}" if absent else text
