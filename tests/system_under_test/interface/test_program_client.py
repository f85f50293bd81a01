"""Whatever a client program does, it gives no wrong outcome, and leaves no process behind."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from hearsay import Call, Clients, Command, Failed, Indeterminate, Node, Ok, ProgramClient, Read
from hearsay.base.user_errors import UserCodeFailed
from hearsay.histories.calls.call import function_name
from hearsay.system_under_test.nodes.user_code.client import GuardedClient
from hearsay.system_under_test.nodes.user_code.guarded import GuardedSystem
from hearsay.system_under_test.programs.client_lines import READY_LINE, decode_answer, encode_call
from hearsay.workloads.catalogue import WORKLOADS
from tests.commands import command, hearsay, hearsay_here
from tests.processes import ROOT, TIMEOUT_S, eventually, wait_until_dead
from tests.skips import require_program
from tests.system_under_test.nodes.user_code.test_guarded import StandIn, guarded

READY = f"echo '{READY_LINE}'"
FIVE = '{"id":1,"type":"ok","values":[5]}'
READ = Read("x")


@dataclass(frozen=True)
class Upload(Call):
    id: bytes


@asynccontextmanager
async def running(
    folder: Path, script: str, clients: Clients | None = None, shell: str = "sh"
) -> AsyncIterator[tuple[GuardedSystem, GuardedClient]]:
    program = Command([shell, "-c", script], env={"FIVE": FIVE})
    stand_in = StandIn(connect=lambda: ProgramClient(node, program))
    stand_in.clients = clients or Clients()
    async with guarded(stand_in) as system, asyncio.timeout(TIMEOUT_S):
        node = Node(name="n0", ports={}, directory=folder / "n0", programs=system.programs)
        client = GuardedClient(system, node, ())
        try:
            yield system, client
        finally:
            await client.close()
            await system.close_programs()


def logged_pids(folder: Path) -> list[int]:
    log = folder / "clients.log"
    eventually(lambda: log.exists() and log.read_text().endswith("\n"))
    return list(map(int, log.read_text().split()))


def use_program(folder: Path, *argv: str) -> None:
    """Write ``system.py``: the tutorial's store, with this program as its client."""
    shutil.copy(ROOT / "docs/store/server.py", folder)
    connect = f"hearsay.ProgramClient(node, [*{argv}, f'{{node.host}}:{{node.port()}}'])"
    text = (ROOT / "docs/store/system.py").read_text()
    text += f"import hearsay\nStore.connect = lambda self, node: {connect}\n"
    (folder / "system.py").write_text(text)


def test_the_page_shows_each_outcome() -> None:
    page = (ROOT / "docs/clients.md").read_text().splitlines()
    ready, *lines = (line[2:] for line in page if line.startswith("< "))
    assert ready == READY_LINE
    outcomes = [decode_answer(line.encode())[1] for line in lines]
    assert outcomes == [Ok(), Ok(None), Failed("not the leader"), Indeterminate("connection reset")]


def test_own_calls_and_values_look_as_in_a_journal() -> None:
    line = json.loads(encode_call(7, Upload(b"\xff")))
    assert line == {"id": 7, "f": "upload", "fields": {"id": {"$bytes": "ff"}}}
    assert decode_answer(b'{"id":7,"type":"ok","values":[{"$bytes":"ff"}]}') == (7, Ok(b"\xff"))


@pytest.mark.parametrize("name", ["register", "lock", "kafka", "bank"])
def test_a_workload_shows_a_line_for_each_call_and_step(name: str) -> None:
    shown = hearsay_here("list", "workloads", name).stdout
    for kind, steps in WORKLOADS[name].answers.items():
        for call_type in (kind, *(steps if isinstance(steps, dict) else ())):
            assert f'"f":"{function_name(call_type)}"' in shown


async def test_a_refusal_counts_as_an_answer(tmp_path: Path) -> None:
    refusal = '{"id":1,"type":"fail","reason":"no"}'
    async with running(tmp_path, f"{READY}; read a; echo '{refusal}'") as (system, client):
        assert await client.call(READ) == Failed("no")
    system.require_program_answer()


