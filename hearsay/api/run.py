"""``hearsay.run``: make a run, check it and store it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from os import PathLike
from pathlib import Path
from typing import Any

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import worst
from hearsay.base.loading import import_path_of, instance_of, is_import_path, load
from hearsay.base.wall_clock import fresh_seed
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.options.limits import check_number
from hearsay.options.parsing import parse_options, refuse_ineffective
from hearsay.options.user_objects import UserObjects
from hearsay.planning.defaults import with_defaults
from hearsay.store.store import RunStore
from hearsay.system_under_test.interface.system import System
from hearsay.workloads.base import Workload
from hearsay.workloads.errors import BadSetting
from hearsay.workloads.options import Setting, options_of
from hearsay.worlds.live.plan import (
    live_options,
)
from hearsay.worlds.live.world import LiveWorld
from hearsay.worlds.make_run import make_run
from hearsay.worlds.run_result import RunResult
from hearsay.worlds.world import SILENT, RunWatcher, World
from hearsay.worlds.world_choice import simulated_system


def run(
    system: System | type[System] | str | PathLike[str] | None = None,
    *,
    simulated: bool = False,
    repeat: int = 1,
    stop_on_violation: bool = False,
    store: str | PathLike[str] = "runs",
    watcher: RunWatcher = SILENT,
    **options: Any,
) -> RunResult:
    """Start a system's nodes, let clients call them under faults, and check what they saw.

    ```python
    run = hearsay.run(Store(), workload="register", faults="kill,pause", time=10)
    assert run.verdict, run          # Shows the evidence, the report and the command to repeat it.
    run.history.to_frame()
    ```

    It prints nothing, and blocks until the run is checked.  It works in a notebook, too, and
    wherever else an event loop is running.

    Args:
        system: A `System` or its class; or a name as for `--system`: "etcd", "FILE.py" or
            "FILE.py:NAME".  The default is the built-in cluster.
        simulated: Simulate the built-in cluster, as `hearsay simulate` does: the seed chooses the
            options that are not given, and a valid run is not stored.
        repeat: Make this many runs, with consecutive seeds, and return the first of the worst.
        stop_on_violation: End a run at the first certain violation.
        store: The directory in which runs are kept.
        watcher: The command line passes its display here.
        **options: The other options of `hearsay run`, with underscores for dashes and the same
            defaults: `workload` (a name, or a `Workload`), `faults` ("kill,pause", or a list),
            `time` (seconds, or "5m"), `nodes`, `concurrency`, `rate` (operations a second),
            `timeout` ("2s", "500ms"), `seed`, `at_once`, `at_events`, `schedule` (a file, or
            one from `hearsay.strategies`), `network`, `consistency_model`, `deterministic`; and
            the dicts `options` for the workload, `set` for the system, and `machine`.

    Returns:
        The run, whatever its verdict.  It is true only if it is valid.

    Raises:
        BadInput: An option is unknown or has an impossible value; the message names it.
        UserCodeFailed: Your code has an error; the message gives its line.  The operations that
            were recorded stay in the store.
        EnvironmentFailure: A process, a port or the disk was not available.
    """
    if not isinstance(repeat, int):
        raise BadOption("--repeat", f"{repeat!r} is not a whole number")
    check_number("repeat", repeat)
    runs = RunStore(Path(store))
    if isinstance(options.get("schedule"), Schedule):
        options["schedule"] = runs.add_schedule(options["schedule"])
        options.pop("faults", None)  # It names the kinds from which the schedule was generated.
    if simulated and stop_on_violation:
        raise BadOption("--stop-on-violation", "it only applies to live runs; leave it out")

    objects = user_objects(system, options.get("workload"))
    world: World[Any]
    if simulated:
        world = simulated_system().simulator()
        given = simulated_options_of(system, options, objects)
    else:
        world = LiveWorld(stop_on_violation)
        given = live_options_of(system, options, objects)

    first_seed = given.pop("seed", fresh_seed())
    worst_result: RunResult | None = None
    for seed in range(first_seed, first_seed + repeat):
        try:
            plan = world.plan(seed, given, objects)
        except BadOption as error:
            if error.option != "--faults" or options.get("faults") is not None:
                raise
            # The user gave no --faults, so the message must not blame that option.
            faults = ", ".join(live_options(seed, given).faults)
            message = f"the default faults ({faults}) do not fit this run: {error.problem}"
            raise BadInput(message) from error

        result = make_run(runs, world, plan, watcher, keep_valid=not simulated)
        if worst_result is None or _is_worse(result, worst_result):
            worst_result = result
        if result.incomplete is not None:
            break
    assert worst_result is not None
    return worst_result


def user_objects(system: object, workload: object) -> UserObjects:
    """Return the arguments of ``run`` that are objects or classes; raise like ``instance_of``."""
    return UserObjects(
        system=instance_of(system, System, "system"),
        workload=instance_of(workload, Workload, "workload"),
        has_workload_path=isinstance(workload, str) and is_import_path(workload),
    )


def simulated_options_of(
    system: object, raw_options: Mapping[str, Any], objects: UserObjects
) -> dict[str, Any]:
    """Return the options that a call of ``run`` gives to a simulated run, by their fields.

    Raises:
        BadInput: An option is wrong.
    """
    given = parse_options(_with_names(system, raw_options), objects)
    refuse_ineffective(given)
    return given


def live_options_of(
    system: object, raw_options: Mapping[str, Any], objects: UserObjects
) -> dict[str, Any]:
    """Return the options that a call of ``run`` gives to a live run, with the system's defaults.

    Raises:
        BadInput: An option is wrong, or the user's code cannot be loaded.
    """
    workload = raw_options.get("workload")
    named = _with_names(system, raw_options)
    given = parse_options(with_defaults(named, objects), objects)
    refuse_ineffective(given)

    # The printed command that repeats ``run(Store(quorum=1))`` may name only the class ``Store``.
    # So it also needs ``--set quorum=1``.
    if isinstance(system, System):
        settings = {name: str(value) for name, value in _instance_options(system, System)}
        given["settings"] = settings | given.get("settings", {})
    if isinstance(workload, Workload):
        instance_options = dict(_instance_options(workload, Workload))
        given["workload_options"] = instance_options | given.get("workload_options", {})
    if given.get("deterministic"):
        _require_importable(system, System, named["system"])
        _require_importable(workload, Workload, named["workload"])
    return given


def _is_worse(result: RunResult, other: RunResult) -> bool:
    return worst((other.exit_code, result.exit_code)) is not other.exit_code


def _with_names(system: object, raw_options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options with texts in place of objects and paths."""
    schedule = raw_options.get("schedule")
    return {
        **raw_options,
        "system": import_path_of(system, System, "system"),
        "workload": import_path_of(raw_options.get("workload"), Workload, "workload"),
        "schedule": str(schedule) if isinstance(schedule, PathLike) else schedule,
    }


def _require_importable(given: object, base: type, import_path: str | None) -> None:
    """Raise ``BadInput`` if a deterministic run would not find an object by its ``import_path``.

    Such a run takes place in a virtual machine, which gets only names, and imports them itself.
    """
    if import_path is None or not isinstance(given, base | type):
        return
    imported: object = None
    with suppress(BadInput):
        imported = load(import_path, base, "")
    if imported is None or import_path.startswith("__main__:"):
        raise BadOption(
            "--deterministic",
            f"a deterministic run has to import your {base.__name__} ({import_path}); assign it to"
            " a variable at the top level of a file",
        )


def _instance_options(owner: object, base: type) -> Iterator[tuple[str, Setting]]:
    """Yield the options that are set on the instance itself, if ``NAME=VALUE`` can express them."""
    values = getattr(owner, "__dict__", {})
    for option in options_of(owner, base):
        if option.attribute not in values:
            continue
        present = option.default  # ``options_of`` has put the value of ``owner`` there.
        with suppress(BadSetting):
            if option.parse(present) == values[option.attribute]:
                yield option.name, present
