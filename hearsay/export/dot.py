"""Export the evidence of an invalid verdict as a graph for Graphviz.

Each anomaly whose evidence consists of operations gets a subgraph (a Graphviz "cluster"). Its edges
show the dependency cycle if there is one, and otherwise the real-time order of the operations.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from textwrap import wrap
from typing import Final

from hearsay.checker.verdict import Anomaly
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, describe_call, describe_outcome
from hearsay.histories.op import Op
from hearsay.report.wording import visible

TITLE_WIDTH: Final = 80

_COLOURS: Final = {"ww": "#1e8449", "wr": "#2471a3", "rw": "#c0392b"}


def dot(history: History, anomalies: Sequence[Anomaly]) -> Iterator[str]:
    """Yield the lines of a Graphviz graph that shows each anomaly's operations in a subgraph."""
    yield "digraph evidence {"
    yield '  node [shape=box, fontname="monospace"]; edge [fontname="monospace"];'
    for number, anomaly in enumerate(anomalies):
        if not anomaly.evidence:
            continue
        ops = [history.op(index) for index in anomaly.evidence]
        yield f"  subgraph cluster_{number} {{"
        title = "\n".join(wrap(f"{anomaly.kind}: {anomaly.explanation}", TITLE_WIDTH))
        yield f"    label={_quoted(title)};"
        yield from (f"    {line}" for line in _nodes(number, ops, anomaly.culprit))
        yield from (f"    {line}" for line in _edges(number, ops, anomaly))
        yield "  }"
    yield "}"


def _nodes(number: int, ops: Sequence[Op], culprit: int | None) -> Iterator[str]:
    clock = clock_for(ops)
    for op in ops:
        text = (
            f"op {op.index}, process {op.process}\n{describe_call(op.call)}\n"
            f"{describe_outcome(op.call, op.outcome)}\nfrom {clock(op.invoked)}"
        )
        colour = ", color=red, penwidth=2" if op.index == culprit else ""
        yield f"a{number}_{op.index} [label={_quoted(text)}{colour}];"


def _edges(number: int, ops: Sequence[Op], anomaly: Anomaly) -> Iterator[str]:
    if anomaly.cycle:
        for edge in anomaly.cycle:
            label = f"{edge.kind} {edge.key}".strip()
            style = (
                f"color={_quoted(_COLOURS[edge.kind])}" if edge.kind in _COLOURS else "style=dashed"
            )
            why = _quoted(edge.why)
            yield (
                f"a{number}_{edge.earlier} -> a{number}_{edge.later}"
                f" [label={_quoted(label)}, {style}, tooltip={why}];"
            )
        return
    for earlier, later in _immediately_before(ops):
        yield f"a{number}_{earlier.index} -> a{number}_{later.index} [style=dashed, label=before];"


def _immediately_before(ops: Sequence[Op]) -> Iterator[tuple[Op, Op]]:
    """Yield pairs of operations, the first of which ended before the second began.

    Pairs that follow from other pairs by transitivity are left out.
    """
    for later in ops:
        before = [op for op in ops if op.completed < later.invoked]
        newest = max((op.invoked for op in before), default=0)
        yield from ((op, later) for op in before if op.completed >= newest)


def _quoted(text: str) -> str:
    shown = "\n".join(map(visible, text.split("\n")))
    escaped = shown.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
    return f'"{escaped}"'
