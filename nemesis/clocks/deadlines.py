"""Make a node's timed waits end by the node's clocks, and not by the kernel's.

The C library hands the kernel absolute deadlines, for condition variables, semaphores and sleeps.
On a clock that is an hour ahead, a wait of a second would take an hour; on one that is behind, it
would end at once. A supervisor cannot change a call's arguments, and the deadline in memory is
the program's own variable. So the supervisor does the waiting: it holds the call until the node's
clock reaches the deadline, a signal arrives, or the futex word changes.

Holding a call is slow, so it is left to the kernel whenever that gives the same result.  So is a
sleep for a duration on a fast clock: it ends late, as any sleep may.  A fault changes a clock only
at the end of its current *lease* (see ``leased_time.py``), so each reading says for how long,
``steady_ns``, the clock is certain to keep its offset and rate.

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
from contextlib import suppress
from typing import Final

from hearsay.base.units import MS, PPM, SECOND
from hearsay.nemesis.clocks.leased_time import TIMESPEC, ClockReading, LeasedTime
from hearsay.nemesis.clocks.vdso import WALL_CLOCKS
from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.handler import Decision, FutexWord, Hold, SyscallResult
from hearsay.nemesis.supervisor.system_call import SideEffect, SystemCall
from hearsay.system_under_test.programs.processes.linux import call_libc

CHECK_INTERVAL_NS: Final = 100 * MS
"""How long it may take until a held thread notices a signal, or a jump of its clock; a guess."""
MANY_THREADS: Final = 16
"""While its clock is right, a process in which so many threads have waited is left to the kernel.

