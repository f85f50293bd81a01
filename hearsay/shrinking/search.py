"""Decide which live run to try next, when trials are slow and fail only by chance.

For example, a run with five faults has failed.  The search tries a *candidate* with only the last
two of them; that step is a *reduction*, and one run of a candidate is a *trial*.  If the trial
fails too, that candidate becomes the *base*, and its own reductions are tried next.  If it passes,
that is a *miss* of the reduction, which is tried again later, but with a lower priority.

The search does no input or output. Its caller asks for trials (``propose``), makes several at a
time, and reports each when it is over (``record``).

Guarantees:

1.  One failure is enough to go on from a candidate, but it may have been luck. While simpler ones
    pass, the candidate is tried again, and it is given up if it fails too seldom.
2.  One pass proves little. Reductions are tried in turn, promising ones more often.  The lower a
    candidate's failure rate, the more tries each of its reductions gets.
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

from hearsay.shrinking.candidate import KEEP, Candidate, Reduction, ViolationTiming, reductions

# The numbers of this module are guesses.
MEASUREMENTS: Final = 5
"""The number of fresh trials that measure how often the result fails."""
TRIES_MAX: Final = 12
"""A reduction is tried at most this many times, unless it drops or weakens a single fault."""
REPRODUCE_TRIES_MAX: Final = 20
"""The search ends if nothing has failed again, and the original has passed this many times."""

_FAILURES_TO_CONFIRM: Final = 3
"""A candidate that has failed this often is no longer repeated to rule out luck."""
_MISS_PROBABILITY: Final = 0.1
"""The accepted chance of giving up a reduction that fails as often as its base candidate."""


_MISSES_PER_REPETITION: Final = 3
"""An unconfirmed base is repeated once for this many misses of its reductions."""
_RANK_OFFSET: Final = 8
"""This softens the ranking of reductions: rank 8 gets half as many trials as rank 0."""
_PENALTY_PER_SUPERSET_MISS: Final = 0.5
"""A miss that kept more faults than a reduction does counts as this many misses of its own."""
_COSMETIC_PENALTY: Final = 1.0
"""A reduction that neither drops nor weakens a fault is ranked as if it had this many misses."""


class _Tolerance(NamedTuple):
    """How seldom a candidate may fail, in passes for each failure.

    It may always have ``passes`` of them, and also ``times_parent`` times as many as its parent.
    """

    passes: float
    times_parent: float


_MILDER_TOLERANCE: Final = _Tolerance(passes=5, times_parent=3)
"""If its parent always fails, a candidate with fewer or milder faults must fail in 1 of 6 runs."""
_USUAL_TOLERANCE: Final = _Tolerance(passes=1, times_parent=1.5)
"""If its parent always fails, any other candidate must fail in 1 of 2 runs."""


class LiveTrial(NamedTuple):
    """A run to make, with the ``seed`` of its machine if it is deterministic.

    ``is_measurement`` is true if it counts towards the result's rate.
    """

    number: int
    candidate: Candidate
    is_measurement: bool
    seed: int | None = None


@dataclass(slots=True)
class TrialCounts:
    """The counts of some trials; ``started`` includes those under way or without a verdict."""

    started: int = 0
    failures: int = 0
    passes: int = 0

    @property
    def completed(self) -> int:
        return self.failures + self.passes


@dataclass(slots=True, eq=False)
class _SearchNode:
    """A candidate, the reduction that first led to it, and what its trials have shown."""

    candidate: Candidate
    original_indices: tuple[int, ...]
    """The index that each of its faults had in the original."""
    parent: _SearchNode | None = None
    reduction: Reduction | None = None
    seed: int | None = None
    """The seed of the machine in which it always fails."""
    counts: TrialCounts = field(default_factory=TrialCounts)
    measured: TrialCounts = field(default_factory=TrialCounts)
    reductions: dict[Reduction, tuple[Candidate, ...]] = field(default_factory=dict)
    tries: Counter[Reduction] = field(default_factory=Counter)
    """For each reduction, the trials that have begun, and the later passes of what it led to."""
    successes: Counter[Reduction] = field(default_factory=Counter)
    """For each reduction, the tries that have led to a reproducible child of this node."""

    def misses(self, reduction: Reduction) -> int:
        """Count the tries without success; one that is under way is a miss so far."""
        return self.tries[reduction] - self.successes[reduction]

    def lineage(self) -> Iterator[_SearchNode]:
        node: _SearchNode | None = self
        while node is not None:
            yield node
            node = node.parent

    @property
    def depth(self) -> int:
        return len(list(self.lineage()))

    @property
    def always_fails(self) -> bool:
        return self.seed is not None

    @property
    def needs_repetition(self) -> bool:
        """Return whether its reductions keep passing, so that it may have failed by luck."""
        if self.always_fails or self.counts.failures >= _FAILURES_TO_CONFIRM:
            return False
        misses = self.tries.total() - self.successes.total()
        return misses >= _MISSES_PER_REPETITION * max(1, self.counts.started)

    @property
    def is_reproducible(self) -> bool:
        """Return whether it fails often enough; fewer or milder faults are worth a lower rate."""
        if self.parent is None or self.always_fails:
            return True

        # The odds are passes for each failure.
        parent_odds = self.parent.counts.passes / (self.parent.counts.failures + 1)
        is_milder = self.candidate.severity < self.parent.candidate.severity
        tolerance = _MILDER_TOLERANCE if is_milder else _USUAL_TOLERANCE
        odds_max = max(tolerance.passes, tolerance.times_parent * parent_odds)
        return self.counts.failures > 0 and self.counts.passes <= odds_max * self.counts.failures


class _Origin(NamedTuple):
    """The reduction that a trial tries out, and the candidate to which it was applied."""

    base: _SearchNode
    reduction: Reduction


class LiveSearch:
    """A search for the smallest candidate that still fails often enough."""

    def __init__(
        self,
        original: Candidate,
        timing: ViolationTiming,
        is_supported: Callable[[Candidate], bool],
        seed: int | None = None,
    ) -> None:
        """Begin with a run that failed; only candidates that are possible will be proposed.

        A deterministic run names the ``seed`` of its machine.
        """
        is_deterministic = seed is not None
        self.measurements = 0 if is_deterministic else MEASUREMENTS
        self.total = TrialCounts()
        self._is_supported = is_supported
        self._original = _SearchNode(original, tuple(range(len(original.steps))), seed=seed)
        if is_deterministic:
            self._original.counts = TrialCounts(started=1, failures=1)
        self._nodes = {original: self._original}
        self._in_flight: dict[int, _Origin | None] = {}
        self._expand(self._original, timing)

    @property
    def best(self) -> Candidate | None:
        """Return the result so far; ``None`` if no trial has failed yet."""
        return self._result().candidate if self._has_failed_again else None

    @property
    def _has_failed_again(self) -> bool:
        return self.total.failures > 0

    def counts_for(self, candidate: Candidate, *, is_fresh: bool) -> TrialCounts:
        """Return the counts of the trials that measured a candidate, or of all its trials."""
        return self._nodes[candidate].measured if is_fresh else self._nodes[candidate].counts

    def propose(self, *, measure_only: bool = False) -> LiveTrial | None:
        """Return the next trial, or ``None`` if there is none until another is recorded.

        If ``measure_only``, the rest of the budget is needed to measure the result.
        """
        if not self._has_failed_again and self._original.counts.started >= REPRODUCE_TRIES_MAX:
            return None

        # Nobody can say that a failure did not come again unless the original was tried.
        has_something_to_measure = self._has_failed_again or self._original.counts.started == 0
        if measure_only and has_something_to_measure:
            return self._propose_measurement()

        base = self._base()
        reduction = _next_reduction(base)
        if reduction is None:
            return self._propose_measurement()
        if base.needs_repetition:
            return self._start_trial(base)
        return self._propose_reduction(base, reduction)

    def _propose_measurement(self) -> LiveTrial | None:
        result = self._result()
        is_measured = self._has_failed_again and result.measured.started >= MEASUREMENTS
        if is_measured or result.always_fails:
            return None
        return self._start_trial(result, is_measurement=True)

    def _propose_reduction(self, base: _SearchNode, reduction: Reduction) -> LiveTrial:
        variants = base.reductions[reduction]
        candidate = variants[_misses(base, reduction) % len(variants)]
        base.tries[reduction] += 1
        indices = reduction.args if reduction.name == KEEP else base.original_indices
        node = self._nodes.setdefault(candidate, _SearchNode(candidate, indices, base, reduction))
        return self._start_trial(node, _Origin(base, reduction))

    def record(self, trial: LiveTrial, timing: ViolationTiming | None) -> None:
        """Note the verdict of a trial: what its failure showed, or ``None`` if it passed."""
        node = self._nodes[trial.candidate]
        origin = self._in_flight.pop(trial.number)
        for counts in self._counters(node, is_measurement=trial.is_measurement):
            if timing is None:
                counts.passes += 1
            else:
                counts.failures += 1

        if timing is not None:
            node.seed = trial.seed
            self._expand(node, timing)
            # A candidate that another base has led to first is nothing new.  The try stays a miss,
            # so that the reduction runs out of tries.
            if origin is not None and node.is_reproducible and node.parent is origin.base:
                origin.base.successes[origin.reduction] += 1
        elif origin is None and node.parent is not None and node.reduction is not None:
            # A repetition has passed, which counts against the reduction that led to this node.
            node.parent.tries[node.reduction] += 1

    def _start_trial(
        self,
        node: _SearchNode,
        origin: _Origin | None = None,
        *,
        is_measurement: bool = False,
    ) -> LiveTrial:
        for counts in self._counters(node, is_measurement=is_measurement):
            counts.started += 1
        number = self.total.started
        self._in_flight[number] = origin
        return LiveTrial(number, node.candidate, is_measurement, self._seed_for(node, origin))

    def _seed_for(self, node: _SearchNode, origin: _Origin | None) -> int | None:
        """Return the seed of its base for a candidate's first trial, and later a new one."""
        original_seed = self._original.seed
        if original_seed is None:  # The run is not deterministic.
            return None
        if node.counts.started > 1:
            return original_seed + self.total.started
        return None if origin is None else origin.base.seed

    def _counters(self, node: _SearchNode, *, is_measurement: bool) -> tuple[TrialCounts, ...]:
        if is_measurement:
            return self.total, node.counts, node.measured
        return self.total, node.counts

    def _expand(self, node: _SearchNode, timing: ViolationTiming) -> None:
        def canonical(reduction: Reduction) -> Reduction:
            """Name the kept faults as the original does, so that descendants know the reduction."""
            if reduction.name != KEEP:
                return reduction
            return Reduction(KEEP, tuple(node.original_indices[index] for index in reduction.args))

        node.reductions = {
            canonical(reduction): possible
            for reduction, variants in reductions(node.candidate, timing).items()
            if (possible := tuple(filter(self._is_supported, variants)))
        }

    def _base(self) -> _SearchNode:
        """Return the smallest reproducible candidate.

        Of two of one size take the deeper: rounding a fault's delay simplifies it, but keeps the
        size.
        """
        reproducible = (node for node in self._nodes.values() if node.is_reproducible)
        return min(reproducible, key=lambda node: (node.candidate.size, -node.depth))

    def _result(self) -> _SearchNode:
        base = self._base()
        if base.counts.failures or not self._has_failed_again:
            return base
        # Only candidates that fail seldom have failed at all, so take the best of those.
        return max(
            self._nodes.values(),
            key=lambda node: node.counts.failures / (node.counts.completed + 1),
        )


