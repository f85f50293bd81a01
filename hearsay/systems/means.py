"""A means by which Hearsay injects faults, and what keeps it from working here."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hearsay.systems.interface.system import System


@dataclass(frozen=True, slots=True)
class Means:
    """A way to inject faults; ``abilities`` says which faults need which.

    Attributes:
        name: What ``hearsay list faults`` prints after "by", such as "a packet switch".
        obstacle: Finds out, by trying, why it does not work for a system on this machine, and
            returns that with the remedy: "a sandbox forbids seccomp; leave it".
            It returns ``None`` if it works.  It is called before the run, and only if a fault that
            is asked for needs this means.  It must leave nothing behind, and may be called several
            times in one process, so a slow trial should be cached.
    """

    name: str
    obstacle: Callable[[System], str | None] = lambda _: None
