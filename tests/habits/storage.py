"""The ways in which the store makes its sets durable.  Each is correct by POSIX and Linux's manual.

All state is in the file ``data``, so that threads and processes can serve alike.  Each line is a
checksum and some (key, element) pairs.  Only the last line can be unfinished.
"""

from __future__ import annotations

import ctypes
import fcntl
import json
import mmap
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from zlib import crc32

type Pairs = set[tuple[str, int]]

APPENDING = ("fsync", "fdatasync", "dsync", "rwf-dsync", "no-append", "punch", "truncate", "mapped")
REPLACING = ("rename", "tmpfile", "xattr")
DATA, NEW = Path("data"), Path("data.new")
_LIBC = ctypes.CDLL(None, use_errno=True)
_RWF_DSYNC, _RWF_NOAPPEND = 0x2, 0x20
_PUNCH_HOLE_AND_KEEP_SIZE = 3
_PAGE = 4096


def _line(pairs: Pairs) -> bytes:
    text = json.dumps(sorted(pairs)).encode()
    return b"%d %s\n" % (crc32(text), text)


@contextmanager
def _opened(path: Path | str, flags: int) -> Iterator[int]:
    file = os.open(path, flags, 0o644)
    try:
        yield file
    finally:
        os.close(file)


def _write_at(file: int, data: bytes, offset: int, flags: int = 0) -> None:
    while data:  # A disk that fills up takes a part.
        # Not every build of Python passes flags to pwritev2.
        vector = (ctypes.c_void_p * 2)(
            ctypes.cast(ctypes.c_char_p(data), ctypes.c_void_p), len(data)
        )
        if (count := _LIBC.pwritev2(file, vector, 1, ctypes.c_long(offset), flags)) < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        data, offset = data[count:], offset + count


class Storage:
    """The file of one node.  Without ``syncs``, it never makes an addition durable."""

    def __init__(self, writes: str, *, probes: bool, syncs: bool) -> None:
        self._writes, self._probes, self._syncs = writes, probes, syncs

    @contextmanager
    def locked(self) -> Iterator[None]:
        with _opened(".", os.O_RDONLY) as directory:
            fcntl.flock(directory, fcntl.LOCK_EX)
            yield

    def recover(self) -> None:
        """Write everything anew, since the last process may have died before a sync."""
        pairs, _ = self.load() if DATA.exists() else (set(), 0)
        self._replace(pairs, syncs=True)

    def load(self) -> tuple[Pairs, int]:
        """Return the pairs, and the offset at which they end; raise ``OSError`` if damaged."""
        pairs: Pairs = set()
        end, content = 0, DATA.read_bytes()
        for line in content.splitlines(keepends=True):
            checksum, _, text = line.partition(b" ")
            if not line.endswith(b"\n") or checksum != b"%d" % crc32(text[:-1]):
                break
            pairs.update(map(tuple, json.loads(text)))
            end += len(line)

        is_whole = 0 < end == len(content)
        if self._writes == "xattr":
            is_whole = is_whole and os.getxattr(DATA, "user.crc") == b"%d" % crc32(content)
        if self._writes in REPLACING and not is_whole and self._syncs:
            raise OSError("the data are corrupt")
        return pairs, end

    def add(self, added: Pairs) -> Pairs:
        """Store ``added``, and return all pairs."""
        pairs, end = self.load()
        if added <= pairs:
            return pairs
        if self._probes:  # This fails, and so changes nothing.
            with suppress(FileExistsError):
                os.open(DATA, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_TRUNC)
        if self._writes in REPLACING:
            self._replace(pairs | added, syncs=self._syncs)
        else:
            self._append(_line(added - pairs), end)
        return pairs | added

    def _replace(self, pairs: Pairs, *, syncs: bool) -> None:
        NEW.unlink(missing_ok=True)
        is_unnamed, line = self._writes == "tmpfile", _line(pairs)
        path, flags = (Path(), os.O_TMPFILE) if is_unnamed else (NEW, os.O_CREAT)
        with _opened(path, flags | os.O_WRONLY) as file, _opened(".", os.O_RDONLY) as directory:
            _write_at(file, line, 0)
            if self._writes == "xattr":
                os.setxattr(file, "user.crc", b"%d" % crc32(line))
            if syncs:
                os.fsync(file)
            if is_unnamed:
                os.link(f"/proc/self/fd/{file}", NEW, dst_dir_fd=directory, follow_symlinks=True)
            NEW.replace(DATA)
            if syncs:
                os.fsync(directory)

    def _append(self, line: bytes, end: int) -> None:
        writes, new_end = self._writes, end + len(line)
        flags = os.O_DSYNC if writes in ("dsync", "truncate") and self._syncs else 0
        flags |= os.O_APPEND if writes in ("fsync", "no-append") else 0
        with _opened(DATA, os.O_RDWR | flags) as file:
            if writes in ("punch", "truncate", "mapped", "no-append"):
                os.posix_fallocate(file, 0, (new_end // _PAGE + 3) * _PAGE)

            if writes == "mapped":
                with mmap.mmap(file, 0) as memory:
                    memory[end:new_end] = line
                    if self._syncs:
                        memory.flush()
            elif writes == "rwf-dsync":
                _write_at(file, line, end, _RWF_DSYNC if self._syncs else 0)
            else:
                _write_at(file, line, end, _RWF_NOAPPEND if writes == "no-append" else 0)

            if self._syncs and writes in ("fsync", "punch", "no-append"):
                os.fsync(file)
            elif self._syncs and writes == "fdatasync":
                os.fdatasync(file)

            # These give back room behind the data, so they need no sync.
            if writes == "truncate":
                os.ftruncate(file, new_end)
            elif writes == "punch":
                hole = map(ctypes.c_long, ((new_end // _PAGE + 1) * _PAGE, _PAGE))
                _LIBC.fallocate(file, _PUNCH_HOLE_AND_KEEP_SIZE, *hole)
