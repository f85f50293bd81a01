"""Show the trapped system calls of one node to the handlers of faults.

The node's launcher installs a seccomp filter, which *traps* some system calls: the kernel stops the
caller, and reports the call to a *listener* in the supervisor's thread. There is one listener for
each incarnation of the node. Each ``Handler`` that traps the call may then answer it in the
kernel's place, *hold* it for a while, or pass it on.

A held call may wait on a futex. Its *word*, the memory that a waker changes, is then scanned often.
A *side effect* is something that supervision does to a node although no fault calls for it, such as
making a call fail with EINTR. It may explain a crash that follows soon after.
"""

from __future__ import annotations

import asyncio
import math
import os
import select
import socket
import threading
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from io import BytesIO
from typing import Final, NamedTuple

from hearsay.base.names import NodeId
from hearsay.base.units import MS
from hearsay.base.wall_clock import RunClock
from hearsay.nemesis.supervisor.bpf import Trap, compile_filter
from hearsay.nemesis.supervisor.handler import Decision, FutexWord, Handler, Hold
from hearsay.nemesis.supervisor.listener import COMPAT_SYSCALL, SeccompListener
from hearsay.nemesis.supervisor.signals import SignalHandlers
from hearsay.nemesis.supervisor.system_call import (
    ACCESS_REMEDY,
    SIDE_EFFECT_WINDOW_NS,
    SideEffect,
    SystemCall,
)
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.nodes.hooks import LaunchOptions, NodeHooks
from hearsay.system_under_test.programs.processes.child import ChildProcess
from hearsay.system_under_test.programs.processes.errors import ProcessControlError
from hearsay.system_under_test.programs.processes.seccomp import FINAL_CALL, KILLABLE
from hearsay.system_under_test.programs.processes.syscalls import native_architecture

_CLOSE: Final = b"close"
_MESSAGE_MAX_BYTES: Final = 32
_BATCH_MAX: Final = 64
"""The most calls of one listener that are decided before the held calls get their turn; a guess."""
LOAD_MAX: Final = 1 / 3
"""A supervisor that works for a greater share of the time slows its node down severely; a guess."""
SCAN_MIN_NS: Final = 1 * MS
SCAN_MAX_NS: Final = 16 * MS
_SCANS_PER_QUIET_TIME: Final = 4
"""The watched words of a node that has been quiet for 20 ms are scanned every 5 ms, within these
bounds.  All three numbers are guesses."""
_AT_ONCE: Final = 0


class _Subscription(NamedTuple):
    """A handler, with its traps for one system call."""

    handler: Handler
    traps: list[Trap]


class _DecayingLoad(NamedTuple):
    """An exponential moving average of the ``share`` of time spent working, as of ``time_ns``."""

    time_ns: int = 0
    share: float = 0.0

    def at(self, now_ns: int) -> float:
        return self.share * math.exp((self.time_ns - now_ns) / SIDE_EFFECT_WINDOW_NS)

    def after_work(self, began_ns: int, now_ns: int) -> _DecayingLoad:
        added = (now_ns - began_ns) / SIDE_EFFECT_WINDOW_NS
        return _DecayingLoad(now_ns, min(1.0, self.at(now_ns) + added))


class _HeldCall(NamedTuple):
    """A call that goes to ``then`` at ``due_ns``, and next to the handler at ``handler_index``."""

    due_ns: float
    then: Callable[[], Decision]
    listener: SeccompListener
    cookie: int
    call: SystemCall
    handler_index: int
    futex: FutexWord | None


class _RecentSideEffect(NamedTuple):
    """A side effect, which may explain the trouble of a node until ``until_ns``."""

    until_ns: int = 0
    description: str = ""


