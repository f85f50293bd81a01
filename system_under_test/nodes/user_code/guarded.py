"""Guard the harness against the code of a user's ``System``.

Every call into that code has a time limit. A bug in that code, as opposed to one in the system
under test, is described in ``GuardedSystem.user_error`` and ends the live run.
"""

from __future__ import annotations

import asyncio
import inspect
import shlex
import socket
from annotationlib import Format
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Final, cast

import msgspec

from hearsay.base.names import NodeId
from hearsay.base.tasks import spawn
from hearsay.base.user_errors import UserCodeFailed, UserException, defined_at, user_error_in
from hearsay.histories.calls.call import Ok, Outcome
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import Client, Settling, System, overrides
from hearsay.system_under_test.nodes.user_code.broken_client import BrokenClientDetector
from hearsay.system_under_test.nodes.user_code.remote_commands import remote_commands
from hearsay.system_under_test.nodes.user_code.threads import (
    Job,
    UserLoop,
    UserThread,
    run_inline,
    start_inline,
)
from hearsay.system_under_test.nodes.user_code.unusual_values import SentKinds
from hearsay.system_under_test.programs.command import Command
from hearsay.system_under_test.programs.hosts.host import Host, on_host
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.program_health import ProgramTimeouts
from hearsay.system_under_test.programs.program_pool import ProgramPool
from hearsay.workloads.shapes import Answers

# These time limits are guesses.
COMMAND_TIMEOUT_S: Final = 60.0
"""The time limit of ``System.command``, which may prepare a node's files."""

SETUP_TIMEOUT_S: Final = 60.0
"""The time limit of ``System.setup``, ``teardown`` and ``start``."""

CONTROL_TIMEOUT_S: Final = 20.0
"""The time limit of ``Controlled.kill``, ``pause`` and ``resume``; less than a nemesis step's."""

QUERY_TIMEOUT_S: Final = 5.0
"""The time limit of ``System.ready``, ``leader`` and ``unsettled``."""


