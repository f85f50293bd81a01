"""Make a node's timed waits end by the node's clocks, and not by the kernel's.

The C library hands the kernel absolute deadlines, for condition variables, semaphores and sleeps.
On a clock that is an hour ahead, a wait of a second would take an hour; on one that is behind, it
would end at once. A supervisor cannot change a call's arguments, and the deadline in memory is
the program's own variable. So the supervisor does the waiting: it holds the call until the node's
clock reaches the deadline, a signal arrives, or the futex word changes.

A held call misses ``FUTEX_WAKE``, but so does a thread that is preempted just before it waits.
That is why every waker first changes the word.
"""

from __future__ import annotations

import ctypes
import errno
import os
import re
import signal
import struct
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from typing import Final

from hearsay.base.names import MS, PPM, SECOND
from hearsay.nemesis.clocks.leased_time import TIMESPEC, ClockReading, LeasedTime
from hearsay.nemesis.clocks.vdso import WALL_CLOCKS
from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.call import Interference, SystemCall
from hearsay.nemesis.supervisor.handler import Answer, Decision, Hold, Word
from hearsay.system_under_test.processes.linux import call_libc, pidfd_getfd, pidfd_open

CHECK_INTERVAL_NS: Final = 100 * MS
"""How long it may take until a held thread notices a signal, or a jump of its clock."""
MANY_THREADS: Final = 16
"""While its clock is right, a process with so many waiting threads is left to the kernel.

Each request passes through several of its threads, and holding them would delay every step.
"""

_ABSOLUTE: Final = 1
_COMMAND, _WAIT_BITSET, _ON_WALL_CLOCK = 0x7F, 9, 0x100
_WAITS_WITH_PRIORITY: Final = (11, 13)
"""``FUTEX_WAIT_REQUEUE_PI`` and ``FUTEX_LOCK_PI2``, in which the kernel itself takes a lock."""
_STOPS: Final = 1 << signal.SIGSTOP - 1


