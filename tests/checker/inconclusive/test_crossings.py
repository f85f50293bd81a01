"""A value that crosses a cut proves that the cut failed; nothing else does."""

from __future__ import annotations

from dataclasses import replace

import pytest
from msgspec import structs

from hearsay.base.units import Nanos
from hearsay.checker.inconclusive.crossings import crossed_cuts
from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    Dequeue,
    Enqueue,
    Increment,
    Indeterminate,
    Ok,
    Outcome,
    Poll,
    Read,
    Send,
    Txn,
    Write,
)
from hearsay.histories.cluster.event import Completed, Event, Invoked, JournalHeader
from hearsay.histories.history import InitialState
from hearsay.histories.journal.pairing import pair_events
from hearsay.histories.op import ProcessId
from tests.checker.journals import NODES, at, fault

type Step = tuple[float, str, Call, Outcome]

ISOLATED = "01 10 02 20"
WRITE: Step = (3, "n0", Write("k", 7), Ok())
READ: Step = (4, "n1", Read("k"), Ok(7))


def events_of(
    *steps: Step, cuts: str = ISOLATED, kind: str = "partition:isolate", undo_s: float = 0.001
) -> list[Event]:
    """Return a journal with a partition from 2 s to 12 s."""
    began, ended = fault(kind, "n0", cuts=cuts)
    timed = [began, structs.replace(ended, undo_ns=at(undo_s))]
    calls: list[Invoked | Completed] = []
    for op, (second, node, call, outcome) in enumerate(sorted(steps, key=lambda step: step[0])):
        process, end = ProcessId(op), Nanos(at(second) + 1)
        calls.append(Invoked(time=at(second), op=op, process=process, call=call))
        calls.append(Completed(time=end, op=op, process=process, outcome=outcome, node=node))
    return [JournalHeader(), *sorted((*timed, *calls), key=lambda event: event.time)]


def is_crossed(events: list[Event]) -> bool:
    return bool(crossed_cuts(events, pair_events(events), NODES))


@pytest.mark.parametrize(("reader", "expected"), [("n0", False), ("n1", True), ("", False)])
@pytest.mark.parametrize(
    ("write", "read", "answer"),
    [
        (Write("k", 7), Read("k"), Ok(7)),
        (Add("k", 7), Read("k"), Ok((1, 7))),
        (Txn("", (Append("k", 7),)), Txn("", (Read("k"),)), Ok((7,))),
        (Enqueue("k", 7), Dequeue("k"), Ok(7)),
        (Txn("", (Send("k", 7),)), Txn("", (Poll("k"),)), Ok((0, 7))),
        (Increment("k", 7), Read("k"), Ok(7)),
    ],
)
def test_any_kind_of_value_may_show_it(
    write: Call, read: Call, answer: Ok, reader: str, *, expected: bool
) -> None:
    written = Ok(0) if write == Txn("", (Send("k", 7),)) else Ok()
    assert is_crossed(events_of((3, "n0", write, written), (4, reader, read, answer))) == expected


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param([(1, *WRITE[1:]), READ], id="written before the cut"),
        pytest.param([WRITE, (13, *READ[1:])], id="read after it"),
        pytest.param([WRITE, (3.5, "n2", *WRITE[2:]), READ], id="also written on its side"),
        pytest.param([(*WRITE[:3], Indeterminate("late")), READ], id="perhaps sent elsewhere"),
        pytest.param([(5, *WRITE[1:]), READ], id="not written yet"),
        pytest.param([WRITE, (3.5, "n1", Increment("k", 7), Ok()), READ], id="computed there"),
        pytest.param([(3, "n0", Write("k", None), Ok()), (*READ[:3], Ok(None))], id="nil"),
    ],
)
def test_a_value_with_another_way_proves_nothing(steps: list[Step]) -> None:
    assert not is_crossed(events_of(*steps))


@pytest.mark.parametrize(
    ("cuts", "expected"), [("01 10", False), ("10 20", False), ("01 02", True), ("01 21", True)]
)
def test_other_nodes_may_pass_a_value_on_but_only_along_working_links(
    cuts: str, *, expected: bool
) -> None:
    assert is_crossed(events_of(WRITE, READ, cuts=cuts)) == expected


def test_links_may_work_while_they_flap_or_are_being_restored() -> None:
    assert not is_crossed(events_of(WRITE, READ, kind="partition:flapping"))
    assert not is_crossed(events_of(WRITE, READ, kind="partition:slow"))
    assert not is_crossed(events_of(WRITE, READ, undo_s=9))


def test_a_key_may_have_held_the_value_from_the_start() -> None:
    events = events_of(WRITE, READ)
    history = replace(pair_events(events), initial=InitialState({"k": 7}))
    assert not crossed_cuts(events, history, NODES)


@pytest.mark.parametrize(
    ("grants", "expected"),
    [
        ("a0 a1 a0", True),
        ("a0 a1 b2 b0", True),
        ("a0 b0 a1 b2 a2", False),  # A failover.
        ("a1 a2 a1", False),
        ("a0 b1 a0 b1", False),  # Shards.
    ],
)
def test_locks_may_move_across_a_cut_only_in_one_direction(grants: str, *, expected: bool) -> None:
    turns = enumerate(grants.split())
    steps = ((3 + turn, f"n{grant[1]}", Acquire(grant[0], turn), Ok()) for turn, grant in turns)
    assert is_crossed(events_of(*steps)) == expected
