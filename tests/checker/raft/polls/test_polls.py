"""Each invariant of the levels status and log has polls that break it, and lawful look-alikes."""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Iterable, Sequence
from copy import copy
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import structs

from hearsay.base.units import SECOND, Nanos
from hearsay.checker.raft.invariants import check_invariants
from hearsay.checker.raft.ledger import Ledger
from hearsay.checker.raft.polls.polls import SuspectedViolations, record_polls
from hearsay.checker.raft.violations import Invariant
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Observations, Valid, Verdict
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded
from hearsay.histories.cluster.poll import (
    LogEntry,
    LogPoll,
    NodePoll,
    Status,
    StatusPoll,
    diff_logs,
)

HELD, LONG = 8, 40
"""Numbers of polls, at ten a second. A node whose last ``LONG`` polls agree is at rest."""


class Polls:
    """Writes down the polls of nodes that are asked one after the other."""

    def __init__(self) -> None:
        self.now = Nanos(0)
        self.polls: list[NodePoll] = []
        self.events: list[Event] = []
        self._incarnations: dict[str, int] = defaultdict(lambda: 1)
        self._logs: dict[str, Sequence[LogEntry]] = {}

    def show(
        self,
        node: str,
        role: str | None = None,
        term: int | None = None,
        *,
        commit: int | None = None,
        applied: int | None = None,
        digest: str | None = None,
        log: str | None = None,
        times: int = HELD,
    ) -> Polls:
        """Poll a node ``times``; ``log`` has entries such as "7/2" or, with a digest, "7/2x"."""
        status = Status(
            term=term, role=role, commit_index=commit, applied_index=applied, digest=digest
        )
        for _ in range(times):
            self.answer(node, status, None if log is None else [*map(_entry, log.split())])
        return self

    def answer(
        self,
        node: str,
        status: Status,
        log: Sequence[LogEntry] | None,
        after_ns: int = SECOND // 10,
    ) -> None:
        incarnation, now = self._incarnations[node], Nanos(self.now + after_ns)
        self.polls.append(
            StatusPoll(
                node=node, incarnation=incarnation, requested=now, answered=now, status=status
            )
        )
        if log is not None:
            kept, added = diff_logs(self._logs.get(node, ()), log)
            self._logs[node] = log
            self.polls.append(
                LogPoll(
                    node=node,
                    incarnation=incarnation,
                    requested=now,
                    answered=now,
                    kept=kept,
                    added=added,
                )
            )
        self.now = now

    def commit(self, node: str, term: int, indexes: Iterable[int], role: str = "follower") -> Polls:
        for index in indexes:
            self.show(node, role, term, commit=index, times=1)
        return self

    def rest(self, *nodes: str) -> Polls:
        """Repeat the last answers of ``nodes`` for long."""
        for node in nodes:
            last = [p for p in self.polls if p.node == node and isinstance(p, StatusPoll)][-1]
            for _ in range(LONG):
                self.answer(node, last.status, self._logs.get(node))
        return self

    def grow(self, node: str, term: int | None, commit: int, log: str, *entries: str) -> Polls:
        """Poll a follower whose ``log`` gets one of ``entries`` after the other."""
        for count in range(len(entries) + 1):
            grown = " ".join((log, *entries[:count]))
            self.show(node, "follower", term, commit=commit, log=grown, times=2)
            self.now = Nanos(self.now + SECOND // 10)
        return self

    def apply(self, node: str, digests: str, times: int = HELD, step: int = 1) -> Polls:
        """Poll a node that has one of ``digests`` after the other, every ``step`` indexes."""
        for index, digest in enumerate(digests, 1):
            self.show(node, applied=index * step, digest=digest, times=times)
        return self

    def restart(self, node: str, kind: str = "kill") -> Polls:
        fault = len(self.events)
        self.events.append(
            FaultBegan(time=self.now, fault=fault, kind=kind, nodes=(node,), detail="")
        )
        self.events.append(FaultEnded(time=self.now, fault=fault, evidence=""))
        self._incarnations[node] += 1
        return self

    def verdict(self) -> Verdict | None:
        return check_invariants([partial(record_polls, self.polls, self.events)])

    def warnings(self) -> list[str]:
        found: list[str] = []
        check_invariants([partial(record_polls, self.polls, self.events)], found.append)
        return found

    def atomic(self) -> Polls:
        """Return a copy in which every status is declared atomic."""
        other = copy(self)
        other.polls = [
            structs.replace(poll, status=structs.replace(poll.status, atomic=True))
            if isinstance(poll, StatusPoll)
            else poll
            for poll in self.polls
        ]
        return other

    def broken(self) -> dict[Invariant, Anomaly]:
        verdict = self.verdict()
        found = {a.kind: a for a in verdict.anomalies} if isinstance(verdict, Invalid) else {}
        return {
            invariant: found[invariant.kind] for invariant in Invariant if invariant.kind in found
        }


def _entry(text: str) -> LogEntry:
    index, term = text.rstrip("xy").split("/")
    return LogEntry(int(index), int(term), text)


def led(term: int, log: str | None = None, commit: int | None = None) -> Polls:
    return Polls().show("n0", "leader", term, log=log, commit=commit)


def committed(log: str = "1/1 2/1 3/1", followers: Iterable[str] = ()) -> Polls:
    """Return polls in which n0, the leader of term 1, and ``followers`` have committed ``log``."""
    last = max(_entry(text).index for text in log.split())
    polls = led(1, log, last)
    for node in followers:
        polls.show(node, "follower", 1, log=log, commit=last)
    return polls.rest("n0", *followers)


def working() -> Polls:
    """Return polls in which n0 has committed three entries, and has gone on appending."""
    return Polls().grow("n0", 1, 3, "1/1 2/1 3/1", "4/1", "5/1")


agreed = partial(committed, followers=("n1", "n2"))


BROKEN = {
    "two leaders": (led(1).show("n1", "leader", 1, times=LONG), {Invariant.ELECTION_SAFETY}),
    "two leaders in turn after a split vote": (
        Polls()
        .show("n0", "candidate", 1)
        .show("n0", "leader", 2, times=LONG)
        .show("n0", "follower", 2)
        .show("n1", "leader", 2, times=LONG),
        {Invariant.ELECTION_SAFETY},
    ),
    "a second leader that commits for long": (
        led(1).commit("n1", 1, range(LONG), "leader").show("n1", "follower", 3),
        {Invariant.ELECTION_SAFETY},
    ),
    "a second leader that steps down within the term": (
        led(1).show("n1", "leader", 1).show("n1", "follower", 1).rest("n1"),
        {Invariant.ELECTION_SAFETY},
    ),
    "two leaders, and the next term is another's": (
        led(1).show("n1", "leader", 1).show("n1", "follower", 2).show("n2", "leader", 2).rest("n2"),
        {Invariant.ELECTION_SAFETY},
    ),
    "a follower seizes its term": (
        led(1).show("n1", "follower", 1).show("n1", "leader", 1).rest("n1"),
        {Invariant.ELECTION_SAFETY},
    ),
    "an idle follower seizes its term for long": (
        led(1).show("n1", "follower", 1, commit=4).show("n1", "leader", 1, commit=4, times=LONG),
        {Invariant.ELECTION_SAFETY},
    ),
    "a leader leads an older term": (
        led(5).restart("n0").show("n0", "leader", 1).rest("n0"),
        {Invariant.TERMS},
    ),
    "a leader forgets its term and wins it again": (
        led(1).restart("n0").show("n0", "follower", 0, times=4).show("n0", "leader", 1).rest("n0"),
        {Invariant.TERMS},
    ),
    "a follower stays behind a term in which it committed": (
        Polls()
        .commit("n1", 5, range(HELD))
        .restart("n1")
        .show("n1", "follower", 0, commit=HELD, times=LONG),
        {Invariant.TERMS},
    ),
    "another node's wiped disk is no excuse": (
        led(5).restart("n1", "damage:wipe").restart("n0").show("n0", "leader", 1).rest("n0"),
        {Invariant.TERMS},
    ),
    "different states": (
        Polls()
        .show("n0", applied=7, digest="a")
        .show("n1", applied=7, digest="b")
        .rest("n0", "n1"),
        {Invariant.DETERMINISM},
    ),
    "states that differ from some index on": (
        Polls().apply("n0", "abcdefg").apply("n1", "abCDEFG"),
        {Invariant.DETERMINISM},
    ),
    "different states under no-ops": (
        Polls().apply("n0", "a" * 12).apply("n1", "b" * 12),
        {Invariant.DETERMINISM},
    ),
    "different entries, each seen once": (
        Polls().show("n0", log="1/1 2/1x", times=1).show("n1", log="2/1y", times=1),
        {Invariant.LOG_MATCHING},
    ),
    "different entries before the same": (
        Polls().show("n0", log="5/1 6/1 7/3").show("n1", log="5/1 6/2 7/3").rest("n0", "n1"),
        {Invariant.LOG_MATCHING},
    ),
    "different commits": (
        committed("1/1 2/1").show("n1", log="1/1 2/2", commit=2).rest("n1"),
        {Invariant.COMMITTED_AGREE, Invariant.LEADER_COMPLETENESS},
    ),
    "a committed entry is replaced": (
        Polls()
        .grow("n0", None, 2, "1/1 2/1", "3/1", "4/1")
        .grow("n0", None, 1, "1/1 2/2", "3/2", "4/2", "5/2"),
        {Invariant.COMMITTED_KEPT},
    ),
    "a committed entry is lost": (
        working().show("n0", log="1/1 2/1", commit=3).rest("n0"),
        {Invariant.COMMITTED_KEPT},
    ),
    "a leader's log is too short": (
        committed().show("n1", "leader", 2, log="1/1 2/1").rest("n1"),
        {Invariant.LEADER_COMPLETENESS},
    ),
    "a follower shows what an unseen leader lacked": (
        committed().show("n1", "follower", 2, log="2/1 3/2 4/2"),
        {Invariant.LEADER_COMPLETENESS},
    ),
    "a leader leaps over a commit": (
        agreed("10/1 20/1 30/1")
        .restart("n1")
        .restart("n2")
        .rest("n0")
        .show("n1", "leader", 2, log="10/1 20/1 45/2")
        .show("n2", "follower", 2, log="10/1 20/1 45/2")
        .rest("n1", "n2"),
        {Invariant.LEADER_COMPLETENESS},
    ),
}

LEGAL = {
    "a stalled leader with an old term": led(1)
    .show("n1", "follower", 1)
    .show("n1", "leader", 1, times=LONG)
    .show("n1", "follower", 1)
    .show("n1", "follower", 3)
    .show("n2", "leader", 3, times=LONG),
    "a stalled leader with an old term that is killed": led(1)
    .show("n1", "leader", 1, times=LONG)
    .restart("n1")
    .show("n1", "follower", 2),
    "a leader that applies a backlog of the old term": Polls()
    .commit("n0", 1, range(LONG), "leader")
    .commit("n1", 1, range(LONG), "leader")
    .show("n1", "leader", 2),
    "a deposed leader that is stalled": led(1)
    .show("n0", "leader", 2, times=LONG)
    .show("n0", "follower", 2)
    .show("n1", "leader", 2, times=LONG),
    "a restarted leader with an old term": led(5)
    .restart("n0")
    .show("n0", "leader", 2, times=LONG)
    .show("n0", "leader", 6),
    "a term that is loaded late": led(5, commit=9)
    .restart("n0")
    .show("n0", "follower", 0, commit=9, times=LONG)
    .show("n0", "follower", 5, commit=9),
    "a stall before the index is raised": Polls()
    .apply("n0", "abc", LONG)
    .show("n1", applied=1, digest="c", times=LONG)
    .show("n1", applied=3, digest="c", times=LONG),
    "a stall until the end": Polls().apply("n0", "abc", LONG).apply("n1", "a?", LONG),
    "one half-applied state after the other": Polls()
    .apply("n0", "abcdef", LONG)
    .apply("n1", "ABCDEf", LONG),
    "a digest that always lags": Polls().apply("n0", "bcdefgh").apply("n1", "abcdefg"),
    "a stall before a truncation": committed()
    .show("n1", log="1/1 2/0", commit=2, times=LONG)
    .show("n1", log="1/1 2/1", commit=2),
    "old entries that are still being written": committed("1/1 2/2 3/2")
    .grow("n1", 2, 2, "1/1 2/1", "3/1", "4/1", "5/1")
    .show("n1", "follower", 2, log="1/1 2/2 3/2", commit=3),
    "a leader whose log is shown late": committed()
    .show("n1", "leader", 2, log="1/1 2/1", times=LONG)
    .show("n1", "leader", 2, log="1/1 2/1 3/1 4/2"),
    "a stall in the middle of an overwrite": Polls()
    .show("n0", log="1/1 2/2 3/2", times=LONG)
    .show("n1", log="1/1 2/1 3/2", times=LONG)
    .show("n1", log="1/1 2/2 3/2"),
    "a role left over from a term between two polls": Polls()
    .show("n1", "candidate", 2)
    .show("n1", "leader", 3)
    .show("n1", "follower", 3)
    .show("n2", "leader", 3)
    .rest("n1", "n2"),
    "a leader that is first seen after its successor": Polls()
    .show("n0", "follower", 0)
    .show("n1", "leader", 1)
    .show("n1", "leader", 2)
    .show("n0", "leader", 1)
    .show("n0", "follower", 2)
    .rest("n0", "n1"),
    "a digest that lags under no-ops": Polls()
    .apply("n0", "a" + "b" * 11)
    .apply("n1", "aaa" + "b" * 9),
    "a digest that lags within batches": Polls()
    .apply("n0", "aceg", LONG // 2, step=2)
    .apply("n1", "bdfh", LONG // 2, step=2),
    "a second leader for two polls": led(1).show("n1", "leader", 1, times=2),
    "a new leader that is stuck with the old term": led(1)
    .show("n1", "follower", 1, commit=4)
    .show("n1", "leader", 1, commit=4, times=20),
    "a new leader that shows its term late": led(1).show("n1", "leader", 1).show("n1", "leader", 2),
    "an old leader that shows its role late": led(1)
    .show("n0", "leader", 2)
    .show("n1", "leader", 2),
    "a leader that resumes its term": led(3).restart("n0").show("n0", "leader", 3).rest("n0"),
    "a leader that recovers and resumes its term": led(3)
    .restart("n0")
    .show("n0", "recovering", 0)
    .show("n0", "leader", 3)
    .rest("n0"),
    "a term on trial": led(1, commit=4)
    .show("n0", "candidate", 2, commit=4, times=LONG)
    .show("n0", "follower", 1, commit=4, times=LONG),
    "a term that was not durable": led(1)
    .show("n1", "follower", 2, commit=4, times=LONG)
    .restart("n1")
    .show("n1", "follower", 1, commit=4, times=LONG),
    "a slow recovery": led(5).restart("n0").show("n0", "follower", 0, times=LONG),
    "a slow replay": led(5, commit=90)
    .restart("n0")
    .show("n0", "follower", 2, commit=40, times=LONG),
    "a wiped disk": led(5).restart("n0", "damage:wipe").show("n0", "follower", 1, times=LONG),
    "a node that joins again": led(5).restart("n0", "membership:remove").show("n0", "follower", 1),
    "a user's fault": led(5).restart("n0", "restore").show("n0", "follower", 1, times=LONG),
    "a state in passing": Polls()
    .show("n0", applied=7, digest="a")
    .show("n1", applied=7, digest="b", times=2)
    .show("n1", applied=8, digest="b"),
    "a slow apply": Polls()
    .show("n0", applied=7, digest="a")
    .show("n0", applied=7, digest="b")
    .show("n0", applied=8, digest="b"),
    "a snapshot that is being loaded": led(1)
    .show("n0", applied=0, digest="empty")
    .show("n1", applied=0, digest="half")
    .rest("n0", "n1"),
    "a state that will be rolled back": Polls()
    .show("n0", commit=7, applied=7, digest="a")
    .show("n1", commit=6, applied=7, digest="b")
    .rest("n0", "n1"),
    "a torn reading": Polls()
    .show("n0", log="1/1 2/2 3/2")
    .show("n1", log="1/1 2/1 3/2", times=1)
    .show("n1", log="1/1 2/2 3/2"),
    "a reading that ends early": working()
    .show("n0", log="1/1", commit=3, times=LONG)
    .show("n0", log="1/1 2/1 3/1", commit=3),
    "a commit index ahead of a truncation": committed()
    .show("n1", log="1/1 2/0", commit=1)
    .show("n1", log="1/1 2/0", commit=2, times=2)
    .show("n1", log="1/1 2/1", commit=2),
    "a commit index ahead of a snapshot": committed().show(
        "n1", log="1/1 2/0", commit=3, times=LONG
    ),
    "stale entries before a snapshot": agreed("1/1 2/1 3/1 4/1")
    .show("n0", log="4/1")
    .restart("n1")
    .show("n1", "follower", 1, log="1/1 2/0 4/1", commit=4)
    .rest("n0", "n1"),
    "commits that do not survive a restart": working()
    .restart("n0")
    .show("n0", "follower", 1, log="1/1", commit=0, times=LONG),
    "a node that starts over": working().show("n0", "follower", 1, log="1/1", commit=0, times=LONG),
    "compaction": working().show("n0", log="3/1", commit=3, times=LONG),
    "compaction of the whole log": working().show("n0", log="", commit=3, times=LONG),
    "a leader with a snapshot": committed().show("n1", "leader", 2, log="9/2").rest("n1"),
    "an old leader without later commits": led(3, "1/1 2/3", 2)
    .show("n1", "leader", 2, log="1/1")
    .rest("n0", "n1"),
    "an old entry that is committed late": led(4, "1/1 2/2 3/4", 3)
    .show("n1", "leader", 3, log="1/1 2/3")
    .rest("n0", "n1"),
    "a hole in an oplog that is filled": agreed("10/1")
    .show("n0", log="10/1 20/1 30/1")
    .show("n1", log="10/1 30/1", commit=10)
    .show("n1", log="10/1 20/1 30/1")
    .rest("n1"),
}


@pytest.mark.parametrize("name", BROKEN)
def test_polls_show_a_violation(name: str) -> None:
    polls, invariants = BROKEN[name]
    assert polls.broken().keys() == invariants


@pytest.mark.parametrize("name", LEGAL)
def test_legal_polls_break_nothing(name: str) -> None:
    assert isinstance(verdict := LEGAL[name].verdict(), Valid | None), verdict


def follows(*terms: int) -> Polls:
    polls = Polls()
    for term in terms:
        polls.show("n1", "follower", term, times=1)
    return polls


PROVEN_IF_ATOMIC = [
    (led(1).show("n1", "leader", 1, times=1), Invariant.ELECTION_SAFETY),
    (Polls().apply("n0", "abc", 1).apply("n1", "aBc", 1), Invariant.DETERMINISM),
    (Polls().apply("n0", "ab", 1).restart("n0").apply("n0", "Ab", 1), Invariant.DETERMINISM),
    (follows(2, 1, 2), Invariant.TERMS),
    (LEGAL["a restarted leader with an old term"], Invariant.TERMS),
    (Polls().commit("n0", 1, (5, 4, 6)), Invariant.COMMIT_POINTS),
]
NEVER_PROVEN = [
    (LEGAL["a term that was not durable"], Invariant.TERMS),
    (LEGAL["a slow replay"], Invariant.TERMS),
    (Polls().show("n0", term=2).show("n0", term=1), Invariant.TERMS),
    (LEGAL["a torn reading"], Invariant.LOG_MATCHING),
    (LEGAL["a reading that ends early"], Invariant.COMMITTED_KEPT),
    (LEGAL["a stall before a truncation"], Invariant.COMMITTED_AGREE),
    (LEGAL["a leader whose log is shown late"], Invariant.LEADER_COMPLETENESS),
    (led(1, "1/1 2/1").show("n0", "leader", 1, log="1/1"), Invariant.LEADER_APPEND_ONLY),
]


@pytest.mark.parametrize(("polls", "invariant"), PROVEN_IF_ATOMIC + NEVER_PROVEN)
def test_an_invariant_that_polls_contradict_has_not_held(
    polls: Polls, invariant: Invariant
) -> None:
    def check_all(ledger: Ledger) -> Observations:
        ledger.violations.checked.update(Invariant)
        return Observations(used=1, what="events")

    verdict = check_invariants([partial(record_polls, polls.polls, polls.events), check_all])
    assert isinstance(verdict, Valid)
    assert verdict.scope is not None
    assert invariant.kind not in verdict.scope.checked
    assert any(invariant.kind in warning for warning in polls.warnings())


@pytest.mark.parametrize(("polls", "invariant"), PROVEN_IF_ATOMIC)
def test_one_atomic_status_proves_a_violation(polls: Polls, invariant: Invariant) -> None:
    assert polls.atomic().broken().keys() == {invariant}
    assert not polls.atomic().warnings()


@pytest.mark.parametrize("polls", [polls for polls, _ in NEVER_PROVEN])
def test_an_atomic_status_is_not_durable_and_makes_no_log_atomic(polls: Polls) -> None:
    assert not polls.atomic().broken()


@pytest.mark.parametrize(
    "name",
    [
        "a term on trial",
        "a wiped disk",
        "a node that joins again",
        "a leader that resumes its term",
        "a snapshot that is being loaded",
        "a state that will be rolled back",
        "commits that do not survive a restart",
        "a node that starts over",
        "stale entries before a snapshot",
        "compaction",
        "an old entry that is committed late",
    ],
)
def test_polls_that_contradict_nothing_give_no_warning(name: str) -> None:
    assert not LEGAL[name].warnings()
    assert not LEGAL[name].atomic().broken()


def test_a_warning_names_both_polls() -> None:
    (warning,) = follows(2, 1).warnings()
    assert "(n1 at 0.100 s: was in term 2; n1 at 0.200 s: was in term 1)" in warning


def test_without_indexes_only_a_fault_explains_a_long_second_claim() -> None:
    polls = led(1).show("n0", "leader", 2, times=2 * LONG).show("n0", "follower", 2)
    healed = polls.now
    assert polls.show("n1", "leader", 2).rest("n1").broken().keys() == {Invariant.ELECTION_SAFETY}
    polls.events += [
        FaultBegan(time=Nanos(0), fault=0, kind="disk:slow", nodes=("n0",), detail=""),
        FaultEnded(time=healed, fault=0, evidence=""),
    ]
    assert not polls.broken()


@pytest.mark.parametrize(
    "name", ["two leaders", "different states", "a leader leads an older term"]
)
def test_statuses_that_look_wrong_at_the_end_are_in_doubt_until_they_are_right(name: str) -> None:
    suspected = SuspectedViolations()
    for poll in BROKEN[name][0].polls:
        assert isinstance(poll, StatusPoll)
        suspected.record_status(poll.node, poll.status)
    assert suspected.exist()
    for node in ("n0", "n1"):
        suspected.record_status(node, Status(term=9, role="follower", applied_index=8, digest="c"))
    assert not suspected.exist()


@pytest.mark.parametrize(
    ("role", "log", "commit", "is_in_doubt"),
    [
        ("follower", "1/1 2/2", 2, True),
        ("follower", "1/1", 2, True),
        ("leader", "1/1", 1, True),
        ("follower", "1/1", 1, False),
        ("follower", "3/1", 2, False),
        ("follower", "1/1 2/2", 1, False),
    ],
)
def test_logs_that_look_wrong_at_the_end_are_in_doubt(
    role: str, log: str, commit: int, *, is_in_doubt: bool
) -> None:
    suspected = SuspectedViolations()
    for node, status, entries in (
        ("n0", Status(commit_index=2), "1/1 2/1"),
        ("n1", Status(role=role, commit_index=commit), log),
    ):
        suspected.record_status(node, status)
        suspected.record_log(node, [*map(_entry, entries.split())])
    assert suspected.exist() == is_in_doubt


def test_the_time_that_every_answer_takes_counts_towards_rest() -> None:
    polls = Polls()
    for node in ("n0", "n1"):
        for _ in range(5):
            polls.answer(node, Status(term=1, role="leader"), None, SECOND)
    assert not polls.broken()
    polls.polls = [structs.replace(p, answered=p.requested + SECOND * 9 // 10) for p in polls.polls]
    assert polls.broken()


def test_no_node_rests_while_a_fault_is_active() -> None:
    polls = Polls().apply("n0", "a", LONG).apply("n1", "b", LONG)
    assert polls.broken()
    polls.events.append(FaultBegan(time=Nanos(0), fault=0, kind="disk:slow", nodes=(), detail=""))
    assert not polls.broken()


@pytest.mark.parametrize(
    ("name", "differs_at", "left", "right"),
    [
        ("different entries before the same", 6, "5/1 6/1 7/3", "5/1 6/2 7/3"),
        ("a committed entry is lost", 3, "1/1 2/1 3/1", "1/1 2/1"),
        ("a leader's log is too short", 3, "1/1 2/1 3/1", "1/1 2/1"),
        ("a leader leaps over a commit", 30, "10/1 20/1 30/1", "10/1 20/1 45/2"),
    ],
)
def test_an_anomaly_has_both_logs(name: str, differs_at: int, left: str, right: str) -> None:
    (anomaly,) = BROKEN[name][0].broken().values()
    assert anomaly.logs is not None
    assert anomaly.logs.differs_at == differs_at
    assert [entry.digest for entry in anomaly.logs.left.entries] == left.split()
    assert [entry.digest for entry in anomaly.logs.right.entries] == right.split()


def test_the_rule_on_terms_does_not_forbid_what_a_wiped_disk_explains() -> None:
    assert "disk" not in kind_named(Invariant.TERMS.kind).rule


def test_an_anomaly_names_its_polls() -> None:
    anomaly = BROKEN["two leaders"][0].broken()[Invariant.ELECTION_SAFETY]
    assert (anomaly.nodes, anomaly.at) == (("n0", "n1"), 48 * SECOND // 10)
    assert anomaly.details[1] == (
        "n1 at 4.800 s: led term 1, in 40 polls since 0.900 s, after its start 1"
    )


def test_a_pause_between_polls_is_no_time_in_a_role() -> None:
    polls = led(1).show("n1", "leader", 1, times=2)
    polls.answer("n1", Status(term=1, role="leader"), None, after_ns=60 * SECOND)
    assert not polls.broken()


@pytest.mark.parametrize(
    ("polls", "checked"),
    [
        (Polls().show("n0", "leader"), set()),
        (Polls().show("n0", term=1, digest="a"), set()),
        (Polls().show("n0", "leader", 1, times=2), set()),
        (led(1), set()),
        (led(1).show("n1", "follower", 1), {Invariant.ELECTION_SAFETY}),
        (led(1).show("n1", "leader", 1), set()),
        (Polls().commit("n0", 1, range(HELD)), set()),
        (Polls().commit("n0", 1, range(HELD)).restart("n0").show("n0", term=1), {Invariant.TERMS}),
        (Polls().apply("n0", "a").apply("n1", "b", step=2), set()),
        (Polls().apply("n0", "a").apply("n1", "a"), {Invariant.DETERMINISM}),
        (Polls().show("n0", log="1/1").show("n1", log="2/1"), set()),
        (Polls().show("n0", log="1/1").show("n1", log="1/1"), {Invariant.LOG_MATCHING}),
        (Polls().grow("n0", None, 1, "1/1", "2/1", "3/1", "4/1"), {Invariant.COMMITTED_KEPT}),
        (agreed(), {Invariant.ELECTION_SAFETY, Invariant.LOG_MATCHING, Invariant.COMMITTED_AGREE}),
        (
            committed().show("n1", log="3/1 4/2"),
            {Invariant.LOG_MATCHING, Invariant.LEADER_COMPLETENESS},
        ),
    ],
)
def test_only_invariants_with_evidence_are_checked(polls: Polls, checked: set[Invariant]) -> None:
    verdict = polls.verdict()
    scope = verdict.scope if isinstance(verdict, Valid) else None
    assert set(scope.checked if scope else ()) == {invariant.kind for invariant in checked}


class _Replica:
    def __init__(self, first: LogEntry) -> None:
        self.term, self.role, self.log, self.commit, self.compacted = 1, "follower", [first], 0, 0

    def view(self) -> tuple[Status, list[LogEntry]]:
        last = self.log[self.commit]
        status = Status(
            term=self.term,
            role=self.role,
            commit_index=last.index,
            applied_index=last.index,
            digest=last.digest,
        )
        return status, self.log[self.compacted :]


def _step(rng: random.Random, nodes: dict[str, _Replica], leap_max: int) -> str | None:
    """Take a step of Raft between two of three nodes; return the node that restarts, if any."""
    name, peer = rng.sample(sorted(nodes), 2)
    node, other = nodes[name], nodes[peer]
    if node.role == "leader":
        index = node.log[-1].index + rng.randint(1, leap_max)
        node.log.append(LogEntry(index, node.term, rng.getrandbits(32)))
        if other.term <= node.term and rng.random() < 0.7:
            other.term, other.role, other.log = node.term, "follower", list(node.log)
            node.commit, other.commit = len(node.log) - 1, max(node.commit, other.commit)
            other.compacted = min(other.compacted, other.commit)
    elif rng.random() < 0.5:
        node.term, node.role = node.term + 1, "candidate"
        is_current = (node.log[-1].term, len(node.log)) >= (other.log[-1].term, len(other.log))
        if other.term < node.term:
            other.term, other.role = node.term, "follower"
            node.role = "leader" if is_current else "candidate"
    elif rng.random() < 0.5:
        node.compacted = rng.randint(node.compacted, max(node.commit, node.compacted))
    else:
        other.role, other.commit = "follower", other.compacted
        return peer
    return None


@pytest.mark.deep
@given(
    seed=st.integers(0, 2**32),
    leap_max=st.sampled_from((1, 1, 9)),
    missing=st.sets(st.sampled_from(Status.__struct_fields__), max_size=2),
)
def test_torn_stalled_and_lost_polls_of_a_legal_cluster_break_nothing(
    seed: int, leap_max: int, missing: set[str]
) -> None:
    rng, polls = random.Random(seed), Polls()
    first = LogEntry(rng.choice((0, 1, 2**40)), 1, 0)
    nodes = {name: _Replica(first) for name in ("n0", "n1", "n2")}
    for _ in range(15):
        before = {name: node.view() for name, node in nodes.items()}
        for _ in range(rng.randint(1, 4)):
            if (restarted := _step(rng, nodes, leap_max)) is not None:
                polls.restart(restarted)
                before[restarted] = nodes[restarted].view()
        for name, node in nodes.items():
            (old_status, old_log), (status, log) = before[name], node.view()
            late = {f: getattr(old_status, f) for f in rng.sample(Status.__struct_fields__, 2)}
            head = old_log[: rng.randint(0, len(old_log))]
            torn = head + [entry for entry in log if not head or entry.index > head[-1].index]
            stall = [(structs.replace(status, **late), torn)] * rng.choice((0, 1, 1, HELD, LONG))
            for answer, entries in stall + [(status, log)] * rng.randint(1, 6):
                polls.answer(
                    name,
                    structs.replace(answer, **dict.fromkeys(missing)),
                    entries if rng.random() < 0.7 else None,
                    rng.choice((1, 10, 10, 10, 100)) * SECOND // 100,
                )
    for name, node in nodes.items():
        polls.answer(name, *node.view())
    assert not polls.rest(*nodes).broken()


@pytest.mark.parametrize("seed", range(10))
def test_atomic_polls_of_a_legal_cluster_contradict_nothing(seed: int) -> None:
    rng, polls = random.Random(seed), Polls()
    nodes = {name: _Replica(LogEntry(1, 1, 0)) for name in ("n0", "n1", "n2")}
    for _ in range(60):
        if (restarted := _step(rng, nodes, leap_max=1 + seed % 2 * 8)) is not None:
            polls.restart(restarted)
        for name, node in nodes.items():
            polls.answer(name, *node.view())
    assert not polls.warnings()
    assert not polls.atomic().broken()