class GuardedSystem:
    """Wraps a user's ``System``: coroutines run in a separate event loop, functions in threads.

    Attributes:
        system: The system itself.
        user_error: A description of the first bug found in the user's code; ``None`` until then.
        shapes: The shapes that the workload demands of answers.
        has_answered: True if any call of any client has ended with ``Ok``.
        has_node_died: True once a node has died by itself, which explains a client's crashes.
        sent_kinds: The unusual kinds of values in calls so far, which answers may hold too.
        programs: The client programs of the run.
    """

    def __init__(
        self,
        system: System,
        harness_host: Host | None = None,
        clients_host: Host | None = None,
        *,
        shapes: Answers | None = None,
        connect_client: Callable[..., Any] | None = None,
        on_user_error: Callable[[str], None] = lambda _: None,
    ) -> None:
        """Guard ``system``.

        Args:
            harness_host: With ``--network hosts``, the host on which the system's methods run.
            clients_host: Likewise for its clients.
            connect_client: The workload's own function that makes a client, in place of
                ``System.connect``.
            on_user_error: Gets the description of the first bug, as soon as that is found.
        """
        self.system: Final = system
        self._harness_host = harness_host
        self.clients_host: Final = clients_host
        self.user_error: str | None = None
        self._on_user_error = on_user_error
        self.has_answered = self.has_node_died = False
        self._is_error_fatal = False
        self.shapes: Final = shapes or {}
        self._connect_client = connect_client or system.connect
        self.sent_kinds = SentKinds()
        self._broken_client = BrokenClientDetector()
        self.programs: Final = ProgramPool(
            ProgramTimeouts.of(system.clients.connect_timeout_s, system.recovery_timeout_s)
        )
        self._loop: UserLoop | None = None
        self._watchdog: asyncio.Task[None] | None = None

    def open(self) -> None:
        """Start the event loop of the user's code, and watch for code that blocks it."""
        self._loop = UserLoop()
        self._watchdog = spawn(self._watch_blocking(self._loop))

    async def close(self) -> None:
        if self._loop is None or self._watchdog is None:
            return
        self._watchdog.cancel()
        self.report_crashes(self._broken_client.problem(at_least=1))
        if (location := await self._loop.close()) is not None:
            self.report_user_error(
                f"your code did not stop when the run ended; it is at {location}"
            )

    async def close_programs(self) -> None:
        """Kill the client programs.  If their event loop is blocked, they die with Hearsay."""
        if self.has_client_programs:
            with suppress(UserException):
                await self._run_with_timeout(QUERY_TIMEOUT_S, self.programs.close)

    def raise_user_error(self) -> None:
        """Raise ``UserCodeFailed`` if a bug in the user's code leaves nothing to check.

        That is so if no call has succeeded yet, or if the bug was fatal.  Any other is reported
        after the check.
        """
        if self.user_error is not None and (self._is_error_fatal or not self.has_answered):
            raise UserCodeFailed(f"error in your code: {self.user_error}")

    @property
    def has_client_programs(self) -> bool:
        return self.programs.first is not None

    def require_program_answer(self) -> None:
        """Raise ``UserCodeFailed`` if client programs ran, but answered no call.

        A program has answered if it has printed any outcome, even a failure.
        """
        first = self.programs.first
        if first is not None and not self.has_answered and not self.programs.has_answer:
            raise UserCodeFailed(
                f"error in your code: the client program answered no call: it {first.silence};"
                f" its stderr is in {first.spec.log.resolve()}"
            )

    # --- methods of the system -------------------------------------------------

    def method(self, name: str) -> Callable[..., Any]:
        """Return a method of one of the optional base classes; the system must inherit it."""
        return cast("Callable[..., Any]", getattr(self.system, name))

    async def command(self, node: Node, nodes: Sequence[Node]) -> Command:
        """Return the program that runs ``node``; its arguments and variables are all strings.

        Raises:
            UserCodeFailed: ``System.command`` raised, took too long, or did not return a list.
        """
        method = self.system.command
        result = await self._run_or_fail(
            method, *node_arguments(method, node, nodes), timeout_s=COMMAND_TIMEOUT_S
        )
        command = result if isinstance(result, Command) else Command(result)
        self._check_command(command)

        command = command.with_sources(node.system_directory, node.directory)
        argv: Sequence[Any] = command.argv
        if _is_several_programs(argv):
            # A shell starts the others in the background, and then becomes the first, so that the
            # node lives as long as that one.
            command = replace(command, entrypoint=False)
            first, *others = (shlex.join(map(str, program)) for program in argv)
            argv = ["sh", "-c", " & ".join((*others, f"exec {first}"))]

        words = [str(argument) for argument in argv]
        self._require_local(words)
        env = {str(name): str(value) for name, value in command.env.items()}
        return replace(command, argv=words, env=env)

    def _check_command(self, command: Command) -> None:
        """Raise ``UserCodeFailed`` if what ``System.command`` has returned is malformed."""
        argv: Any = command.argv
        env: Any = command.env
        if isinstance(argv, str) or not isinstance(argv, Sequence) or not (argv or command.image):
            raise UserCodeFailed(
                f"error in your code: command() returned {argv!r}, not a list of strings"
            )
        if any(isinstance(argument, Command) for argument in argv):
            raise UserCodeFailed(
                "error in your code: command() returned several Commands; return one, with a list"
                " of programs"
            )
        if not isinstance(env, Mapping):
            raise UserCodeFailed(f"error in your code: command() returned env={env!r}, not a dict")
        if command.image is not None and self.system.user is not None:
            raise UserCodeFailed(
                "error in your code: an image runs as its own user; remove System.user"
            )

    def _require_local(self, argv: Sequence[str]) -> None:
        """Refuse a command whose server Hearsay could not end, unless the system ends it."""
        ends_it = overrides(self.system, "kill") and overrides(self.system, "teardown")
        if not ends_it and (program := next(remote_commands(argv), None)):
            raise UserCodeFailed(
                f"error in your code: command() uses {program}, so faults would miss the server,"
                " and it would outlive the run; name its image, with Command([...], image=...)"
                " ('hearsay docs images'), or inherit from Controlled and define address() in"
                " place of command() ('hearsay docs elsewhere')"
            )

    async def address(self, node: Node) -> tuple[str, int]:
        """Return the IPv4 address and port at which ``node`` is already running.

        Raises:
            UserCodeFailed: ``address`` raised, took too long, or gave no valid "host:port".
        """
        address = await self._run_or_fail(self.method("address"), node, timeout_s=QUERY_TIMEOUT_S)
        host, colon, port = str(address).rpartition(":")
        if not (colon and host and port.isdecimal()):
            raise UserCodeFailed(
                f"error in your code: address() returned {address!r}, not 'host:port'"
            )
        try:
            return await asyncio.to_thread(socket.gethostbyname, host), int(port)
        except OSError as error:
            raise UserCodeFailed(
                f"error in your code: address(): cannot resolve {host!r}: {error}"
            ) from error

    async def setup(self, nodes: Sequence[Node]) -> None:
        """Prepare the system; raise ``UserCodeFailed`` if ``System.setup`` fails."""
        await self._run_or_fail(self.system.setup, nodes, timeout_s=SETUP_TIMEOUT_S)

    async def bootstrap(self, nodes: Sequence[Node]) -> None:
        """Prepare a restart of all nodes; raise ``UserCodeFailed`` if ``System.bootstrap`` does."""
        await self._run_or_fail(self.system.bootstrap, nodes, timeout_s=SETUP_TIMEOUT_S)

    async def teardown(self, nodes: Sequence[Node]) -> None:
        """Call the user's ``System.teardown``.

        If it fails, record that with ``report_user_error``.
        """
        try:
            await self._run_with_timeout(SETUP_TIMEOUT_S, self.system.teardown, nodes)
        except UserException as error:
            self.report_user_error(f"teardown(): {error}")

    async def control(self, name: str, *nodes: Node) -> None:
        """Call the user's ``kill``, ``pause``, ``resume``, ``cut`` or ``heal``.

        Raises:
            UserCodeFailed: The method raised or took too long, so the node's state is unknown.
        """
        await self._run_or_fail(self.method(name), *nodes, timeout_s=CONTROL_TIMEOUT_S)

    async def start(self, node: Node) -> None:
        """Start ``node`` again with the user's ``Controlled.start``.

        Raises:
            ProcessFailed: The node did not come back.
            UserCodeFailed: The method has a bug.
        """
        try:
            await self._run_with_timeout(SETUP_TIMEOUT_S, self.method("start"), node)
        except UserException as error:
            if error.is_user_error:
                raise UserCodeFailed(f"error in your code: start(): {error}") from error
            raise ProcessFailed(f"{node.name}: start(): {error}") from error

    async def connect(self, node: Node, nodes: Sequence[Node], thread: UserThread) -> Client:
        """Connect a new client with the user's code, in ``thread`` unless that code is async.

        Raises:
            UserException: ``System.connect`` raised, or returned something that is not a client.
        """
        method = self._connect_client
        client = await self.run_client(method, *node_arguments(method, node, nodes), thread=thread)
        if not (
            callable(getattr(client, "call", None)) and callable(getattr(client, "close", None))
        ):
            problem = f"{client!r} is not a client: it needs the methods call() and close()"
            raise UserException(TypeError(problem), defined_at(method))
        return cast("Client", client)

    async def not_ready_reason(self, node: Node) -> str | None:
        """Return why ``node`` does not serve yet; ``None`` if it does.

        Raises:
            UserCodeFailed: ``System.ready`` timed out or has a bug.
        """
        try:
            answer = await self._query(self.system.ready, node)
        except _Unreachable as error:
            return str(error)
        # A method that returns nothing has succeeded; any other false value means not ready.
        return None if answer is None or answer else f"ready() returned {answer!r}"

    async def leader(self, nodes: Sequence[Node]) -> str | None:
        """Return the name of the node that leads; ``None`` if there is none or nobody can tell."""
        try:
            answer = await self._query(self.method("leader"), nodes)
        except UserCodeFailed, _Unreachable:
            return None
        if isinstance(answer, Node):
            return answer.name
        if answer is None or isinstance(answer, str):
            return answer
        self.report_user_error(f"leader() returned {answer!r}, neither a string nor None")
        return None

    async def presumed_leader(self, nodes: Sequence[Node]) -> str:
        """Return the leader's name, or "".  This is only for display, so errors are ignored."""
        try:
            async with asyncio.timeout(QUERY_TIMEOUT_S):
                answer = await self.run(self.method("leader"), nodes)
        except TimeoutError, UserException:
            return ""
        name = answer.name if isinstance(answer, Node) else answer
        return next((node.name for node in nodes if node.name == name), "")

    async def unsettled(self, nodes: Sequence[Node]) -> Settling:
        """Return what keeps the system from being at rest.

        Raises:
            UserCodeFailed: The method timed out, has a bug, or returned a wrong type.
        """
        try:
            answer = await self._query_typed(self.system.unsettled, str | Settling | None, nodes)
        except _Unreachable as error:
            answer = str(error)
        if isinstance(answer, Settling):
            return answer
        # A plain text does not say whether a node lags or is out of touch, so it counts as both.
        return Settling(reason=answer, disconnected=answer)

    async def indispensable(self, node: Node, nodes: Sequence[Node]) -> str | None:
        """Return why ``node`` must keep its data now.  It raises as ``unsettled`` does."""
        if not overrides(self.system, "indispensable"):
            return None
        try:
            reason: str | None = await self._query_typed(
                self.method("indispensable"), str | None, node, nodes
            )
        except _Unreachable as error:
            return str(error)
        return reason

    async def sources(self, nodes: Sequence[Node]) -> dict[NodeId, NodeId]:
        """Return from whom each node replicates, as far as the system can tell."""
        if overrides(self.system, "sources"):
            with suppress(UserCodeFailed, _Unreachable):
                found = await self._query_typed(self.method("sources"), dict[str, str], nodes)
                return cast("dict[NodeId, NodeId]", found)
        return {}

    # --- blaming the user's code -----------------------------------------------

    def record_end(self, function: str, outcome: Outcome, user_error: str | None = None) -> None:
        """Record how a call of ``function`` ended, to detect a broken client early.

        ``user_error`` is the error message if a bug in that code made the call raise an exception.
        """
        if isinstance(outcome, Ok):
            self.has_answered = True
        self._broken_client.record_end(function, user_error)
        if user_error is not None:
            self.report_crashes(self._broken_client.problem())

    def record_node_death(self) -> None:
        self.has_node_died = True

    def report_crashes(self, problem: str | None) -> None:
        """Blame the user's code if its clients keep crashing, unless a node has died."""
        if problem is not None and not self.has_node_died:
            self.report_user_error(problem)

    def report_user_error(self, problem: str) -> None:
        """Record the first bug in the user's code, and pass it to ``on_user_error``."""
        if self.user_error is None:
            self.user_error = problem
            self._on_user_error(problem)

    def report_fatal_user_error(self, problem: str) -> None:
        """Record a bug after which the run gets no verdict: in a fault, a poll or a client program.

        If ``kill()`` raises halfway, say, nobody knows in what state the node is.
        """
        self._is_error_fatal = True
        self.report_user_error(problem)

    # --- running the user's code -----------------------------------------------
    #
    #   method              time limit         what an error becomes
    #   run, run_client     none               UserException
    #   _run_with_timeout   the given one      UserException
    #   _run_or_fail        the given one      UserCodeFailed
    #   _query              QUERY_TIMEOUT_S    _Unreachable, or UserCodeFailed for a bug

    async def run(
        self, function: Callable[..., Any], *arguments: object, thread: UserThread | None = None
    ) -> Any:
        """Run a function of the user's, async or plain, and return its result.

        A plain function runs in ``thread``, or in a new thread if none is given.

        Raises:
            UserException: The function raised any exception.
        """
        return await self._run(function, arguments, self._harness_host, thread)

    async def run_client(
        self, function: Callable[..., Any], *arguments: object, thread: UserThread
    ) -> Any:
        """Do as ``run`` for the code of a client, whose traffic is subject to link faults."""
        return await self._run(function, arguments, self.clients_host, thread)

    def job_starter(
        self, function: Callable[..., Any], thread: UserThread
    ) -> Callable[[Job], None]:
        """Return what starts the calls of a client; a plain ``function`` runs in ``thread``."""
        if self.system.clients.never_blocks:
            return start_inline
        assert self._loop is not None, "open comes first"
        if inspect.iscoroutinefunction(function):
            return self._loop.start
        thread.start()
        return partial(self._loop.start_chained, thread)

    async def _run(
        self,
        function: Callable[..., Any],
        arguments: Sequence[object],
        host: Host | None,
        thread: UserThread | None,
    ) -> Any:
        if self.system.clients.never_blocks:
            with on_host(host):
                return await run_inline(function, *arguments)

        results: asyncio.Queue[object] = asyncio.Queue()
        job = Job(function, arguments, host, lambda answer, _: results.put_nowait(answer))
        worker = thread or UserThread()
        assert self._loop is not None, "open comes first"
        if inspect.iscoroutinefunction(function):
            self._loop.start(job)
        else:
            self._loop.start_in_thread(worker, job)
        try:
            answer = await results.get()
        finally:
            job.cancel()
            if thread is None:
                worker.close()
        if isinstance(answer, UserException):
            raise answer
        return answer

    async def _run_with_timeout(
        self, timeout_s: float, function: Callable[..., Any], *arguments: object
    ) -> Any:
        """Run a function of the user's; raise ``UserException`` if it does not return in time."""
        try:
            async with asyncio.timeout(timeout_s):
                return await self.run(function, *arguments)
        except TimeoutError as error:
            timeout_error = TimeoutError(f"the method did not return within {timeout_s:g} s")
            raise UserException(timeout_error, defined_at(function)) from error

    async def _run_or_fail(
        self, method: Callable[..., Any], *arguments: object, timeout_s: float
    ) -> Any:
        """Return ``method(*arguments)``; if this user's method fails, raise ``UserCodeFailed``."""
        try:
            return await self._run_with_timeout(timeout_s, method, *arguments)
        except UserException as error:
            raise UserCodeFailed(f"error in your code: {method.__name__}(): {error}") from error

    async def _query(self, method: Callable[..., Any], *arguments: object) -> Any:
        """Return ``method(*arguments)``, a call of a user's method, within ``QUERY_TIMEOUT_S``.

        Raises:
            _Unreachable: The method raised an error of the network or of its client library.
            UserCodeFailed: The method timed out or has a bug. A bug is also kept in ``user_error``.
        """
        name = f"{method.__name__}()"
        try:
            async with asyncio.timeout(QUERY_TIMEOUT_S):
                return await self.run(method, *arguments)
        except TimeoutError as error:
            message = f"{name} did not return within {QUERY_TIMEOUT_S:g} s ({defined_at(method)})"
            raise UserCodeFailed(message) from error
        except UserException as error:
            if not error.is_user_error:
                raise _Unreachable(error.message) from error
            self.report_user_error(f"{name}: {error}")
            raise UserCodeFailed(f"{name}: {error}") from error

    async def _query_typed(self, method: Callable[..., Any], kind: Any, *arguments: object) -> Any:
        """Do as ``_query``; an answer that is not of this ``kind`` is a bug, too."""
        answer = await self._query(method, *arguments)
        try:
            # As a dict, a dataclass has its fields checked, too.
            return msgspec.convert(asdict(answer) if isinstance(answer, Settling) else answer, kind)
        except msgspec.ValidationError as error:
            problem = f"{method.__name__}() returned {answer!r:.80}: {error}"
            self.report_user_error(str(user_error_in(method, problem)))
            raise UserCodeFailed(problem) from error

    async def _watch_blocking(self, loop: UserLoop) -> None:
        location = await loop.wait_until_blocked()
        self.report_user_error(f"your code blocks the event loop instead of awaiting: {location}")


class _Unreachable(Exception):
    """The user's ``ready``, ``leader`` or ``unsettled`` failed because a node is unreachable."""


def _is_several_programs(argv: Sequence[object]) -> bool:
    return bool(argv) and all(isinstance(part, list | tuple) and part for part in argv)


def node_arguments(
    method: Callable[..., Any], node: Node, nodes: Sequence[Node]
) -> tuple[object, ...]:
    """Return the arguments for ``method``: the node, and also all nodes if it needs two."""
    with suppress(TypeError):
        # Its annotations may name types that are imported only for the type checker.
        inspect.signature(method, annotation_format=Format.FORWARDREF).bind(node)
        return (node,)
    return node, nodes
