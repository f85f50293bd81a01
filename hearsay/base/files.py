"""Read, write and hash the harness's files."""

from __future__ import annotations

import errno
import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import file_digest
from io import BufferedReader
from pathlib import Path
from threading import get_ident
from typing import Final

import msgspec

from hearsay.base import saved_text
from hearsay.base.errors import BadInput, EnvironmentFailure, HearsayError

SAVED_FILE_BYTES_MAX: Final = 4 * 2**20
"""The largest file that ``read_saved_text`` reads; TOML of this size takes seconds to parse."""


def short_path(path: Path) -> Path:
    """Return ``path`` relative to the current directory if it lies below it, for messages."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path


def is_inside(path: Path, folder: Path) -> bool:
    """Return whether ``path`` still lies in ``folder`` when all links are followed."""
    # ``Path.resolve`` would raise if links form a loop.
    return Path(os.path.realpath(path)).is_relative_to(os.path.realpath(folder))


def confined(path: Path) -> Path:
    """Return ``path``; raise ``BadInput`` if it is a link that leads out of its folder."""
    if os.path.islink(path) and not is_inside(path, path.parent):  # noqa: PTH114  It never raises.
        raise BadInput(f"{path} is a link out of its folder; replace it with the file itself")
    return path


@contextmanager
def wrap_os_errors(
    path: Path, error_type: type[HearsayError] = EnvironmentFailure
) -> Iterator[None]:
    """Convert an ``OSError`` to the exception class ``error_type``, naming ``path``."""
    try:
        yield
    except OSError as error:
        raise error_type(f"{path}: {error.strerror or error}") from error


def open_input(path: Path) -> BufferedReader:
    """Open a file that a user has named or may have replaced; raise ``OSError``.

    A plain ``open`` of a named pipe would wait for ever if nobody writes to it.
    """
    file = open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK))  # noqa: SIM115
    os.set_blocking(file.fileno(), True)
    if path.is_fifo() and not file.peek():
        file.close()
        raise OSError(errno.ENXIO, "nothing writes to this pipe; name a file instead")
    return file


def read_input(path: Path) -> bytes:
    """Return the contents of a file, as ``open_input`` opens it; raise ``OSError``."""
    with open_input(path) as file:
        return file.read()


def read_saved_text(path: Path) -> str:
    """Return the text of a file that a person has saved, such as a schedule.

    Raises:
        BadInput: The file cannot be read, is too large, or is not UTF-8; the message names it.
    """
    with wrap_os_errors(path, BadInput), open_input(path) as file:
        content = file.read(SAVED_FILE_BYTES_MAX + 1)
    if len(content) > SAVED_FILE_BYTES_MAX:
        raise BadInput(f"{path}: the file is larger than {SAVED_FILE_BYTES_MAX // 2**20} MiB")

    try:
        return saved_text.decode(content)
    except saved_text.NotText as error:
        raise BadInput(f"{path}:{error.location.line}: {error.problem}") from error


def digest_of(path: Path) -> str:
    """Return the first 128 bits of a file's SHA-256, in hexadecimal; raise ``OSError``."""
    with path.open("rb") as file:
        return file_digest(file, "sha256").hexdigest()[:32]


def write_atomically(path: Path, data: bytes) -> None:
    """Write a file atomically.  If ``path`` is a link, replace the link and leave its target alone.

    Raises:
        OSError: The file cannot be written; an older one is then unchanged.
    """
    temporary = path.with_name(f".hearsay.{os.getpid()}.{get_ident()}")
    try:
        temporary.unlink(missing_ok=True)
        temporary.write_bytes(data)
        temporary.replace(path)
    finally:
        temporary.unlink(missing_ok=True)


def read_json[Value](path: Path, value_type: type[Value]) -> Value:
    """Decode another program's JSON file; raise ``BadInput`` if it is missing or malformed."""
    try:
        return msgspec.json.decode(read_input(path), type=value_type)
    except OSError as error:
        raise BadInput(f"{path}: {error.strerror}") from error
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadInput(f"{path}: {error}") from error


@contextmanager
def lock_folder(folder: Path) -> Iterator[int]:
    """Yield a descriptor of ``folder``; raise ``OSError`` if it is locked already, or a link."""
    fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield fd
    finally:
        os.close(fd)
