"""Draw a dependency cycle of transactions as SVG for the report."""

from __future__ import annotations

from typing import Final

from hearsay.checker.transactions.drawing import Edge, picture
from hearsay.checker.verdict import Anomaly
from hearsay.histories.history import History
from hearsay.report.wording import shorten

STEPS_MAX: Final = 12
"""The most edges that a drawn cycle may have; larger cycles are only described in words."""


def draw_cycle(anomaly: Anomaly, history: History) -> str | None:
    """Return the anomaly's cycle as an ``<svg>`` element, with all text escaped.

    Return ``None`` if the anomaly is not a cycle in this history, or if the cycle is too large.
    """
    if not 0 < len(anomaly.cycle) <= STEPS_MAX:
        return None
    try:
        ops = [history.op(edge.earlier) for edge in anomaly.cycle]
    except KeyError:
        return None
    edges = [
        Edge(edge.earlier, edge.later, shorten(edge.kind), shorten(edge.key))
        for edge in anomaly.cycle
    ]
    # The explanation lists the transactions' steps; here they would make the drawing too wide.
    texts = {op.index: f"op {op.index}, process {op.process}" for op in ops}
    return picture(edges, texts, names_in_cycle(anomaly), title=shorten(anomaly.explanation))


def names_in_cycle(anomaly: Anomaly) -> dict[int, str]:
    """Map the op index of each transaction in the cycle to its name in explanations: "T1", "T2"."""
    return {edge.earlier: f"T{number}" for number, edge in enumerate(anomaly.cycle, start=1)}
