"""The steps at the end of a run, and when each of them is cut short or left out."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import chain, pairwise

import pytest

from hearsay.base.units import MS, SECOND, Nanos
from hearsay.driver.effects import AwaitCatchUp, ProbeConnectivity
from hearsay.driver.ending.ending import CATCH_UP_AFTER_WRITES_NS, CATCH_UP_MARGIN
from hearsay.driver.ending.final_reads import FUTILE_ROUND_NS
from hearsay.driver.read_back import ReadBack
from hearsay.driver.run_state import Phase
from hearsay.histories.calls.call import Call, Dequeue, Ok, Read, Txn, Write
from hearsay.histories.cluster.event import Interference, LagChecked, Note, NotRecovered, Topic
from hearsay.histories.op import FOREVER
from hearsay.workloads.generators.base import (
    PENDING,
    Calls,
    Context,
    Decision,
    EachWorker,
    Generator,
    Repeat,
    once,
)
from tests.hearsay.driver.fake_store import HANGS, REFUSES, SERVES, Behaviour, Reply, Request
from tests.hearsay.driver.short_run import (
    MAIN_ENDS,
    RECOVERY_MAX,
    TIMEOUT,
    calls_in,
    duration_of,
    events_of,
    notes_of,
    phases_of,
    short_run,
    writes_and_reads,
)
from tests.hearsay.virtual_run import Run

DEADLINE = MAIN_ENDS + RECOVERY_MAX
SLOW = Reply(50 * MS)


def failing(reply: Reply, *, until: int = FOREVER, key: str = "k") -> Behaviour:
    """Give ``reply`` to the calls for ``key`` from the last 100 ms of the main phase on."""

    def behave(request: Request) -> Reply:
        is_hit = MAIN_ENDS - 100 * MS < request.now < until and request.call.key == key
        return reply if is_hit else SLOW

    return behave


def lag_check(run: Run) -> LagChecked:
    (checked,) = events_of(run, LagChecked)
    return checked


def reads_without_end(_: Sequence[Call]) -> Generator:
    return EachWorker(Repeat(once(Read("k"))))


def topics_of(run: Run) -> set[Topic]:
    return {note.topic for note in events_of(run, Note)} - {"", "healing"}


def test_a_lasting_lack_of_connectivity_is_noted_once_and_awaited_until_the_deadline() -> None:
    run = short_run(lambda _: SLOW)
    run.connected = lambda _: False
    assert duration_of(run.run(), Phase.PROBING) == RECOVERY_MAX
    assert [note for note in notes_of(run) if "connected" in note] == [
        "not connected: n1 does not answer"
    ]


def test_a_healthy_run_takes_each_step_once_and_its_final_reads_come_before_the_writes() -> None:
    run = short_run(lambda _: SLOW).run()
    assert notes_of(run)[notes_of(run).index(Phase.PROBING.value) :] == [
        "probing connectivity",
        "waiting for the system to serve reads",
        "waiting for the nodes to catch up",
        "final reads",
        "waiting for the system to serve all calls",
        "waiting for the nodes to agree",
        "ending",
    ]
    assert lag_check(run).last_reads_until == calls_in(run, Phase.RECOVERING)[0].time - 1


# --- waiting for reads ---------------------------------------------------------------


def test_the_final_reads_wait_for_a_node_that_is_slow_to_serve_again() -> None:
    def behave(request: Request) -> Reply:
        return REFUSES if request.node == 1 and MAIN_ENDS < request.now < 2 * SECOND else SERVES

    run = short_run(behave).run()
    assert calls_in(run, Phase.FINAL)[0].time > 2 * SECOND


def test_the_final_reads_wait_while_no_node_serves_reads() -> None:
    run = short_run(failing(REFUSES, until=2 * SECOND)).run()
    assert 2 * SECOND < calls_in(run, Phase.FINAL)[0].time < 2500 * MS


def test_no_read_is_awaited_if_a_majority_is_dead() -> None:
    run = short_run(failing(REFUSES))
    run.driver.record_absent(["n0", "n1"], lacks_quorum=True)
    assert duration_of(run.run(), Phase.READING) < 10 * MS
    assert phases_of(run).index(Phase.FINAL) < phases_of(run).index(Phase.RECOVERING)


def test_a_read_that_is_awaited_in_vain_puts_the_final_reads_after_the_writes() -> None:
    phases = phases_of(short_run(failing(REFUSES, until=DEADLINE - SECOND)).run())
    assert phases.index(Phase.RECOVERING) < phases.index(Phase.FINAL)


def test_one_node_that_serves_reads_is_enough_to_make_the_final_reads_first() -> None:
    def behave(request: Request) -> Reply:
        return REFUSES if request.node == 1 and request.now > MAIN_ENDS else SLOW

    phases = phases_of(short_run(behave).run())
    assert phases.index(Phase.FINAL) < phases.index(Phase.RECOVERING)


def test_only_reads_of_the_same_kind_take_turns_with_the_first_final_read() -> None:
    both = Txn("", (Write("a", 1), Write("b", 1)))
    calls = Repeat(Calls([Txn("", (Read("a"), Read("b"))), both, Read("k"), Write("k", 1)]))
    run = short_run(
        generator=calls,
        final_generator=lambda _: once(Read("x")),
        read_back=ReadBack(tuple, has_own_checkers=False),
    )
    assert {call.call for call in calls_in(run.run(), Phase.READING)} == {Read("x"), Read("k")}


@pytest.mark.parametrize(("until", "is_awaited"), [(0, False), (2 * SECOND, True)])
def test_no_read_comes_before_a_quiet_period_unless_reads_were_failing(
    until: int, *, is_awaited: bool
) -> None:
    run = short_run(failing(REFUSES, until=until), final_pause=SECOND).run()
    assert (Phase.READING in phases_of(run)) == is_awaited
    assert duration_of(run, Phase.QUIET) == SECOND


def test_a_final_check_is_made_only_once_and_may_take_long() -> None:
    def behave(request: Request) -> Reply:
        return Reply(3 * SECOND) if request.call.key == "check" else SERVES

    run = short_run(
        behave,
        final_generator=lambda _: once(Read("check")),
        has_final_check=True,
        must_end_with_reads=True,
    ).run()
    assert [call.call.key for call in run.invoked].count("check") == 1
    assert run.completed[-1].outcome == Ok(None)


# --- the final reads -----------------------------------------------------------------


def old_key_run(reply: Reply, *, until: int = FOREVER, recovery_max: int = RECOVERY_MAX) -> Run:
    """Make a run whose first call writes the key "old", which only the final reads read."""
    calls = Calls(chain([Write("old", 1)], writes_and_reads()))
    reads = EachWorker(Calls([Read("k"), Read("old")]))
    behave = failing(reply, until=until, key="old")
    return short_run(
        behave, generator=calls, final_generator=lambda _: reads, recovery_max=recovery_max
    ).run()


def test_final_reads_that_failed_are_made_again_after_the_writes() -> None:
    run = old_key_run(REFUSES, until=DEADLINE - SECOND)
    assert phases_of(run).count(Phase.FINAL) == 2
    assert events_of(run, NotRecovered) == []
    assert lag_check(run).last_reads_until is None


def test_a_key_that_no_node_reads_is_tried_until_the_deadline_and_no_longer() -> None:
    run = old_key_run(REFUSES, recovery_max=6 * SECOND)
    (failure,) = events_of(run, NotRecovered)
    assert (failure.key, failure.timeout_ns) == ("old", 6 * SECOND)
    assert 6 * SECOND < run.now - MAIN_ENDS < 7 * SECOND


def test_final_reads_that_failed_are_not_made_again_after_a_violation() -> None:
    def behave(request: Request) -> Reply:
        return REFUSES if request.node == 1 and request.now > MAIN_ENDS else SLOW

    run = short_run(behave).run()
    assert phases_of(run).count(Phase.FINAL) == 1
    assert run.now < DEADLINE + SECOND


def test_only_the_first_round_of_the_first_final_reads_has_the_usual_time_out() -> None:
    first, *_, last = (
        event.outcome.reason
        for event in old_key_run(HANGS, until=2500 * MS).completed
        if not isinstance(event.outcome, Ok)
    )
    assert first == "no answer in 0.2 s"
    assert last != first


class NotesRepetitions:
    """A generator of one read, which notes whether it is asked to repeat reads."""

    def __init__(self) -> None:
        self.repeats: list[bool] = []

    def next(self, context: Context) -> tuple[Decision, Generator]:
        self.repeats.append(context.repeats_reads)
        return once(Read("k")).next(context)

    def update(self, _: object) -> Generator:
        return self


@pytest.mark.parametrize(
    ("is_last", "until", "is_thorough"),
    [(False, 0, False), (True, 0, True), (True, FOREVER, False)],
)
def test_final_reads_are_thorough_if_they_are_the_last_and_may_yet_decide(
    *, is_last: bool, until: int, is_thorough: bool
) -> None:
    reads = NotesRepetitions()
    behave = failing(REFUSES, until=until)
    short_run(behave, final_generator=lambda _: reads, must_end_with_reads=is_last).run()
    assert reads.repeats[-1] == is_thorough


@pytest.mark.parametrize("lacks_quorum", [False, True])
def test_final_reads_are_brief_if_no_answer_is_to_be_expected(*, lacks_quorum: bool) -> None:
    run = short_run(failing(HANGS), final_generator=reads_without_end)
    run.driver.record_absent([], lacks_quorum=lacks_quorum)
    assert duration_of(run.run(), Phase.FINAL) <= FUTILE_ROUND_NS + TIMEOUT


def test_final_reads_get_their_time_after_a_violation_if_reads_are_served() -> None:
    def behave(request: Request) -> Reply:
        is_hit = request.now > MAIN_ENDS and not request.call.read_only
        return REFUSES if is_hit else Reply(None if run.driver.phase is Phase.FINAL else 150 * MS)

    run = short_run(behave, final_generator=reads_without_end, must_end_with_reads=True)
    assert events_of(run.run(), NotRecovered)
    assert duration_of(run, Phase.FINAL) > FUTILE_ROUND_NS + TIMEOUT


def test_a_change_that_appears_late_is_not_lost() -> None:
    run: Run = short_run(lacks_writes=lambda _: run.now < 2 * SECOND)
    checked = lag_check(run.run())
    assert checked.last_reads_from is not None
    assert checked.last_reads_from > 2 * SECOND - 10 * MS
    assert topics_of(run) == set()


def test_a_change_is_lost_once_nothing_new_has_come_for_the_time_of_a_recovery() -> None:
    run = short_run(lacks_writes=lambda history: bool(history.ops)).run()
    assert RECOVERY_MAX < duration_of(run, Phase.FINAL) < RECOVERY_MAX + SECOND
    assert lag_check(run).last_reads_from is not None
    assert topics_of(run) == set()


def test_a_pause_of_hearsay_gives_a_late_write_more_time() -> None:
    run = short_run(lacks_writes=lambda history: bool(history.ops))
    run.at(4 * SECOND, lambda: run.driver.record_pause(2 * SECOND, run.now))
    assert duration_of(run.run(), Phase.FINAL) > RECOVERY_MAX + 2 * SECOND


def test_reads_that_lack_a_write_are_repeated_by_new_clients_after_ever_longer_pauses() -> None:
    run = short_run(lacks_writes=lambda _: True, recovery_max=20 * SECOND).run()
    rounds = [call for call in calls_in(run, Phase.FINAL) if call.process % 3 == 0]
    pauses = [round((after.time - before.time) / SECOND, 1) for before, after in pairwise(rounds)]
    assert pauses[:4] == [0.5, 1, 2, 2]
    assert len({call.process for call in rounds}) == len(rounds)


def test_a_round_is_prolonged_only_by_answers_that_show_something_new() -> None:
    run = short_run(lambda _: SLOW, final_generator=reads_without_end, final_max=SECOND).run()
    assert duration_of(run, Phase.FINAL) == 50 * MS + SECOND


def test_a_round_that_is_cut_short_does_not_replace_the_earlier_ones() -> None:
    run = short_run(
        lambda _: SLOW,
        final_generator=reads_without_end,
        final_max=500 * MS,
        lacks_writes=lambda _: True,
    ).run()
    assert lag_check(run).last_reads_from == calls_in(run, Phase.FINAL)[0].time


def test_a_round_that_repeats_failed_reads_does_not_replace_the_earlier_ones() -> None:
    run = old_key_run(REFUSES, until=2 * SECOND)
    assert lag_check(run).last_reads_from == calls_in(run, Phase.FINAL)[0].time


def growing(request: Request) -> Reply:
    return Reply(150 * MS, Ok(request.now) if request.call.read_only else None)


def test_writes_that_keep_arriving_are_a_backlog() -> None:
    run = short_run(growing, lacks_writes=lambda _: True).run()
    assert topics_of(run) == {"backlog"}
    assert lag_check(run).last_reads_from is None


def test_a_round_that_delivers_without_end_is_a_backlog() -> None:
    run = short_run(growing, final_generator=reads_without_end, final_max=SECOND).run()
    assert topics_of(run) == {"backlog"}
    assert duration_of(run, Phase.FINAL) < 2 * RECOVERY_MAX + 2 * SECOND


def test_a_backlog_that_has_arrived_at_last_is_no_problem() -> None:
    until = MAIN_ENDS + 2 * RECOVERY_MAX
    run: Run = short_run(growing, lacks_writes=lambda _: run.now < until + 300 * MS)
    assert topics_of(run.run()) == set()


def test_an_empty_answer_proves_no_loss_if_the_node_delivers_more_later() -> None:
    def behave(request: Request) -> Reply:
        if not isinstance(request.call, Dequeue):
            return SERVES
        return Reply(MS, Ok(7) if 2 * SECOND < request.now < 3 * SECOND else Ok())

    run = short_run(
        behave,
        final_generator=lambda _: EachWorker(once(Dequeue("q"))),
        lacks_writes=lambda _: True,
    ).run()
    assert topics_of(run) == {"incomplete-reads"}
    assert lag_check(run).last_reads_from is None


def test_the_many_clients_of_a_burst_are_journaled_for_the_main_phase_and_the_final_reads() -> None:
    run = short_run(is_overload=True).run()
    starts = [event.since for event in events_of(run, Interference)]
    assert starts == [0, lag_check(run).last_reads_from]


# --- recovery and replication lag ----------------------------------------------------


def test_a_workload_that_has_no_call_for_long_is_given_up() -> None:
    class Blocked:
        def next(self, context: Context) -> tuple[Decision, Generator]:
            if context.now > DEADLINE - SECOND:
                return PENDING, self
            return once(Write("k", context.now)).next(context)[0], self

        def update(self, _: object) -> Generator:
            return self

    def behave(request: Request) -> Reply:
        return REFUSES if request.now > MAIN_ENDS and not request.call.read_only else SERVES

    run = short_run(behave, generator=Blocked()).run()
    (failure,) = events_of(run, NotRecovered)
    assert failure.timeout_ns == 0
    assert run.now < DEADLINE + RECOVERY_MAX + SECOND


def test_a_node_that_lags_gets_no_writes_to_measure_a_failure_rate() -> None:
    writes = Counter[int]()

    def behave(request: Request) -> Reply:
        if request.now < MAIN_ENDS or request.call.read_only:
            return SLOW
        writes[request.node] += 1
        if request.node == 2:
            return REFUSES if request.now < 2 * SECOND else SLOW
        return SLOW if writes[request.node] % 2 else REFUSES

    run = short_run(behave)
    run.is_settled = lambda: False
    assert duration_of(run.run(), Phase.RECOVERING) < 2 * SECOND
    assert lag_check(run).timeout_ns == RECOVERY_MAX


@pytest.mark.parametrize(("caught_up", "duration_ns"), [(True, RECOVERY_MAX), (False, 0)])
def test_nodes_get_time_to_catch_up_at_the_end_unless_they_have_lagged_all_along(
    *, caught_up: bool, duration_ns: int
) -> None:
    run = short_run()
    run.is_settled = lambda: caught_up
    time, last = [pair for pair in run.run().effects if isinstance(pair[1], AwaitCatchUp)][-1]
    assert last == AwaitCatchUp(Nanos(time + duration_ns))


def test_nodes_that_lag_get_until_the_deadline_and_a_little_more_after_a_few_writes() -> None:
    run = short_run(lambda _: SLOW)
    run.is_settled = lambda: False
    waits = [(time, wait) for time, wait in run.run().effects if isinstance(wait, AwaitCatchUp)]
    (_, first), (written_at, second), _ = waits
    assert first.until == run.times(ProbeConnectivity)[0] + RECOVERY_MAX
    assert second.until == written_at + CATCH_UP_AFTER_WRITES_NS


def test_the_check_for_lag_names_the_leader_and_no_time_out_if_the_nodes_have_caught_up() -> None:
    run = short_run()
    run.at(MS, lambda: run.driver.record_leader("n1", run.now))
    checked = lag_check(run.run())
    assert (checked.leader, checked.timeout_ns) == ("n1", 0)
    assert lag_check(short_run().run()).leader is None


def test_a_check_for_lag_that_never_returns_is_given_up() -> None:
    run = short_run(lambda _: SLOW)
    run.settle_after = 100 * (RECOVERY_MAX + CATCH_UP_MARGIN)
    assert "the check whether the nodes agree did not finish in time" in notes_of(run.run())
    assert events_of(run, LagChecked) == []


def test_a_result_that_comes_during_the_final_reads_is_not_the_last_check_for_lag() -> None:
    run = short_run(lambda _: SLOW, final_generator=reads_without_end)
    run.at(2 * SECOND, lambda: run.driver.record_lag("late", run.now, caught_up=False))
    assert lag_check(run.run()).caught_up


def test_an_interrupted_check_for_lag_is_not_journaled() -> None:
    def interrupt_the_last_check() -> bool:
        if run.driver.phase is Phase.CHECKING_LAG:
            run.obey(run.driver.interrupt("interrupted", run.now))
        return True

    run = short_run()
    run.is_settled = interrupt_the_last_check
    assert events_of(run.run(), LagChecked) == []


def test_a_pause_of_hearsay_puts_off_the_deadline_of_the_recovery() -> None:
    run = short_run(failing(REFUSES))
    run.at(4 * SECOND, lambda: run.driver.record_pause(Nanos(500 * MS), run.now))
    (failure,) = events_of(run.run(), NotRecovered)
    assert failure.time > DEADLINE + 500 * MS
