"""Check linearizability during a run, and report the first violation as soon as it is certain.

For example, a read returns 5 while a write of 5 is still in flight. If that write succeeds or times
out, the read is fine; if it fails, the read is a violation. So the read waits in a queue until the
write has its outcome, and only then goes to the search of its key.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TypeAlias

from hearsay.base.units import Nanos
from hearsay.checker import symptoms
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model, object_key
from hearsay.checker.linearizability.answer import SearchCounterexample
from hearsay.checker.linearizability.explanation.explain import KIND
from hearsay.checker.linearizability.search.breadth_first import IncrementalSearch
from hearsay.checker.models.preparation import prepare_model
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.calls.call import Call, Failed, Indeterminate, Outcome
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.notation import describe_key, describe_op, time_formatter_for

_Event: TypeAlias = tuple[Nanos, bool, int]
"""A triple (time, is a completion, op's index); at equal times, invocations (False) sort first."""


@dataclass(slots=True)
class _KeyState[State]:
    """The state kept for one key: its search, and the events that the search has not seen yet."""

    search: IncrementalSearch[State]
    events: list[_Event] = field(default_factory=list)
    ops: dict[int, Op] = field(default_factory=dict)
    latest: dict[ProcessId, tuple[Nanos, int]] = field(default_factory=dict)
    """The completion time and the index of each process's latest op."""


class LinearizabilityMonitor[State]:
    """A checker that is fed with calls and their outcomes, in time order, as they happen.

    Any call that is in flight when an answer arrives may still explain that answer. So the answer
    is checked only once all those calls have their outcomes.  The monitor keeps only the operations
    that are not checked yet, and the indeterminate ones that may change the state.
    """

    def __init__(self, model: Model[State], budget: Budget) -> None:
        """Create a monitor for objects that behave as ``model``.

        If checking a single answer takes more than ``budget.states_max`` configurations, the
        monitor stops checking that key.

        Raises:
            UserCodeFailed: As for ``prepare_model``.
        """
        self.model: Model[State] = prepare_model(model)
        self._budget = budget
        self._keys: dict[str, _KeyState[State]] = {}
        self._in_flight: dict[ProcessId, tuple[int, Call, Nanos]] = {}
        """The index, the call and the invocation time of each process's open call."""
        self._count = 0
        self._anomaly: Anomaly | None = None
        self._given_up: set[str] = set()

    def record_invocation(self, process: ProcessId, call: Call, at: Nanos) -> Anomaly | None:
        """Record that a process made a call; return the violation if one is certain now.

        Calls are numbered in the order of invocation; that number becomes ``Op.index``.

        Raises:
            UnknownCall: The model does not know the call.
        """
        # The result does not matter: the model raises if it does not know the call.
        self.model.observes_only(call, None)
        self._in_flight[process] = self._count, call, at
        self._count += 1
        return self._check_until(self._horizon(at))

    def record_completion(self, process: ProcessId, outcome: Outcome, at: Nanos) -> Anomaly | None:
        """Record the outcome of the process's call; return the violation if one is certain now."""
        index, call, began = self._in_flight.pop(process)
        self._enqueue(
            Op(
                index=index,
                process=process,
                call=call,
                outcome=outcome,
                invoked=began,
                completed=FOREVER if isinstance(outcome, Indeterminate) else at,
            )
        )
        return self._check_until(self._horizon(at))

    def _enqueue(self, op: Op) -> None:
        if isinstance(op.outcome, Failed):
            return
        name = object_key(op.call, self.model)
        key = self._keys.get(name)
        if key is None:
            key = self._keys[name] = _KeyState(IncrementalSearch(self.model, self._budget))
        key.ops[op.index] = op
        heapq.heappush(key.events, (op.invoked, False, op.index))
        if op.completed != FOREVER:
            heapq.heappush(key.events, (op.completed, True, op.index))

    def _horizon(self, now: Nanos) -> Nanos:
        """Return the time up to which the history can be checked: earlier calls all have outcomes.

        This is the invocation time of the oldest call in flight, or ``now`` if there is none.
        """
        return min((began for _, _, began in self._in_flight.values()), default=now)

    def _check_until(self, horizon: Nanos) -> Anomaly | None:
        for name, key in self._keys.items():
            if name in self._given_up or self._anomaly is not None:
                key.events.clear()
                key.ops.clear()
                continue
            for op, is_completion in self._pop_events(key, horizon):
                if not is_completion:
                    key.search.invoke(op, self._predecessor(key, op))
                    continue
                found = key.search.complete(op)
                if isinstance(found, SearchCounterexample):
                    self._anomaly = _anomaly(name, found)
                    return self._anomaly
                # The search has run out of budget, so this key is not checked any further.
                if found is not None:
                    self._given_up.add(name)
                    break
        return None

    @staticmethod
    def _pop_events(key: _KeyState[State], horizon: Nanos) -> Iterator[tuple[Op, bool]]:
        """Remove and yield the key's events before ``horizon``, as (op, is a completion)."""
        while key.events and key.events[0][0] < horizon:
            _, is_completion, index = heapq.heappop(key.events)
            op = key.ops[index]
            yield op, is_completion
            if is_completion or op.completed == FOREVER:
                del key.ops[index]

    @staticmethod
    def _predecessor(key: _KeyState[State], op: Op) -> int | None:
        """Return the index of the previous op of ``op.process`` if it ended just as ``op`` began.

        Otherwise return None. Also record ``op`` as the latest op of its process.
        """
        before = key.latest.get(op.process)
        if op.completed == FOREVER:
            key.latest.pop(op.process, None)
        else:
            key.latest[op.process] = op.completed, op.index

        if before is None:
            return None
        completed, index = before
        return index if completed >= op.invoked else None


def _anomaly(key: str, counterexample: SearchCounterexample) -> Anomaly:
    clock = time_formatter_for([counterexample.op])
    where = f"key {describe_key(key)}: " if key else ""
    states = ", or ".join(end.state for end in counterexample.dead_ends)
    reasons = tuple(
        f"in the possible state {end.state}: {end.reason}" for end in counterexample.dead_ends
    )
    return Anomaly(
        kind=KIND,
        symptom=symptoms.impossible_symptom(counterexample.op),
        evidence=(counterexample.op.index,),
        explanation=(
            f"{where}{describe_op(counterexample.op, clock, abridge)} is impossible:"
            " after the "
            f"{counterexample.explained:,} earlier answers, the state can only be {states}"
        ),
        details=reasons,
    )
