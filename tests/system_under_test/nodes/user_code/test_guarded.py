"""Whatever a user's code does, each client call gets an outcome, and no ``System`` method hangs."""

from __future__ import annotations

import asyncio
import gc
import logging
import sys
import threading
import weakref
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from hearsay import Add, Append, Clients, Dequeue, Enqueue, Replicated, Txn
from hearsay.base.user_errors import UserCodeFailed
from hearsay.histories.calls.call import (
    Call,
    CompareAndSet,
    Failed,
    GenerateId,
    Indeterminate,
    Ok,
    Outcome,
    Read,
    Write,
)
from hearsay.histories.calls.values import freeze
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import Client, System
from hearsay.system_under_test.nodes.user_code import client as guarded_client
from hearsay.system_under_test.nodes.user_code import guarded as guarded_system
from hearsay.system_under_test.nodes.user_code import threads
from hearsay.system_under_test.nodes.user_code.broken_client import FIRST_CALLS
from hearsay.system_under_test.nodes.user_code.client import (
    Connections,
    GuardedClient,
    RoutedClient,
)
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.workloads.catalogue import WORKLOADS
from hearsay.workloads.shapes import shapes_of
from tests.processes import TIMEOUT_S, python

NODE = Node(name="n0", ports={"client": 1}, directory=Path())
HERE = Path(__file__).name


class Mine(BaseException):
    """An error that is not even an ``Exception``."""


class FromLibrary(Exception):
    """A stand-in for an exception that a database's client library raises, such as "no leader"."""


class StandIn(Replicated):
    """A stand-in for a user's system. It serves as the client too: ``connect`` returns ``self``.

    Keyword arguments replace methods: in ``StandIn(ready=f)``, ``ready`` returns ``f()``.
    """

    def __init__(self, **hooks: Callable[[], Any]) -> None:
        self.hooks = hooks

    def does(self, name: str, otherwise: object) -> Any:
        return self.hooks[name]() if name in self.hooks else otherwise

    def command(self, node: Node) -> Any:
        return self.does("command", ["server", str(node.port())])

    async def connect(self, node: Node) -> Any:
        del node
        return self.does("connect", self)

    async def call(self, call: Call) -> Any:
        del call
        answer = self.does("call", Ok(1))
        return await answer if asyncio.iscoroutine(answer) else answer

    async def close(self) -> None:
        if (closing := self.does("close", None)) is not None:
            await closing

    async def ready(self, node: Node) -> Any:
        del node
        return self.does("ready", True)

    async def leader(self, nodes: Sequence[Node]) -> Any:
        del nodes
        return self.does("leader", "n0")

    async def unsettled(self, nodes: Sequence[Node]) -> Any:
        del nodes
        return self.does("unsettled", None)


def raising(error: BaseException) -> Callable[[], Any]:
    def raise_it() -> Any:
        raise error

    return raise_it


async def disobeying() -> None:
    """Wait, ignore the first two cancellations, and return normally at the third."""
    for _ in range(3):
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()


async def never(begun: asyncio.Event, loop: asyncio.AbstractEventLoop) -> None:
    """Set the event ``begun``, which belongs to ``loop``, and then never return."""
    loop.call_soon_threadsafe(begun.set)
    await disobeying()


@asynccontextmanager
async def guarded(user_system: System, **options: Any) -> AsyncIterator[GuardedSystem]:
    system = GuardedSystem(user_system, **options)
    system.open()
    try:
        yield system
    finally:
        await system.close()


@pytest.mark.parametrize("hook", ["connect", "call"])
@pytest.mark.parametrize(
    "error",
    [
        *(SystemExit(0), SystemExit(1), KeyboardInterrupt(), GeneratorExit(), Mine("mine")),
        *(asyncio.CancelledError(), TypeError("x"), RecursionError("deep")),
    ],
    ids=repr,
)
async def test_whatever_a_client_raises_is_an_unknown_outcome_and_mistakes_name_their_line(
    hook: str, error: BaseException
) -> None:
    async with guarded(StandIn(**{hook: raising(error)})) as system:
        outcome = await GuardedClient(system, NODE, ()).call(Read("x"))
    assert isinstance(outcome, Indeterminate)
    assert outcome.reason.startswith(type(error).__name__)
    assert (f"{HERE}:" in outcome.reason) != isinstance(error, asyncio.CancelledError)


