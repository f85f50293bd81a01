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
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, Generic, TypeVar

from hearsay.mistakes import Raised, blocked_at, is_ours, raised_by
from hearsay.systems.hosts.host import follow_tasks, from_here
from hearsay.wall_clock import pause

Answer = TypeVar("Answer")

BLOCKED_MAX_S: Final = 5.0
"""User code that blocks its event loop for this many seconds is reported as a bug."""

BEAT_INTERVAL_S: Final = 0.5
ENDING_MAX_S: Final = 1.0


async def run_here(function: Callable[..., Any], *arguments: object) -> Any:
    """Call ``function``, async or plain, in the running event loop, and return its answer.

    Raises:
        Raised: The function raised any exception.  But if it is Hearsay's own, only errors of the
            network count as the system's; the others pass unchanged.
    """
    try:
        answer = function(*arguments)
        return await answer if inspect.isawaitable(answer) else answer
    except (Exception, SystemExit) as error:
        if is_ours(error, function) and not isinstance(error, ConnectionError):
            raise
        raise raised_by(error, function) from error


class UserThread:
    """A worker thread that runs blocking functions in order, such as a non-async client's calls.

    The thread starts when the first function is submitted.
    """

    def __init__(self) -> None:
        self._work: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None

    async def run(self, function: Callable[..., Answer], *arguments: object) -> Answer:
        """Call ``function`` in the thread and return its answer.

        If the caller is cancelled, ``function`` is called nevertheless, and nobody waits for it.

        Raises:
            Raised: The function raised any exception.
        """
        loop = asyncio.get_running_loop()
        awaited: asyncio.Future[_Answered[Answer] | Raised] = loop.create_future()

        def tell(answer: _Answered[Answer] | Raised) -> None:
            if not awaited.done():
                awaited.set_result(answer)

        def work() -> None:
            try:
                answer: _Answered[Answer] | Raised = _Answered(function(*arguments))
            except BaseException as error:  # noqa: BLE001  Not even SystemExit may end the run.
                answer = raised_by(error, function)
            with suppress(RuntimeError):  # The run is over, and so is its event loop.
                loop.call_soon_threadsafe(tell, answer)

        self._work.put(from_here(work))
        if self._thread is None:
            self._thread = threading.Thread(target=self._serve, name="user code", daemon=True)
            self._thread.start()
        answer = await awaited
        if isinstance(answer, Raised):
            raise answer
        return answer.value

    def close(self) -> None:
        """Let the thread end once its queued functions have run."""
        self._work.put(None)

    def _serve(self) -> None:
        while (work := self._work.get()) is not None:
            work()


class UserLoop:
    """An event loop in its own thread, for user coroutines that may block it or raise anything."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        follow_tasks(self._loop)
        self._thread = threading.Thread(target=self._serve, name="user code", daemon=True)
        self._is_over = False
        self._tasks: set[asyncio.Task[object]] = set()
        """The unfinished tasks.  The loop itself refers to them only weakly; see ``_end_all``."""
        self._thread.start()

    async def run(self, function: Callable[..., Awaitable[Answer]], *arguments: object) -> Answer:
        """Run ``function`` in the loop and return its result.

        If the caller is cancelled, ``function`` is cancelled too, and nobody waits for its end.

        Raises:
            Raised: The function raised any exception.
        """
        future = asyncio.run_coroutine_threadsafe(self._caught(function, arguments), self._loop)
        answer = await asyncio.wrap_future(future)
        if isinstance(answer, Raised):
            raise answer
        return answer.value

    async def wait_until_blocked(self) -> str:
        """Wait until user code blocks this loop for ``BLOCKED_MAX_S``; return where it is stuck."""
        while True:
            beat = asyncio.run_coroutine_threadsafe(_nothing(), self._loop)
            try:
                async with asyncio.timeout(BLOCKED_MAX_S):
                    await asyncio.wrap_future(beat)
            except TimeoutError:
                # If the thread is not in the user's code, the whole machine was stalled.
                if (where := blocked_at(self._thread)) is not None:
                    return where
            await pause(BEAT_INTERVAL_S)

    async def close(self) -> str | None:
        """Cancel what still runs, and end the thread.

        Returns:
            ``None`` if the thread has ended. If it is stuck in the user's code, it is left running,
            and the result names the file and line at which it is stuck.
        """
        self._is_over = True
        self._loop.call_soon_threadsafe(self._loop.stop)
        await asyncio.to_thread(self._thread.join, 2 * ENDING_MAX_S)
        return blocked_at(self._thread)

    async def _caught(
        self, function: Callable[..., Awaitable[Answer]], arguments: Iterable[object]
    ) -> _Answered[Answer] | Raised:
        task = asyncio.current_task()
        assert task is not None
        self._tasks.add(task)
        try:
            return _Answered(await function(*arguments))
        except BaseException as error:  # noqa: BLE001  SystemExit would end the loop.
            return raised_by(error, function)
        finally:
            self._tasks.discard(task)

    def _serve(self) -> None:
        while not self._is_over:
            self._try(self._loop.run_forever)
        self._try(lambda: self._loop.run_until_complete(_end_all()))
        self._loop.close()

    def _try(self, work: Callable[[], object]) -> None:
        try:
            work()
        except BaseException as error:  # noqa: BLE001  A user's task may raise SystemExit.
            traceback.print_exception(error)


class _Answered(Generic[Answer]):
    def __init__(self, value: Answer) -> None:
        self.value = value


async def _nothing() -> None: ...


async def _end_all() -> None:
    """Cancel all other tasks, and give them a moment to end."""
    # Their errors need no report: whoever awaited them has already seen them.
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    tasks = asyncio.all_tasks() - {asyncio.current_task()}
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks, timeout=ENDING_MAX_S)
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
    console, handler = logging.lastResort, logging.FileHandler(file, encoding="utf-8", delay=True)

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
