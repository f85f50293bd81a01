"""A node's child processes are stopped and killed with it, even those in other Unix sessions."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hearsay.base.wall_clock import deadline_after
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.errors import ProcessControlError
from hearsay.system_under_test.programs.processes.tree import TreeProcess
from tests.skips import Expected

# A parent, a child with its own session, like PostgreSQL's, and a daemon whose parent has ended.
FAMILY = """
import os, signal, sys
from hearsay.system_under_test.programs.processes.parent import become_subreaper

become_subreaper()
ready, told = os.pipe()
if os.fork() == 0:
    os.setsid()
    os.write(told, b"x")
    signal.pause()
middle = os.fork()
if middle == 0:
    if os.fork() == 0:
        os.setsid()
        os.write(told, b"x")
        signal.pause()
    os._exit(0)
os.waitpid(middle, 0)
os.read(ready, 1)
os.read(ready, 1)
print("ready", flush=True)
signal.pause()
"""


@contextmanager
def family() -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen([sys.executable, "-c", FAMILY], stdout=subprocess.PIPE, text=True) as one:
        assert one.stdout is not None
        assert one.stdout.readline() == "ready\n"
        members = tree.list_tree(one.pid)
        try:
            yield one
        finally:
            tree.kill_all(members)


def states(members: tuple[TreeProcess, ...]) -> set[str]:
    found = set()
    for member in members:
        stat = Path(f"/proc/{member.pid}/stat").read_text(encoding="utf-8")
        found.add(stat.rpartition(")")[2].split()[0])
    return found


def test_a_tree_is_found_whole_and_stops_and_goes_on_together() -> None:
    with family() as parent:
        members = tree.list_tree(parent.pid)
        assert len(members) == 3
        assert members[0].pid == parent.pid
        assert tree.stop(parent.pid) == members
        assert states(members) == {"T"}
        tree.send_signal(members, signal.SIGCONT)
        assert "T" not in states(members)


def test_nobody_survives_the_death_of_a_tree() -> None:
    with family() as parent:
        members = tree.list_tree(parent.pid)
        tree.kill(parent.pid)
        assert parent.wait() == -signal.SIGKILL
        for member in members[1:]:
            assert tree.list_tree(member.pid) == ()


def test_a_process_that_has_ended_has_no_tree_and_its_number_is_not_signalled() -> None:
    with family() as parent:
        tree.kill(parent.pid)
        assert tree.list_tree(parent.pid) == ()
        assert tree.stop(parent.pid) == ()
    # The start time does not match, as if the PID had been reused, so no signal may be sent.
    tree.send_signal([TreeProcess(os.getpid(), start_ticks=0)], signal.SIGKILL)


@pytest.mark.skipif(os.geteuid() == 0, reason=Expected.NEEDS_OTHER_USER)
def test_a_process_that_is_not_ours_is_an_error_that_names_it() -> None:
    (init,) = tree.list_tree(1)[:1]
    with pytest.raises(ProcessControlError, match="SIGCONT to process 1 "):
        tree.send_signal([init], signal.SIGCONT)


def test_the_use_of_cpu_counts_runnable_threads_and_children_that_have_ended() -> None:
    script = """
import os, sys, threading, time
if not os.fork():
    while time.process_time() < 0.1: pass
    os._exit(0)
os.wait()
print(flush=True)
sys.stdin.readline()
os.fork()
while True: pass
"""
    command = [sys.executable, "-S", "-c", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdin
        assert process.stdout
        try:
            process.stdout.readline()
            assert tree.cpu_uses({"n0": process.pid})["n0"].used_s >= 0.08
            for runnable_threads in (0, 2):
                is_over = deadline_after(60)
                while tree.cpu_uses({"n0": process.pid})["n0"].runnable_threads != runnable_threads:
                    assert not is_over(), f"{runnable_threads} threads never want a core"
                process.stdin.write(b"\n")
                process.stdin.flush()
        finally:
            tree.kill(process.pid)
