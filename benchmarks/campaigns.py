"""Measure how long a plain campaign needs to find the bugs of the track record.

A campaign gets only the system and its settings.  The processor time is that of the whole
computer, so nothing else may run.
"""

from __future__ import annotations

import json
import shlex
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Final

import typer

from hearsay.base.operating_system import cpu_count, idle_seconds
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.runs.limits import parse_seeds
from tests.commands import command
from tests.databases import record
from tests.databases.measure import pages
from tests.databases.record import Finding, Search
from tests.databases.servers import environment_for
from tests.databases.trial import first_shown, new_store
from tests.processes import ROOT

BUGS: Final = (
    *("pysyncobj-stale-commit", "etcd-early-ack", "etcd-lease-clock"),
    *("nats-power-loss", "nats-diverged", "zookeeper-epoch"),
)


def search(finding: Finding, seed: int, budget_s: int, more: str) -> tuple[Search, float, Path]:
    """Run a campaign until it shows ``finding``; also return the CPU seconds, and its store."""
    environment, store = environment_for(finding.server), new_store(f"{finding.name}-{seed}")
    typed = shlex.split(f"campaign {finding.campaign} --seed {seed} --budget {budget_s} {more}")
    began, idle, is_found = monotonic_seconds(), idle_seconds(), False
    with (
        (store / "output.txt").open("wb") as output,
        subprocess.Popen(  # noqa: S603  Our own.
            command(*typed, "--store", store),
            env=environment,
            cwd=ROOT,
            stdout=output,
            stderr=output,
        ) as process,
    ):
        while not is_found and process.returncode is None:
            with suppress(subprocess.TimeoutExpired):
                process.wait(1)
            shown = (first_shown(finding.found, store, finding.under, it) for it in _runs(store))
            is_found = any(it is not None for it in shown)
        seconds = monotonic_seconds() - began
        cpu_s = cpu_count() * seconds - (idle_seconds() - idle)
        process.send_signal(signal.SIGINT)
    return Search(is_found=is_found, seconds=round(seconds)), cpu_s, store


def _runs(store: Path) -> Iterator[str]:
    """Yield the stored runs that a campaign has recorded so far, but not those of shrinking."""
    for file in store.glob("campaigns/*/*/records.jsonl"):
        whole_lines = map(json.loads, file.read_bytes().split(b"\n")[:-1])
        yield from (it["run"] for it in whole_lines if it["type"] == "Ran" and it["run"])


def main(
    names: Annotated[list[str] | None, typer.Argument(help="Findings or systems.")] = None,
    *,
    seeds: str = "101..103",
    budget: Annotated[int, typer.Option(help="The seconds of each campaign.")] = 180,
    more: Annotated[str, typer.Option(help="More options for each campaign.")] = "",
    write: Annotated[bool, typer.Option(help="Put the medians into the track record.")] = False,
) -> None:
    print(f"{'bug':24} seed  found  wall s  CPU s  store")
    for finding in record.read().findings(names or [*BUGS]):
        results = []
        for seed in parse_seeds(seeds) if finding.campaign else ():
            result, cpu_s, store = search(finding, seed, budget, more)
            found = "yes" if result.is_found else "no"
            row = f"{finding.name:24} {seed:4}  {found:5}  {result.seconds:6}  {cpu_s:5.0f}"
            print(f"{row}  {store}", flush=True)
            results.append((not result.is_found, result.seconds))
        if write and results:
            is_missed, seconds = sorted(results)[len(results) // 2]
            record.write(finding.name, Search(is_found=not is_missed, seconds=seconds))
            pages()


if __name__ == "__main__":
    typer.run(main)
