"""Run ``hearsay cluster up`` for as long as a context lasts."""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx

from tests.processes import TIMEOUT_S, eventually


@contextmanager
def cluster_up(hearsay: list[str], folder: Path, *options: str) -> Iterator[httpx.Client]:
    """Start the cluster in ``folder``, and yield a client of its gateway once that serves."""
    command = [*hearsay, "cluster", "up", *options]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            address = next(line.split()[1] for line in process.stdout if line.startswith("gateway"))
            with httpx.Client(base_url=address, timeout=TIMEOUT_S, trust_env=False) as gateway:
                eventually(lambda: gateway.get("/log").is_success)
                yield gateway
        finally:
            process.send_signal(signal.SIGTERM)
            process.communicate(timeout=TIMEOUT_S)
