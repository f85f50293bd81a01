"""Compare random and coverage-guided live hunts: ``python -m benchmarks.live_hunts [BUG ...]``.

A hunt makes live runs with one bug and all kinds of faults, until a run fails.  An explorer chooses
the faults, either at random or guided by coverage.  For a fair comparison, both explorers hunt at
the same time and begin with the same seed.  No two pairs of hunts share a seed.
"""

from __future__ import annotations

import argparse
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from msgspec.structs import replace

from hearsay.kernel_cache import use_kernel_cache
from hearsay.lab.cli.zoo_live import RUN_SECONDS, LiveRow, hunt_with
from hearsay.lab.exploration.live_bug_hunt import options_of_live_run
from hearsay.lab.exploration.live_explorers import LIVE_EXPLORERS, live_explorer
from hearsay.runs.options import ALL
from hearsay.seeds import derive
from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE
from hearsay.wall_clock import RunClock
from hearsay.workers import spread

BUGS: Final = (
    *("any-branch-commit", "unchecked-pull", "forgets-vote"),
    *("skips-sync", "forgets-the-wipe", "minority-commit"),
)


def _hunt(bug: str, number: int, runs_max: int, explore: str) -> tuple[LiveRow, float]:
    """Return the result of one hunt, and how many seconds it took."""
    seed = derive(number, bug).getrandbits(31)
    first = replace(options_of_live_run(CATALOGUE[bug], seed, RUN_SECONDS), faults=(ALL,))
    clock = RunClock()
    with TemporaryDirectory() as store:
        row = hunt_with(live_explorer(explore, first), bug, runs_max, Path(store))
    return row, clock.now() / 1e9


def _print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", default=BUGS, help="bugs to hunt")
    parser.add_argument("--hunts", type=int, default=3, help="number of hunts per bug and strategy")
    parser.add_argument("--runs", type=int, default=6, help="give up after this many runs")
    chosen = parser.parse_args()
    use_kernel_cache()
    names = tuple(LIVE_EXPLORERS)
    rows: dict[str, list[LiveRow]] = {name: [] for name in names}
    seconds: dict[str, list[float]] = {name: [] for name in names}
    _print_row("bug", *names)
    _print_row(*["---"] * (1 + len(names)))
    for bug in chosen.bugs:
        for number in range(chosen.hunts):
            hunt = partial(_hunt, bug, number, chosen.runs)
            for name, (row, took) in spread(hunt, names, len(names)):
                rows[name].append(row)
                seconds[name].append(took)
        latest = (each[-chosen.hunts :] for each in rows.values())
        _print_row(bug, *(", ".join(str(r.runs) if r.found else "-" for r in rs) for rs in latest))
    _print_row(
        "caught", *(f"{sum(bool(r.found) for r in rs)} of {len(rs)}" for rs in rows.values())
    )
    _print_row("median time to catch or give up", *(f"{median(s):.0f} s" for s in seconds.values()))


if __name__ == "__main__":
    main()
