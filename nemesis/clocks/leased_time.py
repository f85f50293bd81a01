"""Make the clocks of any program wrong, by patching the vDSO of each process.

Every program sets up its thread-local storage with ``arch_prctl`` right after ``exec``, before it
has a second thread.  The supervisor traps that call, and the stub of ``vdso.s`` is written into
the process.  The stub computes the time from a *lease*, and asks for the next one when that has run
out.  Hence:

1. All processes of a node, however they were forked, show the same time.
2. A change takes effect only when the present lease ends, and each lease begins where the last one
   has ended. So a monotonic clock neither goes back nor jumps.
3. Each request for a lease proves that the node has read its clock.

The kernel goes on in true time; ``DeadlineHandler`` makes up for that.

The *vDSO* is the library from which programs get the time without a system call, and the *stub* is
our machine code in it. A *lease* (``TimeLease``) gives the clock's error and rate for at most the
next ``LEASE_NS``; it has nothing to do with a leader's lease.
"""

from __future__ import annotations

import errno
import os
import struct
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from hearsay.base.errors import TrialCrashed
from hearsay.base.units import MS, SECOND
from hearsay.base.wall_clock import clock_offset_ns, monotonic_ns
from hearsay.nemesis.clocks.deviation import Deviation
from hearsay.nemesis.clocks.vdso import (
    CLOCKS,
    MONOTONIC_CLOCKS,
    NO_LEASE,
    REQUEST_LEASE,
    STUB,
    WALL_CLOCKS,
    Edit,
    TimeLease,
    UnknownLayout,
    plan_patch,
)
from hearsay.nemesis.supervisor import trial
from hearsay.nemesis.supervisor.bpf import Trap
from hearsay.nemesis.supervisor.handler import SyscallResult
from hearsay.nemesis.supervisor.system_call import SideEffect, SystemCall

TIMESPEC: Final = struct.Struct("=qq")
LEASE_NS: Final = 100 * MS
"""A guess: a longer lease delays faults, and a shorter one makes the node ask more often."""

_ARCH_SET_FS: Final = 0x1002
_UNTIL_BYTES: Final = 8
_EARLY_TIMEOUTS: Final = SideEffect(
    "its clock ran slow, but the time-outs of poll, epoll and timers stayed in true time, and so"
    " may have ended too early",
    duration_ns=3 * LEASE_NS,  # The slow lease itself, and time to notice a death; a guess.
)


class ClockReading(NamedTuple):
    """A clock of the node shows ``node_ns`` when the kernel's shows ``true_ns``, in nanoseconds.

    It runs ``drift_ppm`` too fast, and that does not change for the next ``steady_ns`` of true
    time.
    """

    node_ns: int
    true_ns: int
    drift_ppm: int
    steady_ns: int


