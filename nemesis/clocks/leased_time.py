"""Make the clocks of any program wrong, by patching the vDSO of each process.

Every program sets up its thread-local storage with ``arch_prctl`` right after ``exec``, before it
has a second thread.  The supervisor traps that call, and the stub of ``vdso.s`` is written into
the process.  The stub computes the time from a *lease*, and asks for the next one when that has run
out.  Hence:

1. All processes of a node, however they were forked, show the same time.
2. A change takes effect only when the present lease ends, and each lease begins where the last one
   has ended. So a monotonic clock neither goes back nor jumps.
3. Each request for a lease proves that the node has read its clock.

The kernel goes on in true time; ``clocks.Deadlines`` makes up for that.
"""

from __future__ import annotations

import errno
import os
import struct
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple, assert_never

from hearsay.base.names import MS, PPM, SECOND
from hearsay.base.wall_clock import monotonic_ns, origin_ns
from hearsay.nemesis.conditions import Bumped, ClockCondition, Drifting, Skewed, Strobing
from hearsay.nemesis.supervisor import supervisor
from hearsay.nemesis.supervisor.call import Interference, SystemCall
from hearsay.nemesis.supervisor.executable import sections, segments, string_at
from hearsay.nemesis.supervisor.handler import Answer, Trap
from hearsay.system_under_test.processes.linux import TRUE_TIME

# Plan the changes to a vDSO that make a process read its clocks from a lease (x86-64).
#
# The vDSO is a small library that the kernel maps into every process, and from which even Go and
# static programs get the time.  What follows its loaded segment is not needed at run time::
#
#     | headers, symbols, code | section headers, then padding to the end of the page |
#           | jumps                                       | STUB | lease | origins |
#           '---------------------------------------------^
#
# The section headers alone take about 1,000 bytes, so the stub fits even without any padding.

STUB: Final = bytes.fromhex(
    "f30f1efaeb2000000000000000000000f30f1efaeb3f00000000000000000000f30f1efaeb6383ff0c731bb8"
    "f30b00000fa3f8731156e8630000005e4889064889560831c0c3b8e4000000ba594153480f0531d2c3574885"
    "f6740931ffb8600000000f05bf00000000e8300000005f4885ff741248890789d031d2b9e8030000f7f14889"
    "470831c0c357bf00000000e80a0000005f4885ff7403488907c34189f84883ec10bf010000004889e6ba5941"
    "5348b8e40000000f054159584d69c900ca9a3b4901c14c8b15a30000004d39d17c23bf59415348488d359200"
    "0000b89e0000000f0585c074dd83f8fc74d84c8b157b000000488b357c0000004c89c84829f07d0231c04801"
    "c6480faf05770000004899b940420f0048f7f94801f04803055b000000b921090000440fa3c1730948030561"
    "000000eb0f483b0550000000480f4c05480000004c3b15210000000f8571ffffff488d0d440000004a0304c1"
    "31d2b900ca9a3b48f7f1c3cccccccccc"
)
"""The machine code of ``vdso.s``."""
ASK: Final = TRUE_TIME
"""The stub calls ``arch_prctl(ASK, address of its lease)`` when its lease has run out."""
CLOCKS: Final = range(12)
"""The numbers of the kernel's clocks, from CLOCK_REALTIME to CLOCK_TAI."""
WALL_CLOCKS: Final = frozenset({0, 5, 8, 11})
STEADY_CLOCKS: Final = frozenset({1, 4, 6, 7, 9})

_ENTRIES: Final = {"clock_gettime": 0, "gettimeofday": 16, "time": 32}
"""Where each function begins in the stub."""
_ENDBR64: Final = bytes.fromhex("f30f1efa")
_PADDING: Final = tuple(map(bytes.fromhex, ("90", "cc", "0f1f", "6690", "660f1f", "662e", "6666")))
"""The first bytes of the instructions with which assemblers fill the gaps between functions."""
_JUMP: Final = struct.Struct("<Bi")
_SYMBOL: Final = struct.Struct("<I4xQQ")
"""A symbol's name, address and size."""


