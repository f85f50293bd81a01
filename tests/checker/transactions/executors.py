"""Simulated databases with known isolation levels, correct and faulty ones."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TypeAlias

from hearsay.histories.calls.call import (
    Append,
    Failed,
    Indeterminate,
    MicroOp,
    Ok,
    Outcome,
    Read,
    Txn,
    Value,
    Write,
)
from hearsay.histories.history import History
from hearsay.histories.op import Op
from tests.ops import op_of

State: TypeAlias = dict[str, Value]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shape:
    """The kind of transactions that clients make.

    ``unknown`` is the share of transactions whose answer is lost. If ``skewed`` is true, keys with
    low numbers are used far more often than the others.
    """

    txns: int
    processes: int = 3
    keys: int = 3
    micro_max: int = 4
    lists: bool = True
    unknown: float = 0.0
    read_back: bool = False
    skewed: bool = False


@dataclass(slots=True)
class Attempt:
    """A running transaction; ``instants`` says when it begins, takes each step, and commits."""

    process: int
    micro: tuple[MicroOp, ...]
    invoked: int
    instants: list[int]
    completed: int
    snapshot: State = field(default_factory=dict)
    began: int = 0
    own: State = field(default_factory=dict)
    answers: list[Value] = field(default_factory=list)
    failed: str = ""


class Database:
    """A serial database: a transaction makes all its reads and writes at once, when it commits.

    Subclasses have weaker isolation.
    """

    def __init__(self, rng: random.Random, lists: bool) -> None:
        self.rng = rng
        self.lists = lists
        self.state: State = {}
        self.changed: dict[str, int] = {}
        self.commits = 0

    def begin(self, attempt: Attempt) -> None:
        pass

    def step(self, attempt: Attempt, micro: MicroOp) -> None:
        pass

    def commit(self, attempt: Attempt) -> None:
        for micro in attempt.micro:
            match micro:
                case Read(key=key):
                    attempt.answers.append(self.state.get(key))
                case _:
                    self.put(self.state, micro)

    def put(self, state: State, micro: MicroOp) -> None:
        match micro:
            case Append(key=key, element=element):
                held = state.get(key)
                assert held is None or isinstance(held, tuple)
                state[key] = (*(held or ()), element)
            case Write(key=key, value=value):
                state[key] = value
            case _:
                raise AssertionError("nothing else puts anything")

    def seen(self, base: State, attempt: Attempt, key: str) -> Value:
        """Return the value of ``key`` in ``base``, after the writes of ``attempt`` so far."""
        view = {key: base[key]} if key in base else {}
        for micro in attempt.micro[: len(attempt.own)]:
            if not isinstance(micro, Read) and micro.key == key:
                self.put(view, micro)
        return view.get(key)

    def install(self, attempt: Attempt) -> None:
        self.commits += 1
        for micro in attempt.micro:
            if not isinstance(micro, Read):
                self.put(self.state, micro)
                self.changed[micro.key] = self.commits


class SnapshotIsolated(Database):
    """A database with snapshot isolation, where the first committer wins."""

    def begin(self, attempt: Attempt) -> None:
        attempt.snapshot = dict(self.state)
        attempt.began = self.commits

    def step(self, attempt: Attempt, micro: MicroOp) -> None:
        if isinstance(micro, Read):
            attempt.answers.append(self.seen(attempt.snapshot, attempt, micro.key))
        attempt.own[str(len(attempt.own))] = None

    def commit(self, attempt: Attempt) -> None:
        written = {micro.key for micro in attempt.micro if not isinstance(micro, Read)}
        if any(self.changed.get(key, 0) > attempt.began for key in written):
            attempt.failed = "conflict"
            return
        self.install(attempt)


class WithoutConflicts(SnapshotIsolated):
    """A database with snapshots that ignores conflicting writes, so updates get lost."""

    def commit(self, attempt: Attempt) -> None:
        self.install(attempt)


class ReadCommitted(WithoutConflicts):
    """A database in which each read sees what is committed at its own instant."""

    def step(self, attempt: Attempt, micro: MicroOp) -> None:
        attempt.snapshot = self.state
        super().step(attempt, micro)


class ReadUncommitted(Database):
    """A database whose writes are visible at once, and stay even if their transaction fails."""

    def step(self, attempt: Attempt, micro: MicroOp) -> None:
        if isinstance(micro, Read):
            attempt.answers.append(self.state.get(micro.key))
        else:
            self.put(self.state, micro)

    def commit(self, attempt: Attempt) -> None:
        if self.rng.random() < 0.2:
            attempt.failed = "changed its mind"


class Losing(Database):
    """A serial database that loses some acknowledged writes."""

    def put(self, state: State, micro: MicroOp) -> None:
        if self.rng.random() < 0.9:
            super().put(state, micro)


class Stale(Database):
    """A serial database that may show an old state to read-only transactions."""

    def __init__(self, rng: random.Random, lists: bool) -> None:
        super().__init__(rng, lists)
        self.past: list[State] = [{}]

    def commit(self, attempt: Attempt) -> None:
        if all(isinstance(micro, Read) for micro in attempt.micro) and self.rng.random() < 0.5:
            old = self.rng.choice(self.past)
            attempt.answers += [old.get(micro.key) for micro in attempt.micro]
            return
        super().commit(attempt)
        self.past.append(dict(self.state))


def run(
    database: Callable[[random.Random, bool], Database], rng: random.Random, shape: Shape
) -> History:
    """Run random transactions against ``database``, and return the history that its clients see.

    If ``shape.read_back`` is true, a last transaction reads all keys.
    """
    attempts = _attempts(rng, shape)
    system = database(rng, shape.lists)
    instants = sorted(
        (instant, number, position)
        for number, attempt in enumerate(attempts)
        for position, instant in enumerate(attempt.instants)
    )
    for _, number, position in instants:
        attempt = attempts[number]
        if position == 0:
            system.begin(attempt)
        elif position <= len(attempt.micro):
            system.step(attempt, attempt.micro[position - 1])
        else:
            system.commit(attempt)
    attempts.sort(key=lambda attempt: attempt.invoked)
    return History.of(
        _op(index, attempt, rng.random() < shape.unknown and attempt is not attempts[-1])
        for index, attempt in enumerate(attempts)
    )


def _attempts(rng: random.Random, shape: Shape) -> list[Attempt]:
    free = [0] * shape.processes
    attempts: list[Attempt] = []
    written = 0
    for _ in range(shape.txns):
        process = rng.randrange(shape.processes)
        micro: list[MicroOp] = []
        for _ in range(rng.randint(1, shape.micro_max)):
            number = rng.randrange(shape.keys)
            key = f"k{rng.randint(0, number) if shape.skewed else number}"
            if rng.random() < 0.5:
                micro.append(Read(key))
            else:
                written += 1
                micro.append(Append(key, written) if shape.lists else Write(key, written))
        attempts.append(_attempt(rng, process, tuple(micro), free))
    if shape.read_back:
        free.append(max(free))
        everything = tuple(Read(f"k{number}") for number in range(shape.keys))
        attempts.append(_attempt(rng, shape.processes, everything, free))
    return attempts


def _attempt(
    rng: random.Random, process: int, micro: tuple[MicroOp, ...], free: list[int]
) -> Attempt:
    invoked = free[process] + rng.randint(1, 30)
    instants = [invoked + rng.randint(1, 8)]
    for _ in range(len(micro) + 1):
        instants.append(instants[-1] + rng.randint(1, 8))
    completed = instants[-1] + rng.randint(1, 8)
    free[process] = completed
    return Attempt(process, micro, invoked, instants, completed)


def _op(index: int, attempt: Attempt, lost: bool) -> Op:
    outcome: Outcome = Ok(*attempt.answers)
    if attempt.failed:
        outcome = Failed(attempt.failed)
    elif lost:
        outcome = Indeterminate("lost")
    # A process without an answer is retired, so each lost transaction has its own.
    process = 1000 + index if lost else attempt.process
    return op_of(
        index, process, Txn("", attempt.micro), outcome, (attempt.invoked, attempt.completed)
    )
