"""The harness does not hang on a node that fails to start, and leaves no process behind."""

from __future__ import annotations

import os
import random
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hearsay.nemesis.supervisor.bpf import Trap, compile_filter
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import Client, System
from hearsay.system_under_test.nodes import launcher
from hearsay.system_under_test.programs.processes.child import module_command
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.linux import call_libc
from hearsay.system_under_test.programs.processes.syscalls import native_architecture
from hearsay.worlds.live.system import LiveSystem
from tests.processes import ROOT, TIMEOUT_S, python, wait_until_dead
from tests.skips import needs_root, require_supervisor

pytestmark = pytest.mark.live

CHANGES_USER = "import os, signal, socket; os.setgid(65534); os.setuid(65534)\n"
"""Python code that switches to the user nobody.

Its imports come first, because that user may be unable to read the standard library.
"""
STARTS_OTHERS = """
import os, signal
for own_session in (False, True):
    if os.fork() == 0:
        if own_session:
            os.setsid()
        signal.pause()
"""
HIDES_A_CHILD = """
import subprocess, sys
child = ["-c", "import signal; signal.pause()", sys.argv[2]]
hidden = {"env": {}, "start_new_session": True, "stdin": subprocess.DEVNULL}
subprocess.Popen([sys.executable, *child], **hidden)
"""
"""A script whose child is hard to find: it has its own Unix session and an empty environment.

PostgreSQL's child processes are hard to find for similar reasons.
"""
LISTENS = """
import socket, sys
server = socket.socket()
server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
server.bind(("127.0.0.1", int(sys.argv[1])))
server.listen()
while True:
    server.accept()
"""
GOES_INTO_THE_BACKGROUND = "import os\nif os.fork(): os._exit(0)\nos.setsid()\n"
WAITS = "import signal; signal.pause()"


class Program(System):
    """A system that runs some Python code; the argument ``mark`` identifies its processes."""

    def __init__(self, text: str, mark: str) -> None:
        self.text = text
        self.mark = mark

    def command(self, node: Node) -> list[str]:
        return [sys.executable, "-c", self.text, str(node.port()), self.mark]

    def connect(self, node: Node) -> Client:
        raise NotImplementedError


def survivors(mark: str) -> Iterator[int]:
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit() and int(entry.name) != os.getpid():
            try:
                args = (entry / "cmdline").read_bytes().split(b"\0")
            except OSError:
                continue
            if mark.encode() in args:
                yield int(entry.name)


def run_of(program: str, path: Path) -> tuple[LiveSystem, str]:
    mark = f"mark-of-{path}"
    return LiveSystem(Program(program, mark), 1, path / "nodes", random.Random(1)), mark


@pytest.mark.deep
@pytest.mark.parametrize(
    ("program", "message"),
    [
        ("import sys; sys.exit('no database today')", "ended with exit code 1; see .*no database"),
        pytest.param(
            CHANGES_USER + "import sys; sys.exit('no rights')",
            "ended with exit code 1; see .*no rights",
            marks=needs_root,
        ),
        (GOES_INTO_THE_BACKGROUND + WAITS, "exit code 0; see .*a node must stay in the foreground"),
        (STARTS_OTHERS + WAITS, r"was not ready within 2 s: nothing listens on 127\.0\.0\.1:"),
    ],
    ids=["ends", "changes its user and ends", "goes into the background", "never listens"],
)
async def test_a_node_that_does_not_start_is_reported_and_leaves_nothing(
    tmp_path: Path, program: str, message: str
) -> None:
    system, mark = run_of(program, tmp_path)
    # Only the time-out case gets a short limit. On a busy machine, the other programs could
    # otherwise time out before they exit.
    system.guarded.system.start_timeout_s = 2.0 if "within 2 s" in message else 60.0
    with pytest.raises(ProcessFailed) as failed:
        async with system:
            pass
    failed.match(f"(?s){message}")
    assert "n0/server.log" in str(failed.value)
    assert list(survivors(mark)) == []


@pytest.mark.deep
async def test_a_node_that_listens_on_a_port_of_its_own_choice_gets_a_hint(tmp_path: Path) -> None:
    listens = "import socket\nserver = socket.create_server(('127.0.0.1', 0))\n"
    system, _ = run_of(listens + WAITS, tmp_path)
    system.guarded.system.start_timeout_s = 5.0
    with pytest.raises(ProcessFailed, match=r"listens on port \d+, but must use node\.port"):
        await system.__aenter__()


