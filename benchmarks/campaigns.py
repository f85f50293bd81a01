"""Measure how long a plain campaign needs to find bugs of the track record, or planted ones.

A campaign gets only the system and its settings.  The processor time is that of the whole
computer, so nothing else may run.
"""

from __future__ import annotations

import json
import shlex
import signal
import subprocess
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import product
from pathlib import Path
from typing import Annotated, Final, NamedTuple

import typer

from hearsay.base.operating_system import cpu_count, idle_seconds
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.options.limits import parse_seeds
from hearsay.options.system_table import BUILT_IN
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from tests.commands import command
from tests.databases import record
from tests.databases.measure import pages
from tests.databases.record import Search
from tests.databases.servers import environment_for
from tests.databases.trial import first_shown, new_store
from tests.processes import ROOT

EASY_BUGS: Final = (
    *("pysyncobj-stale-commit", "etcd-early-ack", "etcd-lease-clock"),
    *("nats-power-loss", "nats-diverged"),
)
HARD_BUGS: Final = (
    *("hashicorp-transfer", "hashicorp-snapshots", "zookeeper-epoch", "etcd-read-index"),
    "index-only-vote",
)
"""These need several things to coincide.  A hand-written schedule has reached each of them."""


class Bug(NamedTuple):
    """What a campaign is given, and how its find is recognized; see ``Finding``."""

    name: str
    campaign: str
    server: str = ""
    found: str = "invalid"
    under: tuple[str, ...] = ()


def bugs_named(name: str) -> list[Bug]:
    """Return a planted bug, or the findings with this name or system."""
    if name in BUGS:
        return [Bug(name, f"--system {BUILT_IN} --bug {name}")]
    if not (findings := [row for row in record.read().findings([name]) if row.campaign]):
        raise typer.BadParameter(f"{name!r} is no planted bug, and no finding with a campaign")
    return [
        Bug(finding.name, finding.campaign, finding.server, finding.found, finding.under)
        for finding in findings
    ]


def search(
    bugs: Sequence[Bug], seed: int, budget_s: int, more: str
) -> Iterator[tuple[Bug, Search, float, Path]]:
    """Run the campaign that ``bugs`` share; yield each result, its CPU seconds, and the store."""
    first, hidden = bugs[0], [*bugs]
    environment, store = environment_for(first.server), new_store(f"{first.name}-{seed}")
    typed = shlex.split(f"campaign {first.campaign} --seed {seed} --budget {budget_s} {more}")
    began, idle = monotonic_seconds(), idle_seconds()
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
        while hidden:
            with suppress(subprocess.TimeoutExpired):
                process.wait(1)
            seconds = monotonic_seconds() - began
            cpu_s = cpu_count() * seconds - (idle_seconds() - idle)
            for bug in tuple(hidden):
                shown = (first_shown(bug.found, store, bug.under, run) for run in _runs(store))
                is_found = any(first is not None for first in shown)
                if is_found or process.returncode is not None:
                    hidden.remove(bug)
                    yield bug, Search(is_found=is_found, seconds=round(seconds)), cpu_s, store
        process.send_signal(signal.SIGINT)


def _runs(store: Path) -> Iterator[str]:
    """Yield the stored runs that a campaign has recorded so far, but not those of shrinking."""
    for file in store.glob("campaigns/*/*/records.jsonl"):
        whole_lines = map(json.loads, file.read_bytes().split(b"\n")[:-1])
        yield from (line["run"] for line in whole_lines if line["type"] == "Ran" and line["run"])


def main(
    names: Annotated[list[str] | None, typer.Argument(help="Bugs or systems.")] = None,
    *,
    seeds: str = "101..103",
    hard: Annotated[bool, typer.Option(help="Take the hard bugs, and ten minutes.")] = False,
    budget: Annotated[int | None, typer.Option(help="The seconds of each campaign.")] = None,
    more: Annotated[str, typer.Option(help="More options for each campaign.")] = "",
    write: Annotated[bool, typer.Option(help="Put the medians into the track record.")] = False,
) -> None:
    by_campaign = defaultdict(list)
    for name in names or (HARD_BUGS if hard else EASY_BUGS):
        for bug in bugs_named(name):
            by_campaign[bug.server, bug.campaign].append(bug)
    print(f"{'bug':24} seed  found  wall s  CPU s  store")
    results = defaultdict(list)
    for bugs, seed in product(by_campaign.values(), parse_seeds(seeds)):
        for bug, result, cpu_s, store in search(bugs, seed, budget or (600 if hard else 180), more):
            found = "yes" if result.is_found else "no"
            row = f"{bug.name:24} {seed:4}  {found:5}  {result.seconds:6}  {cpu_s:5.0f}"
            print(f"{row}  {store}", flush=True)
            results[bug.name].append((not result.is_found, result.seconds))
    if write:
        for name in results.keys() - BUGS.keys():
            is_missed, seconds = sorted(results[name])[len(results[name]) // 2]
            record.write(name, Search(is_found=not is_missed, seconds=seconds))
        pages()


if __name__ == "__main__":
    typer.run(main)
