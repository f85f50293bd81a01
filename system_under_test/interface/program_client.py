"""A client that hands each call to a program in any language; see ``hearsay docs clients``."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

from hearsay.base.errors import HearsayError
from hearsay.histories.calls.call import Call, Code, Failed, Indeterminate, Outcome
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.settings import Clients
from hearsay.system_under_test.programs.assertion_files import OUTPUT_ENV_VAR
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.images.sandbox import host_command
from hearsay.system_under_test.programs.processes.piped import PipedProcess
from hearsay.system_under_test.programs.program_health import ProgramTimeouts
from hearsay.system_under_test.programs.program_pool import (
    ANSWER_BYTES_MAX,
    ProgramError,
    ProgramPool,
    ProgramSpec,
    RunningProgram,
    wrong_line,
)

LOG_FILE: Final = "clients.log"
"""The file beside the nodes' directories that receives the stderr of all client programs."""


class ProgramEnded(ConnectionError):
    """A client program has ended before it was ready."""


class ProgramClient:
    """A ``Client`` that exchanges lines of JSON with your program.

    ``hearsay docs clients`` defines the lines.  For example::

        def connect(self, node: Node) -> Client:
            return ProgramClient(node, ["./client", f"{node.host}:{node.port()}"])

    The program outlives this client: the node's next client with the same command takes it over.
    """

    def __init__(
        self, node: Node, command: Sequence[object] | Command, *, shared: bool = False
    ) -> None:
        """Prepare to run ``command`` as a client of ``node``, in the directory of the system file.

        Args:
            shared: True if the program works on many calls at once, and answers them in any order.
                One copy of it then serves all clients of ``node``.
        """
        command = command if isinstance(command, Command) else Command(command)
        argv: object = command.argv
        if isinstance(argv, str) or not isinstance(argv, Sequence) or not (argv or command.image):
            raise TypeError(f"ProgramClient got {argv!r}, not a list of strings")
        self._node = node
        self._spec = ProgramSpec(
            node=node.name, command=command, is_shared=shared, log=node.directory.parent / LOG_FILE
        )
        self._pool = node.programs or ProgramPool(ProgramTimeouts.of(Clients().connect_timeout_s))
        self._program: RunningProgram | None = None
        self._has_started_program = False
        self._line = b""

    async def start(self) -> RunningProgram:
        """Take over or start a program, and wait until it can take a call.

        Hearsay does this after ``connect``.

        Raises:
            ProgramError: It cannot be started, or has printed a wrong line.
            ProgramEnded: It ended before it was ready.
        """
        while True:
            self._release()
            program, self._has_started_program = self._pool.take(self._spec, self._spawn)
            self._program = program
            await program.wait_until_available()
            # Hearsay has stopped a program that took too long, so take or start another.
            if program.was_stopped:
                continue
            if not program.is_ready:
                raise ProgramEnded(await program.describe_end())
            # If a program that we took over has ended meanwhile, try another.
            if self._has_started_program or not program.has_ended:
                return program

    async def call(self, call: Call) -> Outcome:
        program = self._program
        if program is None or not program.is_available:  # A user's client may wrap this one.
            program = await self.start()
        if program.has_ended:
            return Failed(await program.describe_end(), code=self._code_of_end(program))
        answer = await program.call(call, self._node.process if self._spec.is_shared else None)
        if answer is None:
            return Indeterminate(await program.describe_end(), code=self._code_of_end(program))
        self._line = answer.line
        return answer.outcome

    async def close(self) -> None:
        self._release()
        if self._node.programs is None:  # Outside of ``connect``, no client would take it over.
            await self._pool.close()

    def reject_line(self, problem: str) -> ProgramError:
        """Return the error for a ``problem`` with the answer to this client's latest call."""
        return wrong_line(self._line, problem)

    def _release(self) -> None:
        if self._program is not None:
            self._pool.release(self._program)
            self._program = None

    def _code_of_end(self, program: RunningProgram) -> Code:
        # A program that is older than this client may have lost its connection in a fault that the
        # client never saw.  If it is really broken, the next one crashes, too.
        is_crash = self._has_started_program and not program.was_stopped
        return Code.CLIENT_CRASHED if is_crash else Code.CLIENT_GONE

    def _spawn(self) -> PipedProcess:
        node, cwd = self._node, self._node.system_directory
        try:
            assertions = node.assertions.add(node.directory, "client", None)
            command = prepare_command(node, self._spec.command, assertions)
            return PipedProcess(
                [str(argument) for argument in command.argv],
                env=os.environ | {name: str(value) for name, value in command.env.items()},
                cwd=cwd,
                log=self._spec.log,
                line_bytes_max=ANSWER_BYTES_MAX,
                on_end=partial(node.assertions.release, assertions),
            )
        except (OSError, HearsayError) as error:
            raise ProgramError(f"cannot start the client program in {cwd}: {error}") from error


def clients_directory(node: Node) -> Path:
    """Return the folder that all programs of clients share.  In an image, they see no node's."""
    return node.directory.with_name("clients")


def prepare_command(node: Node, command: Command, assertions: Path) -> Command:
    """Return the command that runs a program of a client of ``node``; see ``host_command``."""
    directory = clients_directory(node)
    command = command.with_sources(node.system_directory, directory)
    command = replace(command, env={OUTPUT_ENV_VAR: assertions, **command.env})
    return host_command(command, node.images, directory, [assertions])
