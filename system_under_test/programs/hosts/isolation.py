"""Call a function in a copy of this process that has namespaces of its own.

A process with threads cannot enter a user namespace, but its forked child has only one thread.  And
that child has every object of the caller, wherever its class was defined.  There are three forks::

    the caller -> the keeper, which makes the namespaces -> process 1 in them -> the worker

Each dies with its parent.  When process 1 ends, Linux kills all others, and with the last of them
go all mounts and interfaces.
"""

from __future__ import annotations

import copy
import gc
import os
import select
import signal
import stat
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from multiprocessing.connection import Connection, Pipe
from multiprocessing.reduction import ForkingPickler
from pathlib import Path
from typing import Any, Final, NoReturn, TypeAlias, cast

from hearsay.base.errors import EnvironmentFailure, HearsayError
from hearsay.base.garbage_collection import suspend_gc
from hearsay.system_under_test.programs.processes import linux
from hearsay.system_under_test.programs.processes.child import describe_exit
from hearsay.system_under_test.programs.processes.parent import (
    allow_fork_with_threads,
    die_with_parent,
)

Notify: TypeAlias = Callable[[Any], None]

_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)
_NAMESPACES: Final = (
    linux.CLONE_NEWNET
    | linux.CLONE_NEWUTS
    | linux.CLONE_NEWNS
    | linux.CLONE_NEWPID
    | linux.CLONE_NEWIPC
)
_PR_SET_DUMPABLE: Final = 4
_PARENT_OUTSIDE: Final = 0
"""What ``getppid`` returns in process 1, whether its parent lives or not."""
# The worker sends pairs (kind, content): any number of events, and then a result or an error.
_EVENT, _RESULT, _ERROR = range(3)
_IS_WORKER: Final = threading.Event()


class ThreadsInChild(EnvironmentFailure):
    """A forked child has several threads after all, so it cannot make namespaces."""


def call_in_namespaces[T](work: Callable[[Notify], T], on_event: Notify = lambda _: None) -> T:
    """Return ``work(send)``, called in new namespaces; ``on_event`` gets here what it sends.

    ``work`` has no network, and gets the SIGINT and SIGTERM of this process.  What it changes in
    memory is lost.  Nothing that it has started is left once its answer is here.

    Raises:
        OSError: The namespaces cannot be made.
        EnvironmentFailure: The worker died, or ``ThreadsInChild``.
        BaseException: Whatever ``work`` raised.
    """
    try:
        return _fork_and_wait(work, on_event)
    except ThreadsInChild:
        # Try once more: gRPC starts threads in each child until its closed channels are freed.
        gc.unfreeze()
        gc.collect()
    return _fork_and_wait(work, on_event)


def _fork_and_wait[T](work: Callable[[Notify], T], on_event: Notify) -> T:
    ours, theirs = Pipe()
    flush_output()
    with ours:
        with theirs:
            child = _fork(partial(_keeper_main, os.getpid(), work, theirs), theirs)
        answer: tuple[int, Any] | None = None
        try:
            with _forwarding_signals(ours) as forwarded, suppress(EOFError, ConnectionResetError):
                answer = _receive_answer(ours, on_event)
        finally:
            if answer is None:
                os.kill(child, signal.SIGKILL)
            code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

    if answer is not None:
        kind, content = answer
        if kind == _ERROR:
            raise content
        return cast("T", content)

    # The worker died without an answer.
    status = _as_status(code)
    signum = -status
    if signum in forwarded:  # It was meant for this process, and would have ended it.
        signal.raise_signal(signum)
    raise EnvironmentFailure(f"the process that makes the run {describe_exit(status)}")


def _receive_answer(worker: Connection, on_event: Notify) -> tuple[int, Any]:
    while True:
        kind, content = worker.recv()
        if kind != _EVENT:
            return kind, content
        on_event(content)


def _as_exit_code(status: int) -> int:
    """Turn a status into a code with which a process can exit: -9, for SIGKILL, becomes 137."""
    return status if status >= 0 else linux.SIGNAL_EXIT_BASE - status


def _as_status(code: int) -> int:
    """Undo ``_as_exit_code``."""
    return linux.SIGNAL_EXIT_BASE - code if code > linux.SIGNAL_EXIT_BASE else code


def is_isolated() -> bool:
    """Return whether this is a worker of ``call_in_namespaces``."""
    return _IS_WORKER.is_set()


@contextmanager
def _forwarding_signals(worker: Connection) -> Iterator[set[int]]:
    """Send SIGINT and SIGTERM to ``worker`` instead of handling them; yield those that came."""
    forwarded: set[int] = set()

    def forward(signum: int) -> None:
        forwarded.add(signum)
        with suppress(OSError):  # The worker has ended.
            worker.send(signum)

    with handling_signals(forward):
        yield forwarded


@contextmanager
def handling_signals(handle: Callable[[int], object]) -> Iterator[None]:
    """Let SIGINT and SIGTERM call ``handle`` with their number, if this is the main thread."""
    numbers = _SIGNALS if threading.current_thread() is threading.main_thread() else ()
    before = {number: signal.signal(number, lambda signum, _: handle(signum)) for number in numbers}
    try:
        yield
    finally:
        for signum, handler in before.items():
            signal.signal(signum, handler or signal.SIG_DFL)


