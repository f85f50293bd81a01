"""How long a paced step waits, for each thing that the system may do meanwhile."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.effects import Inject, Undo, WriteEvent
from hearsay.driver.faults.fault_queue import FaultTime
from hearsay.driver.faults.fault_scheduler import FaultScheduler
from hearsay.driver.outbox import Outbox
from hearsay.histories.calls.call import Call, CompareAndSet, Failed, Ok, Outcome, Read, Write
from hearsay.histories.cluster.event import FaultBegan, NodeDied, Note
from tests.hearsay.virtual_run import some_options

ISOLATED = "01 10 02 20"
LIMIT_S = 20
GIVES_UP_S = LIMIT_S + 3
"""A stall is held for one time-out and a margin beyond its limit."""


def held(at_s: float, *, is_required: bool = False) -> FaultTime:
    """Return a fault that is planned to last for a second."""
    return FaultTime(
        at=Nanos(round(at_s * SECOND)),
        duration=Nanos(SECOND),
        waits_for_recovery=at_s > 0,
        holds_until_reaction=True,
        is_required=is_required,
    )


@dataclass
class Script:
    """Faults of one ``kind`` hit n0, which leads, while the calls of ``answers`` are made.

    Attributes:
        answers: Returns the calls of a tenth of a second: "r0 w1 W2" is a read at n0, a write at
            n1, and a write that n2 refuses.  A "c" is a compare-and-set that changes nothing.
        other_kinds: The kinds of the faults that are not of ``kind``, by their numbers.
        first_victims: The nodes that the first fault hits, if these are not ``victims``.
        cuts: The cut "01" is from n0 to n1.
        leaders: The node that the system names as its leader, from each second on.
    """

    answers: Callable[[float], str]
    kind: str = "partition"
    other_kinds: dict[int, str] = field(default_factory=dict)
    cuts: str = ISOLATED
    victims: tuple[str, ...] = ("n0",)
    first_victims: tuple[str, ...] = ()
    leaders: dict[float, str] = field(default_factory=lambda: {0: "n0", 5: "n1"})
    faults: Sequence[FaultTime] = (held(0),)
    dead: str = ""
    took_effect: bool | None = None
    options: dict[str, Any] = field(default_factory=dict)

    def run(self) -> list[tuple[int, int]]:
        """Return the seconds at which each fault began and ended, as the driver would pace them."""
        options = replace(
            some_options(time_limit=30 * SECOND),
            **{"stall_max_ns": LIMIT_S * SECOND, **self.options},
        )
        self._outbox = Outbox()
        self.scheduler = FaultScheduler(self.faults, options, self._outbox)
        self.ended_s = 0.0
        self._ops = count()
        self._times: dict[int, list[int]] = {}
        if self.dead:
            death = NodeDied(time=Nanos(0), node=self.dead, status="", last_lines=())
            self.scheduler.record_node_event(death)

        self._make_calls("r0 w0", Nanos(0))
        for tenths in count():
            now, self.ended_s = Nanos(tenths * 100 * MS), tenths / 10
            if now > options.time_limit and not self.scheduler.prolongs_run:
                break
            if tenths / 10 in self.leaders:
                self.scheduler.record_leader(self.leaders[tenths / 10], next(self._ops), now)
            self._act(now)
            self._make_calls(self.answers(tenths / 10), now)
            if not self.scheduler.prolongs_run and len(self._times) == len(self.faults):
                break
        return [(began, ended) for began, ended in self._times.values()]

    def length_s(self) -> int:
        ((began, ended),) = self.run()
        return ended - began

    def closing_topics(self) -> list[str]:
        """Return the topics of the notes that are journaled when the main phase ends."""
        self.scheduler.end_main_phase(Nanos(round(self.ended_s * SECOND)))
        events = (effect.event for effect in self._outbox.take() if isinstance(effect, WriteEvent))
        return [event.topic for event in events if isinstance(event, Note)]

    def _act(self, now: Nanos) -> None:
        scheduler = self.scheduler
        scheduler.begin_due_step(now)
        for effect in self._outbox.take():
            if isinstance(effect, Inject):
                began = FaultBegan(
                    time=now,
                    fault=effect.fault,
                    kind=self.other_kinds.get(effect.fault, self.kind),
                    nodes=(effect.fault == 0 and self.first_victims) or self.victims,
                    detail="",
                    cuts=tuple((f"n{cut[0]}", f"n{cut[1]}") for cut in self.cuts.split()),
                    leader=self.leaders.get(0),
                )
                scheduler.record_injection(began, next(self._ops), in_background=False)
            elif isinstance(effect, Undo):
                scheduler.record_end(effect.fault, "", self.took_effect, now, next(self._ops))
            else:
                continue
            scheduler.finish_step()
            self._times.setdefault(effect.fault, []).append(round(now / SECOND))

    def _make_calls(self, answers: str, now: Nanos) -> None:
        calls: dict[str, Call] = {"r": Read("k"), "w": Write("k", 1), "c": CompareAndSet("k", 1, 2)}
        for function, node in map(tuple, answers.split()):
            op, call = next(self._ops), calls[function.lower()]
            outcome: Outcome = Ok(None) if function.islower() else Failed("no")
            self.scheduler.record_invocation(op, call, now)
            self.scheduler.record_completion(op, call, outcome, f"n{node}", now)


def switching(before: str, after: str, at_s: float = 5) -> Callable[[float], str]:
    return lambda second: before if second < at_s else after


@pytest.mark.parametrize("leaders", [{0: "n0", 5: "n1"}, {}], ids=["named", "unnamed"])
@pytest.mark.parametrize("cuts", [ISOLATED, "10 20"])
@pytest.mark.parametrize(
    ("before", "after", "length_s"),
    [
        pytest.param("W1", "w1", 6, id="correct"),
        pytest.param("W1 r1 r2", "w1", 6, id="followers read"),
        pytest.param("W1 r0", "r0 w1", 7, id="old leader reads"),
        pytest.param("W1 w0", "w0 w1", 7, id="old leader writes"),
        pytest.param("W1 r0", "w1", 7, id="old leader falls silent"),
        pytest.param("W1 w0", "W1 w0 r1", GIVES_UP_S, id="majority never writes"),
        pytest.param("R1", "R1 w1", GIVES_UP_S, id="majority never reads"),
        pytest.param("W1 c1", "W1 c1", GIVES_UP_S, id="nothing changes"),
    ],
)
def test_a_partition_lasts_until_the_majority_has_served_or_its_limit_has_passed(
    leaders: dict[float, str], cuts: str, before: str, after: str, length_s: int
) -> None:
    assert Script(switching(before, after), cuts=cuts, leaders=leaders).length_s() == length_s


@pytest.mark.parametrize(
    ("time_s", "acknowledged_min", "length_s"),
    [
        pytest.param(8, 50, 20, id="too few answers"),
        pytest.param(8, 10, 16, id="enough answers"),
        pytest.param(30, 50, 16, id="time is left"),
        pytest.param(8, 5000, 27, id="never enough"),
    ],
)
def test_a_run_that_a_stall_has_used_up_goes_on_until_it_has_enough_answers(
    time_s: int, acknowledged_min: int, length_s: int
) -> None:
    options = {"time_limit": time_s * SECOND, "acknowledged_min": acknowledged_min}
    script = Script(switching("W1", "w1", at_s=15), options=options)
    assert script.length_s() == length_s


@pytest.mark.parametrize("cuts", ["20 02 21 12", "01 10"], ids=["follower", "bridge"])
@pytest.mark.parametrize("answers", ["W1 w0", "w0 c0", "w0 R2"])
def test_a_system_that_goes_on_serving_pays_nothing(cuts: str, answers: str) -> None:
    script = Script(lambda _: f"{answers} r0", cuts=cuts, leaders={0: "n0"})
    assert script.length_s() == 1


def test_a_refusal_just_after_each_success_is_no_stall() -> None:
    answers = switching("r0 w0 W1", "r0 w0")
    assert Script(answers, cuts="20 02 21 12", leaders={0: "n0"}).length_s() == 1


def test_calls_that_change_nothing_do_not_wait_for_a_write() -> None:
    assert Script(lambda _: "c0 r0", cuts="20 02 21 12", leaders={0: "n0"}).length_s() == 1


@pytest.mark.parametrize("failover_time_s", [2, 12, 60])
def test_a_new_leader_may_wait_for_a_lease_whatever_the_failover_time(failover_time_s: int) -> None:
    options = {"failover_time_ns": failover_time_s * SECOND}
    assert Script(switching("W1", "w1", at_s=18), options=options).length_s() == 19


def test_a_stall_that_begins_while_a_follower_is_away_is_awaited() -> None:
    answers = switching("w0 w0 w0", "W0 r0", at_s=0.6)
    assert Script(answers, cuts="20 02 21 12", leaders={0: "n0"}).length_s() == GIVES_UP_S + 1


def test_at_a_low_rate_the_fault_waits_for_a_call_after_the_limit() -> None:
    script = Script(lambda second: "W1" if second % 9 == 0 else "")
    assert script.length_s() == 27


def test_a_late_answer_to_an_earlier_write_is_no_service() -> None:
    class LateAnswer(Script):
        def _make_calls(self, answers: str, now: Nanos) -> None:
            if now == 2 * SECOND:
                self.scheduler.record_completion(1, Write("k", 1), Ok(), "n1", now)
            super()._make_calls(answers, now)

    assert LateAnswer(lambda _: "W1").length_s() == GIVES_UP_S + 2


@pytest.mark.parametrize(
    ("changes", "length_s"),
    [
        pytest.param({"kind": "kill", "cuts": "", "victims": ("n0", "n1")}, 1, id="no majority"),
        pytest.param({"kind": "slow", "cuts": ""}, 4, id="degraded"),
        pytest.param({"dead": "n1"}, 12, id="another node is dead"),
        pytest.param({"options": {"automatic_failover": False}}, 12, id="no failover"),
        pytest.param({"options": {"node_count": 2}, "cuts": "01 10"}, 12, id="pair"),
        pytest.param(
            {"options": {"node_count": 2, "failover_time_ns": 40 * SECOND}, "cuts": "01 10"},
            40,
            id="slow pair",
        ),
        pytest.param(
            {"options": {"failover_time_ns": 6 * SECOND}, "kind": "slow", "cuts": ""},
            2,
            id="degraded and fast",
        ),
    ],
)
def test_the_limit_is_not_awaited_if_the_rule_demands_nothing(
    changes: dict[str, Any], length_s: int
) -> None:
    assert Script(lambda _: "W1", leaders={0: "n0"}, **changes).length_s() == length_s


def test_without_automatic_failover_the_old_leader_may_go_on_serving() -> None:
    script = Script(lambda _: "w0 W1", leaders={0: "n0"}, options={"automatic_failover": False})
    assert script.length_s() == 1


def test_a_pair_that_does_not_fail_over_is_awaited_only_once() -> None:
    script = Script(
        lambda _: "w0",
        cuts="01 10",
        leaders={0: "n0"},
        faults=[held(0), held(2)],
        options={"node_count": 2},
    )
    assert script.run() == [(0, 12), (13, 14)]


@pytest.mark.parametrize(
    ("node_count", "leaders", "is_awaited"),
    [
        pytest.param(2, {0: "n0", 1: "n1"}, False, id="the pair has failed over"),
        pytest.param(2, {0: "n0"}, True, id="the standby is still there"),
        pytest.param(3, {0: "n0", 1: "n1"}, True, id="no pair"),
    ],
)
def test_a_pair_that_has_used_up_its_standby_is_awaited_for_no_further_kind(
    *, node_count: int, leaders: dict[float, str], is_awaited: bool
) -> None:
    script = Script(
        switching("w1", "", at_s=4),
        kind="kill",
        other_kinds={2: "pause"},
        cuts="",
        leaders=leaders,
        faults=[held(0), held(3), held(5)],
        options={"node_count": node_count, "time_limit": 90 * SECOND},
    )
    *_, (began, ended) = script.run()
    assert (ended - began > 1) == is_awaited


@pytest.mark.parametrize(
    "other_kinds",
    [
        pytest.param({2: "slow"}, id="slow links need no standby"),
        pytest.param({1: "slow", 2: "pause"}, id="slow links say nothing about the standby"),
    ],
)
def test_only_faults_that_leave_no_majority_depend_on_the_standby(
    other_kinds: dict[int, str],
) -> None:
    script = Script(
        switching("w1", "", at_s=4),
        kind="kill",
        other_kinds=other_kinds,
        cuts="",
        leaders={0: "n0", 1: "n1"},
        faults=[held(0), held(3), held(5)],
        options={"node_count": 2, "time_limit": 90 * SECOND},
    )
    *_, (began, ended) = script.run()
    assert ended - began > 1


def test_a_fault_waits_until_the_system_names_its_new_leader() -> None:
    assert Script(lambda _: "w1").length_s() == 6
    assert Script(lambda _: "w1", leaders={0: "n0", 1: "", 5: "n1"}).length_s() == 6


def test_no_fault_begins_after_a_stall_beyond_the_limit() -> None:
    script = Script(switching("W1", "w1", at_s=GIVES_UP_S + 1), faults=[held(0), held(2)])
    assert script.run() == [(0, GIVES_UP_S)]


@pytest.mark.parametrize(("kind", "next_s"), [("pause", []), ("membership:remove", [26])])
def test_no_fault_begins_while_the_system_stalls_without_one(kind: str, next_s: list[int]) -> None:
    script = Script(
        lambda second: "W1 r1" if 1.5 < second < 26 else "w1 w1",
        kind=kind,
        cuts="",
        leaders={},
        faults=[held(0), held(2)],
    )
    assert [began for began, _ in script.run()[1:]] == next_s


def test_the_next_fault_waits_for_enough_successes() -> None:
    script = Script(
        lambda second: "w1" if second < 1 or second % 1 == 0 else "",
        leaders={},
        faults=[held(0), held(2)],
    )
    assert script.run()[1][0] == 10


@pytest.mark.parametrize(("is_required", "count"), [(False, 1), (True, 2)])
def test_only_a_required_fault_begins_after_the_time_limit(
    *, is_required: bool, count: int
) -> None:
    script = Script(
        switching("W1", "w1"),
        faults=[held(0), held(2, is_required=is_required)],
        options={"time_limit": 4 * SECOND},
    )
    assert len(script.run()) == count


def test_only_a_fault_that_is_active_or_required_prolongs_the_run() -> None:
    options = {"time_limit": 3 * SECOND}
    script = Script(lambda _: "w1 w1", leaders={}, faults=[held(0), held(9)], options=options)
    assert script.run() == [(0, 1)]
    assert script.ended_s < 4

    scheduler = FaultScheduler([held(9)], some_options(), Outbox())
    assert not scheduler.prolongs_run


def overlapping(at_s: float, duration_s: int) -> FaultTime:
    return replace(held(at_s), duration=Nanos(duration_s * SECOND), waits_for_recovery=False)


def test_a_stall_beyond_the_limit_is_awaited_only_once() -> None:
    script = Script(lambda _: "W1", faults=[overlapping(0, 2), overlapping(1, 2)])
    assert [ended for _, ended in script.run()] == [GIVES_UP_S + 1, GIVES_UP_S + 2]


def test_a_fault_that_can_no_longer_begin_makes_way_for_the_end_of_another() -> None:
    faults = [overlapping(0, 3), held(1)]
    script = Script(switching("W1", "w1", at_s=25), kind="slow", cuts="", faults=faults)
    script.options = {"time_limit": 3 * SECOND}
    assert script.run() == [(0, 4)]


def test_a_long_stall_that_nothing_forbids_does_not_stop_the_faults() -> None:
    script = Script(
        switching("W1", "w1 w1", at_s=GIVES_UP_S + 0.5),
        kind="slow",
        cuts="",
        leaders={},
        faults=[overlapping(0, GIVES_UP_S), held(GIVES_UP_S + 1)],
    )
    assert len(script.run()) == 2


def test_the_next_fault_waits_until_the_system_names_a_leader() -> None:
    leaders = {0: "n0", 0.2: "n1", 1.5: "", 5: "n1"}
    script = Script(lambda _: "w1 w1", leaders=leaders, faults=[held(0), held(2)])
    assert script.run()[1][0] == 5


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param({"first_victims": ("n0", "n1")}, id="no majority was left"),
        pytest.param({"leaders": {0: "n0", 0.5: "n1", 13: "n0"}}, id="a failover without calls"),
    ],
)
def test_a_fault_that_could_show_no_reaction_does_not_shorten_the_next(
    changes: dict[str, Any],
) -> None:
    script = Script(
        switching("", "w1 w1", at_s=13),
        kind="kill",
        cuts="",
        faults=[held(0), held(2)],
        **{"leaders": {0: "n0"}, **changes},
    )
    _, (began, ended) = script.run()
    assert ended - began > 1


def test_no_fault_begins_in_a_bisection() -> None:
    outbox = Outbox()
    scheduler = FaultScheduler([held(0)], some_options(), outbox)
    scheduler.skip_new_faults("this is a bisection")
    scheduler.begin_due_step(Nanos(0))
    assert not any(isinstance(effect, Inject) for effect in outbox.take())


def test_the_next_fault_of_a_paced_run_is_due_at_its_planned_time() -> None:
    scheduler = FaultScheduler([overlapping(2, 1)], some_options(), Outbox())
    assert scheduler.next_due() == 2 * SECOND
    assert 2 * SECOND in scheduler.next_times()


def test_a_fault_that_was_held_gets_the_duration_that_it_had() -> None:
    script = Script(switching("W1", "w1 w1"))
    script.run()
    (fault,) = script.scheduler.queue.faults
    assert (round(fault.duration / SECOND), fault.holds_until_reaction) == (6, False)


@pytest.mark.parametrize("after", ["W1 w0", ""], ids=["refused", "blocked"])
def test_a_stall_that_begins_while_the_fault_waits_for_something_else_is_awaited(
    after: str,
) -> None:
    class Blocking(Script):
        def _make_calls(self, answers: str, now: Nanos) -> None:
            super()._make_calls(answers, now)
            if now == 2 * SECOND:
                self.scheduler.record_invocation(next(self._ops), Write("k", 1), now)

    options = {"failover_time_ns": 4 * SECOND}
    script = Blocking(switching("w1 w0", after, at_s=2), leaders={0: "n0"}, options=options)
    assert script.length_s() > LIMIT_S // 2


def test_the_run_goes_on_while_its_last_fault_is_injected() -> None:
    scheduler = FaultScheduler([held(0, is_required=True)], some_options(), Outbox())
    scheduler.begin_due_step(Nanos(0))
    assert scheduler.prolongs_run


def test_a_required_fault_begins_however_slow_the_system_is() -> None:
    faults = [held(0), held(2, is_required=True)]
    script = Script(switching("W1", "w1", at_s=15), faults=faults, options={"time_limit": SECOND})
    assert len(script.run()) == 2


@pytest.mark.parametrize(
    ("is_required", "took_effect", "count", "topics"),
    [
        pytest.param(True, True, 1, ["untried-faults"], id="required"),
        pytest.param(False, True, 1, [], id="optional"),
        pytest.param(True, False, 2, [], id="the partition cut nothing"),
    ],
)
def test_the_journal_says_if_a_stall_has_kept_a_required_fault_from_beginning(
    *, is_required: bool, took_effect: bool, count: int, topics: list[str]
) -> None:
    faults = [held(0), held(2, is_required=is_required)]
    script = Script(lambda _: "W1 w0", faults=faults, took_effect=took_effect)
    assert len(script.run()) == count
    assert script.closing_topics() == topics


def test_reads_that_stall_beyond_the_limit_are_waited_for_although_they_once_succeeded() -> None:
    def answers(second: float) -> str:
        if second <= 2:
            return "r1"
        if second < 23:
            return "R0"
        return "R0 w1" if second < 24.5 else "r1 w1"

    script = Script(
        answers,
        faults=[held(0), held(2, is_required=True)],
        options={"failover_time_ns": 30 * SECOND},
    )
    assert len(script.run()) == 2


def test_a_required_fault_is_given_up_if_the_system_may_stall_for_ever() -> None:
    script = Script(
        lambda _: "r1 W1",
        faults=[held(1, is_required=True)],
        dead="n0",
        options={"automatic_failover": False},
    )
    assert script.run() == []
    assert 30 < script.ended_s < 31
    assert "untried-faults" in script.closing_topics()
