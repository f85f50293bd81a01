"""The faults that ``System.impose`` and ``System.lift`` are given, by ``System.failpoints``.

* "clock": ``Bumped``, ``Skewed``, ``Drifting`` and ``Strobing``; ``SteadyClock`` ends them all.
* "disk": ``Full``, ``SlowToSync``, ``ReadOnly`` and ``FailingSync``.
* "power": ``PowerLoss``.
* "crash": ``CrashPoint``, at the ``Moment`` ``ANY``, ``PERSIST``, ``PERSISTED`` or ``SEND``.

``SteadyClock`` and ``PowerLoss`` happen at once, and are never lifted.  ``Failpoint`` is any of
these; ``msgspec.json.encode`` turns one into JSON.
"""

from hearsay.system_under_test.control import Moment
from hearsay.system_under_test.failpoints import CrashPoint, Failpoint, PowerLoss, SteadyClock
from hearsay.system_under_test.machine import (
    Bumped,
    Drifting,
    FailingSync,
    Full,
    ReadOnly,
    Skewed,
    SlowToSync,
    Strobing,
)

__all__ = [
    "Bumped",
    "CrashPoint",
    "Drifting",
    "FailingSync",
    "Failpoint",
    "Full",
    "Moment",
    "PowerLoss",
    "ReadOnly",
    "Skewed",
    "SlowToSync",
    "SteadyClock",
    "Strobing",
]