def _fork(main: Callable[[], int], caller: Connection) -> int:
    """Start a process that exits with the code ``main()``, or sends its error to ``caller``."""
    allow_fork_with_threads()
    # Ending ``suspend_gc`` freezes all objects, so the child never collects our garbage. It would
    # crash in a finalizer that needs one of our threads, as those of gRPC do.
    with suspend_gc():
        child = os.fork()
    if child:
        return child
    code = 1
    try:
        code = main()
    except BaseException as error:  # noqa: BLE001  The caller raises it again.
        caller.send((_ERROR, picklable_error(error)))
    finally:
        os._exit(code)


def _keeper_main(parent: int, work: Callable[[Notify], object], caller: Connection) -> int:
    os.setsid()  # Or Ctrl-C would come twice: from the terminal, and from the caller.
    signal.set_wakeup_fd(-1)
    drop_connections(keep=caller.fileno())
    _enter_namespaces()
    die_with_parent(parent)
    pidfd = linux.pidfd_open(os.getpid())
    return _reap_until(_fork(partial(_process_1_main, pidfd, work, caller), caller))


def drop_connections(*, keep: int) -> None:
    """Let go of the caller's sockets and pipes, which could not be closed while we hold them."""
    with Path(os.devnull).open("r+b") as devnull:
        for fd in {int(path.name) for path in Path("/proc/self/fd").iterdir()} - {0, 1, 2, keep}:
            with suppress(OSError):  # It was the descriptor of the listing itself.
                if stat.S_IFMT(os.fstat(fd).st_mode) in (stat.S_IFSOCK, stat.S_IFIFO):
                    # Objects still refer to the number, so it must not be given out again.
                    os.dup2(devnull.fileno(), fd, inheritable=False)


def _enter_namespaces() -> None:
    if len(list(Path("/proc/self/task").iterdir())) > 1:
        raise ThreadsInChild(
            "--network hosts: a library of this process starts threads in each forked child, as"
            " gRPC does while a channel is open; close it, or set GRPC_ENABLE_FORK_SUPPORT=0"
        )
    user = os.geteuid()
    group = os.getegid()
    if user == 0:  # In a user namespace, root could not become ``System.user``.
        linux.unshare(_NAMESPACES)
    else:  # We get every capability there, but stay who we are: some databases refuse root.
        linux.unshare(_NAMESPACES | linux.CLONE_NEWUSER)
        linux.call_libc("prctl", _PR_SET_DUMPABLE, 1)  # After setuid, these files would be root's.
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{user} {user} 1")
        Path("/proc/self/gid_map").write_text(f"{group} {group} 1")
    # Or root's mounts would reach the machine.
    linux.mount("none", "/", flags=linux.MS_REC_PRIVATE)


def _process_1_main(parent_pidfd: int, work: Callable[[Notify], object], caller: Connection) -> int:
    die_with_parent(_PARENT_OUTSIDE)
    ended = select.poll()
    ended.register(parent_pidfd, select.POLLIN)
    if ended.poll(0):  # The parent has died before we asked to die with it.
        return 1
    linux.mount("proc", "/proc", "proc", linux.MS_NOSUID_NODEV_NOEXEC)
    return _reap_until(_fork(partial(_worker_main, work, caller), caller))


def _reap_until(child: int) -> int:
    """Collect every process that ends, until it is ``child``; return its exit code."""
    while True:
        pid, wait_status = os.wait()
        if pid == child:
            break
    return _as_exit_code(os.waitstatus_to_exitcode(wait_status))


def _worker_main(work: Callable[[Notify], object], caller: Connection) -> int:
    _IS_WORKER.set()
    threading.Thread(target=_receive_signals, args=(caller,), name="signals", daemon=True).start()
    try:
        result = work(lambda event: caller.send((_EVENT, event)))
    finally:
        flush_output()
    caller.send((_RESULT, result))
    return 0


def _receive_signals(caller: Connection) -> NoReturn:
    """Give the main thread the signals that ``caller`` forwards; exit when it hangs up."""
    try:
        while True:
            signal.pthread_kill(threading.main_thread().ident or 0, caller.recv())
    finally:
        os._exit(1)


def flush_output() -> None:
    for stream in (sys.stdout, sys.stderr):
        with suppress(OSError, ValueError, AttributeError):  # It is broken, closed or None.
            stream.flush()


def picklable_error(error: BaseException) -> BaseException:
    """Return ``error`` in a form that can be sent; an unforeseen one notes its traceback."""
    try:
        ForkingPickler.dumps(error)
        sent = copy.copy(error)  # This builds it as the receiver will.
    except Exception:  # noqa: BLE001  Anything can go wrong in an unknown class.
        sent = RuntimeError(f"{type(error).__name__}: {error}")
    if not isinstance(sent, HearsayError | KeyboardInterrupt):
        sent.add_note("".join(traceback.format_exception(error)))
    return sent
