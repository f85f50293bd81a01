"""Draw a dependency cycle as SVG, with arrows between the steps of its transactions.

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
from html import escape
from itertools import accumulate
from typing import Final, NamedTuple

from hearsay.base.printable import printable
from hearsay.checker.verdicts.proofs import Dependency
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.history import History
from hearsay.report.html.cycle_boxes import Box, boxes_of
from hearsay.report.wording import shorten

EDGES_MAX: Final = 100
"""The most edges that a drawn cycle may have; larger cycles are only described in words."""

_LINE_CHARS_MAX: Final = 64
_CHAR_PX: Final = 7.3
_LINE_PX: Final = 22
_LABEL_PX: Final = 20
_GAP_PX: Final = 14
_PADDING_PX: Final = 8
_LANE_PX: Final = 22
_LANES_APART_PX: Final = 10
_LEFT_PX: Final = _LANE_PX + 2

_EDGE_DESCRIPTIONS: Final = {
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
.cycle .touched { fill: currentColor; opacity: 0.16; pointer-events: none; }
.cycle .divider { stroke: var(--rule, #dfe3ea); }
.cycle .arrow { fill: none; stroke: currentColor; stroke-width: 1.8; stroke-linejoin: round; }
.cycle .head { fill: currentColor; }
.cycle .process .arrow, .cycle .realtime .arrow { stroke-dasharray: 5 3; }
"""


class _Label(NamedTuple):
    """The name of an arrow, "rw x", and its meaning, ": T1 missed T2's write"."""

    name: str
    meaning: str


def draw_cycle(anomaly: Anomaly, history: History) -> str | None:
    """Return the anomaly's cycle as an ``<svg>`` element, with all text escaped.

    Return ``None`` if the anomaly is not a cycle in this history, or if the cycle is too large.
    """
    if not 0 < len(anomaly.cycle) <= EDGES_MAX:
        return None
    try:
        names = names_in_cycle(anomaly)
        return cycle_svg(anomaly.cycle, history, names, anomaly.explanation, has_links=True)
    except KeyError:
        return None


def names_in_cycle(anomaly: Anomaly) -> dict[int, str]:
    """Map the op index of each transaction in the cycle to its name in explanations: "T1", "T2"."""
    return {edge.earlier: f"T{number}" for number, edge in enumerate(anomaly.cycle, start=1)}


def cycle_svg(
    cycle: Sequence[Dependency],
    history: History,
    names: dict[int, str],
    title: str,
    *,
    has_links: bool = False,
) -> str:
    """Return the ``<svg>`` element of a cycle, which is also a complete SVG document.

    If it ``has_links``, each transaction leads to its operation in the report around it.

    Raises:
        KeyError: The cycle names an operation that is not in ``history``, or not in ``names``.
    """
    boxes = boxes_of(cycle, history, names)
    labels = [_label(edge, names) for edge in cycle]

    longest_line = max(len(_elide_middle(line)) for box in boxes for line in box.lines)
    longest_label = max(len(label.name + label.meaning) for label in labels)
    inner_px = round(max(longest_line, longest_label) * _CHAR_PX) + 2 * _PADDING_PX
    heights = [len(box.lines) * _LINE_PX + _GAP_PX + _LABEL_PX for box in boxes]
    tops = list(accumulate(heights, initial=1))
    width = _LEFT_PX + inner_px + _LANE_PX + _LANES_APART_PX + 2
    height = tops[-1] - _GAP_PX // 2

    parts = []
    for index, box in enumerate(boxes):
        drawn = "".join(_box(box, tops[index], inner_px))
        parts.append(f'<a href="#op={box.edge.earlier}">{drawn}</a>' if has_links else drawn)
    parts += (_arrow(boxes, index, tops, inner_px, label) for index, label in enumerate(labels))
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" class="cycle" role="img" width="{width}"'
        f' height="{height}" viewBox="0 0 {width} {height}"><title>{escape(shorten(title))}</title>'
        f"<style>{_STYLE}</style>{''.join(parts)}</svg>"
    )


def _label(edge: Dependency, names: dict[int, str]) -> _Label:
    description = _EDGE_DESCRIPTIONS.get(edge.kind, "").format(
        names[edge.earlier], names[edge.later]
    )
    name = _elide_middle(f"{edge.kind} {edge.key}".rstrip())
    return _Label(name, f": {description}" if description else "")


def _box(box: Box, top: int, width: int) -> Iterator[str]:
    height = len(box.lines) * _LINE_PX
    yield f'<rect class="box" x="{_LEFT_PX}" y="{top}" width="{width}" height="{height}" rx="3"/>'
    for number, line in enumerate(box.lines):
        y = top + number * _LINE_PX
        if number:
            yield f'<path class="divider" d="M{_LEFT_PX + 1} {y}h{width - 2}"/>'
        yield (
            f'<text class="{"step" if number else "title"}" x="{_LEFT_PX + _PADDING_PX}"'
            f' y="{y + 15}">{escape(_elide_middle(line))}</text>'
        )


def _arrow(boxes: Sequence[Box], index: int, tops: Sequence[int], width: int, label: _Label) -> str:
    """Draw the arrow that leaves the box ``index``, with its label and the two lines it touches."""
    following = (index + 1) % len(boxes)
    source, target = boxes[index], boxes[following]
    rows = (tops[index] + source.out_line * _LINE_PX, tops[following] + target.in_line * _LINE_PX)
    # An arrow that ends at a line keeps clear of one that begins there.
    begin = rows[0] + _LINE_PX // 2 + (5 if source.out_line == source.in_line else 0)
    end = rows[1] + _LINE_PX // 2 - (5 if target.out_line == target.in_line else 0)

    label_y = tops[index + 1] - (_LABEL_PX + _GAP_PX) // 2
    if following:  # The arrow leads down on the right.
        x, outward = _LEFT_PX + width, 1
        # Neighbouring arrows take turns on two lanes, since they may overlap.
        lane = _LANE_PX + index % 2 * _LANES_APART_PX
        label_x, anchor = x + lane - 6, "end"
        label_y += 4
    else:  # It closes the cycle, and leads back up on the left.
        x, outward = _LEFT_PX, -1
        lane = _LANE_PX
        label_x, anchor = 1, "start"

    touched = "".join(
        f'<rect class="touched" x="{_LEFT_PX}" y="{y}" width="{width}" height="{_LINE_PX}"/>'
        for y in rows
    )
    return (
        f'<g class="{source.edge.kind if source.edge.kind in _EDGE_DESCRIPTIONS else "other"}">'
        f"<title>{escape(shorten(source.edge.why, characters_max=1000))}</title>{touched}"
        f'<path class="arrow" d="M{x} {begin}h{outward * lane}V{end}H{x + outward * 8}"/>'
        f'<path class="head" d="M{x} {end}l{outward * 10} -4.5v9z"/>'
        f'<text class="label" x="{label_x}" y="{label_y}" text-anchor="{anchor}">'
        f"{escape(label.name)}<tspan>{escape(label.meaning)}</tspan></text></g>"
    )


def _elide_middle(line: str) -> str:
    """Cut the middle out of a long line; its end says which value a read missed."""
    line = printable(line)
    half = _LINE_CHARS_MAX // 2
    return line if len(line) <= _LINE_CHARS_MAX else f"{line[: half - 1]}…{line[-half:]}"
