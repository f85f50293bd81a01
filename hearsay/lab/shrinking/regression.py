"""Store a shrunk run as a regression test: a small file that people can read and tests can run.

Each step (a call or a fault) is one line.  The file determines the run completely, so the run stays
the same when workloads change or plans are sampled differently.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec import Struct

from hearsay.base.errors import BadInput
from hearsay.base.files import read_json, wrap_os_errors
from hearsay.checker.base import Budget
from hearsay.checker.signature import Signature, by_signature
from hearsay.checker.verdict import Invalid
from hearsay.lab.shrinking.shrink import BudgetExhausted, Shrinker, describe_steps, failures_in
from hearsay.lab.shrinking.simpler_plans import calls_of, faults_of, script_of, with_faults
from hearsay.lab.simulated.plan import Plan
from hearsay.lab.simulated.run import simulate
from hearsay.lab.simulated.store import write_run
from hearsay.library.run_result import RunResult, analyze_run
from hearsay.nemesis.schedule import Schedule, TimedFault, heal_at
from hearsay.runs.options import RunOptions
from hearsay.runs.provenance import new_record
from hearsay.runs.record import SCHEMA_VERSION, Script
from hearsay.runs.store import RunStore
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import CORRECT
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.workloads.generators.scripted import ScriptedCall


class Regression(Struct, frozen=True, kw_only=True):
    """A plan and the failure that it shows.

    Attributes:
        checker, kind, symptom: The signature of the failure.
        story: A description of the calls and faults, for human readers only.
    """

    schema_version: int = SCHEMA_VERSION
    checker: str
    kind: str
    symptom: str = ""
    story: tuple[str, ...]
    options: RunOptions = msgspec.field(name="config")
    world: ClusterOptions
    final_reads: bool
    settle_max_ns: int
    faults: tuple[TimedFault, ...]
    calls: tuple[ScriptedCall, ...]

    @property
    def failure(self) -> Signature:
        return Signature(self.checker, self.kind, self.symptom)

    @property
    def steps(self) -> int:
        """Return the number of faults and operations."""
        return len(self.faults) + len(self.calls)

    @property
    def plan(self) -> Plan:
        script = Script(
            calls=self.calls, final_reads=self.final_reads, settle_max_ns=self.settle_max_ns
        )
        no_faults = Schedule(steps=(heal_at(0),))
        plan = Plan(options=self.options, schedule=no_faults, simulation=self.world, script=script)
        return with_faults(plan, self.faults)

    def fails(self) -> bool:
        """Run the plan, and return whether it still shows the failure."""
        verdict = simulate(self.plan).verdict_of(self.checker, Budget())
        return self.failure in by_signature({self.checker: verdict})

    def fails_on_correct_nodes(self) -> bool:
        """Run the plan on correct nodes, and return whether any checker finds a violation."""
        return isinstance(simulate(self.plan, CORRECT).verdict(Budget()), Invalid)


def regression_of(plan: Plan, failure: Signature) -> Regression:
    """Return the regression test of a plan that was shrunk."""
    script = script_of(plan)
    return Regression(
        checker=failure.checker,
        kind=failure.kind,
        symptom=failure.symptom,
        story=describe_steps(plan),
        options=plan.options,
        world=plan.simulation,
        final_reads=script.final_reads,
        settle_max_ns=script.settle_max_ns,
        faults=faults_of(plan),
        calls=calls_of(plan),
    )


def shrink_to_regression(
    plan: Plan,
    make_budget: Callable[[], Budget],
    is_out_of_time: Callable[[], bool],
    signature: str = "",
) -> Regression | None:
    """Shrink a failing ``plan``, and return the smallest failing plan found as a regression test.

    Shrinking first replaces the workload by a fixed list of the calls that it made. If the plan
    then no longer fails, return ``None``. ``make_budget()`` returns the checkers' budget for one
    run. Shrinking stops early once ``is_out_of_time()`` is true.  It keeps ``signature``, or any of
    the plan's.
    """
    found = failures_in(simulate(plan).verdicts(make_budget()))
    failures = [failure for failure in found if signature in ("", str(failure))]
    shrinker = Shrinker(
        plan, failures, make_budget=make_budget, should_continue=lambda _: not is_out_of_time()
    )
    with suppress(BudgetExhausted, BadInput):
        shrinker.search()
    if shrinker.best.script is None:
        return None
    return regression_of(shrinker.best, shrinker.failure)


def store_regression(
    runs: RunStore, regression: Regression, command: str, budget: Budget, *, campaign: str = ""
) -> RunResult:
    """Store the shrunk run with its regression test, and check it; ``command`` has shrunk it."""
    plan = regression.plan
    arguments = () if campaign else tuple(sys.argv[1:])
    record = new_record(
        plan.options,
        command,
        arguments,
        0,
        simulation=plan.simulation,
        script=plan.script,
        campaign=campaign,
    )
    run = write_run(runs, record, simulate(plan))
    write_regression(run.shrunk, regression)
    with wrap_os_errors(run.path):
        run.regression_test.write_text(pytest_file(regression, run.shrunk.name), encoding="utf-8")
    return analyze_run(runs, run, budget)


def encode(regression: Regression) -> bytes:
    """Encode as JSON, with one line for each field and each step."""
    fields = [
        f' "{name}": {_json_list(value) if isinstance(value, tuple) else _json_line(value)}'
        for name, value in zip(_FIELDS, msgspec.structs.astuple(regression), strict=True)
    ]
    return ("{\n" + ",\n".join(fields) + "\n}\n").encode()


def write_regression(path: Path, regression: Regression) -> None:
    """Write the file; raise ``EnvironmentFailure`` if that fails."""
    with wrap_os_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(encode(regression))


def read_regression(path: Path) -> Regression:
    """Read a file; raise ``BadInput`` if it is missing, malformed or of an unknown version."""
    return read_json(path, Regression, SCHEMA_VERSION)


def pytest_file(regression: Regression, json_name: str) -> str:
    """Return the source of a pytest module for ``regression``.

    The module loads the regression from a JSON file in its own directory. ``json_name`` is the name
    of that file.
    """
    steps = "\n".join(f"    {line}" for line in regression.story)
    signature = repr(str(regression.failure))[1:-1].replace('"', "'")  # It may quote a node.
    name = regression.options.bug or f"seed_{regression.options.seed}"
    expected = "" if regression.options.bug is None else "    assert REGRESSION.fails()\n"
    return f'''"""Written by ``hearsay shrink``.

{steps}

{signature}
"""

from pathlib import Path

from hearsay.lab.shrinking.regression import read_regression

REGRESSION = read_regression(Path(__file__).with_name("{json_name}"))


def test_{name.replace("-", "_")}() -> None:
{expected}    assert not REGRESSION.fails_on_correct_nodes()
'''


_FIELDS: Final = tuple(field.encode_name for field in msgspec.structs.fields(Regression))


def _json_list(values: tuple[Any, ...]) -> str:
    if not values:
        return "[]"
    return "[\n" + ",\n".join(f"  {_json_line(value)}" for value in values) + "\n ]"


def _json_line(value: Any) -> str:
    return msgspec.json.format(msgspec.json.encode(value), indent=0).decode()
