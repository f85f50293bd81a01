"""Shrink a failing simulated run to the fewest steps (calls and faults) that still fail.

The search tries smaller plans, called candidates. It keeps a candidate if it shows the same harm,
and explains it as well. If the nodes have a planted bug, there is a second condition: the
candidate must not be invalid with correct nodes.

Much in a run depends on chance, and each step that is dropped changes all later random choices. So
some candidates are also tried with a few other seeds.

The search first replaces the workload by a *script*, a fixed list of calls, from which it can drop
some.  The *headline* of a run is its most important anomaly.  An *audit* is the simulator's check
of a single step of a node; a run that is shrunk for one is cut off as soon as the audit fails.

The limits of the search are guesses.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import chain, combinations, takewhile
from math import comb
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.base.units import MS
from hearsay.built_in_cluster.simulated.audits import AUDITS
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.built_in_cluster.simulated.shrinking import simpler_plans as simpler
from hearsay.checker.delta_debugging import ddmin, shrink_greedily
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.signature import Signature, by_signature
from hearsay.checker.verdicts.verdict import Invalid, Verdict, by_importance
from hearsay.histories.calls.call import simpler_calls
from hearsay.histories.calls.packed_calls import PackedCall, unpack
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.history import History
from hearsay.histories.text.notation import describe_call
from hearsay.nemesis.schedules.schedule import TIME_MAX_NS, TimedFault
from hearsay.shrinking.simplification import (
    as_kill,
    has_random_target,
    pin_targets,
    simpler_faults,
    target_leader,
    without_triggers,
)
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT
from hearsay.workloads.generators.scripted import ScriptedCall, script_of

EXTRA_SEEDS: Final = 3
"""The number of other seeds to try when a smaller plan does not fail with its own seed."""

HALVING_MIN_NS: Final = 2_000 * MS
"""Shrinking halves a run's duration only while the half is longer than this, in nanoseconds."""

FEW_STEPS: Final = 30
"""The expensive shrinking passes are tried only if at most this many calls and faults remain."""
FAULT_SHIFTS_MS: Final = (-1, 1, -2, 2, -3, 3, -5, 5, -10, 10)
"""The offsets, in milliseconds, by which shrinking tries to move all faults at once.

Shrinking removes random delays, so calls get faster, and a fault must move to hit the same call.
"""

SUBSETS_MAX: Final = 60
"""The most subsets of one size that shrinking tries from a run's calls and faults.

With 10 calls and faults, it tries the 10 singles and the 45 pairs, but not the 120 triples.
"""

AUDIT_MARGIN_NS: Final = 300 * MS
"""A smaller plan must fail its audit at most this much later than the last one that did.

So a trial that passes is cut off early, and need not heal, settle and read.
"""

NODES_MIN: Final = 3
"""Shrinking keeps at least this many nodes, because a smaller cluster tolerates no faults."""


class _Outline(NamedTuple):
    """What a reader is shown of a failure; a smaller run must show the same.

    Attributes:
        signature, severity: Those of the headline.
        rule: The name of the invariant behind the headline, if that is one of Raft's properties or
            is shown with two logs.  With ``None``, a smaller run may break any rule.
        has_cause: True if the wrong step of a node is known.
    """

    signature: Signature
    severity: Severity
    rule: str | None
    has_cause: bool

    def is_kept_in(self, other: _Outline) -> bool:
        is_same = (self.signature, self.severity) == (other.signature, other.severity)
        keeps_cause = other.has_cause or not self.has_cause
        keeps_rule = self.rule is None or self.rule == other.rule
        return is_same and keeps_rule and keeps_cause


def _outline(verdicts: Mapping[str, Verdict], ignored: Collection[Signature]) -> _Outline | None:
    """Return the outline of ``verdicts`` without the ``ignored`` anomalies, if others remain."""
    found = {
        name: anomalies for name, anomalies in by_signature(verdicts).items() if name not in ignored
    }
    if not found:
        return None
    failure = failure_of(Invalid(tuple(sorted(chain(*found.values()), key=by_importance))))
    broken = failure.rule_breaker  # The broken invariant, or else the headline.
    rule = broken.kind if broken.logs or broken.severity is Severity.RAFT_PROPERTY else None
    return _Outline(
        signature=next(iter(found)),
        severity=failure.headline.severity,
        rule=rule,
        has_cause=failure.step is not None,
    )


class BudgetExhausted(Exception):
    """Raised when the budget for shrinking is used up."""


