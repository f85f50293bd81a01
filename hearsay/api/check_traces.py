"""Check a directory of traces that belongs to no run."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from hearsay.analysis.traces import NO_INVARIANT_WARNING, read_trace_files
from hearsay.checker.interface.base import Budget
from hearsay.checker.raft.invariants import check_invariants, check_traces
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Inconclusive, Verdict
from hearsay.histories.formats.traces import find_traces
from hearsay.histories.history import History
from hearsay.histories.journal.journal import read_trace
from hearsay.report.result import Result


def check_trace_directory(directory: Path, budget: Budget, *, are_complete: bool) -> Result:
    """Check the traces of the nodes in ``directory``.  Raises HistoryError."""
    files = find_traces(directory)
    traces = read_trace_files(files)
    verdict: Verdict | None
    if are_complete:
        events = {node: read_trace(path).events for node, path in files.items()}
        verdict = check_traces(events, budget=budget)
    else:
        verdict = check_invariants([partial(traces.record, deadline=budget.deadline)])
    return Result(
        verdicts={"raft": verdict or Inconclusive(Cause.NOTHING_TO_CHECK, NO_INVARIANT_WARNING)},
        history=History(()),
        warnings=traces.warnings,
        _title=directory.resolve().name,
        _configuration={"directory": str(directory), "nodes": ", ".join(files)},
        _traces=traces.events(),
        _is_timed=traces.is_timed,
    )