class Supervisors(NodeHooks):
    """Gives a supervisor to each node for which one of ``sources`` has handlers, in this order."""

    def __init__(self, *sources: Callable[[Node], Sequence[Handler]]) -> None:
        self._sources = sources
        self._supervisors: dict[str, Supervisor] = {}

    def prepare(self, node: Node) -> None:
        def fail(error: Exception) -> None:
            raise error  # In the event loop, it ends the run as Hearsay's own trouble.

        if handlers := [handler for source in self._sources for handler in source(node)]:
            loop = asyncio.get_running_loop()
            self._supervisors[node.name] = Supervisor(
                node.name, handlers, lambda error: loop.call_soon_threadsafe(fail, error)
            )

    @asynccontextmanager
    async def launching(self, node: NodeId, process: ChildProcess) -> AsyncIterator[LaunchOptions]:
        del process
        if (supervisor := self._supervisors.get(node)) is None:
            yield LaunchOptions()
            return
        yield LaunchOptions(
            ("--supervisor", str(supervisor.channel), "--filter", supervisor.filter.hex()),
            (supervisor.channel,),
        )
        # The node has started, so what the supervisor did until now explains no later trouble.
        supervisor.forget_side_effect()

    def possible_cause(self, node: NodeId) -> str:
        """Say what its supervisor has lately done to ``node`` that it need not survive; or ""."""
        side_effect = self._supervisors[node].side_effect if node in self._supervisors else ""
        if not side_effect:
            return ""
        return f"Hearsay may have caused the trouble of {node}: {side_effect}"

    def describe_overload(self) -> str:
        """Say which node has lately been slowed down by its supervisor; mostly ""."""
        slowed = [
            node for node, supervisor in self._supervisors.items() if supervisor.load > LOAD_MAX
        ]
        reason = "its supervisor could not keep up with the system calls; use other faults"
        return f"Hearsay has slowed down {slowed[0]}: {reason}" if slowed else ""

    def close(self) -> None:
        for supervisor in self._supervisors.values():
            supervisor.close()


