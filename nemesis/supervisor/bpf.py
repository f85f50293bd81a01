"""Compile the calls to be trapped into a seccomp filter, a program in classic BPF."""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from hearsay.system_under_test.programs.processes.syscalls import ARCHITECTURES, Architecture

_BPF_LD = 0x20
_BPF_JEQ = 0x15
_BPF_JSET = 0x45
_BPF_AND = 0x54
_BPF_RET = 0x06
_NR_OFFSET, _ARCH_OFFSET, _ARGS_OFFSET = 0, 4, 16
"""Offsets in ``struct seccomp_data``."""
_SECCOMP_RET_USER_NOTIF: Final = 0x7FC00000
_SECCOMP_RET_ALLOW: Final = 0x7FFF0000
_TOP_TWO_BITS: Final = 0xC0000000
_X32_SYSCALL_BIT: Final = 0x40000000
"""In the number of an x32 call, the two highest bits are 01.  In the number -1 they are 11."""
_MS_SYNC: Final = 4
_LOW_BITS: Final = 0xFFFF_FFFF


class _ArgumentTest(NamedTuple):
    """A test of the argument with the index ``argument``.

    With ``is_mask``, it must have one of the bits of ``value``; otherwise it must not be ``value``.
    """

    argument: int
    value: int
    is_mask: bool


@dataclass(frozen=True, slots=True)
class Trap:
    """The system call ``name``, if its arguments pass all ``tests``; these see 32 bits of each."""

    name: str
    tests: tuple[_ArgumentTest, ...] = ()

    def __post_init__(self) -> None:
        assert self.name in ARCHITECTURES["x86_64"].numbers, f"no number is known for {self.name}"

    def if_argument_has(self, argument: int, bits: int = _LOW_BITS) -> Trap:
        """Trap only the calls whose argument no. ``argument`` has one of ``bits``."""
        return Trap(self.name, (*self.tests, _ArgumentTest(argument, bits, is_mask=True)))

    def unless_argument_is(self, argument: int, value: int) -> Trap:
        """Do not trap the calls whose argument no. ``argument`` is ``value``."""
        return Trap(self.name, (*self.tests, _ArgumentTest(argument, value, is_mask=False)))

    def matches(self, arguments: Sequence[int]) -> bool:
        for index, value, is_mask in self.tests:
            argument = arguments[index] & _LOW_BITS
            passes = (argument & value) != 0 if is_mask else argument != value
            if not passes:
                return False
        return True


def traps_of(names: Iterable[str]) -> tuple[Trap, ...]:
    """Return a trap for each of these calls; for ``msync`` only if it waits for the disk."""
    return tuple(
        Trap(name).if_argument_has(argument=2, bits=_MS_SYNC) if name == "msync" else Trap(name)
        for name in names
    )


def compile_filter(traps: Iterable[Trap], architecture: Architecture) -> bytes:
    """Return a filter that reports ``traps`` to the supervisor, and allows all other calls.

    It also reports every call of a 32-bit program: those have other numbers, and would otherwise
    escape in silence.
    """
    notify = _instruction(_BPF_RET, _SECCOMP_RET_USER_NOTIF)
    allow = _instruction(_BPF_RET, _SECCOMP_RET_ALLOW)
    load_number = _instruction(_BPF_LD, _NR_OFFSET)

    # First come the tests for 32-bit programs: another architecture, or the numbers of x32.
    program = [
        _instruction(_BPF_LD, _ARCH_OFFSET),
        _instruction(_BPF_JEQ, architecture.audit_arch, skip_if_true=1),
        notify,
        load_number,
        _instruction(_BPF_AND, _TOP_TWO_BITS),
        _instruction(_BPF_JEQ, _X32_SYSCALL_BIT, skip_if_false=1),
        notify,
    ]

    # Each trap is a block of tests that ends in ``notify``; a test that fails jumps past its block.
    # A block is built from its end, so that the length of each jump is known.
    for trap in dict.fromkeys(traps):
        if trap.name not in architecture.numbers:
            continue
        body = [notify]
        for index, value, is_mask in trap.tests:
            test = (
                _instruction(_BPF_JSET, value, skip_if_false=len(body))
                if is_mask
                else _instruction(_BPF_JEQ, value, skip_if_true=len(body))
            )
            body = [_instruction(_BPF_LD, _ARGS_OFFSET + 8 * index), test, *body]
        match_number = _instruction(
            _BPF_JEQ, architecture.numbers[trap.name], skip_if_false=len(body)
        )
        program += [load_number, match_number, *body]
    return b"".join((*program, allow))


def _instruction(
    code: int, constant: int, *, skip_if_true: int = 0, skip_if_false: int = 0
) -> bytes:
    """Encode one instruction; a test may skip some of the instructions after it."""
    return struct.pack("=HBBI", code, skip_if_true, skip_if_false, constant)
