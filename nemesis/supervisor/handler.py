"""What a fault offers in order to be shown a node's system calls: its traps, and its decisions."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import NamedTuple, Protocol, TypeAlias

from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.system_call import SystemCall


@dataclass(frozen=True, slots=True)
class SyscallResult:
    """The call is not made: it fails with the errno ``error``, or returns ``value``."""

    error: int = 0
    value: int = 0


class FutexWord(NamedTuple):
    """The bytes ``value`` at an address in the memory of a process."""

    pid: int
    address: int
    value: bytes


@dataclass(frozen=True, slots=True)
class Hold:
    """The call waits for ``seconds``, and ``then`` decides again; by default it is passed on.

    With ``math.inf`` it waits until its process is killed. Other calls are served meanwhile.
    It ends early when the word ``futex`` may have changed.
    """

    seconds: float
    then: Callable[[], Decision] = lambda: None
    futex: FutexWord | None = None


Decision: TypeAlias = SyscallResult | Hold | None
"""``None`` passes the call on to the next handler, and from the last one to the kernel."""


class Handler(Protocol):
    """The part of a fault that decides about system calls, for one node across restarts."""

    @property
    def traps(self) -> Collection[Trap]:
        """The calls that it is shown. They are read once, before the node's first start."""

    def handle(self, call: SystemCall) -> Decision:
        """Decide, in the supervisor's thread; all trapped calls of the node wait meanwhile.

        An ``OSError`` is ignored if the caller was killed meanwhile. Any other exception ends the
        run as Hearsay's own trouble.
        """
