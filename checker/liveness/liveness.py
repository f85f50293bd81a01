"""Check that the nodes survived a run, and that they recovered and caught up at its end."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from hearsay.checker.liveness.failed_recovery import failed_recovery_anomaly
from hearsay.checker.liveness.node_failures import dead_for_good, find_node_failures
from hearsay.checker.liveness.replication_lag import has_lagging_member, lag_anomaly
from hearsay.checker.verdicts.blame import Blame, possible_side_effect
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Observations, Verdict, conclude
from hearsay.histories.cluster.event import Event, LagChecked, NotRecovered, without_calls
from hearsay.histories.cluster.trace import NodeEvent


def check_liveness(events: Sequence[Event], traces: Mapping[str, Sequence[NodeEvent]]) -> Verdict:
    """Check whether the nodes survived the run and recovered from its faults.

    The verdict is invalid if any of these happened:

    1. A node died by itself, logged a forbidden line, violated an assertion, or lost its data.
    2. The nodes did not catch up with each other after the faults.
    3. The system did not serve again after the faults.

    It is inconclusive if the run ended too early to tell, or if Hearsay may be the cause.
    """
    cluster_events = without_calls(events)
    # This tells whether Hearsay or its machine may have caused a failure, for example by a pause of
    # the harness. Such an *interference* makes the finding inconclusive.
    blame = Blame(events)
    findings = list(find_node_failures(cluster_events, traces, blame))

    failed_lag_checks = _failed_lag_checks(cluster_events)
    for check in failed_lag_checks:
        anomaly = lag_anomaly(check, cluster_events, traces)
        interference = blame.of_delay(check.time)
        findings.append(possible_side_effect(anomaly, interference) if interference else anomaly)

    # If the whole cluster is in disorder ("no node leads"), failed calls only follow from that.
    # But if n2 is merely behind, n0 and n1 should serve, so failed calls are a second failure.
    if all(has_lagging_member(check) for check in failed_lag_checks):
        findings += _find_failed_recoveries(events, blame)

    lag_checks = [event for event in cluster_events if isinstance(event, LagChecked)]
    if not lag_checks:
        detail = "the run ended before its recovery could be checked"
        findings.append(Inconclusive(Cause.INTERRUPTED, detail))

    return conclude(
        [finding for finding in findings if isinstance(finding, Anomaly)],
        Observations(used=len(lag_checks), what="checks of replication lag", noun="check"),
        note=lag_checks[-1].detail if lag_checks else "",
        undecided=next((found for found in findings if isinstance(found, Inconclusive)), None),
    )


def has_recovered(events: Iterable[Event]) -> bool:
    """Return whether this journal reports neither a failed recovery nor replication lag."""
    for event in without_calls(events):
        if isinstance(event, NotRecovered):
            return False
        if isinstance(event, LagChecked) and not event.caught_up:
            return False
    return True


def _failed_lag_checks(events: Sequence[Event]) -> list[LagChecked]:
    """Return the checks at which the nodes had not caught up, unless a death explains that."""
    failed = [event for event in events if isinstance(event, LagChecked) and not event.caught_up]
    if dead_for_good(events):
        # If n0 has died and stays down, the three nodes cannot agree, and its death is reported
        # already.  But n2 must still catch up with the leader n1.
        return [check for check in failed if has_lagging_member(check)]
    return failed


def _find_failed_recoveries(
    events: Sequence[Event], blame: Blame
) -> Iterator[Anomaly | Inconclusive]:
    failures = [event for event in events if type(event) is NotRecovered]
    for failure in failures:
        anomaly = failed_recovery_anomaly(failure, events)
        if interference := blame.of_failed_recovery(failure):
            yield possible_side_effect(anomaly, interference)
        elif failure.is_violation:
            yield anomaly
        else:
            # Such calls never worked, or Hearsay could not try them until the time was up.
            yield Inconclusive(Cause.NOT_SERVING, anomaly.explanation)
