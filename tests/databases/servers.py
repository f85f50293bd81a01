"""Install the servers that the track record names, and put them in a command's reach."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from tests.databases import record
from tests.processes import ROOT

CACHE: Final = Path(os.environ.get("HEARSAY_SERVERS", f"/var/tmp/hearsay-servers-{os.getuid()}"))  # noqa: S108  Servers that refuse to be root cannot read root's home.
"""Has a directory for each server that Debian does not install, named by its key."""

_INSTALLING: Final = threading.Lock()


class Unavailable(Exception):
    """A server cannot be installed here, or not in the version that a finding names."""


def environment_for(key: str) -> dict[str, str]:
    """Return the environment in which Hearsay finds this server; install it if it is missing."""
    server, home, first = record.read().servers.get(key), CACHE / key, {}
    if server is None:
        return dict(os.environ)
    with _INSTALLING:
        if server.debian:
            _install_debian(*server.debian)
        if server.go:
            _build_with_go(ROOT / server.go, home / key, library=server.debian[-1])
            first["PATH"] = home
        if server.conda:
            _install(home, "micromamba", "create", "-y", "-c", "conda-forge", server.conda, "-p")
            first["PATH"] = home / "bin"
            home /= "driver"  # An old server may need an old driver from PyPI.
        if server.pypi:
            _install(home, sys.executable, "-m", "pip", "install", server.pypi, "--target")
            first["PYTHONPATH"] = home
    return dict(os.environ) | {
        name: os.pathsep.join(filter(None, [str(path), os.environ.get(name)]))
        for name, path in first.items()
    }


def require_version(key: str, system: str) -> None:
    """Raise ``Unavailable`` unless ``system`` would run the version that the server's name has.

    Debian's packages have no version in their names, and ``PATH`` may lead to yet another server.
    So this asks the system file, in the environment of its runs.
    """
    server = record.read().servers[key]
    ask = (
        "import sys; from hearsay.planning.system_file import load_system;"
        " print(load_system(sys.argv[1]).describe_version())"
    )
    answer = _run(sys.executable, "-c", ask, system, environment=environment_for(key))
    described = answer.strip().partition("\n")[0]
    if not server.has_version(described):
        raise Unavailable(
            f"this needs {server.name} ({server.origin}), but {system} reports {described!r} here;"
            f" use a machine that has that version, and remove {CACHE / key} if it is out of date"
        )


def _build_with_go(folder: Path, program: Path, *, library: str) -> None:
    version = _run("dpkg-query", "--show", "--showformat=${Version}", library)
    _run(
        *("go", "build", "-ldflags", f"-X main.version={version}", "-o", str(program)),
        *map(str, folder.glob("*.go")),
        environment=os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"},
    )


def _install_debian(*packages: str) -> None:
    if not shutil.which("dpkg"):
        return  # Hearsay names the package if the server is missing.
    if subprocess.run(["dpkg", "-s", *packages], capture_output=True, check=False).returncode:
        sudo = () if os.geteuid() == 0 else ("sudo",)
        if sudo and not os.environ.get("CI"):
            raise Unavailable(f"a package is missing: sudo apt-get install {' '.join(packages)}")
        _run(*sudo, "apt-get", "update", "-q")
        _run(*sudo, "apt-get", "install", "-q", "-y", *packages)


def _install(home: Path, *command: str) -> None:
    """Run ``command`` with ``home`` as its last argument, unless that directory exists."""
    if home.exists():
        return
    try:
        _run(*command, str(home))
    except BaseException:
        shutil.rmtree(home, ignore_errors=True)  # Next time, half a server would count as there.
        raise


def _run(*command: str, environment: Mapping[str, str] | None = None) -> str:
    if not shutil.which(command[0]):
        raise Unavailable(f"{command[0]} is missing, so this cannot run: {' '.join(command)}")
    done = subprocess.run(
        command, env=environment, cwd=ROOT, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise Unavailable(f"{' '.join(command)} failed: {done.stderr.strip()}")
    return done.stdout
