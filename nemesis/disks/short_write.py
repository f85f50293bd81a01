"""Write the beginning of a trapped write in the caller's place, as a disk that fills up does.

The caller goes on afterwards, so the position of its descriptor must move with the data.
"""

from __future__ import annotations

import errno
import os
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from hearsay.nemesis.disks.power.torn_writes import SECTOR_BYTES
from hearsay.nemesis.supervisor.system_call import SystemCall, WriteSpan
from hearsay.system_under_test.programs.processes.tree import find_writers

_UNWRITABLE: Final = (errno.EBADF, errno.ENOENT, errno.EIO, errno.EINVAL)
"""The call has a bad descriptor or address, or uses O_DIRECT, which takes only whole blocks."""


def write_half(call: SystemCall, *, may_lose_power: bool) -> int:
    """Write half of the data of ``call``; return the number of bytes, or 0 if it must fail whole.

    A real disk takes what fits into the file's last block, and fails only the next write. The half
    stands for that, whatever the size of a block.  But in a preallocated file, the part must end
    with a sector, because a log such as etcd's knows a torn record by a sector of zeros.

    Raises:
        PermissionError: This machine leaves no way to do it.
    """
    try:
        if (status := call.fstat()) is None:
            return 0
        span = call.write_span(status.st_size)
        if span.whence == "unknown":
            return 0  # The data come from another file, so we cannot write them ourselves.
        if call.overrides_append:
            return 0  # Our part goes through its descriptor, and would land in another place.
        if span.is_durable and may_lose_power:
            return 0  # A power loss would drop our part, though the caller takes it for durable.

        end = span.start + span.length // 2
        is_preallocated = span.start + span.length <= status.st_size
        if is_preallocated:
            end -= end % SECTOR_BYTES
        if end <= span.start:
            return 0
        return _write(call, span, call.data()[: end - span.start])
    except OSError as error:
        if error.errno not in _UNWRITABLE:
            raise
        return 0


def _write(call: SystemCall, span: WriteSpan, part: bytes) -> int:
    with ExitStack() as stack:
        if (file := call.duplicate()) is not None:
            stack.callback(os.close, file)
        else:
            file = _reopen(call, span, stack)
        if span.whence == "given":
            return os.pwrite(file, part, span.start)
        return os.write(file, part)


def _reopen(call: SystemCall, span: WriteSpan, stack: ExitStack) -> int:
    """Open the caller's file as it did, and give it our descriptor in place of its own.

    Containers forbid ``pidfd_getfd``, by which we would share the caller's descriptor and so move
    its position. But seccomp still lets us put one of our descriptors into the caller.
    """
    assert call.descriptor is not None
    assert call.dup2 is not None
    _, position, _, octal_flags, *rest = call.read_proc(f"fdinfo/{call.descriptor}").split()
    flags = int(octal_flags, 8)
    file = call.open(flags & (os.O_ACCMODE | os.O_APPEND | os.O_DIRECT | os.O_SYNC))
    stack.callback(os.close, file)
    os.set_blocking(file, not flags & os.O_NONBLOCK)
    os.lseek(file, int(position), os.SEEK_SET)
    # A write at a given offset moves no position, so the caller can keep its descriptor.
    if span.whence == "given":
        return file

    # The exchange would release the caller's locks, and leave copies of its descriptor behind.
    writers = find_writers(os.getpid(), Path(f"/proc/self/fd/{file}"))
    problem = "it is locked, or open more than once"
    if "lock:" not in rest and writers == {(call.pid(), call.descriptor)}:
        try:
            call.dup2(file, call.descriptor, not flags & os.O_CLOEXEC)
        except OSError as error:
            problem = f"its descriptor cannot be replaced ({error.strerror}; that needs Linux 5.9)"
        else:
            return file

    if flags & os.O_APPEND:  # The next write ignores the position, and corrects it.
        return file
    raise PermissionError(
        f"disk:full cannot make a short write to {Path(call.paths[0]).name}, because this machine"
        f" forbids pidfd_getfd and {problem}"
    )
