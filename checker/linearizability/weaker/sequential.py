"""Check sequential consistency (Lamport 1979).

A history is sequentially consistent if one order of all its operations explains all answers and
keeps the order of every process.  Unlike with linearizability, keys cannot be checked one by one.
Deciding it is NP-complete even when it is known which write every read saw (Gibbons & Korach 1997).
But a linearizable history is sequentially consistent, and that is far easier to see. Registers and
lists then go to the checker of transactions. For other models there is a plain search, which can
decide some hundreds of operations.

A *configuration* is a point of that search: how far each process has got, and the state of each
key. A violation is then shrunk to a few operations, the *evidence*, by searching subsets of them.
"""

from __future__ import annotations

from collections.abc import Container, Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import Any, Final, NamedTuple

from hearsay.checker.interface.base import Budget, count_observations
from hearsay.checker.interface.initial_state import initial_states
from hearsay.checker.interface.model import (
    Inconsistent,
    Model,
    ValueModel,
    is_value_model,
    object_key,
)
from hearsay.checker.linearizability.check import find_linearizations
from hearsay.checker.linearizability.explanation.shrink import NOT_MINIMAL, Reduced, Reduction
from hearsay.checker.linearizability.weaker.as_transactions import check_as_transactions
from hearsay.checker.models.guarded import GuardedModel
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.proofs import Operations, indices_of
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Invalid,
    Valid,
    Verdict,
    conclude,
)
from hearsay.histories.calls.call import Failed, Indeterminate, Ok
from hearsay.histories.history import History
from hearsay.histories.op import Op, ProcessId, answer_of, replace_fields
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.formatting import format_count
from hearsay.histories.text.notation import describe_op, time_formatter_for

_LEFT_OUT_OF_EVIDENCE: Final = Indeterminate("it is not part of the evidence")
_STATES_PER_DEADLINE_CHECK: Final = 256
"""The search asks whether its time is up after this many configurations; a guess."""
_FIRST_ROUND_STATES_MAX: Final = 20_000
"""Each search first gets this many configurations (see ``_round_budgets``); a guess."""
_SUBSET_STATES_MAX: Final = 5_000
"""While evidence is shrunk, each search may explore this many configurations; a guess."""
_SHRINKING_WORK_MAX: Final = 200_000
"""The most ops and configurations to examine while shrinking evidence; they take a few seconds."""


class _Result(Enum):
    CONSISTENT = auto()
    VIOLATED = auto()
    OUT_OF_TIME = auto()
    OUT_OF_MEMORY = auto()

    @property
    def is_decided(self) -> bool:
        return self in {_Result.CONSISTENT, _Result.VIOLATED}


def check_sequential[State](history: History, model: Model[State], budget: Budget) -> Verdict:
    """Search for one order in which each key behaves as ``model`` and process order is kept.

    The order has all answered operations and some of the indeterminate ones.  An indeterminate
    operation is the last of its process, so it may come anywhere after the others of that process.
    """
    initial = initial_states(history, model)
    summary = f"{len(history.ops):,} ops of {len({op.session for op in history.ops}):,} processes"
    cause, explored = Cause.TIME_LIMIT, 0

    for round_number, limited in enumerate(_round_budgets(budget)):
        if _is_linearizable(history, model, limited):
            return conclude(
                (), count_observations(history), f"{summary}, which are linearizable as well"
            )

        # The checker of transactions gets the whole budget, so it runs in the first round only.
        if round_number == 0:
            verdict = check_as_transactions(history, model, budget)
            if isinstance(verdict, Valid):
                return conclude((), count_observations(history), summary)
            if isinstance(verdict, Invalid):
                suspects = verdict.anomalies[0].evidence
                return _invalid_verdict(history, model, suspects, budget.for_evidence())

        search = _Search(history.ops, model, initial, limited)
        result = search.run()
        if result is _Result.CONSISTENT:
            return conclude((), count_observations(history), summary)
        if result is _Result.VIOLATED:
            return _invalid_verdict(history, model, (), budget.for_evidence())
        cause = Cause.TIME_LIMIT if result is _Result.OUT_OF_TIME else Cause.MEMORY_LIMIT
        explored = len(search.seen)
    return Inconclusive(cause, f"undecided: gave up after {explored:,} configurations")


