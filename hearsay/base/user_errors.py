"""Blame a user's code for its errors: say what went wrong, and at which of the user's lines."""

from __future__ import annotations

import ctypes
import re
import sys
import threading
import traceback
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from queue import Empty, SimpleQueue
from types import CodeType, FrameType
from typing import Any, Final, NamedTuple

from hearsay.base.errors import BadInput
from hearsay.base.installation import loader_error

_HANG_SAMPLES: Final = 20
"""A call hangs if it is found running this many times in a row; a guess."""

USER_ERROR_TYPES: Final = (
    TypeError,
    AttributeError,
    NameError,
    ImportError,
    SyntaxError,
    AssertionError,
    NotImplementedError,
    RecursionError,
    LookupError,
    ArithmeticError,
    ValueError,
)
"""Exception types that indicate a bug in the user's code rather than a failure of the system.

Errors that do not derive from ``Exception``, such as ``SystemExit``, count as well.
"""

_NOT_USER_CODE: Final = (
    str(Path(__file__).parents[1]),
    # If Python is started through a link, as under pyenv, tracebacks name the standard library by
    # that link.  The file of one of its modules is spelled as they spell it.
    str(Path(traceback.__file__).parent),
)
"""Directories of code that the user did not write, besides every site-packages."""

BUNDLED_DIR: Final = Path(__file__).parents[1] / "system_under_test" / "databases"
"""The directory of the bundled systems.  Error messages treat its files as user code."""

_GRPC_ERROR: Final = re.compile(
    r'<\w+ of RPC that terminated with:\s+status = StatusCode\.(\w+)\s+details = "(.*?)"\n'
    r"(?:\tdebug_error_string = .*?\n)?>",
    re.DOTALL,
)
"""Matches the text of a gRPC error, which users also put into errors and outcomes of their own."""


def error_line(text: str) -> str:
    """Return the text of an error as one line; a gRPC error becomes "CODE: details"."""
    lines = _GRPC_ERROR.sub(r"\1\n\2", text).splitlines()
    return ": ".join(filter(None, (line.strip().removesuffix(":") for line in lines)))


class UserCodeFailed(BadInput):
    """The user's code has a bug that affects the whole run; the message says where and what."""


class UserException(Exception):
    """Wraps an exception (``__cause__``) from the user's code, and says where it was raised.

    Attributes:
        message: The message without the location: the exception's type and text.
        is_user_error: True if this is a bug in the user's code, not a failure of the system.
    """

    def __init__(self, error: BaseException, location: str | None) -> None:
        if isinstance(error, SyntaxError) and location:
            cause: object = error.msg  # Its whole text would repeat the location.
        else:
            cause = loader_error(error) or error
        text = error_line(str(cause))
        self.message: Final = f"{type(error).__name__}: {text}" if text else type(error).__name__
        super().__init__(f"{self.message} ({location})" if location else self.message)
        self.__cause__ = error
        self.is_user_error = _is_users_bug(error)


def _is_users_bug(error: BaseException) -> bool:
    if loader_error(error) is not None:
        return True  # A library is missing.  From ctypes that is an OSError, but no node's doing.
    if not isinstance(error, Exception):
        # By name, because asyncio is slow to import, and checking a file does not need it.
        return type(error).__name__ != "CancelledError"

    # Library errors and decoding errors may come from a bad answer, not from a user's bug.
    if type(error).__module__ != "builtins" or isinstance(error, UnicodeError):
        return False
    return isinstance(error, USER_ERROR_TYPES)


@contextmanager
def wrap_user_errors(label: str, function: Callable[..., object]) -> Iterator[None]:
    """Turn whatever the block raises, even ``SystemExit``, into ``UserCodeFailed``.

    The block calls ``function``, and ``label`` names it: "the checker lists_are_sorted". If both
    the function and all code that it ran are Hearsay's, the error is ours, and passes unchanged.
    """
    try:
        yield
    except UserCodeFailed, KeyboardInterrupt, MemoryError, GeneratorExit:
        raise
    except BaseException as error:
        if is_internal_error(error, function):
            raise
        raise UserCodeFailed(f"{label} raised {wrap_exception(error, function)}") from error


def user_error_in(function: Callable[..., object], problem: str) -> UserCodeFailed:
    """Return the error for a ``problem`` with what ``function`` returned, naming its line."""
    location = defined_at(function)
    return UserCodeFailed(f"{problem} ({location})" if location else problem)


def call_with_watchdog[T](work: Callable[[], T], label: str, seconds: float) -> T:
    """Do ``work`` in a thread; ``seconds`` limits each of its calls into user code, not the whole.

    Raises as ``WatchdogThread.run`` does.
    """
    return WatchdogThread().run(work, label, seconds)


class _Job(NamedTuple):
    work: Callable[[], Any]
    results: SimpleQueue[tuple[Any, BaseException | None]]
    """Gets a pair: what ``work`` has returned, and what it has raised."""


