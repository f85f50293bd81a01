"""Where the line runs between statuses that prove a violation, and those that a lag explains."""

from __future__ import annotations

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.raft.polls.polled_statuses import leader_claims
from hearsay.checker.raft.polls.polls import SuspectedViolations
from hearsay.checker.raft.polls.streaks import incarnations_of
from hearsay.checker.raft.violations import Invariant
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.cluster.event import FaultBegan, FaultEnded
from hearsay.histories.cluster.poll import Status, StatusPoll
from tests.checker.raft.polls.test_polls import HELD, LONG, Polls, follows, led


def shows(script: str, commit: int | None = None, polls: Polls | None = None) -> Polls:
    """Poll n0; "leader 2 x40" is a role, a term and a number of polls, and "-" leaves one out."""
    polls = polls or Polls()
    for role, term, *times in map(str.split, script.split(",")):
        polls.show(
            "n0",
            None if role == "-" else role,
            None if term == "-" else int(term),
            commit=commit,
            times=int(times[0][1:]) if times else HELD,
        )
    return polls


def under_fault(polls: Polls, kind: str = "disk:slow") -> Polls:
    """Add a fault of the whole cluster that lasts through all polls so far."""
    polls.events += [
        FaultBegan(time=Nanos(0), fault=9, kind=kind, nodes=(), detail=""),
        FaultEnded(time=polls.now, fault=9, evidence=""),
    ]
    return polls


@pytest.mark.parametrize(
    ("polls", "claims"),
    [
        # A claim must last for 0.4 s.
        (shows("leader 1 x4"), ""),
        (shows("leader 1 x5"), "1?"),
        # It needs a term.
        (shows("leader -"), ""),
        # It is certain if it outlasts any stall, which only a node without indexes needs.
        (shows("leader 1 x51, leader 2"), "1"),
        (shows("leader 1 x50, leader 2"), "1?"),
        (shows("leader 1 x51, leader 2", commit=4), "1?"),
        # A leader that goes on to a later term may have been deposed, unless it stays there.
        (shows("leader 1, leader 2, candidate 3, leader 3"), "1? 3?"),
        (shows("leader 1, leader 2 x40", commit=4), "1? 2"),
        # A role may be left over from a term that the node can have won between two polls.
        (shows("follower 1, leader 2"), "2?"),
        (shows("- 1, leader 2"), "2?"),
        (shows("follower -, leader 2"), "2?"),
        (shows("follower 1, leader 3, candidate 4, leader 4"), "4?"),
        (shows("follower 1, leader 3 x40, follower 4"), "3?"),
        (shows("follower 1, leader 3 x40, follower 4", commit=4), ""),
        (shows("follower 1").commit("n0", 3, range(LONG), "leader").show("n0", term=4), "3"),
        # A leader that makes progress may still show an old term, if it leads the next one, too.
        (shows("leader 4", polls=shows("follower 2").commit("n0", 3, range(LONG), "leader")), "3?"),
    ],
)
def test_which_terms_a_node_has_led(polls: Polls, claims: str) -> None:
    """A question mark means that the node may have led a later term instead."""
    statuses = [poll for poll in polls.polls if isinstance(poll, StatusPoll)]
    (incarnation,) = incarnations_of(statuses, [])["n0"]
    found = (
        f"{claim.term}{'' if claim.is_term_exact else '?'}" for claim in leader_claims(incarnation)
    )
    assert " ".join(found) == claims


def test_an_uncertain_leader_of_a_later_term_hides_no_rivals() -> None:
    polls = led(1).show("n1", "leader", 1, times=LONG).show("n2", "leader", 5)
    assert polls.broken().keys() == {Invariant.ELECTION_SAFETY}


def test_a_leader_that_commits_until_it_is_killed_has_certainly_led_its_term() -> None:
    polls = led(1).commit("n1", 1, range(LONG), "leader").restart("n1").show("n1", "follower", 3)
    assert polls.broken().keys() == {Invariant.ELECTION_SAFETY}


def test_a_lower_term_after_a_claim_does_not_make_the_claim_certain() -> None:
    polls = led(1).rest("n0").show("n1", "leader", 1).show("n1", "follower", 0, times=1)
    assert not polls.broken()


def test_election_safety_needs_a_leader() -> None:
    assert follows(1).show("n0", "follower", 1).verdict() is None


@pytest.mark.parametrize(("role", "term"), [("follower", None), (None, 1)])
def test_election_safety_needs_the_role_and_the_term_of_a_second_node(
    role: str | None, term: int | None
) -> None:
    assert led(1).show("n1", role, term).verdict() is None


def diverge(count: int, times: int, other_times: int | None = None) -> Polls:
    digests = "abcdefghijklmnopqrst"[:count]
    return Polls().apply("n0", digests, times).apply("n1", digests.upper(), other_times or times)


def skip_an_index() -> Polls:
    polls = Polls()
    for node in ("n0", "n1"):
        for index in (1, 2, 4):
            polls.show(node, applied=index, digest=f"{node} {index}", times=15)
    return polls


