"""What a fault must offer in order to be shown a node's system calls, and what it may decide."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Protocol, TypeAlias

from hearsay.nemesis.supervisor.call import SystemCall
from hearsay.nemesis.supervisor.filter import Trap


@dataclass(frozen=True, slots=True)
class Answer:
    """The call is not made: it fails with the errno ``error``, or returns ``value``."""

    error: int = 0
    value: int = 0


@dataclass(frozen=True, slots=True)
class Hold:
    """The call waits for ``seconds``, and ``then`` decides anew; by default it is passed on.

    With ``math.inf`` it waits until its process is killed. Other calls are served meanwhile.
    """

    seconds: float
    then: Callable[[], Decision] = lambda: None


Decision: TypeAlias = Answer | Hold | None
"""``None`` passes the call on to the next handler, and from the last one to the kernel."""


class Handler(Protocol):
    """The part of a fault that decides about system calls, for one node over all its lives."""

    @property
    def traps(self) -> Collection[Trap]:
        """The calls that it is shown. They are read once, before the node's first start."""

    def handle(self, call: SystemCall) -> Decision:
        """Decide, in the supervisor's thread; all trapped calls of the node wait meanwhile.

        An ``OSError`` is ignored if the caller was killed meanwhile. Any other exception ends the
        run as Hearsay's own trouble.
        """