def _round_budgets(budget: Budget) -> list[Budget]:
    """Return a small budget and the whole one, or only the latter if it is small itself.

    Linearizability or sequential consistency may be the harder one to decide, so both searches get
    a small budget before either gets all.
    """
    if budget.states_max <= _FIRST_ROUND_STATES_MAX:
        return [budget]
    return [budget.with_states_max(_FIRST_ROUND_STATES_MAX), budget]


def _invalid_verdict[State](
    history: History, model: Model[State], suspects: Container[int], budget: Budget
) -> Verdict:
    """Find a small proof; begin with the ops whose indices are ``suspects``, if they suffice."""
    ops = [op for op in history.ops if not isinstance(op.outcome, Failed)]
    oracle = _Oracle(replace(history, ops=tuple(ops)), model, budget)
    sources = [[] for _ in ops] if oracle.keeps_all_calls else _sources(ops, model)
    first = [position for position, op in enumerate(ops) if op.index in suspects]
    evidence = Reduction(ops, sources, oracle).minimize(first)
    search = oracle.search({op.index for op in evidence.ops})
    result = search.run()
    anomaly = _anomaly(evidence, search, result, keeps_all_calls=oracle.keeps_all_calls)
    return conclude([anomaly], count_observations(history))


def _is_linearizable[State](history: History, model: Model[State], budget: Budget) -> bool:
    """Return whether each key has a linearization, and these fit into one order of all operations.

    They always fit (Herlihy & Wing 1990, theorem 1), unless operations touch in time: then each key
    may break the tie in its own way.
    """
    orders = find_linearizations(history, model, budget=budget)
    if orders is None:
        return False
    merged = TopologicalSorter[int]()
    for order in orders.values():
        for earlier, later in pairwise(order):
            merged.add(later, earlier)
    latest: dict[ProcessId, int] = {}
    for op in history.ops:
        if op.session in latest:
            merged.add(op.index, latest[op.session])
        if isinstance(op.outcome, Ok):
            latest[op.session] = op.index
    try:
        merged.prepare()
    except CycleError:
        return False
    return True


@dataclass(frozen=True, slots=True)
class _Configuration[State]:
    """A configuration: how many ops of each process are done, and the state of each key."""

    done: tuple[int, ...]
    states: tuple[State, ...]


class _Prerequisite(NamedTuple):
    """An op may start only after the first ``op_count`` ops of this ``program``.

    In a file, process 3 times out on its fifth call and goes on (see ``Op.left_by``).  That call is
    a program of its own, which may start once process 3 has done four ops.
    """

    program: int
    op_count: int