class Deadlines:
    """The supervisor's handler for the calls that wait until a clock shows a certain time."""

    traps: Final = (
        Trap("futex").when(1, 8).when(3),  # The commands from 8 on, if they have a time-out.
        Trap("clock_nanosleep"),
        *(Trap(name).when(1, _ABSOLUTE) for name in ("timerfd_settime", "timer_settime")),
        Trap("futex_waitv").when(3),
        *(Trap(name).when(4) for name in ("mq_timedsend", "mq_timedreceive")),
    )

    def __init__(self, clocks: LeasedTime, *, may_slow_down: bool) -> None:
        """Follow ``clocks``; ``may_slow_down`` says whether a fault of the run will slow them."""
        self._clocks = clocks
        self._may_slow_down = may_slow_down
        self._processes: dict[int, int] = {}
        """The process of each thread that has waited; asking Linux costs as much as the rest."""
        self._thread_counts: Counter[int] = Counter()

    def handle(self, call: SystemCall) -> Decision:
        first, second, third, fourth, *_ = call.arguments
        with suppress(OSError, struct.error, ValueError):  # The kernel finds the mistake, too.
            match call.name:
                case "futex" if second & _COMMAND == _WAIT_BITSET:
                    [clock] = _clocks_of_deadline(call)
                    return self._wait(call, clock, _time_at(call, fourth))
                case "futex" if second & _COMMAND not in _WAITS_WITH_PRIORITY:
                    return None
                case "clock_nanosleep" if second & _ABSOLUTE:
                    return self._wait(call, first, _time_at(call, third))
                case "clock_nanosleep":
                    return self._sleep(call, first, _time_at(call, third))
                case "timerfd_settime":
                    with suppress(PermissionError):
                        return self._set_timer(call)
                case _:
                    pass
            if not all(map(self._is_right, _clocks_of_deadline(call))):
                call.side_effect = Interference(
                    f"it gave {call.name} a deadline while its clock was wrong, and Hearsay cannot"
                    " make that call follow a wrong clock"
                )
        return None

    def _is_right(self, clock: int) -> bool:
        now = self._clocks.read(clock)
        return now is None or (now.shown == now.true and not now.ppm)

    def _is_never_early(self, now: ClockReading, left_ns: int) -> bool:
        """Return whether the node's clock will have gained ``left_ns`` when the kernel's has."""
        return now.ppm >= 0 and (left_ns <= now.steady_ns or not self._may_slow_down)

    def _sleep(self, call: SystemCall, clock: int, duration: int) -> Decision:
        now = self._clocks.read(clock) and self._clocks.read(time.CLOCK_MONOTONIC)
        if now is None or self._is_never_early(now, duration):
            return None
        return _Wait(call, self._clocks, time.CLOCK_MONOTONIC, now.shown + duration).look(
            is_held=False
        )

    def _wait(self, call: SystemCall, clock: int, deadline: int) -> Decision:
        if (now := self._clocks.read(clock)) is None:
            return None
        left = deadline - now.shown
        is_safe = left <= now.steady_ns if clock in WALL_CLOCKS else self._is_never_early(now, left)
        if is_safe and self._is_right(clock):
            return None
        word = self._word_of(call) if call.name == "futex" else None
        if word and self._thread_counts[word.process] >= MANY_THREADS and self._is_right(clock):
            return None
        return _Wait(call, self._clocks, clock, deadline, word).look(is_held=False)

    def _word_of(self, futex: SystemCall) -> Word:
        address, _, expected, *_ = futex.arguments
        if futex.thread not in self._processes:
            self._processes[futex.thread] = process = futex.process()
            self._thread_counts[process] += 1
        return Word(
            self._processes[futex.thread], address, struct.pack("=I", expected & 0xFFFF_FFFF)
        )

    def _set_timer(self, call: SystemCall) -> Answer | None:
        """Set a timerfd in the caller's place, to the true time of its deadline."""
        descriptor, flags, new, old, *_ = call.arguments
        timer = call.describe(f"fdinfo/{descriptor & 0xFFFF_FFFF}").partition("clockid:")[2]
        clock = int(timer.partition("\n")[0])
        deadline = _time_at(call, new + TIMESPEC.size)
        if not deadline or self._is_right(clock) or (now := self._clocks.read(clock)) is None:
            return None
        true = max(1, now.true + (deadline - now.shown) * PPM // (PPM + now.ppm))
        setting = call.read(new, TIMESPEC.size) + TIMESPEC.pack(*divmod(true, SECOND))
        before = ctypes.create_string_buffer(len(setting))
        with ExitStack() as closing:
            closing.callback(os.close, process := pidfd_open(call.process()))
            closing.callback(os.close, file := pidfd_getfd(process, descriptor))
            call_libc("timerfd_settime", file, flags, setting, ctypes.addressof(before))
        if old:
            call.write(old, before.raw)
        return Answer()


class _Wait:
    """A ``futex`` or ``clock_nanosleep`` that ends when the node's ``clock`` shows ``deadline``."""

    def __init__(
        self,
        call: SystemCall,
        clocks: LeasedTime,
        clock: int,
        deadline: int,
        word: Word | None = None,
    ) -> None:
        self._call = call
        self._clocks = clocks
        self._clock = clock
        self._deadline = deadline
        self._word = word

    def look(self, *, is_held: bool = True) -> Decision:
        call, word = self._call, self._word
        if word and self._has_changed(word):
            return Answer(errno.EAGAIN)
        now = self._clocks.read(self._clock)
        assert now is not None
        if (left := self._deadline - now.shown) <= 0:
            return Answer(errno.ETIMEDOUT if word else 0)
        if is_held and _has_signal(call):
            if not word and not call.arguments[1] & _ABSOLUTE and call.arguments[3]:
                call.write(call.arguments[3], TIMESPEC.pack(*divmod(left, SECOND)))
            return Answer(errno.EINTR)
        return Hold(min(left * PPM // (PPM + now.ppm), CHECK_INTERVAL_NS) / 1e9, self.look, word)

    def _has_changed(self, word: Word) -> bool:
        try:
            return self._call.read(word.address, len(word.value)) != word.value
        except OSError:  # Its memory was freed once the waker was done with it.
            return True


def _clocks_of_deadline(call: SystemCall) -> Sequence[int]:
    """Return the clocks that the deadline of ``call`` may refer to; none if it disarms a timer."""
    first, second, third, _, fifth, _ = call.arguments
    match call.name:
        case "futex":
            return [time.CLOCK_REALTIME if second & _ON_WALL_CLOCK else time.CLOCK_MONOTONIC]
        case "futex_waitv":
            return [fifth]
        case "mq_timedsend" | "mq_timedreceive":
            return [time.CLOCK_REALTIME]
        case _ if not _time_at(call, third + TIMESPEC.size):
            return []
        case "timer_settime":
            with suppress(FileNotFoundError):  # Not every kernel lists the timers.
                timer = rf"(?ms)^ID: {first}$.*?^ClockID: (\S+)"
                return [int(clock) for clock in re.findall(timer, call.describe("timers"))]
        case _:
            pass
    return [time.CLOCK_REALTIME, time.CLOCK_MONOTONIC]


def _time_at(call: SystemCall, address: int) -> int:
    """Return a ``struct timespec`` of the caller, in nanoseconds."""
    seconds, nanoseconds = TIMESPEC.unpack(call.read(address, TIMESPEC.size))
    if seconds < 0 or not 0 <= nanoseconds < SECOND:
        raise ValueError(seconds, nanoseconds)
    return int(seconds * SECOND + nanoseconds)


def _has_signal(call: SystemCall) -> bool:
    """Return whether a signal waits for the caller; a stop does not interrupt a wait."""
    masks = re.findall(r"\n(?:SigPnd|ShdPnd|SigBlk):\t(\w+)", call.describe("status"))
    own, shared, blocked = (int(mask, 16) for mask in masks)
    return bool((own | shared) & ~blocked & ~_STOPS)
