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
    """True if the user gave the workload as a path, such as ``other.py:system.workloads[bank]``.

    It is then loaded from that file, and not looked up in ``system``.
    """
    used_workload: Workload | None = None
    """The very object that a finished run has used.

    Its checkers need what it has noted during the run, so it is not loaded or configured again.
    """


NO_OBJECTS: Final = UserObjects()
