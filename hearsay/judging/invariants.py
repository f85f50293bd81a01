"""Check the invariants of a replicated log by the evidence that any system's run has stored."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from hearsay.checker.base import Budget
from hearsay.checker.raft.invariants import Source, check_invariants
from hearsay.checker.raft.polls import record_polls
from hearsay.checker.verdict import Verdict
from hearsay.histories.cluster.event import Event
from hearsay.histories.journal import read_polls
from hearsay.judging.judge import run_guarded
from hearsay.judging.traces import NodeTraces
from hearsay.runs.store import RunDirectory


def judge_invariants(
    run: RunDirectory, events: Sequence[Event], traces: NodeTraces, budget: Budget
) -> dict[str, Verdict]:
    """Return the verdict on the invariants by its name; nothing if none could be checked.

    ``events`` is the journal of ``run``.  Raises ``HistoryError`` if the evidence is malformed.
    """
    sources: list[Source] = [partial(traces.record, deadline=budget.deadline)]
    if run.polls.exists():
        sources.append(partial(record_polls, list(read_polls(run.polls)), events))
    verdict = run_guarded(partial(check_invariants, sources))
    return {} if verdict is None else {"raft": verdict}
