"""A workload that consists of a user's own test programs, and the client that runs them."""

from __future__ import annotations

import asyncio
import os
import random
import shlex
import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, TypeAlias

from hearsay.base.errors import HearsayError
from hearsay.base.user_errors import wrap_user_errors
from hearsay.checker.by_workload.programs import ProgramsChecker
from hearsay.checker.interface.base import Checker
from hearsay.histories.calls.call import Call, Indeterminate, Outcome
from hearsay.histories.calls.program_runs import ProgramResult, RunFinalProgram, RunProgram
from hearsay.histories.cluster.assertions import without_sdk_banner
from hearsay.histories.cluster.log_lines import decode_log
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.program_client import clients_directory, prepare_command
from hearsay.system_under_test.interface.settings import require_positive
from hearsay.system_under_test.programs.assertion_files import count_true_assertions
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.processes.piped import GuardedProcess
from hearsay.system_under_test.programs.program_pool import ProgramError
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import (
    PENDING,
    Calls,
    Completion,
    Context,
    Decision,
    Generator,
    Invoke,
)
from hearsay.workloads.generators.rng import RngState, next_random, rng_state_from

_Fixed: TypeAlias = Sequence[object] | Command
TestCommand: TypeAlias = _Fixed | Callable[[Node, Sequence[Node]], _Fixed]

EXIT_UNAVAILABLE: Final = 75
"""The exit code of a program that could not reach the system; it is EX_TEMPFAIL in sysexits.h."""
_EXITS_NOT_STARTED: Final = (126, 127)
"""Shells and our guard exit with these codes if they cannot execute or find a program."""
_SCRIPT_SUFFIXES: Final = (".py", ".sh", ".js", ".mjs", ".ts", ".rb", ".pl", ".php", ".lua")
_SEED_BITS: Final = 48
"""Seeds of this size hardly ever repeat in a run, and JSON and JavaScript still hold them."""
_TAIL_LINES: Final = 10
_TAIL_BYTES: Final = 2_000


class Programs(Workload):
    """Your own test programs, which run again and again while faults are injected.

    For example::

        class Bank(System):
            workloads = (Programs({"transfer": ["./transfer"]}, final=["./audit"]),)

    The system then needs no ``connect``.  Each of the ``--concurrency`` clients runs one program at
    a time.  The run is invalid if a program violates an assertion, or ends with an exit code other
    than 0.  A repeated program may also end with 75, to say that the system was unavailable.
    ``hearsay docs system-file`` lists the environment variables that the programs get.
    """

    name = "programs"
    checker_state = ()  # Its checker reads none of its attributes, so a run need not record them.
    has_final_check = True

    def __init__(
        self,
        repeated: Mapping[str, TestCommand],
        *,
        final: TestCommand | None = None,
        timeout_s: float = 10,
    ) -> None:
        """Name the programs; they run in the directory of the system file.

        Each is a list of arguments, a ``Command``, or a function that returns one of these.  Such a
        function gets the client's node and all nodes, as ``System.connect`` does.

        Args:
            repeated: The programs that take turns during the run, by names of your choice.
            final: A program that runs once and alone, when the system has recovered.  It may take
                ``System.recovery_timeout_s``.
            timeout_s: The seconds after which a repeated program is killed, unless ``--timeout`` is
                longer.  Its outcome is then unknown, which is no failure.
        """
        given: object = repeated
        if not (isinstance(given, Mapping) and given and all(type(name) is str for name in given)):
            raise ValueError(
                f"Programs got {given!r}, but needs a dict that gives each command a name, such as"
                ' {"transfer": ["./transfer", "--fast"]}'
            )
        commands = list(repeated.values())
        if final is not None:
            commands.append(final)
        for command in commands:
            if not callable(command):
                _as_command(command)  # This raises an error if it is malformed.
        require_positive("Programs.timeout_s", timeout_s)
        self.repeated = dict(repeated)
        self.final = final
        self.call_timeout_s = timeout_s

    @property
    def checkers(self) -> Sequence[Checker]:
        return (ProgramsChecker(has_final=self.final is not None),)

    def generator(self, rng: random.Random) -> Generator:
        return _Rounds(tuple(self.repeated), {}, rng_state_from(rng))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        # The driver may ask several times, but the final program runs once.
        if self.final is None or any(isinstance(call, RunFinalProgram) for call in calls):
            return Calls(())

        # This method gets no ``rng``, so the seed is derived from that of the first call.
        first_seed = next((call.seed for call in calls if isinstance(call, RunProgram)), 0)
        return Calls([RunFinalProgram(random.Random(first_seed).getrandbits(_SEED_BITS))])

    def connect_client(self, node: Node, nodes: Sequence[Node]) -> ProgramRunner:
        """Return the client of this workload; Hearsay uses it in place of the system's own."""
        return ProgramRunner(self, node, nodes)


@dataclass(frozen=True, slots=True)
class _Rounds:
    """Each node gets all programs in a random order, again and again.

    So even a short time before the first fault shows which programs a node can serve.
    """

    names: tuple[str, ...]
    remaining_by_node: Mapping[int, tuple[str, ...]]
    rng_state: RngState

    def next(self, context: Context) -> tuple[Decision, Generator]:
        if not context.free:
            return PENDING, self

        # After an unknown outcome, process p goes on as p + concurrency, at the same node.
        worker = context.free[0] % context.concurrency
        node = worker % context.nodes

        # The low bits of one random number seed the program, and the high bits choose it.
        number, rng_state = next_random(self.rng_state)
        choice, seed = divmod(number, 2**_SEED_BITS)
        remaining = list(self.remaining_by_node.get(node) or self.names)  # Or a new round begins.
        name = remaining.pop(choice % len(remaining))
        remaining_by_node = {**self.remaining_by_node, node: tuple(remaining)}
        step = Invoke(context.free[0], RunProgram(name, seed))
        return step, _Rounds(self.names, remaining_by_node, rng_state)

    def update(self, completion: Completion) -> Generator:
        del completion
        return self