class _Search[State]:
    """A depth-first search for an interleaving of ``programs``, the ops of each process."""

    def __init__(
        self, ops: Sequence[Op], model: Model[State], initial: Mapping[str, State], budget: Budget
    ) -> None:
        self._model = model
        self._initial = initial
        self._budget = budget
        self.seen: set[_Configuration[State]] = set()
        self.farthest: _Configuration[State] | None = None
        programs: dict[int, list[Op]] = {}
        keys: dict[str, int] = {}
        self._prerequisites: dict[int, _Prerequisite] = {}  # By ``Op.index``.
        for op in ops:
            keys.setdefault(object_key(op.call, model), len(keys))
            if isinstance(op.outcome, Failed):
                continue
            if op.left_by in programs:
                self._prerequisites[op.index] = _Prerequisite(
                    program=list(programs).index(op.session), op_count=len(programs[op.session])
                )
            programs.setdefault(op.process, []).append(op)
        self.programs = list(programs.values())
        self._keys = keys

    def run(self) -> _Result:
        first = self._apply_reads(
            _Configuration(
                (0,) * len(self.programs), tuple(self._initial[key] for key in self._keys)
            )
        )
        work = [first]
        self.farthest = first
        while work:
            config = work.pop()
            if config in self.seen:
                continue
            self.seen.add(config)
            if sum(config.done) > sum(self.farthest.done):
                self.farthest = config
            if all(
                self._is_finished(program, done)
                for program, done in zip(self.programs, config.done, strict=True)
            ):
                return _Result.CONSISTENT
            if len(self.seen) > self._budget.states_max:
                return _Result.OUT_OF_MEMORY
            if len(self.seen) % _STATES_PER_DEADLINE_CHECK == 0 and self._budget.deadline():
                return _Result.OUT_OF_TIME
            work.extend(map(self._apply_reads, self._successors(config)))
        return _Result.VIOLATED

    def _successors(self, config: _Configuration[State]) -> Iterator[_Configuration[State]]:
        """Yield the configurations in which one process is one op further."""
        # Try to skip each op that shrinking made indeterminate: it may have had no effect.
        for number, done in enumerate(config.done):
            program = self.programs[number]
            if done < len(program) and program[done].outcome is _LEFT_OUT_OF_EVIDENCE:
                skipped = list(config.done)
                skipped[number] += 1
                yield _Configuration(tuple(skipped), config.states)

        for number in reversed(range(len(self.programs))):
            after = self._step(config, number)
            if after is not None:
                yield after

    @staticmethod
    def _is_finished(program: Sequence[Op], done: int) -> bool:
        return all(not isinstance(op.outcome, Ok) for op in program[done:])

    def _step(self, config: _Configuration[State], number: int) -> _Configuration[State] | None:
        """Apply the next op of ``programs[number]`` to a configuration, and return the result.

        Return None if that process has no ops left, or if the op's answer does not fit.
        """
        program, done = self.programs[number], config.done[number]
        if done == len(program):
            return None
        op = program[done]
        prerequisite = self._prerequisites.get(op.index)
        if prerequisite is not None and config.done[prerequisite.program] < prerequisite.op_count:
            return None
        key = self._keys[object_key(op.call, self._model)]
        outcome = op.outcome if isinstance(op.outcome, Ok) else None
        after = self._model.step(config.states[key], op.call, outcome)
        if isinstance(after, Inconsistent):
            return None

        new_done, new_states = list(config.done), list(config.states)
        new_done[number] += 1
        new_states[key] = after
        return _Configuration(tuple(new_done), tuple(new_states))

    def _apply_reads(self, config: _Configuration[State]) -> _Configuration[State]:
        """Advance a configuration past all read-only ops that fit next; they affect no other op."""
        moved = True
        while moved:
            moved = False
            for number, program in enumerate(self.programs):
                while config.done[number] < len(program):
                    op = program[config.done[number]]
                    outcome = op.outcome if isinstance(op.outcome, Ok) else None
                    if not self._model.observes_only(op.call, outcome):
                        break
                    after = self._step(config, number)
                    if after is None:
                        break
                    config, moved = after, True
        return config

    def blocked_ops(self) -> list[Op]:
        """Return each unfinished process's next op at the search's farthest point."""
        assert self.farthest is not None, "run() must be called first"
        return [
            program[done]
            for program, done in zip(self.programs, self.farthest.done, strict=True)
            if not self._is_finished(program, done)
        ]

    def state_of(self, op: Op) -> str:
        assert self.farthest is not None, "run() must be called first"
        return self._model.describe(
            self.farthest.states[self._keys[object_key(op.call, self._model)]]
        )


