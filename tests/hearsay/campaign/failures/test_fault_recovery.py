"""A known loss is excused until the answers show a recovery, and no longer."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from hearsay.analysis.checks import Evidence, run_checks
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.campaign.failures.fault_recovery import recovery_windows
from hearsay.campaign.failures.known_failures import LOST_WRITE
from hearsay.campaign.failures.weaker_guarantees import SecondCheck
from hearsay.checker.by_workload.sets import SetFullChecker
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.histories.calls.call import Add, Call, Failed, Ok, Outcome, Read, Write
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER, Op, ProcessId, replace_fields
from tests.ops import op_of

TICK_NS = SECOND // 10
TICKS = 200


def partition(began_tick: int, ended_tick: int) -> FaultWindow:
    began, ended = Nanos(began_tick * TICK_NS), Nanos(ended_tick * TICK_NS)
    return FaultWindow(
        kind="partition", nodes=("n0",), detail="", began=began, ended=ended, evidence=""
    )


FAULT = partition(20, 50)


def history_of(
    accepts: Callable[[str, int], bool],
    sees: Callable[[str, int, Op], bool] | None = None,
    lost: Callable[[Op], bool] = lambda _: False,
) -> History:
    """Let n0 and n1 add an element in each tick, and read the set if ``sees`` says what is in it.

    A final read lacks what is ``lost``.
    """
    ops: list[Op] = []
    added: dict[int, Op] = {}

    def record(node: str, tick: int, call: Call, outcome: Outcome) -> Op:
        at_ns = Nanos(max(tick * TICK_NS, ops[-1].completed + MS if ops else 0))
        op = Op(
            index=len(ops),
            process=ProcessId(int(node[1])),
            call=call,
            outcome=outcome,
            invoked=at_ns,
            completed=Nanos(at_ns + MS),
            node=node,
        )
        ops.append(op)
        return op

    for tick in range(TICKS):
        for node in ("n0", "n1"):
            element = len(ops)
            if not accepts(node, tick):
                record(node, tick, Add("s", element), Failed("not the leader"))
                continue
            added[element] = record(node, tick, Add("s", element), Ok())
            if sees:
                seen = tuple(member for member, op in added.items() if sees(node, tick, op))
                record(node, tick, Read("s"), Ok(seen))

    kept = tuple(element for element, op in added.items() if not lost(op))
    final = record("n1", TICKS, Read("s"), Ok(kept))
    return replace(History.of(ops, [FAULT]), last_reads_from=final.invoked)


def leaders(n0_until: int, n1_from: int) -> Callable[[str, int], bool]:
    return lambda node, tick: tick <= n0_until if node == "n0" else tick >= n1_from


def recovered_tick(history: History) -> int:
    return recovery_windows(history, history.faults)[0][1] // TICK_NS


@pytest.mark.parametrize(
    ("n0_until", "n1_from", "recovered"),
    [
        pytest.param(30, 35, 50, id="the old leader has stepped down in time"),
        pytest.param(51, 35, 51, id="it goes on for a moment"),
        pytest.param(170, 35, 170, id="it goes on for long"),
        pytest.param(90, 55, 90, id="the election ends just after the fault"),
        pytest.param(160, 150, 50, id="a failover much later"),
        pytest.param(TICKS, TICKS, 50, id="no failover"),
    ],
)
def test_a_system_has_recovered_when_one_leader_is_left(
    n0_until: int, n1_from: int, recovered: int
) -> None:
    assert recovered_tick(history_of(leaders(n0_until, n1_from))) == recovered


def test_one_failed_call_does_not_end_a_leadership() -> None:
    history = history_of(lambda node, tick: leaders(170, 35)(node, tick) and tick != 120)
    assert recovered_tick(history) == 170


def test_a_later_term_of_the_old_leader_does_not_prolong_the_window() -> None:
    history = history_of(lambda node, tick: leaders(60, 35)(node, tick) or tick > 150)
    assert recovered_tick(history) == 60


def test_nodes_that_all_serve_have_recovered_when_they_see_each_others_writes() -> None:
    def sees(node: str, tick: int, write: Op) -> bool:
        return write.node == node or write.invoked < FAULT.began or tick >= 70

    assert recovered_tick(history_of(lambda *_: True, sees)) == 70


def test_shards_that_never_see_each_others_writes_get_no_extra_time() -> None:
    history = history_of(lambda *_: True, lambda node, _, write: write.node == node)
    assert recovered_tick(history) == 50


@pytest.mark.parametrize(
    ("node", "tick", "faults", "is_new"),
    [("n0", 58, (FAULT,), False), ("n1", 62, (FAULT,), True), ("n0", 58, (), True)],
)
def test_only_a_loss_before_the_recovery_is_known(
    node: str, tick: int, faults: tuple[FaultWindow, ...], is_new: bool
) -> None:
    history = history_of(
        leaders(60, 35), lost=lambda op: (op.node, op.invoked // TICK_NS) == (node, tick)
    )
    history = replace(history, faults=faults)
    checkers = [SetFullChecker()]
    verdicts = run_checks(Evidence(history=history, checkers=checkers), Budget())
    assert isinstance(verdicts[checkers[0].name], Invalid)

    left = SecondCheck(checkers, history, 2, Budget()).remainders(verdicts, [LOST_WRITE])
    assert isinstance(left.get(checkers[0].name), Invalid) == is_new


# --- single calls, at whole seconds --------------------------------------------------


def call_at(node: int, second: int, call: Call, outcome: Outcome) -> Op:
    op = op_of(0, node, call, outcome, (second * SECOND, second * SECOND))
    return replace_fields(op, node=f"n{node}")


def writes(node: int, *seconds: int) -> list[Op]:
    """Let ``node`` write the time of each call."""
    return [call_at(node, second, Write("k", second), Ok()) for second in seconds]


def reads(node: int, second: int, *, value: int = 1) -> Op:
    return call_at(node, second, Read("k"), Ok(value))


def refuses(node: int, second: int, call: Call) -> Op:
    return call_at(node, second, call, Failed("no"))


def windows(
    ops: list[Op], *faults: tuple[int, int], last_reads_from: int = FOREVER
) -> list[tuple[int, int]]:
    in_order = sorted(ops, key=lambda op: op.invoked)
    numbered = tuple(replace_fields(op, index=index) for index, op in enumerate(in_order))
    history = replace(History(numbered), last_reads_from=Nanos(last_reads_from))
    found = recovery_windows(history, [partition(10 * began, 10 * end) for began, end in faults])
    return [(began // SECOND, recovered // SECOND) for began, recovered in found]


def test_faults_that_overlap_or_touch_have_one_window() -> None:
    assert windows([]) == []
    assert windows([], (8, 9), (1, 2), (3, 6), (4, 5), (6, 7)) == [(1, 2), (3, 7), (8, 9)]


WRITE = Write("k", 0)


@pytest.mark.parametrize(
    ("ops", "recovered"),
    [
        pytest.param([], 20, id="nothing"),
        pytest.param(writes(0, 23), 23, id="a write"),
        pytest.param([reads(0, 25)], 25, id="a read"),
        pytest.param([refuses(0, 22, Read("k")), reads(0, 25)], 25, id="after a refused read"),
        pytest.param([refuses(0, 22, WRITE), reads(0, 25)], 20, id="after a refused write"),
        pytest.param([reads(2, 25)], 20, id="a read at a node that never wrote"),
        pytest.param([*writes(1, *range(30, 40)), *writes(0, 45)], 45, id="after a long silence"),
        pytest.param(
            [refuses(0, 22, WRITE), *writes(1, *range(30, 38)), *writes(0, 45)],
            45,
            id="after a refusal and a few writes of the new leader",
        ),
    ],
)
def test_the_old_leader_prolongs_the_window_by_its_answers_until_it_steps_down(
    ops: list[Op], recovered: int
) -> None:
    assert windows([*writes(0, 1), *writes(1, 15, 50), *ops], (10, 20)) == [(10, recovered)]


@pytest.mark.parametrize(
    ("ended", "elected", "recovered"), [(20, 30, 35), (20, 31, 20), (11, 13, 35), (11, 14, 11)]
)
def test_an_election_may_outlast_its_fault_by_as_long_again_or_by_two_seconds(
    ended: int, elected: int, recovered: int
) -> None:
    assert windows([*writes(0, 1, 35), *writes(1, elected, 50)], (10, ended)) == [(10, recovered)]


RIVALS = [*writes(0, 1, 19, 20, 40), *writes(1, 15, 21, 50)]


@pytest.mark.parametrize(
    ("ops", "recovered"),
    [
        pytest.param([reads(1, 25, value=20)], 25, id="the other's write"),
        pytest.param([reads(1, 25, value=19)], 40, id="a write during the fault"),
        pytest.param([reads(1, 25, value=21)], 40, id="its own write"),
        pytest.param([reads(2, 25, value=20), reads(2, 27, value=21)], 27, id="through a third"),
    ],
)
def test_rivals_are_reunited_by_reading_what_was_written_after_the_fault(
    ops: list[Op], recovered: int
) -> None:
    assert windows([*RIVALS, *ops], (10, 20)) == [(10, recovered)]


def test_a_window_ends_with_the_final_reads_at_the_latest() -> None:
    assert windows(RIVALS, (10, 20), last_reads_from=33 * SECOND) == [(10, 33)]


def test_rivals_prove_nothing_if_no_write_preceded_the_first_fault() -> None:
    assert windows([reads(0, 1), *writes(0, 10, 40), *writes(1, 15, 50)], (10, 20)) == [(10, 20)]


def test_each_window_is_judged_by_the_calls_between_the_previous_one_and_the_next_fault() -> None:
    ops = [*writes(0, 1, 23, 60, 73), *writes(1, 15, 50, 90)]
    assert windows(ops, (10, 20), (60, 70)) == [(10, 23), (60, 73)]