class TimeLease(NamedTuple):
    """What the clocks show from ``since`` to ``until``, in nanoseconds of true monotonic time.

    At the time t, that is ``t + error + (t - since) * ppm / 1e6``, plus the clock's origin.
    Monotonic clocks show at least ``floor``, plus their origin.  Wall clocks add ``wall``.
    """

    until: int
    since: int
    error: int
    ppm: int
    floor: int
    wall: int

    def pack(self) -> bytes:
        return struct.pack("<6q", *self)

    def shown(self, now: int, *, is_wall: bool = False) -> int:
        """Compute what the stub shows at the true time ``now``, without the clock's origin."""
        gained = abs((now - self.since) * self.ppm) // PPM  # The stub rounds towards zero.
        time = now + self.error + (gained if self.ppm > 0 else -gained)
        return time + self.wall if is_wall else max(time, self.floor)


NO_LEASE: Final = TimeLease(0, 0, 0, 0, 0, 0)


class Edit(NamedTuple):
    """Bytes to be written at an offset in the vDSO."""

    at: int
    data: bytes


class UnknownLayout(Exception):
    """A vDSO cannot be patched; the message says what it lacks."""


def plan_patch(image: bytes, origins: Sequence[int]) -> tuple[Edit, ...]:
    """Return the edits for the vDSO ``image``: the stub with its data, and then the jumps to it.

    ``origins`` says, for each of ``CLOCKS``, by how many nanoseconds it is ahead of the monotonic
    clock.

    Raises:
        UnknownLayout: A function is missing, or there is no room.
    """
    stub = STUB + NO_LEASE.pack() + struct.pack(f"<{len(CLOCKS)}q", *origins)
    at = (len(image) - len(stub)) & ~15
    if at < max(segment.end for segment in segments(image)):
        raise UnknownLayout(f"has no room for {len(stub)} more bytes")
    edits = [Edit(at, stub)]
    for function, entry in _ENTRIES.items():
        start, size = _find(image, function)
        end = start + size
        if image.startswith(_ENDBR64, start):  # An indirect call must land on this instruction.
            start += len(_ENDBR64)
        after = start + _JUMP.size
        # A function may be a mere jump of two bytes; padding goes on to a multiple of 16.
        if after > end and not (image.startswith(_PADDING, end) and after <= end + -end % 16):
            raise UnknownLayout(f"has no room for a jump in {function}")
        edits.append(Edit(start, _JUMP.pack(0xE9, at + entry - after)))
    return tuple(edits)


def _find(image: bytes, function: str) -> tuple[int, int]:
    """Return the offset and the size of a function's code."""
    named = sections(image)
    if (symbols := named.get(b".dynsym")) and (names := named.get(b".dynstr")):
        for at in range(symbols.start, symbols.end, _SYMBOL.size):
            name, start, size = _SYMBOL.unpack_from(image, at)
            if string_at(image, names.start + name) == f"__vdso_{function}".encode():
                if start + size > len(image):
                    raise UnknownLayout("is not linked to address 0")
                return start, size
    raise UnknownLayout(f"has no function {function}")


# --------------------------------------------------------------------------------------

TIMESPEC: Final = struct.Struct("=qq")
LEASE_NS: Final = 100 * MS
"""A longer lease delays faults; a shorter one makes the node wait for the harness more often."""

_ARCH_SET_FS: Final = 0x1002
_UNTIL_BYTES: Final = 8
_EARLY: Final = Interference(
    "its clock ran slow, but the time-outs of poll, epoll and timers stayed in true time, and so"
    " may have ended too early",
    duration_ns=3 * LEASE_NS,  # The slow lease itself, and the time to notice a death.
)


class ClockReading(NamedTuple):
    """A clock of the node shows ``shown`` when the kernel's shows ``true``, in nanoseconds.

    It runs ``ppm`` too fast, and that does not change for the next ``steady_ns`` of true time.
    """

    shown: int
    true: int
    ppm: int
    steady_ns: int


