"""Names that Hearsay no longer accepts, and what to write instead.  They serve only errors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

OLD_FAULTS: Final[Mapping[str, str]] = {}
"""Kinds of faults, as ``--faults``, campaigns, schedules and known failures named them."""

OLD_COMMANDS: Final[Mapping[str, str]] = {}
"""Commands and their options."""

OLD_MEMBERS: Final[Mapping[str, str]] = {}
"""Members of ``System``."""
