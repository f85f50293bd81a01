"""One run of a campaign, as a value that can be sent to any process."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import PurePath
from typing import Any, Final

from msgspec import Struct, structs

from hearsay.campaign.sampling.values import FAULTS, pairs_in
from hearsay.options.options import GivenOptions, RunOptions, option_strings
from hearsay.options.parsing import parse_system_settings
from hearsay.planning.faults import options_for_schedule
from hearsay.planning.plan import Plan
from hearsay.planning.system_file import load_catalogue, load_system
from hearsay.system_under_test.interface.definition import with_settings
from hearsay.system_under_test.interface.system import System
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.world import RANDOM, World
from hearsay.worlds.world_choice import simulated_system

# These two times are guesses.
LIVE_OVERHEAD_S: Final = 12.0
"""Seconds that a live run takes in addition to its time under load: for starting, healing, the
final reads and the checks."""

SIMULATED_RUN_S: Final = 2.0
"""The seconds that a simulated run is expected to take if its length is not given."""

SETTING_SHORTCUTS: Final = ("bug", "reads")
"""These options are short for settings of the built-in cluster."""


class Task(Struct, frozen=True, kw_only=True):
    """One run of a campaign, with its options as they were typed and as they are resolved.

    With --nodes 5, a random run may have ``fixed = {"nodes": 5}`` and ``sampled = {"faults":
    "kill"}``.  ``options`` has a value for every field, and ``explicit`` names those of them that
    are not just defaults.

    Attributes:
        number: Its index in the campaign, which identifies its result.
        matrix: The index of the ``[[matrix]]`` that asks for it.
        fixed: The options that the user has typed.
        sampled: The options that the campaign has chosen, as a user would type them.
        options: What both resolve to.
        explicit: The fields of ``options`` that are set.  A simulator samples the others.
        choices_index: If its options were chosen: the index of the campaign's ``Choices`` that gave
            them.  Each of those lists what may vary in the runs of one system.
        explore: How a simulated run turns its seed into a plan; see ``--explore``.
        is_extra: True if it only fills the time, so that the campaign is complete without it.
        is_startup_check: True if it only finds out whether the system starts with its values.
        earlier_failure: If it repeats a failure of an earlier campaign: its index among those.
    """

    number: int
    matrix: int = 0
    live: bool
    fixed: dict[str, Any] = {}
    sampled: dict[str, str] = {}
    options: RunOptions
    explicit: tuple[str, ...]
    choices_index: int | None = None
    explore: str = RANDOM
    is_extra: bool = False
    is_startup_check: bool = False
    earlier_failure: int | None = None

    @classmethod
    def of(cls, seed: int, given: GivenOptions, *, number: int = 0, **fields: Any) -> Task:
        """Return the task whose ``options`` have the ``given`` values, by their fields."""
        options = RunOptions(seed=seed, **given)
        return cls(number=number, options=options, explicit=tuple(given), **fields)

    @property
    def given(self) -> GivenOptions:
        """Return the ``explicit`` options with their values."""
        return {name: getattr(self.options, name) for name in self.explicit}

    @property
    def mode(self) -> str:
        return "live" if self.live else "simulated"

    @property
    def is_random(self) -> bool:
        """Return whether the campaign has chosen its options, which it does only for live runs."""
        return self.choices_index is not None

    @property
    def is_exact(self) -> bool:
        """Return whether the run would give the same result if it were repeated."""
        return self.options.deterministic or not self.live

    @property
    def title(self) -> str:
        """Return a one-line label, such as "live register faults=kill,pause nodes=3 seed=7"."""
        mode = "deterministic" if self.options.deterministic else self.mode
        name = self.options.workload_alias or self.options.workload
        workload = name if "workload" in self.explicit else "any"
        formatted = option_strings(self.given)
        already_in_title = ("workload", "deterministic")
        pairs = [
            f"{option.name}={text}"
            for option, text in formatted
            if option.name not in already_in_title
        ]
        if self.explore != RANDOM:
            pairs.append(f"explore={self.explore}")
        return " ".join((mode, workload, *pairs, f"seed={self.options.seed}"))

    @property
    def expected_seconds(self) -> float:
        """Return a rough estimate of the run's seconds, for as long as none were measured."""
        options = self.options
        if not self.live:
            # Under a heavy load, the simulator is no faster than real time.
            return options.time_s if "time_s" in self.explicit else SIMULATED_RUN_S
        if options.schedule is not None:  # The file may need more time.
            options = options_for_schedule(options, load_catalogue(options))
        return options.time_s + LIVE_OVERHEAD_S

    def system(self) -> System:
        """Load the system, with its settings; raise ``BadInput`` if that fails."""
        return with_settings(load_system(self.options.system), self.options.settings)

    @property
    def settings(self) -> dict[str, str]:
        """Return the settings of the system that the user has chosen."""
        typed = (name for name in SETTING_SHORTCUTS if name in self.fixed)
        shortcuts = {name: self.given[name] for name in typed if self.given.get(name)}
        return shortcuts | parse_system_settings(self.fixed)

    @property
    def configuration(self) -> str:
        """Return the system's name, with the settings that the user has chosen for it."""
        return " ".join((self.options.system, *pairs_in(self.settings)))

    @property
    def scope(self) -> str:
        """Return the world, the system, and the user's options except the system's settings.

        For example: "live store.py nodes=3".  An earlier failure is tried again only by runs of the
        same scope.  Paths count by their last part, since a checkout may lie anywhere.
        """
        parts = [self.mode, PurePath(self.options.system).name]
        if self.explore != RANDOM:
            parts.append(f"explore={self.explore}")
        for name, value in sorted(self.fixed.items()):
            if name in ("option", "machine"):  # These hold NAME=VALUE pairs.
                parts += sorted(pairs_in(value))
            elif name in ("system", "set", *SETTING_SHORTCUTS):
                continue  # These are part of ``configuration``.
            elif value is not False:
                parts.append(f"{name}={PurePath(str(value)).name}")
        return " ".join(parts)

    @property
    def user_options(self) -> str:
        """Return the ``scope`` with the system's settings: all that the user has chosen."""
        return " ".join((self.scope, *pairs_in(self.settings)))

    def with_options(self, changes: GivenOptions) -> Task:
        """Return this run with other values for some fields of its ``options``."""
        options = structs.replace(self.options, **changes)
        explicit = (*self.explicit, *(name for name in changes if name not in self.explicit))
        return structs.replace(self, options=options, explicit=explicit)

    @property
    def faults(self) -> tuple[str, ...]:
        return self.options.faults if "faults" in self.explicit else ()

    def with_faults(self, kinds: Sequence[str]) -> Task:
        """Return this random run with other kinds of faults than those that were sampled."""
        changed = self.with_options({"faults": tuple(kinds)})
        return structs.replace(changed, sampled={**self.sampled, FAULTS: ",".join(kinds)})

    def world(self) -> World[Any]:
        return LIVE if self.live else simulated_system().simulator(self.explore)

    def plan(self) -> Plan:
        """Return the plan of the run; raise ``BadInput`` if an option is wrong."""
        plan: Plan = self.world().plan(self.options.seed, self.given)
        return plan

    def command(self) -> str:
        """Return the command that makes this run; raise ``BadInput`` if its system is wrong."""
        return self.world().command(self.options.seed, self.given)


def required_tasks(tasks: Sequence[Task]) -> set[int]:
    """Return the numbers of the runs that are made if no other run of their world fits the time.

    There is one for the live world, and one for the simulator.  It repeats an earlier failure if
    possible, and otherwise has faults if possible.
    """
    runs = [task for task in tasks if not task.is_startup_check]
    runs.sort(key=lambda task: (task.earlier_failure is None, not task.faults))

    first_by_mode: dict[str, int] = {}
    for task in runs:
        first_by_mode.setdefault(task.mode, task.number)
    return set(first_by_mode.values())