class WatchdogThread:
    """A thread for work that calls user code.  It ends when this object is freed."""

    def __init__(self) -> None:
        self._thread: threading.Thread | None = None

    def run[T](self, work: Callable[[], T], label: str, seconds: float) -> T:
        """Do ``work``, which may take long, but give up if one call into user code hangs.

        Raises:
            UserCodeFailed: One call into user code, which ``label`` names, lasted ``seconds``.
            BaseException: Whatever ``work`` raises.
        """
        thread = self._thread
        if thread is None or not thread.is_alive():  # A forked process has no threads.
            thread = self._start()
        results: SimpleQueue[tuple[T, BaseException | None]] = SimpleQueue()
        try:
            self._jobs.put(_Job(work, results))
            result, error = _wait_for(results, thread, label, seconds)
        except BaseException:
            # Interrupt the thread.  In a notebook it would spin for as long as the process lives.
            self._thread = None
            ctypes.pythonapi.PyThreadState_SetAsyncExc(
                ctypes.c_ulong(thread.ident or 0), ctypes.py_object(KeyboardInterrupt)
            )
            raise
        if error is not None:
            raise error
        return result

    def _start(self) -> threading.Thread:
        self._jobs: SimpleQueue[_Job | None] = SimpleQueue()
        weakref.finalize(self, self._jobs.put, None)
        self._thread = threading.Thread(
            target=_serve, args=(self._jobs,), name="user code", daemon=True
        )
        self._thread.start()
        return self._thread


def _serve(jobs: SimpleQueue[_Job | None]) -> None:
    # ``WatchdogThread.run`` interrupts work that hangs, which may end just before the interrupt.
    with suppress(KeyboardInterrupt):
        while (job := jobs.get()) is not None:
            try:
                job.results.put((job.work(), None))
            except BaseException as error:  # noqa: BLE001  The caller's thread raises it again.
                job.results.put((None, error))
            del job  # It may refer to the ``WatchdogThread``.


def _wait_for[T](
    results: SimpleQueue[T], thread: threading.Thread, label: str, seconds: float
) -> T:
    previous, samples = None, 0
    while samples < _HANG_SAMPLES:
        try:
            return results.get(timeout=seconds / _HANG_SAMPLES)
        except Empty:
            # The outermost frame of user code stays the same object for as long as one call lasts.
            frame = next((frame for frame in _stack(thread) if _is_user_code(frame.f_code)), None)
            samples = samples + 1 if frame is not None and frame is previous else 0
            previous = frame
    raise UserCodeFailed(f"{label} did not return within {seconds:g} s ({blocked_at(thread)})")


def call_with_timeout[T](function: Callable[..., T], *arguments: object, seconds: float) -> T:
    """Call ``function`` in a thread of its own and return its answer.

    Raises:
        UserException: The function raised any exception, or did not return within ``seconds``.
    """
    results: list[T | UserException] = []

    def work() -> None:
        try:
            results.append(function(*arguments))
        except BaseException as error:  # noqa: BLE001  Not even SystemExit may end the run.
            results.append(wrap_exception(error, function))

    thread = threading.Thread(target=work, name="user code", daemon=True)
    thread.start()
    thread.join(seconds)
    if not results:
        timeout = TimeoutError(f"the function did not return within {seconds:g} s")
        raise UserException(timeout, blocked_at(thread) or defined_at(function))
    if isinstance(results[0], UserException):
        raise results[0]
    return results[0]


def blocked_at(thread: threading.Thread) -> str | None:
    """Return the location of the user code that ``thread`` is executing, or ``None``."""
    return _innermost_user_frame((frame.f_code, frame.f_lineno) for frame in _stack(thread))


def defined_at(function: Callable[..., object]) -> str | None:
    """Return the location where ``function`` is defined, or ``None`` if it is not user code."""
    code = getattr(function, "__code__", None)
    return None if code is None else _innermost_user_frame([(code, code.co_firstlineno)])


def wrap_exception(error: BaseException, function: Callable[..., object]) -> UserException:
    """Return ``error``, which a call of ``function`` raised, with its location in user code."""
    return UserException(error, _raised_at(error) or defined_at(function))


def is_internal_error(error: BaseException, function: Callable[..., object]) -> bool:
    """Return whether ``function``, and all code that it ran to raise ``error``, are Hearsay's."""
    module = str(getattr(function, "__module__", ""))
    return module.startswith("hearsay.") and _raised_at(error) is None


def _raised_at(error: BaseException) -> str | None:
    if isinstance(error, SyntaxError) and error.filename is not None:
        return f"{error.filename}:{error.lineno}"
    walked = traceback.walk_tb(error.__traceback__)
    return _innermost_user_frame((frame.f_code, line) for frame, line in walked)


def _stack(thread: threading.Thread) -> list[FrameType]:
    """Return the frames that ``thread`` is executing, the outermost first."""
    last = sys._current_frames().get(thread.ident or 0)  # noqa: SLF001  There is no other way.
    return [] if last is None else [frame for frame, _ in traceback.walk_stack(last)][::-1]


def _innermost_user_frame(calls: Iterable[tuple[CodeType, int]]) -> str | None:
    """Return the innermost stack frame in user code as "FILE:LINE, in NAME", or ``None``.

    ``calls`` are code objects with line numbers, the outermost first.
    """
    location = None
    for code, line in calls:
        if _is_user_code(code):
            location = f"{code.co_filename}:{line}, in {code.co_name}"
    return location


def _is_user_code(code: CodeType) -> bool:
    file = code.co_filename
    is_installed = file.startswith(("<", *_NOT_USER_CODE)) or any(
        folder in file for folder in ("/site-packages/", "/dist-packages/")
    )
    return not is_installed or Path(file).parent == BUNDLED_DIR
