"""Read TOML files as typed values, with errors that name file, line and field."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

from hearsay.base.durations import parse_duration
from hearsay.base.errors import BadInput
from hearsay.base.files import read_saved_text
from hearsay.base.names import FieldPath
from hearsay.base.toml_lines import MalformedToml, line_of, parse
from hearsay.histories.journal.validation import parse_validation_error


class TomlFile:
    """The text of a TOML file, with methods to decode it and to report errors in it."""

    def __init__(self, path: Path) -> None:
        """Read the file; raise ``BadInput`` if that fails."""
        self.path = path
        self.text = read_saved_text(path)

    def decode[Value](self, kind: type[Value], durations: Iterable[tuple[str, str]] = ()) -> Value:
        """Decode the file as the type ``kind``; raise ``BadInput`` if it is malformed.

        ``durations`` has (table, key) for each number of seconds that may also be written as "5m".
        """
        try:
            data = parse(self.text)
            for name, key in durations:
                if isinstance(table := data.get(name), dict) and isinstance(table.get(key), str):
                    table[key] = self._parse_seconds((name, key), table[key])
            return msgspec.convert(data, kind, str_keys=True)
        except MalformedToml as error:
            if error.field:
                raise self.error_at(error.field, error.problem) from error
            raise BadInput(f"{self.path}:{error.line}: not TOML: {error.problem}") from error
        except msgspec.ValidationError as error:
            field, problem = parse_validation_error(error, kind)
            raise self.error_at(field, problem) from error

    def error_at(self, field: FieldPath, problem: str) -> BadInput:
        """Return the error to raise for ``problem``; it names the file, the line and the field."""
        name = "".join(f"[{part + 1}]" if isinstance(part, int) else f".{part}" for part in field)
        message = f"{name.lstrip('.')}: {problem}" if name else problem
        return BadInput(f"{self.path}:{line_of(self.text, field)}: {message}")

    def _parse_seconds(self, field: FieldPath, text: str) -> float:
        try:
            return parse_duration(text)
        except BadInput as error:
            raise self.error_at(field, str(error)) from error
