"""A trapped system call, and the files that it is about."""

from __future__ import annotations

import ctypes
import errno
import os
import stat
import struct
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache
from itertools import starmap
from pathlib import Path
from typing import Final, Literal, NamedTuple

from hearsay.base.mounts import translate_path
from hearsay.base.units import SECOND
from hearsay.system_under_test.programs.processes.linux import pidfd_getfd, pidfd_open
from hearsay.system_under_test.programs.processes.syscalls import native_architecture
from hearsay.system_under_test.programs.processes.users import read_as_owner

SIDE_EFFECT_WINDOW_NS: Final = 10 * SECOND
"""For how long a side effect may explain the trouble of a node; a guess."""

ACCESS_REMEDY: Final = (
    "run as root (in Docker, with --cap-add SYS_PTRACE), or leave out this kind of fault"
    " (see 'hearsay docs install')"
)
"""What helps if the machine keeps us from the memory or the descriptors of a node."""

SYNCS: Final = ("fsync", "fdatasync", "msync", "sync", "syncfs")
"""``sync_file_range`` is not among them: it guarantees nothing."""
WRITES: Final = (
    "write",
    "pwrite64",
    "writev",
    "pwritev",
    "pwritev2",
    "sendfile",
    "splice",
    "copy_file_range",
)
RENAMES: Final = ("rename", "renameat", "renameat2")

_FD_ARGUMENT: Final[Mapping[str, int]] = {
    **dict.fromkeys((*WRITES, "fsync", "fdatasync", "syncfs", "ftruncate", "fallocate"), 0),
    **dict.fromkeys(("splice", "copy_file_range"), 2),
    **dict.fromkeys(("fcntl", "fadvise64", "timerfd_settime"), 0),
    "mmap": 4,
}
"""Which argument of a call is the descriptor of the file that it changes."""


class _PathArguments(NamedTuple):
    """Which arguments of a call are the ``name`` of a file, and the descriptor of its directory."""

    name: int
    dirfd: int | None = None


_PATH_ARGUMENTS: Final[Mapping[str, tuple[_PathArguments, ...]]] = {
    **dict.fromkeys(
        ("open", "creat", "truncate", "mkdir", "rmdir", "unlink"), (_PathArguments(name=0),)
    ),
    **dict.fromkeys(
        ("openat", "openat2", "mkdirat", "unlinkat"), (_PathArguments(dirfd=0, name=1),)
    ),
    **dict.fromkeys(("rename", "link"), (_PathArguments(name=0), _PathArguments(name=1))),
    **dict.fromkeys(
        ("renameat", "renameat2", "linkat"),
        (_PathArguments(dirfd=0, name=1), _PathArguments(dirfd=2, name=3)),
    ),
}
_VECTOR_WRITES: Final = frozenset({"writev", "pwritev", "pwritev2"})
_LENGTH_ARGUMENT: Final = {"sendfile": 3, "splice": 4, "copy_file_range": 4}
"""Which argument has the length, for the writes that take their data from another file."""
_FOLLOW_LINKS: Final = frozenset({"open", "creat", "openat", "openat2", "truncate"})
_AT_FDCWD: Final = -100
_PATH_MAX: Final = 4096
_SYMLINKS_MAX: Final = 40
_PROC_SELF_PATHS: Final = ("/proc/self", "/proc/thread-self")
_IOVEC: Final = struct.Struct("=QQ")
"""A ``struct iovec``: an address and a length."""
_IOV_MAX: Final = 1024
_RWF_SYNCS: Final = 2 | 4
"""``RWF_DSYNC`` and ``RWF_SYNC``."""
_RWF_APPEND: Final = 0x10
_RWF_NOAPPEND: Final = 0x20
_RWF_KNOWN: Final = 0xFF
"""The flags up to ``RWF_DONTCACHE``.  A later one may send the data anywhere."""
_IOCB: Final = struct.Struct("=12xIH2xIQQq")
"""Of a ``struct iocb``: the flags, the operation, the descriptor, the data, length and offset."""
_IOCBS_MAX: Final = 1 << 16
_IOCB_COMMANDS: Final = {1: "pwrite64", 2: "fsync", 3: "fdatasync", 8: "pwritev"}