@pytest.mark.deep
async def test_a_child_without_session_and_environment_ends_with_its_node(tmp_path: Path) -> None:
    system, mark = run_of(HIDES_A_CHILD, tmp_path)
    with pytest.raises(ProcessFailed, match="what it had started was killed"):
        await system.__aenter__()
    assert list(survivors(mark)) == []


@pytest.mark.cpu_allowance(1)
async def test_children_of_a_node_end_with_it(tmp_path: Path) -> None:
    system, mark = run_of(STARTS_OTHERS + LISTENS, tmp_path)
    async with system:
        assert len(list(survivors(mark))) == 3
        await system.nodes.kill(system.names[0])
        assert list(survivors(mark)) == []
        await system.nodes.start(system.names[0])
        assert len(list(survivors(mark))) == 3
    assert list(survivors(mark)) == []


@pytest.mark.deep
@pytest.mark.parametrize("path", [None, "mine"])
async def test_a_node_gets_the_users_python_path_and_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: str | None
) -> None:
    monkeypatch.delenv("PYTHONPATH", raising=False)
    if path is not None:
        monkeypatch.setenv("PYTHONPATH", path)
    system, _ = run_of(f"import os; assert os.getenv('PYTHONPATH') == {path!r}{LISTENS}", tmp_path)
    async with system:
        assert system.nodes.root_pids()


@pytest.mark.deep
async def test_system_v_memory_goes_with_the_killed_node_that_made_it(tmp_path: Path) -> None:
    def creators() -> list[int]:
        rows = Path("/proc/sysvipc/shm").read_text().splitlines()[1:]
        return [int(row.split()[4]) for row in rows]

    makes_one = "import ctypes; ctypes.CDLL(None).shmget(0, 56, 0o600)\n"
    system, mark = run_of(makes_one + LISTENS, tmp_path)
    ours = call_libc("shmget", 0, 56, 0o600)
    try:
        async with system:
            (pid,) = survivors(mark)
            assert pid in creators()
            await system.nodes.kill(system.names[0])
            assert pid not in creators()
            assert os.getpid() in creators()
    finally:
        call_libc("shmctl", ours, launcher.IPC_RMID, 0)


@pytest.mark.deep
@pytest.mark.parametrize("user", ["", CHANGES_USER] if os.getuid() == 0 else [""])
def test_nothing_survives_a_harness_that_is_killed(tmp_path: Path, user: str) -> None:
    program = HIDES_A_CHILD + user + STARTS_OTHERS + LISTENS
    harness = f"""
import asyncio
from pathlib import Path
from tests.system_under_test.nodes.test_launcher import run_of

async def main():
    system, _ = run_of({program!r}, Path({str(tmp_path)!r}))
    async with system:
        print("ready", flush=True)
        await asyncio.Event().wait()

asyncio.run(main())
"""
    process = subprocess.Popen(
        [sys.executable, "-c", harness], cwd=ROOT, stdout=subprocess.PIPE, text=True
    )
    assert process.stdout is not None
    with process:
        assert process.stdout.readline() == "ready\n"
        mark = f"mark-of-{tmp_path}"
        found = list(survivors(mark))
        assert len(found) == 4
        process.send_signal(signal.SIGKILL)
    wait_until_dead(*found)
    assert list(survivors(mark)) == []


@pytest.mark.deep
def test_a_launcher_ends_if_nobody_takes_its_listener(tmp_path: Path) -> None:
    require_supervisor()
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    ours.close()
    traps = compile_filter([Trap("write")], native_architecture()).hex()
    with theirs:
        done = subprocess.run(
            [
                *module_command(launcher.__name__),
                *("--listens=:1", f"--directory={tmp_path}", '--command=["true"]'),
                *(f"--parent={os.getpid()}", f"--supervisor={theirs.fileno()}", "--filter", traps),
            ],
            pass_fds=[theirs.fileno()],
            timeout=TIMEOUT_S,
            check=False,
        )
    assert done.returncode > 0


def test_the_launcher_imports_nothing_heavy() -> None:
    program = "import sys, hearsay.system_under_test.nodes.launcher; print(*sys.modules)"
    assert not {"asyncio", "msgspec"} & set(python("-c", program).split())


@pytest.mark.deep
async def test_what_a_python_node_prints_reaches_its_log_at_once(tmp_path: Path) -> None:
    system, _ = run_of(f"print('hello'){LISTENS}", tmp_path)
    async with system:
        logs = (node.directory / "server.log" for node in system.nodes.all)
        assert {log.read_text() for log in logs} == {"hello\n"}
