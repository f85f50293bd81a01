"""Let code run on one of several hosts, although all of it runs in one process.

Linux keeps a network and a host name for each *thread*.  The sockets, threads and programs that a
thread makes belong to the host on which it is at that moment, and stay there.
"""

from __future__ import annotations

import asyncio
import os
import socket
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import Context, ContextVar
from functools import partial
from typing import Any, Final

from hearsay.system_under_test.programs.processes.linux import (
    CLONE_NEWNET,
    CLONE_NEWUTS,
    setns,
    unshare,
)

HARNESS: Final = "hearsay"
"""The name of the host from which Hearsay sends its own requests; no fault hits its links."""


class Host:
    """A network namespace and a host name.

    Attributes:
        netns_fd: The descriptor of the network namespace.
    """

    def __init__(self, name: str) -> None:
        """Give ``name`` to the host on which this thread is."""
        socket.sethostname(name)
        self.netns_fd: Final = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self._uts_fd = os.open("/proc/thread-self/ns/uts", os.O_RDONLY)

    def create_sibling(self, name: str) -> Host:
        """Make a host without any connection; the thread ends up on this one.

        Raises:
            OSError: The kernel refuses.
        """
        unshare(CLONE_NEWNET | CLONE_NEWUTS)
        try:
            return Host(name)
        finally:
            self.enter()

    def enter(self) -> None:
        """Move this thread here.  Hosts last as long as the process: threads may outlive a run."""
        setns(self.netns_fd)
        setns(self._uts_fd)
        _THREAD.host = self


_THREAD: Final = threading.local()
_CURRENT_HOST: Final[ContextVar[Host | None]] = ContextVar("host", default=None)


def set_host(host: Host) -> None:
    """Let this task, and those that it starts, run on ``host`` outside of any ``on_host``."""
    _CURRENT_HOST.set(host)
    _enter_current_host()


@contextmanager
def on_host(host: Host | None) -> Iterator[None]:
    """Run the block, and the tasks that it starts, on ``host``; with ``None``, where it is.

    The block may ``await`` if its event loop is a ``HostLoop``.
    """
    token = _CURRENT_HOST.set(host or _CURRENT_HOST.get())
    try:
        _enter_current_host()
        yield
    finally:
        _CURRENT_HOST.reset(token)
        _enter_current_host()


def bind_to_host[T](function: Callable[..., T]) -> Callable[..., T]:
    """Return ``function``, made to run on the caller's host, whichever thread calls it."""
    host = _CURRENT_HOST.get()

    def call(*arguments: object) -> T:
        with on_host(host):
            return function(*arguments)

    return function if host is None else call


class HostLoop(asyncio.SelectorEventLoop):
    """An event loop whose thread moves to the host of each task before it lets that task go on."""

    def call_soon(self, callback: Any, *args: Any, context: Context | None = None) -> Any:  # type: ignore[override]
        # Every step of a task goes through this method, with the task's context.
        host = _CURRENT_HOST.get() if context is None else context.get(_CURRENT_HOST)
        if host is not None:
            callback = partial(_call_on_host, callback)
        return super().call_soon(callback, *args, context=context)

    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> Any:  # type: ignore[override]
        return super().run_in_executor(executor, bind_to_host(func), *args)


def run_in_host_loop[T](work: Coroutine[Any, Any, T]) -> T:
    """Do what ``asyncio.run`` does, in a new ``HostLoop``."""
    with asyncio.Runner(loop_factory=HostLoop) as runner:
        return runner.run(work)


def _call_on_host(callback: Callable[..., object], *arguments: object) -> None:
    _enter_current_host()
    callback(*arguments)


def _enter_current_host() -> None:
    host = _CURRENT_HOST.get()
    if host is not None and host is not getattr(_THREAD, "host", None):
        host.enter()
