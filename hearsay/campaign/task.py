"""One run of a campaign, as a value that can be sent to any process."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from pathlib import PurePath
from typing import Any, Final

from msgspec import Struct, structs

from hearsay.campaign.sampling import FAULTS, pairs_in
from hearsay.planning.faults import options_for_schedule
from hearsay.planning.repeat_command import command_for
from hearsay.planning.resolve import live_options
from hearsay.planning.system_file import load_catalogue, load_system
from hearsay.runs.options import RunOptions, as_arguments, option_strings
from hearsay.runs.parsing import parse_system_settings
from hearsay.runs.system_table import BUILT_IN
from hearsay.system_under_test.definition import with_settings
from hearsay.system_under_test.system import System

LIVE_OVERHEAD_S: Final = 12.0
"""Seconds that a live run takes in addition to its time under load: for starting, healing, the
final reads and the checks."""

SIMULATED_RUN_S: Final = 2.0

RANDOM: Final = "random"
"""The explorer that leaves a simulated run as its seed chose it."""

SETTING_SHORTCUTS: Final = ("bug", "reads")
"""These options are short for settings of the built-in cluster."""


class Task(Struct, frozen=True, kw_only=True):
    """One run of a campaign.

    Attributes:
        number: Its index in the campaign, which identifies its result.
        matrix: The index of the ``[[matrix]]`` that asks for it.
        given_options: The options that are set (``hearsay.runs.options.GivenOptions``).
        fixed: The options that the user has set, as they were typed.
        choices_index: If its options were chosen: the index of the campaign's ``Choices`` that gave
            them.
        sampled: The values that were chosen.
        explore: The explorer of a simulated run.
        is_extra: True if it only fills the time, so that the campaign is complete without it.
        is_probe: True if it is made only to learn whether the system starts with its values.
        retries: If it repeats a failure of an earlier campaign: its index among those.
    """

    number: int
    matrix: int = 0
    live: bool
    seed: int
    given_options: dict[str, Any]
    fixed: dict[str, Any] = {}
    choices_index: int | None = None
    sampled: dict[str, str] = {}
    explore: str = RANDOM
    is_extra: bool = False
    is_probe: bool = False
    retries: int | None = None

    @property
    def mode(self) -> str:
        return "live" if self.live else "simulated"

    @property
    def is_random(self) -> bool:
        return self.choices_index is not None

    @property
    def is_deterministic(self) -> bool:
        return bool(self.given_options.get("deterministic"))

    @property
    def system_name(self) -> str:
        return str(self.given_options.get("system", BUILT_IN))

    @property
    def title(self) -> str:
        """Return a one-line label, such as "live register faults=kill,pause nodes=3 seed=7"."""
        mode = "deterministic" if self.is_deterministic else self.mode
        name = self.given_options.get("workload_alias") or self.given_options.get("workload")
        workload = name or ("register" if self.live else "any")
        formatted = option_strings(self.given_options)
        shown = ("workload", "deterministic")
        pairs = [f"{option.name}={text}" for option, text in formatted if option.name not in shown]
        pairs += [] if self.explore == RANDOM else [f"explore={self.explore}"]
        return " ".join((mode, workload, *pairs, f"seed={self.seed}"))

    @property
    def expected_seconds(self) -> float:
        """Return a rough estimate of the run's seconds, for as long as none were measured."""
        if not self.live:
            return SIMULATED_RUN_S
        options = RunOptions(seed=self.seed, **self.given_options)
        return (options if options.schedule is None else self.options()).time_s + LIVE_OVERHEAD_S

    def system(self) -> System:
        """Load the system, with its settings; raise ``BadInput`` if that fails."""
        return with_settings(load_system(self.system_name), self.given_options.get("settings", {}))

    @property
    def settings(self) -> dict[str, str]:
        """Return the settings of the system that the user has chosen."""
        shortcuts = {it: self.given_options.get(it) for it in SETTING_SHORTCUTS if it in self.fixed}
        return {name: it for name, it in shortcuts.items() if it} | parse_system_settings(
            self.fixed
        )

    @property
    def configuration(self) -> str:
        """Return the system's name, with the settings that the user has chosen for it."""
        return " ".join((self.system_name, *pairs_in(self.settings)))

    @property
    def scope(self) -> str:
        """Return the user's other choices, which are the same every night and on every machine.

        For example: "live store.py nodes=3".
        """
        parts = [self.mode, PurePath(self.system_name).name]
        parts += [] if self.explore == RANDOM else [f"explore={self.explore}"]
        for name, value in sorted(self.fixed.items()):
            if name in ("option", "machine"):
                parts += sorted(pairs_in(value))
            elif name not in ("system", "set", *SETTING_SHORTCUTS) and value is not False:
                parts.append(f"{name}={PurePath(str(value)).name}")
        return " ".join(parts)

    def with_durations(self, durations: Mapping[str, float]) -> Task:
        return structs.replace(self, given_options={**self.given_options, **durations})

    @property
    def faults(self) -> tuple[str, ...]:
        return tuple(self.given_options.get("faults") or ())

    def with_faults(self, kinds: Sequence[str]) -> Task:
        """Return this random run with other kinds of faults than those that were sampled."""
        return structs.replace(
            self,
            given_options={**self.given_options, "faults": tuple(kinds)},
            sampled={**self.sampled, FAULTS: ",".join(kinds)},
        )

    def options(self) -> RunOptions:
        """Return the options of a live run; raise ``BadInput`` if its schedule file is wrong."""
        assert self.live, self
        options = live_options(self.seed, self.given_options)
        if options.schedule is None:
            return options
        return options_for_schedule(options, load_catalogue(options))

    def command(self) -> str:
        """Return the command line that makes this run outside the campaign.

        Raises:
            BadInput: The system cannot be loaded with these options.
        """
        if self.live:
            return command_for(self.options(), self.system())
        seeds = f"{self.seed}..{self.seed}"
        argv = ("hearsay", "simulate", "--seeds", seeds, *as_arguments(self.given_options))
        return shlex.join(argv if self.explore == RANDOM else (*argv, "--explore", self.explore))


def required_tasks(tasks: Sequence[Task]) -> set[int]:
    """Return the numbers of the runs that are made however short the time is.

    For each of a campaign's ``Choices``, that is the first run with faults, or else the first run.
    Other live runs that fill the time count as one such set: quick simulations must not crowd them
    out.
    """
    order = sorted(
        (it for it in tasks if not it.is_probe and it.retries is None),
        key=lambda task: not task.faults,
    )
    fills_time = any(task.live and task.is_extra and not task.is_random for task in order)
    first: dict[int | None, int] = {}
    for task in order:
        if task.is_random or (task.live and fills_time):
            first.setdefault(task.choices_index, task.number)
    return set(first.values())