@pytest.mark.parametrize("error", [ConnectionRefusedError("no"), FromLibrary("no")], ids=repr)
async def test_only_a_connection_that_was_never_there_proves_that_nothing_was_done(
    error: Exception,
) -> None:
    async with guarded(StandIn(connect=raising(error))) as system:
        outcome = await GuardedClient(system, NODE, ()).call(Read("x"))
        assert outcome == Failed("no connection: no")
    async with guarded(StandIn(call=raising(error))) as system:
        outcome = await GuardedClient(system, NODE, ()).call(Read("x"))
        assert outcome == Indeterminate(f"{type(error).__name__}: no")
        assert system.user_error is None


async def test_a_declared_refusal_has_failed_and_ends_the_connection() -> None:
    closed: list[str] = []
    user_system = StandIn(call=raising(FromLibrary("no")), close=lambda: closed.append("closed"))
    user_system.clients = Clients(refusals=(FromLibrary,))
    async with guarded(user_system) as system:
        client = GuardedClient(system, NODE, ())
        assert await client.call(Write("x", 1)) == Failed("FromLibrary: no")
        assert closed == ["closed"]
        assert not client.connected
        del user_system.hooks["call"]
        assert await client.call(Read("x")) == Ok(1)


class PlainClient:
    """A synchronous client that answers True if it is called in the thread that created it."""

    def __init__(self, blocks: threading.Event) -> None:
        self.blocks = blocks
        self.thread = threading.get_ident()

    def call(self, call: Call) -> Outcome:
        if isinstance(call, Write):
            self.blocks.wait()
        return Ok(threading.get_ident() == self.thread)

    def close(self) -> None: ...


class Plain(System):
    """A user's system written with ordinary blocking methods instead of ``async def``."""

    def __init__(self, blocks: threading.Event) -> None:
        self.blocks = blocks

    def connect(self, node: Node) -> Client:
        del node
        return PlainClient(self.blocks)


async def test_plain_clients_have_a_thread_each_and_block_nobody() -> None:
    release = threading.Event()
    async with guarded(Plain(release)) as system:
        one, other = GuardedClient(system, NODE, ()), GuardedClient(system, NODE, ())
        blocked = asyncio.create_task(one.call(Write("x", 1)))
        assert await other.call(Read("x")) == Ok(True)
        assert await other.call(Read("x")) == Ok(True)
        assert not blocked.done()
        blocked.cancel()
        await asyncio.wait([blocked])
        release.set()
        await one.close()
        assert system.user_error is None


@pytest.mark.parametrize("blocked", [{0}, {3}, {7}, {1, 2, 3, 4, 5, 6, 7}])
async def test_plain_clients_that_block_hold_up_nobody_in_their_batch(blocked: set[int]) -> None:
    release = threading.Event()
    async with guarded(Plain(release)) as system, asyncio.timeout(60):
        clients = [GuardedClient(system, NODE, ()) for _ in range(8)]
        await asyncio.gather(*(client.call(Read("x")) for client in clients))
        calls = [
            asyncio.create_task(client.call(Write("x", 1) if n in blocked else Read("x")))
            for n, client in enumerate(clients)
        ]
        for n in set(range(8)) - blocked:
            assert await calls[n] == Ok(True)
        assert not any(calls[n].done() for n in blocked)
        release.set()
        await asyncio.gather(*calls)
        await asyncio.gather(*(client.close() for client in clients))


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        ("done", "'done' is not Ok(...)"),
        (None, "None is not Ok(...)"),
        (Ok, "is not Ok(...)"),
        (Ok(1, 2), "Ok(1, 2) is not a valid answer to Read"),
        (Ok(), "Ok() is not a valid answer to Read"),
        (Ok(1j), "1j cannot be recorded"),
        (Ok((None,)), "write Ok(None)"),
        (Ok(b"1"), "convert it to an integer"),
        (Ok(Decimal(12)), "Decimal('12') cannot be recorded"),
        (Ok(12.0), "convert it to an integer"),
        (Ok("12"), "convert it to an integer"),
        (Ok((3, "12")), "convert it to an integer"),
    ],
)
async def test_an_answer_of_a_wrong_type_is_unknown_and_blames_the_client(
    answer: object, message: str
) -> None:
    async with guarded(StandIn(call=lambda: answer)) as system:
        outcome = await GuardedClient(system, NODE, ()).call(Read("x"))
        assert isinstance(outcome, Indeterminate)
        assert message in outcome.reason
        assert message in str(system.user_error)


