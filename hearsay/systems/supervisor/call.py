"""A trapped system call, and the files that it is about."""

from __future__ import annotations

import ctypes
import errno
import os
import stat
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Final, TypeVar

from hearsay.system_under_test.processes.owner import read_as_owner

SYNCS: Final = ("fsync", "fdatasync", "msync", "sync", "syncfs")
"""``sync_file_range`` is not among them: it promises nothing."""
WRITES: Final = (
    *("write", "pwrite64", "writev", "pwritev", "pwritev2"),
    *("sendfile", "splice", "copy_file_range"),
)
RENAMES: Final = ("rename", "renameat", "renameat2")

_DESCRIPTOR: Final[Mapping[str, int]] = {
    **dict.fromkeys((*WRITES, "fsync", "fdatasync", "syncfs", "ftruncate", "fallocate"), 0),
    **dict.fromkeys(("splice", "copy_file_range"), 2),
}
"""Which argument of a call is the descriptor of the file that it changes."""
_NAMES: Final[Mapping[str, tuple[tuple[int | None, int], ...]]] = {
    **dict.fromkeys(("open", "creat", "truncate", "mkdir", "rmdir", "unlink"), ((None, 0),)),
    **dict.fromkeys(("openat", "openat2", "mkdirat", "unlinkat"), ((0, 1),)),
    **dict.fromkeys(("rename", "link"), ((None, 0), (None, 1))),
    **dict.fromkeys(("renameat", "renameat2", "linkat"), ((0, 1), (2, 3))),
}
"""For each file that a call names: which arguments are its directory's descriptor and its name."""
_FOLLOW_LINKS: Final = frozenset({"open", "creat", "openat", "openat2", "truncate"})
_AT_FDCWD: Final = -100
_PATH_MAX: Final = 4096

_Found = TypeVar("_Found")


class SystemCall:
    """A system call that waits for the supervisor's decision.

    Attributes:
        name: As in ``numbers.py``.
        thread: The ID of the calling thread; ``/proc/<thread>`` describes it and its process.
        arguments: Six unsigned numbers of 64 bits.
        stops: A handler sets this to have the process stopped (SIGSTOP) as the call returns.
    """

    __slots__ = ("_paths", "arguments", "name", "stops", "thread")

    def __init__(self, name: str, thread: int, arguments: tuple[int, ...]) -> None:
        self.name: Final = name
        self.thread: Final = thread
        self.arguments: Final = arguments
        self.stops = False
        self._paths: tuple[str, ...] | None = None

    @property
    def paths(self) -> tuple[str, ...]:
        """The absolute, resolved paths of the call's files: for a rename, the old and the new one.

        A deleted file has its last path. There is none for ``sync``, for a socket or a pipe, and
        for arguments that the kernel is going to reject.

        Raises:
            PermissionError: The process does not let us look.
        """
        if self._paths is None:
            try:
                found = self._look(self._find_paths)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.EIO, errno.EINVAL):
                    raise
                found = []  # A bad descriptor or address.
            self._paths = tuple(path.removesuffix(" (deleted)") for path in found if path[0] == "/")
        return self._paths

    @property
    def descriptor(self) -> int | None:
        """The caller's descriptor of the file, unless the call finds its file in another way."""
        at = _DESCRIPTOR.get(self.name)
        return None if at is None else ctypes.c_int(self.arguments[at]).value

    @property
    def is_about_special_file(self) -> bool:
        """Whether ``paths[0]`` is a named pipe, a socket or a device, whose data no disk holds."""
        try:
            mode = self._look(Path(self._handle).stat).st_mode
        except OSError:  # The call is about to create it, or to fail.
            return False
        return not (stat.S_ISREG(mode) or stat.S_ISDIR(mode))

    def open(self, flags: int = os.O_RDONLY) -> int:
        """Open the file ``paths[0]``, even a deleted one if the call has its descriptor.

        Raises:
            OSError: It cannot be opened.
        """
        return self._look(lambda: os.open(self._handle, flags | os.O_NONBLOCK))

    def status(self) -> os.stat_result | None:
        """Return the status of the file behind ``descriptor``; ``None`` if that is not open."""
        try:
            return self._look(Path(f"/proc/{self.thread}/fd/{self.descriptor}").stat)
        except FileNotFoundError:
            return None

    def read(self, address: int, size: int) -> bytes:
        """Return up to ``size`` bytes of the caller's memory; raise ``OSError`` if unmapped."""
        with self.memory() as memory:
            return os.pread(memory, size, ctypes.c_long(address).value)

    @contextmanager
    def memory(self) -> Iterator[int]:
        """Yield a descriptor of the caller's memory, which can also write to read-only pages."""
        memory = self._look(lambda: os.open(f"/proc/{self.thread}/mem", os.O_RDWR))
        try:
            yield memory
        finally:
            os.close(memory)

    def describe(self, entry: str) -> str:
        """Return the text of the caller's ``entry`` in /proc, such as "maps" or "fdinfo/3"."""
        return os.fsdecode(self._look(Path(f"/proc/{self.thread}/{entry}").read_bytes))

    @property
    def _handle(self) -> str:
        at = self.descriptor
        return self.paths[0] if at is None else f"/proc/{self.thread}/fd/{at}"

    def _look(self, read: Callable[[], _Found]) -> _Found:
        try:
            return read()
        except PermissionError:
            return read_as_owner(Path(f"/proc/{self.thread}"), lambda _: read())

    def _find_paths(self) -> list[str]:
        if (descriptor := self.descriptor) is not None:
            return [_read_link(b"/proc/%d/fd/%d" % (self.thread, descriptor))]
        if self.name == "msync":
            return self._mapped_files()
        return [self._resolve(*where) for where in _NAMES.get(self.name, ())]

    def _mapped_files(self) -> list[str]:
        start, length = self.arguments[:2]
        found = []
        for line in self.describe("maps").splitlines():
            span, _, _, _, _, *name = line.split(maxsplit=5)
            low, high = (int(bound, 16) for bound in span.split("-"))
            if low < start + length and start < high:
                found += name
        return found

    def _resolve(self, directory_at: int | None, name_at: int) -> str:
        name = os.fsdecode(self.read(self.arguments[name_at], _PATH_MAX).partition(b"\0")[0])
        if name.startswith("/proc/self/"):
            name = name.replace("self", str(self.thread), 1)
        if not name.startswith("/"):
            at = _AT_FDCWD if directory_at is None else self.arguments[directory_at]
            base = b"cwd" if (at := ctypes.c_int(at).value) == _AT_FDCWD else b"fd/%d" % at
            name = f"{_read_link(b'/proc/%d/%s' % (self.thread, base))}/{name}"
        if self.name in _FOLLOW_LINKS:
            return os.path.realpath(name)
        directory, _, last = name.rstrip("/").rpartition("/")
        return f"{os.path.realpath(directory or '/').rstrip('/')}/{last}"


@cache
def quick_libc() -> ctypes.PyDLL:
    """Return the C library, for calls that never block: they keep the interpreter's lock.

    A thread that gives the lock away may wait 5 ms to get it back, and a node waits with it.
    """
    return ctypes.PyDLL(None, use_errno=True)


def _read_link(link: bytes) -> str:
    target = ctypes.create_string_buffer(_PATH_MAX)
    if quick_libc().readlink(link, target, ctypes.c_size_t(_PATH_MAX - 1)) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), link.decode())
    return os.fsdecode(target.value)