class LeasedTime:
    """The supervisor's handler that gives the processes of one node the time of a ``Deviation``."""

    traps: Final = (
        Trap("arch_prctl"),
        # A program need not use the vDSO for every reading.  The stub's own calls are not trapped.
        Trap("clock_gettime").unless_argument_is(2, REQUEST_LEASE),
        Trap("gettimeofday").if_argument_has(0),
        Trap("time"),
    )

    def __init__(self, deviation: Deviation) -> None:
        self._deviation = deviation
        self._lock = threading.Lock()
        self._lease = NO_LEASE
        self._origins_ns = [clock_offset_ns(clock) for clock in CLOCKS]
        self._patch = _plan_own_patch(self._origins_ns)

    @property
    def last_read_ns(self) -> int:
        """Return about when the node last read its clock, by ``monotonic_ns``."""
        return self._lease.since_ns

    @contextmanager
    def changing(self) -> Iterator[int]:
        """Let the block change the deviation; yield the earliest time for that change."""
        with self._lock:
            yield max(monotonic_ns(), self._lease.until_ns)

    def handle(self, call: SystemCall) -> SyscallResult | None:
        if call.name != "arch_prctl":
            return self._emulate_clock_read(call)
        request, address = call.arguments[:2]
        if request == REQUEST_LEASE:
            return self._answer_lease_request(call, address)
        # A program sets up its thread-local storage as it starts, so it gets the stub now.
        if request == _ARCH_SET_FS:
            _apply_patch(self._patch, call)
        return None

    def _answer_lease_request(self, call: SystemCall, address: int) -> SyscallResult:
        granted, _ = self._grant_lease()
        if granted.ppm < 0:
            call.side_effect = _EARLY_TIMEOUTS
        lease = granted.pack()
        # The process has this lease already if another of its threads asked first.
        if call.read(address, len(lease)) != lease:
            # `until_ns` is the first field.  Zero it, write the rest, and then set it: the stub
            # reads it before and after the rest, and so notices a half-written lease.
            call.write(address, bytes(_UNTIL_BYTES))
            call.write(address + _UNTIL_BYTES, lease[_UNTIL_BYTES:])
            call.write(address, lease[:_UNTIL_BYTES])
        return SyscallResult()

    def read(self, clock: int) -> ClockReading | None:
        """Read the node's clock no. ``clock``; return ``None`` for one that faults leave alone."""
        if clock not in WALL_CLOCKS and clock not in MONOTONIC_CLOCKS:
            return None
        lease, now_ns = self._grant_lease()
        origin = self._origins_ns[clock]
        node_ns = lease.node_time_ns(now_ns, is_wall=clock in WALL_CLOCKS)
        return ClockReading(
            node_ns=origin + node_ns,
            true_ns=origin + now_ns,
            drift_ppm=lease.ppm,
            steady_ns=lease.until_ns - now_ns,
        )

    def _emulate_clock_read(self, call: SystemCall) -> SyscallResult | None:
        first, second, *_ = call.arguments
        clock = first & 0xFFFF_FFFF if call.name == "clock_gettime" else time.CLOCK_REALTIME
        if (reading := self.read(clock)) is None:
            return None

        seconds, nanoseconds = divmod(reading.node_ns, SECOND)
        # For each call, what it writes to each address; gettimeofday also gives a time zone.
        results = {
            "clock_gettime": {second: TIMESPEC.pack(seconds, nanoseconds)},
            "gettimeofday": {first: TIMESPEC.pack(seconds, nanoseconds // 1000), second: bytes(8)},
            "time": {first: struct.pack("=q", seconds)},
        }
        try:
            for address, result in results[call.name].items():
                if address:
                    call.write(address, result)
        except PermissionError:
            raise  # The address may well be right.
        except OSError:
            return SyscallResult(errno.EFAULT)
        return SyscallResult(value=seconds if call.name == "time" else 0)

    def _grant_lease(self) -> tuple[TimeLease, int]:
        """Return the present lease and the true time; note that the node reads its clock."""
        with self._lock:
            now_ns = monotonic_ns()
            if now_ns >= (old := self._lease).until_ns:
                state = self._deviation.at(now_ns)
                until_ns = now_ns + LEASE_NS
                if state.until_ns:  # The clock is going to jump then.
                    until_ns = min(until_ns, state.until_ns)
                self._lease = TimeLease(
                    until_ns=until_ns,
                    since_ns=now_ns,
                    gained_ns=state.gained_ns,
                    ppm=state.ppm,
                    floor_ns=old.node_time_ns(old.until_ns),  # Against errors of rounding.
                    wall_ns=state.wall_ns,
                )
                state.record_reading()
            return self._lease, now_ns


def vdso_unsupported_reason() -> str | None:
    """Try whether the vDSO can be patched on this machine; if not, return the reason."""
    if (machine := os.uname().machine) != "x86_64":
        return f"clock faults need x86-64, and this machine is {machine}"
    try:
        # The trial writes back the byte that is at the place of the stub.
        stub, *_ = _plan_own_patch(origins_ns=[0] * len(CLOCKS))
        offset = stub.offset + _own_vdso().start
        with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
            first_byte = os.pread(memory.fileno(), 1, offset)
            try:
                os.pwrite(memory.fileno(), first_byte, offset)
            except OSError as error:
                return (
                    f"this kernel lets nobody write to the vDSO ({error.strerror}); it may need"
                    " the boot option proc_mem.force_override=always"
                )
    except UnknownLayout as error:
        return f"this kernel's vDSO {error}"
    except PermissionError as error:
        return f"this machine does not let a process open its own memory ({error})"
    except OSError as error:
        raise TrialCrashed(f"the trial of the vDSO failed: {error}") from error
    return trial.unsupported_reason()


def _apply_patch(patch: Sequence[Edit], call: SystemCall) -> None:
    """Put the stub into the calling process, unless it has one."""
    if not (vdso := _find_vdso(call.read_proc("maps"))):
        return  # The program has removed it, or the process was killed meanwhile.
    stub, *_ = patch
    if call.read(vdso.start + stub.offset, len(STUB)) != STUB:
        for offset, data in patch:
            call.write(vdso.start + offset, data)


def _plan_own_patch(origins_ns: Sequence[int]) -> tuple[Edit, ...]:
    """Plan the patch on our own vDSO: all 64-bit processes have the same."""
    vdso = _own_vdso()
    with Path("/proc/self/mem").open("rb", buffering=0) as memory:
        return plan_patch(os.pread(memory.fileno(), len(vdso), vdso.start), origins_ns)


def _own_vdso() -> range:
    if not (vdso := _find_vdso(os.fsdecode(Path("/proc/self/maps").read_bytes()))):
        raise UnknownLayout("is switched off; remove the boot option vdso=0")
    return vdso


def _find_vdso(maps: str) -> range | None:
    """Return the addresses of the vDSO, given the text of /proc/PID/maps."""
    for line in maps.splitlines():
        if line.endswith(" [vdso]"):
            start, end = line.split()[0].split("-")
            return range(int(start, 16), int(end, 16))
    return None
