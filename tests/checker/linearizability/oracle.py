"""Linearizability by its definition, written as plainly as possible, to test the fast checkers."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.checker.interface.model import Inconsistent, Model
from hearsay.histories.calls.call import Failed, Ok
from hearsay.histories.op import Op


def precedes(earlier: Op, later: Op) -> bool:
    """Return whether ``earlier`` must come first: by index within one process, otherwise by time.

    Intervals are closed, so operations that touch at an instant are concurrent.
    """
    if earlier.process == later.process:
        return earlier.index < later.index
    return earlier.completed < later.invoked


def is_linearizable[State](ops: Sequence[Op], model: Model[State]) -> bool:
    """Return whether ``ops`` are linearizable, by brute force.

    Every allowed order is tried, with every subset of the indeterminate operations. Orders that
    reach the same state with the same set of operations are continued only once.
    """
    ops = [op for op in ops if not isinstance(op.outcome, Failed)]
    answered = sum(1 << at for at, op in enumerate(ops) if isinstance(op.outcome, Ok))
    needed = [
        sum(1 << at for at, earlier in enumerate(ops) if precedes(earlier, later)) & answered
        for later in ops
    ]
    seen: set[tuple[int, State]] = set()
    work: list[tuple[int, State]] = [(0, model.initial)]
    while work:
        done, state = work.pop()
        if (done, state) in seen:
            continue
        seen.add((done, state))
        if done & answered == answered:
            return True
        for at, op in enumerate(ops):
            if done >> at & 1 or needed[at] & ~done:
                continue
            after = model.step(state, op.call, op.outcome if isinstance(op.outcome, Ok) else None)
            if not isinstance(after, Inconsistent):
                work.append((done | 1 << at, after))
    return False


def is_linearization[State](order: Sequence[int], ops: Sequence[Op], model: Model[State]) -> bool:
    """Return whether ``order`` is a legal order of all answered and some indeterminate ops."""
    by_index = {op.index: op for op in ops}
    chosen = [by_index[index] for index in order]
    answered = {op.index for op in ops if isinstance(op.outcome, Ok)}
    if len(set(order)) != len(order) or not answered <= set(order):
        return False
    state = model.initial
    for at, op in enumerate(chosen):
        if isinstance(op.outcome, Failed) or any(precedes(op, before) for before in chosen[:at]):
            return False
        after = model.step(state, op.call, op.outcome if isinstance(op.outcome, Ok) else None)
        if isinstance(after, Inconsistent):
            return False
        state = after
    return True
