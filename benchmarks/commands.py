"""Measure what users wait for, as whole processes: ``python -m benchmarks.commands [ROW...]``.

Times are wall-clock times, so the machine should be quiet.  All rows take about five minutes.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final

import typer

from benchmarks.measure import now_ns
from benchmarks.object_histories import Case, Fault, object_history
from benchmarks.switch import NODES, DirectEtcd
from benchmarks.transactions import SKEWED_TXNS, skewed
from hearsay import Call, History, Node
from hearsay.base.exit_codes import ExitCode
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.worlds.live.system import LiveSystem
from tests.ops import jepsen_edn

ROOT: Final = Path(__file__).resolve().parents[1]
HEARSAY: Final = (sys.executable, "-m", "hearsay")
IDLE: Final = ("--system", "benchmarks.idle:Idle")
CONCURRENCY: Final = 50
RATE_MAX: Final = 200_000
SECONDS: Final = 10


class NotMeasured(Exception):
    """A program is missing, or a command did not end as it should."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Metric:
    """One line of the table."""

    what: str
    measured: str
    wanted: str


@dataclass(frozen=True, slots=True)
class Finished:
    """A command that has ended; ``peak_gib`` is the memory of its largest process."""

    seconds: float
    peak_gib: float
    output: str
    exit_code: int

    @property
    def answers(self) -> int:
        """Return the number of calls that a run has counted as ok or failed."""
        (counts,) = re.findall(r"operations: ([\d,]+) ok, ([\d,]+) failed", self.output)
        return sum(int(count.replace(",", "")) for count in counts)


def idle(folder: Path, scale: float) -> Iterator[Metric]:
    for client, wanted in (("async", 25_000), ("plain", 25_000), ("program", 3_000)):
        rate = highest_rate(folder, SECONDS * scale, *IDLE, "--set", f"client={client}")
        what = f"an idle system, {client} client"
        yield Metric(what=what, measured=f"{rate:,.0f} calls/s", wanted=f"at least {wanted:,}")


def cluster(folder: Path, scale: float) -> Iterator[Metric]:
    rate = highest_rate(folder, SECONDS * scale)
    what = "the built-in cluster"
    yield Metric(what=what, measured=f"{rate:,.0f} calls/s", wanted="")


def etcd(folder: Path, scale: float) -> Iterator[Metric]:
    """Measure a run of etcd, then make its calls again with nothing but the client."""
    require("etcd", package="etcd-server")
    rate = highest_rate(folder, SECONDS * scale, "--system", "etcd")
    yield Metric(what="etcd", measured=f"{rate:,.0f} calls/s", wanted="2,000, if etcd gives that")
    journal = max(folder.rglob("journal.jsonl"), key=lambda path: path.stat().st_mtime)
    calls = [op.call for op in history_of(read_journal(journal)).ops]
    bare = asyncio.run(bare_etcd_rate(folder, SECONDS * scale, itertools.cycle(calls)))
    yield Metric(
        what="etcd, relative to its client without Hearsay",
        measured=f"{100 * rate / bare:.0f} % of {bare:,.0f} calls/s",
        wanted="at least 70 %",
    )


def verdict(folder: Path, scale: float) -> Iterator[Metric]:
    """Measure all that a long run takes beyond its ``--time``, which includes its start."""
    rate = 0.9 * highest_rate(folder, 3 * scale, *IDLE)
    seconds = 1_000_000 * scale / rate
    done = run(folder, seconds, *IDLE, rate=rate)
    yield Metric(
        what=f"verdict and report after {done.answers:,} calls",
        measured=f"{done.seconds - seconds:.1f} s, {done.peak_gib:.2f} GiB",
        wanted="15 s, 1.5 GiB for a million",
    )


def isolation(folder: Path, scale: float) -> Iterator[Metric]:
    txns = round(SKEWED_TXNS * scale)
    for keys, skew in (("skewed", 1.0), ("uniform", 0.0)):
        file = write_edn(folder, skewed(txns, skew, reads=0.5))
        check = ("check", file, "--workload", "wr", "--consistency-model", "snapshot-isolation")
        execute(*HEARSAY, *check)  # The first check may have to compile.
        yield Metric(
            what=f"snapshot isolation of {txns:,} transactions, {keys} keys",
            measured=f"{execute(*HEARSAY, *check).seconds:.1f} s",
            wanted="under 5 s",
        )


def clone(folder: Path, scale: float) -> Iterator[Metric]:
    """Measure README's main job on the last commit, without the caches of pip and uv."""
    require("git", package="git")
    execute("git", "clone", "--quiet", ROOT, folder / "clone")
    environment = os.environ | {"PIP_NO_CACHE_DIR": "1", "UV_NO_CACHE": "1"}
    setup, job = (
        execute(*command, cwd=folder / "clone", environment=environment).seconds
        for command in (["./setup"], [".venv/bin/hearsay", "run", "--time", 30 * scale])
    )
    yield Metric(
        what="./setup && .venv/bin/hearsay run, in a fresh clone",
        measured=f"{setup + job:.0f} s (./setup: {setup:.0f} s)",
        wanted="under 90 s",
    )


