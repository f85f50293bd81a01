"""The errors of this package.  Every message is one line."""

from __future__ import annotations

from hearsay.base.printable import printable


class HistoryError(Exception):
    """The base class of the errors in reading or writing a history."""

    def __reduce__(self) -> tuple[object, ...]:
        # Unpickling would call the constructor with the message, which no subclass takes.
        return type(self).__new__, (type(self), *self.args), vars(self)


class MalformedHistory(HistoryError, ValueError):
    """A history breaks a rule of its format.  This is bad input, not a bug in Hearsay.

    Attributes:
        problem: The message, without the location.
        file: The file that it was read from, if any.
        line: The line in that file, counted from 1.
        column: The column in that line, counted from 1.
        field: The name of the offending field.
        op: The index of the operation that breaks an invariant of ``Op``.
    """

    def __init__(
        self,
        problem: str,
        *,
        file: str | None = None,
        line: int | None = None,
        column: int | None = None,
        field: str | None = None,
        op: int | None = None,
    ) -> None:
        at = [f"{what} {number}" for what, number in (("line", line), ("column", column)) if number]
        location = []
        if file:
            location.append(file)
        if at:
            location.append(", ".join(at))
        if field:
            location.append(f"field {field!r}")
        super().__init__(printable(": ".join([*location, " ".join(problem.splitlines())])))
        self.problem = problem
        self.file = file
        self.line = line
        self.column = column
        self.field = field
        self.op = op


class UnsupportedValue(HistoryError, TypeError):
    """A call or a value of the user's cannot be recorded."""


class UnreadableHistory(HistoryError):
    """A file cannot be opened or read: wrong path, no permission, bad disk."""

    def __init__(self, file: str, reason: str) -> None:
        super().__init__(f"{file}: cannot be read: {reason}")
        self.file = file


class UnwritableHistory(HistoryError):
    """A line could not be written: the disk is full, permission is missing, or the file exists."""

    def __init__(self, file: str, reason: str) -> None:
        super().__init__(f"{file}: cannot be written: {reason}")
        self.file = file
