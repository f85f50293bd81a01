"""Diagnose anomalies of nodes by their roles, logs, sync sources and faults at the time."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.analysis.diagnosis.candidates import active_between, moments_of
from hearsay.analysis.diagnosis.fault_context import (
    clock_shifted_nodes,
    describe_active_faults,
    describe_damage,
    describe_latest_fault,
    describe_restart_crash,
    faults_on_node,
)
from hearsay.built_in_cluster.diagnosis import stalls
from hearsay.built_in_cluster.diagnosis.blame import (
    diagnose_commit,
    diagnose_entry,
    diagnose_snapshot,
    diagnose_voters,
)
from hearsay.built_in_cluster.diagnosis.traces import ClusterTraces
from hearsay.checker.raft.timeline import Leadership, value_at
from hearsay.checker.verdicts.diagnosis import (
    NO_DIAGNOSIS,
    Diagnosis,
    followed_by,
    preceded_by,
    told_as,
)
from hearsay.checker.verdicts.kinds import KINDS
from hearsay.checker.verdicts.proofs import Outage
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.trace import (
    Booted,
    NodeEvent,
    Persisted,
    SnapshotInstalled,
    Stopped,
    Voted,
)
from hearsay.histories.history import FaultWindow
from hearsay.histories.text.formatting import format_seconds

# Rules of the protocol.  A diagnosis quotes the one that was broken (``Diagnosis.rule``).
RULE_STEP_DOWN: Final = "a leader must step down as soon as it sees a later term"
RULE_UP_TO_DATE: Final = (
    "a node may vote only for a candidate whose log is at least as new as its own"
)
RULE_TRUNCATE_FOR_NEWER: Final = (
    "only a follower may drop entries, and only if its source's last term is later"
)
RULE_SNAPSHOT_REPLACES_LOG: Final = (
    "a node that installs a snapshot must drop its log if the log lacks the snapshot's last entry"
)


class NodeDiagnoser:
    """The faults and the nodes' traces of a run, which can be queried for any moment.

    Args:
        faults: The faults of the run that took effect.
        traces: The events of every node; their times are on the clock of the faults.

    Attributes:
        skewed_nodes: The nodes whose clocks a fault has shifted.  The times in their traces cannot
            be compared with those of other nodes or of faults.
    """

    def __init__(
        self, faults: Sequence[FaultWindow], traces: Mapping[str, Sequence[NodeEvent]]
    ) -> None:
        self._faults = faults
        self._traces = traces
        self._run = ClusterTraces(traces)
        self._timeline = self._run.timeline
        self.skewed_nodes = clock_shifted_nodes(faults)

    def leader(self, at_ns: int) -> Leadership | None:
        """Return the leadership with the highest term that had certainly begun by ``at_ns``."""
        with_true_clock = [
            led for led in self._leaderships_begun_by(at_ns) if led.node not in self.skewed_nodes
        ]
        return max(with_true_clock, key=lambda led: led.term, default=None)

    def _leaderships_begun_by(self, at_ns: int) -> list[Leadership]:
        return [led for led in self._timeline.leaderships if led.since_ns <= at_ns]

    def explain(self, anomaly: Anomaly) -> Diagnosis:
        """Explain an anomaly by the situation of its nodes at the time, as far as it is known."""
        if anomaly.at is None or not anomaly.nodes:
            return NO_DIAGNOSIS
        at_ns = anomaly.at
        if anomaly.kind == "never settles":
            found = self._diagnose_unsettled(anomaly, at_ns)
        elif self.skewed_nodes:  # The times in the traces cannot be compared.
            found = NO_DIAGNOSIS
        else:
            found = self._diagnose_by_kind(anomaly, anomaly.nodes[-1], at_ns)
        if isinstance(anomaly.proof, Outage):
            return found  # The faults at the end of an outage say nothing about its beginning.

        timed = [node for node in anomaly.nodes if node not in self.skewed_nodes]
        circumstances = self.describe_circumstances(timed, at_ns)
        return followed_by(found, circumstances)

    def describe_circumstances(self, nodes: Sequence[str], at_ns: int) -> str:
        """Return a sentence on the faults that held ``nodes``, without blaming them; "" if none."""
        active = describe_active_faults(self._faults, nodes, at_ns)
        return f"at that time, {active}" if active else ""

    def _diagnose_unsettled(self, anomaly: Anomaly, at_ns: int) -> Diagnosis:
        """Explain why a cluster had not settled by time ``at_ns``: nobody leads, or nodes lag."""
        # Ignore later leaders: live nodes still hand over their leadership when they shut down.
        last = max(self._leaderships_begun_by(at_ns), key=lambda led: led.term, default=None)
        if not any(self._traces.values()):
            return NO_DIAGNOSIS
        if last is not None and last.node in self.skewed_nodes:
            return NO_DIAGNOSIS  # We cannot tell when it led.

        healed_ns = anomaly.since or 0
        # Check the role: ``last.until_ns`` may only be the time of the trace's last event.
        if last is not None and self._run.role(last.node, at_ns) == "leader":
            if self.skewed_nodes:
                return NO_DIAGNOSIS  # The times in the traces cannot be compared.
            if any(self._has_stopped(node, at_ns) for node in anomaly.nodes):
                return NO_DIAGNOSIS  # That is reason enough to lag.
            return stalls.diagnose_lag(self._run, anomaly.nodes, last.node, healed_ns, at_ns)

        message, lost_ns = self._describe_loss_of_leader(last, at_ns)
        if stalls.is_recent(lost_ns, healed_ns, at_ns):
            return Diagnosis(message, moments=(lost_ns,))
        found = stalls.diagnose_no_leader(
            self._run, anomaly.nodes, max(lost_ns, healed_ns), at_ns, self.skewed_nodes
        )
        return preceded_by(message, found)._replace(moments=(lost_ns, *found.moments))

    def _describe_loss_of_leader(self, last: Leadership | None, at_ns: int) -> tuple[str, int]:
        """Return a sentence on how the ``last`` leadership ended, and the time at which it did."""
        if last is None:
            return "no node ever became leader", 0

        crashes = faults_on_node(self._faults, Effect.ENDS_PROCESS, last.node, last.until_ns, at_ns)
        if crashes and self._run.role(last.node, crashes[0].began - 1) == "leader":
            killed_ns = crashes[0].began
            message = (
                f"a fault stopped {last.node}, the last leader, at {format_seconds(killed_ns)}"
            )
            return message, killed_ns
        message = (
            f"no node became leader after {last.node},"
            f" which last acted as leader at {format_seconds(last.until_ns)}"
        )
        return message, last.until_ns

    def _has_stopped(self, node: str, at_ns: int) -> bool:
        """Return whether ``node`` had stopped by ``at_ns``, and not started again."""
        return bool(self._run.events(node, Stopped, self._last_boot_ns(node, at_ns), at_ns))

    def _last_boot_ns(self, node: str, until_ns: int) -> int:
        return max((boot.at for boot in self._run.events(node, Booted, 0, until_ns)), default=0)

    def _diagnose_by_kind(self, anomaly: Anomaly, node: str, at_ns: int) -> Diagnosis:
        run, found = self._run, NO_DIAGNOSIS
        match anomaly.kind:
            case "terms never go back" | "recovery":
                found = self._diagnose_restart(node, at_ns)
            case "no leader":
                found = stalls.diagnose_no_leader(
                    run, anomaly.nodes, anomaly.since or 0, at_ns, skewed=()
                )
            case "commit rule":
                found = diagnose_commit(run, node, at_ns)
            case "entries come from leaders" | "log matching":
                found = self._diagnose_wrong_entry(anomaly.nodes, at_ns)
            case "one membership change at a time":
                found = diagnose_voters(run, anomaly.nodes, at_ns)
            case "a snapshot equals the replayed log" if len(anomaly.nodes) > 1:
                found = diagnose_snapshot(run, node, at_ns)
            case "leader completeness" | "acknowledged entries are kept":
                found = self._diagnose_wrong_votes(node, at_ns)
            case "unexpected death":
                found = self._diagnose_death(node, at_ns)
            case "a node falls behind" | "nothing is committed":
                found = self._diagnose_stall(anomaly, at_ns)
            case _:
                pass
        return found

    def _diagnose_wrong_entry(self, nodes: Sequence[str], at_ns: int) -> Diagnosis:
        """Blame a leader that did not step down, or else the sync source of the last node."""
        for node in nodes:
            if (found := self._diagnose_missed_step_down(node, at_ns)).description:
                return found
        return diagnose_entry(self._run, nodes[-1], at_ns)

    def _diagnose_stall(self, anomaly: Anomaly, at_ns: int) -> Diagnosis:
        """Find the cause of an anomaly of kind "a node falls behind" or "nothing is committed"."""
        since = anomaly.since or 0
        leader = self.leader(at_ns)
        # A node may rightly lag under a fault, so it can break a rule only while there is none.
        had_fault = any(fault.began <= at_ns and since < fault.ended for fault in self._faults)
        if leader and not had_fault:
            found = stalls.diagnose_lag(self._run, tuple(self._traces), leader.node, since, at_ns)
            if found.rule:
                return found
        if anomaly.kind == "nothing is committed":
            return NO_DIAGNOSIS

        cycle = stalls.diagnose_source_cycle(self._run, anomaly.nodes[-1], since, at_ns)
        if cycle.description:
            return cycle
        sources = ((node, self._run.source(node, at_ns)) for node in anomaly.nodes)
        pulls = (f"{node} pulled entries from {source}" for node, source in sources if source)
        return Diagnosis("; ".join(pulls))

    def _diagnose_restart(self, node: str, at_ns: int) -> Diagnosis:
        """Describe the faults that led up to a restart of ``node`` at ``at_ns``."""
        if not self._run.events(node, Booted, at_ns, at_ns):
            return NO_DIAGNOSIS

        # Only the faults of the incarnation before this restart matter.
        since_ns = self._last_boot_ns(node, until_ns=at_ns - 1)
        recent = active_between(self._faults, since_ns, at_ns)
        cited = Diagnosis(moments=moments_of(fault for fault in recent if node in fault.nodes))

        lost = describe_latest_fault(self._faults, Effect.LOSES_DATA, node, at_ns)
        has_empty_log = self._run.last_entry(node, at_ns).index == 0
        if lost and has_empty_log:
            return told_as(
                f"a fault destroyed data of {node} ({lost})",
                "a correct node notices that, and neither votes nor counts toward a majority until"
                " it has caught up",
                of=cited,
            )
        return told_as(
            self._describe_false_durability(node, since_ns, at_ns),
            *self._describe_last_stop(node, since_ns, at_ns),
            of=cited,
        )

    def _describe_false_durability(self, node: str, since_ns: int, at_ns: int) -> str:
        """Say so if ``node`` reported writes as durable while its disk could not store them."""
        for fault in faults_on_node(self._faults, Effect.DEGRADES_DISK, node, since_ns, at_ns):
            if fault.kind not in {"disk:read-only", "disk:fail-sync"}:
                continue
            if self._run.events(node, Persisted, fault.began, min(fault.ended, at_ns) - 1):
                return (
                    f"{node} kept reporting its writes as durable during {fault.kind}"
                    f" ({format_seconds(fault.began)} to {format_seconds(fault.ended)})"
                )
        return ""

    def _describe_last_stop(self, node: str, since_ns: int, at_ns: int) -> Sequence[str]:
        """Return sentences on the last fault in this interval that stopped ``node``, if any."""
        effects = Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS
        stops = faults_on_node(self._faults, effects, node, since_ns, at_ns)
        if not stops:
            return ()

        fault = stops[-1]
        if effects_of(fault.kind) & Effect.MAY_END_PROCESS:
            # The exact time of such a crash is unknown, but it came after the node's last event.
            ends_ns = (end.at for end in self._timeline.ends if end.node == node)
            alive_ns = max((end_ns for end_ns in ends_ns if end_ns <= at_ns), default=0)
            when = f"{fault.kind}, after {format_seconds(max(alive_ns, fault.began))}"
            return (f"a fault had crashed {node} in the middle of its work ({when})",)
        stop = describe_latest_fault(self._faults, Effect.ENDS_PROCESS, node, at_ns)
        return f"a fault had stopped {node} ({stop})", describe_damage(fault, [node])

    def _diagnose_missed_step_down(self, node: str, at_ns: int) -> Diagnosis:
        """Return a diagnosis if ``node`` stayed leader into a later term, without being elected."""
        won = [led for led in self._leaderships_begun_by(at_ns) if led.node == node]
        term = value_at(self._timeline.terms.get(node, ()), at_ns, 0)
        if not won or won[-1].term >= term or self._run.role(node, at_ns) != "leader":
            return NO_DIAGNOSIS
        return Diagnosis(
            f"{node} kept leading in term {term}, although it was elected for term {won[-1].term}:"
            f" it did not step down when it saw a later term at {format_seconds(won[-1].until_ns)}",
            (node,),
            won[-1].until_ns,
            RULE_STEP_DOWN,
        )

    def _diagnose_wrong_votes(self, leader: str, at_ns: int) -> Diagnosis:
        """Say which nodes voted for ``leader`` although their own logs were newer."""
        term = value_at(self._timeline.terms.get(leader, ()), at_ns, 0)
        leader_end = self._run.last_entry(leader, at_ns - 1)
        wrong_votes = {}
        times = []
        for node in sorted(self._traces):
            for event in self._run.events(node, Voted, 0, at_ns):
                voter_end = self._run.last_entry(node, event.at)
                is_for_leader = (event.term, event.candidate) == (term, leader)
                if is_for_leader and voter_end.is_newer_than(leader_end):
                    wrong_votes[node] = (
                        f"{node} (last entry {voter_end.index} of term {voter_end.term})"
                    )
                    times.append(event.at)
        if not wrong_votes:
            return NO_DIAGNOSIS
        return Diagnosis(
            f"the log of {leader} ended at entry {leader_end.index} of term {leader_end.term},"
            f" but nodes with newer logs voted for it: {', '.join(wrong_votes.values())}",
            tuple(wrong_votes),
            min(times),
            RULE_UP_TO_DATE,
        )

    def _diagnose_death(self, node: str, at_ns: int) -> Diagnosis:
        """Explain a death by a fault at the node's start, or by the assertion that it failed."""
        run = self._run
        booted_ns = self._last_boot_ns(node, at_ns)
        crash = describe_restart_crash(self._faults, node, booted_ns, at_ns)
        if crash.description:
            return crash

        source = run.source(node, at_ns)
        failed_assertion = next(
            (stop.violation for stop in run.events(node, Stopped, booted_ns, at_ns)), None
        )
        # The explanations below apply only if an assertion about the log stopped the node.
        if not source or failed_assertion is None:
            return NO_DIAGNOSIS

        own_end = run.last_entry(node, at_ns)
        for snapshot in run.events(node, SnapshotInstalled, booted_ns, at_ns):
            if run.events(node, Persisted, snapshot.at + 1, at_ns) and own_end.term < snapshot.term:
                message = (
                    f"{node} installed a snapshot up to entry {snapshot.index} of term"
                    f" {snapshot.term} at {format_seconds(snapshot.at)},"
                    " but kept its own log, which ends"
                    f" with entry {own_end.index} of term {own_end.term}"
                )
                return Diagnosis(message, (node,), snapshot.at, RULE_SNAPSHOT_REPLACES_LOG)

        return self._diagnose_failed_assertion(node, failed_assertion, at_ns)

    def _diagnose_failed_assertion(self, node: str, failed_assertion: str, at_ns: int) -> Diagnosis:
        """Describe the sync source of ``node``, and name the rule behind the assertion."""
        run = self._run
        source = run.source(node, at_ns)
        source_end = run.last_entry(source, at_ns)
        role = run.role(node, at_ns).replace("_", "-")
        who = node if role in {"follower", ""} else f"{node}, a {role},"
        message = f"{who} pulled entries from {source}, whose log ended at entry {source_end.index}"
        if lost := describe_latest_fault(self._faults, Effect.LOSES_DATA, source, at_ns):
            message += f", and {source} had lost its disk ({lost})"
        if failed_assertion == "commit-beyond-log":
            return Diagnosis(message, rule=KINDS["commit point within the log"].rule)
        truncated_for_older_log = (
            failed_assertion == "truncate-committed"
            and source_end.term <= run.last_entry(node, at_ns).term
        )
        return Diagnosis(message, rule=RULE_TRUNCATE_FOR_NEWER if truncated_for_older_log else "")