async def test_long_lines_pass_and_stderr_is_kept(tmp_path: Path) -> None:
    call = Read("x" * 200_000)
    answer = """printf '{"id":1,"type":"ok","values":[%200000d]}\\n' 5"""
    async with running(tmp_path, f"{READY}; head -1 >&2; {answer}") as (system, client):
        assert await client.call(call) == Ok(5)
    assert system.user_error is None
    assert (tmp_path / "clients.log").read_bytes() == encode_call(1, call)


@pytest.mark.parametrize(
    "line",
    [
        *(FIVE, "connected", "", '{"id":2,"type":"ok"}', '{"id":2,"type":"ok","values":[]}'),
        '{"id":2,"type":"ok","values":[null],"error":"lost"}',
        '{"id":2,"type":"ok","values":["5"]}',
        '{"id":2,"type":"ok","values":[{"$set":5}]}',
    ],
)
async def test_a_wrong_line_is_quoted_and_prevents_a_verdict(line: str, tmp_path: Path) -> None:
    script = f"{READY}; read a; echo $FIVE; read a; echo '{line}'; cat"
    async with running(tmp_path, script, Clients(refusals=(OSError,))) as (system, client):
        assert await client.call(READ) == Ok(5)
        assert isinstance(await client.call(READ), Indeterminate)
    with pytest.raises(UserCodeFailed) as error:
        system.raise_user_error()
    assert repr(line) in str(error.value)


@pytest.mark.parametrize("never_blocks", [False, True])
@pytest.mark.parametrize(
    ("shell", "script", "problem"),
    [("./no", "", "cannot start"), ("sh", "yes", "first line"), ("sh", "cat /dev/zero", "bytes")],
)
async def test_a_wrong_start_is_an_error(
    shell: str, script: str, problem: str, never_blocks: bool, tmp_path: Path
) -> None:
    clients = Clients(never_blocks=never_blocks)
    async with running(tmp_path, script, clients, shell) as (system, client):
        await client.call(READ)
    with pytest.raises(UserCodeFailed, match=problem):
        system.raise_user_error()


@pytest.mark.parametrize(
    ("script", "kind"), [(":", Failed), (f"{READY}; read a; printf $FIVE", Indeterminate)]
)
async def test_an_exit_fails_a_call_only_before_the_program_is_ready(
    script: str, kind: type, tmp_path: Path
) -> None:
    async with running(tmp_path, f"sleep 999 & echo $! >&2; {script}; exit 3") as (system, client):
        assert isinstance(await client.call(READ), kind)
        wait_until_dead(*logged_pids(tmp_path))
    system.raise_user_error()
    with pytest.raises(UserCodeFailed, match=r"exit code 3.*clients\.log"):
        system.require_program_answer()


@pytest.mark.parametrize("start", [":", f"{READY}; read a"])
async def test_a_hanging_program_is_killed_with_its_children(start: str, tmp_path: Path) -> None:
    script = f"{start}; setsid sh -c 'echo $PPID $$ >&2; exec sleep 999' & wait"
    async with running(tmp_path, script) as (system, client):
        client.send(READ, lambda *_: None)
        pids = await asyncio.to_thread(logged_pids, tmp_path)
        await client.close()
        await system.close_programs()
        wait_until_dead(*pids)


