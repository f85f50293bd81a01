"""The faults that ``System.impose`` and ``System.lift`` are given, by ``System.failpoints``.

* "clock": ``Drifting``; ``SteadyClock`` ends all drifts.  Hearsay itself makes the wall clock jump.
* "disk": ``Full``, ``SlowToSync``, ``ReadOnly`` and ``FailingSync``.
* "power": ``PowerLoss``.
* "crash": ``CrashPoint``, at the ``Moment`` ``ANY``, ``PERSIST``, ``PERSISTED`` or ``SEND``.

``SteadyClock`` and ``PowerLoss`` happen at once, and are never lifted.  ``Failpoint`` is any of
these; ``msgspec.json.encode`` turns one into JSON.
"""

from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.failpoints import CrashPoint, Failpoint, PowerLoss, SteadyClock
from hearsay.system_under_test.machine import (
    Drifting,
    FailingSync,
    Full,
    ReadOnly,
    SlowToSync,
)

__all__ = [
    "CrashPoint",
    "Drifting",
    "FailingSync",
    "Failpoint",
    "Full",
    "Moment",
    "PowerLoss",
    "ReadOnly",
    "SlowToSync",
    "SteadyClock",
]
