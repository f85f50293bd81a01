"""Measure where a campaign's time goes: how long faults are in force, and who uses the processor.

Only the campaign's own processes are counted, so other programs disturb the result little.  Each
process that runs this Python counts as Hearsay's, so the nodes must be other programs.
"""

from __future__ import annotations

import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Final

import typer

from hearsay.campaign.records import CampaignDirectory
from hearsay.histories.cluster.event import Event, FaultBegan, FaultEnded, Note
from hearsay.histories.journal.journal import read_journal
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.programs.processes import tree
from tests.commands import command
from tests.databases.servers import environment_for
from tests.databases.trial import new_store
from tests.processes import ROOT

_SAMPLE_INTERVAL_S: Final = 0.25


def fault_seconds(events: Sequence[Event]) -> float:
    """Return for how long at least one fault was in force while the workload ran."""
    marks = (
        event.time for event in events if isinstance(event, Note) and event.topic == "main-phase"
    )
    over_ns = max(marks, default=0)
    ends = {event.fault: event.time for event in events if isinstance(event, FaultEnded)}
    total_ns = counted_until_ns = 0
    for began in (event for event in events if isinstance(event, FaultBegan)):
        end_ns = min(ends.get(began.fault, over_ns), over_ns)
        total_ns += max(0, end_ns - max(began.time, counted_until_ns))
        counted_until_ns = max(counted_until_ns, end_ns)
    return total_ns / 1e9


def cpu_seconds(campaign: subprocess.Popen[bytes]) -> tuple[float, float]:
    """Wait for ``campaign``; return the CPU time of Hearsay, and that of all its processes."""
    used_s: dict[tree.TreeProcess, float] = {}
    is_hearsay: dict[tree.TreeProcess, bool] = {}
    while campaign.poll() is None:
        for process in tree.list_tree(campaign.pid):
            with suppress(OSError):  # It has ended.
                program = tree.PROC / str(process.pid) / "exe"
                is_hearsay[process] = program.samefile(sys.executable)
                used_s[process] = max(used_s.get(process, 0), tree.cpu_seconds(process))
        with suppress(subprocess.TimeoutExpired):
            campaign.wait(_SAMPLE_INTERVAL_S)
    return sum(used_s[pid] for pid in used_s if is_hearsay[pid]), sum(used_s.values())


def _describe_runs(store: Path) -> str:
    (path,) = store.glob("campaigns/*/*")
    with CampaignDirectory(path) as directory:
        results = [result for result in directory.read_findings().by_task.values() if result.run]
    journals = (read_journal(RunDirectory(store / result.run).journal).events for result in results)
    share = sum(map(fault_seconds, journals)) / sum(result.seconds for result in results)
    faults = sum(result.impact.faults for result in results if result.impact)
    return (
        f"{len(results)} runs had {faults} faults; one was in force for {share:.0%} of their time"
    )


def main(
    system: Annotated[str, typer.Argument(help="A bundled system.")] = "etcd",
    *,
    seed: int = 101,
    budget: Annotated[int, typer.Option(help="The seconds of the campaign.")] = 300,
    more: Annotated[str, typer.Option(help="More options for the campaign.")] = "",
) -> None:
    store = new_store(system)
    typed = shlex.split(f"campaign {system} --seed {seed} --budget {budget} --keep {more}")
    with subprocess.Popen(  # noqa: S603  Our own.
        command(*typed, "--store", store), env=environment_for(system), cwd=ROOT
    ) as campaign:
        hearsay_s, total_s = cpu_seconds(campaign)
    print(f"{_describe_runs(store)}.")
    print(f"Hearsay used {hearsay_s:.0f} of {total_s:.0f} CPU seconds ({hearsay_s / total_s:.0%}).")
    if campaign.returncode == 0:
        shutil.rmtree(store)


if __name__ == "__main__":
    typer.run(main)