@pytest.mark.deep
@pytest.mark.live
def test_a_program_and_its_children_die_with_hearsay(tmp_path: Path) -> None:
    daemon = "(setsid sh -c 'echo $0 $$ >> clients.log; exec sleep 999' $$ &)"
    use_program(tmp_path, "sh", "-c", f"{daemon}; exec sleep 999")
    typed = command("run", "--system", "system.py", "--concurrency", "1")
    with subprocess.Popen(typed, cwd=tmp_path, stdout=subprocess.DEVNULL) as process:
        pids = logged_pids(tmp_path)
        process.kill()
    wait_until_dead(*pids)


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize(
    ("argv", "code"),
    [(("node", f"{ROOT}/examples/clients/store.js"), 0), (("sh", "-c", "exit 1"), 2)],
    ids=["example", "silent"],
)
def test_only_a_program_that_answers_gets_a_verdict(
    argv: tuple[str, ...], code: int, tmp_path: Path
) -> None:
    use_program(tmp_path, *argv)
    options = ("--faults", "none", "--time", "3", "--concurrency", "2")
    done = hearsay("run", "--system", "system.py", *options, cwd=tmp_path)
    assert done.returncode == code, done
    assert (tmp_path / "runs/latest/nodes/clients.log").exists()


@pytest.mark.full
@pytest.mark.live
def test_a_run_waits_for_programs_that_start_slowly(tmp_path: Path) -> None:
    use_program(tmp_path, "sh", "-c", f"sleep 3; exec node {ROOT}/examples/clients/store.js $0")
    options = ("--faults", "none", "--time", "2", "--concurrency", "5", "--rate", "1000")
    done = hearsay("run", "--system", "system.py", *options, cwd=tmp_path)
    assert done.returncode == 0, done
    assert "hung in connect" not in done.stdout


@pytest.mark.full
@pytest.mark.live
@pytest.mark.parametrize(
    ("later", "code"),
    [(f"{READY}; read a; exit 1", 2), (f"{READY}; cat > /dev/null", 1)],
    ids=["programs end", "calls hang"],
)
def test_an_outage_is_a_finding_only_if_the_programs_live(
    later: str, code: int, tmp_path: Path
) -> None:
    first = f"sed -u 30q | node {ROOT}/examples/clients/store.js $0"
    use_program(tmp_path, "sh", "-c", f"if mkdir used; then {first}; else {later}; fi")
    with (tmp_path / "system.py").open("a") as file:
        file.write("Store.start_timeout_s = Store.recovery_timeout_s = Store.stall_max_s = 8\n")
        file.write("Store.clients = hearsay.Clients(connect_timeout_s=2)\n")
    options = ("--faults", "none", "--time", "12", "--concurrency", "1", "--rate", "20")
    done = hearsay("run", "--system", "system.py", *options, cwd=tmp_path)
    assert done.returncode == code, done


@pytest.mark.full
@pytest.mark.live
def test_a_program_that_clings_to_a_dead_connection_is_not_the_systems_failure(
    tmp_path: Path,
) -> None:
    info = """sed -u 's/,.*/,"type":"info","reason":"closed"}/'"""
    use_program(tmp_path, "sh", "-c", f"node {ROOT}/examples/clients/store.js $0; exec {info}")
    server = tmp_path / "server.py"
    server.write_text(server.read_text().replace('open("a")', 'open("a", buffering=1)'))
    options = ("--faults", "kill", "--time", "8", "--concurrency", "2")
    done = hearsay("run", "system.py", *options, cwd=tmp_path)
    assert done.returncode == 0, done


@pytest.mark.full
@pytest.mark.live
@pytest.mark.parametrize(("runtime", "file"), [("node", "fetch.js"), ("java", "Client.java")])
def test_one_shared_example_serves_a_run_with_kills(
    runtime: str, file: str, tmp_path: Path
) -> None:
    require_program(runtime)
    hearsay_here("init", cwd=tmp_path)
    script = f"echo $$ >> starts; exec {runtime} {ROOT}/examples/clients/{file} $0"
    argv = f"['sh', '-c', {script!r}, f'{{node.host}}:{{node.port()}}']"
    with (tmp_path / "system.py").open("a") as text:
        text.write("from hearsay import ProgramClient\n")
        text.write(f"MySystem.connect = lambda _, node: ProgramClient(node, {argv}, shared=True)\n")
    done = hearsay("run", "system.py", "--faults", "kill", cwd=tmp_path)
    assert done.returncode == 0, done
    [pid] = (tmp_path / "starts").read_text().split()
    wait_until_dead(int(pid))