TWO_READS = Txn("", (Read("x"), Write("x", 1), Read("y")))


@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize(
    ("workload", "before", "call", "values"),
    [
        ("register", Write("x", 5), Read("x"), (5,)),
        ("register", Write("x", 5), Write("x", 5), ()),
        ("register", Write("x", 5), CompareAndSet("x", 5, 6), (5,)),
        ("set", Add("x", 1), Read("x"), ((1, 2),)),
        ("set", Add("x", 1), Read("x"), ((),)),
        ("set", Add("x", 1), Read("x"), (None,)),
        ("queue", Enqueue("x", 1), Dequeue("x"), (1,)),
        ("queue", Enqueue("x", 1), Dequeue("x"), ()),
        ("unique-ids", GenerateId("x"), GenerateId("x"), (7,)),
        ("wr", TWO_READS, TWO_READS, (1, None)),
        ("wr", TWO_READS, Txn("", (Read("x"),)), (1,)),
        ("append", Txn("", (Append("x", 1),)), Txn("", (Read("x"),)), ((1,),)),
    ],
)
async def test_values_in_one_tuple_get_the_right_spelling(
    workload: str, before: Call, call: Call, values: tuple[object, ...], *, is_declared: bool
) -> None:
    answers = iter([Failed("busy"), Ok(*values), Ok(values)])
    shapes = shapes_of(WORKLOADS[workload].answers) if is_declared else {}
    async with guarded(StandIn(call=lambda: next(answers)), shapes=shapes) as system:
        client = GuardedClient(system, NODE, ())
        await client.call(before)
        assert await client.call(call) == Ok(*values)
        assert isinstance(await client.call(call), Indeterminate)
        assert f"write {Ok(*values)}" in str(system.user_error)


@pytest.mark.parametrize("is_declared", [True, False])
@pytest.mark.parametrize("elements", [(5,), [5], ()])
async def test_a_short_list_is_an_answer(elements: list[int], *, is_declared: bool) -> None:
    answers = iter([Ok(), Ok(elements)])
    shapes = shapes_of(WORKLOADS["set"].answers) if is_declared else {}
    async with guarded(StandIn(call=lambda: next(answers)), shapes=shapes) as system:
        client = GuardedClient(system, NODE, ())
        await client.call(Add("x", 5))
        assert await client.call(Read("x")) == Ok(tuple(elements))


async def test_a_compare_and_set_answers_with_a_value_and_not_with_its_success() -> None:
    async with guarded(StandIn(call=lambda: Ok(True))) as system:
        await GuardedClient(system, NODE, ()).call(CompareAndSet("x", 1, 2))
        assert "return Ok(call.expected) for yes" in str(system.user_error)


@pytest.mark.parametrize("value", [b"1", "12", 12.0, {"a": [1]}, {1}])
async def test_an_answer_may_hold_the_kinds_of_values_that_calls_have_sent(value: object) -> None:
    answers = iter([Ok(), Ok(value)])
    async with guarded(StandIn(call=lambda: next(answers))) as system:
        client = GuardedClient(system, NODE, ())
        await client.call(Write("x", freeze(value)))
        assert await client.call(Read("x")) == Ok(freeze(value))


async def test_an_identifier_may_be_any_text() -> None:
    async with guarded(StandIn(call=lambda: Ok("12"))) as system:
        assert await GuardedClient(system, NODE, ()).call(GenerateId("x")) == Ok("12")


