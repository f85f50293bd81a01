"""Collect the data that the HTML report's script draws, as one JSON value."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from operator import itemgetter
from typing import Final

from hearsay.analysis.diagnosis.messages import CLIENTS, MESSAGE_KINDS, Messages
from hearsay.analysis.node_logs import Excerpt
from hearsay.base.units import MS
from hearsay.checker.raft.timeline import FOLLOWER, ClusterTimeline, Point
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.columns.columns import Columns
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import FOREVER
from hearsay.histories.text.formatting import natural_key
from hearsay.nemesis.conditions import Link
from hearsay.nemesis.faults.partition_shapes import describe_partition
from hearsay.nemesis.kinds.kinds import FAULT_KINDS
from hearsay.report.data import (
    ReportData,
    number_faults,
)
from hearsay.report.html.anomalies import (
    anomalies_payload,
    cause_position,
    lead_ins_ns,
)
from hearsay.report.html.measurements import Series, series_by_function, series_of
from hearsay.report.html.outages import Unavailability
from hearsay.report.html.script_json import UNKNOWN, Json, StringTable, packed
from hearsay.report.wording import (
    shorten,
)
from hearsay.shrinking.bisection import Bisection

# The limits on what is drawn are guesses.
MESSAGE_KINDS_MAX: Final = 18
"""This many types of messages are shown by name; the rarer ones are shown as "others"."""
MESSAGE_TEXT_MAX: Final = 2_000

LOG_LINE_MAX: Final = 20_000
"""The report holds this many characters of a line of a log; ``hearsay log`` has the rest."""

ROLES: Final = (FOLLOWER, "pre_candidate", "candidate", "leader")


def run_span_ns(data: ReportData) -> tuple[int, int]:
    """Return the start and end of the time span that the report shows, in nanoseconds.

    The span starts with the first call or fault, or shortly before a node broke an invariant if
    that was earlier. It ends with the last operation, fault or journal note. Node traces determine
    the end only if there are none of those, since nodes may outlive the run and their clocks are
    imprecise. If the history has real times, the span is at least 1 ms long, so that it can be
    drawn.
    """
    history = data.history
    starts = [op.invoked for op in history.ops[:1]] + [fault.began for fault in history.faults]
    first = min([min(starts, default=0), *lead_ins_ns(data.verdict)])

    last = _last_journal_time_ns(data) or _last_traced_time_ns(data.cluster)
    return first, max(last, first + (MS if data.is_timed else 1))


def _last_journal_time_ns(data: ReportData) -> int:
    times_ns = chain(
        (op.invoked if op.completed == FOREVER else op.completed for op in data.history.ops),
        (fault.ended for fault in data.history.faults),
        (note.time for note in data.notes),
    )
    return max(times_ns, default=0)


def _last_traced_time_ns(cluster: ClusterTimeline) -> int:
    times_ns = chain(
        (lead.until_ns for lead in cluster.leaderships if lead.until_ns != FOREVER),
        (boot.at for boot in cluster.boots),
    )
    return max(times_ns, default=0)


_COLOURS: Final = {
    "disk": Effect.LOSES_DATA | Effect.DEGRADES_DISK,
    "kill": Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS,
    "pause": Effect.PAUSES_PROCESS | Effect.SHIFTS_CLOCK,
    "cut": Effect.CUTS_LINKS,
}


def _colour_of(kind: str, *, cuts_links: bool) -> str:
    """Return the name of the colour that a kind of fault is drawn in."""
    effects = effects_of(kind)
    otherwise = "cut" if cuts_links else "other"
    return next((name for name, flags in _COLOURS.items() if effects & flags), otherwise)


def _degradation(fault: FaultWindow) -> str:
    """Return what is wrong with a fault's links, if they are not simply cut: "slow"; else ""."""
    if effects_of(fault.kind) & Effect.DEGRADES_LINKS:
        return fault.kind
    return "cut in turn" if fault.kind == "partition:flapping" else ""


def _fault_summary(kind: str) -> str:
    return FAULT_KINDS[kind].summary if kind in FAULT_KINDS else ""


def faults_payload(faults: Sequence[FaultWindow], end_ns: int) -> list[dict[str, Json]]:
    """Return the faults as JSON objects with descriptions; end times are capped at ``end_ns``.

    ``cuts`` are the links that a fault names.  If it ``degrades``, they are degraded instead of
    cut; if it names none, all links of its nodes are.
    """
    return [_fault_payload(number, fault, end_ns) for number, fault in number_faults(faults)]