class LeasedTime:
    """The supervisor's handler that gives the processes of one node the time of a ``Deviation``."""

    traps: Final = (
        Trap("arch_prctl"),
        # A program need not use the vDSO for every reading.  The stub's own calls are spared.
        Trap("clock_gettime").unless(2, ASK),
        Trap("gettimeofday").when(0),
        Trap("time"),
    )

    def __init__(self, deviation: Deviation) -> None:
        self._deviation = deviation
        self._lock = threading.Lock()
        self._lease = NO_LEASE
        self._origins = [origin_ns(clock) for clock in CLOCKS]
        self._patch = _plan_patch(self._origins)

    @contextmanager
    def changing(self) -> Iterator[int]:
        """Let the block change the deviation; yield the earliest time for that change."""
        with self._lock:
            yield max(monotonic_ns(), self._lease.until)

    def handle(self, call: SystemCall) -> Answer | None:
        request, address = call.arguments[:2]
        if call.name != "arch_prctl":
            return self._tell_time(call)
        if request == _ARCH_SET_FS:
            _apply(self._patch, call)
        if request != ASK:
            return None
        granted, _ = self._grant()
        if granted.ppm < 0:
            call.side_effect = _EARLY
        lease = granted.pack()
        if call.read(address, len(lease)) != lease:  # Or another thread asked first.
            # The stub reads `until` before and after the rest, and so notices a torn lease.
            call.write(address, bytes(_UNTIL_BYTES))
            call.write(address + _UNTIL_BYTES, lease[_UNTIL_BYTES:])
            call.write(address, lease[:_UNTIL_BYTES])
        return Answer()

    def read(self, clock: int) -> ClockReading | None:
        """Read the node's clock no. ``clock``; return ``None`` for one that faults leave alone."""
        if clock not in WALL_CLOCKS and clock not in STEADY_CLOCKS:
            return None
        (lease, now), origin = self._grant(), self._origins[clock]
        shown = lease.shown(now, is_wall=clock in WALL_CLOCKS)
        return ClockReading(origin + shown, origin + now, lease.ppm, lease.until - now)

    def _tell_time(self, call: SystemCall) -> Answer | None:
        first, second, *_ = call.arguments
        clock = first & 0xFFFF_FFFF if call.name == "clock_gettime" else time.CLOCK_REALTIME
        if (reading := self.read(clock)) is None:
            return None
        seconds, nanoseconds = divmod(reading.shown, SECOND)
        results = {
            "clock_gettime": {second: TIMESPEC.pack(seconds, nanoseconds)},
            "gettimeofday": {first: TIMESPEC.pack(seconds, nanoseconds // 1000), second: bytes(8)},
            "time": {first: struct.pack("=q", seconds)},
        }
        try:
            for address, result in results[call.name].items():
                if address:
                    call.write(address, result)
        except OSError:
            return Answer(errno.EFAULT)
        return Answer(value=seconds if call.name == "time" else 0)

    def _grant(self) -> tuple[TimeLease, int]:
        """Return the present lease and the true time; note that the node reads its clock."""
        with self._lock:
            now = monotonic_ns()
            if now >= (old := self._lease).until:
                setting = self._deviation.at(now)
                self._lease = TimeLease(
                    until=min(now + LEASE_NS, setting.until or now + LEASE_NS),
                    since=now,
                    error=setting.gained_ns,
                    ppm=setting.ppm,
                    floor=old.shown(old.until),  # Against errors of rounding.
                    wall=setting.wall_ns,
                )
                setting.note_reading()
            return self._lease, now


def vdso_obstacle() -> str | None:
    """Try whether the vDSO can be patched on this machine; if not, return the reason."""
    if (machine := os.uname().machine) != "x86_64":
        return f"Hearsay can make clocks wrong only on x86-64, not on {machine}"
    try:
        at = _plan_patch(CLOCKS)[0].at + _own_vdso().start
        with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
            os.pwrite(memory.fileno(), os.pread(memory.fileno(), 1, at), at)
    except UnknownLayout as error:
        return f"this kernel's vDSO {error}"
    except OSError as error:
        return (
            f"this kernel lets nobody write to the vDSO ({error.strerror}); it may need the boot"
            " option proc_mem.force_override=always"
        )
    return supervisor.obstacle()


def _apply(patch: Sequence[Edit], call: SystemCall) -> None:
    """Put the stub into the calling process, unless it has one."""
    if not (vdso := _vdso_in(call.describe("maps"))):
        return  # The program has removed it, or the process was killed meanwhile.
    if call.read(vdso.start + patch[0].at, len(STUB)) != STUB:
        for at, data in patch:
            call.write(vdso.start + at, data)


def _plan_patch(origins: Sequence[int]) -> tuple[Edit, ...]:
    """Plan the patch on our own vDSO: all 64-bit processes have the same."""
    vdso = _own_vdso()
    with Path("/proc/self/mem").open("rb", buffering=0) as memory:
        return plan_patch(os.pread(memory.fileno(), len(vdso), vdso.start), origins)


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


# --------------------------------------------------------------------------------------
# Compute how wrong a node's clock is at a given time, from the conditions imposed on it.
#
# As on Linux, only the wall clock jumps; a change of rate affects all clocks.  All times are
# nanoseconds; ``now`` is the true monotonic time.


@dataclass(slots=True, eq=False)
class ActiveCondition:
    """A condition that has been active ``since`` some time.

    ``seen`` says what the clock showed when the node last read it while the condition made it
    wrong; it is empty until then.
    """

    condition: ClockCondition
    since: int
    seen: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """How wrong a clock is at one moment.

    Attributes:
        gained_ns: How far drifts have put all clocks ahead, or behind if negative.
        wall_ns: How far jumps have put the wall clock ahead, in addition.
        ppm: By how many parts per million it runs too fast.
        until: The time of its next jump, if one is already known.
        causes: The conditions that contribute; a strobe does so only while it is ahead.
    """

    gained_ns: int
    wall_ns: int
    ppm: int
    until: int | None
    causes: tuple[ActiveCondition, ...]

    def note_reading(self) -> None:
        """Record in the causes that the node read the clock."""
        facts = [f"was off by {round((self.gained_ns + self.wall_ns) / 1e6):+,} ms"]
        if self.ppm:
            facts.append(f"ran at {1 + self.ppm / PPM:g} times the true speed")
        for cause in self.causes:
            cause.seen = " and ".join(facts)


class Deviation:
    """The conditions of one clock.  It keeps what bumps and drifts have added, once they end."""

    def __init__(self) -> None:
        self.imposed: list[ActiveCondition] = []
        self._bumped_ns = 0
        self._gained_ns = 0
        self._changed = 0

    def impose(self, condition: ClockCondition, now: int) -> None:
        self._advance(now)
        self.imposed.append(ActiveCondition(condition, self._changed))

    def lift(self, imposed: ActiveCondition, now: int) -> None:
        """End ``imposed``, unless it has ended already."""
        if imposed in self.imposed:
            self._advance(now)
            self.imposed.remove(imposed)
            if isinstance(imposed.condition, Bumped):
                self._bumped_ns += imposed.condition.offset_ns

    def at(self, now: int) -> Setting:
        """Return the setting at ``now``, or at the latest change if that is later."""
        now = max(now, self._changed)
        wall_ns, ppm = self._bumped_ns, 0
        causes: list[ActiveCondition] = []
        jumps: list[int] = []
        for imposed in self.imposed:
            match condition := imposed.condition:
                case Bumped() | Skewed():
                    wall_ns += condition.offset_ns
                case Drifting():
                    ppm += condition.ppm
                case Strobing():
                    turn = (now - imposed.since) // condition.period_ns
                    jumps.append(imposed.since + (turn + 1) * condition.period_ns)
                    if turn % 2:
                        continue
                    wall_ns += condition.offset_ns
                case _:
                    assert_never(condition)
            causes.append(imposed)
        # Several drifts add up and could stop the clock, so it keeps a tenth of its speed.
        ppm = max(ppm, PPM // 10 - PPM)
        return Setting(
            gained_ns=self._gained_ns + (now - self._changed) * ppm // PPM,
            wall_ns=wall_ns,
            ppm=ppm,
            until=min(jumps, default=None),
            causes=tuple(causes),
        )

    def _advance(self, now: int) -> None:
        self._gained_ns = self.at(now).gained_ns
        self._changed = max(now, self._changed)
