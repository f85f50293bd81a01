"""The numbers of the system calls that can be trapped, on each kind of processor."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Final, NamedTuple

_SYSCALL_NUMBERS: Final[Mapping[str, tuple[int, int | None]]] = {
    "write": (1, 64),
    "open": (2, None),
    "mmap": (9, 222),
    "rt_sigaction": (13, 134),
    "pwrite64": (18, 68),
    "writev": (20, 66),
    "msync": (26, 227),
    "sendfile": (40, 71),
    "fcntl": (72, 25),
    "fsync": (74, 82),
    "fdatasync": (75, 83),
    "truncate": (76, 45),
    "ftruncate": (77, 46),
    "rename": (82, None),
    "mkdir": (83, None),
    "rmdir": (84, None),
    "creat": (85, None),
    "link": (86, None),
    "unlink": (87, None),
    "gettimeofday": (96, 169),
    "arch_prctl": (158, None),
    "sync": (162, 81),
    "tkill": (200, 130),
    "time": (201, None),
    "futex": (202, 98),
    "io_submit": (209, 2),
    "fadvise64": (221, 223),
    "timer_settime": (223, 110),
    "clock_gettime": (228, 113),
    "clock_nanosleep": (230, 115),
    "mq_timedsend": (242, 182),
    "mq_timedreceive": (243, 183),
    "openat": (257, 56),
    "mkdirat": (258, 34),
    "unlinkat": (263, 35),
    "renameat": (264, 38),
    "linkat": (265, 37),
    "splice": (275, 76),
    "fallocate": (285, 47),
    "timerfd_settime": (286, 86),
    "pwritev": (296, 70),
    "syncfs": (306, 267),
    "renameat2": (316, 276),
    "seccomp": (317, 277),
    "copy_file_range": (326, 285),
    "pwritev2": (328, 287),
    "io_uring_setup": (425, 425),
    "openat2": (437, 437),
    "futex_waitv": (449, 449),
}
"""Each call's number on x86-64 and on arm64, which lacks the oldest calls."""


class Architecture(NamedTuple):
    """A processor's ``AUDIT_ARCH`` value, and the numbers of the calls that it has."""

    audit_arch: int
    numbers: Mapping[str, int]


ARCHITECTURES: Final[Mapping[str, Architecture]] = {
    "x86_64": Architecture(0xC000003E, {name: x86 for name, (x86, _) in _SYSCALL_NUMBERS.items()}),
    "aarch64": Architecture(
        0xC00000B7, {name: arm for name, (_, arm) in _SYSCALL_NUMBERS.items() if arm is not None}
    ),
}


def native_architecture() -> Architecture:
    """Return this machine's architecture; raise ``KeyError`` if it is none of ours."""
    return ARCHITECTURES[os.uname().machine]