def _fault_payload(number: int, fault: FaultWindow, end_ns: int) -> dict[str, Json]:
    cuts = [Link(*cut) for cut in fault.cuts]
    degradation = _degradation(fault)
    cuts_links = bool(cuts) and not degradation
    return {
        "number": number,
        "kind": shorten(fault.kind),
        "nodes": [shorten(node) for node in sorted(fault.nodes, key=natural_key)],
        "detail": shorten(fault.detail),
        "meaning": describe_partition(cuts) if cuts_links else _fault_summary(fault.kind),
        "began": int(fault.began),
        "ended": min(int(fault.ended), end_ns),
        "cuts": [[link.source, link.target] for link in cuts],
        "degrades": shorten(degradation),
        "pauses": bool(effects_of(fault.kind) & Effect.PAUSES_PROCESS),
        "colour": _colour_of(fault.kind, cuts_links=cuts_links),
    }


def cluster_payload(
    cluster: ClusterTimeline, faults: Sequence[FaultWindow], names: StringTable, end_ns: int
) -> dict[str, Json]:
    """Return each node's timeline as JSON, with all times clamped to between 0 and ``end_ns``.

    Roles, terms, commit indices, last log positions and sync sources are step functions, each
    stored as two packed columns: the times of the changes (``at``), and the new ``value``. A sync
    source is an index into ``names``, and a role is an index into the result's ``roles``.
    """
    roles = StringTable(ROLES)

    def track[T](points: Sequence[Point[T]], number: Callable[[T], int]) -> dict[str, Json]:
        return {
            "at": packed(min(max(point.at, 0), end_ns) for point in points),
            "value": packed(number(point.value) for point in points),
        }

    log_index, log_term = itemgetter(0), itemgetter(1)  # The parts of a log's last position.

    # A name's index chooses its colour, so all nodes are entered before any sync source.
    node_names = list(cluster.terms)
    for node in node_names:
        names.intern(shorten(node))

    nodes: list[Json] = []
    for node in node_names:
        logs = cluster.logs.get(node, ())
        down = list(_outages(node, cluster, faults, end_ns))
        nodes.append(
            {
                "name": shorten(node),
                "boots": [
                    [min(max(boot.at, 0), end_ns), boot.incarnation, boot.term]
                    for boot in cluster.boots
                    if boot.node == node
                ],
                "down": [[began_ns, until, reason] for began_ns, until, reason in down],
                "roles": track(cluster.roles.get(node, ()), roles.intern),
                "terms": track(cluster.terms[node], int),
                "commits": track(cluster.commit_points.get(node, ()), int),
                "logIndex": track(logs, log_index),
                "logTerm": track(logs, log_term),
                "sources": track(
                    cluster.sources.get(node, ()), lambda source: names.intern(shorten(source))
                ),
            }
        )
    return {"roles": [shorten(role) for role in roles.as_list()], "nodes": nodes}


def _outages(
    node: str, cluster: ClusterTimeline, faults: Sequence[FaultWindow], end_ns: int
) -> Iterator[tuple[int, int, str]]:
    """Yield (start, end, reason) for each outage of a node; the reason may be "".

    A killed node cannot record when it died. So look for faults that hit it between its last event
    and its restart. The outage begins with the last such fault, or else with the last event.
    """
    boots = [boot.at for boot in cluster.boots if boot.node == node]
    exits = [end for end in cluster.ends if end.node == node]
    for ended in exits:
        restart_ns = next((at for at in boots if at > ended.at), end_ns)
        fault_times = (
            fault.confirmed
            for fault in faults
            if node in fault.nodes and ended.at < fault.confirmed <= restart_ns
        )
        is_time_exact = bool(ended.reason)  # Otherwise it is only that of the node's last event.
        began_ns = ended.at if is_time_exact else max(fault_times, default=ended.at)
        if began_ns < end_ns and restart_ns > 0:
            yield max(began_ns, 0), min(restart_ns, end_ns), shorten(ended.reason)

    # A trace reveals a crash only when the node restarts, so look for a final kill in the faults.
    seems_to_run_at_end = boots and all(ended.at < boots[-1] for ended in exits)
    if seems_to_run_at_end:
        last_alive_ns = max([boots[-1], *(point.at for point in cluster.logs.get(node, ()))])
        for fault in faults:
            kills = node in fault.nodes and effects_of(fault.kind) & Effect.ENDS_PROCESS
            if kills and last_alive_ns < fault.confirmed < end_ns:
                yield fault.confirmed, end_ns, ""
                break