async def test_a_list_that_was_read_is_as_good_as_a_tuple() -> None:
    async with guarded(StandIn(call=lambda: Ok([1, 2]))) as system:
        assert await GuardedClient(system, NODE, ()).call(Read("x")) == Ok((1, 2))


async def test_a_client_that_is_simply_wrong_is_blamed_after_its_first_calls() -> None:
    heard: list[str] = []
    async with guarded(
        StandIn(call=raising(AttributeError("'Client' has no 'ask'"))), on_user_error=heard.append
    ) as system:
        for number in range(FIRST_CALLS):
            assert system.user_error is None, number
            await GuardedClient(system, NODE, ()).call(Write("x", 1))
    assert heard == [system.user_error]
    assert "AttributeError: 'Client' has no 'ask'" in heard[0]
    with pytest.raises(UserCodeFailed, match=HERE):
        system.raise_user_error()


@pytest.mark.parametrize("error", [FromLibrary("no leader"), TimeoutError(), EOFError()], ids=repr)
async def test_a_client_whose_system_does_not_answer_is_not_blamed(error: Exception) -> None:
    async with guarded(StandIn(call=raising(error))) as system:
        for _ in range(2 * FIRST_CALLS):
            await GuardedClient(system, NODE, ()).call(Write("x", 1))
    assert system.user_error is None


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (raising(SystemExit(0)), "command(): SystemExit: 0"),
        (raising(KeyError("port")), "command(): KeyError: 'port'"),
        (lambda: "./server --port 1", "returned './server --port 1', not a list of strings"),
        (lambda: None, "returned None, not a list of strings"),
        (list, "returned [], not a list of strings"),
        (threading.Event().wait, "command(): TimeoutError: the method did not return within"),
    ],
)
async def test_a_command_that_is_none_is_bad_input(
    monkeypatch: pytest.MonkeyPatch, command: Callable[[], object], message: str
) -> None:
    monkeypatch.setattr(guarded_system, "COMMAND_TIMEOUT_S", 0.1)
    async with guarded(StandIn(command=command)) as system:
        with pytest.raises(UserCodeFailed) as failed:
            await system.command(NODE, ())
    assert message in str(failed.value)
    assert failed.value.exit_code == 2


async def test_several_programs_run_side_by_side_and_the_first_ends_the_node() -> None:
    programs = [["sh", "-c", "exit 7"], ["echo", "it's $one word"], ("echo", 2)]
    async with guarded(StandIn(command=lambda: programs)) as system:
        args = map(str, (await system.command(NODE, ())).argv)
    process = await asyncio.create_subprocess_exec(*args, stdout=asyncio.subprocess.PIPE)
    message, _ = await process.communicate()
    assert (process.returncode, sorted(message.splitlines())) == (7, [b"2", b"it's $one word"])


async def test_an_error_of_a_driver_is_an_answer_about_the_nodes() -> None:
    no = raising(FromLibrary("no leader"))
    async with guarded(StandIn(leader=no, unsettled=no, ready=no)) as system:
        assert await system.leader([]) is None
        assert (await system.unsettled([])).reason == "FromLibrary: no leader"
        assert await system.not_ready_reason(NODE) == "FromLibrary: no leader"
        assert system.user_error is None
    async with guarded(StandIn(ready=lambda: None)) as system:
        assert await system.not_ready_reason(NODE) is None
    async with guarded(StandIn(ready=lambda: False)) as system:
        assert await system.not_ready_reason(NODE) == "ready() returned False"


@pytest.mark.parametrize("hook", ["leader", "unsettled"])
async def test_a_mistake_in_answering_a_request_is_blamed_on_the_system(hook: str) -> None:
    for does in (raising(NameError("who")), raising(SystemExit(0)), lambda: 3):
        async with guarded(StandIn(**{hook: does})) as system:
            if hook == "leader":
                assert await system.leader([]) is None
            else:
                with pytest.raises(UserCodeFailed, match="unsettled"):
                    await system.unsettled([])
            assert system.user_error is not None


