"""Give each program that a run starts a file for its assertions, and watch them for violations."""

from __future__ import annotations

import itertools
import os
import pwd
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from msgspec import structs

from hearsay.base.files import wrap_os_errors
from hearsay.base.names import NodeId
from hearsay.histories.cluster.assertions import ASSERTIONS_SUFFIX, Assertion, parse_assertion
from hearsay.histories.cluster.event import Program

OUTPUT_ENV_VAR: Final = "ANTITHESIS_SDK_LOCAL_OUTPUT"


@dataclass(slots=True)
class _WatchedFile:
    """The file of one program; ``context`` has the lines that are shown with its violations."""

    node: NodeId
    program: Program
    follower: AssertionFollower
    context: tuple[str, ...] = ()
    has_ended: bool = False
    is_read_to_end: bool = False


class AssertionFiles:
    """The files of one run.  Programs cannot share one, because most SDKs truncate it.

    Any thread may call ``add`` and ``release``: they change the containers only in atomic steps.
    """

    def __init__(self) -> None:
        self._numbers: dict[str, Iterator[int]] = {}
        self._files: dict[Path, _WatchedFile] = {}

    def add(self, directory: Path, program: Program, user: str | None) -> Path:
        """Return a new file for a ``program`` that ``user`` runs for the node in ``directory``."""
        node = NodeId(directory.name)
        prefix = node if program == "node" else f"{node}.{program}"
        number = next(self._numbers.setdefault(prefix, itertools.count(1)))
        path = directory.with_name(f"{prefix}.{number}{ASSERTIONS_SUFFIX}")
        if user is not None:  # That user may not create files here.
            account = pwd.getpwnam(user)
            with wrap_os_errors(path):
                path.touch()
                os.chown(path, account.pw_uid, account.pw_gid)
        self._files[path] = _WatchedFile(node, program, AssertionFollower(path))
        return path

    def release(self, path: Path, context: tuple[str, ...] = ()) -> None:
        """Note that the program of ``path`` has ended, so that the file need not be watched.

        The lines of ``context`` are shown with its violations.
        """
        file = self._files[path]
        file.context = context
        file.has_ended = True

    def new_violations(self) -> list[tuple[NodeId, Assertion]]:
        """Return the violations since the last call; raise ``EnvironmentFailure`` if that fails."""
        violations = []
        for file in self._files.copy().values():
            has_ended = file.has_ended  # It may end while we read, and must then be read again.
            # A test is read only when it has ended, so that its output can be shown.  A run may
            # have thousands of them.
            is_running_test = file.program == "test" and not has_ended
            if file.is_read_to_end or is_running_test:
                continue

            for assertion in file.follower.new_violations():
                shown = structs.replace(assertion, program=file.program, context=file.context)
                violations.append((file.node, shown))
            file.is_read_to_end = has_ended
        return violations

    def close(self) -> None:
        """Delete the files that stayed empty; the others can still be read."""
        for file in self._files.copy().values():
            file.has_ended = True
            file.is_read_to_end = False  # A program may have left a daemon behind, which wrote on.
            file.follower.delete_if_empty()


def count_true_assertions(path: Path) -> int:
    """Return how many true assertions are in the file of a program that has ended by itself.

    Raises:
        ValueError: A line is malformed.
    """
    with wrap_os_errors(path), suppress(FileNotFoundError), path.open("rb") as file:
        assertions = map(parse_assertion, file)
        return sum(assertion is not None and assertion.is_true for assertion in assertions)
    return 0


class AssertionFollower:
    """Reads one file as it grows; it need not exist."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0
        self._last_line = b""
        self._reported: set[str] = set()

    def new_violations(self) -> Iterator[Assertion]:
        """Yield the first violation of each assertion, once its record is complete."""
        for line in self._new_lines():
            try:
                assertion = parse_assertion(line)
            except ValueError:  # The check of the run warns of it, unless it is the torn last line.
                continue
            if assertion and assertion.is_violated and assertion.message not in self._reported:
                self._reported.add(assertion.message)
                yield assertion

    def delete_if_empty(self) -> None:
        with suppress(OSError):
            if not self._path.stat().st_size:
                self._path.unlink()

    def _new_lines(self) -> list[bytes]:
        with wrap_os_errors(self._path), suppress(FileNotFoundError), self._path.open("rb") as file:
            file.seek(self._offset - len(self._last_line))
            was_rewritten = file.read(len(self._last_line)) != self._last_line
            if was_rewritten:
                # The node's command has run a second program, whose SDK began the file anew.
                file.seek(0)
                self._offset, self._last_line = 0, b""

            *lines, rest = file.read().split(b"\n")
            if lines:
                self._offset += sum(len(line) + 1 for line in lines)
                self._last_line = lines[-1] + b"\n"
            # The rest may lack only its newline.  It is read again, since it may also be half done.
            return [*lines, rest]
        return []
