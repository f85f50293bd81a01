"""Faults at events find a bug that faults at times cannot reach."""

from __future__ import annotations

import asyncio
import sys
from pathlib import Path

import pytest

import hearsay
from hearsay import Node
from hearsay.base.errors import BadInput
from hearsay.worlds.live.monitors.inotify import InotifyWatcher
from tests.system_under_test.sets_on_disk import SetsOnDisk

SERVER = """
import json, os, signal, socketserver, sys
port, is_atomic, stalls = int(sys.argv[1]), sys.argv[2] == "True", sys.argv[3] == "True"
os.makedirs("data", exist_ok=True)
records = open("data/sets").readlines() if os.path.exists("data/sets") else []
with open("data/sets.new" if is_atomic else "data/sets", "w") as rewritten:
    print("rewriting", flush=True)
    open("data/rewriting", "w").close()
    if stalls:
        signal.pause()
    rewritten.writelines(records)
os.rename(rewritten.name, "data/sets")
log = open("data/sets", "a", buffering=1)

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            key, *elements = json.loads(line)
            for element in elements:
                log.write(record := f"{key} {element}\\n")
                records.append(record)
                print("added", flush=True)
            found = [int(one.split()[1]) for one in records if one.startswith(f"{key} ")]
            self.wfile.write(json.dumps(found).encode() + b"\\n")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("127.0.0.1", port), Handler).serve_forever()
"""
KILL = '[[fault]]\nkind = "kill"\ntarget = "{}"\n{}\n'


class Rewrites(SetsOnDisk):
    """Rewrites its file before it listens.  It may stall there once, so that no test is a race."""

    is_atomic: bool = False
    stalls: bool = True

    def command(self, node: Node) -> list[str]:
        options = self.is_atomic, self.stalls and node.starts == 1
        return [sys.executable, "-c", SERVER, str(node.port()), *map(str, options)]


def run(tmp_path: Path, schedule: str, **settings: bool) -> hearsay.RunResult:
    (file := tmp_path / "faults.toml").write_text(schedule)
    return hearsay.run(
        Rewrites, workload="set", nodes=1, time=3, schedule=file, store=tmp_path, set=settings
    )


def killed_twice(event: str) -> str:
    """Return a schedule that kills the node at work, and again at ``event`` while it starts."""
    first = KILL.format("there", 'when = {event = "log", pattern = "added", count = 20}')
    return first + KILL.format("there", f"when = {{{event}}}")


@pytest.mark.live
@pytest.mark.deep
@pytest.mark.parametrize(
    ("event", "is_atomic", "exit_code"),
    [
        ('event = "file", glob = "data/rewriting"', False, 1),
        ('event = "log", pattern = "^rewriting"', True, 0),
    ],
)
def test_kill_during_a_start_finds_a_rewrite_in_place(
    tmp_path: Path, event: str, is_atomic: bool, exit_code: int
) -> None:
    done = run(tmp_path, killed_twice(event), is_atomic=is_atomic)
    assert done.exit_code == exit_code


@pytest.mark.live
@pytest.mark.deep
def test_kills_at_times_miss_the_rewrite(tmp_path: Path) -> None:
    kills = KILL.format("any", 'at = "500 ms"\nevery = "100 ms"\ntimes = 3')
    assert run(tmp_path, kills, stalls=False).exit_code == 0


def test_trigger_for_a_leader_needs_a_system_that_names_one(tmp_path: Path) -> None:
    with pytest.raises(BadInput, match=r"faults.toml:4: event: leader: Rewrites needs leader\(\)"):
        run(tmp_path, KILL.format("there", 'when = {event = "leader"}'))


def test_events_are_not_drawn_for_a_schedule_file(tmp_path: Path) -> None:
    (file := tmp_path / "faults.toml").write_text("")
    with pytest.raises(BadInput, match="--at-events: it cannot be combined with --schedule"):
        hearsay.run(Rewrites, workload="set", schedule=file, at_events=True, store=tmp_path)


async def test_changes_are_seen_in_new_directories_but_not_through_links(tmp_path: Path) -> None:
    (node := tmp_path / "nodes" / "n0").mkdir(parents=True)
    (node / "link").symlink_to(tmp_path)
    changed: asyncio.Queue[Path] = asyncio.Queue()
    changes = InotifyWatcher(node.parent, changed.put_nowait, recursive=True)
    try:
        async with asyncio.timeout(30):
            (tmp_path / "outside").touch()
            (node / "a" / "b").mkdir(parents=True)
            (file := node / "a" / "b" / "epoch.new").touch()
            assert await changed.get() == file
            renamed = file.rename(file.with_suffix(""))
            assert [await changed.get(), await changed.get()] == [file, renamed]
    finally:
        changes.close()
