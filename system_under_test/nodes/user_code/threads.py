"""Run code that users wrote, which may raise anything, hang, or block its thread.

Functions run in threads of their own (``UserThread``), coroutines in an event loop of
their own (``UserLoop``).  A thread that blocks forever is abandoned, and ends with the process.
"""

from __future__ import annotations

import asyncio
import ctypes
import inspect
import logging
import queue
import threading
import traceback
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from hearsay.base.tasks import spawn
from hearsay.base.user_errors import UserException, blocked_at, is_internal_error, wrap_exception
from hearsay.base.wall_clock import monotonic_ns, pause
from hearsay.system_under_test.nodes.user_code.mailbox import Mailbox
from hearsay.system_under_test.nodes.user_code.wake_chain import WakeChain
from hearsay.system_under_test.programs.hosts.host import Host, HostLoop, on_host, set_host

# These times are guesses.
BLOCKED_MAX_S: Final = 5.0
"""User code that blocks its event loop for this many seconds is reported as a bug."""

HEARTBEAT_INTERVAL_S: Final = 0.5
"""How often we look whether the loop is blocked."""
SHUTDOWN_TIMEOUT_S: Final = 1.0
"""How long cancelled tasks may take to end; their thread gets as long again."""


async def run_inline(function: Callable[..., Any], *arguments: object) -> Any:
    """Call ``function``, async or plain, in the running event loop, and return its answer.

    Raises:
        UserException: The function raised.  Only a bug in one of Hearsay's own functions, which is
            any error but a ``ConnectionError``, passes unchanged.
    """
    try:
        answer = function(*arguments)
        return await answer if inspect.isawaitable(answer) else answer
    except (Exception, SystemExit) as error:
        if is_internal_error(error, function) and not isinstance(error, ConnectionError):
            raise
        raise wrap_exception(error, function) from error


@dataclass(slots=True, eq=False)
class Job:
    """One call of a user's function, on ``host``.

    ``done`` gets what the function returned, or else a ``UserException``, and the ``monotonic_ns``
    right after that.  It is called in Hearsay's event loop, unless the job was cancelled.
    """

    function: Callable[..., Any]
    arguments: Sequence[object]
    host: Host | None
    done: Callable[[Any, int], None]
    is_cancelled: bool = False
    task: asyncio.Task[None] | None = None
    awaitable: object = None
    """What a plain function has returned, if the event loop must still await that."""

    def continue_with(self, awaitable: object) -> None:
        self.awaitable = awaitable
        self.function, self.arguments = _await_result, (awaitable,)

    def cancel(self) -> None:
        """Cancel a coroutine; a plain function may still be called.  Nobody waits for either."""
        self.is_cancelled = True
        if (task := self.task) is not None:
            with suppress(RuntimeError):  # Its event loop is closed.
                task.get_loop().call_soon_threadsafe(task.cancel)

    def close_coroutine(self) -> None:
        """Close the coroutine that a plain function returned too late, or Python warns of it."""
        # Unlike inspect.iscoroutine, this includes what anext() returns for an async generator.
        if isinstance(self.awaitable, Coroutine):
            self.awaitable.close()

    def complete(self, answer: object, at_ns: int) -> None:
        self.task = None
        if not self.is_cancelled:
            self.done(answer, at_ns)


def start_inline(job: Job) -> None:
    """Do ``job`` as ``run_inline`` does, in a task of the running event loop."""

    async def work() -> None:
        try:
            with on_host(job.host):
                answer = await run_inline(job.function, *job.arguments)
        except UserException as error:
            answer = error
        job.complete(answer, monotonic_ns())

    job.task = spawn(work())


class UserThread:
    """A worker thread that runs blocking functions in order, such as a plain client's calls."""

    def __init__(self) -> None:
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None

    def start(self) -> None:
        if self._thread is None:
            self._thread = threading.Thread(target=self._serve, name="user code", daemon=True)
            self._thread.start()

    def submit(self, work: Callable[[], None]) -> None:
        self._work.put(work)

    def close(self) -> None:
        """Let the thread end once its queued functions have run."""
        self._work.put(None)

    def _serve(self) -> None:
        while (work := self._work.get()) is not None:
            work()


