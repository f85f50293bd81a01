"""Measure the track record: ``python -m tests.databases.measure --help``."""

from __future__ import annotations

import json
import shlex
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from hearsay.base.files import replace_file
from hearsay.base.wall_clock import monotonic_seconds, utc_now
from tests.commands import command
from tests.databases import record
from tests.databases.page import pages_of
from tests.databases.record import Search, Tries
from tests.databases.servers import environment_for
from tests.databases.trial import (
    STORES,
    Result,
    Trial,
    attempt,
    control_of,
    first_shown,
    new_store,
    trial_of,
)
from tests.processes import ROOT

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
        where = next((line for line in result.said.splitlines() if line.startswith("seed ")), "")
        _log(f"{name}: {'ok' if result.is_expected else 'WRONG'}: {result.headline}\n    {where}")
        return result

    pool = ThreadPoolExecutor(jobs)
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
            _note(name, Tries(runs=tries, seconds=tuple(seconds), valid=valid), write=write)
    finally:
        pool.shutdown(cancel_futures=True)


@app.command()
def campaigns(names: Names = None, *, seconds: int = 300, write: Write = False) -> None:
    """Run each finding's campaign until it shows the finding, for at most SECONDS."""
    for finding in record.read().findings(names or []):
        if not finding.campaign:
            continue
        with _campaign(finding.server, finding.campaign, seconds) as (process, store):
            start, is_found = monotonic_seconds(), False
            while not is_found and process.returncode is None:
                with suppress(subprocess.TimeoutExpired):
                    process.wait(1)
                # When it is interrupted, a campaign deletes the runs that it has not recorded.
                is_found = any(
                    first_shown(finding.found, store, finding.under, ran["run"]) is not None
                    for ran in _runs(store)
                    if ran["run"]
                )
            search = Search(is_found=is_found, seconds=round(monotonic_seconds() - start))
        if is_found or _runs(store):
            _note(finding.name, search, write=write)


@app.command()
def pages() -> None:
    """Bring the track record and the pages of the databases up to date."""
    for page, text in pages_of(record.read()).items():
        replace_file(page, text.encode())


@contextmanager
def _campaign(
    server: str, settings: str, seconds: int
) -> Iterator[tuple[subprocess.Popen[bytes], Path]]:
    """Start a campaign in a new store, which is kept; interrupt it if it outlasts the block."""
    store = new_store(f"campaign-{server}")
    arguments = (*shlex.split(settings), "--budget", str(seconds), "--store", str(store))
    _log(f"hearsay campaign {settings}\n    {store}/output.txt")
    with (
        (store / "output.txt").open("wb") as output,
        subprocess.Popen(
            command("campaign", *arguments),
            env=environment_for(server),
            cwd=ROOT,
            stdout=output,
            stderr=output,
        ) as process,
    ):
        try:
            yield process, store
        finally:
            process.send_signal(signal.SIGINT)


def _runs(store: Path) -> list[dict[str, Any]]:
    """Return the records of a campaign's runs so far, without repetitions and shrinking."""
    files = store.glob("campaigns/*/*/records.jsonl")
    whole_lines = (line for file in files for line in file.read_bytes().split(b"\n")[:-1])
    return [one for one in map(json.loads, whole_lines) if one["type"] == "Ran"]


def _note(name: str, result: Tries | Search, *, write: bool) -> None:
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