class ProgramRunner:
    """A ``Client`` that runs one test program for each call."""

    def __init__(self, programs: Programs, node: Node, nodes: Sequence[Node]) -> None:
        self._programs = programs
        self._node = node
        self._nodes = nodes
        self._run: asyncio.Task[Outcome] | None = None
        self._process: GuardedProcess | None = None

    async def call(self, call: Call) -> Outcome:
        """Run the program of ``call``; if this is cancelled, ``close`` must follow.

        Raises:
            ProgramError: The program cannot be started.
        """
        assert isinstance(call, RunProgram | RunFinalProgram), call
        node = self._node
        # The harness watches this file for violations, until ``_finish`` releases it.
        assertions = node.assertions.add(node.directory, program="test", user=None)
        log = assertions.with_suffix(".log")
        try:
            command = self._command_for(call)
            self._process = _start(node, command, assertions, log)
        except (OSError, HearsayError) as error:
            raise ProgramError(
                f"cannot start a test program in {node.system_directory}: {error}"
            ) from error
        # A time-out cancels this call, but ``_finish`` must still read the program's assertions.
        self._run = asyncio.create_task(self._finish(self._process, call, command, assertions, log))
        return await asyncio.shield(self._run)

    async def close(self) -> None:
        """Kill the program, if it still runs, with all that it has started."""
        if self._process is not None and self._run is not None:
            self._process.begin_kill()
            await asyncio.wait([self._run])

    def _command_for(self, call: RunProgram | RunFinalProgram) -> Command:
        node, programs = self._node, self._programs
        given: object = programs.final
        if isinstance(call, RunProgram):  # The harness may have put a prefix before each key.
            given = programs.repeated[call.key.removeprefix(node.prefix)]
        if callable(given):
            function = given
            with wrap_user_errors("the function that returns its command", function):
                given = _as_command(function(node, self._nodes))
        command = _as_command(given)
        variables = {
            "HEARSAY_SEED": call.seed,
            "HEARSAY_ADDRESS": f"{node.host}:{node.port()}",
            "HEARSAY_ADDRESSES": ",".join(f"{peer.host}:{peer.port()}" for peer in self._nodes),
            "HEARSAY_DIRECTORY": clients_directory(node),
        }
        return replace(command, env={**variables, **command.env})

    async def _finish(
        self, process: GuardedProcess, call: Call, command: Command, assertions: Path, log: Path
    ) -> Outcome:
        status = await process.wait()
        argv = shlex.join(map(str, command.argv)) or str(command.image)
        output = _last_lines(log)
        context = (
            f"command: HEARSAY_SEED={command.env['HEARSAY_SEED']} {argv}",
            *(f"output: {line}" for line in output),
        )

        has_ended_cleanly = status in (0, EXIT_UNAVAILABLE)  # Else its last record may be torn.
        try:
            true_count = count_true_assertions(assertions) if has_ended_cleanly else 0
        except ValueError as error:  # It may have been meant as a violation.
            raise ProgramError(
                f"the test program {argv} wrote a malformed assertion to {assertions}: {error}"
            ) from error
        finally:
            self._node.assertions.release(assertions, context)

        last_line = f": {output[-1]}" if output else ""
        if status in _EXITS_NOT_STARTED:
            raise ProgramError(
                f"the test program {argv} ended with exit code {status}, which means that a command"
                f" was not found or could not be executed{last_line}"
            )
        if status == EXIT_UNAVAILABLE and isinstance(call, RunProgram):
            return Indeterminate(f"the program ended with exit code {status}{last_line}")
        return ProgramResult(
            exit_status=status,
            assertions_held=true_count,
            context=context if status else (),
        ).as_outcome()


def _as_command(given: object) -> Command:
    if isinstance(given, Command):
        # An image has a default program, so a command with an image needs no arguments.
        if isinstance(given.argv, list | tuple) and (given.argv or given.image):
            return given
    elif isinstance(given, list | tuple) and given:
        return Command(given)
    raise TypeError(f'a test program is {given!r}, not a list of strings such as ["./test", "-v"]')


def _start(node: Node, command: Command, assertions: Path, log: Path) -> GuardedProcess:
    """Start a test program; raise ``OSError`` or ``HearsayError`` if that is impossible."""
    cwd = node.system_directory
    # An interpreter that lacks its script would exit just as a program does that has found a bug.
    if command.image is None and len(command.argv) > 1:
        script = str(command.argv[1])
        if script.endswith(_SCRIPT_SUFFIXES) and not script.startswith("-"):
            (cwd / script).stat()  # This raises an error if it is missing.

    clients_directory(node).mkdir(exist_ok=True)
    command = prepare_command(node, command, assertions)
    with log.open("ab") as output:
        return GuardedProcess(
            [str(argument) for argument in command.argv],
            env=os.environ | {name: str(value) for name, value in command.env.items()},
            cwd=cwd,
            streams=(subprocess.DEVNULL, output, output),
        )


def _last_lines(log: Path) -> list[str]:
    """Return the end of a program's output; delete the file if there is none."""
    with log.open("rb") as file:
        file.seek(max(0, log.stat().st_size - _TAIL_BYTES))
        text = without_sdk_banner(decode_log(file.read()))
    if not text:  # A run may start thousands of programs, and most of them print nothing.
        log.unlink()
    return [line for line in text.splitlines() if line.strip()][-_TAIL_LINES:]
