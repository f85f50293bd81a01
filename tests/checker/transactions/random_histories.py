"""Random histories of a few transactions: often almost right, sometimes nonsense."""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Sequence
from itertools import count
from typing import Any, cast

from msgspec.structs import replace

from hearsay.histories.calls.call import (
    Append,
    MicroOp,
    Ok,
    Read,
    Scalar,
    Scan,
    Txn,
    Value,
    Write,
    answered_steps,
)
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History, InitialState
from hearsay.histories.op import Op
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.transactions.executors import (
    Database,
    Losing,
    ReadCommitted,
    ReadUncommitted,
    Shape,
    SnapshotIsolated,
    Stale,
    WithoutConflicts,
    run,
)

DATABASES = (
    *(Database, SnapshotIsolated, WithoutConflicts, ReadCommitted, ReadUncommitted),
    *(Losing, Stale),
)


def small_history(
    rng: random.Random, *, lists: bool, read_back: bool, unknown: float = 0.1
) -> History:
    """Make a history of up to six transactions, run on a randomly chosen one of ``DATABASES``.

    In about 40% of the histories, the answer to one read is then replaced by a random one.
    """
    shape = Shape(
        txns=rng.randint(2, 6 - read_back),
        processes=rng.randint(1, 4),
        keys=rng.randint(1, 3),
        micro_max=3,
        lists=lists,
        unknown=unknown,
        read_back=read_back,
    )
    history = run(rng.choice(DATABASES), rng, shape)
    if rng.random() < 0.4:
        history = _altered(history, rng)
    return history


def any_history(rng: random.Random, *, lists: bool) -> History:
    """Make up to five transactions whose reads see versions at random, mostly committed ones.

    No database is imitated, so this finds the shapes that lie between the well-known levels.
    """
    keys, numbers = "xyz"[: rng.randint(1, 3)], count(1)
    calls = [
        [(rng.choice(keys), next(numbers) * (rng.random() < 0.5)) for _ in range(rng.randint(1, 4))]
        for _ in range(rng.randint(2, 5))
    ]
    held: dict[str, list[tuple[int, ...]]] = {key: [()] for key in keys}
    lines = []
    for steps in calls:
        own: dict[str, tuple[int, ...]] = {}
        seen: dict[str, tuple[int, ...]] = {}
        texts, answers = [], []
        for key, value in steps:
            if value:
                own[key] = (*own.get(key, held[key][-1]), value)
                texts.append(f"{'append' if lists else 'write'} {key} {value}")
                continue
            if key not in seen or rng.random() < 0.3:
                seen[key] = rng.choice(held[key])
            answer = own.get(key, seen[key]) if rng.random() < 0.95 else seen[key]
            texts.append(f"read {key}")
            answers.append(str(list(answer) if lists else answer[-1]) if answer else "nil")
        for key, elements in own.items():
            # Now and then a write lands before the latest one, in one key but not in the others.
            is_early = lists and rng.random() < 0.1
            held[key].append((*elements[-1:], *elements[:-1]) if is_early else elements)
        began = rng.randrange(40)
        ending = f" -> {' | '.join(answers)}" * bool(answers) + f" [{began}, {began + 9}]"
        if rng.random() < 0.15:
            ending = f": unknown (lost) [{began}, ?]"
        lines.append((began, f"txn {{ {'; '.join(texts)} }}{ending}"))
    free: list[float] = []
    rows = []
    for began, line in sorted(lines):
        process = next((at for at, end in enumerate(free) if end < began), len(free))
        free[process : process + 1] = [math.inf if "?" in line else began + 9]
        rows.append(f"{process}: {line}")
    return parse_history("\n".join(rows))


def with_stale_reads(rng: random.Random) -> History:
    """Make transactions on registers whose reads return one of the last two values."""
    written: dict[str, list[object]] = {key: ["nil"] for key in "xyz"}
    lines = []
    for txn in range(1, 7):
        read = rng.sample("xyz", rng.choice([0, 1, 1, 2]))
        write = rng.sample("xyz", rng.choice([1, 2]))
        steps = [*(f"read {key}" for key in read), *(f"write {key} {txn}" for key in write)]
        answer = " | ".join(str(rng.choice(written[key][-2:])) for key in read)
        call = f"txn {{ {'; '.join(steps)} }}" + (f" -> {answer}" if read else "")
        lines.append(f"{rng.randrange(4)}: {call} [{2 * txn}, {2 * txn + 1}]")
        for key in write:
            written[key].append(txn)
    return parse_history("\n".join(lines))


def with_final_reads(rng: random.Random, *, lists: bool) -> History:
    """Make serial transactions, half of them unknown, and final reads of mostly recent versions."""
    held: dict[str, list[int]] = {"x": [], "y": []}
    txns = rng.randint(1, 4)

    def shown(values: list[int]) -> str:
        return str(values if lists else values[-1]) if values else "nil"

    lines = []
    for at in range(1, txns + 1):
        read, written = rng.choice("xy"), rng.sample("xy", rng.randint(0, 2))
        writes = "".join(f"; {'append' if lists else 'write'} {key} {at}" for key in written)
        ending = rng.choice([f" -> {shown(held[read])} [{at}, 9]", f": unknown [{at}, ?]"])
        lines.append(f"{at}: txn {{ read {read}{writes} }}{ending}")
        for key in written:
            held[key].append(at)
    for at in range(10, 10 + 2 * rng.randint(1, 4), 2):
        key = rng.choice("xy")
        kept = [value for value in held[key] if rng.random() < 0.75]
        lines.append(
            f"{at}: txn {{ read {key} }} -> {shown(kept)} [{at}, {at + rng.choice([1, 3])}]"
        )
    ops = parse_history("\n".join(lines)).ops
    return History(tuple(replace(op, final=op.index >= txns) for op in ops))


