"""The system and the workload that a program passes to ``hearsay.run`` as objects."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from hearsay.system_under_test.interface.system import System
from hearsay.workloads.base import Workload


@dataclass(frozen=True, slots=True, kw_only=True)
class UserObjects:
    """Objects that a run uses instead of loading what its options name.

    The options still name them, for ``run.json`` and the command that repeats the run.  But that
    name may lead to another object, or to none: the class may be local to a function.
    """

    system: System | None = None
    workload: Workload | None = None
    has_workload_path: bool = False
    """True if the workload was given by an import path, which may name another system's."""
    used_workload: Workload | None = None
    """The workload of a run that is over, with its options and all that it has noted."""


NO_OBJECTS: Final = UserObjects()
