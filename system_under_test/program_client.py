"""A client that hands each call to a program in any language; see ``hearsay docs clients``."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from hearsay.base.errors import HearsayError
from hearsay.histories.call import Call, Code, Indeterminate, Outcome
from hearsay.histories.cluster.assertions import is_sdk_banner
from hearsay.histories.journal import LINE_BYTES_MAX
from hearsay.system_under_test.assertion_files import OUTPUT_ENV_VAR
from hearsay.system_under_test.client_lines import READY_LINE, decode_outcome, encode_call, is_ready
from hearsay.system_under_test.command import Command
from hearsay.system_under_test.images.sandbox import host_command
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.processes.child import describe_exit
from hearsay.system_under_test.processes.piped import PipedProcess

LOG_FILE: Final = "clients.log"
"""The file beside the nodes' directories that receives the stderr of all client programs."""

_LINE_BYTES_MAX: Final = LINE_BYTES_MAX // 2
"""The journal must be able to hold the outcome, with more fields."""
_QUOTED_CHARS_MAX: Final = 200


class ProgramError(ConnectionError):
    """A client program cannot be started, or breaks the protocol; the run gets no verdict."""


class ProgramEnded(ConnectionError):
    """A client program has ended before it was ready."""


class ProgramClient:
    """A ``Client`` that starts your program, and exchanges lines of JSON with it.

    ``hearsay docs clients`` defines the lines.  For example::

        def connect(self, node: Node) -> Client:
            return ProgramClient(node, ["./client", f"{node.host}:{node.port()}"])
    """

    def __init__(self, node: Node, command: Sequence[object] | Command) -> None:
        """Prepare to run ``command`` as a client of ``node``, in Hearsay's working directory."""
        self._command = command if isinstance(command, Command) else Command(command)
        self._node = node
        argv: object = self._command.argv
        if (
            isinstance(argv, str)
            or not isinstance(argv, Sequence)
            or not (argv or self._command.image)
        ):
            raise TypeError(f"ProgramClient got {argv!r}, not a list of strings")
        self.log: Final = node.directory.parent / LOG_FILE
        self.silence: str | None = f"did not print and flush {READY_LINE} in time"
        """What the program did instead of answering; ``None`` once it has answered a call."""
        self._process: PipedProcess | None = None
        self._assertions: Path | None = None
        self._call_id = 0
        self._line = b""

    async def start(self) -> PipedProcess:
        """Start the program, and wait until it is ready.  Hearsay does this after ``connect``.

        Raises:
            ProgramError: It cannot be started, or its first line is wrong.
            ProgramEnded: It ended instead.
        """
        try:
            self._process = process = self._spawn()
        except (OSError, HearsayError) as error:
            problem = f"cannot start the client program in {Path.cwd()}: {error}"
            raise ProgramError(problem) from error
        if not await self._read_line(process):
            raise ProgramEnded(await self._describe_end(process))
        if not is_ready(self._line):
            raise self.reject_line(f"its first line must be {READY_LINE}")
        self.silence = "did not print and flush an outcome within --timeout"
        return process

    async def call(self, call: Call) -> Outcome:
        process = self._process or await self.start()  # A user's client may wrap this one.
        self._call_id += 1
        process.write(encode_call(self._call_id, call))
        if not await self._read_line(process):
            return Indeterminate(await self._describe_end(process), code=Code.CLIENT_CRASHED)
        self.silence = None
        try:
            return decode_outcome(self._call_id, self._line)
        except ValueError as error:
            raise self.reject_line(str(error)) from error

    async def close(self) -> None:
        if self._process is not None:
            await self._process.kill()
        if self._assertions is not None:
            self._node.assertions.release(self._assertions)

    def reject_line(self, problem: str) -> ProgramError:
        """Return the error for a ``problem`` with the program's latest line."""
        line = self._line.decode(errors="replace").rstrip()[:_QUOTED_CHARS_MAX]
        return ProgramError(
            f"the client program printed {line!r}: {problem}; see 'hearsay docs clients'"
        )

    def _spawn(self) -> PipedProcess:
        # In an image, all clients share this folder, and see no node's.
        directory = self._node.directory.with_name("clients")
        self._assertions = self._node.assertions.add(self._node.directory, "client", None)
        command = replace(
            self._command, env={OUTPUT_ENV_VAR: self._assertions, **self._command.env}
        )
        command = host_command(command, self._node.images, directory, [self._assertions])
        argv = [str(argument) for argument in command.argv]
        env = os.environ | {name: str(value) for name, value in command.env.items()}
        return PipedProcess(argv, env, self.log, _LINE_BYTES_MAX)

    async def _read_line(self, process: PipedProcess) -> bool:
        """Read the next line; return whether it is whole, which it is unless the program ended."""
        try:
            self._line = await process.stdout.readline()
            # The Antithesis SDK for Python prints its banner on stdout, and then an empty line.
            if is_sdk_banner(self._line.decode(errors="replace").rstrip()):
                self._line = (await process.stdout.readline()).removeprefix(b"\n")
                self._line = self._line or await process.stdout.readline()
        except ValueError as error:
            problem = f"the client program printed a line of over {_LINE_BYTES_MAX:,} bytes"
            raise ProgramError(problem) from error
        return self._line.endswith(b"\n")

    async def _describe_end(self, process: PipedProcess) -> str:
        end = describe_exit(await process.kill())
        if self.silence is not None:
            self.silence = end
        return f"the client program is gone (it {end}); see nodes/{LOG_FILE}"
