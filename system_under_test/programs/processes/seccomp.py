"""Put this process under a supervisor.  The launcher does so before it starts the node.

Every start of a node waits for this module's imports, so it has few.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import socket
import struct
from typing import Final

from hearsay.system_under_test.programs.processes.linux import call_libc
from hearsay.system_under_test.programs.processes.syscalls import native_architecture

KILLABLE: Final = b"killable"
"""Sent with the listener if only a fatal signal interrupts a call that the supervisor holds."""
_INTERRUPTIBLE: Final = b"interruptible"
FINAL_CALL: Final = 1 << 30
"""An operation that ``seccomp`` does not have; ``send_final_call`` asks for it."""

_PR_SET_NO_NEW_PRIVS: Final = 38
_SECCOMP_SET_MODE_FILTER: Final = 1
_NEW_LISTENER: Final = 8
_WAIT_KILLABLE_RECV: Final = 32


def install_filter(channel: int, program: bytes) -> None:
    """Install the filter ``program``, send its listener over the socket ``channel``, close both.

    The filter holds for all descendants, and none of them can gain privileges by setuid programs.

    Raises:
        OSError: The kernel refuses, or the supervisor has ended.
    """
    call_libc("prctl", _PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
    with socket.socket(fileno=channel) as supervisor:
        try:
            listener = _set_mode_filter(program, _NEW_LISTENER | _WAIT_KILLABLE_RECV)
            kind = KILLABLE
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            listener = _set_mode_filter(program, _NEW_LISTENER)  # Before Linux 5.19.
            kind = _INTERRUPTIBLE
        # A trapped call waits as long as anybody holds the listener, so we must make none until we
        # have closed ours.  If nobody else has it by then, trapped calls fail with ENOSYS.
        try:
            socket.send_fds(supervisor, [kind], [listener])
        finally:
            os.close(listener)


def send_final_call() -> None:
    """Make a last trapped call, which shows the supervisor whether it has missed the one before.

    The kernel numbers the trapped calls, and silently drops one that a signal interrupts in the
    queue.  The supervisor notices that only by a gap before the next call, so this supplies one.
    """
    # An error is expected, because ``FINAL_CALL`` is no real operation.
    with contextlib.suppress(OSError):
        call_libc("syscall", native_architecture().numbers["seccomp"], FINAL_CALL, 0, 0)


def _set_mode_filter(program: bytes, flags: int) -> int:
    code = ctypes.create_string_buffer(program)
    header = struct.pack("HP", len(program) // 8, ctypes.addressof(code))
    return call_libc(
        "syscall", native_architecture().numbers["seccomp"], _SECCOMP_SET_MODE_FILTER, flags, header
    )
