"""Live runs follow the system: they pace faults, wait for no dead node, and tell of stalls."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hearsay.histories.calls.call import Ok
from hearsay.histories.cluster.event import Completed, FaultBegan, LagChecked
from hearsay.histories.journal.journal import read_journal
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import hearsay_here
from tests.processes import ROOT

pytestmark = pytest.mark.live

SERVE = "        while line := await reader.readline():\n"


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """Return a folder with the tutorial's store, repaired."""
    for name in ("server.py", "system.py"):
        shutil.copy(ROOT / "docs" / "store" / name, tmp_path)
    edit(tmp_path / "server.py", 'open("a")', 'open("a", buffering=1)')
    return tmp_path


def edit(file: Path, old: str, new: str) -> None:
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def run(project: Path, typed: str, code: int) -> tuple[str, RunDirectory]:
    done = hearsay_here("run", "--system", project / "system.py", *typed.split(), cwd=project)
    assert done.returncode == code, done
    return done.stdout, RunStore(project / "runs").find("latest")


@pytest.mark.deep
def test_a_client_that_keeps_crashing_ends_the_run_although_some_calls_work(project: Path) -> None:
    read = 'Ok(await self.ask(f="get", key=key))'
    edit(project / "system.py", read, 'Ok(await self.ask(f="get", key=key) and misspelt)')
    message, _ = run(project, "--faults none --time 1h", 2)
    assert message.count("NameError") == 1


@pytest.mark.deep
def test_a_system_without_leaders_is_paced_and_its_schedule_has_the_times(project: Path) -> None:
    message, made = run(project, "--faults kill --time 8 --seed 1", 0)
    assert "no leader is known" not in message
    assert "restart" in message
    began = [event for event in read_journal(made.journal).events if isinstance(event, FaultBegan)]
    assert not made.read_schedule().is_paced
    assert len(made.read_schedule().steps) == len(began) + 1


@pytest.mark.deep
@pytest.mark.parametrize(("limit", "code"), [("0.6", 1), ("60", 0), ("None", 0)])
def test_a_stall_is_reported_or_a_violation(project: Path, limit: str, code: int) -> None:
    stall = (
        "            if len(self.values) == 2 and not hasattr(self, 'was'):\n"
        "                self.was = print('compacting', flush=True), time.sleep(1.5)\n"
    )
    edit(project / "server.py", SERVE, SERVE + stall)
    edit(project / "server.py", "import json", "import json, time")
    edit(project / "system.py", "(System):\n", f"(System):\n    stall_max_s = {limit}\n")
    message, _ = run(project, "--faults none --time 3 --timeout 5s", code)
    assert ("the system stalled" if code else "longest stall") in message
    assert ("n0: compacting" in message) == bool(code)


@pytest.mark.full
@pytest.mark.parametrize(("threads", "code"), [(0, 1), (30, 3)])
def test_a_node_that_its_supervisor_slows_down_is_not_blamed(
    project: Path, threads: int, code: int
) -> None:
    waiting = (
        "def wait():\n"
        "    while True: threading.Event().wait(0.001)\n"
        f"for _ in range({threads}):\n"
        "    threading.Thread(target=wait).start()\n"
    )
    edit(project / "server.py", "asyncio.run(", f"import threading\n{waiting}asyncio.run(")
    never = (
        "    def unsettled(self, nodes):\n"
        "        return 'it lags' if (nodes[0].directory / 'store.log').read_text() else None\n\n"
    )
    edit(project / "system.py", "    def command(", f"{never}    def command(")
    fast = 'at = "1 s"\nlasts = "1 s"\nkind = "clock:rate"\ntarget = "all"\nppm = 1000000'
    (project / "fast.toml").write_text(f"[[fault]]\n{fast}")
    message, _ = run(project, "--schedule fast.toml --time 3 --timeout 30s", code)
    assert ("Hearsay has slowed down n0" in message) == bool(threads)


@pytest.mark.deep
def test_the_others_get_their_final_reads_if_a_node_is_dead_for_good(project: Path) -> None:
    dies = (
        "            if 'n1' in self.log.name or Path('dead').exists():\n"
        "                Path('dead').touch(), __import__('os').abort()\n"
    )
    edit(project / "server.py", SERVE, SERVE + dies.replace("'n1' in", "'/n1/' in"))
    edit(project / "server.py", "asyncio.run(", "assert not Path('dead').exists()\nasyncio.run(")
    declared = "    promises = 'monotonic-reads'\n    recovery_timeout_s = 10\n"
    edit(project / "system.py", "(System):\n", f"(System):\n{declared}")
    message, made = run(project, "--nodes 3 --faults none --time 1", 1)
    assert "n1 died by itself" in message
    events = read_journal(made.journal).events
    [settled] = (event for event in events if isinstance(event, LagChecked))
    assert settled.detail == "n1 died for good"
    last = [event for event in events if isinstance(event, Completed)]
    last = [event for event in last if event.time > (settled.last_reads_from or 0)]
    assert {event.node for event in last if isinstance(event.outcome, Ok)} == {"n0", "n2"}
    assert all(isinstance(event.outcome, Ok) for event in last)


@pytest.mark.deep
def test_clients_that_all_hang_when_they_reconnect_get_a_warning(project: Path) -> None:
    edit(
        project / "system.py",
        "        return Client(",
        "        await asyncio.sleep(1)\n        return Client(",
    )
    message, _ = run(project, "--faults none --time 4 --timeout 200ms --option reconnect-ops=10", 0)
    assert "all clients hung in connect()" in message


PLAIN = """
import asyncio, sys
values = {}
async def serve(reader, writer):
    while request := await reader.READ:
        match request.split():
            case [b"put", key, value]:
                values[key] = value
                writer.write(b"done\\n")
            case [b"get", key]:
                writer.write(values.get(key, b"none") + b"\\n")
            case _:
                break
    writer.close()
async def main():
    await (await asyncio.start_server(serve, "0.0.0.0", int(sys.argv[2]))).serve_forever()
asyncio.run(main())
"""

ASK = """
        self.writer.write(" ".join(map(str, request.values())).encode() + b"\\n")
        answer = (await self.reader.readuntil(b"\\n")).strip()
        return int(answer) if answer.isdigit() else None
"""


@pytest.mark.deep
@pytest.mark.parametrize(
    ("read", "variant", "code"),
    [
        ("read(4096)", "split", 1),
        ("readline()", "cut", 1),  # It returns half a line when the connection ends.
        ("readuntil()", "split,connections:cut", 0),
    ],
)
def test_a_store_that_takes_a_piece_for_a_request_is_caught(
    project: Path, read: str, variant: str, code: int
) -> None:
    (project / "server.py").write_text(PLAIN.replace("READ", read))
    edit(
        project / "system.py",
        "**request: object) -> object:",
        f"**request: object) -> object:{ASK}",
    )
    typed = (
        f"--faults connections:{variant} --time 8 --rate 500 --option writes-percent=100 --seed 1"
    )
    run(project, typed, code)