def logs_payload(logs: Excerpt, names: StringTable) -> dict[str, Json]:
    """Return the lines of the nodes' logs as columns; ``node`` holds indices into ``names``."""
    return {
        "at": packed(line.at for line in logs.lines),
        "node": packed(names.intern(shorten(line.node)) for line in logs.lines),
        "texts": [shorten(line.text, LOG_LINE_MAX) for line in logs.lines],
    }


def messages_payload(messages: Messages, names: StringTable) -> dict[str, Json]:
    """Return one packed column for each property of the messages.

    The columns ``source`` and ``target`` hold indices into ``names``. The columns ``kind`` and
    ``text`` hold indices into the lists ``kinds`` and ``texts``, which the result also contains.
    ``raft`` is true if all kinds are among those of ``MESSAGE_KINDS``.
    """
    arrows = messages.arrows
    counts = Counter(arrow.kind for arrow in arrows)
    is_raft = counts.keys() <= set(MESSAGE_KINDS)
    # The most frequent types come first, and get the most distinct colours.
    named = (
        MESSAGE_KINDS if is_raft else [kind for kind, _ in counts.most_common(MESSAGE_KINDS_MAX)]
    )
    labels = {kind: shorten(kind, 40) for kind in named}
    texts, kinds = StringTable(), StringTable(list(dict.fromkeys(labels.values())))
    columns: dict[str, Iterable[int]] = {
        "departed": (arrow.departed for arrow in arrows),
        "took": (
            UNKNOWN if arrow.arrived is None else arrow.arrived - arrow.departed for arrow in arrows
        ),
        "source": (names.intern(shorten(arrow.source)) for arrow in arrows),
        "target": (names.intern(shorten(arrow.target)) for arrow in arrows),
        "op": (UNKNOWN if arrow.op is None else arrow.op for arrow in arrows),
        "kind": (kinds.intern(labels.get(arrow.kind, "others")) for arrow in arrows),
        "text": (texts.intern(shorten(arrow.text, MESSAGE_TEXT_MAX)) for arrow in arrows),
    }
    return {
        **{name: packed(values) for name, values in columns.items()},
        "kinds": kinds.as_list(),
        "raft": is_raft,
        "texts": texts.as_list(),
    }


def series_payload(columns: Columns, began_ns: int, ended_ns: int) -> dict[str, Json]:
    def to_json(name: str, series: Series) -> Json:
        return {"name": name, "rates": series.rates, "quantiles": series.quantiles_ns}

    overall = series_of(columns, began_ns, ended_ns)
    return {
        "width": overall.width_ns,
        "all": to_json("all", overall),
        "functions": [
            to_json(f, series)
            for f, series in series_by_function(columns, began_ns, ended_ns).items()
        ],
    }


def payload_of(
    data: ReportData,
    anomalies: Sequence[Anomaly],
    columns: Columns,
    ops: Json,
    outages: Sequence[Unavailability],
) -> dict[str, Json]:
    """Return all data for the report's JavaScript; times are nanoseconds since the run's start.

    ``anomalies`` are those that the page shows, in the page's order; ``ops`` has the columns
    of the operations.
    """
    began_ns, end_ns = run_span_ns(data)

    names = StringTable()  # The next four statements fill it.
    cluster = cluster_payload(data.cluster, data.history.faults, names, end_ns)
    names.intern(CLIENTS)
    messages = messages_payload(data.messages, names)
    logs = logs_payload(data.logs, names)
    return {
        "timed": data.is_timed,
        "begin": began_ns,
        "end": end_ns,
        "ops": ops,
        "faults": faults_payload(data.history.faults, end_ns),
        "series": series_payload(columns, began_ns, end_ns),
        "continuations": _continuations(data.bisection) if data.bisection else None,
        "unavailable": [[window.began, window.ended, text] for window, text in outages],
        "anomalies": anomalies_payload(anomalies, data, end_ns),
        "cause": cause_position(data.verdict),
        "logs": logs,
        "cluster": {**cluster, "names": names.as_list()},
        "messages": messages,
    }


def _continuations(bisection: Bisection) -> Json:
    """Return the result of ``hearsay bisect``, which reruns a failed run with new seeds.

    Each point is a time from which the reruns differ, with how many of them failed.
    """
    return {
        "points": [
            {"at": point.at_ns, "failed": point.failed, "decided": point.decided}
            for point in bisection.points
            if point.decided
        ],
        "interval": bisection.interval_ns(),
    }
