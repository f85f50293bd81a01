"""An anomaly counts as a lost write only if a fault and a loss can explain it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import Nanos
from hearsay.campaign.general_signatures import LOST_WRITE, STALE_READ, general_signatures
from hearsay.checker.verdict import Anomaly, Invalid
from hearsay.histories.call import Call, Ok, Read, Write
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.notation_parser import parse_history
from hearsay.histories.op import Op, ProcessId


@pytest.mark.parametrize(
    ("kinds", "fault_ns", "expected"),
    [
        (("lasting-loss", "G2-item"), 15, LOST_WRITE),
        (("lasting-loss", "G2-item"), 5, "a: G2-item"),
        (("lasting-loss", "G2-item"), 25, "a: G2-item"),
        (("lost-write",), 25, "a: lost-write"),
        (("G2-item",), 15, "a: G2-item"),
        (("lasting-loss", "G1a"), 15, "a: G1a"),
        (("lost-element", "stale-read"), 15, STALE_READ),
        (("G-single-realtime",), 15, STALE_READ),
        (("lasting-loss", "G-single-realtime"), 15, LOST_WRITE),
        (("lasting-loss", "G0-realtime"), 15, LOST_WRITE),
        (("lasting-loss", "G0-realtime"), 5, "a: G0-realtime"),
        (("G-single-realtime", "G2-item-process"), 15, STALE_READ),
        (("G2-item-process",), 15, "a: G2-item-process"),
        (("no-serial-order-process",), 15, "a: no-serial-order-process"),
        (("lasting-loss", "G0"), 15, "a: G0"),
        (("lasting-loss", "long-fork"), 15, LOST_WRITE),
        (("lasting-loss", "no-snapshot-order-process"), 15, LOST_WRITE),
        (("lasting-loss", "fractured-read"), 15, "a: fractured-read"),
    ],
)
def test_a_loss_explains_only_what_follows_from_it(
    kinds: tuple[str, ...], fault_ns: int, expected: str
) -> None:
    ops = tuple(
        Op(index=n, process=ProcessId(n), call=Read("x"), outcome=Ok(1), invoked=at, completed=at)
        for n, at in enumerate(map(Nanos, (10, 20)))
    )
    at = Nanos(fault_ns)
    fault = FaultWindow(kind="kill", nodes=(), detail="", began=at, ended=at, evidence="")
    verdict = Invalid(tuple(Anomaly(kind, "", ops=ops) for kind in kinds))
    found = general_signatures({"a": verdict}, History(ops, faults=(fault,)))
    assert found[f"a: {kinds[-1]}"] == expected


@pytest.mark.parametrize(
    ("down_ns", "writer", "expected"),
    [
        ((22, 28), "n0", LOST_WRITE),
        ((12, 18), "n0", "a: nonlinearizable: lost-write"),
        ((5, 28), "n1", STALE_READ),
    ],
)
def test_a_missed_write_is_lost_only_if_a_fault_can_have_destroyed_it(
    down_ns: tuple[int, int], writer: str, expected: str
) -> None:
    steps: tuple[tuple[Call, Ok, str], ...] = (
        (Write("x", 1), Ok(), writer),
        (Read("x"), Ok(1), writer),
        (Read("x"), Ok(None), "n0"),
    )
    ops = tuple(
        Op(
            index=n,
            process=ProcessId(n),
            call=call,
            outcome=outcome,
            invoked=at,
            completed=at,
            node=node,
        )
        for n, (call, outcome, node) in enumerate(steps)
        for at in [Nanos(10 * n + 10)]
    )
    began, ended = map(Nanos, down_ns)
    fault = FaultWindow(
        kind="kill", nodes=("n0",), detail="", began=began, ended=ended, evidence=""
    )
    anomaly = Anomaly("nonlinearizable", "", symptom="lost-write", evidence=(0, 2), culprit=2)
    found = general_signatures({"a": Invalid((anomaly,))}, History(ops, faults=(fault,)))
    assert list(found.values()) == [expected]


@pytest.mark.parametrize(
    ("answer", "symptom", "fault_ns", "expected"),
    [
        ("read x -> nil", "lost-write", 15, LOST_WRITE),
        ("read x -> nil", "lost-write", 5, "a: nonlinearizable: lost-write"),
        ("cas x 2 -> 3: saw nil", "stale-read", 5, STALE_READ),
        ("cas x nil -> 3: swapped", "stale-read", 5, "a: nonlinearizable: stale-read"),
    ],
)
def test_a_wrong_swap_is_neither_a_loss_nor_a_stale_read(
    answer: str, symptom: str, fault_ns: int, expected: str
) -> None:
    history = parse_history(f"0: cas x nil -> 1: swapped [10, 11]\n0: {answer} [20, 21]")
    at = Nanos(fault_ns)
    fault = FaultWindow(kind="kill", nodes=(), detail="", began=at, ended=at, evidence="")
    anomaly = Anomaly("nonlinearizable", "", symptom=symptom, evidence=(0, 1), culprit=1)
    found = general_signatures({"a": Invalid((anomaly,))}, replace(history, faults=(fault,)))
    assert list(found.values()) == [expected]