async def test_a_node_that_cannot_be_reached_leads_nobody_and_keeps_a_system_from_rest() -> None:
    refused = raising(ConnectionRefusedError("n1 is down"))
    async with guarded(StandIn(leader=refused, unsettled=refused)) as system:
        assert await system.leader([]) is None
        assert "n1 is down" in ((await system.unsettled([])).reason or "")
        assert system.user_error is None


async def test_a_client_that_does_not_want_to_close_is_left_alone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(guarded_client, "CLOSE_TIMEOUT_S", 0.1)
    async with guarded(StandIn(close=disobeying)) as system:
        client = GuardedClient(system, NODE, ())
        assert await client.call(Read("x")) == Ok(1)
        await client.close()
        assert system.user_error is None


async def test_whoever_gives_up_a_call_need_not_wait_for_it() -> None:
    begun = asyncio.Event()
    loop = asyncio.get_running_loop()

    async with guarded(StandIn(call=lambda: never(begun, loop))) as system:
        call = asyncio.create_task(GuardedClient(system, NODE, ()).call(Read("x")))
        await begun.wait()
        call.cancel()
        with pytest.raises(asyncio.CancelledError):
            await call


class SlowToConnect(StandIn):
    """A system whose ``connect`` counts its calls, and returns only once ``may`` is set."""

    def __init__(self, *, is_async: bool) -> None:
        super().__init__()
        self.is_async, self.may, self.connects = is_async, threading.Event(), 0

    def connect(self, node: Node) -> Any:
        del node
        self.connects += 1
        return asyncio.to_thread(self.wait) if self.is_async else self.wait()

    def wait(self) -> StandIn:
        self.may.wait()
        return self


@pytest.mark.parametrize("is_async", [False, True])
async def test_a_slow_connection_outlives_the_calls_that_time_out_waiting_for_it(
    is_async: bool,
) -> None:
    user_system, unfinished = SlowToConnect(is_async=is_async), list[Connections]()
    sent: list[str] = []
    user_system.hooks["call"] = lambda: (sent.append("call"), Ok(1))[1]  # type: ignore[func-returns-value]
    async with guarded(user_system) as system:
        *retired, last = (
            RoutedClient(system, {"n0": NODE}, lambda _: True, lambda: "n0", unfinished)
            for _ in range(3)
        )
        for process in retired:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(process.call(Write("x", 1)), 0.01)
            await process.close()
        user_system.may.set()
        assert await last.call(Read("x")) == Ok(1)
        await last.close()
    assert (user_system.connects, sent, unfinished) == (1, ["call"], [])


@pytest.mark.parametrize("is_async", [False, True])
async def test_a_connection_that_never_comes_is_given_up(is_async: bool) -> None:
    user_system = SlowToConnect(is_async=is_async)
    user_system.clients = Clients(connect_timeout_s=0.01)
    async with guarded(user_system) as system:
        client = GuardedClient(system, NODE, ())
        assert await client.call(Read("x")) == Failed("no connection within 0.01 s")
        user_system.clients = Clients(connect_timeout_s=60)
        blocked, user_system.may = user_system.may, threading.Event()
        user_system.may.set()
        assert await client.call(Read("x")) == Ok(1)
        blocked.set()


DEAF = """
import asyncio, gc, threading
from hearsay.system_under_test.nodes.user_code import threads as user_code

begun = threading.Event()

async def deaf():
    begun.set()
    while True:
        try:
            await asyncio.get_running_loop().create_future()
        except BaseException:
            pass

async def main():
    loop = user_code.UserLoop()
    loop.start(job := user_code.Job(deaf, (), None, print))
    await asyncio.to_thread(begun.wait)
    job.cancel()
    del job
    await asyncio.to_thread(gc.collect)
    await loop.close()

user_code.SHUTDOWN_TIMEOUT_S = 0.1
asyncio.run(main())
gc.collect()
print("ended")
"""


@pytest.mark.deep
def test_code_that_swallows_every_cancellation_keeps_no_process_from_ending() -> None:
    assert python("-c", DEAF) == "ended\n"