def first_check(folder: Path, scale: float) -> Iterator[Metric]:
    ops = round(5_000 * scale)
    for fault, code in ((Fault.NOTHING, ExitCode.VALID), (Fault.STALE, ExitCode.INVALID)):
        history = object_history(Case(ops=ops, clients=10, crashed=0.002, fault=fault), seed=1)
        empty_cache = {**os.environ, "NUMBA_CACHE_DIR": str(folder / fault.name)}
        check = ("check", write_edn(folder, history), "--model", "cas-register")
        done = execute(*HEARSAY, *check, environment=empty_cache, expected=code)
        what = f"first check of {ops:,} operations, nothing compiled, {code.name.lower()}"
        yield Metric(what=what, measured=f"{done.seconds:.1f} s", wanted="under 5 s")


ROWS: Final[Mapping[str, Callable[[Path, float], Iterator[Metric]]]] = {
    row.__name__.replace("_", "-"): row
    for row in (idle, cluster, etcd, verdict, isolation, clone, first_check)
}


def main(
    rows: Annotated[
        list[str] | None, typer.Argument(help=f"Rows to measure: {', '.join(ROWS)}; default: all.")
    ] = None,
    scale: Annotated[float, typer.Option(help="Factor for all durations and sizes.")] = 1.0,
) -> None:
    """Print the measurements for the first table of docs/performance.md, line by line."""
    if unknown := [name for name in rows or () if name not in ROWS]:
        raise typer.BadParameter(f"no row is named {unknown[0]}; there are {', '.join(ROWS)}")
    print("| what | measured | wanted |\n|---|---|---|", flush=True)
    for name in rows or ROWS:
        with tempfile.TemporaryDirectory() as folder:
            try:
                for metric in ROWS[name](Path(folder), scale):
                    print(f"| {metric.what} | {metric.measured} | {metric.wanted} |", flush=True)
            except NotMeasured as reason:
                print(f"| {name} | not measured: {reason} | |", flush=True)


def highest_rate(folder: Path, seconds: float, *options: str) -> float:
    """Return the answers a second of a run whose clients call as fast as they can."""
    return run(folder, seconds, *options).answers / seconds


def run(folder: Path, seconds: float, *options: str, rate: float = RATE_MAX) -> Finished:
    load = ("--faults", "none", "--rate", rate, "--concurrency", CONCURRENCY, "--time", seconds)
    return execute(*HEARSAY, "run", *options, *load, "--seed", 1, "--store", folder)


async def bare_etcd_rate(folder: Path, seconds: float, calls: Iterator[Call]) -> float:
    """Return the answers a second of the bundled client, without proxies, driver or journal."""
    system = DirectEtcd()

    def work(node: Node, end_ns: int) -> int:
        client, answers = system.connect(node), 0
        try:
            while now_ns() < end_ns:
                client.call(next(calls))
                answers += 1
        finally:
            client.close()
        return answers

    async with LiveSystem(system, NODES, folder / "bare", random.Random(0)):
        nodes = itertools.islice(itertools.cycle(system.nodes.values()), CONCURRENCY)
        ends = itertools.repeat(now_ns() + int(seconds * 1e9))
        with ThreadPoolExecutor(CONCURRENCY) as threads:
            return await asyncio.to_thread(sum, threads.map(work, nodes, ends)) / seconds


def write_edn(folder: Path, history: History) -> Path:
    path = folder / "history.edn"
    path.write_text("".join(f"{line}\n" for line in jepsen_edn(history)), encoding="utf-8")
    return path


def require(program: str, *, package: str) -> None:
    if shutil.which(program) is None:
        raise NotMeasured(f"{program} is not on the PATH (apt-get install {package})")


def execute(
    *command: object,
    cwd: Path = ROOT,
    environment: Mapping[str, str] | None = None,
    expected: ExitCode | None = ExitCode.VALID,
) -> Finished:
    """Run a command to its end; raise ``NotMeasured`` if another exit code is ``expected``."""
    args = [str(word) for word in command]
    began = now_ns()
    with subprocess.Popen(  # noqa: S603  The commands are this file's own.
        args, cwd=cwd, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as process:
        assert process.stdout is not None
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)  # Only this way to wait tells the memory.
        process.returncode = os.waitstatus_to_exitcode(status)
    if expected not in {None, process.returncode}:
        sys.stderr.write(output)
        raise NotMeasured(f"{' '.join(args)} ended with exit code {process.returncode}")
    return Finished((now_ns() - began) / 1e9, usage.ru_maxrss / 2**20, output, process.returncode)


if __name__ == "__main__":
    typer.run(main)
