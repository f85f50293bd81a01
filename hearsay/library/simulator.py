"""The interface through which Hearsay uses a system's simulator, without importing it."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from pkgutil import resolve_name
from typing import Protocol

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.checker.verdict import Verdict
from hearsay.library.run_result import RunResult
from hearsay.nemesis.catalogue import Catalogue
from hearsay.runs.options import GivenOptions, RunOptions
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.system_table import SYSTEMS
from hearsay.runs.user_objects import UserObjects
from hearsay.shrinking.options import ShrinkOptions


class Simulator(Protocol):
    """Runs a system in virtual time, where the same seed gives the same run.

    Every simulator is also a ``CampaignSimulator``, whose methods take the types of campaigns.

    Attributes:
        faults: The faults that it can inject.
    """

    faults: Catalogue

    def run_seed(
        self, store: RunStore, given: GivenOptions, objects: UserObjects, seed: int
    ) -> RunResult:
        """Simulate and check one run outside a campaign; store it unless it is valid."""

    def run_future(
        self, store: RunStore, original: RunDirectory, options: RunOptions, command: str
    ) -> RunResult:
        """Simulate ``original`` with the ``options`` of a future; store that unless it is valid."""

    def run_mutant(self, bug: str, seed: int, check_seconds: float) -> Mapping[str, Verdict]:
        """Return the verdicts on a random run with a planted ``bug``."""

    def replay(
        self,
        original: RunDirectory,
        store: Path,
        arguments: tuple[str, ...],
        *,
        simulated_flag: bool,
    ) -> ExitCode:
        """Do the work of ``hearsay replay``."""

    def debug(self, run: RunDirectory) -> ExitCode:
        """Do the work of ``hearsay replay --pdb``."""

    def shrink_run(
        self, runs: RunStore, original: RunDirectory, options: ShrinkOptions
    ) -> ExitCode | None:
        """Do the work of ``hearsay shrink``; return ``None`` if no simulated run fails alike."""


def can_simulate(system: str) -> bool:
    """Return whether ``system`` has a simulator, without loading it."""
    return system in SYSTEMS and bool(SYSTEMS[system].simulator)


def simulator_of(system: str) -> Simulator:
    """Return the simulator of ``system``; raise ``BadInput`` if it has none."""
    if not can_simulate(system):
        raise BadInput(f"this run tested {system}, but only the built-in cluster can be simulated")
    simulator: Simulator = resolve_name(SYSTEMS[system].simulator)()
    return simulator
