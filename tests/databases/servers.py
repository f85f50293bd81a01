"""Install the servers that the track record names, and put them in a command's reach."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import threading
from pathlib import Path
from typing import Final

from tests.databases import record

CACHE: Final = Path(os.environ.get("HEARSAY_SERVERS", f"/var/tmp/hearsay-servers-{os.getuid()}"))  # noqa: S108  Servers that refuse to be root cannot read root's home.
"""Has a directory for each server from conda-forge or PyPI, named by its key."""

_INSTALLING: Final = threading.Lock()


class Unavailable(Exception):
    """A server cannot be installed here."""


def environment_for(key: str) -> dict[str, str]:
    """Return the environment in which Hearsay finds this server; install it if it is missing."""
    server, home = record.read().servers.get(key), CACHE / key
    if server is None:
        return dict(os.environ)
    with _INSTALLING:
        if server.debian:
            _install_debian(*server.debian)
            return dict(os.environ)
        if not home.exists():
            _install_in(home, server)
    name, first = ("PATH", home / "bin") if server.conda else ("PYTHONPATH", home)
    rest = filter(None, [os.environ.get(name)])
    return {**os.environ, name: os.pathsep.join([str(first), *rest])}


def _install_debian(*packages: str) -> None:
    if not shutil.which("dpkg"):
        return  # Hearsay names the package if the server is missing.
    if subprocess.run(["dpkg", "-s", *packages], capture_output=True, check=False).returncode:
        sudo = () if os.geteuid() == 0 else ("sudo",)
        _run(*sudo, "apt-get", "update", "-q")
        _run(*sudo, "apt-get", "install", "-q", "-y", *packages)


def _install_in(home: Path, server: record.Server) -> None:
    try:
        if server.conda:
            _run("micromamba", "create", "-y", "-p", str(home), "-c", "conda-forge", server.conda)
        else:
            _run(sys.executable, "-m", "pip", "install", "--target", str(home), server.pypi)
    except BaseException:
        shutil.rmtree(home, ignore_errors=True)  # Next time, half a server would count as there.
        raise


def _run(*command: str) -> None:
    if not shutil.which(command[0]):
        raise Unavailable(f"{command[0]} is missing, so this cannot run: {' '.join(command)}")
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Unavailable(f"{' '.join(command)} failed: {done.stderr.strip()}")
