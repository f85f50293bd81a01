"""Compile the calls to be trapped into a seccomp filter, a program in classic BPF."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from hearsay.system_under_test.processes.syscalls import ARCHITECTURES, Architecture

_LOAD = 0x20
_IF_EQUAL = 0x15
_IF_ANY_BIT = 0x45
_AND = 0x54
_RETURN = 0x06
_NUMBER_AT, _ARCHITECTURE_AT, _ARGUMENTS_AT = 0, 4, 16
"""Offsets in ``struct seccomp_data``."""
_NOTIFY: Final = 0x7FC00000
_ALLOW: Final = 0x7FFF0000
_X32: Final = 0x40000000
"""The two highest bits of the number of a call that an x32 program makes."""
_MS_SYNC: Final = 4
_LOW_BITS: Final = 0xFFFF_FFFF


class _Test(NamedTuple):
    """Argument no. ``argument`` has one of the bits of ``value``; or else: is not ``value``."""

    argument: int
    value: int
    is_mask: bool


@dataclass(frozen=True, slots=True)
class Trap:
    """The system call ``name``, if its arguments pass all ``tests``; these see 32 bits of each."""

    name: str
    tests: tuple[_Test, ...] = ()

    def __post_init__(self) -> None:
        assert self.name in ARCHITECTURES["x86_64"].numbers, f"no number is known for {self.name}"

    def when(self, argument: int, bits: int = _LOW_BITS) -> Trap:
        """Trap only the calls whose argument no. ``argument`` has one of ``bits``."""
        return Trap(self.name, (*self.tests, _Test(argument, bits, is_mask=True)))

    def unless(self, argument: int, value: int) -> Trap:
        """Spare the calls whose argument no. ``argument`` is ``value``."""
        return Trap(self.name, (*self.tests, _Test(argument, value, is_mask=False)))

    def catches(self, arguments: Sequence[int]) -> bool:
        return all(
            arguments[at] & value if is_mask else arguments[at] & _LOW_BITS != value
            for at, value, is_mask in self.tests
        )


def traps_of(names: Iterable[str]) -> tuple[Trap, ...]:
    """Return a trap for each of these calls; for ``msync`` only if it waits for the disk."""
    return tuple(Trap(name).when(2, _MS_SYNC) if name == "msync" else Trap(name) for name in names)


def compile_filter(traps: Iterable[Trap], architecture: Architecture) -> bytes:
    """Return a filter that reports ``traps`` to the supervisor, and allows all other calls.

    It also reports every call of a 32-bit program: those have other numbers, and would otherwise
    escape in silence.
    """
    notify, allow = _instruction(_RETURN, _NOTIFY), _instruction(_RETURN, _ALLOW)
    number = _instruction(_LOAD, _NUMBER_AT)
    program = [
        _instruction(_LOAD, _ARCHITECTURE_AT),
        _instruction(_IF_EQUAL, architecture.audit, yes=1),
        notify,
        number,
        _instruction(_AND, 0xC0000000),
        _instruction(_IF_EQUAL, _X32, no=1),
        notify,
    ]
    for trap in dict.fromkeys(traps):
        if trap.name not in architecture.numbers:
            continue
        then = [notify]
        for at, value, is_mask in trap.tests:
            test = (
                _instruction(_IF_ANY_BIT, value, no=len(then))
                if is_mask
                else _instruction(_IF_EQUAL, value, yes=len(then))
            )
            then = [_instruction(_LOAD, _ARGUMENTS_AT + 8 * at), test, *then]
        is_it = _instruction(_IF_EQUAL, architecture.numbers[trap.name], no=len(then))
        program += [number, is_it, *then]
    return b"".join((*program, allow))


def _instruction(code: int, constant: int, *, yes: int = 0, no: int = 0) -> bytes:
    """Encode one instruction; a test skips ``yes`` or ``no`` instructions after it."""
    return struct.pack("=HBBI", code, yes, no, constant)
