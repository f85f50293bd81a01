"""Measure the track record: ``python -m tests.databases.measure --help``."""

from __future__ import annotations

import platform
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Annotated, Final

import typer

from hearsay.base.files import write_atomically
from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import utc_now
from hearsay.store.provenance import git_commit
from tests.databases import record
from tests.databases.page import pages_of
from tests.databases.record import Origin, Tries
from tests.databases.trial import (
    STORES,
    Result,
    Trial,
    attempt,
    control_of,
    trial_of,
)

LOG: Final = STORES / "log.txt"

Names = Annotated[list[str] | None, typer.Argument(help="Findings or systems; by default, all.")]
Write = Annotated[bool, typer.Option(help="Put the results into track_record.toml and the pages.")]

app = typer.Typer(add_completion=False, help=f"Measure the track record; {LOG} gets each result.")


@app.command()
def findings(
    names: Names = None,
    *,
    tries: int = 3,
    jobs: int = 1,
    keep: Annotated[bool, typer.Option(help="Also keep the runs that end as expected.")] = False,
    write: Write = False,
) -> None:
    """Run each finding's command and its control TRIES times, JOBS runs at a time."""

    def run(name: str, trial: Trial) -> Result:
        result = attempt(trial, keep=keep)
        where = next((line for line in result.output.splitlines() if line.startswith("seed ")), "")
        _log(f"{name}: {'ok' if result.is_expected else 'WRONG'}: {result.headline}\n    {where}")
        return result

    origin, pool = origin_now(), ThreadPoolExecutor(jobs)
    started = {
        finding.name: [
            [pool.submit(run, finding.name + name, trial) for _ in range(tries)]
            for name, trial in (("", trial_of(finding)), (", control", control_of(finding)))
        ]
        for finding in record.read().findings(names or [])
    }
    try:
        for name, (runs, controls) in started.items():
            seconds = sorted(run.result().seconds for run in runs if run.result().is_expected)
            valid = sum(run.result().is_expected for run in controls)
            result = Tries(runs=tries, seconds=tuple(seconds), valid=valid, origin=origin)
            _note(name, result, write=write)
    finally:
        pool.shutdown(cancel_futures=True)


@app.command()
def pages() -> None:
    """Bring the track record and the pages of the databases up to date."""
    for page, text in pages_of(record.read()).items():
        write_atomically(page, text.encode())


def origin_now() -> Origin:
    """Describe this day, checkout and machine.  Call it before a result changes the checkout."""
    processor = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text(encoding="utf-8"))
    return Origin(
        date=utc_now().date().isoformat(),
        commit=git_commit() or "unknown",
        machine=f"{cpu_count()} cores of {processor[1] if processor else platform.machine()}",
    )


def _note(name: str, result: Tries, *, write: bool) -> None:
    _log(f"{name}: {result}")
    if write:
        record.write(name, result)
        pages()


def _log(text: str) -> None:
    line = f"{utc_now():%H:%M:%S} {text}\n"
    print(line, end="", flush=True)
    with LOG.open("a", encoding="utf-8") as file:
        file.write(line)


if __name__ == "__main__":
    app()