class SideEffect(NamedTuple):
    """What supervision does to a node that no fault calls for, and for how long it may matter."""

    description: str
    duration_ns: int = SIDE_EFFECT_WINDOW_NS


class WriteSpan(NamedTuple):
    """What a call writes, if no other one gets in between.

    Attributes:
        whence: How ``start`` is found: it is "given", or it is the descriptor's "position", or
            the file's "end". It is "unknown" if the data come from another file, or if the call
            has a flag that we do not know.
        is_durable: Whether the call returns only when the data are on the disk, as with O_DSYNC.
    """

    start: int
    length: int
    whence: Literal["given", "position", "end", "unknown"]
    is_durable: bool


class _Link(NamedTuple):
    """The ``target`` of a symbolic link, and the ``root`` at which it begins if it is absolute."""

    target: str
    root: str


class SystemCall:
    """A system call that waits for the supervisor's decision.

    Attributes:
        name: As in ``syscalls.py``.
        tid: The ID of the calling thread; ``/proc/<tid>`` describes it and its process.
        arguments: Six unsigned numbers of 64 bits.
        stop_on_return: A handler sets this to have the process stopped (SIGSTOP) as the call
            returns.
        side_effect: A handler says here what it does to the call that no fault calls for.
        is_aio: True for one of the ``requests`` of another call.
        dup2: Does what ``os.dup2`` does, from a descriptor of ours to one of the caller's.
    """

    __slots__ = (
        "_paths",
        "arguments",
        "dup2",
        "is_aio",
        "name",
        "side_effect",
        "stop_on_return",
        "tid",
    )

    def __init__(
        self, name: str, tid: int, arguments: tuple[int, ...], *, is_aio: bool = False
    ) -> None:
        self.name: Final = name
        self.tid: Final = tid
        self.arguments: Final = arguments
        self.is_aio: Final = is_aio
        self.stop_on_return = False
        self.side_effect: SideEffect | None = None
        self.dup2: Callable[[int, int, bool], None] | None = None
        self._paths: tuple[str, ...] | None = None

    @property
    def paths(self) -> tuple[str, ...]:
        """The absolute, resolved paths of the call's files: for a rename, the old and the new one.

        They are resolved as the caller sees them, and spelled as we see them.
        A deleted file has its last path. There is none for ``sync``, for a socket or a pipe, and
        for arguments that the kernel is going to reject.

        Raises:
            PermissionError: The process does not let us look.
        """
        if self._paths is None:
            try:
                found = self.with_proc_access(self._find_paths)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.EIO, errno.EINVAL):
                    raise
                found = []  # A bad descriptor or address.
            self._paths = tuple(path.removesuffix(" (deleted)") for path in found)
        return self._paths

    @property
    def descriptor(self) -> int | None:
        """The caller's descriptor of the file, unless the call finds its file in another way."""
        index = _FD_ARGUMENT.get(self.name)
        return None if index is None else ctypes.c_int(self.arguments[index]).value

    @property
    def is_on_special_file(self) -> bool:
        """Whether ``paths[0]`` is a named pipe, a socket or a device, whose data no disk holds."""
        try:
            mode = self.with_proc_access(Path(self._file_path).stat).st_mode
        except OSError:  # The call is about to create it, or to fail.
            return False
        return not (stat.S_ISREG(mode) or stat.S_ISDIR(mode))

    def open(self, flags: int = os.O_RDONLY) -> int:
        """Open the file ``paths[0]``, even a deleted one if the call has its descriptor.

        Raises:
            OSError: It cannot be opened.
        """
        return self.with_proc_access(lambda: os.open(self._file_path, flags | os.O_NONBLOCK))

    def duplicate(self) -> int | None:
        """Return a copy of the caller's ``descriptor``, which shares its position and flags.

        Return ``None`` if the machine forbids that, as a container does by default.

        Raises:
            OSError: The caller has ended, or the descriptor is not open.
        """
        assert self.descriptor is not None
        process = pidfd_open(self.pid())
        try:
            return pidfd_getfd(process, self.descriptor)
        except OSError as error:
            if error.errno not in (errno.EPERM, errno.EACCES, errno.ENOSYS):
                raise
            return None
        finally:
            os.close(process)

    def fstat(self) -> os.stat_result | None:
        """Return the status of the file behind ``descriptor``; ``None`` if that is not open."""
        try:
            return self.with_proc_access(Path(f"/proc/{self.tid}/fd/{self.descriptor}").stat)
        except FileNotFoundError:
            return None

    @property
    def has_sync_flag(self) -> bool:
        """Whether this is a write that is durable whatever its descriptor's flags are."""
        return bool(self._rwf_flags & _RWF_SYNCS)

    def open_flags(self) -> int:
        """Return the flags with which the call opens its file; 0 if it opens none."""
        match self.name:
            case "open":
                return self.arguments[1]
            case "openat":
                return self.arguments[2]
            case "openat2":
                return int.from_bytes(self._read_argument(self.arguments[2], 8), sys.byteorder)
            case "creat":
                return os.O_WRONLY | os.O_CREAT | os.O_TRUNC
            case _:
                return 0

    def write_span(self, size: int) -> WriteSpan:
        """Return what a call among ``WRITES`` writes to its file, which has ``size`` bytes."""
        signed = [ctypes.c_long(argument).value for argument in self.arguments]
        _, _, length, offset, *_ = signed  # This is the order of ``pwrite``.
        copies_from_file = self.name in _LENGTH_ARGUMENT
        if copies_from_file:
            length = signed[_LENGTH_ARGUMENT[self.name]]
        elif self.name in _VECTOR_WRITES:
            length = sum(count for _, count in self._iovecs())

        # The text begins like "pos: 512 flags: 0100002", and the flags are octal.
        fields = self.read_proc(f"fdinfo/{self.descriptor}").split()
        position, flags = int(fields[1]), int(fields[3], 8)
        is_durable = self.has_sync_flag or bool(flags & os.O_DSYNC)  # O_SYNC includes it.
        if copies_from_file or self._rwf_flags & ~_RWF_KNOWN:
            return WriteSpan(position, length, "unknown", is_durable)

        appends = flags & os.O_APPEND or self._rwf_flags & _RWF_APPEND
        if appends and not self._rwf_flags & _RWF_NOAPPEND:
            return WriteSpan(size, length, "end", is_durable)
        if self.name.startswith("pwrite") and offset != -1:  # -1 means the present position.
            return WriteSpan(offset, length, "given", is_durable)
        return WriteSpan(position, length, "position", is_durable)

    @property
    def overrides_append(self) -> bool:
        """Whether this is a write that says itself, not by O_APPEND, whether it appends."""
        return bool(self._rwf_flags & (_RWF_APPEND | _RWF_NOAPPEND))

    def data(self) -> bytes:
        """Return what a write takes from the caller's memory."""
        iovecs = self._iovecs() if self.name in _VECTOR_WRITES else [self.arguments[1:3]]
        return b"".join(self.read(*part) for part in iovecs)

    def requests(self) -> Iterator[SystemCall]:
        """Yield the writes and syncs that ``io_submit`` queues; of any other call, itself."""
        if self.name != "io_submit":
            yield self
            return
        _, count, array_address = self.arguments[:3]
        try:
            addresses = self.read(array_address, 8 * min(count, _IOCBS_MAX))
            for (address,) in struct.iter_unpack("=Q", addresses):
                flags, operation, *arguments = _IOCB.unpack(self.read(address, _IOCB.size))
                if name := _IOCB_COMMANDS.get(operation):
                    # The arguments are laid out like those of ``pwritev2``, with the flags last.
                    yield SystemCall(name, self.tid, (*arguments, 0, flags), is_aio=True)
        except PermissionError:
            raise  # A sync would go unnoticed.
        except OSError, struct.error:  # The kernel stops at a bad address, too.
            return

    def has_returned(self) -> bool:
        """Return whether the kernel is certainly through with the call."""
        if self.is_aio:
            return False
        try:
            # This is the number of the call in which the thread is blocked, or "running".
            state = self.read_proc("syscall").partition(" ")[0].strip()
        except PermissionError:
            return False  # We cannot tell.
        except OSError:
            return True  # The thread is gone.
        our_number = str(native_architecture().numbers[self.name])
        return state not in ("running", our_number)  # A running thread may still be in the call.

    def pid(self) -> int:
        """Return the ID of the caller's process."""
        return int(self.read_proc("status").partition("\nTgid:")[2].split(maxsplit=1)[0])

    def program(self) -> str:
        """Return the name of the caller's executable file."""
        return Path(self.with_proc_access(lambda: _read_link(f"/proc/{self.tid}/exe"))).name

    def read(self, address: int, size: int) -> bytes:
        """Return up to ``size`` bytes of the caller's memory; raise ``OSError`` if unmapped."""
        return self.readv([(address, size)])

    def readv(self, iovecs: Sequence[tuple[int, int]]) -> bytes:
        """Do a ``read`` of each (address, size) at once; the result may end at an unmapped one."""
        copy = ctypes.create_string_buffer(sum(size for _, size in iovecs))
        local_iov = _IOVEC.pack(ctypes.addressof(copy), len(copy))
        remote_iov = b"".join(starmap(_IOVEC.pack, iovecs))
        local_count, remote_count, flags = map(ctypes.c_long, (1, len(iovecs), 0))
        count = libc_with_gil().process_vm_readv(
            self.tid, local_iov, local_count, remote_iov, remote_count, flags
        )
        if count >= 0:
            return copy.raw[:count]
        with self._memory() as memory:  # This way is slower, but open to the caller's user.
            return b"".join(os.pread(memory, size, ctypes.c_long(at).value) for at, size in iovecs)

    def write(self, address: int, data: bytes) -> None:
        """Write to the caller's memory, even if read-only; raise ``OSError`` if unmapped."""
        size = ctypes.c_size_t(len(data))
        offset = ctypes.c_long(address)
        with self._memory() as memory:
            _check_errno(
                libc_with_gil().pwrite(memory, data, size, offset), f"address {address:#x}"
            )

    @contextmanager
    def _memory(self) -> Iterator[int]:
        """Yield a descriptor of the caller's memory."""
        memory = self.with_proc_access(lambda: _open(f"/proc/{self.tid}/mem", os.O_RDWR))
        try:
            yield memory
        finally:
            libc_with_gil().close(memory)

    def read_proc(self, entry: str) -> str:
        """Return the text of the caller's ``entry`` in /proc, such as "maps" or "fdinfo/3"."""
        return os.fsdecode(self.with_proc_access(lambda: _read_file(f"/proc/{self.tid}/{entry}")))

    @property
    def _file_path(self) -> str:
        fd = self.descriptor
        return self.paths[0] if fd is None else f"/proc/{self.tid}/fd/{fd}"

    def with_proc_access[T](self, read: Callable[[], T]) -> T:
        """Return ``read()``, which looks at the caller in /proc; if denied, retry as its user."""
        try:
            return read()
        except PermissionError:
            return read_as_owner(Path(f"/proc/{self.tid}"), lambda _: read())

    @property
    def _rwf_flags(self) -> int:
        has_flags = self.name == "pwritev2" or self.is_aio
        return ctypes.c_uint(self.arguments[5]).value if has_flags else 0

    def _read_argument(self, address: int, size: int) -> bytes:
        """Like ``read``, but return nothing for an address that the kernel is going to reject."""
        try:
            return self.read(address, size)
        except OSError as error:
            if error.errno not in (errno.EIO, errno.EINVAL):
                raise
            return b""

    def _iovecs(self) -> list[tuple[int, ...]]:
        _, address, count, *_ = self.arguments
        vector = self._read_argument(address, _IOVEC.size * min(count, _IOV_MAX))
        return list(_IOVEC.iter_unpack(vector[: len(vector) - len(vector) % _IOVEC.size]))

    def _find_paths(self) -> list[str]:
        if (descriptor := self.descriptor) is not None:
            found = [_read_link(f"/proc/{self.tid}/fd/{descriptor}")]
        elif self.name == "msync":
            found = [name for _, name in self.mappings() if name]
        else:
            found = [self._resolve(where) for where in _PATH_ARGUMENTS.get(self.name, ())]
        found = [path for path in found if path[0] == "/"]  # Leave out sockets and pipes.

        # A caller in a container sees the same files under other paths.
        if found and _read_link(f"/proc/{self.tid}/ns/mnt") != _read_link("/proc/self/ns/mnt"):
            theirs = self.with_proc_access(lambda: _read_file(f"/proc/{self.tid}/mountinfo"))
            ours = _read_file("/proc/self/mountinfo")
            return [translate_path(path, theirs, ours) for path in found]
        return found

    def mappings(self) -> Iterator[tuple[int, str]]:
        """Yield the inode number and the name, or "", of each mapping that an ``msync`` covers."""
        start, length = self.arguments[:2]
        for line in self.read_proc("maps").splitlines():
            span, _, _, _, number, *name = line.split(maxsplit=5)
            low, high = (int(bound, 16) for bound in span.split("-"))
            if low < start + length and start < high:
                yield int(number), "".join(name)

    def _resolve(self, where: _PathArguments) -> str:
        """Follow a name as the kernel will for the caller: ``realpath`` would take it for ours."""
        name = os.fsdecode(self.read(self.arguments[where.name], _PATH_MAX).partition(b"\0")[0])
        proc_dir = f"/proc/{self.tid}"
        root = _read_link(f"{proc_dir}/root").rstrip("/")  # It is "", except in a chroot.
        path = root
        if not name.startswith("/"):
            path = _read_link(f"{proc_dir}/{self._base_entry(where.dirfd)}").rstrip("/")

        parts = name.rstrip("/").split("/")
        link_count = 0
        while parts:
            part = parts.pop(0)
            if part in ("", ".", ".."):
                if part == ".." and path != root:
                    path = path.rpartition("/")[0]
                continue

            parent, path = path, f"{path}/{part}"
            if path.removeprefix(root) in _PROC_SELF_PATHS:
                path = proc_dir
                continue

            is_last_part = not parts
            may_follow = not is_last_part or self.name in _FOLLOW_LINKS
            if may_follow and link_count < _SYMLINKS_MAX and (link := self._link_at(path, root)):
                link_count += 1
                parts[:0] = link.target.split("/")
                path = link.root if link.target.startswith("/") else parent
        return path or "/"

    def _link_at(self, path: str, root: str) -> _Link | None:
        """Return the symbolic link at ``path``, if it is one; ``root`` is the caller's root."""
        try:
            if path.startswith("/proc/"):  # These links are relative to our root instead.
                return _Link(_read_link(path), root="")
            return _Link(_read_link(f"/proc/{self.tid}/root{path.removeprefix(root)}"), root)
        except OSError:
            return None

    def _base_entry(self, dirfd_index: int | None) -> str:
        """Return the entry in /proc for the directory in which a relative name begins."""
        if dirfd_index is None:
            return "cwd"
        dirfd = ctypes.c_int(self.arguments[dirfd_index]).value
        return "cwd" if dirfd == _AT_FDCWD else f"fd/{dirfd}"


@cache
def libc_with_gil() -> ctypes.PyDLL:
    """Return the C library, for calls that never block: they keep the interpreter's lock.

    A thread that gives the lock away may wait 5 ms to get it back, and a node waits with it.
    """
    return ctypes.PyDLL(None, use_errno=True)


def _open(path: str, flags: int) -> int:
    return _check_errno(libc_with_gil().open(os.fsencode(path), flags | os.O_CLOEXEC), path)


def _read_file(path: str) -> bytes:
    libc = libc_with_gil()
    buffer = ctypes.create_string_buffer(_PATH_MAX)
    data = b""
    file = _open(path, os.O_RDONLY)
    try:
        while count := _check_errno(libc.read(file, buffer, ctypes.c_size_t(len(buffer))), path):
            data += buffer.raw[:count]
    finally:
        libc.close(file)
    return data


def _read_link(link: str) -> str:
    target = ctypes.create_string_buffer(_PATH_MAX)
    _check_errno(
        libc_with_gil().readlink(os.fsencode(link), target, ctypes.c_size_t(_PATH_MAX - 1)), link
    )
    return os.fsdecode(target.value)


def _check_errno(result: int, path: str) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
    return result
