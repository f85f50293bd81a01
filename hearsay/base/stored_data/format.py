"""The format of one kind of stored file: its versions, and the way from each to today's.

A stored document is a JSON object that begins with its version: ``{"schema_version": 3, ...}``.
A file of JSON lines has the *version line* ``{"schema_version": 2}`` first.  A file that names no
version has its format's first one.

This module is pure: it does no input or output.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import msgspec
from msgspec import Struct

from hearsay.base.stored_data.migrations import unchanged

VERSION_FIELD: Final = "schema_version"

type Migration = Callable[[Any], Any]
"""A function that turns the decoded JSON of one version into that of the next.

It gets a whole document, or one line of a file of lines.  It must not change its argument, and
returns that very object if there is nothing to convert.
"""

_NOT_JSON: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


class UnknownVersion(Exception):
    """This Hearsay cannot read that version of a format.  The text does not name the file."""


class _Versioned(Struct):
    """The one field that every version of every format has in common."""

    schema_version: Any = None


class _VersionLine(Struct, forbid_unknown_fields=True):
    schema_version: Any


class Format(Struct, frozen=True, kw_only=True):
    """A kind of stored file.

    Attributes:
        first_version: The oldest version that was released.
        migrations: One for each later version, the oldest first.
    """

    first_version: int = 1
    migrations: tuple[Migration, ...] = ()

    @property
    def version(self) -> int:
        """Return the version that this Hearsay writes."""
        return self.first_version + len(self.migrations)

    @property
    def version_line(self) -> bytes:
        return self.encode({}) + b"\n"

    def encode(self, value: object) -> bytes:
        """Return the struct ``value`` as a document on one line."""
        fields = msgspec.to_builtins(value, str_keys=True)
        return msgspec.json.encode({VERSION_FIELD: self.version, **fields})

    def decode(self, document: bytes, value_type: Any) -> Any:
        """Return the value in a document of any known version.

        Raises:
            UnknownVersion: Nothing else of the document has been looked at.
            msgspec.DecodeError, UnicodeDecodeError, RecursionError: It is malformed.
        """
        upgraded = self.upgrade(document, self.version_of(document))
        return msgspec.json.decode(upgraded, type=value_type)

    def version_of(self, document: bytes) -> int:
        """Return the version of a document, or raise ``UnknownVersion``."""
        try:
            stated = msgspec.json.decode(document, type=_Versioned).schema_version
        except _NOT_JSON:
            stated = None  # If it is malformed, decoding the rest gives the better error.
        return self.known_version(stated)

    def known_version(self, stated: object) -> int:
        """Return the version of a file that states this one, or raise ``UnknownVersion``."""
        if stated is None:
            return self.first_version
        if type(stated) is not int or stated < self.first_version:
            raise UnknownVersion(
                f"no release of Hearsay has written {VERSION_FIELD} {stated!r:.40}"
            )
        if stated > self.version:
            raise UnknownVersion(
                f"a newer version of Hearsay wrote this file ({VERSION_FIELD} {stated}, but this"
                f" one reads up to {self.version}); update Hearsay to read it"
            )
        return stated

    def needs_conversion(self, version: int) -> bool:
        """Return whether data of ``version`` may mean something else than they would today."""
        later = self.migrations[version - self.first_version :]
        return any(migration is not unchanged for migration in later)

    def upgrade(self, text: bytes, version: int) -> bytes:
        """Return a document or a line of ``version`` in today's format; raise as ``migrate``."""
        if version == self.version:
            return text
        try:
            old = msgspec.json.decode(text)
        except _NOT_JSON:
            return text  # Its reader says what is wrong, or leaves out a torn line.

        new = self.migrate(old, version)
        if new is old:
            return text
        newline = b"\n" if text.endswith(b"\n") else b""
        return msgspec.json.encode(new) + newline

    def migrate(self, data: Any, version: int) -> Any:
        """Convert decoded data of ``version``; raise ``msgspec.ValidationError`` if malformed."""
        try:
            for migration in self.migrations[version - self.first_version :]:
                data = migration(data)
        except (LookupError, TypeError, AttributeError, ValueError, ArithmeticError) as error:
            problem = f"{type(error).__name__}: {error}"
            raise msgspec.ValidationError(
                f"it lacks the form of {VERSION_FIELD} {version} ({problem})"
            ) from error

        if isinstance(data, dict) and VERSION_FIELD in data:
            return data | {VERSION_FIELD: self.version}
        return data


def is_version_line(line: bytes) -> bool:
    try:
        msgspec.json.decode(line, type=_VersionLine)
    except _NOT_JSON:
        return False
    return True
