"""Make frozen samples of stored data: ``python -m tests.stored.freeze [SAMPLE...]``.

The samples go into a folder that is named for the current commit, and are never made again.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from hearsay.system_under_test.programs.processes.ports import ReservedPort
from tests.processes import ROOT, eventually
from tests.stored.cluster_by_hand import cluster_up
from tests.stored.samples import CHECKSUMS, CLUSTER_ITEMS, SAMPLES, checksum

SHORT_RUN = ("--nodes", "3", "--rate", "20", "--concurrency", "3")
KILLED_STORE = ("system.py", "--faults", "kill", "--time", "8", "--rate", "10", "--seed", "1")
CAMPAIGN = """\
canary = "stale-read"

[budget]
reruns = 1
shrink_seconds = 10

[[matrix]]
world = "simulated"
seeds = "1"
workload = "register"
faults = ["partition"]
reads = "local"
nodes = [3]
time = [3]

[[matrix]]
world = "live"
system = "system.py"
randomize = true
seeds = { fresh = 2 }
faults = ["kill"]
time = [8]
rate = [10]
"""
MADE_AGAIN = ("*.html", "__pycache__", ".hearsay-index.sqlite*", "ballast", ".reserve-*")
"""No command reads these files, and they would be most of a sample's size."""


@dataclass(frozen=True)
class Project:
    """An empty folder in which the Hearsay of ``checkout`` is used."""

    checkout: Path
    path: Path

    @property
    def command(self) -> list[str]:
        return [str(self.checkout / ".venv/bin/hearsay")]

    def hearsay(self, *arguments: str, exit_code: int) -> str:
        # A deterministic run stores its environment.
        environment = {
            "PATH": f"{self.checkout}/.venv/bin:/usr/bin:/bin",
            "HOME": str(Path.home()),
        }
        done = subprocess.run(
            [*self.command, *arguments],
            cwd=self.path,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == exit_code, done.stdout + done.stderr
        return done.stdout

    def add_tutorial_store(self) -> None:
        """Add the store that loses writes when it is killed."""
        for name in ("server.py", "system.py"):
            shutil.copy(self.checkout / "docs/store" / name, self.path)


def simulated(project: Project) -> None:
    """Make a run with each verdict; the invalid one is exported, bisected and shrunk."""
    options = ("simulate", "--workload", "register", "--faults", "partition", *SHORT_RUN)
    project.hearsay(*options, "--time", "6", "--seeds", "3", "--keep", exit_code=0)
    project.hearsay(*options, "--time", "1", "--seeds", "2", exit_code=3)
    stale = ("simulate", "--workload", "register", "--faults", "partition", "--reads", "local")
    project.hearsay(*stale, "--nodes", "3", "--time", "3", "--seeds", "1", exit_code=1)
    project.hearsay("export", "--to", "edn", "--out", "export.edn", exit_code=0)
    project.hearsay("bisect", exit_code=1)
    project.hearsay("shrink", "--budget", "20s", exit_code=1)


def live(project: Project) -> None:
    """Run the built-in cluster, etcd, whose status is polled, and a node that sends messages."""
    project.hearsay(
        "run", *SHORT_RUN, "--faults", "kill", "--time", "6", "--seed", "1", exit_code=0
    )
    project.hearsay("run", "etcd", *SHORT_RUN, "--faults", "none", "--time", "5", exit_code=0)
    program = f"bin={project.checkout}/examples/maelstrom/echo.py"
    echo = ("--system", "maelstrom", "--workload", "echo", "--set", program, "--nodes", "1")
    project.hearsay("run", *echo, "--faults", "none", "--time", "4", "--rate", "20", exit_code=0)


def shrunk(project: Project) -> None:
    """Make an invalid live run of a user's system, and shrink it."""
    project.add_tutorial_store()
    project.hearsay("run", *KILLED_STORE, exit_code=1)
    project.hearsay("shrink", "--budget", "60s", "--jobs", "2", exit_code=1)


def deterministic(project: Project) -> None:
    project.add_tutorial_store()
    project.hearsay("run", *KILLED_STORE, "--deterministic", exit_code=1)


def campaign(project: Project) -> None:
    """Make two campaigns, of which the second tries the failures of the first."""
    project.add_tutorial_store()
    (project.path / "nightly.toml").write_text(CAMPAIGN)
    for _ in range(2):
        project.hearsay("campaign", "nightly.toml", "--budget", "90s", "--jobs", "2", exit_code=1)


def killed(project: Project) -> None:
    """Kill a campaign while its run is under way."""
    project.add_tutorial_store()
    command = [*project.command, "campaign", "system.py", "--jobs", "1", "--faults", "kill"]
    with subprocess.Popen(command, cwd=project.path, stdout=subprocess.DEVNULL) as process:
        eventually(lambda: any(project.path.glob("runs/campaigns/*/*/under-way/*.json")))
        process.kill()


def cluster(project: Project) -> None:
    """Write enough to a cluster that its nodes take snapshots."""
    anywhere = {"address": "127.0.0.1:0"}
    with ExitStack() as ports:
        nodes = {
            f"n{number}": {"address": ports.enter_context(closing(ReservedPort())).address}
            for number in range(3)
        }
    timing = {"snapshot_entries_max": 8, "log_keep": 2}
    configuration = {"cluster": "hand", "nodes": nodes, "gateway": anywhere, "timing": timing}
    (project.path / "given.json").write_text(json.dumps(configuration))
    with cluster_up(project.command, project.path, "--configuration", "given.json") as gateway:
        for item in CLUSTER_ITEMS:
            gateway.post("/put_all", json=[item]).raise_for_status()
    (project.path / "given.json").unlink()


MAKERS: dict[str, Callable[[Project], None]] = {
    make.__name__: make
    for make in (simulated, live, shrunk, deterministic, campaign, killed, cluster)
}


def freeze(name: str, checkout: Path) -> None:
    commit = subprocess.check_output(["git", "-C", checkout, "rev-parse", "HEAD"], text=True)
    archive = SAMPLES / commit[:8] / f"{name}.tar.xz"
    if archive.exists():
        sys.exit(f"{archive} exists, and is never renewed; commit your change first")

    with TemporaryDirectory() as scratch:
        project = Project(checkout, Path(scratch))
        MAKERS[name](project)
        _remove_traces_of_machine(project)
        archive.parent.mkdir(parents=True, exist_ok=True)
        with tarfile.open(archive, "w:xz") as packed:
            packed.add(project.path, ".", filter=_without_owner)
    with CHECKSUMS.open("a") as checksums:
        checksums.write(f"{checksum(archive)}  {archive.relative_to(SAMPLES)}\n")


def _remove_traces_of_machine(project: Project) -> None:
    """Delete what is made again, and replace this machine's paths in all text files."""
    for pattern in MADE_AGAIN:
        for path in list(project.path.rglob(pattern)):
            shutil.rmtree(path) if path.is_dir() else path.unlink()

    stand_ins = {project.path: "/project", project.checkout: "/hearsay", Path.home(): "/user"}
    stand_ins = {Path(sys.base_prefix).resolve(): "/usr", **stand_ins}  # Nodes may run this Python.
    for file in project.path.rglob("*"):
        if file.is_symlink() or not file.is_file() or b"\0" in (text := file.read_bytes()):
            continue
        if file.name == "machine.json":
            text = _with_files_of_project_only(text, project.path)
        for path, stand_in in stand_ins.items():
            text = text.replace(os.fsencode(path), stand_in.encode())
        file.write_bytes(re.sub(rb"/tmp/[\w.-]+", b"/scratch", text))


def _with_files_of_project_only(machine: bytes, project: Path) -> bytes:
    record = json.loads(machine)
    files = record["files"]
    record["files"] = {path: files[path] for path in files if path.startswith(str(project))}
    record["inheritance"]["modules"] = [str(project)]
    return json.dumps(record, indent=2).encode()


def _without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    return member.replace(uid=0, gid=0, uname="", gname="", deep=False)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("samples", nargs="*", choices=MAKERS, help="default: all")
    parser.add_argument("--checkout", type=Path, default=ROOT, help="the Hearsay that makes them")
    arguments = parser.parse_args()
    for name in arguments.samples or MAKERS:
        freeze(name, arguments.checkout.resolve())


if __name__ == "__main__":
    main()