Each request passes through several of its threads, and holding them would delay every step.
The number is a guess.
"""

_TIMER_ABSTIME: Final = 1
_FUTEX_CMD_MASK, _FUTEX_WAIT_BITSET, _FUTEX_CLOCK_REALTIME = 0x7F, 9, 0x100
_FUTEX_DEADLINE_BIT: Final = 8
"""This bit is set in each command that takes an absolute deadline: 9, 11 and 13."""
_FUTEX_PI_WAITS: Final = (11, 13)
"""``FUTEX_WAIT_REQUEUE_PI`` and ``FUTEX_LOCK_PI2``, in which the kernel itself takes a lock."""
_SIGSTOP_MASK: Final = 1 << signal.SIGSTOP - 1


class DeadlineHandler:
    """The supervisor's handler for the calls that wait until a clock shows a certain time."""

    traps: Final = (
        # A call is trapped only if it has a deadline: the argument that points to one is not NULL,
        # or its flags say that the time is absolute.  Arguments count from 0, as in
        # futex(word, command, value, deadline) and timer_settime(timer, flags, ...).
        Trap("futex").if_argument_has(1, _FUTEX_DEADLINE_BIT).if_argument_has(3),
        Trap("clock_nanosleep"),
        *(
            Trap(name).if_argument_has(1, _TIMER_ABSTIME)
            for name in ("timerfd_settime", "timer_settime")
        ),
        Trap("futex_waitv").if_argument_has(3),
        *(Trap(name).if_argument_has(4) for name in ("mq_timedsend", "mq_timedreceive")),
    )

    def __init__(self, clocks: LeasedTime, *, may_slow_down: bool) -> None:
        """Follow ``clocks``; ``may_slow_down`` says whether a fault of the run will slow them."""
        self._clocks = clocks
        self._may_slow_down = may_slow_down
        self._pid_by_thread: dict[int, int] = {}
        """The process of each thread that has waited, cached because reading /proc is slow."""
        self._thread_counts: Counter[int] = Counter()

    def handle(self, call: SystemCall) -> Decision:
        try:
            return self._decide(call)
        except PermissionError:
            raise  # The wait would ignore the fault.
        except OSError, struct.error, ValueError:  # The kernel finds the error, too.
            return None

    def _decide(self, call: SystemCall) -> Decision:
        match call.name, call.arguments:
            case "futex", (_, command, _, deadline, *_):
                if command & _FUTEX_CMD_MASK == _FUTEX_WAIT_BITSET:
                    [clock] = _clocks_of_deadline(call)
                    return self._wait(call, clock, _read_timespec_ns(call, deadline))
                if command & _FUTEX_CMD_MASK in _FUTEX_PI_WAITS:
                    self._warn_if_clock_is_wrong(call)
                return None
            case "clock_nanosleep", (clock, flags, request, *_):
                if flags & _TIMER_ABSTIME:
                    return self._wait(call, clock, _read_timespec_ns(call, request))
                return self._sleep(call, clock, _read_timespec_ns(call, request))
            case "timerfd_settime", _:
                return self._set_timer(call)
            case _:
                self._warn_if_clock_is_wrong(call)
                return None

    def _warn_if_clock_is_wrong(self, call: SystemCall) -> None:
        """Deal with a call that cannot be held, since the kernel does more in it than waiting."""
        if not all(map(self._is_accurate, _clocks_of_deadline(call))):
            call.side_effect = SideEffect(
                f"it gave {call.name} a deadline while its clock was wrong, and Hearsay cannot"
                " make that call follow a wrong clock"
            )

    def _is_accurate(self, clock: int) -> bool:
        now = self._clocks.read(clock)
        return now is None or (now.node_ns == now.true_ns and not now.drift_ppm)

    def _kernel_waits_long_enough(self, now: ClockReading, left_ns: int) -> bool:
        """Return whether the node's clock is not slow, and cannot become so within ``left_ns``."""
        return now.drift_ppm >= 0 and (left_ns <= now.steady_ns or not self._may_slow_down)

    def _sleep(self, call: SystemCall, clock: int, duration_ns: int) -> Decision:
        if self._clocks.read(clock) is None:  # Faults do not affect this clock.
            return None
        now = self._clocks.read(time.CLOCK_MONOTONIC)
        if now is None or self._kernel_waits_long_enough(now, duration_ns):
            return None
        wait = _TimedWait(call, self._clocks, time.CLOCK_MONOTONIC, now.node_ns + duration_ns)
        return wait.poll(is_first_poll=True)

    def _wait(self, call: SystemCall, clock: int, deadline_ns: int) -> Decision:
        if (now := self._clocks.read(clock)) is None:
            return None

        # The kernel can do the waiting if the clock is right, and no fault can begin in time to
        # make the wait end at the wrong moment. A wall clock may jump when its lease ends.
        left_ns = deadline_ns - now.node_ns
        if clock in WALL_CLOCKS:
            kernel_can_wait = left_ns <= now.steady_ns
        else:
            kernel_can_wait = self._kernel_waits_long_enough(now, left_ns)
        if kernel_can_wait and self._is_accurate(clock):
            return None

        word = self._register_futex_waiter(call) if call.name == "futex" else None
        is_too_busy_to_hold = word is not None and self._thread_counts[word.pid] >= MANY_THREADS
        if is_too_busy_to_hold and self._is_accurate(clock):
            return None
        return _TimedWait(call, self._clocks, clock, deadline_ns, word).poll(is_first_poll=True)

    def _register_futex_waiter(self, futex: SystemCall) -> FutexWord:
        """Count the calling thread for its process, and return the word that it waits on."""
        address, _, expected, *_ = futex.arguments
        if futex.tid not in self._pid_by_thread:
            self._pid_by_thread[futex.tid] = process = futex.pid()
            self._thread_counts[process] += 1
        return FutexWord(
            self._pid_by_thread[futex.tid], address, struct.pack("=I", expected & 0xFFFF_FFFF)
        )

    def _set_timer(self, call: SystemCall) -> SyscallResult | None:
        """Set a timerfd in the caller's place, to the true time of its deadline."""
        descriptor, flags, new_at, old_at, *_ = call.arguments
        timer = call.read_proc(f"fdinfo/{descriptor & 0xFFFF_FFFF}").partition("clockid:")[2]
        clock = int(timer.partition("\n")[0])

        # ``new_at`` points to two timespecs: the timer's interval, and then its deadline.
        deadline_ns = _read_timespec_ns(call, new_at + TIMESPEC.size)
        # The kernel can make the call if it disarms the timer (a deadline of 0), if the clock is
        # right, or if faults leave this clock alone.
        if not deadline_ns or self._is_accurate(clock) or (now := self._clocks.read(clock)) is None:
            return None
        if deadline_ns <= min(now.node_ns, now.true_ns):
            interval_ns = _read_timespec_ns(call, new_at)
            if interval_ns == 0:
                return None  # By either clock, the timer fires immediately and only once.

        true_left_ns = (deadline_ns - now.node_ns) * PPM // (PPM + now.drift_ppm)
        true_ns = max(1, now.true_ns + true_left_ns)  # A deadline of 0 would disarm the timer.
        new_value = call.read(new_at, TIMESPEC.size) + TIMESPEC.pack(*divmod(true_ns, SECOND))
        old_value = ctypes.create_string_buffer(len(new_value))
        if (timerfd := call.duplicate()) is None:
            raise PermissionError(
                "its timer cannot follow a wrong clock, because this machine forbids pidfd_getfd"
            )
        try:
            call_libc("timerfd_settime", timerfd, flags, new_value, ctypes.addressof(old_value))
        finally:
            os.close(timerfd)
        if old_at:
            call.write(old_at, old_value.raw)
        return SyscallResult()


