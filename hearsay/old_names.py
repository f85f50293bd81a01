"""Names that Hearsay no longer accepts, and what to write instead.  They serve only errors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

OLD_FAULTS: Final[Mapping[str, str]] = {}
"""Kinds of faults, as ``--faults``, campaigns, schedules and known failures named them."""

OLD_COMMANDS: Final[Mapping[str, str]] = {
    "hearsay show": "hearsay explain",
    "hearsay history": "hearsay log --only operations",
    "hearsay workloads": "hearsay list workloads",
    "hearsay faults": "hearsay list faults",
    "hearsay systems": "hearsay list systems",
    "hearsay zoo": "nox -s zoo",
    "hearsay explore": "nox -s explore",
    "hearsay cluster add": "",
    "hearsay cluster remove": "",
    "hearsay cluster transfer": "",
    "--seconds": "--budget",
    "--condition": "--consistency-model",
    "--tls": "",
}
"""Commands and their options; "" if nothing has taken their place."""

OLD_MEMBERS: Final[Mapping[str, str]] = {}
"""Members of ``System``."""
