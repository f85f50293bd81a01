"""The plan of a run: its options, resolved into everything that a world needs to execute it."""

from __future__ import annotations

from dataclasses import dataclass, field

from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.options.options import RunOptions
from hearsay.options.user_objects import NO_OBJECTS, UserObjects
from hearsay.store.record import Script


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """One run before it is made, like the test map of Jepsen.  Each world adds what only it needs.

    Attributes:
        options: What ``run.json`` stores.
        schedule: The faults.
        script: The calls that clients make; if it is ``None``, the workload generates them.
        objects: What the user passed as objects; the check of the stored run needs them again.
        command: The command that repeats the run.
    """

    options: RunOptions
    schedule: Schedule
    script: Script | None = None
    objects: UserObjects = NO_OBJECTS
    command: str = field(default="", compare=False)
