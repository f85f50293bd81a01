"""Boil partial traces down to facts, and check what one node's trace shows by itself.

Nothing is concluded from the absence of an event.  A node that does not tell of its restarts may
have restarted between any two events, and a restart may undo whatever was not durable yet.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import msgspec

from hearsay.checker.base import Deadline, never
from hearsay.checker.raft.findings import Invariant, Witness
from hearsay.checker.raft.invariants import EVENTS_PER_LOOK, OutOfTime
from hearsay.checker.raft.known_log import KnownLog
from hearsay.checker.raft.ledger import KnownEntry, Ledger
from hearsay.checker.verdict import Observations
from hearsay.histories.cluster.partial_trace import Digest, PartialEvent
from hearsay.histories.cluster.poll import LEADER

_CAMPAIGNING: Final = (None, LEADER, "candidate")


def record_steps(
    traces: Mapping[str, Sequence[PartialEvent]],
    ledger: Ledger,
    *,
    tells_restarts: bool = False,
    forgetful: Collection[str] = (),
    deadline: Deadline = never,
) -> Observations:
    """Enter the facts of ``traces`` in ``ledger``.  Cost: O(n) in the number of steps.

    Args:
        traces: The steps of each node; none for a node that wrote nothing.
        tells_restarts: Every restart has a ``booted``, even in a trace without any.
        forgetful: The nodes whose disks were damaged or wiped; they may forget anything.

    Raises:
        OutOfTime: The ``deadline`` has passed.
    """
    kinds = [{step.type for step in steps} for steps in traces.values()]
    appending = sum("appended" in each for each in kinds)
    # Where one log leaps, there are batches or snapshots that no trace tells of.  These may replace
    # entries unnoticed in the other logs, too.
    follows_logs = not any(map(_leaps, traces.values()))
    count = 0
    for (node, steps), told in zip(traces.items(), kinds, strict=True):
        habits = _Habits(
            tells_restarts=tells_restarts or "booted" in told,
            tells_abdication=any(step.role not in _CAMPAIGNING for step in steps),
            tells_log=follows_logs and "appended" in told,
            applies_prove_commits=appending > 0,
            is_forgetful=node in forgetful,
        )
        reader = _Node(ledger, habits)
        for step in steps:
            reader.take(step)
            count += 1
            if count % EVENTS_PER_LOOK == 0 and deadline():
                raise OutOfTime(f"after {count:,} events")
    if ledger.leaders and sum(map(bool, kinds)) > 1:
        ledger.findings.checked.add(Invariant.ELECTION_SAFETY)
    # A leader that commits leaves its term in its own trace, and in the logs of a majority.
    all_tell = all(each & {"role_changed", "appended"} for each in kinds)
    ledger.finish(knows_all_terms=all_tell or 2 * appending > len(kinds))
    return Observations(used=count, what="node events")


def _leaps(steps: Sequence[PartialEvent]) -> bool:
    """Return whether a node appends, commits or applies beyond all that it has had in its log."""
    end = None
    for step in steps:
        index = step.last_index if step.type == "booted" else step.index
        if index is None:
            continue
        if step.type == "appended":
            if end is not None and index > end + 1:
                return True
            end = max(end or 0, index)
        elif end is not None and step.type in ("booted", "snapshot_installed"):
            end = max(end, index)
        elif end is not None and index > end and step.type == "applied":
            return True
    return False


@dataclass(frozen=True, slots=True, kw_only=True)
class _Habits:
    """What may be concluded from a node's trace, given the kinds of events that it has."""

    tells_restarts: bool
    tells_abdication: bool
    tells_log: bool
    applies_prove_commits: bool
    is_forgetful: bool


@dataclass(frozen=True, slots=True)
class _Seen:
    """A step as a witness."""

    step: PartialEvent

    @property
    def node(self) -> str:
        return self.step.node

    @property
    def at(self) -> int | None:
        return None if self.step.at is None else int(self.step.at)

    def __str__(self) -> str:
        fields = msgspec.to_builtins(self.step)
        node, line, kind = fields.pop("node"), fields.pop("line"), fields.pop("type")
        when = f" at {fields.pop('at') / 1e9:.6f} s" if "at" in fields else ""
        said = ", ".join(f"{name} {value!r:.80}" for name, value in fields.items())
        return f"{node}{when}: {kind} {said} (line {line} of its trace)"


