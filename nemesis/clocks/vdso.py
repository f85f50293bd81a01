"""Plan the patch that makes a process's vDSO read its clocks from a lease (see ``vdso.s``).

The vDSO is a small library that the kernel maps into every process, and from which even Go and
static programs get the time.  What follows its loaded segment is not needed at run time::

    | headers, symbols, code | section headers, then padding to the end of the page |
          | jumps                                       | STUB | lease | origins |
          '---------------------------------------------^

The section headers alone take about 1,000 bytes, so the stub fits even without any padding.
It exists only for x86-64.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import Final, NamedTuple

from hearsay.base.units import PPM
from hearsay.nemesis.supervisor.elf import sections, segments, string_at
from hearsay.system_under_test.programs.processes.linux import TRUE_TIME_MAGIC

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
REQUEST_LEASE: Final = TRUE_TIME_MAGIC
"""The stub calls ``arch_prctl(REQUEST_LEASE, address of its lease)`` when its lease has run out."""
CLOCKS: Final = range(12)
"""The numbers of the kernel's clocks, from CLOCK_REALTIME to CLOCK_TAI."""
WALL_CLOCKS: Final = frozenset({0, 5, 8, 11})
"""REALTIME, REALTIME_COARSE, REALTIME_ALARM and TAI."""
MONOTONIC_CLOCKS: Final = frozenset({1, 4, 6, 7, 9})
"""MONOTONIC, MONOTONIC_RAW, MONOTONIC_COARSE, BOOTTIME and BOOTTIME_ALARM."""

_ENTRY_OFFSETS: Final = {"clock_gettime": 0, "gettimeofday": 16, "time": 32}
"""Where each function begins in the stub."""
_ENDBR64: Final = bytes.fromhex("f30f1efa")
_PADDING: Final = tuple(map(bytes.fromhex, ("90", "cc", "0f1f", "6690", "660f1f", "662e", "6666")))
"""The first bytes of the instructions with which assemblers fill the gaps between functions."""
_JUMP: Final = struct.Struct("<Bi")
_SYMBOL: Final = struct.Struct("<I4xQQ")
"""A symbol's name, address and size."""


class TimeLease(NamedTuple):
    """What the clocks show from ``since_ns`` to ``until_ns``, in true monotonic time.

    At the time t, that is ``t + gained + (t - since) * ppm / 1e6``, plus the clock's origin.
    Monotonic clocks show at least ``floor_ns``, plus their origin.  Wall clocks add ``wall_ns``.
    """

    until_ns: int
    since_ns: int
    gained_ns: int
    ppm: int
    floor_ns: int
    wall_ns: int

    def pack(self) -> bytes:
        return struct.pack("<6q", *self)

    def node_time_ns(self, now_ns: int, *, is_wall: bool = False) -> int:
        """Compute what the stub shows at the true time ``now_ns``, without the clock's origin."""
        drift_ns = abs((now_ns - self.since_ns) * self.ppm) // PPM  # The stub rounds towards zero.
        time_ns = now_ns + self.gained_ns + (drift_ns if self.ppm > 0 else -drift_ns)
        return time_ns + self.wall_ns if is_wall else max(time_ns, self.floor_ns)


NO_LEASE: Final = TimeLease(0, 0, 0, 0, 0, 0)


class Edit(NamedTuple):
    """Bytes to be written at an offset in the vDSO."""

    offset: int
    data: bytes


class UnknownLayout(Exception):
    """A vDSO cannot be patched; the message says what it lacks."""


def plan_patch(image: bytes, origins_ns: Sequence[int]) -> tuple[Edit, ...]:
    """Return the edits for the vDSO ``image``: the stub with its data, and then the jumps to it.

    ``origins_ns`` says, for each of ``CLOCKS``, by how many nanoseconds it is ahead of the
    monotonic clock.

    Raises:
        UnknownLayout: A function is missing, or there is no room.
    """
    stub = STUB + NO_LEASE.pack() + struct.pack(f"<{len(CLOCKS)}q", *origins_ns)
    # The stub goes to the end of the image, at a multiple of 16 bytes.
    offset = (len(image) - len(stub)) & ~15
    if offset < max(segment.end for segment in segments(image)):
        raise UnknownLayout(f"has no room for {len(stub)} more bytes")
    edits = [Edit(offset, stub)]
    for function, entry in _ENTRY_OFFSETS.items():
        start, size = _find_symbol(image, function)
        end = start + size
        jump_start = start
        if image.startswith(_ENDBR64, start):  # An indirect call must land on this instruction.
            jump_start += len(_ENDBR64)
        jump_end = jump_start + _JUMP.size

        # A function may be a mere jump of two bytes.  Ours may then reach into the padding after
        # it, which goes on to a multiple of 16.
        padding_bytes = -end % 16 if image.startswith(_PADDING, end) else 0
        if jump_end > end + padding_bytes:
            raise UnknownLayout(f"has no room for a jump in {function}")
        # 0xE9 is JMP, whose distance counts from the end of the instruction.
        edits.append(Edit(jump_start, _JUMP.pack(0xE9, offset + entry - jump_end)))
    return tuple(edits)


def _find_symbol(image: bytes, function: str) -> tuple[int, int]:
    """Return the offset and the size of a function's code."""
    by_name = sections(image)
    if (symbols := by_name.get(b".dynsym")) and (names := by_name.get(b".dynstr")):
        for offset in range(symbols.start, symbols.end, _SYMBOL.size):
            name, start, size = _SYMBOL.unpack_from(image, offset)
            if string_at(image, names.start + name) == f"__vdso_{function}".encode():
                if start + size > len(image):
                    raise UnknownLayout("is not linked to address 0")
                return start, size
    raise UnknownLayout(f"has no function {function}")
