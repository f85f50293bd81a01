"""A program that makes random system calls on files, and reports what each has left behind.

It is run as ``random_calls.py FIRST_SEED COUNT``, and works in a folder for each seed. Many calls
fail, because their arguments are chosen without regard to each other. It knows nothing of what a
call should do: after each one, it reads all files and folders again.
"""

from __future__ import annotations

import ctypes
import fcntl
import mmap
import os
import pickle
import random
import stat
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Final

CALLS: Final = 60
_NAMES: Final = ("a", "a", "b", "b", "c", "d", "d/a", "d/b", "e", "e/a")
_OFFSETS: Final = (0, 0, 0, 1, 100, 512, 700, 1024, 4096, 4096, 5000, 8192, -1, -7)
_LENGTHS: Final = (0, 1, 64, 64, 512, 1500, 1500, 4096, 4096, 9000)
_OPEN_FLAGS: Final = (os.O_EXCL, os.O_TRUNC, os.O_APPEND, os.O_DSYNC, os.O_SYNC)
_RWF_DSYNC, _RWF_SYNC, _RWF_APPEND, _RWF_NOAPPEND, _RWF_UNKNOWN = 2, 4, 0x10, 0x20, 1 << 30
_RWF_FLAGS: Final = (
    *(0, _RWF_DSYNC, _RWF_SYNC, _RWF_APPEND, _RWF_NOAPPEND, _RWF_DSYNC | _RWF_UNKNOWN),
    *(_RWF_DSYNC | _RWF_APPEND, _RWF_DSYNC | _RWF_NOAPPEND, _RWF_APPEND | _RWF_NOAPPEND),
)
_FALLOCATE_MODES: Final = (0, 0, 1, 2, 3, 3, 8, 0x10, 0x11, 0x20, 0x41)
_BAD_ADDRESS: Final = ctypes.c_void_p(8)
_LIBC: Final = ctypes.CDLL(None)

type Content = bytes | dict[str, int]
"""The data of a file, or the inode number behind each name in a folder."""
type Attributes = tuple[int, bytes]
type State = dict[int, tuple[Content, Attributes]]
type Step = tuple[str, State, int | None, bytes | None]
"""A call, the state after it, the inode that it made durable, and the data if only those."""


def attributes_of(file: int | Path) -> Attributes:
    """Return the mode, and the one extended attribute that the calls set."""
    has_value = "user.a" in os.listxattr(file)
    return os.stat(file).st_mode, os.getxattr(file, "user.a") if has_value else b""  # noqa: PTH116


