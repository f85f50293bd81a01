"""The rules for simulated traces: one scenario breaks each rule, and another obeys it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.liveness.simulated_traces import StepLimits, check_simulated_traces
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Valid
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, NodeDied, Note
from hearsay.histories.cluster.trace import (
    Appended,
    Committed,
    NodeEvent,
    Resigned,
    RoleChanged,
    SnapshotInstalled,
    Stopped,
    TermAdopted,
    Voted,
)
from tests.checker.raft.scripts import booted
from tests.interferences import paused

TIMEOUT: Final = StepLimits(election_ns=100, step_down_ns=20, commit_ns=30)
Scenario = dict[str, list[NodeEvent]]


def quiet() -> Scenario:
    """Return the traces of three nodes, of which n0 leads term 1 from time 10 to the end (1000)."""
    return {
        "n0": [booted(), RoleChanged(at=10, role="leader", term=1)],
        "n1": [booted()],
        "n2": [booted()],
    }


def fault(
    kind: str, nodes: tuple[str, ...], since: int, until: int, detail: str = ""
) -> list[Event]:
    return [
        FaultBegan(time=Nanos(since), fault=0, kind=kind, nodes=nodes, detail=detail),
        FaultEnded(time=Nanos(until), fault=0, evidence=""),
    ]


def kinds(narrative: Scenario, events: Sequence[Event]) -> set[str]:
    """Return the kinds of the anomalies that ``found`` returns."""
    return {anomaly.kind for anomaly in found(narrative, events)}


def found(
    narrative: Scenario, events: Sequence[Event], limits: StepLimits = TIMEOUT
) -> tuple[Anomaly, ...]:
    """Check the traces of a run that ends at 1000 ns, and return the anomalies.

    Assert that each anomaly names the broken rule, at least one node, and a time.
    """
    end = Note(time=Nanos(1000), text="the end")
    verdict = check_simulated_traces([*events, end], narrative, limits)
    if isinstance(verdict, Valid):
        return ()
    assert isinstance(verdict, Invalid), verdict
    for anomaly in verdict.anomalies:
        assert kind_named(anomaly.kind).rule, anomaly
        assert anomaly.nodes, anomaly
        assert anomaly.at is not None, anomaly
    return verdict.anomalies


def test_a_cluster_that_goes_on_is_valid() -> None:
    assert kinds(quiet(), fault("kill", ("n1",), 200, 400)) == set()


def test_a_majority_without_faults_needs_a_leader() -> None:
    narrative = quiet()
    narrative["n0"].append(Stopped(at=200, reason="killed"))
    events = fault("kill", ("n0",), 200, 400)
    assert kinds(narrative, events) == {"no leader"}
    narrative["n1"].append(RoleChanged(at=250, role="leader", term=2))
    assert kinds(narrative, events) == set()


def test_nobody_needs_to_lead_while_hearsay_and_its_proxies_do_not_run() -> None:
    narrative = quiet()
    narrative["n0"].append(RoleChanged(at=300, role="follower", term=1))
    narrative["n1"].append(RoleChanged(at=750, role="leader", term=2))
    assert kinds(narrative, []) == {"needless election"}
    assert kinds(narrative, [paused(250, 700)]) == set()


def test_a_leader_that_crashed_leads_no_more_when_it_is_back() -> None:
    narrative = quiet()
    narrative["n0"].append(booted(400))
    events = fault("kill", ("n0",), 380, 401)
    assert kinds(narrative, events) == {"no leader"}
    narrative["n2"].append(RoleChanged(at=460, role="leader", term=2))
    assert kinds(narrative, events) == set()


def test_a_leader_leads_on_until_it_crashes_although_nothing_reports_it() -> None:
    narrative = quiet()
    narrative["n0"].append(booted(900))
    assert kinds(narrative, fault("kill", ("n0",), 880, 901)) == set()


def test_a_leader_is_there_until_the_very_moment_of_its_fault() -> None:
    narrative = quiet()
    narrative["n0"] += [booted(TIMEOUT.election_ns), RoleChanged(at=150, role="leader", term=2)]
    events = fault("kill", ("n0",), TIMEOUT.election_ns, TIMEOUT.election_ns)
    assert kinds(narrative, events) == set()


def test_a_fault_shorter_than_the_timeout_needs_none() -> None:
    narrative = quiet()
    narrative["n0"] += [
        Stopped(at=200, reason="killed"),
        booted(290),
        RoleChanged(at=300, role="leader", term=2),
    ]
    assert kinds(narrative, fault("kill", ("n0",), 200, 290)) == set()


def test_nothing_is_expected_without_a_majority_without_faults_or_in_loss() -> None:
    narrative = quiet()
    narrative["n0"].append(RoleChanged(at=200, role="follower", term=1))
    narrative["n1"].append(RoleChanged(at=450, role="leader", term=2))
    for events in (
        fault("lossy", ("n0",), 150, 400),
        fault("partition:isolate", ("n1", "n2"), 150, 400),
        fault("damage:wipe", ("n1",), 50, 60),
    ):
        assert kinds(narrative, events) == set(), events


def test_nodes_may_wait_for_what_their_clocks_had_shown_before_they_went_back() -> None:
    narrative = quiet()
    narrative["n0"].append(Stopped(at=200, reason="killed"))
    killed = fault("kill", ("n0",), 200, 400)
    assert kinds(narrative, [*fault("clock:strobe", ("n1",), 50, 100), *killed]) == set()
    assert kinds(narrative, [*fault("clock:rate", ("n1",), 50, 100), *killed]) == {"no leader"}


def test_a_leader_without_faults_is_not_replaced() -> None:
    narrative = quiet()
    narrative["n0"].append(TermAdopted(at=410, term=2))
    narrative["n1"].append(RoleChanged(at=420, role="leader", term=2))
    narrative["n2"].append(TermAdopted(at=405, term=2))
    (anomaly,) = found(narrative, fault("partition:isolate", ("n2",), 200, 400))
    assert anomaly.kind == "needless election"
    assert anomaly.explanation.endswith(": n2 had begun term 2 at 0.000 s")
    assert anomaly.nodes == ("n2",), "not the leader, which had to obey"
    assert kinds(narrative, fault("partition:isolate", ("n0",), 395, 408)) == set()


def test_a_leader_that_was_handed_over_is_meant_to_go() -> None:
    narrative = quiet()
    narrative["n0"].append(TermAdopted(at=410, term=2))
    narrative["n1"] += [
        RoleChanged(at=405, role="candidate", term=2),
        RoleChanged(at=420, role="leader", term=2),
    ]
    assert kinds(narrative, fault("membership:transfer", ("n1",), 421, 421)) == set()


def test_how_a_node_was_chosen_does_not_matter() -> None:
    note = "random node, because no leader is known"
    narrative = quiet()
    narrative["n0"].append(TermAdopted(at=500, term=2))
    narrative["n1"].append(RoleChanged(at=510, role="leader", term=2))
    assert kinds(narrative, fault("membership:transfer", ("n1",), 520, 560, note)) == set()
    led_on = quiet()
    cut = fault("partition:isolate", ("n0",), 200, 250, f"{note}; n0 <-x-> n1")
    assert kinds(led_on, cut) == {"leads without a majority"}


def test_node_asked_to_lead_has_to_win() -> None:
    narrative = quiet()
    narrative["n0"].append(TermAdopted(at=410, term=2))
    narrative["n1"].append(RoleChanged(at=405, role="candidate", term=2))
    narrative["n2"].append(RoleChanged(at=450, role="leader", term=3))
    events = fault("membership:transfer", ("n1",), 451, 451)
    (anomaly,) = found(narrative, events)
    assert anomaly.kind == "leadership transfer failed"
    assert anomaly.nodes == ("n0",), "the leader chose whom to ask"
    assert anomaly.explanation == (
        "n0, the leader of term 1, handed over to n1, but nobody won the election of term 2"
    )


def test_a_leader_that_is_cut_off_gives_up() -> None:
    narrative = quiet()
    events = fault("partition:isolate", ("n0",), 200, 250)
    assert kinds(narrative, events) == {"leads without a majority"}
    narrative["n0"] += [
        RoleChanged(at=215, role="follower", term=1),
        RoleChanged(at=260, role="leader", term=2),
    ]
    assert kinds(narrative, events) == set()


@pytest.mark.parametrize(
    ("node", "since", "until", "is_late"),
    [
        ("n0", 200, 250, False),
        ("n0", 190, 240, False),
        ("n0", 220, 240, False),
        ("n0", 200, 230, True),
        ("n0", 225, 250, True),
        ("n0", 100, 150, True),
        ("n1", 200, 250, True),
    ],
)
def test_a_leader_must_step_down_only_after_running_for_long_enough(
    node: str, since: int, until: int, is_late: bool
) -> None:
    events: list[FaultBegan | FaultEnded] = [
        FaultBegan(time=Nanos(200), fault=0, kind="partition:isolate", nodes=("n0",), detail=""),
        FaultBegan(time=Nanos(since), fault=1, kind="pause", nodes=(node,), detail=""),
        FaultEnded(time=Nanos(250), fault=0, evidence=""),
        FaultEnded(time=Nanos(until), fault=1, evidence=""),
    ]
    events.sort(key=lambda event: event.time)
    assert kinds(quiet(), events) == ({"leads without a majority"} if is_late else set())


def test_one_whose_links_are_only_slow_may_lead_on() -> None:
    slow = fault("partition:slow", ("n0",), 200, 250, "leader; 5 ± 1 ms: n0 <-x-> n1")
    assert kinds(quiet(), slow) == set()


def test_entry_that_a_leader_appends_is_committed_everywhere() -> None:
    narrative = quiet()
    narrative["n0"].append(Appended(at=300, index=1, term=1, digest=0))
    assert kinds(narrative, ()) == {"nothing is committed"}
    for node in ("n0", "n1"):
        narrative[node].append(Committed(at=310, index=1, term=1, leader_term=None))
    assert kinds(narrative, ()) == {"a node falls behind"}
    assert kinds(narrative, fault("kill", ("n2",), 100, 150)) == set()
    narrative["n2"].append(Committed(at=330, index=1, term=1, leader_term=None))
    assert kinds(narrative, ()) == set()


def test_a_commit_of_a_later_entry_counts_as_well() -> None:
    narrative = quiet()
    for index, at in ((1, 300), (2, 400)):
        narrative["n0"].append(Appended(at=at, index=index, term=1, digest=0))
        for events in narrative.values():
            events.append(Committed(at=at + 10, index=index, term=1, leader_term=None))
    assert kinds(narrative, ()) == set()


def test_a_commit_counts_although_the_node_learns_less_after_a_restart() -> None:
    narrative = quiet()
    narrative["n0"].append(Appended(at=300, index=2, term=1, digest=0))
    for events in narrative.values():
        events.append(Committed(at=310, index=2, term=1, leader_term=None))
    narrative["n2"] += [
        replace(booted(), at=600),
        Committed(at=610, index=1, term=1, leader_term=None),
        Committed(at=620, index=2, term=1, leader_term=None),
    ]
    assert kinds(narrative, fault("kill", ("n2",), 500, 600)) == set()


def test_a_snapshot_brings_what_it_replaces() -> None:
    narrative = quiet()
    narrative["n0"].append(Appended(at=300, index=1, term=1, digest=0))
    for node in ("n0", "n1"):
        narrative[node].append(Committed(at=310, index=1, term=1, leader_term=None))
    narrative["n2"].append(SnapshotInstalled(at=320, index=1, term=1, log_digest=0, image_digest=0))
    assert kinds(narrative, ()) == set()


def test_whoever_the_leader_does_not_hear_gets_entries_all_the_same() -> None:
    narrative = quiet()
    narrative["n0"].append(Appended(at=300, index=1, term=1, digest=0))
    for node in ("n0", "n1"):
        narrative[node].append(Committed(at=310, index=1, term=1, leader_term=None))
    assert kinds(narrative, fault("partition:shun", ("n2",), 200, 400)) == {"a node falls behind"}


def test_a_leader_may_go_if_those_whom_it_still_heard_are_taken_away() -> None:
    narrative = quiet()
    narrative["n0"] += [
        RoleChanged(at=405, role="follower", term=1),
        RoleChanged(at=705, role="leader", term=2),
    ]
    shunned = fault("partition:shun", ("n2",), 380, 700)
    assert kinds(narrative, shunned) == {"needless election", "no leader"}
    for kind in ("partition:isolate", "kill", "partition:shun"):
        began, ended = fault(kind, ("n1",), 390, 690)
        began, ended = replace(began, fault=1), replace(ended, fault=1)
        assert kinds(narrative, [shunned[0], began, ended, shunned[1]]) == set(), kind


def test_time_outs_are_drawn() -> None:
    def campaigns(waits: Sequence[int]) -> list[NodeEvent]:
        """Return the trace of a node that campaigns in vain after each pause in ``waits``."""
        events: list[NodeEvent] = [booted()]
        at = 0
        for term, wait in enumerate(waits, 1):
            at += wait
            events += [
                RoleChanged(at=at, role="pre_candidate", term=term - 1),
                RoleChanged(at=at, role="candidate", term=term),
                Voted(at=at, term=term, candidate="n1"),
            ]
        return events

    narrative = quiet()
    narrative["n1"] = campaigns([100] * 5)
    (anomaly,) = found(narrative, ())
    assert (anomaly.kind, anomaly.since, anomaly.at) == (
        "election time-outs are not random",
        100,
        500,
    )
    narrative["n1"] = campaigns([100, 100, 100, 100, 101])
    assert kinds(narrative, ()) == {"election time-outs are not random"}
    assert kinds(narrative, fault("pause", ("n1",), 350, 400)) == set(), (
        "the fault chose the moment"
    )
    narrative["n1"] = campaigns([100, 100, 100, 100, 150])
    assert kinds(narrative, ()) == set()
    narrative["n1"] = campaigns([100] * 4)
    assert kinds(narrative, ()) == set()


def test_a_node_that_died_is_not_waited_for() -> None:
    narrative = quiet()
    narrative["n2"].append(Stopped(at=100, reason="broken"))
    narrative["n0"].append(Appended(at=300, index=1, term=1, digest=0))
    for node in ("n0", "n1"):
        narrative[node].append(Committed(at=310, index=1, term=1, leader_term=None))
    death = NodeDied(time=Nanos(100), node="n2", status="broken", last_lines=())
    assert kinds(narrative, [death]) == set()


def test_a_run_too_short_for_any_leader_says_nothing() -> None:
    silent = {node: [booted()] for node in ("n0", "n1", "n2")}
    assert isinstance(check_simulated_traces([], silent, TIMEOUT), Inconclusive)


def test_a_leader_that_is_cut_off_is_no_leader_for_the_majority() -> None:
    assert "no leader" in kinds(quiet(), fault("partition:isolate", ("n0",), 200, 400))


def test_a_term_that_began_only_after_a_step_down_did_not_cause_it() -> None:
    narrative = quiet()
    narrative["n0"].append(RoleChanged(at=300, role="follower", term=1))
    narrative["n1"] += [TermAdopted(at=310, term=2), RoleChanged(at=320, role="leader", term=2)]
    (anomaly,) = found(narrative, ())
    assert anomaly.nodes == ("n0",)


def test_a_single_node_that_is_isolated_may_lead_on() -> None:
    assert kinds({"n0": quiet()["n0"]}, fault("partition:isolate", ("n0",), 200, 250)) == set()


def test_a_leader_need_not_step_down_while_hearsay_does_not_run() -> None:
    began, ended = fault("partition:isolate", ("n0",), 200, 250)
    assert kinds(quiet(), [began, paused(205, 245), ended]) == set()


def lost_campaign() -> Scenario:
    """Return traces in which n1 campaigns at 405 without a pre-vote, and n2 wins the next term."""
    narrative = quiet()
    narrative["n0"].append(Stopped(at=410, reason="stopped"))
    narrative["n1"].append(RoleChanged(at=405, role="candidate", term=2))
    narrative["n2"].append(RoleChanged(at=450, role="leader", term=3))
    return narrative


TRANSFER_TO_N1: Final = fault("membership:transfer", ("n1",), 451, 451)


def test_a_lost_campaign_is_no_failed_transfer_if_nobody_asked_for_one() -> None:
    assert kinds(lost_campaign(), TRANSFER_TO_N1) == {"leadership transfer failed"}
    assert kinds(lost_campaign(), ()) == set()


def test_a_campaign_after_a_pre_vote_is_no_transfer() -> None:
    narrative = lost_campaign()
    narrative["n1"].insert(1, RoleChanged(at=400, role="pre_candidate", term=2))
    assert kinds(narrative, TRANSFER_TO_N1) == set()


def test_the_target_of_a_transfer_may_lose_if_a_fault_has_just_hit_it() -> None:
    assert kinds(lost_campaign(), [*fault("pause", ("n1",), 380, 400), *TRANSFER_TO_N1]) == set()


@pytest.mark.parametrize(("since", "term"), [(450, 2), (400, 4)])
def test_a_leader_of_a_later_time_or_term_did_not_ask_for_the_transfer(
    since: int, term: int
) -> None:
    narrative = lost_campaign()
    narrative["n1"][-1] = RoleChanged(at=405, role="candidate", term=3)
    narrative["n2"][-1] = RoleChanged(at=since, role="leader", term=term)
    (anomaly,) = found(narrative, TRANSFER_TO_N1)
    assert anomaly.nodes == ("n0",)


def test_a_failed_transfer_says_that_its_target_lacked_entries() -> None:
    narrative = lost_campaign()
    narrative["n0"].insert(2, Appended(at=400, index=1, term=1, digest=0))
    (anomaly,) = found(narrative, TRANSFER_TO_N1)
    assert anomaly.explanation.endswith(": n1 had only 0 of the leader's 1 entries")


def test_a_leader_that_stops_soon_after_an_append_need_not_commit_it() -> None:
    narrative = quiet()
    narrative["n0"] += [Appended(at=300, index=1, term=1, digest=0), Stopped(at=310, reason="done")]
    assert kinds(narrative, ()) == set()


def test_a_leader_that_is_paused_need_not_commit() -> None:
    narrative = quiet()
    narrative["n0"].append(Appended(at=300, index=1, term=1, digest=0))
    assert kinds(narrative, fault("pause", ("n0",), 305, 340)) == set()


@pytest.mark.parametrize(("elected", "is_late"), [(300, False), (301, True)])
def test_a_leader_must_be_elected_by_the_deadline(elected: int, *, is_late: bool) -> None:
    narrative = quiet()
    narrative["n0"].append(Stopped(at=200, reason="killed"))
    narrative["n1"].append(RoleChanged(at=elected, role="leader", term=2))
    assert bool(kinds(narrative, fault("kill", ("n0",), 200, 300))) == is_late


@pytest.mark.parametrize(("stopped", "is_leaderless"), [(49, True), (50, False)])
def test_a_leader_counts_if_it_leads_in_the_second_half_of_the_limit(
    stopped: int, *, is_leaderless: bool
) -> None:
    narrative = quiet()
    narrative["n0"].append(Stopped(at=stopped, reason="done"))
    assert bool(kinds(narrative, ())) == is_leaderless


def test_a_time_without_a_majority_does_not_explain_the_time_after_it() -> None:
    narrative = quiet()
    narrative["n0"].append(Stopped(at=200, reason="killed"))
    assert kinds(narrative, fault("kill", ("n0", "n1"), 200, 400)) == {"no leader"}


def test_a_leader_that_dies_was_not_deposed() -> None:
    narrative = quiet()
    narrative["n0"] += [Voted(at=300, term=1, candidate="n0"), booted(400)]
    assert kinds(narrative, ()) == set()


@pytest.mark.parametrize(("may_resign", "needless"), [(False, [300, 500]), (True, [500])])
def test_only_a_resignation_that_the_limits_allow_is_tolerated(
    needless: list[int], *, may_resign: bool
) -> None:
    narrative = quiet()
    narrative["n0"] += [
        Resigned(at=300, reason="slow", successor="n1"),
        RoleChanged(at=300, role="follower", term=1),
        RoleChanged(at=310, role="leader", term=2),
        RoleChanged(at=500, role="follower", term=2),
    ]
    limits = StepLimits(election_ns=100, step_down_ns=20, commit_ns=30, may_resign=may_resign)
    assert [anomaly.at for anomaly in found(narrative, (), limits)] == needless


@pytest.mark.parametrize("end", [Stopped(at=200, reason=""), TermAdopted(at=200, term=2)])
def test_a_leadership_that_a_fault_ended_does_not_explain_the_next_one(end: NodeEvent) -> None:
    narrative = quiet()
    narrative["n0"].append(end)
    narrative["n1"] += [RoleChanged(at=210, role="leader", term=2), TermAdopted(at=500, term=3)]
    narrative["n2"].append(TermAdopted(at=499, term=3))
    assert kinds(narrative, fault("pause", ("n0",), 190, 205)) == {"needless election"}


def test_each_isolation_that_is_long_enough_is_checked() -> None:
    began, ended = fault("partition:isolate", ("n0",), 100, 150)
    events = [
        *fault("partition:isolate", ("n0",), 50, 55),
        *(began, paused(105, 145), ended),
        *fault("partition:isolate", ("n0",), 200, 220),
    ]
    assert [(anomaly.since, anomaly.at) for anomaly in found(quiet(), events)] == [(200, 220)]


def test_a_failed_transfer_is_found_after_others_and_blames_the_latest_leader() -> None:
    narrative = quiet()
    narrative["n0"].append(TermAdopted(at=200, term=2))
    narrative["n1"] += [
        RoleChanged(at=at, role=role, term=term)
        for at, role, term in [
            *((200, "candidate", 2), (205, "leader", 2), (250, "follower", 2)),
            *((300, "candidate", 3), (310, "follower", 3)),  # The pause excuses this one.
            (600, "candidate", 5),
        ]
    ]
    narrative["n2"].append(RoleChanged(at=320, role="leader", term=4))
    events = [*fault("pause", ("n1",), 315, 318), *TRANSFER_TO_N1]
    assert [(anomaly.nodes, anomaly.at) for anomaly in found(narrative, events)] == [(("n2",), 600)]


@pytest.mark.parametrize(
    ("committed", "healed", "is_late"), [(330, 200, False), (331, 200, True), (331, 290, False)]
)
def test_a_leader_must_commit_in_time_unless_a_follower_has_only_just_come_back(
    committed: int, healed: int, *, is_late: bool
) -> None:
    narrative = quiet()
    narrative["n0"] += [Appended(300, 1, 1, 0), Committed(committed, 1, 1, leader_term=1)]
    assert bool(kinds(narrative, fault("kill", ("n1", "n2"), 150, healed))) == is_late


def entry(at: int, index: int) -> Appended:
    return Appended(at=at, index=index, term=1, digest=0)


def commit(at: int, index: int) -> Committed:
    return Committed(at=at, index=index, term=1, leader_term=1)


DEPOSED: Final = RoleChanged(at=220, role="follower", term=1)


@pytest.mark.parametrize(
    ("leader", "slow_node", "killed", "is_stalled"),
    [
        pytest.param([entry(210, 1)], [], ("n2",), True, id="never fetched"),
        pytest.param([entry(210, 1), commit(600, 1)], [], ("n2",), False, id="committed"),
        pytest.param([], [], ("n2",), False, id="nothing to commit"),
        pytest.param([entry(500, 1)], [], ("n2",), False, id="written too late"),
        pytest.param([entry(210, 1)], [], ("n1", "n2"), False, id="no majority"),
        pytest.param([DEPOSED], [], ("n2",), True, id="never elected"),
        pytest.param([entry(210, 1), DEPOSED], [entry(600, 1)], ("n2",), False, id="catches up"),
        pytest.param([entry(210, 1)], [entry(600, 1)], ("n2",), True, id="fetched in vain"),
    ],
)
def test_a_majority_that_needs_a_slow_node_commits_or_catches_up(
    leader: list[NodeEvent],
    slow_node: list[NodeEvent],
    killed: tuple[str, ...],
    *,
    is_stalled: bool,
) -> None:
    traces = quiet()
    traces["n0"] += leader
    traces["n1"] += slow_node
    events: list[Event] = [
        FaultBegan(time=Nanos(100), fault=0, kind="disk:slow", nodes=("n1",), detail=""),
        FaultBegan(time=Nanos(200), fault=1, kind="kill", nodes=killed, detail=""),
        Note(time=Nanos(1000), text="the end"),
    ]
    assert isinstance(check_simulated_traces(events, traces, TIMEOUT), Valid)
    verdict = check_simulated_traces(events, traces, TIMEOUT, degraded_commit_ns=600)
    assert isinstance(verdict, Invalid if is_stalled else Valid)
