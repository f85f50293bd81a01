"""Faults that real nodes evade make a run inconclusive, unless there is nothing to evade."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

import hearsay
from hearsay import Add, Call, Clients, Files, Indeterminate, Node, Ok, Outcome
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.histories.cluster.event import Completed, JournalHeader
from tests.system_under_test.sets_on_disk import Client, SetsOnDisk

pytestmark = [pytest.mark.live, pytest.mark.deep]

CALLER = """
import pathlib, socket, sys, time
while True:
    try:
        link = socket.create_connection(("127.0.0.1", int(pathlib.Path(sys.argv[1]).read_text())))
        link.recv(1)
    except (OSError, ValueError):
        time.sleep(0.05)
"""
LISTENER = """
import socket
(listener := socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", 0))
listener.recv(1)
"""


class Outside(SetsOnDisk):
    def command(self, node: Node) -> list[str]:
        (folder := node.directory.parent / "elsewhere").mkdir(exist_ok=True)
        return ["env", "-C", str(folder), *super().command(node)]


class Direct(SetsOnDisk):
    """Only n0 serves clients, and n1 calls it at its own port."""

    def command(self, node: Node) -> list[str]:
        port_file = node.directory.parent / "port"
        if node.name == "n0":
            port_file.write_text(str(node.port()))
            return super().command(node)
        script = '"$0" -c "$1" "$2" & shift 2; exec "$@"'
        return ["sh", "-c", script, sys.executable, CALLER, str(port_file), *super().command(node)]

    async def connect(self, node: Node) -> Client:
        host, port = node.address_of("n0").split(":")
        return Client(*await asyncio.open_connection(host, int(port)))


class OutsideWithPidFile(Outside):
    files = Files()

    def command(self, node: Node) -> list[str]:
        return ["sh", "-c", 'echo $$ > pid; exec "$@"', "sh", *super().command(node)]


class OutsideWithMessages(Outside):
    files = Files()

    def command(self, node: Node) -> list[str]:
        script = 'while :; do echo hello >> messages; sleep 0.05; done & exec "$@"'
        return ["sh", "-c", script, "sh", *super().command(node)]


class LogsOutside(SetsOnDisk):
    """The data are synced in the node's directory, but its messages go to a file elsewhere."""

    files = Files()

    def command(self, node: Node) -> list[str]:
        script = 'while echo hello >> ../messages; do sleep 0.1; done & exec "$@"'
        return ["sh", "-c", script, "sh", *super().command(node)]


class Datagrams(Direct):
    """Each node also has a UDP socket."""

    def command(self, node: Node) -> list[str]:
        script = '"$0" -c "$1" & shift; exec "$@"'
        return ["sh", "-c", script, sys.executable, LISTENER, *SetsOnDisk.command(self, node)]


class QuorumClient:
    """Adds to a majority of the nodes, and reads the union of a majority."""

    asked = "n0"

    def __init__(self, nodes: Sequence[Node]) -> None:
        self._nodes = nodes

    async def call(self, call: Call) -> Outcome:
        asking = (self._ask(node, call) for node in self._nodes)
        outcomes = await asyncio.gather(*asking, return_exceptions=True)
        answers = [outcome for outcome in outcomes if isinstance(outcome, Ok)]
        if len(answers) < 2:
            return Indeterminate("no majority")
        if isinstance(call, Add):
            return Ok()
        sets = (answer.values[0] for answer in answers)
        return Ok(tuple({one for members in sets if isinstance(members, tuple) for one in members}))

    async def close(self) -> None: ...

    @staticmethod
    async def _ask(node: Node, call: Call) -> Outcome:
        async with asyncio.timeout(0.3):
            client = Client(*await asyncio.open_connection(node.host, node.port()))
            try:
                return await client.call(call)
            finally:
                await client.close()


class Quorum(SetsOnDisk):
    clients = Clients(smart=True)
    syncs: bool = False

    async def connect(self, node: Node, nodes: Sequence[Node]) -> QuorumClient:  # type: ignore[override]
        del node
        return QuorumClient(nodes)


def run(
    system: type[SetsOnDisk], folder: Path, *kinds: str, nodes: int, lasts_s: float = 0.2
) -> hearsay.RunResult:
    schedule = folder / "faults.toml"
    faults = (
        f'[[fault]]\nat = {0.5 + number}\nlasts = {lasts_s}\nkind = "{kind}"\ntarget = ["n0"]\n'
        for number, kind in enumerate(kinds)
    )
    schedule.write_text("".join(faults))
    return hearsay.run(system, workload="set", nodes=nodes, time=2, schedule=schedule, store=folder)


@pytest.mark.parametrize(
    ("system", "nodes", "kind", "remedy"),
    [
        (Outside, 1, "power", "node.directory"),
        (OutsideWithPidFile, 1, "power", "node.directory"),
        (OutsideWithMessages, 1, "disk:full", "node.directory"),
        (Direct, 2, "partition:isolate", "address_of"),
        (Datagrams, 2, "partition:isolate", "UDP"),
    ],
)
def test_a_fault_that_is_evaded_is_not_made_up_for_by_another(
    tmp_path: Path, system: type[SetsOnDisk], nodes: int, kind: str, remedy: str
) -> None:
    done = run(system, tmp_path, kind, "kill", nodes=nodes, lasts_s=0.8)
    assert isinstance(verdict := done.verdicts["faults"], Inconclusive)
    assert remedy in verdict.detail


def test_a_file_outside_is_incidental_if_the_node_syncs_its_own(tmp_path: Path) -> None:
    done = run(LogsOutside, tmp_path, "power", nodes=1)
    assert "messages" in done.history.faults[0].detail
    assert done.history.faults[0].effect
    assert done.impact is not None
    assert not done.impact.bypassed


def test_so_it_is_under_a_full_disk(tmp_path: Path) -> None:
    done = run(LogsOutside, tmp_path, "disk:full", nodes=1, lasts_s=0.8)
    assert done.impact is not None
    assert not done.impact.bypassed


@pytest.mark.full
@pytest.mark.parametrize(("system", "nodes"), [(Outside, 1), (Direct, 2)])
def test_a_bypass_does_not_matter_to_other_faults(
    tmp_path: Path, system: type[SetsOnDisk], nodes: int
) -> None:
    done = run(system, tmp_path, "kill", nodes=nodes)
    assert done.impact is not None
    assert done.impact.bypassed
    assert not isinstance(done.verdicts["faults"], Inconclusive)


def test_a_partition_cuts_a_node_off_from_clients_that_run_the_quorum(tmp_path: Path) -> None:
    done = run(Quorum, tmp_path, "partition:isolate", nodes=3, lasts_s=1.5)
    (fault,) = done.history.effective_faults
    assert not done.signatures

    served = (event for event in done.events if type(event) is Completed)
    names = {event.node for event in served if isinstance(event.outcome, Ok)}
    assert (fault.nodes, names) == (("n0",), {"n0", ""})


@pytest.mark.parametrize(("system", "expected"), [(SetsOnDisk, True), (Quorum, False)])
def test_only_a_smart_client_may_take_a_value_around_a_cut(
    tmp_path: Path, system: type[SetsOnDisk], expected: bool
) -> None:
    header = run(system, tmp_path, "kill", nodes=3).events[0]
    assert isinstance(header, JournalHeader)
    assert (header.must_separate is True) == expected
