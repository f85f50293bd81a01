"""Make histories of one object, some with a wrong answer near the end.

Every operation took effect at one random instant, and most values are written many times. Crashed
operations took effect at some time or never.
"""

from __future__ import annotations

import heapq
import random
from dataclasses import dataclass
from enum import Enum
from typing import Final, NamedTuple

from msgspec.structs import replace

from benchmarks.objects import OBJECTS, Turn
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import (
    Call,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Scalar,
    Write,
)
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId

_SPAN: Final = 1_000_000
"""The most nanoseconds from an op's invocation to its effect, and from there to its completion."""


class Fault(Enum):
    """The kind of wrong answer that is planted near the end of a history."""

    NOTHING = "valid"
    MADE_UP = "made up"
    """A read returns a value that nobody wrote."""
    STALE = "stale"
    """One of the last reads returns a value that was overwritten long ago.

    That value is written just once, halfway through the history.
    """
    MIXED_UP = "mixed up"
    """Three ops get the answers of random other ops; the history may or may not be valid."""
    WORN_OUT = "worn out"
    """After all other calls, reads see more changes of the value than writes can explain.

    By then, only indeterminate writes can still change it, each at most once. The history is
    certainly wrong, but to prove that, a checker has to count those writes.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """The kind of history to make.

    ``model`` is a name in ``benchmarks.objects``. ``values`` is the number of distinct values,
    ``None`` to make each unique. ``crashed`` is the share of indeterminate operations.
    """

    model: str = "cas-register"
    ops: int
    clients: int
    values: int | None = 5
    crashed: float = 0.0
    fault: Fault = Fault.NOTHING
    keys: int = 1

    @property
    def model_name(self) -> str:
        return self.model.split()[-1]

    def __str__(self) -> str:
        keys = f", {self.keys:,} keys" if self.keys > 1 else ""
        crashed = f", {self.crashed:.1%} crashed" if self.crashed else ""
        return (
            f"{self.model}, {self.ops:,} ops{keys}, {self.clients} clients,"
            f" {self.values or 'unique'} values{crashed}, {self.fault.value}"
        )


def object_history(case: Case, seed: int) -> History:
    """Make a history as ``case`` describes, including its planted wrong answer, if any."""
    ops = list(simulate_history(case, random.Random(seed)).ops)
    late = [
        op.index
        for op in ops[int(0.95 * case.ops) :]
        if isinstance(op.call, Read) and isinstance(op.outcome, Ok)
    ]
    match case.fault:
        case Fault.MADE_UP:
            _answer(ops, late[0], -1)
        case Fault.STALE:
            written = next(
                op
                for op in ops[case.ops // 2 :]
                if isinstance(op.call, Write) and isinstance(op.outcome, Ok)
            )
            ops[written.index] = replace(written, call=Write("x", -1))
            _answer(ops, late[0], -1)
        case Fault.MIXED_UP:
            _mix_up(ops, random.Random(seed))
        case Fault.WORN_OUT:
            ops += _more_changes(ops)
        case Fault.NOTHING:
            pass
    return History(tuple(ops))


def _more_changes(ops: list[Op]) -> list[Op]:
    """Return extra reads that, appended to ``ops``, make the history invalid.

    The reads see 0, 1, 0, 1, ..., with more changes than the indeterminate ops can account for.
    """
    crashed = sum(isinstance(op.outcome, Indeterminate) for op in ops)
    end = max(op.completed for op in ops if op.completed != FOREVER)
    process = ProcessId(1 + max(op.process for op in ops))
    return [
        Op(
            index=len(ops) + number,
            process=process,
            call=Read("x"),
            outcome=Ok(number % 2),
            invoked=Nanos(end + 10 * number + 1),
            completed=Nanos(end + 10 * number + 5),
        )
        for number in range(crashed + 2)
    ]


def _mix_up(ops: list[Op], rng: random.Random) -> None:
    """Replace three answers near the end with random answers to other calls of the same kind."""
    late = range(int(0.95 * len(ops)), len(ops))
    informative = [at for at in late if _is_informative(ops[at].outcome)]
    for at in informative[:3]:
        kind = type(ops[at].call)
        answers = [op.outcome for op in ops if type(op.call) is kind and isinstance(op.outcome, Ok)]
        ops[at] = replace(ops[at], outcome=rng.choice(answers))


def _is_informative(outcome: Outcome) -> bool:
    return isinstance(outcome, Failed) or (isinstance(outcome, Ok) and bool(outcome.values))


def _answer(ops: list[Op], at: int, value: Scalar) -> None:
    ops[at] = replace(ops[at], outcome=Ok(value))


def simulate_history(case: Case, rng: random.Random) -> History:
    """Make the history that clients of a correct object see."""
    waiting = [(rng.randrange(_SPAN), client) for client in range(case.clients)]
    heapq.heapify(waiting)
    fresh = case.clients
    intervals: list[_Interval] = []
    for number in range(case.ops):
        began, client = heapq.heappop(waiting)
        effect = began + 1 + rng.randrange(_SPAN)
        ended = effect + 1 + rng.randrange(_SPAN)
        crashed = rng.random() < case.crashed
        if crashed and rng.random() < 0.5:
            effect = FOREVER
        intervals.append(_Interval(effect, number, client, began, ended, crashed))
        heapq.heappush(
            waiting, (ended + 1 + rng.randrange(_SPAN // 100), fresh if crashed else client)
        )
        fresh += crashed
    initial, take_turn = OBJECTS[case.model]
    held: dict[str, object] = {}
    calls: dict[int, tuple[Call, Outcome]] = {}
    for interval in sorted(intervals):
        key = f"k{interval.number * case.keys // case.ops}" if case.keys > 1 else "x"
        turn = Turn(rng, interval.client, interval.number, case.values, key)
        call, answer, after = take_turn(held.get(key, initial), turn)
        calls[interval.number] = call, answer
        if interval.effect != FOREVER:
            held[key] = after
    return History(tuple([_op(interval, *calls[interval.number]) for interval in intervals]))


class _Interval(NamedTuple):
    """The timing of one operation; ``effect`` is when it took effect, ``FOREVER`` if never."""

    effect: int
    number: int
    client: int
    began: int
    ended: int
    crashed: bool


def _op(interval: _Interval, call: Call, answer: Outcome) -> Op:
    return Op(
        index=interval.number,
        process=ProcessId(interval.number),
        call=call,
        outcome=Indeterminate("crashed") if interval.crashed else answer,
        invoked=Nanos(interval.began),
        completed=FOREVER if interval.crashed else Nanos(interval.ended),
    )
