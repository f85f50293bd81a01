"""Maelstrom nodes can be the system under test: faults reach them, and they reach services."""

from __future__ import annotations

import asyncio
import random
import shlex
import sys
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import pytest

from hearsay.histories.calls.call import (
    Add,
    Call,
    Code,
    Increment,
    Indeterminate,
    Ok,
    Outcome,
    Read,
)
from hearsay.histories.op import ProcessId
from hearsay.nemesis.faults.partition_shapes import isolate
from hearsay.nemesis.links.conditions import Cut
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.interface.definition import with_settings
from hearsay.system_under_test.interface.system import System
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.worlds.live.system import LiveSystem
from tests.processes import ROOT

pytestmark = pytest.mark.live

PROCESS = ProcessId(0)
CUT = Cut()
TIMEOUT_S = 20


def program(name: str) -> str:
    return shlex.join((sys.executable, str(ROOT / "examples" / "maelstrom" / name)))


def running(command: str) -> System:
    return with_settings(load_system("maelstrom"), {"bin": command, "topology": "total"})


def cluster(
    directory: Path, workload: str, command: str, *, nodes: int = 3
) -> AbstractAsyncContextManager[LiveSystem]:
    rng = random.Random(1)
    return LiveSystem(running(command), nodes, directory, rng, workload=workload)


async def wait_for(system: LiveSystem, *messages: list[int]) -> None:
    """Wait until the nodes, in their order, hold exactly these messages."""
    for node, known in enumerate(messages):
        async with asyncio.timeout(TIMEOUT_S):
            while await call(system, node, Read("k0")) != Ok(tuple(known)):
                pass


async def call(system: LiveSystem, node: int, requested: Call) -> Outcome:
    client = system.client(PROCESS, node)
    try:
        return await client.call(requested)
    finally:
        await client.close()


@pytest.mark.cpu_allowance(3)
async def test_a_partition_keeps_messages_from_nodes_until_it_is_healed(tmp_path: Path) -> None:
    async with cluster(tmp_path, "broadcast", program("broadcast.py")) as system:
        assert await call(system, 1, Add("k0", 1)) == Ok()
        await wait_for(system, [1], [1], [1])
        links = isolate(system.names, system.names[:1])
        await system.controls.links.impose(links, CUT)
        assert await call(system, 1, Add("k0", 2)) == Ok()
        await wait_for(system, [1], [1, 2], [1, 2])
        await system.controls.links.lift(links, CUT)
        await wait_for(system, [1, 2], [1, 2], [1, 2])


@pytest.mark.deep
async def test_a_killed_node_is_greeted_again(tmp_path: Path) -> None:
    async with cluster(tmp_path, "counter", program("g_counter.py"), nodes=1) as system:
        assert await call(system, 0, Increment("k0", 3)) == Ok()
        await system.nodes.kill(system.names[0])
        await system.nodes.start(system.names[0])
        assert await call(system, 0, Read("k0")) == Ok(3), "nobody kills the service"


@pytest.mark.deep
async def test_the_banner_of_the_antithesis_sdk_is_no_bad_message(tmp_path: Path) -> None:
    script = f"{sys.executable} -c 'import antithesis.assertions'; exec {program('g_counter.py')}"
    async with cluster(tmp_path, "counter", shlex.join(("sh", "-c", script)), nodes=1) as system:
        assert await call(system, 0, Increment("k0", 3)) == Ok()
    assert "antithesis_sdk" in (tmp_path / "n0.1.assertions").read_text()


@pytest.mark.deep
async def test_each_run_has_services_of_its_own(tmp_path: Path) -> None:
    same = running(program("g_counter.py"))
    for run in ("first", "second"):
        directory, rng = tmp_path / run, random.Random(1)
        async with LiveSystem(same, 1, directory, rng, workload="counter") as system:
            assert await call(system, 0, Increment("k0", 3)) == Ok()
            assert await call(system, 0, Read("k0")) == Ok(3)


@pytest.mark.deep
@pytest.mark.parametrize(
    ("does", "message"),
    [
        ("print('hello', flush=True); input()", "is not JSON .*: hello"),
        ("import sys; sys.exit('no quorum today')", "no quorum today"),
    ],
)
async def test_a_program_that_is_no_node_is_named(tmp_path: Path, does: str, message: str) -> None:
    script = tmp_path / "node.py"
    script.write_text(does, encoding="utf-8")
    with pytest.raises(ProcessFailed, match=message):
        async with cluster(tmp_path / "nodes", "echo", f"{sys.executable} {script}", nodes=1):
            pass


WITHOUT_FIELDS = """
import json, sys
for line in sys.stdin:
    message = json.loads(line)
    asked = message["body"]
    body = {"type": asked["type"] + "_ok", "in_reply_to": asked["msg_id"]}
    print(json.dumps({"src": "n0", "dest": message["src"], "body": body}), flush=True)
"""


@pytest.mark.deep
async def test_an_answer_that_lacks_a_field_is_named(tmp_path: Path) -> None:
    script = tmp_path / "node.py"
    script.write_text(WITHOUT_FIELDS, encoding="utf-8")
    command = f"{sys.executable} {script}"
    async with cluster(tmp_path / "nodes", "lin-kv", command, nodes=1) as system:
        client = system.client(PROCESS, 0)
        outcome = await client.call(Read("k0"))
        assert isinstance(outcome, Indeterminate)
        assert outcome.code is Code.MALFORMED
        assert outcome.reason.startswith("n0 answered 'read' with {")
        assert outcome.reason.endswith("but it lacks the field 'value'")
        await client.close()
        assert system.guarded.user_error is None, "the client is right"