@pytest.mark.deep
async def test_code_that_blocks_the_event_loop_is_named_and_nobody_else_is_blocked(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(threads, "BLOCKED_MAX_S", 0.2)
    release = False

    def spin() -> Ok:
        while not release:
            pass
        return Ok(1)

    wrong = asyncio.get_running_loop().create_future()
    async with guarded(StandIn(call=spin), on_user_error=wrong.set_result) as system:
        call = asyncio.create_task(GuardedClient(system, NODE, ()).call(Read("x")))
        async with asyncio.timeout(60):
            message = await wrong
        release = True
        assert await call == Ok(1)
    assert f"{HERE}:" in message
    assert "in spin" in message


async def test_tasks_of_theirs_may_raise_what_ends_an_event_loop() -> None:
    async def leave() -> None:
        sys.exit(0)

    async def call() -> Outcome:
        task = asyncio.get_running_loop().create_task(leave())
        await asyncio.wait([task])
        assert isinstance(task.exception(), SystemExit)
        return Ok(1)

    async with guarded(StandIn(call=call)) as system:
        client = GuardedClient(system, NODE, ())
        assert [await client.call(Read("x")) for _ in range(3)] == [Ok(1)] * 3


async def test_a_call_that_was_given_up_does_not_acquit_a_client() -> None:
    begun = asyncio.Event()
    loop = asyncio.get_running_loop()
    user_system = StandIn(call=lambda: never(begun, loop))
    async with guarded(user_system) as system:
        client = GuardedClient(system, NODE, ())
        call = asyncio.create_task(client.call(Read("x")))
        await begun.wait()
        call.cancel()
        await asyncio.wait([call])
        user_system.hooks["call"] = raising(TypeError("x"))
        for _ in range(FIRST_CALLS):
            await client.call(Read("x"))
        assert system.user_error is not None


@pytest.mark.parametrize(("message", "shown"), [("n1", "n1"), ("n7", "n0"), ([], "n0")])
async def test_a_client_may_say_that_it_asked_another_node(message: object, shown: str) -> None:
    user_system = StandIn()
    vars(user_system)["asked"] = message
    async with guarded(user_system) as system:
        client = GuardedClient(system, replace(NODE, members={"n0": {}, "n1": {}}), ())
        assert client.last_node == "n0"
        await client.call(Read("x"))
        assert client.last_node == shown


def test_warnings_of_drivers_stay_off_the_console(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    driver, loop = logging.Logger("driver"), logging.Logger("asyncio")  # Loggers without handlers.
    with threads.logging_to(tmp_path / "drivers.log"):
        driver.warning("connection dropped")
        loop.error("a task failed")
    driver.warning("afterwards")
    assert (tmp_path / "drivers.log").read_text().endswith(" driver: connection dropped\n")
    assert capsys.readouterr().err == "a task failed\nafterwards\n"


class Forgetful:
    """A plain client whose calls raise, and which leaves its connection to the end of its life."""

    def __init__(self, freed: Callable[[], object]) -> None:
        self.connection = threading.Event()
        weakref.finalize(self.connection, freed)

    def call(self, call: Call) -> Outcome:
        raise TimeoutError(call)

    def close(self) -> None:
        pass


def test_a_closed_client_is_freed_without_a_collection_of_garbage() -> None:
    async def scenario() -> None:
        is_freed, loop = asyncio.Event(), asyncio.get_running_loop()
        stand_in = StandIn(
            connect=lambda: Forgetful(lambda: loop.call_soon_threadsafe(is_freed.set))
        )
        async with guarded(stand_in) as system, asyncio.timeout(TIMEOUT_S):
            client = GuardedClient(system, NODE, ())
            assert isinstance(await client.call(Read("k")), Indeterminate)
            await client.close()
            await is_freed.wait()

    gc.disable()
    try:
        asyncio.run(scenario())
    finally:
        gc.enable()


def test_a_step_of_an_async_generator_that_comes_too_late_is_closed() -> None:
    async def statuses() -> AsyncIterator[int]:
        yield 1

    step: Any = anext(statuses(), None)
    job = threads.Job(anext, (), None, lambda *_: None)
    job.continue_with(step)
    job.close_coroutine()

    with pytest.raises(RuntimeError, match="cannot reuse"):
        step.send(None)
