"""Read a schedule of faults from a file: TOML written by hand, or JSON of a stored run."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.files import read_saved_text
from hearsay.base.names import NodeId
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.schedules import schedule
from hearsay.nemesis.schedules.schedule import Schedule, check_against_cluster


def load_schedule(name: str, nodes: Sequence[NodeId], catalogue: Catalogue) -> Schedule:
    """Read the schedule in the file ``name`` for a system with these nodes and faults.

    Raises:
        BadInput: The file is missing, malformed or does not fit the cluster; the message names
            file, line and field.
    """
    file = Path(name)
    try:
        text = read_saved_text(file)
    except BadInput as error:
        raise BadOption("--schedule", str(error)) from error
    # A script that has failed leaves an empty file, and a run without faults would then pass.
    if not text.strip():
        raise BadOption("--schedule", f"{name} is empty; for no faults, use --faults none")

    is_json = file.suffix.lower() == ".json"
    try:
        if is_json:
            stored = schedule.decode(text.encode())
            check_against_cluster(stored, nodes)
            catalogue.check(stored)
            return stored
        return toml_schedule.read(text, nodes, catalogue)
    except MalformedSchedule as error:
        separator = ": " if is_json else ":"
        raise BadOption("--schedule", f"{name}{separator}{error}") from error