def with_initial_state(history: History, *, lists: bool) -> History:
    """Return the same history for registers that begin as 0, or lists that begin as [-1 -2]."""
    first = (-1, -2) if lists else 0

    def seen(value: Value) -> Value:
        return (-1, -2, *value) if isinstance(value, tuple) else first if value is None else value

    def begun(op: Op) -> Op:
        changed = _renamed(op, seen)
        return replace(changed, call=op.call) if lists else changed

    initial = InitialState(dict.fromkeys("xyz", first))
    return History(tuple(map(begun, history.ops)), initial=initial)


def with_fewer_values(history: History, rng: random.Random) -> History:
    """Rename values at random to 1, 2, 3 or nil, so that several writes may write the same one."""
    chosen: dict[Value, Value] = {None: None}

    def renamed(value: Value) -> Value:
        if isinstance(value, tuple):
            return tuple(cast("Scalar", renamed(element)) for element in value)
        return chosen.setdefault(value, rng.choice([None, 1, 2, 3, value]))

    return History.of(_renamed(op, renamed) for op in history.ops)


def with_deletes(history: History, rng: random.Random, share: float = 0.4) -> History:
    """Turn this share of the writes into deletes; whoever read them now reads nil."""
    chosen: dict[Value, Value] = {}

    def renamed(value: Value) -> Value:
        return chosen.setdefault(value, None if rng.random() < share else value)

    return History.of(_renamed(op, renamed) for op in history.ops)


def with_scans(history: History, rng: random.Random) -> tuple[History, History]:
    """Turn most reads into scans, and consecutive reads of ascending keys into a single one.

    Return that history, and the original one without the reads that became absent rows.
    """
    keys = sorted({step.key for op in history.ops for step in steps_of(op.call)})
    end_of = dict(zip(keys, [*keys[1:], None], strict=True))
    scanning, items = [], []
    for op in history.ops:
        steps: list[tuple[MicroOp, Any]] = []
        kept: list[tuple[MicroOp, Any]] = []
        known: dict[str, Value] = {}
        for step, answer in answered_steps(op.call, op.outcome):
            is_scanned = isinstance(step, Read) and rng.random() < 0.8
            # That a row has vanished is no phantom if the transaction knew it.
            is_phantom = is_scanned and answer is None and known.get(step.key) is None
            kept += [] if is_phantom else [(step, answer)]
            known[step.key] = step.value if isinstance(step, Write) else answer
            if not is_scanned:
                steps.append((step, answer))
                continue
            first, rows = step.key, ()
            if steps and isinstance(before := steps[-1][0], Scan) and before.end == step.key:
                first, rows = before.key, steps.pop()[1]
            row = () if answer is None else (step.key, answer)
            steps.append((Scan(first, end_of[step.key]), (*rows, *row)))
        scanning.append(_with_steps(op, steps))
        items.append(_with_steps(op, kept))
    return History.of(scanning), History.of(items)


def _with_steps(op: Op, steps: Sequence[tuple[MicroOp, Any]]) -> Op:
    answers = (answer for step, answer in steps if isinstance(step, Read | Scan))
    outcome = Ok(*answers) if isinstance(op.outcome, Ok) else op.outcome
    return replace(op, call=Txn("", tuple(step for step, _ in steps)), outcome=outcome)


def _renamed(op: Op, renamed: Callable[[Value], Value]) -> Op:
    assert isinstance(op.call, Txn)
    micro: list[MicroOp] = []
    for step in op.call.micro:
        match step:
            case Read():
                micro.append(step)
            case Append(key=key, element=element):
                micro.append(Append(key, cast("Scalar", renamed(element))))
            case Write(key=key, value=value):
                micro.append(Write(key, cast("Scalar", renamed(value))))
            case _:
                raise AssertionError("a database has no logs")
    outcome = op.outcome
    if isinstance(outcome, Ok):
        outcome = Ok(*map(renamed, outcome.values))
    return replace(op, call=Txn(op.call.key, tuple(micro)), outcome=outcome)


def _altered(history: History, rng: random.Random) -> History:
    """Give one random read a random answer, made of values that were written to its key."""
    reads = [
        (op, position)
        for op in history.ops
        if isinstance(op.outcome, Ok)
        for position in range(len(op.outcome.values))
    ]
    if not reads:
        return history
    chosen, position = rng.choice(reads)
    assert isinstance(chosen.outcome, Ok)
    values = list(chosen.outcome.values)
    values[position] = _another(history, chosen, position, rng)
    changed = replace(chosen, outcome=Ok(*values))
    return History.of(changed if op is chosen else op for op in history.ops)


def _another(history: History, op: Op, position: int, rng: random.Random) -> Value:
    assert isinstance(op.call, Txn)
    key = [micro.key for micro in op.call.micro if isinstance(micro, Read)][position]
    written = [
        micro
        for other in history.ops
        if isinstance(other.call, Txn)
        for micro in other.call.micro
        if not isinstance(micro, Read) and micro.key == key
    ]
    elements = [m.element for m in written if isinstance(m, Append)]
    if elements:
        size = rng.randint(0, len(elements))
        seen = sorted(elements, key=str) if rng.random() < 0.7 else rng.sample(elements, size)
        return tuple(seen[:size]) or None
    values = [m.value for m in written if isinstance(m, Write)]
    return rng.choice([None, *values])
