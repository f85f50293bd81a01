"""Read and write the stored files that hold one JSON document."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import msgspec

from hearsay.base.errors import BadInput
from hearsay.base.files import read_input, wrap_os_errors, write_atomically
from hearsay.base.stored_data.format import Format, UnknownVersion


def read_document[Value](path: Path, file_format: Format, value_type: type[Value]) -> Value:
    """Read a file of any known version.

    Raises:
        BadInput: The file is missing, malformed, or of an unknown version.
    """
    with wrap_os_errors(path, BadInput):
        document = read_input(path)
    try:
        value: Value = file_format.decode(document, value_type)
    except (UnknownVersion, msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise BadInput(f"{path}: {error}") from error
    return value


def indented(file_format: Format, value: object) -> bytes:
    """Return the contents of the file that holds ``value``, indented for people."""
    return msgspec.json.format(file_format.encode(value), indent=2) + b"\n"


def write_document(path: Path, file_format: Format, value: object) -> None:
    """Write the struct ``value`` atomically.

    Raises:
        BadInput: There is a file of an unknown version at ``path``; it is left as it is.
        OSError: The file cannot be written; an older one is then unchanged.
    """
    require_known_version(path, file_format)
    write_atomically(path, indented(file_format, value))


def require_known_version(path: Path, file_format: Format) -> None:
    """Raise ``BadInput`` if ``path`` is a file of an unknown version, which must stay."""
    # A link is replaced, and its target stays.  It may be a stranger's, and so is not followed.
    if path.is_symlink() or not path.is_file():
        return
    try:
        with suppress(OSError):
            file_format.version_of(path.read_bytes())
    except UnknownVersion as error:
        raise BadInput(f"{path}: {error}") from error
