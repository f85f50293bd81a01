"""Make the report of a history that belongs to no stored run; any tool may have recorded it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hearsay.checker.metrics.metrics import NO_METRICS, Metric
from hearsay.checker.raft.timeline import (
    cluster_timeline,
)
from hearsay.checker.verdicts.verdict import Verdict, combine
from hearsay.histories.cluster.event import Event, Note
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.history import History
from hearsay.histories.text.notation import event_number, time_formatter_for
from hearsay.report.data import ReportData
from hearsay.report.html.page import render


def render_history(
    history: History,
    verdicts: Mapping[str, Verdict],
    events: Sequence[Event],
    traces: Mapping[str, Sequence[NodeEvent]],
    *,
    title: str,
    configuration: Mapping[str, object],
    command: str,
    is_timed: bool,
    metrics: Mapping[str, Metric] = NO_METRICS,
) -> str:
    """Return the report as HTML.

    Args:
        history: The history as it was checked.
        verdicts: The verdict of each checker, by its name.
        events: The journal, if the history has one.
        traces: The events of each node, if they were checked.
        configuration: The rows of the table that says how the history was read and checked.
        command: The command line that checks it again.
        is_timed: False if the times of the history only give an order.

    Raises:
        ReportError: The report could not be made.  The verdict stands nevertheless.
    """
    return render(
        ReportData(
            run_name=title,
            configuration=configuration,
            replay_command=command,
            verdict=combine(verdicts.values()),
            checks=verdicts,
            history=history,
            cluster=cluster_timeline(traces),
            notes=tuple(event for event in events if isinstance(event, Note)),
            metrics=metrics,
            # ``event_number`` is chosen for times so small that they only count events.
            is_timed=is_timed and time_formatter_for(history.ops[-1:]) is not event_number,
        )
    )
