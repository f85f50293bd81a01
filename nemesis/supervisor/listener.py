"""Receive and answer the trapped calls of one incarnation of a node: see seccomp_unotify(2)."""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import select
import signal
import struct
from functools import partial
from typing import Final

from hearsay.nemesis.supervisor.handler import SyscallResult
from hearsay.nemesis.supervisor.system_call import SystemCall, libc_with_gil
from hearsay.system_under_test.programs.processes.errors import ProcessControlError
from hearsay.system_under_test.programs.processes.syscalls import native_architecture

_NOTIF_RECV = 0xC0502100
_NOTIF_SEND = 0xC0182101
_NOTIF_ID_VALID = 0x80082102
_NOTIF_ADDFD = 0x40182103
_NOTIF_SET_FLAGS = 0x40082104
_NOTIFICATION: Final = struct.Struct("=QI4xiI8x6Q")
"""The cookie, the thread, the call's number, its architecture, and its arguments."""
_RESPONSE: Final = struct.Struct("=QqiI")
"""The cookie, the value, the negated errno, and flags."""
_FLAG_CONTINUE: Final = 1
"""The kernel is to make the call."""
_ADDFD: Final = struct.Struct("=QIIII")
"""The cookie, flags, our descriptor, the caller's descriptor, and the flags of the latter."""
_ADDFD_SETFD: Final = 1
_POLLFD: Final = struct.Struct("=ihh")
"""A ``struct pollfd``: the descriptor, the events to wait for, and those that have occurred."""
_SYNC_WAKE_UP: Final = 1
COMPAT_SYSCALL: Final = "foreign"
"""The name of every call of a 32-bit program."""


class SeccompListener:
    """The supervisor's end of a filter. A *cookie* identifies a call until it is answered.

    Attributes:
        has_missed: True if the last ``receive`` found a gap in the cookies, such as 9 after 7.  A
            signal has then interrupted call 8 before we got it, so it may have failed with EINTR.
    """

    def __init__(self, descriptor: int, *, is_killable: bool) -> None:
        """Own ``descriptor``; ``is_killable`` says that only fatal signals interrupt its calls."""
        self.descriptor: Final = descriptor
        self.has_missed = False
        self._last_cookie: int | None = None
        self._is_killable = is_killable
        self._audit_arch, self._numbers = native_architecture()
        self._names = {number: name for name, number in self._numbers.items()}
        # Since Linux 6.6, the processor can go straight from the caller to us and back.
        libc_with_gil().ioctl(
            descriptor, ctypes.c_ulong(_NOTIF_SET_FLAGS), ctypes.c_ulong(_SYNC_WAKE_UP)
        )

    def receive(self) -> tuple[int, SystemCall] | None:
        """Return a call with its cookie, or ``None`` if none waits."""
        request = ctypes.create_string_buffer(_POLLFD.pack(self.descriptor, select.POLLIN, 0))
        libc_with_gil().poll(request, ctypes.c_ulong(1), 0)
        _, _, events = _POLLFD.unpack_from(request)
        if not events & select.POLLIN:
            return None  # Receiving would block all threads.
        notification = ctypes.create_string_buffer(_NOTIFICATION.size)
        if not self._ioctl(_NOTIF_RECV, notification):
            return None
        cookie, thread, number, audit_arch, *arguments = _NOTIFICATION.unpack(notification)
        # The kernel numbers the calls, and silently drops one that is interrupted in the queue.
        self.has_missed = self._last_cookie is not None and cookie != self._last_cookie + 1
        self._last_cookie = cookie
        name = (
            self._names.get(number, COMPAT_SYSCALL)
            if audit_arch == self._audit_arch
            else COMPAT_SYSCALL
        )
        call = SystemCall(name, thread, tuple(arguments))
        call.dup2 = partial(self._dup2, cookie)
        return cookie, call

    def is_pending(self, cookie: int) -> bool:
        """Return whether the call still waits for its answer."""
        return self._ioctl(_NOTIF_ID_VALID, struct.pack("=Q", cookie))

    def answer(self, cookie: int, call: SystemCall, answer: SyscallResult | None) -> None:
        """End the wait of a call; without an ``answer``, the kernel makes it."""
        if answer is None:
            response = _RESPONSE.pack(cookie, 0, 0, _FLAG_CONTINUE)
        else:
            response = _RESPONSE.pack(cookie, answer.value, -answer.error, 0)

        if not call.stop_on_return:
            self._ioctl(_NOTIF_SEND, response)
        elif self._is_killable:
            # A signal that is sent while the call waits is taken just as the call returns.
            if self.is_pending(cookie):
                self._stop(call.tid)
            self._ioctl(_NOTIF_SEND, response)
        # Before Linux 5.19 that signal would cancel the call, so it has to follow the answer.
        elif self._ioctl(_NOTIF_SEND, response):
            self._stop(call.tid)

    def close(self) -> None:
        os.close(self.descriptor)

    def _dup2(self, cookie: int, ours: int, theirs: int, inheritable: bool) -> None:
        request = _ADDFD.pack(
            cookie, _ADDFD_SETFD, ours, theirs, 0 if inheritable else os.O_CLOEXEC
        )
        fcntl.ioctl(self.descriptor, _NOTIF_ADDFD, request)

    def _stop(self, thread: int) -> None:
        libc_with_gil().syscall(
            *map(ctypes.c_long, (self._numbers["tkill"], thread, signal.SIGSTOP))
        )

    def _ioctl(self, request: int, argument: object) -> bool:
        """Make an ioctl about a call; return ``False`` if that call no longer waits."""
        while libc_with_gil().ioctl(self.descriptor, ctypes.c_ulong(request), argument) < 0:
            if (error := ctypes.get_errno()) == errno.ENOENT:
                return False
            if error != errno.EINTR:
                raise ProcessControlError(f"seccomp ioctl {request:#x}: {os.strerror(error)}")
        return True
