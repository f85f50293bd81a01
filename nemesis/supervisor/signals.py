"""Find out whether a signal can make a trapped system call fail with ``EINTR``.

A signal interrupts a call that the supervisor has not received yet. The kernel then repeats the
call, unless the signal has a handler without ``SA_RESTART``.
"""

from __future__ import annotations

import struct
from contextlib import suppress
from signal import SIG_DFL, SIG_IGN, Signals
from typing import Final

from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.system_call import SideEffect, SystemCall

_IRRELEVANT: Final = (
    "SIGINT",
    "SIGQUIT",
    "SIGTERM",  # They ask the node to end.
    # A thread causes these itself, and so does not get them while it waits.
    "SIGABRT",
    "SIGBUS",
    "SIGFPE",
    "SIGILL",
    "SIGPIPE",
    "SIGSEGV",
    "SIGSYS",
    "SIGTRAP",
)
_SHELLS: Final = ("sh", "ash", "bash", "dash", "busybox")
"""Many nodes are started by one of these, and they repeat interrupted calls themselves."""
_SIGACTION: Final = struct.Struct("=QQ")
"""The handler and the flags of a ``struct sigaction``."""
_SA_RESTART: Final = 0x1000_0000


class SignalHandlers:
    """A ``Handler`` that notes which signal handlers of a node lack ``SA_RESTART``."""

    def __init__(self) -> None:
        trap = Trap("rt_sigaction").if_argument_has(1)
        for name in _IRRELEVANT:
            trap = trap.unless_argument_is(0, Signals[name])
        self.traps: Final = (trap,)
        self._interrupting: dict[tuple[int, int], str] = {}
        """The name of the program, by its process and the signal."""

    def handle(self, call: SystemCall) -> None:
        signum, address = call.arguments[:2]
        with suppress(OSError, struct.error):  # The kernel rejects a bad address, too.
            function, flags = _SIGACTION.unpack(call.read(address, _SIGACTION.size))
            if function in (SIG_DFL, SIG_IGN) or flags & _SA_RESTART:
                # The test only saves time, since ``pid`` reads from /proc.
                if self._interrupting:
                    self._interrupting.pop((call.pid(), signum), None)
            elif (program := call.program()) not in _SHELLS:
                self._interrupting[call.pid(), signum] = program

    def reset(self) -> None:
        """Note that the node restarts."""
        self._interrupting.clear()

    def side_effect(self) -> SideEffect | None:
        """Return what the interruption of a trapped call may have done to the node, if anything."""
        if not self._interrupting:
            return None
        (_, signum), program = next(reversed(self._interrupting.items()))
        return SideEffect(
            "a signal arrived while one of its system calls waited for Hearsay's supervisor; that"
            f" call may have failed with EINTR, since {program} handles signal {signum} without"
            " SA_RESTART"
        )