class _Oracle[State]:
    """Tells a ``Reduction`` whether a subset of the operations violates sequential consistency."""

    def __init__(self, history: History, model: Model[State], budget: Budget) -> None:
        self._history = history
        self._initial = initial_states(history, model)
        self._model = model
        self._budget = replace(budget, states_max=min(budget.states_max, _SUBSET_STATES_MAX))
        self._work = 0
        self.gave_up = False
        self.keeps_all_calls = isinstance(model, GuardedModel) and not is_value_model(model)
        """True if nobody knows what an op depends on, so that none can be left out altogether."""

    def search(self, kept: Container[int]) -> _Search[State]:
        """Return a search over the ops with these indices.

        If ``keeps_all_calls``, it has the others, too, as indeterminate.
        """
        ops = [
            op if op.index in kept else replace_fields(op, outcome=_LEFT_OUT_OF_EVIDENCE)
            for op in self._history.ops
            if self.keeps_all_calls or op.index in kept
        ]
        return _Search(ops, self._model, self._initial, self._budget)

    def is_violation(self, positions: Sequence[int]) -> bool:
        kept = {self._history.ops[i].index for i in positions}
        search = self.search(kept)
        result = search.run()
        self._work += sum(map(len, search.programs)) + len(search.seen)
        if not result.is_decided:
            verdict = check_as_transactions(self._history.only(kept), self._model, self._budget)
            if isinstance(verdict, Valid | Invalid):
                return isinstance(verdict, Invalid)
            self.gave_up = True
        return result is _Result.VIOLATED

    def is_exhausted(self) -> bool:
        return self._work > _SHRINKING_WORK_MAX or self._budget.deadline()


def _sources[State](ops: Sequence[Op], model: Model[State]) -> list[list[int]]:
    """Return for each op the positions of all ops that its answer may depend on."""
    if is_value_model(model):
        return _writers_of_values_seen(ops, model)
    return _mutators_of_same_object(ops, model)


def _writers_of_values_seen(ops: Sequence[Op], model: ValueModel) -> list[list[int]]:
    writers: dict[tuple[str, Hashable], list[int]] = {}
    for position, op in enumerate(ops):
        if (written := model.installs(op.call, answer_of(op))) is not None:
            writers.setdefault((object_key(op.call, model), written), []).append(position)
    seen = ((object_key(op.call, model), model.needs(op.call, answer_of(op))) for op in ops)
    return [writers.get(key_and_value, []) for key_and_value in seen]


def _mutators_of_same_object[State](ops: Sequence[Op], model: Model[State]) -> list[list[int]]:
    mutators: dict[str, list[int]] = {}
    for position, op in enumerate(ops):
        if not model.observes_only(op.call, answer_of(op)):
            mutators.setdefault(object_key(op.call, model), []).append(position)
    return [mutators.get(object_key(op.call, model), []) for op in ops]


def _anomaly(
    evidence: Reduced, search: _Search[Any], result: _Result, *, keeps_all_calls: bool
) -> Anomaly:
    """Describe ``evidence``, whose ``search`` has ended with ``result``."""
    clock = time_formatter_for(evidence.ops)
    operations = format_count(len(evidence.ops), "operation")
    if keeps_all_calls:
        reason = ", whatever the others did"
    elif result.is_decided:
        done = 0 if search.farthest is None else sum(search.farthest.done)
        progress = f"after at most {done:,} of them," if done else "from the very start,"
        reason = f": {progress} no process can take its next step"
    else:
        reason = ""

    details = [] if evidence.is_minimal else [NOT_MINIMAL]
    if result.is_decided:
        details += [
            f"{describe_op(op, clock, abridge)} is next in its process,"
            f" but is impossible in the state {search.state_of(op)}"
            for op in search.blocked_ops()
        ]
    return Anomaly(
        kind="not sequentially consistent",
        proof=Operations(
            indices_of(evidence.ops),
            given="the calls of all other operations" if keeps_all_calls else "",
        ),
        explanation=(
            f"no order of the {operations} shown explains all answers and keeps the order "
            f"of every process{reason}"
        ),
        details=tuple(details),
    )
