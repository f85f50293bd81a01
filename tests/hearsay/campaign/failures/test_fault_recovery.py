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
from hearsay.histories.calls.call import Add, Call, Failed, Ok, Outcome, Read
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import Op, ProcessId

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
                seen = tuple(each for each, op in added.items() if sees(node, tick, op))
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