class _Node:
    """Reads the steps of one node in their order."""

    def __init__(self, ledger: Ledger, habits: _Habits) -> None:
        self._ledger = ledger
        self._findings = ledger.findings
        self._habits = habits
        self._log = KnownLog()
        self._committed: dict[int, KnownEntry] = {}
        self._durable_term: tuple[int, Witness] | None = None
        self._votes: dict[int, tuple[str, Witness]] = {}
        self._forget_life()

    def _forget_life(self) -> None:
        self._peaks: dict[Invariant, tuple[int, Witness]] = {}
        """The highest term, commit index and applied index of this life."""
        self._leads: tuple[int, Witness] | None = None
        self._unsent_votes: dict[int, tuple[str, Witness]] = {}
        self._log.restart()

    def take(self, step: PartialEvent) -> None:
        here = _Seen(step)
        if step.type == "booted" or not self._habits.tells_restarts:
            self._forget_life()
        entry = KnownEntry(step.index or 0, step.term, _comparable(step.digest), here)
        if self._committed and step.type in ("appended", "truncated"):
            self._findings.checked.add(Invariant.COMMITTED_KEPT)
        match step.type:
            case "booted":
                self._boot(step, here)
            case "term_adopted" | "role_changed" | "voted":
                self._act(step, here)
            case "persisted" | "vote_told" | "position_told":
                self._bind(step.term, here, step.candidate if step.vote is None else step.vote)
            case "appended":
                self._append(entry)
            case "truncated":
                self._truncate(step.from_index or 0, here)
            case "committed":
                self._rise(Invariant.COMMIT_POINTS, entry.index, "commit index", here)
                self._commit(entry, step.leader_term)
            case "applied":
                self._apply(entry, _comparable(step.result_digest))
            case "answered":
                self._ledger.record_commit(entry)
            case "snapshot_taken" | "snapshot_installed":
                self._snapshot(step, entry)
            case _:
                pass  # Only complete traces make evidence of the other kinds.

    # --- terms and votes -----------------------------------------------------------

    def _boot(self, step: PartialEvent, here: Witness) -> None:
        if step.recovering or self._habits.is_forgetful:
            self._durable_term, self._committed, self._log = None, {}, KnownLog()
        if step.term is not None:
            self._enter(step.term, here)
        if step.last_index is not None:
            self._log.recover(KnownEntry(step.last_index, step.last_term, None, here))

    def _act(self, step: PartialEvent, here: Witness) -> None:
        term = step.term
        if step.role is not None or (self._leads and term != self._leads[0]):
            self._leads = None
        # Some systems give a pre-candidate the term that it only asks for.
        if term is None or "pre" in (step.role or ""):
            return
        self._enter(term, here)
        if step.candidate is not None:
            self._vote(self._unsent_votes, term, step.candidate, here)
        if step.role == LEADER:
            self._ledger.record_leader(term, here)
            self._bind(term, here, None)
            if self._habits.tells_abdication:
                self._leads = term, here
            if self._habits.tells_log and (last := self._log.last(here)):
                self._ledger.record_leader_log(term, last, here)

    def _enter(self, term: int, here: Witness) -> None:
        """Check the term in which the node acts now."""
        if self._durable_term is not None:
            self._findings.checked.add(Invariant.TERMS)
            if term < self._durable_term[0]:
                self._report_fall(Invariant.TERMS, self._durable_term, term, "term", here)
                return
        self._rise(Invariant.TERMS, term, "term", here)

    def _bind(self, term: int | None, here: Witness, vote: str | int | None) -> None:
        """Record a term, and perhaps a vote in it, that the node must not forget in a restart."""
        if term is None:
            return
        if self._durable_term is None or term > self._durable_term[0]:
            self._durable_term = term, here
        if vote not in (None, "", 0):  # These are common spellings of "nobody".
            self._vote(self._votes, term, vote, here)

    def _vote(
        self, votes: dict[int, tuple[str, Witness]], term: int, vote: object, here: Witness
    ) -> None:
        if votes or self._votes:
            self._findings.checked.add(Invariant.ONE_VOTE)
        first, seen = self._votes.get(term) or votes.setdefault(term, (str(vote), here))
        if first != str(vote):
            said = f"{here.node} voted for both {first} and {vote} in term {term}"
            self._findings.report(Invariant.ONE_VOTE, said, seen, here)

    def _rise(self, invariant: Invariant, value: int, what: str, here: Witness) -> None:
        """Check that ``value`` is not below an earlier one of the same life."""
        if (peak := self._peaks.get(invariant)) is not None:
            if invariant is not Invariant.STATE_MACHINE_SAFETY:  # Order is only a part of that.
                self._findings.checked.add(invariant)
            if value < peak[0]:
                self._report_fall(invariant, peak, value, what, here)
                return
        self._peaks[invariant] = value, here

    def _report_fall(
        self, invariant: Invariant, peak: tuple[int, Witness], value: int, what: str, here: Witness
    ) -> None:
        said = f"{here.node} went back to {what} {value} after {what} {peak[0]}"
        self._findings.report(invariant, said, peak[1], here)

    # --- the log -------------------------------------------------------------------

    def _append(self, entry: KnownEntry) -> None:
        if self._leads and entry.term is not None and entry.term > self._leads[0]:
            self._leads = None
        kept = self._committed.get(entry.index)
        # After a restart, a deposed leader may still send an entry of an older term.
        if kept and kept.contradicts(entry) and (self._knows(kept) or not _is_older(entry, kept)):
            self._report_dropped(kept, "overwrote", entry.seen)
        self._ledger.record_entry(entry, self._log.get(entry.index - 1))
        if self._habits.tells_log:
            self._log.append(entry)

    def _truncate(self, index: int, here: Witness) -> None:
        if self._habits.tells_restarts and self._habits.tells_abdication and self._log.get(index):
            self._findings.checked.add(Invariant.LEADER_APPEND_ONLY)
        if self._leads is not None and (dropped := self._log.get(index)):
            self._findings.report(
                Invariant.LEADER_APPEND_ONLY,
                f"{here.node} truncated its {dropped} while it was leader of term {self._leads[0]}",
                self._leads[1],
                here,
            )
        if (kept := self._committed.get(index)) and (self._knows(kept) or self._log.get(index)):
            self._report_dropped(kept, "truncated", here)
        self._log.truncate(index)

    def _knows(self, committed: KnownEntry) -> bool:
        """Return whether the node has known in this very life that the entry is committed."""
        peak = self._peaks.get(Invariant.COMMIT_POINTS)
        return peak is not None and committed.index <= peak[0]

    def _report_dropped(self, entry: KnownEntry, verb: str, here: Witness) -> None:
        said = f"{here.node} {verb} its {entry}, which it knew to be committed"
        self._findings.report(Invariant.COMMITTED_KEPT, said, entry.seen, here, blamed=here)

    def _commit(self, last: KnownEntry, leader_term: int | None = None) -> None:
        """Record that the node knows its log up to ``last`` to be committed."""
        if not last.index:
            return
        own = self._log.confirm(last)
        if own is not None and last.digest is None:
            last = replace(last, digest=own.digest)
        if own is not None and last.term is None:
            last = replace(last, term=own.term)
        if leader_term is None and self._leads and last.term == self._leads[0]:
            leader_term = last.term
        if leader_term is not None:
            self._bind(leader_term, last.seen, None)
        self._ledger.record_commit(last, leader_term)
        for entry in self._log.commit(last.index):
            self._committed[entry.index] = known = replace(entry, seen=_Both(entry.seen, last.seen))
            self._ledger.record_commit(known)

    def _apply(self, entry: KnownEntry, result: int | str | None) -> None:
        self._rise(Invariant.STATE_MACHINE_SAFETY, entry.index, "applying entry", entry.seen)
        self._ledger.record_apply(entry, result)
        if entry.term is not None:
            self._bind(entry.term, entry.seen, None)
        own = self._log.confirm(entry)
        if own and None not in (own.digest, entry.digest):
            self._findings.checked.add(Invariant.APPLIED_COMMITTED)
        if own and own.contradicts(entry):
            said = f"{own.seen.node} applied {entry}, but its log does not have that same entry"
            self._findings.report(Invariant.APPLIED_COMMITTED, said, own.seen, entry.seen)
        elif self._habits.applies_prove_commits:
            self._commit(entry)

    def _snapshot(self, step: PartialEvent, last: KnownEntry) -> None:
        if step.type == "snapshot_installed":
            self._log.install(last)
        self._commit(last)
        if (image := _comparable(step.image_digest)) is not None:
            self._ledger.record_state(last.index, image, last.seen)


@dataclass(frozen=True, slots=True)
class _Both:
    """The commit of an entry as a witness, with the step that had appended it."""

    appended: Witness
    committed: Witness

    @property
    def node(self) -> str:
        return self.committed.node

    @property
    def at(self) -> int | None:
        return self.committed.at

    def __str__(self) -> str:
        return f"{self.appended}; then {self.committed}"


def _is_older(one: KnownEntry, other: KnownEntry) -> bool:
    return one.term is None or other.term is None or one.term < other.term


def _comparable(digest: Digest | None) -> str | None:
    """Return a digest as text, so that 7, 7.0 and "7" are equal."""
    if isinstance(digest, float) and digest.is_integer():
        return str(int(digest))
    return None if digest is None else str(digest)
