"""Make the clocks of Go and static programs wrong, by patching the vDSO of each process.

Every program sets up its thread-local storage with ``arch_prctl`` right after ``exec``, before it
has a second thread.  The supervisor traps that call, and the stub of ``vdso.py`` is written into
the process.  The stub computes the time from a *lease*, and asks for the next one when that has run
out.  Hence:

1. All processes of a node, however they were forked, show the same time.
2. A change takes effect only when the present lease ends, so a monotonic clock never goes back. If
   it is set back, it stands still.
3. Each request for a lease proves that the node has read its clock.

The kernel goes on in true time, so a wait for an absolute deadline is off by the clock's error.
Go and musl never make such waits.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Final

from hearsay.system_under_test.names import MS, PPM
from hearsay.system_under_test.processes.owner import read_as_owner
from hearsay.systems.faults.deviation import Deviation
from hearsay.systems.faults.executable import Build, build_of
from hearsay.systems.faults.fake_time import is_loaded
from hearsay.systems.faults.vdso import (
    ASK,
    CLOCKS,
    NO_LEASE,
    STUB,
    TimeLease,
    UnknownLayout,
    VdsoPatch,
    plan_patch,
)
from hearsay.systems.supervisor import trial
from hearsay.systems.supervisor.call import SystemCall
from hearsay.systems.supervisor.filter import Trap
from hearsay.systems.supervisor.handler import Answer
from hearsay.wall_clock import monotonic_ns, origin_ns

LEASE_NS: Final = 100 * MS
"""A longer lease delays faults; a shorter one makes the node wait for the harness more often."""

_ARCH_SET_FS: Final = 0x1002
_UNTIL_BYTES: Final = 8


class LeasedTime:
    """The supervisor's handler that gives the processes of one node the time of a ``Deviation``."""

    traps: Final = (Trap("arch_prctl"),)

    def __init__(self, deviation: Deviation) -> None:
        self._deviation = deviation
        self._lock = threading.Lock()
        self._lease = NO_LEASE
        self._setting = deviation.at(0)

    @contextmanager
    def changing(self) -> Iterator[int]:
        """Let the block change the deviation; yield the earliest time for that change."""
        with self._lock:
            yield max(monotonic_ns(), self._lease.until)

    def handle(self, call: SystemCall) -> Answer | None:
        request, address = call.arguments[:2]
        if request == _ARCH_SET_FS:
            _apply(self._patch, call)
        if request != ASK:
            return None
        lease = self._grant().pack()
        with call.memory() as memory:
            if os.pread(memory, len(lease), address) != lease:  # Or another thread asked first.
                # The stub reads `until` before and after the rest, and so notices a torn lease.
                os.pwrite(memory, bytes(_UNTIL_BYTES), address)
                os.pwrite(memory, lease[_UNTIL_BYTES:], address + _UNTIL_BYTES)
                os.pwrite(memory, lease[:_UNTIL_BYTES], address)
        return Answer()

    @cached_property
    def _patch(self) -> VdsoPatch:
        return _plan_patch()

    def _grant(self) -> TimeLease:
        """Return the present lease, and note that the node reads its clock from it."""
        with self._lock:
            now = monotonic_ns()
            if now >= (old := self._lease).until:
                self._setting = setting = self._deviation.at(now)
                self._lease = TimeLease(
                    until=min(now + LEASE_NS, setting.until or now + LEASE_NS),
                    since=now,
                    error=setting.offset_ns + setting.gained_ns,
                    ppm=setting.ppm,
                    floor=max(old.floor, _shown(old, old.until)),
                    wall=setting.wall_ns,
                )
            self._setting.note_reading(_shown(self._lease, now) + self._lease.wall - now)
            return self._lease


def vdso_obstacle() -> str | None:
    """Try whether the vDSO can be patched on this machine; if not, return the reason."""
    if (machine := os.uname().machine) != "x86_64":
        return (
            f"Hearsay patches the vDSO only on x86-64, not on {machine}; use such a machine, or a"
            " program that libfaketime can serve"
        )
    try:
        at = _plan_patch().stub.at + _own_vdso().start
        with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
            os.pwrite(memory.fileno(), os.pread(memory.fileno(), 1, at), at)
    except UnknownLayout as error:
        return f"this kernel's vDSO {error}"
    except OSError as error:
        return (
            f"this kernel lets nobody write to the vDSO ({error.strerror}); it may need the boot"
            " option proc_mem.force_override=always"
        )
    return trial.obstacle()


def _shown(lease: TimeLease, now: int) -> int:
    """Compute a monotonic reading without floor and origin; round up where the stub may not."""
    return now + lease.error - (lease.since - now) * lease.ppm // PPM


def _apply(patch: VdsoPatch, call: SystemCall) -> None:
    """Put the stub into the calling process, unless it has one or libfaketime serves it."""
    maps = call.describe("maps")
    edits = (patch.stub, *patch.jumps)
    if is_loaded(maps):
        if read_as_owner(Path(f"/proc/{call.thread}"), lambda p: build_of(p / "exe")) != Build.GO:
            return
        # The C library has looked up its function by now, and Go has not.  With jumps, the
        # program's C code would get the error twice: from the stub and from libfaketime.
        edits = (patch.stub, patch.symbol)
    if not (vdso := _vdso_in(maps)):
        return  # The program has removed it, or the process was killed meanwhile.
    with call.memory() as memory:
        if os.pread(memory, len(STUB), vdso.start + patch.stub.at) != STUB:
            for at, data in edits:
                os.pwrite(memory, data, vdso.start + at)


def _plan_patch() -> VdsoPatch:
    """Plan the patch on our own vDSO: all 64-bit processes have the same."""
    vdso = _own_vdso()
    with Path("/proc/self/mem").open("rb", buffering=0) as memory:
        image = os.pread(memory.fileno(), len(vdso), vdso.start)
    return plan_patch(image, [origin_ns(clock) for clock in CLOCKS])


def _own_vdso() -> range:
    if not (vdso := _vdso_in(os.fsdecode(Path("/proc/self/maps").read_bytes()))):
        raise UnknownLayout("is switched off; remove the boot option vdso=0")
    return vdso


def _vdso_in(maps: str) -> range:
    """Return the addresses of the vDSO, given the text of /proc/PID/maps."""
    for line in maps.splitlines():
        if line.endswith(" [vdso]"):
            start, end = line.split()[0].split("-")
            return range(int(start, 16), int(end, 16))
    return range(0)
