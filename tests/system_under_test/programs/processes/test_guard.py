"""No process outlives Hearsay, whenever and however that ends."""

from __future__ import annotations

import os
import random
import select
import signal
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

from hearsay import Node
from tests.commands import command
from tests.processes import eventually
from tests.skips import needs_root, require_supervisor
from tests.tiers import full_after, soak_after

pytestmark = pytest.mark.live

DAEMON = "(setsid tail -f /dev/null > /dev/null 2>&1 &)"
SYSTEM = f"""
from pathlib import Path
from hearsay import System

class Starting(System):
    def command(self, node):
        Path("began").touch()
        node.run("sh", "-c", "{DAEMON}; sleep 0.2")
        return ["sh", "-c", "{DAEMON}; exec tail -f /dev/null"]
    def connect(self, node): ...

system = Starting()
"""
START_S = 0.8
"""About the time from the first ``command`` until the nodes' programs run, on a slow machine."""


def processes_in(folder: Path) -> list[int]:
    """Return the processes whose current directory is in ``folder``."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended, or is another user's.
            if (process / "cwd").readlink().is_relative_to(folder):
                found.append(int(process.name))
    return found


def test_a_program_runs_as_usual_but_leaves_no_daemon(tmp_path: Path) -> None:
    node = Node(name="n0", ports={}, directory=tmp_path)
    assert node.run("sh", "-c", f"{DAEMON}; cat; pwd", stdin="in ") == f"in {tmp_path}\n"
    assert processes_in(tmp_path) == []
    with pytest.raises(RuntimeError, match=f"exit code -{signal.SIGPIPE}"):
        node.run("sh", "-c", "kill -PIPE 0")
    with pytest.raises(RuntimeError, match="missing: No such file"):
        node.run("missing")


@needs_root
def test_a_program_runs_as_the_user_of_its_node() -> None:
    with tempfile.TemporaryDirectory() as top:  # Other users may not enter pytest's folders.
        Path(top).chmod(0o755)
        (directory := Path(top, "n0")).mkdir()
        node = Node(name="n0", ports={}, directory=directory, user="nobody")
        assert node.run("id", "-un") == "nobody\n"


@pytest.mark.deep
@pytest.mark.parametrize("seed", [*full_after(3, range(12)), *soak_after(0, range(12, 60))])
def test_nothing_is_left_if_hearsay_ends_during_a_start(tmp_path: Path, seed: int) -> None:
    require_supervisor()
    (tmp_path / "system.py").write_text(SYSTEM)
    run = command("run", "--system", "system.py", "--nodes", "2", "--faults", "power")
    with subprocess.Popen(run, cwd=tmp_path) as hearsay:
        eventually(lambda: (tmp_path / "began").exists() or hearsay.poll() is not None)
        # This awaits nothing: it only chooses the moment, and the test must pass at every one.
        select.select([], [], [], random.Random(seed).uniform(0, START_S))
        assert hearsay.poll() is None
        hearsay.send_signal(signal.SIGTERM if seed % 3 == 2 else signal.SIGKILL)
    try:
        eventually(lambda: not processes_in(tmp_path))
    finally:
        for pid in processes_in(tmp_path):
            os.kill(pid, signal.SIGKILL)
