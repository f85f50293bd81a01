"""Say what may have caused each period in which no client got an answer."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hearsay.analysis.diagnosis.messages import Arrow
from hearsay.checker.metrics.stats import UNAVAILABLE_AFTER, TimeSpan
from hearsay.histories.text.formatting import format_count, format_seconds, list_names
from hearsay.report.data import ReportData, number_faults
from hearsay.report.wording import shorten


class Unavailability(NamedTuple):
    """A period without answers; ``circumstances`` names the faults and whatever else went on."""

    window: TimeSpan
    circumstances: str


def outages_of(report: ReportData, windows: Sequence[TimeSpan]) -> list[Unavailability]:
    return [Unavailability(window, "; ".join(_circumstances(report, window))) for window in windows]


def _circumstances(report: ReportData, window: TimeSpan) -> Iterator[str]:
    faults = [
        f"fault {number}, {shorten(fault.kind)} {shorten(list_names(fault.nodes))}".rstrip()
        for number, fault in number_faults(report.history.faults)
        if fault.began <= window.ended and fault.ended >= window.began
    ]
    yield from faults or ["no fault"]

    # The clients of a simulated run begin with the nodes, and so wait for the first election.
    # Only a trace has that for certain; an unknown term means that the leader was merely polled.
    first = min(report.cluster.leaderships, key=lambda led: led.since_ns, default=None)
    if first is not None and first.term >= 0 and first.since_ns > window.began:
        yield f"the first leader was elected only at {format_seconds(first.since_ns)}"

    # A lost pull stops the commits at once, but other calls may still be answered for a while.
    since_ns = window.began - UNAVAILABLE_AFTER
    noise = [arrow for arrow in report.messages.noise if since_ns <= arrow.departed < window.ended]
    if noise:
        yield _describe_noise(noise)


def _describe_noise(noise: Sequence[Arrow]) -> str:
    lost = sum(arrow.arrived is None for arrow in noise)
    counts = {"lost": lost, "held up": len(noise) - lost}
    harm = " and ".join(
        f"{verb} {format_count(count, 'message')}" for verb, count in counts.items() if count
    )
    first = noise[0]
    return (
        f"the simulated network itself {harm} (packet loss), first one from {first.source} to"
        f" {first.target} at {format_seconds(first.departed)}: {shorten(first.text)}"
    )
