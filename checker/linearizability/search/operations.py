"""What the searches need to know about operations: which matter, and which are alike or tied."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Any, Final, TypeAlias

from hearsay.base.units import Nanos
from hearsay.checker.interface.model import Inconsistent, Model, ValueModel, is_value_model
from hearsay.checker.models.locks import Mutex
from hearsay.histories.calls.call import Call, Failed, MicroOp, Ok, Txn, fields_of
from hearsay.histories.calls.values import fast_value_key, value_key
from hearsay.histories.op import FOREVER, Op, ProcessId, answer_of

Trail: TypeAlias = "tuple[Op, Trail] | None"
"""A linked list of the operations that are linearized so far, newest first."""

REFUSED: Final = object()
"""The result of ``NumberedOps.step`` for an operation that cannot come next."""


class NumberedOps:
    """The operations that matter, with the answered ones first; a search names them by position.

    Attributes:
        ops: The answered operations and then the indeterminate ones, each in order of invocation.
        answered: The number of answered operations.
        is_observer: True for each operation that changes no state.
        group: For each operation, a number that it shares with those that can stand in for it.
        indeterminate_groups: A bitmask for each group of indeterminate operations, in which bit i
            stands for ``ops[answered + i]``.
    """

    def __init__(self, ops: Sequence[Op], model: Model[Any]) -> None:
        relevant = relevant_ops(ops, model)
        self.ops = sorted(relevant, key=lambda op: op.completed == FOREVER)
        self.answered = sum(op.completed != FOREVER for op in relevant)
        self.is_observer = [model.observes_only(op.call, answer_of(op)) for op in self.ops]
        kinds: dict[Hashable, int] = {}
        self._kind = [kinds.setdefault(kind_of(op, model), len(kinds)) for op in self.ops]

        # An op that must follow another (see ``tied_predecessors``) cannot stand in for an equal
        # one, nor can that other.  So each gets a group of its own, with a negative number.
        position = {op.index: at for at, op in enumerate(self.ops)}
        ties = tied_predecessors(relevant).items()
        self._predecessor = {position[later]: position[earlier] for later, earlier in ties}
        tied = {*self._predecessor, *self._predecessor.values()}
        self.group = [-1 - at if at in tied else kind for at, kind in enumerate(self._kind)]

        masks: dict[int, int] = {}
        for bit, group in enumerate(self.group[self.answered :]):
            masks[group] = masks.get(group, 0) | 1 << bit
        self.indeterminate_groups = list(masks.values())
        self._model = model
        self._steps: dict[tuple[Hashable, int], Hashable] = {}

    def step(self, state: Hashable, at: int, waiting: Sequence[int]) -> Hashable:
        """Return the state after ``ops[at]``; ``REFUSED`` if it cannot come next.

        That is so if the model refuses it, or if it is tied to an op among ``waiting``, which has
        the positions of the ops that have begun and are not linearized yet.
        """
        if self._predecessor and self._predecessor.get(at) in waiting:
            return REFUSED
        key = state, self._kind[at]
        if (after := self._steps.get(key)) is None:
            after = self._model.step(state, self.ops[at].call, answer_of(self.ops[at]))
            after = self._steps[key] = REFUSED if isinstance(after, Inconsistent) else after
        return after


def unwind(trail: Trail) -> list[Op]:
    """Return the operations of a trail, oldest first."""
    ops = []
    while trail is not None:
        op, trail = trail
        ops.append(op)
    return ops[::-1]


def kind_of[State](op: Op, model: Model[State]) -> Hashable:
    """Return a key that ops share if they have the same call and answer; 1 differs from True."""
    answer = tuple(map(fast_value_key, op.outcome.values)) if isinstance(op.outcome, Ok) else None
    # Anybody may release a plain mutex, so the owner in its calls makes no difference.
    call: object = type(op.call) if type(model) is Mutex else call_key(op.call)
    return call, answer


def call_key(call: Call | MicroOp) -> Hashable:
    """Return a key that equal calls share; 1 differs from True."""
    if isinstance(call, Txn):
        return call.key, tuple(map(call_key, call.micro))
    return type(call), *map(value_key, fields_of(call).values())


def relevant_ops[State](ops: Sequence[Op], model: Model[State]) -> list[Op]:
    """Return the answered ops, and the indeterminate ones whose effect may be noticed."""
    answered = [op for op in ops if isinstance(op.outcome, Ok)]
    indeterminate = [
        op
        for op in ops
        if not isinstance(op.outcome, Ok | Failed) and not model.observes_only(op.call, None)
    ]
    if is_value_model(model):
        indeterminate = _observed_indeterminate_ops(answered, indeterminate, model)
    return sorted([*answered, *indeterminate], key=lambda op: op.index)


def _observed_indeterminate_ops(
    answered: Sequence[Op], indeterminate: Sequence[Op], model: ValueModel
) -> list[Op]:
    """Return the indeterminate ops whose value an answered op saw, directly or via a cas chain.

    Each op *needs* a value in the register, *installs* one, or both.  Suppose that write(1),
    cas(1, 2) and write(3) have timed out, and that a read returns 2.  The read needs the cas, which
    needs write(1).  Nobody needs write(3).  An order that has it stays correct without it, because
    another write must replace its value before anybody looks; and it may never have happened.
    """
    seen = {model.needs(op.call, op.outcome) for op in answered if isinstance(op.outcome, Ok)}
    writers: dict[Hashable, list[Op]] = {}
    for op in indeterminate:
        writers.setdefault(model.installs(op.call, None), []).append(op)

    observed: list[Op] = []
    work = [value for value in writers if value in seen]
    while work:
        for op in writers.pop(work.pop(), ()):
            observed.append(op)
            needed = model.needs(op.call, None)
            if needed is not None:
                work.append(needed)
    return observed


def tied_predecessors(ops: Sequence[Op]) -> dict[int, int]:
    """Map each op to its process's previous op (by index), if no time passed between the two.

    Such ops are *tied*: their times alone would allow a search to swap them.
    """
    latest: dict[ProcessId, tuple[int, Nanos]] = {}
    tied: dict[int, int] = {}
    for op in ops:
        previous = latest.get(op.process)
        if previous is not None and previous[1] >= op.invoked:
            tied[op.index] = previous[0]
        if op.completed != FOREVER:
            latest[op.process] = op.index, op.completed
    return tied
