"""Test helpers that build a campaign's tasks, and the records of their results."""

from __future__ import annotations

from pathlib import Path

from hearsay.campaign.records import (
    CampaignResults,
    Record,
    RerunResult,
    ShrinkJobResult,
    TaskResult,
)
from hearsay.campaign.task import Task


def task(number: int, *, live: bool = False, seed: int | None = None) -> Task:
    given = {"workload": "register", "faults": ("kill",)}
    return Task.of(number if seed is None else seed, given, number=number, live=live)


def task_result(
    number: int,
    verdict: str = "valid",
    found: tuple[str, ...] = (),
    *,
    faults: tuple[str, ...] = (),
    message: str = "",
    cause: str = "",
    run: str = "",
) -> TaskResult:
    return TaskResult(
        task=number,
        verdict=verdict,
        sentence=message or f"{verdict.capitalize()}: so it is",
        cause=cause,
        found=found,
        proposed=found,
        faults=faults,
        run=run,
        seconds=1.0,
    )


def failing(number: int, *faults: str, found: str = "raft: two leaders") -> TaskResult:
    return task_result(number, "invalid", (found,), faults=faults, run=f"register/{number}")


def again(number: int, attempt: int, *, found: str = "raft: two leaders") -> RerunResult:
    return RerunResult(
        task=number,
        attempt=attempt,
        verdict="invalid" if found else "valid",
        found=(found,) if found else (),
        run="",
        seconds=1.0,
    )


def shrunk(number: int, *shape: str, problem: str = "") -> ShrinkJobResult:
    return ShrinkJobResult(
        task=number,
        shape=shape,
        story=tuple(f"{n} s  {kind}" for n, kind in enumerate(shape)),
        run="" if problem else f"register/{number}-shrunk",
        problem=problem,
        seconds=1.0,
    )


def findings(*records: Record) -> CampaignResults:
    made = CampaignResults()
    for record in records:
        made.add(record)
    return made


def written(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "small.toml"
    path.write_text(text)
    return path
