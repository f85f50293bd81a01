"""The reaction of commands to Ctrl-C, and to the other signals that would end them."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

_ALWAYS_CAUGHT: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGQUIT)
"""A script starts its background jobs with SIGINT and SIGQUIT ignored, but may still send them."""
_UNCATCHABLE: Final = ("SIGKILL", "SIGSTOP")
_HARMLESS: Final = ("SIGCHLD", "SIGCONT", "SIGTSTP", "SIGTTIN", "SIGTTOU", "SIGURG", "SIGWINCH")
_CRASHES: Final = ("SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV")
"""After a handler of these, the instruction that has failed would be tried again for ever."""


@contextmanager
def interrupted_once() -> Iterator[None]:
    """Raise ``KeyboardInterrupt`` at the first signal that asks to stop, and ignore later ones.

    A signal may arrive twice: sent to this process, and again to its whole process group. The
    second must not interrupt the command while it prints its results so far.
    """
    with restoring_handlers(), interrupted_once_until_exit():
        yield


@contextmanager
def interrupted_once_until_exit() -> Iterator[None]:
    """Do what ``interrupted_once`` does, and ignore those signals from the end of the context on.

    This is for all the work of a command: a late signal must not replace its exit code.
    """

    def interrupt() -> None:
        _ignore_stop_signals()
        raise KeyboardInterrupt

    on_stop_signal(interrupt)
    try:
        yield
    finally:
        _ignore_stop_signals()


@contextmanager
def restoring_handlers() -> Iterator[None]:
    """Give the signals that would end this process their old handlers back after this context."""
    old_handlers = {signum: signal.getsignal(signum) for signum in _stop_signals()}
    try:
        yield
    finally:
        for signum, handler in old_handlers.items():
            signal.signal(signum, handler or signal.SIG_DFL)


def on_stop_signal(handle: Callable[[], None]) -> None:
    """From now on, call ``handle`` for each signal that would end this process."""
    for signum in _stop_signals():
        signal.signal(signum, lambda *_: handle())


def _ignore_stop_signals() -> None:
    for signum in _stop_signals():
        signal.signal(signum, signal.SIG_IGN)


def _stop_signals() -> Iterator[int]:
    """Yield the signals that end a process, except those that it ignores, as under ``nohup``."""
    others = {signal.Signals[name] for name in (*_UNCATCHABLE, *_HARMLESS, *_CRASHES)}
    for signum in signal.valid_signals() - others:
        if signum in _ALWAYS_CAUGHT or signal.getsignal(signum) is not signal.SIG_IGN:
            yield signum
