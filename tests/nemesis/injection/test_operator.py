"""The faults that are methods of a system: its own, changes of membership, and partitions."""
# ruff: noqa: ARG001, ARG002, ARG005  The methods of a System need not use their nodes.

from __future__ import annotations

import asyncio
import random
import socket
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from hearsay import Client, Controlled, Evidence, Node, Reconfigurable, Replicated, System, fault
from hearsay.base.names import NodeId
from hearsay.base.units import MS, Nanos
from hearsay.base.user_errors import UserCodeFailed
from hearsay.nemesis.errors import FaultFailed, NoTarget
from hearsay.nemesis.faults.custom import Custom
from hearsay.nemesis.faults.fault import Fault
from hearsay.nemesis.faults.membership import RemoveNode, ReplaceNode
from hearsay.nemesis.faults.network import FlappingPartition, Isolate
from hearsay.nemesis.faults.process import Pause
from hearsay.nemesis.faults.target import All, Named, Role
from hearsay.nemesis.injection import operator
from hearsay.nemesis.injection.inject import InjectedFault, heal_all, inject, undo
from hearsay.worlds.live.system import LiveSystem

pytestmark = pytest.mark.live

N0, N1 = Named((NodeId("n0"),)), Named((NodeId("n1"),))


class Elsewhere(Reconfigurable, Controlled):
    """Nodes that are one listening socket, and a record of what is done to them."""

    roles = {"router": 1, "shard": 2}

    def __init__(self) -> None:
        self.server = socket.create_server(("127.0.0.1", 0))
        self.done: list[str] = []
        self.cuts: set[str] = set()
        self.on_cut: Callable[[], object] = lambda: None
        self.refusing: set[str] = set()

    def address(self, node: Node) -> str:
        return f"127.0.0.1:{self.server.getsockname()[1]}"

    def connect(self, node: Node) -> Client:
        raise NotImplementedError

    def teardown(self, nodes: Sequence[Node]) -> None:
        self.server.close()

    def do(self, what: str, node: Node) -> None:
        if (action := f"{what} {node.name}") in self.refusing:
            self.refusing.remove(action)
            raise ConnectionRefusedError
        self.done.append(action)

    def pause(self, node: Node) -> None: ...

    def resume(self, node: Node) -> None:
        self.do("resume", node)

    def cut(self, a: Node, b: Node) -> None:
        self.cuts.add(f"{a.name[1]}>{b.name[1]}")
        self.on_cut()

    def heal(self) -> None:
        self.cuts.clear()

    def remove_node(self, node: Node, nodes: Sequence[Node]) -> None:
        self.do("remove", node)

    def add_node(self, node: Node, nodes: Sequence[Node]) -> None:
        self.do("add", node)

    @fault
    async def compact(self, node: Node, nodes: Sequence[Node]) -> str:
        self.do("compact", node)
        return f"one of {len(nodes)}"

    @fault
    def lock(self, node: Node) -> Iterator[None]:
        """The table is locked."""
        thread = threading.current_thread()
        self.do("lock", node)
        yield
        assert threading.current_thread() is thread
        self.do("unlock", node)

    @fault
    async def latch(self, node: Node) -> AsyncIterator[None]:
        """The table is locked."""
        self.do("lock", node)
        yield
        self.do("unlock", node)


def running(made: System, directory: Path) -> LiveSystem:
    return LiveSystem(made, 3, directory, random.Random(1))


async def hit(system: LiveSystem, what: Fault, *held: InjectedFault) -> InjectedFault:
    return await inject(what, system.controls, random.Random(1), held)


async def test_a_fault_hits_the_nodes_that_it_does_not_miss(tmp_path: Path) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        made.refusing = {"compact n1"}
        did = await hit(system, Custom(All(), "compact"))
        assert (did.kind, did.nodes, did.took_effect) == ("compact", ("n0", "n2"), True)
        assert did.detail.startswith("one of 3; missed n1: compact(): ConnectionRefusedError")
        made.refusing = {"compact n1"}
        with pytest.raises(FaultFailed):
            await hit(system, Custom(N1, "compact"))
    assert system.guarded.user_error is None


@pytest.mark.parametrize("name", ["lock", "latch"])
@pytest.mark.parametrize("end", ["undo", "heal", "exit"])
async def test_a_generator_is_undone_once(tmp_path: Path, name: str, end: str) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        did = await hit(system, Custom(N0, name))
        assert (made.done, did.detail) == (["lock n0"], "The table is locked")
        with pytest.raises(FaultFailed, match="already"):
            await hit(system, Custom(N0, name))
        if end != "exit":
            await (undo(did, system.controls) if end == "undo" else heal_all(system.controls))
            assert made.done == ["lock n0", "unlock n0"]
    assert made.done == ["lock n0", "unlock n0"]
    assert system.guarded.user_error is None


async def test_undoing_waits_for_a_node_that_is_out_of_action(tmp_path: Path) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        did = await hit(system, Custom(N0, "lock"))
        await hit(system, Pause(N0))
        with pytest.raises(FaultFailed, match="undone at the end"):
            await undo(did, system.controls)
        await heal_all(system.controls)
        assert made.done == ["lock n0", "resume n0", "unlock n0"]


async def test_a_role_is_hit_only_in_its_nodes(tmp_path: Path) -> None:
    async with running(Elsewhere(), tmp_path) as system:
        paused = await hit(system, Pause(Role("router")))
        assert paused.nodes == ("n0",)
        with pytest.raises(NoTarget, match="no router"):
            await hit(system, Custom(Role("router"), "compact"), paused)


