"""Hearsay works on macOS, as far as it promises, and with builds of Python that lack some names."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.commands import hearsay_here
from tests.processes import ROOT, TIMEOUT_S, wait_until_dead

pytestmark = pytest.mark.deep

CONDA = """
import os, signal, socket
vars(os).pop("memfd_create", None), vars(os).pop("pidfd_open", None)
vars(signal).pop("pidfd_send_signal", None), vars(socket).pop("TCP_NOTSENT_LOWAT", None)
"""
MACOS = f"""{CONDA}
import ctypes, select, sys
import numba, sysconfig, urllib.request  # Loaded later, these would look for parts of macOS.
sysconfig.get_config_vars()
sys.platform = "darwin"
del os.sched_getaffinity, os.fdatasync, os.posix_fallocate, select.epoll, socket.AF_NETLINK
find = ctypes.CDLL.__getitem__
def without_linux(library, name):
    if name in ("prctl", "setfsuid", "setfsgid", "memfd_create", "syscall"):
        raise AttributeError(name)
    return find(library, name)
ctypes.CDLL.__getitem__ = without_linux
def without_proc(event, arguments):
    if event in ("open", "os.listdir", "os.scandir") and str(arguments[0]).startswith("/proc"):
        raise FileNotFoundError(arguments[0])
sys.addaudithook(without_proc)
"""
CAMPAIGN = 'canary = "none"\n[[matrix]]\nworld = "{}"\nfaults = "none"\ntime = 3\nseeds = "1..2"\n'


def pretending(machine: str, folder: Path) -> dict[str, str]:
    """Return an environment in which every Python process first executes ``machine``."""
    (folder / "sitecustomize.py").write_text(machine)
    return {**os.environ, "PYTHONPATH": f"{folder}:{ROOT}"}


def succeeds(machine: str, folder: Path, command: str) -> None:
    done = subprocess.run(
        [sys.executable, "-m", "hearsay", *command.split()],
        cwd=folder,
        env=pretending(machine, folder),
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, ""), done


@pytest.mark.live
def test_a_users_system_runs_on_the_python_of_conda_forge(tmp_path: Path) -> None:
    system = ROOT / "docs" / "store" / "system.py"
    succeeds(CONDA, tmp_path, f"run --system {system} --nodes 1 --faults none --time 2 --seed 1")


@pytest.mark.parametrize(
    "command",
    [
        "simulate --seeds 1..2 --workload register --faults none --time 3",
        "check history.txt --model register",
        pytest.param("campaign small.toml", marks=pytest.mark.deep),
    ],
)
def test_checks_and_simulations_need_nothing_of_linux(command: str, tmp_path: Path) -> None:
    (tmp_path / "history.txt").write_text("0: write x 1 [0, 1]\n1: read x -> 1 [2, 3]\n")
    (tmp_path / "small.toml").write_text(CAMPAIGN.format("simulated"))
    succeeds(MACOS, tmp_path, command)


def test_a_worker_on_macos_dies_with_its_parent(tmp_path: Path) -> None:
    program = (
        "import os, signal; from hearsay.worlds.pool import imap_unordered as imap;"
        "list(imap(lambda _: (print(os.getpid(), flush=True), signal.pause()), [1], 2))"
    )
    with subprocess.Popen(
        [sys.executable, "-c", program], env=pretending(MACOS, tmp_path), stdout=subprocess.PIPE
    ) as parent:
        assert parent.stdout is not None
        worker = int(parent.stdout.readline())
        parent.send_signal(signal.SIGKILL)
    wait_until_dead(worker)


@pytest.mark.parametrize(
    "command",
    ["run", "run --system etcd", "campaign live.toml", "cluster up", "cluster node n0"],
)
def test_a_live_run_on_macos_is_refused_in_one_message(
    command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (file := tmp_path / "live.toml").write_text(CAMPAIGN.format("live"))
    monkeypatch.setattr("hearsay.base.operating_system.sys", SimpleNamespace(platform="darwin"))
    done = hearsay_here(*command.split(), cwd=tmp_path)
    (line,) = done.stderr.splitlines()
    assert (done.returncode, done.stdout) == (4, "")
    assert "need Linux" in line
    assert list(tmp_path.iterdir()) == [file]
