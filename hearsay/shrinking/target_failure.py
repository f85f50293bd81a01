"""Choose the failure that a shrunk run must still show, and find it in a checked run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.spelling import not_one_of
from hearsay.base.units import MS, Nanos
from hearsay.checker.verdicts.signature import by_signature, signatures
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, combine
from hearsay.histories.cluster.event import Event, FaultBegan, Invoked, main_phase_start_ns
from hearsay.histories.op import FOREVER
from hearsay.shrinking.candidate import ViolationTiming
from hearsay.store.store import RunDirectory
from hearsay.store.verdict_file import read_verdicts


def stored_verdicts(run: RunDirectory) -> dict[str, Verdict]:
    """Return the verdicts of a run; raise ``BadInput`` if it has none yet."""
    if not run.verdict.exists():
        raise BadInput(f"{run.path} was not checked yet; to check it: {run.command('check')}")
    return read_verdicts(run.verdict)


def target_signature(
    run: RunDirectory, verdicts: Mapping[str, Verdict], anomaly: str | None
) -> str:
    """Return the signature to keep: the one asked for, or else that of the headline.

    Raises:
        BadInput: The run shows no anomaly, or not that one.
    """
    found = signatures(verdicts)
    if not found:
        raise BadInput(
            f"{run.path}: the run shows no anomaly, so there is nothing to shrink or bisect"
        )
    if anomaly is not None and anomaly not in found:
        raise BadOption("--anomaly", not_one_of(anomaly, found))
    return anomaly or found[0]


def violation_timing(
    signature: str, verdicts: Mapping[str, Verdict], events: Sequence[Event]
) -> ViolationTiming | None:
    """Return when a run first showed ``signature``; ``None`` if it did not."""
    by_name = {str(name): anomalies for name, anomalies in by_signature(verdicts).items()}
    anomalies = by_name.get(signature)
    if not anomalies:
        return None

    first = min(anomalies, key=_seen_ns)
    seen_ns = _seen_ns(first)
    invoked_ns_by_op = [event.time for event in events if isinstance(event, Invoked)]
    cited_ns = (invoked_ns_by_op[op] for op in first.evidence if op < len(invoked_ns_by_op))
    overall = combine(verdicts.values())
    assert isinstance(overall, Invalid), "the run has anomalies"
    cause_ns = overall.diagnosis_of(first).at
    since_ns = min([first.since or seen_ns, cause_ns or seen_ns, *cited_ns])

    # The times of a schedule count from the start of the main phase.
    start_ns = main_phase_start_ns(events)
    began = {
        event.fault: replace(event, time=Nanos((event.time - start_ns) // MS * MS))
        for event in events
        if isinstance(event, FaultBegan)
    }
    return ViolationTiming(
        since_ns=since_ns - start_ns, seen_ns=max(0, seen_ns - start_ns), began=began
    )


def _seen_ns(anomaly: Anomaly) -> int:
    return anomaly.at or FOREVER
