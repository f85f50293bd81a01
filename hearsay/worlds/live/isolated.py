"""Make a live run in the namespaces that hosts need, and watch it from outside."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from hearsay.base.units import Nanos
from hearsay.driver.run_state import Phase
from hearsay.driver.watcher import Watcher
from hearsay.histories.cluster.event import Event
from hearsay.histories.journal.journal import decode_event, encode_event
from hearsay.system_under_test.programs.hosts.isolation import Notify, call_in_namespaces
from hearsay.system_under_test.programs.processes import linux
from hearsay.worlds.live.run_loop import run_in_loop

_SHARED_MEMORY: Final = Path("/dev/shm")  # noqa: S108  No file is made there.


def run_isolated[T](
    live: Callable[[Watcher], Coroutine[Any, Any, T]], watcher: Watcher, directory: Path
) -> T:
    """Return the result of ``live``, run in a child process; ``watcher`` is called in this one.

    ``directory`` is that of the run.

    Raises:
        OSError, EnvironmentFailure: The namespaces cannot be made, or the child died.
        BaseException: Whatever ``live`` raised.
    """

    def work(notify: Notify) -> T:
        # Programs name shared memory after process IDs, which are the same in parallel runs.
        if _SHARED_MEMORY.is_dir() and not directory.resolve().is_relative_to(_SHARED_MEMORY):
            linux.mount("tmpfs", str(_SHARED_MEMORY), "tmpfs")
        return run_in_loop(live(ForwardingWatcher(notify)))

    return call_in_namespaces(work, partial(dispatch_update, watcher))


def dispatch_update(watcher: Watcher, update: bytes | tuple[Phase, Nanos]) -> None:
    """Pass on to ``watcher`` an update that a ``ForwardingWatcher`` has sent."""
    if isinstance(update, bytes):
        watcher.on_event(decode_event(update))
    else:
        watcher.enter_phase(*update)


@dataclass(frozen=True, slots=True)
class ForwardingWatcher:
    """A watcher that sends its updates to another process."""

    send: Notify

    def on_event(self, event: Event) -> None:
        self.send(encode_event(event))  # Not every class of a user's calls can be pickled.

    def enter_phase(self, phase: Phase, deadline: Nanos) -> None:
        self.send((phase, deadline))