@pytest.mark.parametrize(
    ("polls", "is_proof"),
    [
        pytest.param(diverge(3, 15), True, id="three indexes in three seconds"),
        pytest.param(diverge(3, 14), False, id="less time"),
        pytest.param(diverge(3, 15, 2), False, id="one node shows them too briefly"),
        pytest.param(under_fault(diverge(3, 15)), False, id="during a fault"),
        pytest.param(skip_an_index(), False, id="not consecutive"),
        pytest.param(Polls().apply("n0", "a", LONG).apply("n1", "bc"), False, id="one is at rest"),
        pytest.param(Polls().apply("n0", "a" * 61, 1).apply("n1", "b" * 61, 1), True, id="no-ops"),
        pytest.param(Polls().apply("n0", "a" * 60, 1).apply("n1", "b" * 60, 1), False, id="fewer"),
        pytest.param(
            under_fault(Polls().apply("n0", "a" * 12).apply("n1", "b" * 12)),
            False,
            id="no-ops during a fault",
        ),
    ],
)
def test_states_must_differ_for_long_and_without_a_fault(polls: Polls, *, is_proof: bool) -> None:
    assert (Invariant.DETERMINISM in polls.broken()) == is_proof


@pytest.mark.parametrize(
    ("old_commit", "script", "commit", "is_proof"),
    [
        pytest.param(9, "leader 1 x40", 2, True, id="it leads an old term"),
        pytest.param(9, "- -, follower 0, follower 1 x40", 9, True, id="it has caught up"),
        pytest.param(9, "follower 1 x40", 8, False, id="it is still behind"),
        pytest.param(9, "follower 1 x40", None, True, id="it shows no index now"),
        pytest.param(None, "follower 1 x40", 8, True, id="it showed no index then"),
        pytest.param(None, "follower 0 x3, leader 5 x40", None, True, id="it wins its term again"),
        pytest.param(None, "follower 0 x2, leader 5 x40", None, False, id="it only starts up"),
    ],
)
def test_a_restarted_leader_of_term_5_must_really_be_in_an_older_term(
    old_commit: int | None, script: str, commit: int | None, *, is_proof: bool
) -> None:
    polls = shows(script, commit, led(5, commit=old_commit).restart("n0"))
    assert (Invariant.TERMS in polls.broken()) == is_proof


def test_a_term_is_won_again_only_after_a_restart() -> None:
    assert not shows("leader 5, follower 0, leader 5 x40").broken()


def test_what_a_node_did_in_a_term_does_not_prove_that_it_went_back_to_that_term() -> None:
    polls = Polls().commit("n0", 1, range(LONG), "leader")
    assert not shows("follower 4, leader 5, follower 1 x2", polls=polls).broken()


def test_applying_entries_does_not_show_that_a_term_is_durable() -> None:
    polls = Polls()
    for index in range(HELD):
        polls.show("n0", "follower", 5, applied=index, times=1)
    assert not polls.restart("n0").show("n0", "follower", 1, applied=HELD, times=LONG).broken()


def test_a_fault_that_names_no_node_may_take_the_data_of_any() -> None:
    polls = under_fault(led(5).restart("n0"), "damage:wipe")
    assert not polls.show("n0", "leader", 1).rest("n0").broken()


@pytest.mark.parametrize(
    ("polls", "explanations"),
    [
        (shows("follower 2 x1, - - x1, follower 1 x1"), ["n0 went back from term 2 to term 1"]),
        (
            shows("leader 1 x1", polls=led(2).restart("n0")),
            ["n0 went back from term 2 to term 1 after a restart"],
        ),
        (Polls().commit("n0", 1, (2, 1)), ["n0 moved its commit index back from 2 to 1"]),
        (under_fault(Polls().commit("n0", 1, (2, 1)), "damage:wipe"), []),
        (Polls().show("n0", "leader").show("n1", "leader"), []),
    ],
)
def test_what_atomic_statuses_prove(polls: Polls, explanations: list[str]) -> None:
    assert [anomaly.explanation for anomaly in polls.atomic().broken().values()] == explanations


def test_a_repeated_atomic_status_is_no_new_evidence() -> None:
    assert follows(1, 1).apply("n1", "a").atomic().verdict() is None
    assert isinstance(follows(1, 2).atomic().verdict(), Valid)
    anomaly = led(1).show("n1", "leader", 1).atomic().broken()[Invariant.ELECTION_SAFETY]
    assert len(anomaly.details) == 2


@pytest.mark.parametrize(
    "statuses",
    [
        pytest.param([("n0", Status(term=1, role="leader"))], id="one leader"),
        pytest.param([(node, Status(role="leader")) for node in "ab"], id="no terms"),
        pytest.param([("n0", Status(term=0))], id="term 0"),
        pytest.param(
            [("n0", Status(term=2, role="pre_candidate")), ("n0", Status(term=1))], id="a pre-vote"
        ),
        pytest.param([(node, Status(applied_index=0, digest=node)) for node in "ab"], id="index 0"),
        pytest.param(
            [("n0", Status(applied_index=1, digest="a")), ("n1", Status(applied_index=1))],
            id="one digest",
        ),
        pytest.param(
            [(node, Status(term=term, role="leader")) for node in "ab" for term in (1, ord(node))]
            + [("n2", Status(term=1))],
            id="both rivals have moved on",
        ),
    ],
)
def test_statuses_that_need_no_further_polls(statuses: list[tuple[str, Status]]) -> None:
    suspected = SuspectedViolations()
    for node, status in statuses:
        suspected.record_status(node, status)
        suspected.record_log(node, [])
    assert not suspected.exist()
