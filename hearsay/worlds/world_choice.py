"""Choose the world for a run: the live one, or the simulator that its system has."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Any

from hearsay.base.errors import BadInput
from hearsay.options.options import RunOptions
from hearsay.options.system_table import BUILT_IN
from hearsay.planning.system_file import load_system
from hearsay.report.html.links import update_links
from hearsay.store.record import RunRecord
from hearsay.store.relatives import record_original
from hearsay.store.store import RunDirectory, RunStore
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.world import Bug, ShrinkOptions, Shrunk, Simulated, World


@cache  # A campaign asks for each run that it considers.
def can_simulate(system: str) -> bool:
    """Return whether ``system`` has a simulator; raise ``BadInput`` if it cannot be loaded."""
    return isinstance(load_system(system), Simulated)


def simulated_system(name: str = BUILT_IN) -> Simulated:
    """Return the system of that name; raise ``BadInput`` if it has no simulator."""
    if not isinstance(system := load_system(name), Simulated):
        raise BadInput(f"this run tested {name}, but only the built-in cluster can be simulated")
    return system


def planted_bugs() -> Mapping[str, Bug]:
    """Return the bugs that ``--bug`` can plant, by their names."""
    return simulated_system().planted_bugs


def world_of(record: RunRecord) -> World[Any]:
    """Return the world in which a stored run took place."""
    return simulated_system(record.options.system).simulator() if record.is_simulated else LIVE


def shrinks_in_simulator(options: RunOptions) -> bool:
    """Return whether a failure is first shrunk in a simulator, whose trials are much faster."""
    return not options.deterministic and can_simulate(options.system)


def shrink(store: RunStore, run: RunDirectory, options: ShrinkOptions) -> Shrunk:
    """Simplify ``run``, and let its report and that of the result link to each other."""
    shrunk = _simplify(store, run, options)
    if shrunk.run is not None and (result := shrunk.run.directory) is not None:
        # The original may be a read-only download.  The result counts even without links.
        with suppress(OSError, BadInput):
            record_original(result, run)
            update_links(result)
            update_links(run, [result])
    return shrunk


def _simplify(store: RunStore, run: RunDirectory, options: ShrinkOptions) -> Shrunk:
    """Simplify ``run`` in a simulator if there is one and it can, and else in its own world."""
    record = run.read_record()
    if (world := world_of(record)) is LIVE and shrinks_in_simulator(record.options):
        shrunk = simulated_system(record.options.system).simulator().simplify(store, run, options)
        if shrunk.run is not None:
            return shrunk
        options.on_note(f"The run is shrunk with live trials, because {shrunk.problem}.")
    return world.simplify(store, run, options)
