"""Export the evidence of an invalid verdict as a graph for Graphviz.

Each anomaly whose evidence consists of operations gets a subgraph (a Graphviz "cluster"). Its edges
show the dependency cycle if there is one, and otherwise the real-time order of the operations.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import permutations
from textwrap import wrap
from typing import Final

from hearsay.base.printable import printable
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_call, describe_outcome, time_formatter_for
from hearsay.report.html.cycle_boxes import boxes_of
from hearsay.report.html.cycles import names_in_cycle
from hearsay.report.wording import relevant_elements, value_formatter

TITLE_WIDTH: Final = 80

_COLOURS: Final = {"ww": "#1e8449", "wr": "#2471a3", "rw": "#c0392b"}


def dot(history: History, anomalies: Sequence[Anomaly]) -> Iterator[str]:
    """Yield the lines of a Graphviz graph that shows each anomaly's operations in a subgraph."""
    yield "digraph evidence {"
    yield '  node [shape=box, fontname="monospace"]; edge [fontname="monospace"];'
    for number, anomaly in enumerate(anomalies):
        if not anomaly.evidence:
            continue
        yield f"  subgraph cluster_{number} {{"
        title = "\n".join(wrap(f"{anomaly.kind}: {anomaly.explanation}", TITLE_WIDTH))
        yield f"    label={_quoted(title)};"
        draw = _cycle_lines if anomaly.cycle else _realtime_lines
        yield from (f"    {line}" for line in draw(number, anomaly, history))
        yield "  }"
    yield "}"


def _cycle_lines(number: int, anomaly: Anomaly, history: History) -> Iterator[str]:
    """Yield a record with a field for each step of a transaction, and edges between the fields."""
    boxes = boxes_of(anomaly.cycle, history, names_in_cycle(anomaly))
    for box in boxes:
        # In a record, these signs divide the fields and name them.
        texts = (re.sub(r"[{}|<>]", r"\\\g<0>", _quoted(line)[1:-1]) for line in box.lines)
        fields = "|".join(f"<s{index}> {text}" for index, text in enumerate(texts))
        yield f'a{number}_{box.edge.earlier} [shape=record, label="{fields}"];'
    for box, following in zip(boxes, [*boxes[1:], boxes[0]], strict=True):
        edge = box.edge
        label = _quoted(f"{edge.kind} {edge.key}".strip())
        style = f"color={_quoted(_COLOURS[edge.kind])}" if edge.kind in _COLOURS else "style=dashed"
        yield (
            f"a{number}_{edge.earlier}:s{box.out_line} ->"
            f" a{number}_{edge.later}:s{following.in_line}"
            f" [label={label}, {style}, tooltip={_quoted(edge.why)}];"
        )


def _realtime_lines(number: int, anomaly: Anomaly, history: History) -> Iterator[str]:
    """Yield a node for each operation, and edges for their order in real time."""
    ops = [history.op(index) for index in anomaly.evidence]
    clock = time_formatter_for(ops)
    elements = relevant_elements(anomaly, history)
    for op in ops:
        where = f" at {op.node}" if op.node else ""
        answer = describe_outcome(op.call, op.outcome, value_formatter(op, elements))
        text = (
            f"op {op.index}, process {op.process}{where}\n{describe_call(op.call)}\n"
            f"{answer}\nfrom {clock(op.invoked)}"
        )
        colour = ", color=red, penwidth=2" if op.index == anomaly.culprit else ""
        yield f"a{number}_{op.index} [label={_quoted(text)}{colour}];"
    for earlier, later in _realtime_edges(ops):
        yield f"a{number}_{earlier.index} -> a{number}_{later.index} [style=dashed, label=before];"


def _realtime_edges(ops: Sequence[Op]) -> Iterator[tuple[Op, Op]]:
    """Yield pairs of operations, the first of which ended before the second began.

    Pairs that follow from other pairs by transitivity are left out.
    """
    import networkx as nx  # noqa: PLC0415  It takes long to import, and only this export needs it.

    pairs = permutations(range(len(ops)), 2)
    order = nx.DiGraph((a, b) for a, b in pairs if ops[a].completed < ops[b].invoked)
    for later, earlier in sorted((b, a) for a, b in nx.transitive_reduction(order).edges):
        yield ops[earlier], ops[later]


def _quoted(text: str) -> str:
    shown = "\n".join(map(printable, text.split("\n")))
    escaped = shown.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
    return f'"{escaped}"'
