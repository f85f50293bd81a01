"""Hypothesis strategies that generate schedules of faults, and shrink those that fail.

```python
OPTIONS = {"system": "system.py", "deterministic": True, "faults": "kill,pause", "time": 10}


@settings(deadline=None, derandomize=False, max_examples=20, phases=[Phase.generate, Phase.shrink])
@given(schedules(**OPTIONS))
def test_no_schedule_breaks_it(schedule):
    run = hearsay.run(schedule=schedule, seed=1, **OPTIONS)
    assume(run.word != "inconclusive")
    assert run
```

Hypothesis needs runs that repeat exactly, so they must be deterministic or simulated.  Its
phase `explain` would make hundreds of further runs, so leave that out.  In CI it tries the same
schedules every night, whatever `--hypothesis-seed` says, unless you set `derandomize=False`.
"""

from __future__ import annotations

from collections.abc import Sequence
from os import PathLike
from typing import Any, Final

from hypothesis import strategies as st
from msgspec.structs import replace

from hearsay.api.run import live_options_of, simulated_options_of, user_objects
from hearsay.base.errors import BadOption
from hearsay.base.units import MS, SECOND, Nanos
from hearsay.nemesis.errors import ImpossiblePlan
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.kinds.kinds import FaultSeries, FaultTemplate, steps_of
from hearsay.nemesis.planning.plan import FaultTiming
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.options.parsing import validate_options
from hearsay.planning.faults import fault_kinds, node_names, options_for_schedule
from hearsay.planning.system_file import load_catalogue
from hearsay.system_under_test.interface.system import System
from hearsay.worlds.live.plan import live_options
from hearsay.worlds.world_choice import simulated_system

__all__ = ["schedules"]

TICK_NS: Final = 100 * MS
"""Times are multiples of this; with finer ones, shrinking would take many more runs; a guess."""


def schedules(
    system: System | type[System] | str | PathLike[str] | None = None,
    *,
    simulated: bool = False,
    faults_max: int = 6,
    **options: Any,
) -> st.SearchStrategy[Schedule]:
    """Return a strategy for the `schedule` of `hearsay.run`, with faults that the system supports.

    Faults may overlap, and all have ended shortly before the run does.  A schedule shrinks to
    fewer, earlier and shorter faults, to single ones instead of series, and to kills if `faults`
    includes them.

    Args:
        system: The system, as for `hearsay.run`.
        simulated: True for simulated runs of the built-in cluster.
        faults_max: The largest number of faults; a series, such as a rolling restart, counts once.
        **options: The options of `hearsay.run`.  `faults` names the kinds to choose from, or is
            "all"; `nodes` and `time` are those that the schedule must fit.

    Raises:
        BadInput: An option is wrong, or the system does not support a kind of fault.
    """
    objects = user_objects(system, options.get("workload"))
    if simulated:
        run_options = RunOptions(**{"seed": 0, **simulated_options_of(system, options, objects)})
        catalogue = simulated_system().simulator().faults
    else:
        # Not ``resolve``: the default workload need not fit the system, as runs may name another.
        given = live_options_of(system, options, objects)
        run_options = live_options(given.pop("seed", 0), given)
        catalogue = load_catalogue(run_options, objects)
        run_options = options_for_schedule(run_options, catalogue)
        validate_options(run_options)

    kinds = fault_kinds(run_options, catalogue)
    try:
        templates = {kind: catalogue.templates(kind, node_names(run_options)) for kind in kinds}
    except ImpossiblePlan as error:
        raise BadOption("--faults", str(error)) from error
    if not templates:
        raise BadOption("--faults", "a schedule needs at least one kind of fault to choose from")

    ordered = sorted(
        (templates[kind] for kind in catalogue.kinds if kind in templates), key=_complexity
    )
    time_ns = round(run_options.time_s * SECOND)
    healed_ns = time_ns - min(FaultTiming().tail_ns, time_ns // 4)
    return schedules_of(st.sampled_from(ordered).flatmap(st.sampled_from), healed_ns, faults_max)


@st.composite
def schedules_of(
    draw: st.DrawFn, templates: st.SearchStrategy[FaultTemplate], healed_ns: int, faults_max: int
) -> Schedule:
    """Generate up to ``faults_max`` faults with their times; cut them off at ``healed_ns``."""

    def times(max_ns: int) -> st.SearchStrategy[int]:
        return st.integers(0, max_ns // TICK_NS).map(lambda ticks: ticks * TICK_NS)

    timed = st.tuples(templates, times(healed_ns - 1), times(FaultTiming().duration_max_ns))
    steps = [
        replace(step, duration_ns=Nanos(min(step.duration_ns, healed_ns - step.at_ns)))
        for template, at_ns, duration_ns in draw(st.lists(timed, max_size=faults_max))
        for step in steps_of(template, at_ns, duration_ns)
        if step.at_ns < healed_ns
    ]
    return Schedule(steps=(*sorted(steps, key=lambda step: step.at_ns), heal_at(healed_ns)))


def _complexity(templates: Sequence[FaultTemplate]) -> tuple[bool, bool]:
    """Rank a kind by its faults: while shrinking, Hypothesis is sure to try only the first few."""
    has_series = any(isinstance(template, FaultSeries) for template in templates)
    is_kill = isinstance(templates[0], Kill)
    return has_series, not is_kill