class Supervisor:
    """A thread that serves all processes of one node, across restarts.

    It must belong to an ancestor of the node, since Yama lets only those read a process's memory.

    Attributes:
        filter: What the node's launcher passes to ``install_filter``.
    """

    def __init__(
        self, node: str, handlers: Sequence[Handler], on_failure: Callable[[Exception], object]
    ) -> None:
        """Start the thread; it shows each call to the ``handlers`` that trap it, in their order.

        If one of them fails, the thread calls ``on_failure``, once. From then on it lets all calls
        through, so that the node neither hangs nor sees errors.
        """
        self._node = node
        self._on_failure = on_failure
        self._has_failed = False
        self._clock = RunClock()

        self._signals = SignalHandlers()
        traps_by_handler = [(one, tuple(one.traps)) for one in (*handlers, self._signals)]
        self._chains = _subscriptions_by_call(traps_by_handler)
        wanted = (trap for _, traps in traps_by_handler for trap in traps)
        # A call that was missed (see ``_drain``) shows only when another one follows it. So we also
        # trap the dummy call that ``send_final_call`` makes after the node's last real one.
        final_call = Trap("seccomp").if_argument_has(0, FINAL_CALL)
        self.filter: Final = compile_filter((*wanted, final_call), native_architecture())

        self._side_effect = _RecentSideEffect()
        """The side effect that may matter for longest."""
        self._load = _DecayingLoad()
        self._last_call_ns = 0
        self._scan_due_ns = math.inf
        self._inbox, self._channel = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._listeners: dict[int, SeccompListener] = {}
        self._held: list[_HeldCall] = []
        self._poll = select.poll()
        self._poll.register(self._inbox, select.POLLIN)
        self._thread = threading.Thread(target=self._run, name=f"supervisor {node}", daemon=True)
        self._thread.start()

    @property
    def channel(self) -> int:
        """The descriptor that the node's launcher inherits and passes to ``install_filter``."""
        return self._channel.fileno()

    @property
    def side_effect(self) -> str:
        """What supervision has lately done to the node that no fault called for; mostly nothing."""
        until_ns, description = self._side_effect
        return description if self._clock.now() < until_ns else ""

    @property
    def load(self) -> float:
        """The share of about the last ``SIDE_EFFECT_WINDOW_NS`` that the thread spent working."""
        return self._load.at(self._clock.now())

    def forget_side_effect(self) -> None:
        self._side_effect = _RecentSideEffect()

    def close(self) -> None:
        """End the thread. End the node first: from now on its trapped calls fail with ENOSYS."""
        with suppress(OSError):
            self._channel.send(_CLOSE)
        self._thread.join()
        self._channel.close()

    def _run(self) -> None:
        try:
            while self._serve():
                pass
        except Exception as error:  # noqa: BLE001  It becomes the error of the run.
            self._fail(error)
        finally:
            self._inbox.close()
            for listener in self._listeners.values():
                listener.close()

    def _serve(self) -> bool:
        """Wait for something to do, and do it; return ``False`` when asked to end."""
        due_ns = min([self._scan_due_ns, *(held.due_ns for held in self._held)])
        wait_ms = None if due_ns == math.inf else max(0.0, due_ns - self._clock.now()) / 1e6
        ready = self._poll.poll(wait_ms)

        began_ns = self._clock.now()
        for descriptor, events in ready:
            if (listener := self._listeners.get(descriptor)) is None:
                if not self._read_inbox():
                    return False
            elif not events & select.POLLIN:  # The last process of this incarnation has ended.
                self._poll.unregister(descriptor)
                self._listeners.pop(descriptor).close()
                self._held = [held for held in self._held if held.listener is not listener]
            else:
                self._drain(listener)

        if self._held:
            # After a failure, all held calls are let through at once.
            self._release_due(math.inf if self._has_failed else self._clock.now())
        if self._scan_due_ns <= self._clock.now():
            self._scan_futexes()

        self._load = self._load.after_work(began_ns, self._clock.now())
        return True

    def _drain(self, listener: SeccompListener) -> None:
        """Decide about the queued calls at once: each ``poll`` gives up the interpreter's lock."""
        for _ in range(_BATCH_MAX):
            if (received := listener.receive()) is None:
                return
            self._last_call_ns = self._clock.now()
            # A gap in the kernel's numbering shows that a signal has interrupted a queued call.
            # Without us that call would not have failed, so this is our side effect.
            if listener.has_missed:
                self._record_side_effect(self._signals.side_effect())
            self._decide(listener, *received)

    def _read_inbox(self) -> bool:
        """Take the listener of a new incarnation; return ``False`` when asked to end instead."""
        message, descriptors, _, _ = socket.recv_fds(self._inbox, _MESSAGE_MAX_BYTES, 1)
        if message == _CLOSE:
            return False
        if not descriptors:  # The kernel drops it from a message if we have no room for it.
            raise ProcessControlError(f"cannot supervise {self._node}: too many files are open")

        (descriptor,) = descriptors
        self._signals.reset()
        os.set_inheritable(descriptor, False)
        self._listeners[descriptor] = SeccompListener(descriptor, is_killable=message == KILLABLE)
        self._poll.register(descriptor, select.POLLIN)
        return True

    def _release_due(self, now_ns: float) -> None:
        """Pass on the held calls that are due at ``now_ns``."""
        due = [held for held in self._held if held.due_ns <= now_ns]
        self._held = [held for held in self._held if held.due_ns > now_ns]
        for held in due:
            if held.listener.is_pending(held.cookie):
                self._decide(
                    held.listener,
                    held.cookie,
                    held.call,
                    handler_index=held.handler_index,
                    resume=held.then,
                )

    def _scan_futexes(self) -> None:
        """Pass on the calls whose words have changed, with one system call for each process."""
        words_by_pid: dict[int, dict[int, FutexWord]] = {}
        for index, held in enumerate(self._held):
            if held.futex is not None:
                words_by_pid.setdefault(held.futex.pid, {})[index] = held.futex
        for words in words_by_pid.values():
            for index in self._changed_words(words):
                self._held[index] = self._held[index]._replace(due_ns=_AT_ONCE)

        now_ns = self._clock.now()
        quiet_ns = now_ns - self._last_call_ns
        interval_ns = min(max(SCAN_MIN_NS, quiet_ns // _SCANS_PER_QUIET_TIME), SCAN_MAX_NS)
        self._release_due(now_ns)
        self._scan_due_ns = now_ns + interval_ns if words_by_pid else math.inf

    def _changed_words(self, words: dict[int, FutexWord]) -> list[int]:
        """Return the keys of those ``words`` of one process that have changed."""
        any_call = self._held[next(iter(words))].call  # Each gives access to the same memory.
        try:
            data = any_call.readv([(word.address, len(word.value)) for word in words.values()])
        except OSError:
            return list(words)  # Each call then looks at its own word.
        values = BytesIO(data)
        return [
            index for index, word in words.items() if values.read(len(word.value)) != word.value
        ]

    def _decide(
        self,
        listener: SeccompListener,
        cookie: int,
        call: SystemCall,
        *,
        handler_index: int = 0,
        resume: Callable[[], Decision] = lambda: None,
    ) -> None:
        """Show ``call`` to the handlers from ``handler_index`` on, until one answers or holds it.

        If a hold has just ended, its ``then`` is passed as ``resume``, and comes first.
        """
        decision: Decision = None
        if call.name == COMPAT_SYSCALL:
            reason = "it runs a 32-bit program; use a 64-bit build"
            self._fail(ProcessControlError(f"cannot supervise {self._node}: {reason}"))

        try:
            if not self._has_failed:
                decision = resume()
                chain = self._chains.get(call.name, [])
                while decision is None and handler_index < len(chain):
                    handler, traps = chain[handler_index]
                    handler_index += 1
                    if any(trap.matches(call.arguments) for trap in traps):
                        decision = handler.handle(call)
        except OSError as error:
            if listener.is_pending(cookie):  # Otherwise the caller was killed, which explains it.
                remedy = f"; {ACCESS_REMEDY}" if isinstance(error, PermissionError) else ""
                reason = f"cannot supervise {call.name} of {self._node}: {error}{remedy}"
                self._fail(ProcessControlError(reason))
        except Exception as error:  # noqa: BLE001  It becomes the error of the run.
            self._fail(error)
        self._record_side_effect(call.side_effect)
        call.side_effect = None

        if isinstance(decision, Hold):
            due_ns = self._clock.now() + decision.seconds * 1e9
            self._held.append(
                _HeldCall(
                    due_ns, decision.then, listener, cookie, call, handler_index, decision.futex
                )
            )
            if decision.futex is not None:
                self._scan_due_ns = min(self._scan_due_ns, self._clock.now() + SCAN_MIN_NS)
        else:
            listener.answer(cookie, call, decision)

    def _record_side_effect(self, effect: SideEffect | None) -> None:
        if effect is not None:
            until_ns = self._clock.now() + effect.duration_ns
            recent = _RecentSideEffect(until_ns, effect.description)
            self._side_effect = max(self._side_effect, recent)

    def _fail(self, error: Exception) -> None:
        if not self._has_failed:
            self._has_failed = True
            self._on_failure(error)


def _subscriptions_by_call(
    traps_by_handler: Sequence[tuple[Handler, Sequence[Trap]]],
) -> dict[str, list[_Subscription]]:
    """Return, for each system call, the handlers that trap it, in their order."""
    chains: dict[str, list[_Subscription]] = {}
    for handler, traps in traps_by_handler:
        for name in dict.fromkeys(trap.name for trap in traps):
            named = [trap for trap in traps if trap.name == name]
            chains.setdefault(name, []).append(_Subscription(handler, named))
    return chains
