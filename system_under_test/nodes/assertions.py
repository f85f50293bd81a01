"""Give each start of a node a file for its assertions, and watch the files for violations."""

from __future__ import annotations

import os
import pwd
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

from hearsay.base.files import wrap_os_errors
from hearsay.base.names import NodeId
from hearsay.histories.cluster.assertions import ASSERTIONS_SUFFIX, Assertion, parse_assertion
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.nodes.hooks import LaunchOptions, NodeHooks
from hearsay.system_under_test.processes.child import ChildProcess

OUTPUT_ENV_VAR: Final = "ANTITHESIS_SDK_LOCAL_OUTPUT"


class AssertionFiles(NodeHooks):
    """The files of one run.  Starts cannot share one, because most SDKs truncate it."""

    def __init__(self) -> None:
        self._nodes: dict[str, Node] = {}
        self._starts = Counter[NodeId]()  # A wipe resets ``Node.starts``.
        self._followers: dict[NodeId, AssertionFollower] = {}
        self._pending: list[tuple[NodeId, Assertion]] = []

    def prepare(self, node: Node) -> None:
        self._nodes[node.name] = node

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[LaunchOptions]:
        del process
        if (previous := self._followers.get(node)) is not None:
            self._catch_up(node)
            previous.delete_if_empty()
        self._starts[node] += 1
        info = self._nodes[node]
        path = info.directory.with_name(f"{node}.{self._starts[node]}{ASSERTIONS_SUFFIX}")
        self._followers[node] = AssertionFollower(path)
        if info.user is not None:  # That user may not create files here.
            account = pwd.getpwnam(info.user)
            with wrap_os_errors(path):
                path.touch()
                os.chown(path, account.pw_uid, account.pw_gid)
        yield LaunchOptions(environment={OUTPUT_ENV_VAR: str(path)}, files=[path])

    def new_violations(self) -> list[tuple[NodeId, Assertion]]:
        """Return the violations since the last call; raise ``EnvironmentFailure`` if that fails."""
        for node in self._followers:
            self._catch_up(node)
        violations, self._pending = self._pending, []
        return violations

    def close(self) -> None:
        """Delete the files that stayed empty; the others can still be read."""
        for follower in self._followers.values():
            follower.delete_if_empty()

    def _catch_up(self, node: NodeId) -> None:
        self._pending += ((node, it) for it in self._followers[node].new_violations())


class AssertionFollower:
    """Reads one file as it grows; it need not exist."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._offset = 0
        self._last_line = b""
        self._reported: set[str] = set()

    def new_violations(self) -> Iterator[Assertion]:
        """Yield the first violation of each assertion, once its line is complete."""
        for line in self._new_lines():
            try:
                assertion = parse_assertion(line)
            except ValueError:  # The check of the run warns of it.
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
            if file.read(len(self._last_line)) != self._last_line:
                # The node's command has run a second program, whose SDK began the file anew.
                self._offset, self._last_line = file.seek(0), b""
            if lines := file.read().split(b"\n")[:-1]:
                self._offset += sum(len(line) + 1 for line in lines)
                self._last_line = lines[-1] + b"\n"
            return lines
        return []