def _next_reduction(base: _SearchNode) -> Reduction | None:
    """Return the reduction to try next; ``None`` if all have used up their tries.

    Reductions are ranked, the most promising first, and each miss makes one more costly.  The
    cheapest is tried next: rank 0 with one miss costs 16, and an untried rank 1 costs 9.
    """
    costs = {}
    for rank, (reduction, variants) in enumerate(base.reductions.items()):
        if not base.counts.failures and reduction.name != KEEP:
            continue  # Until the failure has come again, only drop faults.

        allowance = _allowance(base, reduction)
        misses = _misses(base, reduction)
        if misses < max(allowance.misses_max, len(variants)):
            costs[reduction] = (1 + misses + allowance.penalty) * (rank + _RANK_OFFSET)
    return min(costs, key=costs.__getitem__, default=None)


class _Allowance(NamedTuple):
    """A reduction is given up at ``misses_max``; ``penalty`` adds to its misses in the ranking."""

    misses_max: int
    penalty: float = 0.0


def _allowance(base: _SearchNode, reduction: Reduction) -> _Allowance:
    """Return how much effort a reduction is worth, going by what it would gain."""
    tries = _tries_needed(base.counts)
    variants = base.reductions[reduction]

    faults_dropped = len(base.original_indices) - len(variants[0].steps)
    if faults_dropped > 0:
        # A needless fault stays for good if dropping just that one is given up by bad luck.
        # And perhaps only one of the variants can fail, so each gets its own tries.
        misses_max = tries * (1 + len(variants)) if faults_dropped == 1 else tries
        penalty = _PENALTY_PER_SUPERSET_MISS * _superset_misses(base, reduction)
        return _Allowance(misses_max, penalty)

    if variants[0].severity < base.candidate.severity:
        return _Allowance(misses_max=2 * tries)  # A milder fault is worth as much as one fewer.

    # Any other reduction is of use only if it fails often.
    penalty = 0.0 if reduction.name == KEEP else _COSMETIC_PENALTY
    return _Allowance(misses_max=tries // 2, penalty=penalty)


def _tries_needed(counts: TrialCounts) -> int:
    """Return after how many passes a reduction is unlikely to fail as often as in ``counts``."""
    # One extra pass keeps the rate below 1.  If no trial has failed, the original run counts.
    if counts.failures:
        rate = counts.failures / (counts.completed + 1)
    else:
        rate = 1 / (counts.completed + 2)
    return min(TRIES_MAX, math.ceil(math.log(_MISS_PROBABILITY) / math.log(1 - rate)))


def _misses(base: _SearchNode, reduction: Reduction) -> int:
    """Count a reduction's trials that did not fail, also on ancestors where it meant the same.

    A "keep" names faults by their original indices, so it means the same everywhere.  Other
    reductions name them by position, which holds only while no fault was dropped.
    """
    return sum(
        node.misses(reduction)
        for node in base.lineage()
        if reduction.name == KEEP or node.original_indices == base.original_indices
    )


def _superset_misses(base: _SearchNode, reduction: Reduction) -> int:
    """Count the trials that did not fail with a superset of the faults that ``reduction`` keeps.

    If keeping the faults 1, 2 and 3 has passed, keeping only 1 and 2 is less promising.  A superset
    with all faults of the base says nothing, since the base fails with those.
    """
    kept, base_faults = set(reduction.args), set(base.original_indices)
    return sum(
        node.misses(other)
        for node in base.lineage()
        for other in node.tries
        if other.name == KEEP and kept < set(other.args) and not base_faults <= set(other.args)
    )
