"""Describe a node's situation at a given moment: its role, log, sync source and faults."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from hearsay.checker.anomalies import rule_broken_by
from hearsay.checker.raft.life import Leadership, value_at
from hearsay.checker.verdict import Anomaly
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
from hearsay.histories.quantities import seconds
from hearsay.judging.diagnosis import NOTHING, Diagnosis, with_faults
from hearsay.judging.fault_context import died_restarting, hits, latest_hit, shifted_by
from hearsay.lab.diagnosis import stalls
from hearsay.lab.diagnosis.blame import odd_snapshot, wrong_commit, wrong_entry, wrong_voters
from hearsay.lab.diagnosis.traced import Traced

# Rules of the protocol.  A diagnosis quotes the one that was broken (``Diagnosis.rule``).
STEP_DOWN: Final = "a leader must step down as soon as it sees a later term"
UP_TO_DATE: Final = "a node may vote only for a candidate whose log is at least as new as its own"
NEWER_ONLY: Final = "only a follower may drop entries, and only if its source's last term is later"
REPLACE: Final = (
    "a node that installs a snapshot must drop its log if the log lacks the snapshot's last entry"
)


class Surroundings:
    """The faults and the nodes' traces of a run, which can be queried for any moment.

    Args:
        faults: The faults of the run that took effect.
        traces: The events of every node; their times are on the clock of the faults.
    """

    def __init__(
        self, faults: Sequence[FaultWindow], traces: Mapping[str, Sequence[NodeEvent]]
    ) -> None:
        self._faults = faults
        self._traces = traces
        self._run = Traced(traces)
        self._life = self._run.life
        self.shifted = shifted_by(faults)

    def leader(self, at: int) -> Leadership | None:
        """Return the leadership with the highest term that had certainly begun by time ``at``."""
        led_by_then = (led for led in self._life.leaderships if led.from_at <= at)
        begun = [led for led in led_by_then if led.node not in self.shifted]
        return max(begun, key=lambda led: led.term, default=None)

    def explain(self, anomaly: Anomaly) -> Diagnosis:
        """Explain an anomaly by the situation of its nodes at the time, as far as it is known."""
        if anomaly.at is None or not anomaly.nodes:
            return NOTHING
        at = anomaly.at
        if anomaly.kind == "never settles":
            found = self._unsettled(anomaly, at)
        else:
            found = NOTHING if self.shifted else self._cause(anomaly, anomaly.nodes[-1], at)
        return with_faults(found, self._faults, anomaly.nodes, at)

    def _unsettled(self, anomaly: Anomaly, at: int) -> Diagnosis:
        """Explain why a cluster had not settled by time ``at``: nobody leads, or nodes lag."""
        # Ignore later leaders: live nodes still hand over their leadership when they shut down.
        led_by_then = (led for led in self._life.leaderships if led.from_at <= at)
        last = max(led_by_then, key=lambda led: led.term, default=None)
        if not any(self._traces.values()) or (last is not None and last.node in self.shifted):
            return NOTHING
        healed = anomaly.since or 0
        # Check the role: ``last.until_at`` may only be the time of the trace's last event.
        if last is not None and self._run.role(last.node, at) == "leader":
            if self.shifted or any(self._has_stopped(node, at) for node in anomaly.nodes):
                return NOTHING
            return stalls.left_behind(self._run, anomaly.nodes, last.node, healed, at)
        said, gone = "no node has ever led", 0
        if last is not None:
            crashes = hits(self._faults, Effect.ENDS_PROCESS, last.node, last.until_at, at)
            was_killed = crashes and self._run.role(last.node, crashes[0].began - 1) == "leader"
            gone = crashes[0].began if was_killed else last.until_at
            said = (
                f"nobody has led after {last.node}, which last acted as leader at {seconds(gone)}"
            )
            if was_killed:
                said = f"a fault stopped {last.node}, the last leader, at {seconds(gone)}"
        if stalls.is_recent(gone, healed, at):
            return Diagnosis(said)
        found = stalls.leaderless(self._run, anomaly.nodes, max(gone, healed), at, self.shifted)
        return found._replace(said="; ".join(filter(None, (said, found.said))))

    def _has_stopped(self, node: str, at: int) -> bool:
        """Return whether ``node`` had stopped by ``at``, and not started again."""
        booted = max((boot.at for boot in self._run.events(node, Booted, 0, at)), default=0)
        return bool(self._run.events(node, Stopped, booted, at))

    def _cause(self, anomaly: Anomaly, node: str, at: int) -> Diagnosis:
        run, found = self._run, NOTHING
        match anomaly.kind:
            case "terms never go back" | "recovery":
                found = Diagnosis(self._restart(node, at))
            case "no leader":
                found = stalls.leaderless(run, anomaly.nodes, anomaly.since or 0, at, ())
            case "one vote a term":
                term = value_at(self._life.terms.get(node, ()), at, 0)
                leaders = sorted({led.node for led in self._life.leaderships if led.term == term})
                if len(leaders) > 1:
                    both = " and ".join(leaders)
                    found = Diagnosis(f"as a result, {both} both became leader of that term")
            case "commit rule":
                found = wrong_commit(run, node, at)
            case "entries come from leaders" | "log matching":
                unelected = (self._unelected(each, at) for each in anomaly.nodes)
                found = next((each for each in unelected if each.said), NOTHING)
                found = found if found.said else wrong_entry(run, node, at)
            case "one membership change at a time":
                found = wrong_voters(run, anomaly.nodes, at)
            case "a snapshot equals the replayed log" if len(anomaly.nodes) > 1:
                found = odd_snapshot(run, node, at)
            case "leader completeness" | "acknowledged entries are kept":
                found = self._careless_votes(node, at)
            case "unexpected death":
                found = self._cause_of_death(node, at)
            case "a node falls behind" | "nothing is committed":
                found = self._held_up(anomaly, at)
            case _:
                pass
        return found

    def _held_up(self, anomaly: Anomaly, at: int) -> Diagnosis:
        """Find the cause of an anomaly of kind "a node falls behind" or "nothing is committed"."""
        since = anomaly.since or 0
        leader = self.leader(at)
        if leader and not any(f.began <= at and since < f.ended for f in self._faults):
            found = stalls.left_behind(self._run, tuple(self._traces), leader.node, since, at)
            if found.rule:
                return found
        if anomaly.kind == "nothing is committed":
            return NOTHING
        sources = ((each, self._run.source(each, at)) for each in anomaly.nodes)
        pulled = "; ".join(f"{n} pulled entries from {s}" for n, s in sources if s)
        found = stalls.circle(self._run, anomaly.nodes[-1], since, at)
        return found if found.said else Diagnosis(pulled)

    def _restart(self, node: str, at: int) -> str:
        """Describe the faults that led up to a restart of ``node`` at time ``at``; "" if none."""
        if not self._run.events(node, Booted, at, at):
            return ""
        lost = latest_hit(self._faults, Effect.FORGETS, node, at)
        if lost and not self._run.last_entry(node, at)[0]:
            return (
                f"a fault destroyed data of {node} ({lost}); a correct node notices that,"
                " and neither votes nor counts toward a majority until it has caught up"
            )
        since = max((b.at for b in self._life.boots if b.node == node and b.at < at), default=0)
        descriptions = [
            f"{node} kept reporting its writes as durable during {fault.kind}"
            f" ({seconds(fault.began)} to {seconds(fault.ended)})"
            for fault in hits(self._faults, Effect.HINDERS_DISK, node, since, at)
            if fault.kind in {"disk:read-only", "disk:fail-sync"}
            and self._run.events(node, Persisted, fault.began, min(fault.ended, at) - 1)
        ][:1]
        ends = hits(self._faults, Effect.ENDS_PROCESS | Effect.MAY_END_PROCESS, node, since, at)
        if ends and effects_of(ends[-1].kind) & Effect.MAY_END_PROCESS:
            last = max((e.at for e in self._life.ends if e.node == node and e.at <= at), default=0)
            when = f"{ends[-1].kind}, after {seconds(max(last, ends[-1].began))}"
            descriptions.append(f"a fault had crashed {node} in the middle of its work ({when})")
        elif ends:
            stop = latest_hit(self._faults, Effect.ENDS_PROCESS, node, at)
            descriptions.append(f"a fault had stopped {node} ({stop})")
        return "; ".join(descriptions)

    def _unelected(self, node: str, at: int) -> Diagnosis:
        """Return a diagnosis if ``node`` stayed leader into a later term, without being elected."""
        won = [led for led in self._life.leaderships if led.node == node and led.from_at <= at]
        term = value_at(self._life.terms.get(node, ()), at, 0)
        if not won or won[-1].term >= term or self._run.role(node, at) != "leader":
            return NOTHING
        return Diagnosis(
            f"{node} kept leading in term {term}, although it was elected for term {won[-1].term}:"
            f" it did not step down when it saw a later term at {seconds(won[-1].until_at)}",
            (node,),
            won[-1].until_at,
            STEP_DOWN,
        )

    def _careless_votes(self, leader: str, at: int) -> Diagnosis:
        """Say which nodes voted for ``leader`` although their own logs were newer."""
        term = value_at(self._life.terms.get(leader, ()), at, 0)
        end, last_term = self._run.last_entry(leader, at - 1)
        careless = {}
        times = []
        for node in sorted(self._traces):
            for event in self._run.events(node, Voted, 0, at):
                own_end, own_last = self._run.last_entry(node, event.at)
                is_for_leader = (event.term, event.candidate) == (term, leader)
                if is_for_leader and (own_last, own_end) > (last_term, end):
                    careless[node] = f"{node} (last entry {own_end} of term {own_last})"
                    times.append(event.at)
        if not careless:
            return NOTHING
        return Diagnosis(
            f"the log of {leader} ended at entry {end} of term {last_term}, but nodes with"
            f" newer logs voted for it: {', '.join(careless.values())}",
            tuple(careless),
            min(times),
            UP_TO_DATE,
        )

    def _cause_of_death(self, node: str, at: int) -> Diagnosis:
        run = self._run
        booted = max((b.at for b in self._life.boots if b.node == node and b.at <= at), default=0)
        if said := died_restarting(self._faults, node, booted, at):
            return Diagnosis(said)
        source = run.source(node, at)
        violation = next((stop.violation for stop in run.events(node, Stopped, booted, at)), None)
        # The explanations below apply only if an assertion about the log stopped the node.
        if not source or violation is None:
            return NOTHING
        index, term = run.last_entry(node, at)
        for snapshot in run.events(node, SnapshotInstalled, booted, at):
            if run.events(node, Persisted, snapshot.at + 1, at) and term < snapshot.term:
                said = (
                    f"{node} installed a snapshot up to entry {snapshot.index} of term"
                    f" {snapshot.term} at {seconds(snapshot.at)}, but kept its own log, which ends"
                    f" with entry {index} of term {term}"
                )
                return Diagnosis(said, (node,), snapshot.at, REPLACE)
        their_index, their_term = run.last_entry(source, at)
        role = run.role(node, at).replace("_", "-")
        who = node if role in {"follower", ""} else f"{node}, a {role},"
        said = f"{who} pulled entries from {source}, whose log ended at entry {their_index}"
        if lost := latest_hit(self._faults, Effect.FORGETS, source, at):
            said += f"; {source} had lost its disk ({lost})"
        if violation == "commit-beyond-log":
            return Diagnosis(said, rule=rule_broken_by("commit point within the log"))
        is_needless = violation == "truncate-committed" and their_term <= term
        return Diagnosis(said, rule=NEWER_ONLY if is_needless else "")
