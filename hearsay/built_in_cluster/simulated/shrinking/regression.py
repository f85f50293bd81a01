"""Store a shrunk run as a regression test: a small file that people can read and tests can run.

Each step (a call or a fault) is one line.  The file determines the run completely, so the run stays
the same when workloads change or plans are sampled differently. A change to the nodes does change
the run, so the test replays it under several seeds (see ``variations``).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice, pairwise
from pathlib import Path
from typing import Any, Final, NamedTuple, NoReturn

import msgspec
from msgspec import Struct
from msgspec.structs import astuple, replace

from hearsay.base.errors import BadField
from hearsay.base.files import wrap_os_errors
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.base.stored_data.format import VERSION_FIELD
from hearsay.built_in_cluster.simulated.audits import AUDITS
from hearsay.built_in_cluster.simulated.in_memory import InMemory
from hearsay.built_in_cluster.simulated.plan import SimulatedPlan
from hearsay.built_in_cluster.simulated.run import SimulationResult, simulate
from hearsay.built_in_cluster.simulated.shrinking.shrink import (
    Shrinker,
    count_steps,
    describe_steps,
)
from hearsay.built_in_cluster.simulated.shrinking.simpler_plans import (
    calls_of,
    end_time_ns,
    faults_of,
    retime,
    script_of,
    with_faults,
    without_bug,
)
from hearsay.built_in_cluster.simulated.shrinking.variations import (
    ELECTION_MAX_NS,
    Election,
    first_election,
    variations,
)
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import RULES, Cause, Tolerance
from hearsay.checker.verdicts.signature import Signature, by_signature
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.call import ABORT_KEY, Call, Ok, Release, function_of, key_of
from hearsay.histories.calls.packed_calls import unpack
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.final_reads import steps_of
from hearsay.histories.history import History
from hearsay.nemesis.faults.target import Leader
from hearsay.nemesis.schedules.schedule import TIME_MAX_NS, Schedule, TimedFault, heal_at
from hearsay.options.options import RunOptions
from hearsay.shrinking.reproduction import runs_needed
from hearsay.shrinking.search import TrialCounts
from hearsay.store.project import repository_root
from hearsay.store.record import Script
from hearsay.store.store import RunStore
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.workloads.generators.scripted import ScriptedCall
from hearsay.worlds.make_run import make_run

# These four numbers are guesses.
SEEDS_MIN: Final = 20
SEEDS_MAX: Final = 200
"""A test replays its plan with ``SEEDS_MIN`` to this many seeds; a rarer failure needs more."""
TRIALS_MAX: Final = 40
"""The most seeds with which the rate of failure is measured."""
FAILURES_WANTED: Final = 4
"""That measurement ends early after this many failures."""


class LeaderHit(NamedTuple):
    """The fault at position ``fault`` hit a node with this ``role``: "leader" or "new leader"."""

    fault: int
    role: str


class Regression(Struct, frozen=True, kw_only=True):
    """A plan and the failure that it shows.

    Attributes:
        checker, kind, symptom: The signature of the failure.
        story: A description of the calls and faults, for human readers only.
        seeds: The number of replays that it takes to be fairly sure that the bug is gone.
        election: The first election, to which the nodes and times of the steps are relative.
        leader_hits: The leaders that faults hit in the saved run.  Some replay must show each.
    """

    checker: str
    kind: str
    symptom: str = ""
    story: tuple[str, ...]
    seeds: int = SEEDS_MIN
    election: Election | None = None
    leader_hits: tuple[LeaderHit, ...] = ()
    options: RunOptions
    world: ClusterOptions
    final_reads: bool
    settle_max_ns: int
    faults: tuple[TimedFault, ...]
    calls: tuple[ScriptedCall, ...]

    def __post_init__(self) -> None:
        for number, role in self.leader_hits:
            if number not in range(len(self.faults)) or role not in ("leader", "new leader"):
                expected = 'a position in faults, and "leader" or "new leader"'
                raise BadField("leader_hits", f'[{number}, "{role}"] must be {expected}')

    @property
    def failure(self) -> Signature:
        return Signature(self.checker, self.kind, self.symptom)

    @property
    def steps(self) -> int:
        """Return the number of faults and operations."""
        return len(self.faults) + len(self.calls)

    @property
    def plan(self) -> SimulatedPlan:
        script = Script(
            calls=self.calls, final_reads=self.final_reads, settle_max_ns=self.settle_max_ns
        )
        no_faults = Schedule(steps=(heal_at(0),))
        plan = SimulatedPlan(
            options=self.options, schedule=no_faults, simulation=self.world, script=script
        )
        return with_faults(plan, self.faults)

    def replays(self) -> Iterator[SimulatedPlan]:
        """Yield one plan for each of the seeds."""
        return islice(variations(self.plan, self.election), self.seeds)

    def shows_in(self, plan: SimulatedPlan) -> bool:
        """Run ``plan``, and return whether it shows the failure."""
        simulated = simulate(plan, audit_until_ns=TIME_MAX_NS if self.checker == AUDITS else None)
        verdict = simulated.verdict_of(self.checker, Budget())
        return self.failure in by_signature({self.checker: verdict})

    def fails(self) -> bool:
        """Return whether some replay still shows the failure, with the planted bug if any."""
        return any(map(self.shows_in, self.replays()))

    def assert_fixed(self, store: Path) -> None:
        """Make all replays, without a planted bug.

        Raises:
            AssertionError: A replay is invalid or could not be checked, most replays tested
                nothing, a fault never finds its leader, or some kind of call never succeeds. The
                message has the verdict on such a run, which is kept in ``store``.
        """
        vacuous_replays = 0
        # Some replay must serve each of these functions, and show each of these hits.
        # A function is the name of a call, such as "read"; a hit is one of ``leader_hits``.
        unserved = _functions(filter(_must_succeed, (unpack(step.call) for step in self.calls)))
        missed = set(self.leader_hits)
        for plan in map(without_bug, self.replays()):
            simulated = simulate(plan)
            verdicts, history = simulated.verdicts(Budget()), simulated.history()
            unserved -= _served(history)
            missed -= _leader_hits(simulated)
            if not self._has_tested(verdicts.get(self.checker), history):
                vacuous_replays += 1
            if not all(map(_is_tolerable, verdicts.values())):
                self._fail("did not pass", plan, store)
            if 2 * vacuous_replays > self.seeds:
                self._fail("tested nothing with most seeds", plan, store)

        self._assert_hits_leaders(missed, store)
        self._assert_serves_without_faults(unserved, store)

    def _assert_hits_leaders(self, missed: set[LeaderHit], store: Path) -> None:
        if missed:
            number, role = min(missed)
            problem = (
                f"finds no {role} for faults[{number}] with any seed. If elections have changed,"
                " put the bug back, and shrink a new failure. If only the bug made that leader,"
                " delete the entry from leader_hits in the test's JSON file"
            )
            self._fail(problem, without_bug(next(self.replays())), store)

    def _assert_serves_without_faults(self, unserved: set[str], store: Path) -> None:
        if unserved:  # The faults may explain that, so the calls get a chance without them.
            fault_free = without_bug(
                replace(self, faults=(), leader_hits=(), final_reads=True).plan
            )
            fault_free = retime(fault_free, lambda time_ns: time_ns + ELECTION_MAX_NS)
            if unserved := unserved - _served(simulate(fault_free).history()):
                self._fail(
                    f"has no successful {min(unserved)}, even without faults", fault_free, store
                )

    def _has_tested(self, verdict: Verdict | None, history: History) -> bool:
        """Return whether the check that once failed, whose ``verdict`` this is, had its chance."""
        # A fault need only begin, since the fix may be that the cluster refuses it.
        has_faults = any(step.at_ns < end_time_ns(self.plan) for step in self.faults)
        if verdict is None or (has_faults and not history.faults):
            return False
        if not isinstance(verdict, Inconclusive):
            return True
        # With the fix, the only write may rightly be refused.
        is_empty = verdict.cause is Cause.NOTHING_TO_CHECK
        # Without final reads, no call follows those that the last fault has hit.
        ends_under_fault = verdict.cause is Cause.NOT_SERVING and not self.final_reads
        return (is_empty or ends_under_fault) and bool(_served(history))

    def _fail(self, problem: str, plan: SimulatedPlan, store: Path) -> NoReturn:
        run = make_run(RunStore(store), InMemory(), plan)
        raise AssertionError(f"The replay of '{self.failure}' {problem}.\n{run}")


def _must_succeed(call: Call) -> bool:
    # Shrinking may have dropped the acquisition of the lock that is released.  And a call on
    # ``ABORT_KEY`` is meant to be refused.
    return not any(type(step) is Release or key_of(step) == ABORT_KEY for step in steps_of(call))


def _functions(calls: Iterable[Call]) -> set[str]:
    return {function_of(step) for call in calls for step in steps_of(call)}


def _served(history: History) -> set[str]:
    return _functions(op.call for op in history.ops if isinstance(op.outcome, Ok))


def _leader_hits(simulated: SimulationResult) -> set[LeaderHit]:
    """Return the ``Regression.leader_hits`` of all faults in this run."""
    began = (event for event in simulated.events if isinstance(event, FaultBegan))
    on_leader = [event for event in began if event.leader in event.nodes]
    on_new_leader = (
        event for previous, event in pairwise(on_leader) if event.leader != previous.leader
    )
    return {
        *(LeaderHit(event.fault, "leader") for event in on_leader),
        *(LeaderHit(event.fault, "new leader") for event in on_new_leader),
    }


def _is_tolerable(verdict: Verdict) -> bool:
    # A shrunk run has too few calls for most checks, and does not repeat those that failed.
    if isinstance(verdict, Inconclusive):
        cause = verdict.cause
        return cause is Cause.NOT_SERVING or RULES[cause].tolerance is not Tolerance.NEVER
    return isinstance(verdict, Valid)


def regression_of(plan: SimulatedPlan, failure: Signature) -> Regression:
    """Return the regression test of a plan that was shrunk."""
    script = script_of(plan)
    # These are the positions of the faults that target the leader at a fixed time.
    aimed = {
        number
        for number, step in enumerate(faults_of(plan))
        # A fix may remove the event that a fault waits for.
        if step.when is None and any(field == Leader() for field in astuple(step.fault))
    }
    simulated = simulate(plan)
    return Regression(
        checker=failure.checker,
        kind=failure.kind,
        symptom=failure.symptom,
        story=describe_steps(plan, simulated.history()),
        election=first_election(plan),
        leader_hits=tuple(sorted(hit for hit in _leader_hits(simulated) if hit.fault in aimed)),
        options=plan.options,
        world=plan.simulation,
        final_reads=script.final_reads,
        settle_max_ns=script.settle_max_ns,
        faults=faults_of(plan),
        calls=calls_of(plan),
    )


def lasting_regression(shrinker: Shrinker, is_out_of_time: Callable[[], bool]) -> Regression:
    """Return the test of the smallest plan of ``shrinker`` that also fails with other seeds.

    The very smallest may rely on the luck of its seed, where a larger one has many chances. If no
    plan does better in time, the smallest gets ``SEEDS_MAX`` seeds.
    """
    failure, steps_min = shrinker.failure, 0
    smallest_first = (shrinker.best, *reversed(shrinker.trail))
    for plan in smallest_first:
        if count_steps(plan) >= steps_min:
            regression = regression_of(plan, failure)
            if (seeds := _seeds_needed(regression, is_out_of_time)) < SEEDS_MAX:
                return replace(regression, seeds=seeds)
            steps_min = 4 * (regression.steps + 1)  # A plan of a similar size would do no better.
    return replace(regression_of(shrinker.best, failure), seeds=SEEDS_MAX)


def _seeds_needed(regression: Regression, is_out_of_time: Callable[[], bool]) -> int:
    """Measure how often ``regression`` fails with other seeds, and return how many its test needs.

    The result is ``SEEDS_MAX`` if no trial failed.
    """
    outcomes: list[bool] = []
    # The first variation is skipped, because it is the plan itself, which is known to fail.
    for plan in islice(variations(regression.plan, regression.election), 1, 1 + TRIALS_MAX):
        if sum(outcomes) == FAILURES_WANTED or is_out_of_time():
            break
        # Count any violation, as ``assert_fixed`` does: often only an audit fails.
        outcomes.append(isinstance(simulate(plan).verdict(Budget()), Invalid))
    counts = TrialCounts(failures=sum(outcomes), passes=outcomes.count(False))
    # Twice as many, because so few trials give only a rough rate, which a change may lower, too.
    return max(SEEDS_MIN, 2 * runs_needed(counts)) if counts.failures else SEEDS_MAX


def encode(regression: Regression) -> bytes:
    """Encode as JSON, with one line for each field and each step."""
    fields = [
        f' "{name}": {_json_list(value) if isinstance(value, tuple) else _json_line(value)}'
        for name, value in zip(_FIELDS, astuple(regression), strict=True)
    ]
    version = f' "{VERSION_FIELD}": {formats.REGRESSION.version}'
    return ("{\n" + ",\n".join((version, *fields)) + "\n}\n").encode()


def write_regression(path: Path, regression: Regression) -> None:
    """Write the file; raise ``EnvironmentFailure`` if that fails."""
    # The test is committed, and then runs in other checkouts.  So it names a user's workload by
    # its path within the project.
    if import_path := regression.options.workload_place:
        project = repository_root() or Path.cwd()
        regression = _with_workload(regression, import_path.removeprefix(f"{project}/"))
    with wrap_os_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(encode(regression))


def read_regression(path: Path) -> Regression:
    """Read a shrunk simulated run, as the tests that `hearsay shrink` writes do.

    The result has two methods for a test.  `assert_fixed(directory)` replays the run under many
    seeds, and raises `AssertionError` unless all pass; it keeps the failed run in `directory`.
    `fails()` returns whether a replay still shows the failure, with the run's planted bug if any.

    Raises:
        BadInput: The file is missing, malformed or of an unknown version.
    """
    regression = read_document(path, formats.REGRESSION, Regression)

    # A user's workload lies in a project around this file or, failing that, around the user.
    file, _, name = (regression.options.workload_place or "").rpartition(":")
    if file.endswith(".py"):
        for folder in (*Path(path).resolve().parents, repository_root() or Path.cwd()):
            if (folder / file).is_file():
                return _with_workload(regression, f"{folder / file}:{name}")
    return regression


def _with_workload(regression: Regression, import_path: str) -> Regression:
    return replace(regression, options=replace(regression.options, workload_place=import_path))


def pytest_file(regression: Regression, json_name: str, failure: Iterable[str] = ()) -> str:
    """Return the source of a pytest module for ``regression``.

    The module loads the regression from a JSON file in its own directory. ``json_name`` is the name
    of that file.  Its docstring has the lines of ``failure``, the steps and the signature.
    """
    lines = (
        *failure,
        "",
        *(f"    {line}" for line in regression.story),
        "",
        str(regression.failure),
    )
    # The lines may quote what a node has logged, so escape them for a docstring.
    text = "\n".join(repr(line)[1:-1].replace('"', "'") for line in lines).lstrip()
    name = regression.options.bug or f"seed_{regression.options.seed}"
    assert_bug_shows = "" if regression.options.bug is None else "    assert REGRESSION.fails()\n"
    return f'''"""Written by ``hearsay shrink``.

{text}
"""

from pathlib import Path

import pytest

from hearsay import read_regression

REGRESSION = read_regression(Path(__file__).with_name("{json_name}"))


@pytest.mark.hearsay
def test_{name.replace("-", "_")}(tmp_path: Path) -> None:
{assert_bug_shows}    REGRESSION.assert_fixed(tmp_path)
'''


_FIELDS: Final = tuple(field.encode_name for field in msgspec.structs.fields(Regression))


def _json_list(values: tuple[Any, ...]) -> str:
    if not values:
        return "[]"
    return "[\n" + ",\n".join(f"  {_json_line(value)}" for value in values) + "\n ]"


def _json_line(value: Any) -> str:
    return msgspec.json.format(msgspec.json.encode(value), indent=0).decode()
