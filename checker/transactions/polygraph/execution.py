"""Look for an order that explains all reads, by replaying the transactions one after another.

Transactions are tried in the order in which they ended. A write to a key is blocked until all
readers of the key's current version have been replayed. If such a reader must itself come after the
blocked write, the replay is deadlocked: the current version was written too early. The replay then
backs up to before that version, and makes its writer wait for the blocked write.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from hearsay.checker.base import Budget
from hearsay.checker.transactions.cycles.graph import adjacency
from hearsay.checker.transactions.inference.base import stable_order
from hearsay.checker.transactions.polygraph.execution_kernels import (
    BEGINS,
    COMMITS,
    DONE,
    LINKS,
    Executable,
    State,
)
from hearsay.checker.transactions.polygraph.problem import Polygraph
from hearsay.histories.columns import Int32s, Int64s

_PATIENCE: Final = 8
"""A bias towards delaying a write, in the search for an order of the transactions.

Suppose that B would overwrite A's value before C has read it. The search can move B after C, which
is cheap, or before A, which needs backtracking. If A is 2 places before B and this bias is 8, the
search backtracks only if C is more than 16 places after B.
"""

_ASKED_MAX: Final = 10_000
"""The search for an order of transactions visits at most this many graph nodes per deadlock check.

Example of a deadlock: B may not overwrite a value until C has read it, but C must come after B.
"""


def executes(polygraph: Polygraph, src: Int32s, dst: Int32s, budget: Budget, run: Any) -> bool:
    """Try to find a valid order by executing the transactions; return whether one was found.

    A result of False does not prove that no order exists.

    Args:
        polygraph: The transactions.
        src, dst: The edges known so far; node ``src[i]`` must precede node ``dst[i]``.
        budget: Its deadline ends the attempt.
        run: The namespace of kernel functions that ``engine`` returns.

    Cost: O(n), plus the steps that are repeated after backtracking.
    """
    plan = _plan(polygraph, src, dst, run)
    state = _beginning(polygraph, plan, dst)
    asker = np.full(polygraph.nodes, -1, dtype=np.int64)
    queue = np.empty(polygraph.nodes + 1, dtype=np.int64)
    found = np.empty(2 * len(src) + len(state.link) + len(plan.reader) + 1, dtype=np.int64)
    while state.count[LINKS] < len(state.link) and not budget.deadline():
        blocked = run.advance(plan, state)
        if blocked < 0:
            return bool(state.count[DONE] == polygraph.nodes)
        size = run.circle(plan, state, blocked, _ASKED_MAX, asker, queue, found)
        turned = _turned(plan, state, found[:size] if size else np.array([blocked]))
        if not size:
            # There is no deadlock: the blocked write can wait for the readers, or move before the
            # current version. Waiting is preferred (see _PATIENCE).
            early, late = turned[0]
            wait = run.last_reader(plan, state, blocked) - plan.rank[blocked]
            if early < 0 or _PATIENCE * abs(plan.rank[late] - plan.rank[early]) >= wait:
                continue
        for early, late in turned:
            if not run.comes_before(plan, state, early, late, asker, queue):
                run.undo(plan, state, early)
                _learn(plan, state, late, early)
                break
        else:  # None of the swaps is possible.
            if size:
                return False
    return False


def _turned(plan: Executable, state: State, blocked: Int64s) -> list[tuple[int, int]]:
    """Return, for each transaction that waits to write a key, a swap that would end its wait.

    Suppose that B cannot write x yet, because A got to x first. The swap is to commit B before A
    starts. It is returned as two graph nodes in their present order: (start of A, commit of B).
    ``blocked`` has the graph node of each such B. Swaps that agree best with the order in which the
    transactions ended come first.
    """
    key = state.obstacle[blocked]
    own, holder, writer = plan.txn_of[blocked], state.holder[key], plan.writer[state.current[key]]
    early = plan.begin[np.where((holder >= 0) & (holder != own), holder, writer)]
    late = plan.commit[own]
    latest = np.argsort(plan.rank[late] - plan.rank[early], kind="stable")
    return list(zip(early[latest].tolist(), late[latest].tolist(), strict=True))


def _learn(plan: Executable, state: State, before: int, after: int) -> None:
    """Make the search execute graph node ``before`` ahead of graph node ``after`` from now on.

    If ``after`` has already been executed, the caller must undo that first.
    """
    number = state.count[LINKS]
    state.link[number] = before, after
    state.next_after[number], state.link_after[before] = state.link_after[before], number
    state.next_before[number], state.link_before[after] = state.link_before[after], number
    state.count[LINKS] += 1
    state.degree[after] += 1
    state.ready[plan.rank[after]] = 0


def _plan(polygraph: Polygraph, src: Int32s, dst: Int32s, run: Any) -> Executable:
    accesses, nodes = polygraph.accesses, polygraph.nodes
    after, before = adjacency(nodes, src, run), adjacency(nodes, dst, run)
    txn_of = np.full(nodes, -1, dtype=np.int32)
    txn_of[polygraph.begin] = txn_of[polygraph.commit] = np.arange(accesses.txns, dtype=np.int32)
    moment = np.zeros(nodes, dtype=np.uint8)
    moment[polygraph.begin] |= BEGINS
    moment[polygraph.commit] |= COMMITS
    node_at = np.argsort(polygraph.priority, kind="stable")
    rank = np.empty(nodes, dtype=np.int64)
    rank[node_at] = np.arange(nodes)
    read, written = accesses.key[accesses.read], accesses.key[accesses.write]
    touching = [np.diff(accesses.read_from), np.diff(accesses.write_from)]
    by_txn = stable_order(np.repeat(np.tile(np.arange(accesses.txns), 2), np.concatenate(touching)))
    return Executable(
        after_from=after.start,
        after=dst[after.order],
        before_from=before.start,
        before=src[before.order],
        txn_of=txn_of,
        moment=moment,
        rank=rank,
        node_at=node_at,
        begin=polygraph.begin,
        commit=polygraph.commit,
        writer=accesses.writer,
        key=accesses.key,
        write_from=accesses.write_from,
        write=accesses.write,
        reader_from=accesses.reader_from,
        reader=accesses.reader,
        read_from=accesses.read_from,
        read=read,
        touch_from=accesses.read_from + accesses.write_from,
        touch=np.concatenate([read, written])[by_txn],
    )


def _beginning(polygraph: Polygraph, plan: Executable, dst: Int32s) -> State:
    nodes, entries = polygraph.nodes, len(plan.key)
    keys, links = int(plan.key.max(initial=-1)) + 1, 4 * nodes
    degree = np.bincount(dst, minlength=nodes)

    def nothing(size: int) -> Any:
        return np.full(size, -1, dtype=np.int64)

    return State(
        count=np.zeros(4, dtype=np.int64),
        degree=degree,
        ready=(degree == 0)[plan.node_at].astype(np.uint8),
        place=nothing(nodes),
        log=nothing(nodes),
        blocked=nothing(nodes),
        obstacle=nothing(nodes),
        current=nothing(keys),
        previous=nothing(entries),
        waiting=np.zeros(keys, dtype=np.int64),
        holder=nothing(keys),
        link=np.empty((links, 2), dtype=np.int64),
        link_after=nothing(nodes),
        link_before=nothing(nodes),
        next_after=nothing(links),
        next_before=nothing(links),
    )