def never_yields(_: object, node: Node) -> Iterator[None]:
    yield from ()


def yields_twice(_: object, node: Node) -> Iterator[None]:
    yield
    yield


def fails_to_undo(_: object, node: Node) -> Iterator[None]:
    yield
    raise KeyError(node.name)


async def hangs(_: object, node: Node) -> None:
    await asyncio.Event().wait()


@pytest.mark.parametrize(
    ("method", "message"),
    [
        (lambda _, node: node.nmae, "AttributeError"),
        (lambda _: None, "TypeError"),
        (lambda _, node: sys.exit(), "SystemExit"),
        (lambda _, node: False, "neither a string nor None"),
        (never_yields, "exactly once"),
        (yields_twice, "exactly once"),
        (fails_to_undo, "KeyError"),
        (hangs, "did not return"),
    ],
)
async def test_a_mistake_is_blamed_with_its_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, method: Any, message: str
) -> None:
    if method is hangs:
        monkeypatch.setattr(operator, "CONTROL_TIMEOUT_S", 0.01)
    made = type("Wrong", (Elsewhere,), {"wrong": fault(method)})()
    async with running(made, tmp_path) as system:
        with pytest.raises(FaultFailed):
            await undo(await hit(system, Custom(N0, "wrong")), system.controls)
    assert message in str(system.guarded.user_error)
    system.guarded.has_answered = True  # Even a history with answers gets no verdict.
    with pytest.raises(UserCodeFailed, match=r"test_operator\.py:"):
        system.guarded.raise_user_error()


async def test_a_removed_node_is_added_even_after_an_error(tmp_path: Path) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        made.refusing = {"add n0", "remove n1"}
        assert (await undo(await hit(system, RemoveNode(N0)), system.controls)).effect
        assert (await hit(system, RemoveNode(N1))).took_effect is False
        await heal_all(system.controls)
    assert made.done == ["remove n0", "add n0", "add n1"]


async def test_a_node_that_was_not_removed_is_not_replaced(tmp_path: Path) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        made.refusing = {"remove n1"}
        assert (await hit(system, ReplaceNode(N1))).took_effect is False
        assert system.nodes.is_running("n1")


async def test_the_last_member_stays(tmp_path: Path) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        assert (await hit(system, RemoveNode(All()))).nodes == ("n0", "n1")
    assert made.done == ["remove n0", "remove n1", "add n0", "add n1"]


async def test_overlapping_partitions_end_one_by_one(tmp_path: Path) -> None:
    async with running(made := Elsewhere(), tmp_path) as system:
        first = await hit(system, Isolate(N0))
        assert made.cuts == {"0>1", "1>0", "0>2", "2>0"}
        await hit(system, Isolate(N1))
        assert (await undo(first, system.controls)).effect
        assert made.cuts == {"0>1", "1>0", "1>2", "2>1"}
    assert made.cuts == set()


async def test_flapping_isolates_the_nodes_in_turn(tmp_path: Path) -> None:
    moved, loop = asyncio.Event(), asyncio.get_running_loop()
    async with running(made := Elsewhere(), tmp_path) as system:
        last = {"0>2", "2>0", "1>2", "2>1"}
        made.on_cut = lambda: made.cuts == last and loop.call_soon_threadsafe(moved.set)
        did = await hit(system, FlappingPartition(Nanos(10 * MS)))
        await asyncio.wait_for(moved.wait(), 20)
        await undo(did, system.controls)
        assert made.cuts == set()


@pytest.mark.parametrize(
    ("leaders", "effect", "text"),
    [
        (["n0", "n1"], True, "leadership was handed over"),
        (["n0", "n0", None, "n1"], True, "leadership was handed over"),
        (["n0", "n2"], True, "a transfer was requested, but n2 leads"),
        (["n0", "n0"], False, "a transfer was requested, but n0 leads"),
        (["n0", None], False, "a transfer was requested, but no node leads"),
        (["n1"], False, "n1 was the leader already"),
    ],
)
async def test_a_transfer_counts_only_if_the_leader_changes(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    leaders: list[str | None],
    effect: bool,
    text: str,
) -> None:
    class Leading(Elsewhere, Replicated):
        def leader(self, nodes: Sequence[Node]) -> str | None:
            return answers.pop(0) if answers else None

        def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None: ...

    answers: list[str | None] = []
    monkeypatch.setattr(operator, "loop_deadline", lambda _: lambda: not answers)
    async with running(Leading(), tmp_path) as system:
        answers += leaders
        assert await system.controls.members.transfer(NodeId("n1")) == Evidence()
        assert await system.controls.members.await_transfer() == Evidence(text, effect)


async def test_only_one_transfer_is_under_way_at_a_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Hesitant(Elsewhere, Replicated):
        def transfer_leadership(self, node: Node, nodes: Sequence[Node]) -> None:
            may_return.wait(20)
            self.do("transfer", node)

    may_return = threading.Event()
    monkeypatch.setattr(operator, "TRANSFER_QUEUE_S", 0)
    async with running(made := Hesitant(), tmp_path) as system:
        members = system.controls.members
        await members.transfer(NodeId("n1"))
        with pytest.raises(FaultFailed):
            await members.transfer(NodeId("n2"))
        monkeypatch.setattr(operator, "TRANSFER_QUEUE_S", 20)
        may_return.set()
        await members.await_transfer()
        await members.transfer(NodeId("n0"))
        await members.transfer(NodeId("n2"))
        await members.await_transfer()
    assert made.done == ["transfer n1", "transfer n0", "transfer n2"]
