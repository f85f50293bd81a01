"""Read a schedule of faults from a file: TOML written by hand, or JSON of a stored run."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from hearsay.base.errors import BadOption
from hearsay.base.files import read_input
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
        text = read_input(file)
        if file.suffix == ".json":
            stored = schedule.decode(text)
            check_against_cluster(stored, nodes)
            catalogue.check(stored)
            return stored
        return toml_schedule.read(text.decode(), nodes, catalogue)
    except OSError as error:
        raise BadOption("--schedule", f"{name}: {error.strerror}") from error
    except UnicodeDecodeError as error:
        raise BadOption("--schedule", f"{name}: not UTF-8 at byte {error.start}") from error
    except MalformedSchedule as error:
        separator = ": " if file.suffix == ".json" else ":"
        raise BadOption("--schedule", f"{name}{separator}{error}") from error
