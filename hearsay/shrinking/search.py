"""Decide which live run to try next, when trials are slow and fail only by chance.

The search does no input or output. Its caller asks for trials (``propose``), makes several at a
time, and reports each when it is over (``record``).

Laws:

1.  One failure is enough to go on from a candidate, but it may have been luck. While simpler ones
    pass, the candidate is tried again, and it is given up if it fails too seldom.
2.  One pass proves little. Moves are tried in turn, promising ones more often, and each the more
    often the more seldom the candidate fails that it simplifies.
3.  The result's rate is measured by trials that began after it was chosen. Those that led to the
    choice would flatter it.
4.  A trial without a verdict counts neither as a failure nor as a pass.

Deterministic runs need none of these statistics: a failure stands, since its seed repeats it.  A
candidate is first tried with the seed that made the one before it fail, and then with new ones.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from hearsay.shrinking.candidate import KEEP, Candidate, Move, Symptom, moves

MEASUREMENTS: Final = 5
"""The number of fresh trials that measure how often the result fails."""
TRIES_MAX: Final = 12
"""A move is tried at most this many times, unless it drops or weakens a single fault."""
HOPELESS: Final = 20
"""The search ends if nothing has failed again, and the original has passed this many times."""

_CONFIRMED: Final = 3
_OVERLOOKED: Final = 0.1
"""The accepted chance of giving up a move that fails as often as the candidate it simplifies."""


class LiveTrial(NamedTuple):
    """A run to make, with the ``seed`` of its machine if it is deterministic.

    ``measures`` is true if it counts towards the result's rate.
    """

    number: int
    candidate: Candidate
    measures: bool
    seed: int | None = None


@dataclass(slots=True)
class TrialCounts:
    """The counts of some trials; ``begun`` includes those under way or without a verdict."""

    begun: int = 0
    failures: int = 0
    passes: int = 0

    @property
    def judged(self) -> int:
        return self.failures + self.passes


@dataclass(slots=True, eq=False)
class _Tried:
    """A candidate, the move that first led to it, and what its trials have shown."""

    candidate: Candidate
    faults: tuple[int, ...]
    """The index that each of its faults had in the original."""
    parent: _Tried | None = None
    move: Move | None = None
    seed: int | None = None
    """The seed of the machine in which it always fails."""
    all: TrialCounts = field(default_factory=TrialCounts)
    fresh: TrialCounts = field(default_factory=TrialCounts)
    moves: dict[Move, tuple[Candidate, ...]] = field(default_factory=dict)
    spent: Counter[Move] = field(default_factory=Counter)
    """For each move, the trials that are under way or did not fail."""

    def lineage(self) -> Iterator[_Tried]:
        one: _Tried | None = self
        while one is not None:
            yield one
            one = one.parent

    @property
    def is_credible(self) -> bool:
        """Return whether it fails often enough; fewer or milder faults are worth a lower rate."""
        if self.parent is None or self.seed is not None:
            return True
        odds = self.parent.all.passes / (self.parent.all.failures + 1)
        is_milder = self.candidate.severity < self.parent.candidate.severity
        passes_max = max(5, 3 * odds) if is_milder else max(1, 1.5 * odds)
        return self.all.failures > 0 and self.all.passes <= passes_max * self.all.failures


class LiveSearch:
    """A search for the smallest candidate that still fails often enough."""

    def __init__(
        self,
        original: Candidate,
        symptom: Symptom,
        is_possible: Callable[[Candidate], bool],
        seed: int | None = None,
    ) -> None:
        """Begin with a run that failed; only candidates that are possible will be proposed.

        A deterministic run names the ``seed`` of its machine.
        """
        self.measurements = MEASUREMENTS if seed is None else 0
        self.total = TrialCounts()
        self._is_possible = is_possible
        self._original = _Tried(original, tuple(range(len(original.steps))), seed=seed)
        if seed is not None:
            self._original.all = TrialCounts(begun=1, failures=1)
        self._tried = {original: self._original}
        self._under_way: dict[int, tuple[_Tried, Move] | None] = {}
        self._learn(self._original, symptom)

    @property
    def best(self) -> Candidate | None:
        """Return the result so far; ``None`` if no trial has failed yet."""
        return self._result().candidate if self.total.failures else None

    def tally(self, candidate: Candidate, *, fresh: bool) -> TrialCounts:
        """Return the counts of the trials that measured a candidate, or of all its trials."""
        return self._tried[candidate].fresh if fresh else self._tried[candidate].all

    def propose(self, *, is_late: bool = False) -> LiveTrial | None:
        """Return the next trial, or ``None`` if there is none until another is recorded.

        If ``is_late``, the rest of the budget is needed to measure the result.
        """
        if not self.total.failures and self._original.all.begun >= HOPELESS:
            return None
        base = self._base()
        # Nobody can say that a failure did not come again unless the original was tried.
        must_measure = self.total.failures or not self._original.all.begun
        move = None if is_late and must_measure else self._next_move(base)
        if move is None:
            result = self._result()
            is_measured = self.total.failures and result.fresh.begun >= MEASUREMENTS
            is_done = is_measured or result.seed is not None
            return None if is_done else self._begin(result, measures=True)
        is_doubtful = base.seed is None and base.all.failures < _CONFIRMED
        if is_doubtful and base.spent.total() >= 3 * max(1, base.all.begun):
            return self._begin(base)
        forms = base.moves[move]
        candidate = forms[_spent(base, move) % len(forms)]
        base.spent[move] += 1
        faults = move.numbers if move.name == KEEP else base.faults
        tried = self._tried.setdefault(candidate, _Tried(candidate, faults, base, move))
        return self._begin(tried, (base, move))

    def record(self, trial: LiveTrial, symptom: Symptom | None) -> None:
        """Note the verdict of a trial: what its failure showed, or ``None`` if it passed."""
        tried = self._tried[trial.candidate]
        origin = self._under_way.pop(trial.number)
        for tally in self._tallies(tried, measures=trial.measures):
            tally.failures += symptom is not None
            tally.passes += symptom is None
        if symptom is not None:
            tried.seed = trial.seed
            self._learn(tried, symptom)
            if origin is not None and tried.is_credible and tried.parent is origin[0]:
                origin[0].spent[origin[1]] -= 1
        elif origin is None and tried.parent is not None and tried.move is not None:
            tried.parent.spent[tried.move] += 1

    def _begin(
        self, tried: _Tried, origin: tuple[_Tried, Move] | None = None, *, measures: bool = False
    ) -> LiveTrial:
        for tally in self._tallies(tried, measures=measures):
            tally.begun += 1
        self._under_way[self.total.begun] = origin
        seed = None if origin is None else origin[0].seed
        if self._original.seed is not None and tried.all.begun > 1:
            seed = self._original.seed + self.total.begun
        return LiveTrial(self.total.begun, tried.candidate, measures, seed)

    def _tallies(self, tried: _Tried, *, measures: bool) -> tuple[TrialCounts, ...]:
        return (self.total, tried.all, tried.fresh) if measures else (self.total, tried.all)

    def _learn(self, tried: _Tried, symptom: Symptom) -> None:
        def lasting(move: Move) -> Move:
            """Name the kept faults as the original does, so that descendants know the move."""
            if move.name != KEEP:
                return move
            return Move(KEEP, tuple(tried.faults[index] for index in move.numbers))

        tried.moves = {
            lasting(move): possible
            for move, forms in moves(tried.candidate, symptom).items()
            if (possible := tuple(filter(self._is_possible, forms)))
        }

    def _base(self) -> _Tried:
        """Return the candidate to go on from; a move may simplify it without changing its size."""
        credible = (one for one in self._tried.values() if one.is_credible)
        return min(credible, key=lambda one: (one.candidate.size, -len(list(one.lineage()))))

    def _result(self) -> _Tried:
        base = self._base()
        if base.all.failures or not self.total.failures:
            return base
        return max(self._tried.values(), key=lambda one: one.all.failures / (one.all.judged + 1))

    def _next_move(self, base: _Tried) -> Move | None:
        rate = max(1, base.all.failures) / (base.all.judged + 2 - bool(base.all.failures))
        tries = min(TRIES_MAX, math.ceil(math.log(_OVERLOOKED) / math.log(1 - rate)))
        costs = {}
        for rank, (move, forms) in enumerate(base.moves.items()):
            spent = _spent(base, move)
            if len(forms[0].steps) < len(base.faults):
                # A needless fault stays for good if dropping just that one is given up by bad luck.
                # And perhaps only one of the move's forms can fail, so each gets its own tries.
                is_last_chance = len(forms[0].steps) == len(base.faults) - 1
                limit = tries * (1 + is_last_chance * len(forms))
                doubt = _spent_on_more(base, move)
            elif forms[0].severity < base.candidate.severity:
                limit, doubt = 2 * tries, 0  # As for the last chance to drop a fault.
            else:  # Such a move is of use only if it fails often.
                limit = tries // 2
                doubt = 0 if move.name == KEEP else 2
            if spent < max(limit, len(forms)) and (base.all.failures or move.name == KEEP):
                costs[move] = (1 + spent + doubt / 2) * (rank + 8)
        return min(costs, key=costs.__getitem__, default=None)


def _spent(base: _Tried, move: Move) -> int:
    """Count the vain trials of a move, also on the ancestors for which it meant the same."""
    return sum(
        one.spent[move] for one in base.lineage() if move.name == KEEP or one.faults == base.faults
    )


def _spent_on_more(base: _Tried, move: Move) -> int:
    """Count the vain trials that kept the faults that ``move`` keeps, and others of ``base``."""
    least, most = set(move.numbers), set(base.faults)
    return sum(
        count
        for one in base.lineage()
        for other, count in one.spent.items()
        if other.name == KEEP and least < set(other.numbers) and not most <= set(other.numbers)
    )
