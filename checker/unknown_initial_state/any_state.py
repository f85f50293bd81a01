"""Check a history whose initial state nobody knows: it is invalid if no state explains it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from itertools import islice, product
from typing import Final, NamedTuple

from hearsay.checker.by_workload.bank import BankChecker
from hearsay.checker.by_workload.causal import CausalChecker
from hearsay.checker.by_workload.monotonic import MonotonicChecker
from hearsay.checker.by_workload.session_guarantees import SessionChecker
from hearsay.checker.by_workload.total_queue import TotalQueueChecker
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.linearizability.weaker.conditions import Condition, WeakerChecker
from hearsay.checker.models.locks import ReentrantMutex
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.transactions.options import WORKLOADS
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import Increment, Ok, Read, Value
from hearsay.histories.calls.keys import keys_of
from hearsay.histories.history import History
from hearsay.histories.initial_candidates import InitialCandidates, initial_candidates
from hearsay.histories.initial_state import external_steps, with_initial_state

_TRIES_MAX: Final = 100
"""The most initial states that are tried, besides one more for each key; a guess."""
_COMBINATIONS_MAX: Final = 10_000
"""The most combinations of values that are searched for one that is not yet refuted; a guess."""


@dataclass(frozen=True, slots=True)
class AnyInitialStateChecker(Checker):
    """A checker that applies another to one initial state after another, until it accepts one.

    An anomaly refutes the initial values of the keys in its evidence, so only those keys change for
    the next try. If it is unclear whether some initial state would do, the verdict is inconclusive.

    Attributes:
        checker: The checker to apply.
        functions: The names of the workload's calls and steps; see ``with_initial_state``.
        run: Applies the checker to a history with an initial state, and checks its final reads.
    """

    checker: Checker
    functions: frozenset[str]
    run: Callable[[Checker, History, Budget], Verdict]
    knows_initial_state = True

    @property
    def name(self) -> str:
        return self.checker.name

    @property
    def guarantee(self) -> str:
        return self.checker.guarantee

    def check(self, history: History, budget: Budget) -> Verdict:
        checker = self.checker
        if isinstance(checker, BankChecker):  # Whatever the accounts held, they had some total.
            checker = replace(checker, total=None)
        search = _InitialStateSearch(_candidate_states(checker, history, self.functions))
        trial_budget = replace(budget, on_violation=None)  # One refuted state is no verdict yet.
        for _ in range(_TRIES_MAX + len(search.candidates)):
            initialized = with_initial_state(history, search.contents(), self.functions)
            verdict = self.run(checker, initialized, trial_budget)
            if isinstance(verdict, Valid):
                return verdict
            if isinstance(verdict, Inconclusive):
                # If the first state is undecided, say why. After a refuted one, report that below.
                if not search.refuted:
                    return verdict
                break

            unavoidable, is_stuck = search.advance(verdict.anomalies, history)
            if unavoidable:
                # The verdict's note and counts hold only if all of its anomalies remain.
                return verdict if unavoidable == verdict.anomalies else Invalid(unavoidable)
            if is_stuck or budget.deadline():
                break

        return Inconclusive(
            Cause.INCOMPLETE_EVIDENCE,
            "no initial state that was tried explains the history, but another may; give the "
            f"initial state with --initial. With the likeliest initial state:"
            f" {search.refuted[0].proof.explanation}",
        )


def _candidate_states(
    checker: Checker, history: History, functions: frozenset[str]
) -> dict[str, InitialCandidates]:
    """Return the initial values to try for each key, given what ``checker`` demands."""
    match checker:
        case MonotonicChecker():
            return _lowest_counter_values(history)
        case WeakerChecker(condition=condition):
            in_real_time = condition in (Condition.REGULAR, Condition.SAFE)
            allows_garbage_reads = condition is Condition.SAFE
        case TransactionChecker(models=models, workload=workload):
            in_real_time = "strict-serializable" in models
            allows_garbage_reads = not WORKLOADS[workload].has_all_writes
        case _:
            in_real_time = not isinstance(checker, CausalChecker | SessionChecker)
            allows_garbage_reads = False

    possible = initial_candidates(
        history, functions, in_real_time=in_real_time, allows_garbage_reads=allows_garbage_reads
    )
    if isinstance(checker, TotalQueueChecker):  # It ignores order, and more elements never help.
        return {
            key: InitialCandidates(candidates.values[:1]) for key, candidates in possible.items()
        }
    if isinstance(getattr(checker, "model", None), ReentrantMutex):  # It may be held many times.
        return {key: replace(candidates, is_complete=False) for key, candidates in possible.items()}
    return possible


def _lowest_counter_values(history: History) -> dict[str, InitialCandidates]:
    """Return the least number seen of each incremented counter: it cannot have begun higher."""
    seen: dict[str, list[int]] = {
        op.call.key: [] for op in history.ops if isinstance(op.call, Increment)
    }
    for op in history.ops:
        if not isinstance(op.outcome, Ok):
            continue
        for call, answer in external_steps(op):
            number = (answer or 0) if isinstance(call, Read) else answer  # Nil reads as 0.
            if call.key in seen and type(number) is int:
                seen[call.key].append(number)

    return {key: InitialCandidates((min(numbers, default=None),)) for key, numbers in seen.items()}


class _Refutation(NamedTuple):
    """Initial values for some keys that cannot hold together, as ``proof`` shows.

    ``choice`` has the position of each key's value among its candidates.
    """

    choice: dict[str, int]
    proof: Anomaly

    def rules_out(self, other: dict[str, int]) -> bool:
        """Return whether the choice ``other`` includes the refuted one."""
        return self.choice.items() <= other.items()


class _Outcome(Enum):
    """The result of looking for values that are not yet refuted."""

    CHOSEN = auto()
    ALL_REFUTED = auto()
    GAVE_UP = auto()


class _Advance(NamedTuple):
    """What is left after a refuted initial state.

    Attributes:
        unavoidable: The anomalies that no initial state can avoid.
        is_stuck: True if some keys have no values left, although that proves nothing.
    """

    unavoidable: tuple[Anomaly, ...]
    is_stuck: bool


@dataclass(slots=True)
class _InitialStateSearch:
    """The initial values to try next, and those that anomalies have ruled out.

    Suppose that x and y may each begin as nil or 1, and that we try nil for both. An anomaly whose
    operations touch only x refutes {x: nil}, so we try x = 1 next, and leave y as it is. If that is
    refuted by an anomaly on x alone, too, then no initial state can explain the history.

    Attributes:
        candidates: The values to choose from, by key.
        chosen: The position of each key's present value among the possible ones.
        refuted: Choices for some keys that cannot hold together, each with its proof.
    """

    candidates: Mapping[str, InitialCandidates]
    chosen: dict[str, int] = field(init=False)
    refuted: list[_Refutation] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.chosen = dict.fromkeys(self.candidates, 0)

    def contents(self) -> dict[str, Value]:
        """Return the initial state to try next."""
        return {key: self.candidates[key].values[at] for key, at in self.chosen.items()}

    def advance(self, anomalies: Iterable[Anomaly], history: History) -> _Advance:
        """Record the anomalies of the present initial state, and choose one that may avoid them."""
        new = [
            _Refutation(self._choices_behind(anomaly, history), anomaly) for anomaly in anomalies
        ]
        self.refuted += new

        unavoidable = []
        is_stuck = False
        for refutation in new:
            if not refutation.choice:
                unavoidable.append(refutation.proof)  # It holds in every initial state.
                continue
            keys = self._connected_keys(refutation.choice)
            related = [known for known in self.refuted if known.choice.keys() & keys]
            outcome = self._choose_other_values(keys, related)
            if outcome is _Outcome.ALL_REFUTED:
                unavoidable.append(related[0].proof)
            elif outcome is _Outcome.GAVE_UP:
                is_stuck = True
        return _Advance(tuple(dict.fromkeys(unavoidable)), is_stuck)

    def _choose_other_values(self, keys: list[str], refutations: list[_Refutation]) -> _Outcome:
        """Choose values for ``keys`` that none of the ``refutations`` rules out."""
        combinations = product(*(range(len(self.candidates[key].values)) for key in keys))
        for positions in islice(combinations, _COMBINATIONS_MAX):
            other = dict(zip(keys, positions, strict=True))
            if not any(refutation.rules_out(other) for refutation in refutations):
                self.chosen |= other
                return _Outcome.CHOSEN

        has_all_candidates = all(self.candidates[key].is_complete for key in keys)
        has_tried_all = next(combinations, None) is None
        return _Outcome.ALL_REFUTED if has_all_candidates and has_tried_all else _Outcome.GAVE_UP

    def _choices_behind(self, anomaly: Anomaly, history: History) -> dict[str, int]:
        """Return the choices that ``anomaly`` rests on; a key without alternatives is no choice."""
        # An anomaly that names no operations may rest on any key.
        ops = [history.op(index) for index in anomaly.evidence] or history.ops
        keys = (key for op in ops for key in keys_of(op.call) if key in self.candidates)
        return {
            key: self.chosen[key]
            for key in keys
            if len(self.candidates[key].values) > 1 or not self.candidates[key].is_complete
        }

    def _connected_keys(self, choice: Mapping[str, int]) -> list[str]:
        """Return the keys of ``choice``, and those that refutations link to them."""
        keys = list(choice)
        for key in keys:  # The list grows during the loop.
            for refutation in self.refuted:
                if key in refutation.choice:
                    keys += [other for other in refutation.choice if other not in keys]
        return keys