class _TimedWait:
    """A ``futex`` or ``clock_nanosleep`` that ends when ``clock`` shows ``deadline_ns``."""

    def __init__(
        self,
        call: SystemCall,
        clocks: LeasedTime,
        clock: int,
        deadline_ns: int,
        word: FutexWord | None = None,
    ) -> None:
        self._call = call
        self._clocks = clocks
        self._clock = clock
        self._deadline_ns = deadline_ns
        self._word = word

    def poll(self, *, is_first_poll: bool = False) -> Decision:
        """Answer the call if its wait is over, and else hold it a little longer."""
        call, word = self._call, self._word
        if word and self._has_changed(word):
            return SyscallResult(errno.EAGAIN)
        now = self._clocks.read(self._clock)
        assert now is not None
        if (left_ns := self._deadline_ns - now.node_ns) <= 0:
            # Only a futex has a word. It fails at its deadline, whereas a sleep succeeds.
            return SyscallResult(errno.ETIMEDOUT if word else 0)

        if not is_first_poll and _has_pending_signal(call):
            # An interrupted relative sleep reports the time that is left, if the caller wants it.
            _, flags, _, remaining, *_ = call.arguments
            if not word and not flags & _TIMER_ABSTIME and remaining:
                call.write(remaining, TIMESPEC.pack(*divmod(left_ns, SECOND)))
            return SyscallResult(errno.EINTR)
        hold_s = min(left_ns * PPM // (PPM + now.drift_ppm), CHECK_INTERVAL_NS) / 1e9
        return Hold(hold_s, self.poll, word)

    def _has_changed(self, word: FutexWord) -> bool:
        try:
            return self._call.read(word.address, len(word.value)) != word.value
        except OSError:  # Its memory was freed once the waker was done with it.
            return True


def _clocks_of_deadline(call: SystemCall) -> Sequence[int]:
    """Return the clocks that the deadline of ``call`` may refer to; none if it disarms a timer."""
    match call.name, call.arguments:
        case "futex", (_, command, *_):
            is_realtime = command & _FUTEX_CLOCK_REALTIME
            return [time.CLOCK_REALTIME if is_realtime else time.CLOCK_MONOTONIC]
        case "futex_waitv", (_, _, _, _, clock, _):
            return [clock]
        case "mq_timedsend" | "mq_timedreceive", _:
            return [time.CLOCK_REALTIME]
        case "timer_settime" | "timerfd_settime", _ if _disarms_timer(call):
            return []
        case "timer_settime", (timer_id, *_):
            with suppress(FileNotFoundError):  # Not every kernel lists the timers.
                timer = rf"(?ms)^ID: {timer_id}$.*?^ClockID: (\S+)"
                return [int(found) for found in re.findall(timer, call.read_proc("timers"))]
        case _:
            pass
    return [time.CLOCK_REALTIME, time.CLOCK_MONOTONIC]


def _disarms_timer(call: SystemCall) -> bool:
    """Return whether ``call`` sets a timer's deadline, which follows its interval, to 0."""
    _, _, new_at, *_ = call.arguments
    return _read_timespec_ns(call, new_at + TIMESPEC.size) == 0


def _read_timespec_ns(call: SystemCall, address: int) -> int:
    """Return a ``struct timespec`` of the caller, in nanoseconds."""
    seconds, nanoseconds = TIMESPEC.unpack(call.read(address, TIMESPEC.size))
    if seconds < 0 or not 0 <= nanoseconds < SECOND:
        raise ValueError(seconds, nanoseconds)
    return int(seconds * SECOND + nanoseconds)


def _has_pending_signal(call: SystemCall) -> bool:
    """Return whether a signal waits for the caller; a stop does not interrupt a wait."""
    masks = re.findall(r"\n(?:SigPnd|ShdPnd|SigBlk):\t(\w+)", call.read_proc("status"))
    own, shared, blocked = (int(mask, 16) for mask in masks)
    return bool((own | shared) & ~blocked & ~_SIGSTOP_MASK)
