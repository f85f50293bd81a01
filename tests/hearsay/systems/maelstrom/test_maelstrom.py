"""Maelstrom nodes can be the system under test: faults reach them, and their bugs are found."""

from __future__ import annotations

import asyncio
import random
import sys
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import pytest

from hearsay.histories.call import Add, GenerateId, Indeterminate, Ok, Read
from hearsay.histories.op import ProcessId
from hearsay.nemesis.partition import isolate
from hearsay.system_under_test.conditions import Cut
from hearsay.system_under_test.processes.errors import ProcessFailed
from hearsay.systems.file import load_system
from hearsay.systems.interface.settings import with_settings
from hearsay.systems.interface.system import System
from hearsay.systems.processes import SystemRunner
from tests.hearsay.cli.hearsay import hearsay_here

pytestmark = pytest.mark.live

HERE = Path(__file__).parent
PROCESS = ProcessId(0)
CUT = Cut()
PATIENCE_S = 20


def program(name: str, *flags: str) -> str:
    return " ".join((sys.executable, str(HERE / name), *flags))


def running(command: str) -> System:
    return with_settings(load_system("maelstrom"), {"bin": command, "topology": "total"})


def cluster(
    directory: Path, workload: str, command: str, *, nodes: int = 3
) -> AbstractAsyncContextManager[SystemRunner]:
    rng = random.Random(1)
    return SystemRunner(running(command), nodes, directory, rng, workload=workload)


async def broadcast_in_a_partition(system: SystemRunner) -> None:
    """Send 1, cut n0 off, then send 2; check that only n0 misses the 2."""
    client = system.client(PROCESS, 1)
    assert await client.call(Add("k0", 1)) == Ok()
    assert (await system.settle(PATIENCE_S))[0]
    links = isolate(system.nodes, system.nodes[:1])
    await system.impose(links, CUT)
    assert await client.call(Add("k0", 2)) == Ok()
    for node, known in enumerate([(1,), (1, 2), (1, 2)]):
        reader = system.client(PROCESS, node)
        async with asyncio.timeout(PATIENCE_S):
            while await reader.call(Read("k0")) != Ok((known,)):
                pass
        await reader.close()
    assert (await system.lift(links, CUT)).effect, "messages were lost"
    await client.close()


async def test_a_partition_keeps_messages_from_nodes_until_it_is_healed(tmp_path: Path) -> None:
    async with cluster(tmp_path, "broadcast", program("gossiping.py")) as system:
        await broadcast_in_a_partition(system)
        assert (await system.settle(PATIENCE_S))[0]
        reader = system.client(PROCESS, 0)
        assert await reader.call(Read("k0")) == Ok(((1, 2),))
        assert await reader.call(Read("k1")) == Ok(((),)), "another set of the workload"
        await reader.close()


async def test_a_node_that_sends_each_message_once_never_agrees_again(tmp_path: Path) -> None:
    async with cluster(tmp_path, "broadcast", program("gossiping.py", "--once")) as system:
        await broadcast_in_a_partition(system)
        problem = "n0 and n1 hold different values"
        assert await system.unreachable() == problem, "so the last reads are not made yet"
        assert await system.settle(0) == (False, problem, ())


async def test_a_killed_node_is_greeted_again(tmp_path: Path) -> None:
    async with cluster(tmp_path, "unique-ids", program("storing.py"), nodes=1) as system:
        for expected in (1, 2):  # The service, which nobody kills, remembers the number.
            client = system.client(PROCESS, 0)
            assert await client.call(GenerateId("ids")) == Ok((expected,))
            await client.close()
            await system.kill(system.nodes[0])
            await system.start(system.nodes[0])


async def test_each_run_has_services_of_its_own(tmp_path: Path) -> None:
    second = running(program("storing.py"))
    for run in ("first", "second"):
        directory, rng = tmp_path / run, random.Random(1)
        async with SystemRunner(second, 1, directory, rng, workload="unique-ids") as system:
            client = system.client(PROCESS, 0)
            assert await client.call(GenerateId("ids")) == Ok((1,))
            await client.close()


@pytest.mark.parametrize(
    ("does", "said"),
    [
        ("print('hello', flush=True); input()", "is not JSON .*: hello"),
        ("import sys; sys.exit('no quorum today')", "no quorum today"),
    ],
)
async def test_a_program_that_is_no_node_is_named(tmp_path: Path, does: str, said: str) -> None:
    script = tmp_path / "node.py"
    script.write_text(does, encoding="utf-8")
    with pytest.raises(ProcessFailed, match=said):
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


async def test_an_answer_that_lacks_a_field_is_named(tmp_path: Path) -> None:
    script = tmp_path / "node.py"
    script.write_text(WITHOUT_FIELDS, encoding="utf-8")
    command = f"{sys.executable} {script}"
    async with cluster(tmp_path / "nodes", "lin-kv", command, nodes=1) as system:
        client = system.client(PROCESS, 0)
        outcome = await client.call(Read("k0"))
        assert isinstance(outcome, Indeterminate)
        assert outcome.reason.startswith("MalformedAnswer: n0 answered 'read' with {")
        assert outcome.reason.endswith("but it lacks the field 'value'")
        await client.close()
        assert system.guarded.wrong is None, "the client is right"


@pytest.mark.parametrize(
    ("flags", "code", "said"), [((), 0, "Valid"), (("--stale",), 1, "not linearizable")]
)
def test_a_store_with_stale_reads_is_told_from_a_correct_one(
    tmp_path: Path, flags: tuple[str, ...], code: int, said: str
) -> None:
    done = hearsay_here(
        *("run", "--system", "maelstrom", "--set", f"bin={program('storing.py', *flags)}"),
        *("--workload", "lin-kv", "--faults", "none", "--time", "2", "--seed", "1"),
        *("--store", tmp_path),
    )
    assert done.returncode == code, done
    assert said in done.stdout