class Caller:
    """Each method that begins with ``call_`` makes one call in the present directory."""

    def __init__(self, seed: int) -> None:
        self._rng = random.Random(seed)
        self._files = [os.open("a", os.O_RDWR | os.O_CREAT)]
        self._readers: dict[int, int] = {}
        """A descriptor of each inode that was ever seen, so that no number is used twice."""
        self._durable: tuple[int | None, bytes | None] = None, None

    def run(self, threads: list[ThreadPoolExecutor]) -> list[Step]:
        names = [name for name in dir(self) if name.startswith("call_")]
        names += ["call_open", "call_write", "call_pwritev2", "call_ftruncate", "call_sync"] * 3
        steps: list[Step] = [("start", self._state(), None, None)]
        for name in self._rng.choices(names, k=CALLS):
            self._durable = None, None
            with suppress(OSError, ValueError):
                self._rng.choice(threads).submit(getattr(self, name)).result()
            steps.append((name, self._state(), *self._durable))
        for file in (*self._files, *self._readers.values()):
            os.close(file)
        return steps

    def _state(self) -> State:
        for path in (Path(), *Path().rglob("*"), *map(_path_of, self._files)):
            if (inode := path.stat().st_ino) not in self._readers:
                self._readers[inode] = os.open(path, os.O_RDONLY)
        return {inode: (_content(fd), attributes_of(fd)) for inode, fd in self._readers.items()}

    def _file(self) -> int:
        return self._rng.choice(self._files[-3:])

    def _name(self) -> str:
        return self._rng.choice(_NAMES)

    def _offset(self) -> int:
        return self._rng.choice(_OFFSETS)

    def _length(self) -> int:
        return self._rng.choice(_LENGTHS)

    def _data(self) -> bytes:
        return self._rng.randbytes(self._length())

    def _wrote(self, file: int, data: bytes, *, has_sync_flag: bool = False) -> None:
        is_durable = has_sync_flag or fcntl.fcntl(file, fcntl.F_GETFL) & os.O_DSYNC
        if is_durable and data:
            self._durable = os.fstat(file).st_ino, data

    def call_open(self) -> None:
        flags = self._rng.choice((os.O_RDWR, os.O_RDWR, os.O_RDWR, os.O_WRONLY, os.O_RDONLY))
        for flag in _OPEN_FLAGS:
            if self._rng.random() < 0.2:
                flags |= flag
        name, manner = self._rng.choice(
            [(self._name(), os.O_CREAT)] * 4
            + [(self._name(), 0), (".", os.O_TMPFILE), (str(_path_of(self._file())), 0)]
        )
        self._files.append(os.open(name, flags | manner))

    def call_write(self) -> None:
        file, data = self._file(), self._data()
        if self._rng.random() < 0.5:
            count = os.write(file, data)
        else:
            count = os.pwrite(file, data, self._offset())
        self._wrote(file, data[:count])

    def call_pwritev2(self) -> None:
        file, data, flags = self._file(), self._data(), self._rng.choice(_RWF_FLAGS)
        buffer = ctypes.create_string_buffer(data)
        vector = (ctypes.c_size_t * 2)(ctypes.addressof(buffer), len(data))
        address = _BAD_ADDRESS if self._rng.random() < 0.1 else vector
        count = _LIBC.pwritev2(file, address, 1, ctypes.c_long(self._offset()), flags)
        has_sync_flag = bool(flags & (_RWF_DSYNC | _RWF_SYNC))
        self._wrote(file, data[: max(0, count)], has_sync_flag=has_sync_flag)

    def call_copy(self) -> None:
        file, data = self._file(), self._data()
        source, (drain, pipe) = os.open("../../source", os.O_RDWR | os.O_CREAT), os.pipe()
        try:
            os.pwrite(source, data, 0)
            os.write(pipe, data)
            match self._rng.randrange(3):
                case 0:
                    self._wrote(file, data[: os.sendfile(file, source, 0, len(data))])
                case 1:
                    count = os.splice(drain, file, len(data), offset_dst=self._offset())
                    self._wrote(file, data[:count])
                case _:  # A file system may share the blocks instead, so this promises nothing.
                    ends = ctypes.c_long(0), ctypes.c_long(self._offset())
                    old, new = map(ctypes.byref, ends)
                    _LIBC.copy_file_range(self._file(), old, file, new, len(data), 0)
        finally:
            for descriptor in (source, drain, pipe):
                os.close(descriptor)

    def call_mmap(self) -> None:
        file = self._file()
        with mmap.mmap(file, 0) as memory:
            memory.write(self._data()[: len(memory)])
            if self._rng.random() < 0.5:
                memory.flush()
                self._durable = os.fstat(file).st_ino, None

    def call_seek(self) -> None:
        os.lseek(self._file(), self._offset(), os.SEEK_SET)

    def call_ftruncate(self) -> None:
        os.truncate(self._rng.choice((self._file(), self._file(), self._name())), self._offset())

    def call_fallocate(self) -> None:
        span = ctypes.c_long(self._offset()), ctypes.c_long(self._length())
        _LIBC.fallocate(self._file(), self._rng.choice(_FALLOCATE_MODES), *span)

    call_fallocate_again = call_fallocate

    def call_sync(self) -> None:
        file = self._file()
        self._rng.choice((os.fsync, os.fdatasync))(file)
        self._durable = os.fstat(file).st_ino, None

    def call_sync_folder(self) -> None:
        folder = os.open(self._rng.choice((".", ".", "d", "e")), os.O_RDONLY)
        os.fsync(folder)
        self._durable = os.fstat(folder).st_ino, None
        os.close(folder)

    def call_rename(self) -> None:
        old, new, flags = self._name().encode(), self._name().encode(), self._rng.randrange(4)
        _LIBC.renameat2(-100, old, -100, new, flags)

    call_rename_again = call_rename

    def call_link(self) -> None:
        old = self._rng.choice((self._name(), _path_of(self._file()), _path_of(self._files[-1])))
        _LIBC.linkat(-100, os.fsencode(old), -100, self._name().encode(), 0x400)  # Follow it.

    def call_remove(self) -> None:
        self._rng.choice((os.unlink, os.rmdir))(self._name())

    def call_mkdir(self) -> None:
        Path(self._rng.choice("de")).mkdir(self._rng.choice((0o700, 0o750)))

    def call_set_attribute(self) -> None:
        target: int | str = self._rng.choice((self._file(), self._name()))
        if self._rng.random() < 0.3:
            os.chmod(target, self._rng.choice((0o700, 0o740)))  # noqa: PTH101
        else:
            os.setxattr(target, "user.a", self._rng.randbytes(4))


def _path_of(descriptor: int) -> Path:
    return Path(f"/proc/self/fd/{descriptor}")


def _content(descriptor: int) -> Content:
    status = os.fstat(descriptor)
    if not stat.S_ISDIR(status.st_mode):
        return os.pread(descriptor, status.st_size, 0)
    with os.scandir(descriptor) as entries:
        return {entry.name: entry.inode() for entry in entries}


def main(first_seed: int, count: int) -> None:
    top, threads = Path.cwd(), [ThreadPoolExecutor(1) for _ in range(2)]
    steps = {}
    for seed in range(first_seed, first_seed + count):
        os.chdir(top / str(seed))
        steps[seed] = Caller(seed).run(threads)
    (top.parent / "steps").write_bytes(pickle.dumps(steps))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
