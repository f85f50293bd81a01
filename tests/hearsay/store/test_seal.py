"""A trace that was cut or changed after the run is not used as evidence."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from hearsay.analysis.stored_run import analyze
from hearsay.built_in_cluster.simulated.exploration.swarm import sample_plan
from hearsay.built_in_cluster.simulated.run import simulate
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Valid
from hearsay.store.store import RunDirectory, RunStore
from tests.hearsay.stored import store_run

GIVEN = {"workload": "register", "faults": (), "time_s": 5.0, "nodes": 3}


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> RunDirectory:
    simulated = simulate(sample_plan(3, GIVEN))
    return store_run(tmp_path_factory.mktemp("runs"), simulated)


def without_end(lines: list[str]) -> list[str]:
    return lines[: len(lines) // 2]


def without_middle(lines: list[str]) -> list[str]:
    return lines[: len(lines) // 3] + lines[-len(lines) // 3 :]


def without_last(lines: list[str]) -> list[str]:
    return lines[:-1]


@pytest.mark.parametrize("cut", [without_end, without_middle, without_last, None])
def test_a_trace_that_is_not_whole_is_evidence_of_nothing(
    whole: RunDirectory, cut: Callable[[list[str]], list[str]] | None
) -> None:
    assert isinstance(analyze(whole, Budget()).verdicts["raft"], Valid)
    trace = whole.nodes / "n1" / "trace.jsonl"
    kept = trace.read_text()
    try:
        if cut is None:
            trace.unlink()
        else:
            trace.write_text("".join(cut(kept.splitlines(keepends=True))))
        analysis = analyze(whole, Budget())
    finally:
        trace.write_text(kept)
    verdict = analysis.verdicts["raft"]
    assert isinstance(verdict, Inconclusive)
    assert verdict.cause is Cause.INCOMPLETE_EVIDENCE
    assert (
        "the trace of n1 was changed or lost after the run, so it is left out"
        in analysis.warning_texts
    )


def test_a_run_elsewhere_is_checked_and_no_link_leads_to_it(
    whole: RunDirectory, tmp_path: Path
) -> None:
    store = RunStore(tmp_path / "none")
    store.record_verdict(whole, Inconclusive(Cause.TIME_LIMIT, ""))
    assert not store.root.exists()