class UserLoop:
    """An event loop in its own thread, for user coroutines that may block it or raise anything.

    Jobs and their answers cross between it and the loop that made it in batches.
    """

    def __init__(self) -> None:
        self._loop = HostLoop()
        self._thread = threading.Thread(target=self._serve, name="user code", daemon=True)
        self._is_closed = False
        self._kept_alive: set[asyncio.Task[None] | None] = set()
        """The unfinished tasks, to which the loop itself refers only weakly."""
        self._jobs = Mailbox(self._loop, self._begin)
        self._answers = Mailbox(asyncio.get_running_loop(), Job.complete)
        self._chain = WakeChain(self._answers.deliver)
        self._thread.start()

    def start(self, job: Job) -> None:
        """Do ``job``, whose function is async, in this loop."""
        self._jobs.post_soon(job)

    def start_in_thread(self, thread: UserThread, job: Job) -> None:
        """Do ``job`` in ``thread``; if its function returns an awaitable, await that here."""
        thread.submit(partial(self._call, job))
        thread.start()

    def start_chained(self, thread: UserThread, job: Job) -> None:
        """Do as ``start_in_thread`` through the ``WakeChain``, which is cheaper for many calls.

        If ``thread`` is closed before its turn, the job never runs.
        """
        self._chain.add(partial(thread.submit, partial(self._call_chained, job)))

    async def wait_until_blocked(self) -> str:
        """Wait until user code blocks this loop for ``BLOCKED_MAX_S``; return where it is stuck."""
        while True:
            heartbeat = asyncio.run_coroutine_threadsafe(_noop(), self._loop)
            try:
                async with asyncio.timeout(BLOCKED_MAX_S):
                    await asyncio.wrap_future(heartbeat)
            except TimeoutError:
                # If the thread is not in the user's code, the whole machine was frozen.
                if (location := blocked_at(self._thread)) is not None:
                    return location
            await pause(HEARTBEAT_INTERVAL_S)

    async def close(self) -> str | None:
        """Cancel what still runs, and end the thread.

        Returns:
            ``None`` if the thread has ended. If it is stuck in the user's code, it is left running,
            and the result names the file and line at which it is stuck.
        """
        self._is_closed = True
        self._loop.call_soon_threadsafe(self._loop.stop)
        await asyncio.to_thread(self._thread.join, 2 * SHUTDOWN_TIMEOUT_S)
        return blocked_at(self._thread)

    def _call_chained(self, job: Job) -> None:
        self._chain.wake_next()
        if not job.is_cancelled:  # The client may be closed by now.
            self._call(job, is_chained=True)

    def _call(self, job: Job, *, is_chained: bool = False) -> None:
        try:
            if job.host is not None:
                set_host(job.host)
            answer = job.function(*job.arguments)
        except BaseException as error:  # noqa: BLE001  Not even SystemExit may end the run.
            answer = wrap_exception(error, job.function)

        if hasattr(type(answer), "__await__"):
            # A plain function has returned an awaitable, so the job goes on in the event loop.
            job.continue_with(answer)
            if job.is_cancelled:
                job.close_coroutine()
            else:
                self._jobs.put(job)
                self._jobs.wake()
        else:
            self._answers.put(job, answer, monotonic_ns())
            # While calls are waiting, the last of them or the chain's timer fetches all answers.
            if not (is_chained and self._chain.waiting):
                self._answers.wake()

        # An exception refers to this frame.  In that cycle, a closed client and whatever it has not
        # closed itself would last until the next collection of garbage, which may take minutes.
        del answer

    def _begin(self, job: Job) -> None:
        if self._is_closed:  # The loop might end before a new task has taken its first step.
            job.close_coroutine()
        else:
            self._loop.create_task(self._await(job))

    async def _await(self, job: Job) -> None:
        job.task = task = asyncio.current_task(self._loop)
        self._kept_alive.add(task)
        try:
            if job.is_cancelled:
                job.close_coroutine()
                return
            if job.host is not None:
                set_host(job.host)
            answer = await job.function(*job.arguments)
            self._answers.post_soon(job, answer, monotonic_ns())
        except BaseException as error:  # noqa: BLE001  SystemExit would end the loop.
            self._answers.put(job, wrap_exception(error, job.function), monotonic_ns())
            self._answers.wake()
        finally:
            self._kept_alive.discard(task)

    def _serve(self) -> None:
        while not self._is_closed:
            self._run_catching(self._loop.run_forever)
        self._run_catching(lambda: self._loop.run_until_complete(_cancel_all_tasks()))
        self._loop.close()

    def _run_catching(self, work: Callable[[], object]) -> None:
        try:
            work()
        except BaseException as error:  # noqa: BLE001  A user's task may raise SystemExit.
            traceback.print_exception(error)


async def _await_result(answer: Awaitable[Any]) -> Any:
    return await answer


async def _noop() -> None: ...


async def _cancel_all_tasks() -> None:
    """Cancel all other tasks, and give them a moment to end."""
    # Their errors need no report: whoever awaited them has already seen them.
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks, timeout=SHUTDOWN_TIMEOUT_S)
    # Python throws GeneratorExit into a coroutine that it frees, even while it shuts down.  One
    # that has swallowed its cancellation swallows that, too, and then spins in whichever thread
    # freed it.  So it must never be freed.
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(task))


@contextmanager
def logging_to(file: Path) -> Iterator[None]:
    """Send database drivers' logs to ``file``, not the console, unless logging is configured.

    Some drivers warn of every broken connection, so their lines would bury those of the run.
    """
    console = logging.lastResort
    handler = logging.FileHandler(file, encoding="utf-8", delay=True)

    def is_user_code(record: logging.LogRecord) -> bool:
        # Messages from asyncio stay on the console: they may report a bug in the harness.
        if record.name == "asyncio" and console is not None:
            console.handle(record)
        return record.name != "asyncio"

    handler.addFilter(is_user_code)
    handler.setFormatter(logging.Formatter("%(asctime)s %(name)s: %(message)s"))
    logging.lastResort = handler
    try:
        yield
    finally:
        logging.lastResort = console
        handler.close()
