"""Measure how long a plain campaign needs to reproduce the track record, or planted bugs.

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
from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from hearsay.base.operating_system import cpu_count, idle_seconds
from hearsay.base.wall_clock import monotonic_seconds
from hearsay.options.limits import parse_seeds
from hearsay.options.system_table import BUILT_IN
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from tests.commands import command
from tests.databases import record
from tests.databases.measure import origin_now, pages
from tests.databases.record import Searches
from tests.databases.servers import Unavailable, environment_for, require_version
from tests.databases.trial import first_shown, new_store
from tests.processes import ROOT


class Bug(NamedTuple):
    """What a campaign is given, and how its find is recognized; see ``Finding``."""

    name: str
    campaign: str
    server: str = ""
    found: str = "invalid"
    under: tuple[str, ...] = ()


class Result(NamedTuple):
    """Whether a campaign has shown a bug, and how long it had run by then, or at its end."""

    bug: Bug
    is_found: bool
    seconds: int
    cpu_s: float
    store: Path


def bugs_named(names: list[str]) -> list[Bug]:
    """Return the bugs and findings with these names or systems; by default, all findings."""
    findings = [finding for finding in record.read().findings(names) if finding.campaign]
    systems = (record.system_of(finding.command) for finding in findings)
    if unknown := set(names) - {*BUGS, *systems, *(finding.name for finding in findings)}:
        raise typer.BadParameter(f"no planted bug or finding with a campaign is named {unknown}")

    planted = [Bug(name, f"--system {BUILT_IN} --bug {name}") for name in names if name in BUGS]
    return planted + [
        Bug(finding.name, finding.campaign, finding.server, finding.found, finding.under)
        for finding in findings
    ]


def search(bugs: Sequence[Bug], seed: int, budget_s: int, more: str) -> Iterator[Result]:
    """Run the campaign that ``bugs`` share, until it has shown them all or has ended."""
    first, hidden = bugs[0], [*bugs]
    if first.server:
        require_version(first.server, record.system_argument(first.campaign))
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
            # That is no miss: the campaign has not run, for example because a driver is missing.
            if process.returncode and not any(store.glob("campaigns/*/*/summary.json")):
                raise Unavailable(f"the campaign could not run; see {output.name}")

            seconds = monotonic_seconds() - began
            cpu_s = cpu_count() * seconds - (idle_seconds() - idle)
            for bug in tuple(hidden):
                shown = (first_shown(bug.found, store, bug.under, run) for run in _runs(store))
                is_found = any(first is not None for first in shown)
                if is_found or process.returncode is not None:
                    hidden.remove(bug)
                    yield Result(bug, is_found, round(seconds), cpu_s, store)
        process.send_signal(signal.SIGINT)


def _runs(store: Path) -> Iterator[str]:
    """Yield the stored runs that a campaign has recorded so far, but not those of shrinking."""
    for file in store.glob("campaigns/*/*/records.jsonl"):
        whole_lines = map(json.loads, file.read_bytes().split(b"\n")[:-1])
        yield from (line["run"] for line in whole_lines if line["type"] == "Ran" and line["run"])


def main(
    names: Annotated[list[str] | None, typer.Argument(help="Bugs or systems.")] = None,
    *,
    seeds: str = "101",
    budget: Annotated[int, typer.Option(help="The seconds of each campaign.")] = 600,
    more: Annotated[str, typer.Option(help="More options for each campaign.")] = "",
    write: Annotated[bool, typer.Option(help="Put the results into the track record.")] = False,
) -> None:
    if more and write:
        raise typer.BadParameter("the track record has only campaigns without --more")
    by_campaign = defaultdict(list)
    for bug in bugs_named(names or []):
        by_campaign[bug.server, bug.campaign].append(bug)
    origin, all_seeds = origin_now(), tuple(parse_seeds(seeds))

    print(f"Measured {origin}.\n{'bug':24} seed  found  wall s  CPU s  store")
    has_measured_all = True
    for bugs in by_campaign.values():
        try:
            times = _times_to_find(bugs, all_seeds, budget, more)
        except Unavailable as error:
            print(f"{', '.join(bug.name for bug in bugs)}: {error}", flush=True)
            has_measured_all = False
            continue

        if write:
            for name in times.keys() - BUGS.keys():
                seconds = tuple(sorted(times[name]))
                searches = Searches(
                    seeds=all_seeds, budget_s=budget, seconds=seconds, origin=origin
                )
                record.write(name, searches)
            pages()
    raise typer.Exit(0 if has_measured_all else 1)


def _times_to_find(
    bugs: Sequence[Bug], seeds: Sequence[int], budget_s: int, more: str
) -> dict[str, list[int]]:
    """Make one campaign for each seed; return the seconds after which they showed each bug."""
    times: dict[str, list[int]] = {bug.name: [] for bug in bugs}
    for seed in seeds:
        for bug, is_found, seconds, cpu_s, store in search(bugs, seed, budget_s, more):
            found = "yes" if is_found else "no"
            row = f"{bug.name:24} {seed:4}  {found:5}  {seconds:6}  {cpu_s:5.0f}"
            print(f"{row}  {store}", flush=True)
            if is_found:
                times[bug.name].append(seconds)
    return times


if __name__ == "__main__":
    typer.run(main)
