"""Nodes are polled side by side, whatever the user's methods do, and each answer has one life."""

from __future__ import annotations

import asyncio
import itertools
import threading
from collections.abc import AsyncIterator, Callable, Generator, Iterator
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from hearsay import LogEntry, Node, Replicated, Status
from hearsay.base.units import SECOND, Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.base.wall_clock import pause
from hearsay.histories.cluster.poll import DisorderedLogPoll, LogPoll, NodePoll, StatusPoll
from hearsay.system_under_test.nodes import polling
from hearsay.system_under_test.nodes.polling import PENDING_CALLS_MAX, Poller
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem

HERE = Path(__file__).name
DEADLINE_S = 60


@pytest.fixture(autouse=True)
def _without_waiting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(polling, "INTERVAL_NS", SECOND // 1000)
    monkeypatch.setattr(polling, "EXIT_GRACE_S", 0)


@dataclass
class Member:
    node: Node
    running: bool = True
    is_active: bool = True


class Cluster:
    """Two nodes of a system with these ``methods``, on a clock that ticks when it is read."""

    def __init__(self, methods: dict[str, Any]) -> None:
        own = {
            name: staticmethod(method) if callable(method) else method
            for name, method in methods.items()
        }
        self.guarded = GuardedSystem(type("Mine", (Replicated,), {"connect": None, **own})())
        ticks = itertools.count(step=SECOND)
        self.polls: list[NodePoll] = []
        self.polling = Poller(
            self.guarded, lambda: Nanos(next(ticks)), node_count=2, on_poll=self.polls.append
        )
        nodes = (Node(name=name, ports={}, directory=Path()) for name in ("n0", "n1"))
        self.members = [Member(node) for node in nodes]

    def of(self, node: str) -> list[NodePoll]:
        return [poll for poll in self.polls if poll.node == node]


@asynccontextmanager
async def polled(**methods: Any) -> AsyncIterator[Cluster]:
    cluster = Cluster(methods)
    cluster.guarded.open()
    try:
        for member in cluster.members:
            cluster.polling.begin(member)
        yield cluster
    finally:
        await cluster.polling.close()
        await cluster.guarded.close()


async def until(holds: Callable[[], object]) -> None:
    async with asyncio.timeout(DEADLINE_S):
        while not holds():
            await pause(0.001)


def plain_log(_: Node) -> Iterator[tuple[int, int, bytes]]:
    yield from ((5, 1, b"a"), (6, 2, b"b"))


async def async_log(node: Node) -> AsyncIterator[tuple[int, int, bytes]]:
    for entry in plain_log(node):
        yield entry


@pytest.mark.parametrize("log", [plain_log, async_log])
async def test_log_is_read_between_two_statuses_and_stored_as_a_difference(log: object) -> None:
    async with polled(status=lambda _: Status(term=2), log=log) as cluster:
        await until(lambda: sum(isinstance(poll, LogPoll) for poll in cluster.of("n0")) >= 2)
    polls = cluster.of("n0")
    assert list(map(type, polls[:3])) == [StatusPoll, LogPoll, StatusPoll]
    assert all(a.requested < a.answered < b.requested for a, b in itertools.pairwise(polls))
    first, second, *_ = (poll for poll in polls if isinstance(poll, LogPoll))
    assert first.log(()) == [LogEntry(5, 1, "61"), LogEntry(6, 2, "62")]
    assert (second.kept, second.added) == ((5, 7), ())
    assert list(cluster.polling.warnings()) == []


@pytest.mark.parametrize("is_async", [False, True])
async def test_status_generator_lasts_until_an_error_or_the_end_of_the_node(is_async: bool) -> None:
    opened, closed = list[str](), list[str]()

    def plain(node: Node) -> Generator[Status]:
        opened.append(node.name)
        try:
            for term in itertools.count():
                if node.name == "n0" and term == 2:
                    raise ConnectionError
                yield Status(term=term)
        finally:
            closed.append(node.name)

    async def awaited(node: Node) -> AsyncIterator[Status]:
        with closing(plain(node)) as statuses:
            for status in statuses:
                yield status

    def terms(node: str) -> list[int | None]:
        return [poll.status.term for poll in cluster.of(node) if isinstance(poll, StatusPoll)][:4]

    async with polled(status=awaited if is_async else plain) as cluster:
        await until(lambda: len(terms("n0")) == len(terms("n1")) == 4)
        assert (terms("n0"), terms("n1")) == ([0, 1, 0, 1], [0, 1, 2, 3])
        assert (opened.count("n1"), closed.count("n1")) == (1, 0)
        cluster.polling.end("n1")
        await until(lambda: "n1" in closed)


async def test_hanging_node_holds_up_nobody_and_only_a_few_threads(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(polling, "QUERY_TIMEOUT_S", 0.01)
    release, hanging = threading.Event(), list[Node]()

    def status(node: Node) -> Status:
        if node.name == "n0":
            hanging.append(node)
            release.wait()
        return Status()

    try:
        async with polled(status=status) as cluster:
            await until(lambda: len(hanging) >= PENDING_CALLS_MAX)
            so_far = len(cluster.polls)
            await until(lambda: len(cluster.polls) > so_far + 30)
            (complaint,) = cluster.polling.warnings()
    finally:
        release.set()
    assert len(hanging) == PENDING_CALLS_MAX
    assert "status() hangs for n0" in complaint


async def test_answer_that_outlasts_a_restart_is_dropped() -> None:
    requested, release = threading.Event(), threading.Event()

    def status(node: Node) -> Status | None:
        if node.name == "n0" and not requested.is_set():
            requested.set()
            release.wait()
            return Status(term=1)
        return Status(term=2)

    try:
        async with polled(status=status) as cluster:
            await until(requested.is_set)
            cluster.polling.end("n0")
            cluster.polling.begin(cluster.members[0])
            release.set()
            await until(lambda: len(cluster.of("n0")) > 3)
    finally:
        release.set()
    seen = {
        (poll.incarnation, poll.status) for poll in cluster.of("n0") if isinstance(poll, StatusPoll)
    }
    assert seen == {(2, Status(term=2))}


async def test_leader_is_the_waking_node_that_leads_the_highest_term() -> None:
    async with polled(status=lambda at: Status(term=int(at.name[1]), role="Primary")) as cluster:
        await until(lambda: cluster.polling.leader() == "n1" and cluster.of("n0"))
        cluster.members[1].is_active = False
        assert cluster.polling.leader() == "n0"


async def test_nodes_that_differ_after_a_run_are_polled_until_their_stall_ends(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(polling, "FINAL_POLLING_MAX_NS", 10**9 * SECOND)
    digests = {"n0": "whole", "n1": "half"}
    async with polled(
        status=lambda at: Status(applied_index=1, digest=digests[at.name])
    ) as cluster:
        await until(lambda: cluster.of("n0") and cluster.of("n1"))
        await cluster.polling.finish(may_wait=False)
        finishing = asyncio.create_task(cluster.polling.finish(may_wait=True))
        before = len(cluster.polls)
        await until(lambda: len(cluster.polls) > before + 50)
        assert not finishing.done()
        digests["n1"] = "whole"
        await until(finishing.done)


async def test_error_of_the_driver_is_no_answer_and_is_reported() -> None:
    def status(_: Node) -> Status:
        raise ConnectionRefusedError("closed")

    async with polled(status=status, log="the name of an option") as cluster:
        await until(lambda: "Refused" in "".join(cluster.polling.warnings()))
    (complaint,) = cluster.polling.warnings()
    assert "status() never answered" in complaint
    assert (cluster.polls, cluster.guarded.user_error) == ([], None)


@pytest.mark.parametrize(
    ("method", "answer", "problem"),
    [
        ("status", lambda _: Status(term=-1), "returned the term -1"),
        ("status", lambda node: node.term, "AttributeError"),
        ("log", lambda _: [(3, 1, 0), (1, 1, 0)], "returned entry 1 after entry 3"),
        ("log", lambda _: ((1 // 0, 1, 0) for _ in "x"), "ZeroDivisionError"),
    ],
)
async def test_mistake_names_its_line_and_prevents_a_verdict(
    method: str, answer: object, problem: str
) -> None:
    async with polled(**{method: answer}) as cluster:
        cluster.guarded.has_answered = True
        await until(lambda: cluster.guarded.user_error)
    with pytest.raises(UserCodeFailed, match=rf"{method}\(\).*{problem}.*{HERE}:\d+"):
        cluster.guarded.raise_user_error()


@pytest.mark.parametrize(
    ("first", "second", "is_method_wrong"),
    [
        ((1, 2, 3, 4), (1, 2, 2, 4), False),
        ((1, 2, 3, 3), (1, 2, 2, 4), False),
        ((1, 2, 2, 4), (1, 2, 2, 4), True),
        ((4, 3, 2, 1), (3, 2, 1), True),
        ((1, 10, 11, 2), (1, 10, 2), True),
        ((), (3, 2, 1), True),
    ],
)
async def test_the_method_is_blamed_only_if_all_logs_are_disordered_alike(
    first: tuple[int, ...], second: tuple[int, ...], is_method_wrong: bool
) -> None:
    def log(node: Node) -> list[tuple[int, int, int]]:
        return [(index, 1, 0) for index in {"n0": first, "n1": second}[node.name]]

    async with polled(log=log) as cluster:
        await until(lambda: cluster.of("n0") and cluster.of("n1"))
        await cluster.polling.finish(may_wait=False)
    assert isinstance(cluster.of("n1")[0], DisorderedLogPoll)
    assert (cluster.guarded.user_error is not None) == is_method_wrong


async def test_the_method_is_not_blamed_while_a_node_is_still_starting() -> None:
    cluster = Cluster({"log": lambda _: [(2, 1, 0), (2, 1, 0)]})
    cluster.guarded.open()
    try:
        cluster.polling.begin(cluster.members[1])
        await until(lambda: cluster.of("n1"))
        assert cluster.guarded.user_error is None
    finally:
        await cluster.polling.close()
        await cluster.guarded.close()


async def test_answer_that_a_dying_node_breaks_off_is_no_mistake() -> None:
    async def status(node: Node) -> Status:
        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(die(node), loop))
        return Status(term=int(""))

    async def die(node: Node) -> None:
        cluster.members[int(node.name[1])].running = False

    loop = asyncio.get_running_loop()
    async with polled(status=status) as cluster:
        await cluster.polling.catch_up()
    assert cluster.guarded.user_error is None


@pytest.mark.parametrize("role", ["candidate", "Primary", "spare", None])
async def test_only_the_roles_of_replicas_show_that_nobody_has_led(role: str | None) -> None:
    async with polled(status=lambda _: Status(term=1, role=role)) as cluster:
        await until(lambda: cluster.polls)
        assert bool(cluster.polling.no_leader_evidence()) == (role == "candidate")
