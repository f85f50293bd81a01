"""Describe a node's situation at a given moment: its role, log, sync source and faults."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hearsay.checker.raft.life import Leadership, cluster_life, value_at
from hearsay.checker.verdict import Anomaly
from hearsay.histories.cluster.fault_effects import Effect, effects_of
from hearsay.histories.cluster.trace import NodeEvent, Voted
from hearsay.histories.history import FaultWindow
from hearsay.histories.op import SECOND
from hearsay.nemesis.partition import cuts_in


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
        self._life = cluster_life(traces, points_max=None)
        self.shifted = {
            node
            for fault in faults
            if effects_of(fault.kind) & Effect.SHIFTS_CLOCK
            for node in fault.nodes
        }
        """The nodes whose clocks a fault has shifted, so that their trace times are unreliable."""

    def leader(self, at: int) -> Leadership | None:
        """Return the leadership with the highest term that had certainly begun by ``at``."""
        led_by_then = (led for led in self._life.leaderships if led.from_at <= at)
        begun = [led for led in led_by_then if led.node not in self.shifted]
        return max(begun, key=lambda led: led.term, default=None)

    def faults_of(self, node: str, at: int) -> str:
        """Say which faults kept ``node`` from working as usual, and since when; "" if none did."""
        told = [
            f"{what} ({fault.kind} since {fault.began / SECOND:.3f} s)"
            for fault in self._faults
            if fault.began <= at <= fault.ended and (what := _suffered(fault, node))
        ]
        return " and ".join(told)

    def explain(self, anomaly: Anomaly) -> str:
        """Explain an anomaly by the situation of its nodes at the time; "" if nothing is known."""
        if anomaly.at is None or not anomaly.nodes:
            return ""
        at = anomaly.at
        told = [self._last_led(at)] if anomaly.kind == "never settles" else []
        told += [] if self.shifted else self._causes(anomaly, anomaly.nodes[-1], at)
        told += [self.faults_of(each, at) for each in anomaly.nodes if each not in self.shifted]
        return "; ".join(filter(None, told))

    def _last_led(self, at: int) -> str:
        """Say since when there has been no leader; "" if there is one now."""
        last = max(self._life.leaderships, key=lambda led: led.term, default=None)
        if last is None:
            return "no node has ever led" if any(self._traces.values()) else ""
        if last.node in self.shifted:
            return ""
        # A trace ends with the last event, and not when the node stops leading.
        if value_at(self._life.roles[last.node], at, "") == "leader":
            return ""
        when = f"{last.until_at / SECOND:.3f} s"
        return f"nobody has led after {last.node}, which last acted as leader at {when}"

    def _causes(self, anomaly: Anomaly, node: str, at: int) -> Iterator[str]:
        match anomaly.kind:
            case "terms never go back" | "recovery":
                lost = self._latest(Effect.FORGETS, node, at)
                if lost and not self._last_entry(node, at):
                    yield (
                        f"the test took the data of {node} ({lost}); a correct node notices that,"
                        " and neither votes nor counts until the others have brought it up to date"
                    )
                elif crash := self._latest(Effect.ENDS_PROCESS, node, at):
                    yield f"the test had ended {node} ({crash})"
            case "no leader":
                for each in anomaly.nodes:
                    roles = [point for point in self._life.roles.get(each, ()) if point.at <= at]
                    if roles:
                        role = roles[-1].value.replace("_", "-")
                        yield f"{each} was a {role} from {roles[-1].at / SECOND:.3f} s on"
            case "one vote a term":
                term = value_at(self._life.terms.get(node, ()), at, 0)
                leaders = sorted({led.node for led in self._life.leaderships if led.term == term})
                if len(leaders) > 1:
                    yield f"as a result, {' and '.join(leaders)} both became leader of that term"
            case "entries come from leaders" | "log matching":
                for each in anomaly.nodes:
                    yield from self._unelected(each, at)
            case "never settles":
                longest = max((log[-1].value for log in self._life.logs.values() if log), default=0)
                for each in anomaly.nodes:
                    log = self._life.logs.get(each, ())
                    if log and log[-1].value != longest:
                        yield f"{each} has received no entry since {log[-1].at / SECOND:.3f} s"
            case "leader completeness" | "acknowledged entries are kept":
                yield from self._careless_votes(node, at)
            case "unexpected death":
                yield from self._causes_of_death(anomaly, node, at)
            case "a node falls behind":
                for each in anomaly.nodes:
                    if source := self._source(each, at):
                        yield f"{each} pulled entries from {source}"
            case _:
                pass

    def _unelected(self, node: str, at: int) -> Iterator[str]:
        """Say that ``node`` went on leading in a later term than the one that it had won."""
        won = [led for led in self._life.leaderships if led.node == node and led.from_at <= at]
        term = value_at(self._life.terms.get(node, ()), at, 0)
        if won and won[-1].term < term and value_at(self._life.roles[node], at, "") == "leader":
            yield (
                f"{node} had won only term {won[-1].term}, but did not step down when it saw a"
                f" later one at {won[-1].until_at / SECOND:.3f} s: it kept leading in term {term}"
            )

    def _careless_votes(self, leader: str, at: int) -> Iterator[str]:
        """Say which nodes voted for ``leader`` although their own logs were newer."""
        term = value_at(self._life.terms.get(leader, ()), at, 0)
        end, last_term = value_at(self._life.logs.get(leader, ()), at - 1, (0, 0))
        careless = []
        for node in sorted(self._traces):
            for event in self._traces[node]:
                if isinstance(event, Voted) and (event.term, event.candidate) == (term, leader):
                    own_end, own_last = value_at(self._life.logs.get(node, ()), event.at, (0, 0))
                    if (own_last, own_end) > (last_term, end):
                        careless.append(f"{node} (entry {own_end} of term {own_last})")
        if careless:
            yield (
                f"the log of {leader} ended at entry {end} of term {last_term}, but nodes with"
                f" newer logs voted for it: {', '.join(careless)}"
            )

    def _causes_of_death(self, anomaly: Anomaly, node: str, at: int) -> Iterator[str]:
        boots = [boot.at for boot in self._life.boots if boot.node == node and boot.at <= at]
        source = self._source(node, at)
        if crash := self._latest(Effect.ENDS_PROCESS, node, at, since=max(boots, default=0)):
            yield f"{node} was starting again ({crash})"
        elif source and "log" in anomaly.explanation:  # An assertion about the log stopped it.
            last = self._last_entry(source, at)
            yield f"{node} pulled entries from {source}, whose log ended at entry {last}"
            if lost := self._latest(Effect.FORGETS, source, at):
                yield f"{source} had lost its disk ({lost})"

    def _last_entry(self, node: str, at: int) -> int:
        """Return the index of the last entry in the log of ``node``; 0 if it has none."""
        index, _ = value_at(self._life.logs.get(node, ()), at, (0, 0))
        return index

    def _source(self, node: str, at: int) -> str:
        """Return the node from which ``node`` pulled entries; "" if there was none."""
        return value_at(self._life.sources.get(node, ()), at, "")

    def _latest(self, effect: Effect, node: str, at: int, since: int = 0) -> str:
        """Name the latest fault that had ``effect`` on ``node``, and its time; "" if none had."""
        hits = [
            f"{fault.kind} at {fault.began / SECOND:.3f} s"
            for fault in self._faults
            if node in fault.nodes
            and since <= fault.began <= at
            and effects_of(fault.kind) & effect
        ]
        return hits[-1] if hits else ""


def _suffered(fault: FaultWindow, node: str) -> str:
    """Say what ``fault`` did to ``node`` while it held; "" if nothing that matters here."""
    cuts = cuts_in(fault.detail)
    deaf = {link.source for link in cuts if link.target == node}
    mute = {link.target for link in cuts if link.source == node}
    if both := deaf & mute:
        return f"{node} was cut off from {_names(both)}"
    if deaf:
        return f"{node} heard nothing from {_names(deaf)}"
    if mute:
        return f"{_names(mute)} heard nothing from {node}"
    if node in fault.nodes and effects_of(fault.kind) & Effect.SHIFTS_CLOCK:
        return f"the clock of {node} was wrong"
    if node in fault.nodes and effects_of(fault.kind) & Effect.PAUSES_PROCESS:
        return f"{node} was paused"
    return ""


def _names(nodes: set[str]) -> str:
    return " and ".join(sorted(nodes))