class Shrinker:
    """A search for smaller plans that fail.

    ``best`` is always the smallest one found so far, and ``trail`` has all that were the best.
    """

    def __init__(
        self,
        plan: SimulatedPlan,
        verdicts: Mapping[str, Verdict],
        signature: str = "",
        *,
        make_budget: Callable[[], Budget],
        should_continue: Callable[[Shrinker], bool],
        on_run: Callable[[Shrinker], None] = lambda _: None,
    ) -> None:
        """Prepare to shrink ``plan``.

        Args:
            verdicts: Those of ``plan``, which must be invalid.
            signature: That of the failure to keep; by default, that of the headline.
            make_budget: Returns the budget of the checkers for one run.
            should_continue: Called before a run; if it returns false, the search raises
                ``BudgetExhausted``. The first runs, which turn the workload into a fixed list of
                calls, are exempt.
            on_run: Called after each run.
        """
        self.best = plan
        self.trail: list[SimulatedPlan] = []
        # Failures that rank above the requested one are ignored, so that it becomes the headline.
        self._ignored: tuple[Signature, ...] = ()
        if signature:
            ranked = by_signature(verdicts)
            self._ignored = tuple(takewhile(lambda found: str(found) != signature, ranked))
        outline = _outline(verdicts, self._ignored)
        assert outline is not None, "the plan must show the failure"
        self._wanted = outline
        self.failure: Final = outline.signature
        self.runs = 0
        self.phase = "recording the calls of the clients"
        self._make_budget = make_budget
        self._should_continue = should_continue
        self._on_run = on_run
        self._cache: dict[bytes, bool] = {}
        self._audit_until_ns = TIME_MAX_NS

    # --- trials ------------------------------------------------------------------------

    def adopt_if_fails(self, plan: SimulatedPlan) -> bool:
        """Return whether ``plan`` shows the failure; if so, it becomes ``best``."""
        key = _cache_key(plan)
        if key not in self._cache:
            self._cache[key] = self._reproduces(plan)
        if self._cache[key]:
            self.best = plan
            self.trail.append(plan)
        return self._cache[key]

    def adopt_with_some_seed(self, plan: SimulatedPlan) -> bool:
        """Return whether ``plan`` fails with its own seed, or with one of a few others."""
        seeds = (plan.options.seed, *range(EXTRA_SEEDS))
        return any(self.adopt_if_fails(simpler.with_seed(plan, seed)) for seed in seeds)

    def _reproduces(self, plan: SimulatedPlan) -> bool:
        if not simpler.has_valid_settings(plan):
            return False
        try:
            reproduced = self._is_reproduced_in(self._run_trial(plan))
        except BudgetExhausted:
            raise
        except Exception:  # noqa: BLE001  A crash is not the failure being shrunk.
            return False
        if not reproduced:
            return False
        return plan.options.bug is None or not self._fails_on_correct_nodes(plan)

    def _is_reproduced_in(self, simulated: SimulationResult) -> bool:
        verdict = simulated.verdict_of(self.failure.checker, self._make_budget())
        # One check is enough to reject most candidates.
        if self.failure not in by_signature({self.failure.checker: verdict}):
            return False
        if self.failure.checker == AUDITS:  # The run was cut off, so no other check applies.
            return True
        outline = _outline(simulated.verdicts(self._make_budget()), self._ignored)
        return outline is not None and self._wanted.is_kept_in(outline)

    def _fails_on_correct_nodes(self, plan: SimulatedPlan) -> bool:
        return isinstance(simulate(plan, CORRECT).verdict(self._make_budget()), Invalid)

    def _run_trial(self, plan: SimulatedPlan) -> SimulationResult:
        # A plan without a script cannot be stored, so the budget applies only once there is one.
        if self.best.script is not None and not self._should_continue(self):
            raise BudgetExhausted
        simulated = self._simulate_and_move_cutoff(plan)
        self.runs += 1
        self._on_run(self)
        return simulated

    def _simulate_and_move_cutoff(self, plan: SimulatedPlan) -> SimulationResult:
        """Simulate ``plan``.  If it fails the wanted audit, later trials end soon after that."""
        if self.failure.checker != AUDITS:
            return simulate(plan)
        simulated = simulate(plan, audit_until_ns=self._audit_until_ns)
        violation = simulated.audits.violation
        if violation is not None and violation.audit == self.failure.kind:
            self._audit_until_ns = violation.at_ns + AUDIT_MARGIN_NS
        return simulated

    # --- the search --------------------------------------------------------------------

    def search(self) -> None:
        """Shrink until nothing more can be left out.

        Raises:
            BadInput: The run no longer fails once its workload is replaced by a fixed list of the
                same calls. Shrinking works on that list, so it cannot begin.
            BudgetExhausted: The budget ran out first; ``best`` is still usable.
        """
        self._record_script()
        self._reduce()
        # Not sooner: final reads adapt to a smaller run, but calls in a script do not.
        if self._record_final_reads():
            self._reduce()
        self.phase = "rounding times"
        self._round_times()

    def _reduce(self) -> None:
        """Repeat all passes until a round of them drops no step."""
        while True:
            steps_before = count_steps(self.best)
            for phase, run_pass in (
                ("replacing events by times", self._drop_triggers),
                ("ending early", self._end_early),
                ("dropping operations", self._drop_calls),
                ("dropping faults", self._drop_faults),
                ("replacing faults by kills", self._prefer_kills),
                ("making clocks, disks and network less random", self._reduce_randomness),
                ("aiming faults", self._aim_faults),
                ("dropping settings", self._drop_settings),
                ("dropping clients", self._drop_workers),
                ("shortening times", self._shorten_gaps),
                ("dropping nodes", self._drop_nodes),
                ("dropping single calls and faults", self._drop_steps),
                ("keeping only a few calls and faults", self._try_small_subsets),
                ("simplifying faults", self._simplify_faults),
                ("simplifying operations", self._simplify_calls),
            ):
                self.phase = phase
                run_pass()
            if count_steps(self.best) >= steps_before:
                return

    def _record_script(self) -> None:
        """Replace the workload of ``best`` by a script: a fixed list of the clients' calls."""
        if self.best.script is None and not any(map(self.adopt_if_fails, self._scripts())):
            raise BadInput("the run no longer fails when its recorded calls are replayed")

    def _record_final_reads(self) -> bool:
        """Make the final reads steps that can be dropped; return whether ``best`` changed."""
        self.phase = "recording the final reads"
        # A script's ``final_reads`` is true while they are still generated, and not in its list.
        if not simpler.script_of(self.best).final_reads:
            return False
        listed = (plan for plan in self._scripts() if not simpler.script_of(plan).final_reads)
        return any(map(self.adopt_if_fails, listed))

    def _scripts(self) -> Iterator[SimulatedPlan]:
        """Yield the variants of ``best`` that list the calls which its clients made."""
        simulated, concurrency = (
            self._simulate_and_move_cutoff(self.best),
            self.best.options.concurrency,
        )
        violation = simulated.audits.violation if self.failure.checker == AUDITS else None
        for plan in simpler.scripted_variants(self.best, script_of(simulated.events, concurrency)):
            # Whatever the budget, nothing that comes after a failed audit needs to stay.
            if violation is not None and violation.at_ns < simpler.end_time_ns(plan):
                yield simpler.end_at(plan, _round_down(violation.at_ns, MS) + MS)
            yield plan

    def _end_early(self) -> None:
        def earlier(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
            times = simpler.event_times_ns(plan)
            last = times[-1]
            for share in (1, 2, 4, 6, 7):  # In eighths of the run.
                yield simpler.end_at(plan, max(MS, _round_down(last * share // 8, MS)))
            if 1 < len(times) <= FEW_STEPS:
                yield simpler.end_at(plan, max(MS, times[-2]))

        self._halve_duration()
        shrink_greedily(self.best, earlier, self._adopt_if_different)

    def _halve_duration(self) -> None:
        end_ns = _round_down(simpler.end_time_ns(self.best) // 2, MS)
        while end_ns > HALVING_MIN_NS and self.adopt_with_some_seed(
            simpler.end_at(self.best, end_ns)
        ):
            end_ns = _round_down(end_ns // 2, MS)

    def _reduce_randomness(self) -> None:
        # The first variant makes several changes at once.
        least_random = next(simpler.less_random_variants(self.best), None)
        if least_random is None or self.adopt_with_some_seed(least_random):
            return
        # Some failures need a fault right after a call, and calls are faster without random delays.
        # So try shifting the faults.
        if count_steps(least_random) <= FEW_STEPS and simpler.faults_of(least_random):
            for shift_ms in FAULT_SHIFTS_MS:
                if self.adopt_if_fails(simpler.shift_faults(least_random, shift_ms * MS)):
                    return
        shrink_greedily(self.best, simpler.less_random_variants, self._adopt_if_different)

    def _drop_nodes(self) -> None:
        # The built-in cluster declares only odd sizes.
        for nodes in range(NODES_MIN, self.best.options.nodes, 2):
            if self.adopt_with_some_seed(simpler.with_nodes(self.best, nodes)):
                return

    def _drop_triggers(self) -> None:
        faults = simpler.faults_of(self.best)
        if any(step.when is not None for step in faults):
            events = self._run_trial(self.best).events
            began = {event.fault: event for event in events if isinstance(event, FaultBegan)}
            self.adopt_if_fails(simpler.with_faults(self.best, without_triggers(faults, began)))

    def _aim_faults(self) -> None:
        """Leave no target to chance. A role is better than a name, since it suits every seed."""
        injections = [
            event for event in self._run_trial(self.best).events if isinstance(event, FaultBegan)
        ]
        # The last one comes first, because aiming a fault changes the random targets after it.
        for began in reversed(injections):
            faults = list(simpler.faults_of(self.best))
            if has_random_target(faults[began.fault].fault, began):
                faults = list(pin_targets(faults, {began.fault: began}))
            if began.nodes == (began.leader,):
                faults[began.fault] = target_leader(faults[began.fault])
            self._adopt_if_different(simpler.with_faults(self.best, faults))

    def _drop_faults(self) -> None:
        self._ddmin(simpler.faults_of, simpler.with_faults)

    def _prefer_kills(self) -> None:
        """Try a kill for each harsher fault, with other seeds too: it changes random choices."""
        for index, step in enumerate(simpler.faults_of(self.best)):
            if (kill := as_kill(step.fault)) is not None:
                faults = list(simpler.faults_of(self.best))
                faults[index] = replace(step, fault=kill)
                self.adopt_with_some_seed(simpler.with_faults(self.best, faults))

    def _drop_calls(self) -> None:
        self._ddmin(simpler.calls_of, simpler.with_calls)

    def _drop_settings(self) -> None:
        self._ddmin(lambda plan: tuple(plan.simulation.node.items()), simpler.with_settings)
        self._ddmin(
            lambda plan: tuple(plan.options.workload_options.items()), simpler.with_workload_options
        )

    def _ddmin[Item](
        self,
        items: Callable[[SimulatedPlan], tuple[Item, ...]],
        with_items: Callable[[SimulatedPlan, Iterable[Item]], SimulatedPlan],
    ) -> None:
        """Drop as many of the ``items`` of ``best`` as possible, by delta debugging.

        ``with_items`` returns a copy of a plan that has only the given items.
        """

        def fails(chosen: tuple[Item, ...]) -> bool:
            # A candidate that drops at least half of the items is worth trying with other seeds.
            drops_half = 2 * len(chosen) <= len(items(self.best))
            plan = with_items(self.best, chosen)
            return self.adopt_with_some_seed(plan) if drops_half else self.adopt_if_fails(plan)

        ddmin(items(self.best), fails)

    def _drop_workers(self) -> None:
        if not simpler.calls_of(self.best) and self.best.options.concurrency == 1:
            return
        for plan in simpler.fewer_workers(self.best):
            if self.adopt_if_fails(plan):
                return

    def _drop_steps(self) -> None:
        """Try to drop one fault or call at a time; try each smaller plan with other seeds, too."""

        def shorter(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
            calls = simpler.calls_of(plan)
            faults = simpler.faults_of(plan)
            for index in reversed(range(len(faults))):
                yield simpler.with_faults(plan, faults[:index] + faults[index + 1 :])
            for index in reversed(range(len(calls))):
                yield simpler.with_calls(plan, calls[:index] + calls[index + 1 :])

        self._adopt_until_stuck(shorter, self.adopt_with_some_seed)

    def _try_small_subsets(self) -> None:
        """Try every plan that keeps just one step (a call or a fault), then every pair, and so on.

        This helps when steps can only be dropped together, so that dropping them singly gets stuck.
        """
        calls = simpler.calls_of(self.best)
        faults = simpler.faults_of(self.best)
        steps: tuple[TimedFault | ScriptedCall, ...] = (*faults, *calls)
        for size in range(1, len(steps) - 1):
            if comb(len(steps), size) > SUBSETS_MAX:
                return
            for chosen in combinations(steps, size):
                plan = simpler.with_calls(self.best, [step for step in chosen if step in calls])
                plan = simpler.with_faults(plan, [step for step in chosen if step in faults])
                if self.adopt_with_some_seed(plan):
                    return

    def _simplify_faults(self) -> None:
        def variants(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
            faults = simpler.faults_of(plan)
            for index, step in enumerate(faults):
                for fault in simpler_faults(step.fault):
                    changed = replace(step, fault=fault)
                    yield simpler.with_faults(
                        plan, (*faults[:index], changed, *faults[index + 1 :])
                    )

        self._adopt_until_stuck(variants, self.adopt_if_fails)

    def _simplify_calls(self) -> None:
        def variants(plan: SimulatedPlan) -> Iterator[SimulatedPlan]:
            calls = simpler.calls_of(plan)
            for index, scripted in enumerate(calls):
                if isinstance(scripted.call, PackedCall):
                    continue  # Only the user knows what the fields of their call mean.
                for call in simpler_calls(scripted.call):
                    changed = dataclasses.replace(scripted, call=call)
                    yield simpler.with_calls(plan, (*calls[:index], changed, *calls[index + 1 :]))

        self._adopt_until_stuck(variants, self.adopt_if_fails)
        self.adopt_if_fails(simpler.normalize_names(self.best))

    def _shorten_gaps(self) -> None:
        index = 0
        while index < len(times := simpler.event_times_ns(self.best)):
            gap_ns = times[index] - (times[index - 1] if index else 0)
            # The first step waits for an election, which may come earlier with another seed.
            adopt = self.adopt_if_fails if index > 0 else self.adopt_with_some_seed
            parts = (_round_down(gap_ns * quarters // 4, 10 * MS) for quarters in (1, 2, 3))
            for shorter in (10 * MS, 100 * MS, 1000 * MS, *parts):
                if 0 < shorter < gap_ns and adopt(simpler.shorten_gap(self.best, index, shorter)):
                    break
            index += 1

    def _round_times(self) -> None:
        """Round the times of calls and faults, wherever the run still fails afterwards."""
        for unit_ns in (1000 * MS, 100 * MS, 10 * MS):
            if self.adopt_if_fails(simpler.round_times(self.best, unit_ns)):
                return

        # They cannot all be rounded at once, so try one after the other.
        index = 0
        while index < len(simpler.event_times_ns(self.best)):
            for unit_ns in (1000 * MS, 100 * MS, 10 * MS, MS):
                if self._adopt_if_different(simpler.postpone(self.best, index, unit_ns)):
                    break
            index += 1

    def _adopt_until_stuck(
        self,
        variants: Callable[[SimulatedPlan], Iterator[SimulatedPlan]],
        adopt: Callable[[SimulatedPlan], bool],
    ) -> None:
        """Replace ``self.best`` by its first variant that fails, and repeat until none fails.

        The callback ``adopt`` updates ``self.best`` itself, possibly with another seed than the
        variant had. Each round therefore starts from ``self.best``, not from the variant.
        """
        while any(adopt(plan) for plan in variants(self.best)):
            pass

    def _adopt_if_different(self, plan: SimulatedPlan) -> bool:
        return _cache_key(plan) != _cache_key(self.best) and self.adopt_if_fails(plan)


def count_steps(plan: SimulatedPlan) -> int:
    """Return the number of faults and operations."""
    return len(simpler.faults_of(plan)) + len(simpler.calls_of(plan))


def describe_steps(plan: SimulatedPlan, history: History) -> tuple[str, ...]:
    """Describe the faults and calls of ``plan`` in words, one per line, in order of time.

    The calls name their processes as in ``history``, which ``plan`` must have made: a worker gets
    a new process after each unknown outcome.
    """
    lines: list[tuple[int, str]] = [
        (step.at_ns, f"{step.fault.describe()}{_describe_duration(step.duration_ns)}")
        for step in simpler.faults_of(plan)
    ]
    workers = plan.options.concurrency
    for worker in range(workers):
        calls = (call for call in simpler.calls_of(plan) if call.worker == worker)
        ops = (op for op in history.ops if op.process % workers == worker)
        for call, op in zip(calls, ops, strict=False):  # Final reads follow, and are no steps.
            text = describe_call(unpack(call.call))
            lines.append((call.at_ns, f"process {op.process}: {text}"))
    lines.sort(key=lambda line: line[0])
    return tuple(f"{_seconds(time_ns)} s  {what}" for time_ns, what in lines)


def _round_down(time_ns: int, unit_ns: int) -> int:
    return time_ns // unit_ns * unit_ns


def _describe_duration(duration_ns: int) -> str:
    return f" for {_seconds(duration_ns)} s" if duration_ns else ""


def _seconds(time_ns: int) -> str:
    return f"{time_ns / 1e9:g}"


def _cache_key(plan: SimulatedPlan) -> bytes:
    return msgspec.json.encode((plan.options, plan.schedule, plan.simulation, plan.script))
