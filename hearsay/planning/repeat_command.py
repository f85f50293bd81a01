"""Build the command that repeats a run of a system which has defaults of its own."""

from __future__ import annotations

from collections.abc import Collection

from hearsay.options.options import RunOptions
from hearsay.planning.defaults import defaults_of
from hearsay.system_under_test.interface.system import System


def command_for(options: RunOptions, system: System) -> str:
    """Return the command that repeats a run of ``system``, which has the run's settings."""
    return options.command(explicit=explicit_options(options, system))


def explicit_options(options: RunOptions, system: System) -> Collection[str]:
    """Return the names of options that a repetition must state, even if they look like defaults."""
    return defaults_of(system, options.nodes).keys()
