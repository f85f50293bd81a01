"""Kernels that replay transactions one after another, to find an order that explains all reads.

A *node* is the start or the commit of a transaction. A node's *rank* is its position when nodes are
sorted by the end times of their transactions. Nodes are executed in order of rank, unless one must
wait for a dependency, or would overwrite a value that has yet to be read. A *link* is an edge that
is added when the search backtracks, so that the same order is not tried again.

Example: transaction A writes 1, B writes 2, and C reads 1; they ended in this order. ``advance``
executes A and stops at B, which would overwrite the 1 before C has read it. Called again, it
executes C and then B.

The module ``execution`` drives these kernels. The conventions of ``checker.transactions.kernels``
apply.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple

Array = Any

BEGINS: Final = 1
COMMITS: Final = 2
"""A bit in ``Executable.moment``: this graph node is the commit of its transaction.

``BEGINS`` likewise marks the start. One node can be both.
"""

CURSOR: Final = 0
DONE: Final = 1
BLOCKED: Final = 2
LINKS: Final = 3
"""``State.count[LINKS]`` counts the edges that the search has added while backtracking.

``CURSOR``, ``DONE`` and ``BLOCKED`` index the other counters.
"""


class Executable(NamedTuple):
    """The fixed input for replaying transactions: their dependency graph, reads and writes.

    A *node* of the graph is the start or the commit of a transaction, or both; *auxiliary* nodes
    only bundle edges. A pair of arrays ``x_from, x`` holds one list for each i: ``x[x_from[i] :
    x_from[i + 1]]``. The fields not listed here are copied from ``problem.Polygraph`` and
    ``problem.Accesses``.

    Attributes:
        after_from, after: The direct successors of each node.
        before_from, before: The direct predecessors of each node.
        txn_of: The transaction of each node, or -1 for an auxiliary node.
        moment: The bits ``BEGINS`` and ``COMMITS`` of each node.
        rank, node_at: The position of each node in the order that is tried first, and the node at
            each position.
        read_from, read: The keys that each transaction read.
        touch_from, touch: The keys that each transaction read or wrote.
    """

    after_from: Array
    after: Array
    before_from: Array
    before: Array
    txn_of: Array
    moment: Array
    rank: Array
    node_at: Array
    begin: Array
    commit: Array
    writer: Array
    key: Array
    write_from: Array
    write: Array
    reader_from: Array
    reader: Array
    read_from: Array
    read: Array
    touch_from: Array
    touch: Array


class State(NamedTuple):
    """The progress of replaying transactions in search of an order that explains all reads.

    Each step executes one graph node: the start or the commit of a transaction. Nodes are tried in
    the order in which their transactions ended; a node's *rank* is its position in that order.

    At a dead end, the replay backs up and adds a rule such as "execute node 7 before node 4". These
    rules are called *links*.

    Attributes:
        count: Four counters. ``count[CURSOR]`` is a rank below which no node is ready. The others
            count the executed nodes (DONE), the blocked nodes (BLOCKED) and the links (LINKS).
        degree: The number of each node's predecessors that are not yet executed.
        ready: True for each rank whose node can be executed.
        place: The step at which each node was executed, or -1.
        log: The executed nodes, in order of execution.
        blocked: The nodes whose predecessors are executed, but which must wait to write a key.
        obstacle: The key that blocks each node, or -1.
        current: The write whose value each key holds now.
        previous: The write that each write replaced.
        waiting: The number of transactions that have yet to read the current value of each key.
        holder: The owner of each key's write lock, or -1. A transaction locks the keys that it
            writes from its start until its commit.
        link: Shape (links, 2); the first node of each row must precede the second.
        link_after, link_before: The heads of linked lists: each node's newest outgoing link and
            newest incoming link, or -1.
        next_after, next_before: The next older link in each of these lists, or -1.
    """

    count: Array
    degree: Array
    ready: Array
    place: Array
    log: Array
    blocked: Array
    obstacle: Array
    current: Array
    previous: Array
    waiting: Array
    holder: Array
    link: Array
    link_after: Array
    link_before: Array
    next_after: Array
    next_before: Array


def advance(plan: Executable, state: State) -> Any:
    """Execute graph nodes (starts and commits of transactions) until one is blocked; return it.

    Return -1 if no node is ready: either all are executed, or the search is stuck. A node is ready
    once all its predecessors were executed; the transaction that ended earliest goes first. A node
    is blocked if it would replace a version that some transaction has yet to read, or if another
    transaction has begun, but not yet committed, and writes the same key.
    """
    count, key, waiting, holder = state.count, plan.key, state.waiting, state.holder
    while count[CURSOR] < len(plan.node_at):
        if not state.ready[count[CURSOR]]:
            count[CURSOR] += 1
            continue
        u = plan.node_at[count[CURSOR]]
        state.ready[count[CURSOR]] = 0
        t = plan.txn_of[u]
        begins, commits = plan.moment[u] & BEGINS, plan.moment[u] & COMMITS
        for at in range(plan.write_from[t], plan.write_from[t + 1]):
            k = key[plan.write[at]]
            # A transaction that reads the version itself does not wait for its own read.
            still = waiting[k]
            for own in range(plan.read_from[t], plan.read_from[t + 1]):
                still -= begins and plan.read[own] == k
            if (commits and still > 0) or (holder[k] >= 0 and holder[k] != t):
                state.obstacle[u] = k
                state.blocked[count[BLOCKED]] = u
                count[BLOCKED] += 1
                return u
        state.place[u] = count[DONE]
        state.log[count[DONE]] = u
        count[DONE] += 1
        if begins:
            for at in range(plan.read_from[t], plan.read_from[t + 1]):
                waiting[plan.read[at]] -= 1
        for at in range(plan.write_from[t], plan.write_from[t + 1]):
            e = plan.write[at]
            holder[key[e]] = -1 if commits else t
            if commits:
                state.previous[e] = state.current[key[e]]
                state.current[key[e]] = e
                waiting[key[e]] = plan.reader_from[e + 1] - plan.reader_from[e]
        kept = 0
        for i in range(count[BLOCKED]):
            v = state.blocked[i]
            state.blocked[kept] = v
            kept += 1
            for at in range(plan.touch_from[t], plan.touch_from[t + 1]):
                if plan.touch[at] == state.obstacle[v] and waiting[plan.touch[at]] <= 1:
                    state.obstacle[v] = -1
                    state.ready[plan.rank[v]] = 1
                    count[CURSOR] = min(count[CURSOR], plan.rank[v])
                    kept -= 1
                    break
        count[BLOCKED] = kept
        link = state.link_after[u]
        at = plan.after_from[u]
        while link >= 0 or at < plan.after_from[u + 1]:
            if link >= 0:
                v = state.link[link, 1]
                link = state.next_after[link]
            else:
                v = plan.after[at]
                at += 1
            state.degree[v] -= 1
            if state.degree[v] == 0:
                state.ready[plan.rank[v]] = 1
                count[CURSOR] = min(count[CURSOR], plan.rank[v])
    return -1


def circle(
    plan: Executable, state: State, u: int, most: int, asker: Array, queue: Array, found: Array
) -> Any:
    """Find out whether the blocked graph node ``u`` indirectly waits for itself (a deadlock).

    Write the blocked nodes of such a cycle into ``found`` and return how many there are; return 0
    if no cycle was found.

    Args:
        most: The search gives up after visiting this many nodes.
        asker: Scratch space, one number per node; must be filled with -1.
        queue, found: Scratch space for nodes; ``found`` also receives the result.
    """
    queue[0] = u
    done, known = 0, 1
    while done < min(known, most) and asker[u] < 0:
        x = queue[done]
        done += 1
        size = 0
        for at in range(plan.before_from[x], plan.before_from[x + 1]):
            found[size] = plan.before[at]
            size += 1
        link = state.link_before[x]
        while link >= 0:
            found[size] = state.link[link, 0]
            size += 1
            link = state.next_before[link]
        k = state.obstacle[x]
        if k >= 0 and state.holder[k] >= 0 and state.holder[k] != plan.txn_of[x]:
            found[size] = plan.commit[state.holder[k]]
            size += 1
        elif k >= 0:
            e = state.current[k]
            for at in range(plan.reader_from[e], plan.reader_from[e + 1]):
                if plan.reader[at] != plan.txn_of[x]:
                    found[size] = plan.begin[plan.reader[at]]
                    size += 1
        for v in found[:size]:
            if state.place[v] < 0 and asker[v] < 0:
                asker[v] = x
                queue[known] = v
                known += 1
    size = 0
    x = u
    while asker[u] >= 0 and (size == 0 or x != u):
        if state.obstacle[x] >= 0:
            found[size] = x
            size += 1
        x = asker[x]
    for v in queue[:known]:
        asker[v] = -1
    return size


def comes_before(
    plan: Executable, state: State, early: int, late: int, asker: Array, queue: Array
) -> Any:
    """Return whether the graph has a path from node ``early`` to node ``late``.

    Edges that were added while backtracking count too. ``advance`` must already have executed
    ``early``: the search for a path skips all nodes that were executed before it.
    """
    queue[0] = late
    asker[late] = late
    done, known = 0, 1
    while done < known and asker[early] < 0:
        x = queue[done]
        done += 1
        link = state.link_before[x]
        at = plan.before_from[x]
        while link >= 0 or at < plan.before_from[x + 1]:
            if link >= 0:
                v = state.link[link, 0]
                link = state.next_before[link]
            else:
                v = plan.before[at]
                at += 1
            if asker[v] < 0 and (state.place[v] < 0 or state.place[v] >= state.place[early]):
                asker[v] = x
                queue[known] = v
                known += 1
    result = asker[early] >= 0
    for v in queue[:known]:
        asker[v] = -1
    return result


def last_reader(plan: Executable, state: State, u: int) -> Any:
    """Return the rank of the last transaction that has yet to read the value ``u`` would overwrite.

    ``u`` is the graph node of a blocked write. The later a transaction ended, the higher its rank.
    If no reader is left, return 0, which is also the lowest rank.
    """
    e = state.current[state.obstacle[u]]
    highest = 0
    for at in range(plan.reader_from[e], plan.reader_from[e + 1]):
        r = plan.begin[plan.reader[at]]
        if state.place[r] < 0 and r != u:
            highest = max(highest, plan.rank[r])
    return highest


def undo(plan: Executable, state: State, last: int) -> None:
    """Take back the graph nodes that ``advance`` executed last, up to and including ``last``."""
    count = state.count
    u = -1
    while u != last:
        count[DONE] -= 1
        u = state.log[count[DONE]]
        state.place[u] = -1
        t = plan.txn_of[u]
        begins, commits = plan.moment[u] & BEGINS, plan.moment[u] & COMMITS
        for at in range(plan.write_from[t], plan.write_from[t + 1]):
            k = plan.key[plan.write[at]]
            state.holder[k] = -1 if begins else t
            if commits:
                state.current[k] = state.previous[plan.write[at]]
                state.waiting[k] = 0
        if begins:
            for at in range(plan.read_from[t], plan.read_from[t + 1]):
                state.waiting[plan.read[at]] += 1
        link = state.link_after[u]
        at = plan.after_from[u]
        while link >= 0 or at < plan.after_from[u + 1]:
            if link >= 0:
                v = state.link[link, 1]
                link = state.next_after[link]
            else:
                v = plan.after[at]
                at += 1
            state.degree[v] += 1
            state.ready[plan.rank[v]] = 0
        state.ready[plan.rank[u]] = 1
        count[CURSOR] = min(count[CURSOR], plan.rank[u])
    kept = 0
    for i in range(count[BLOCKED]):
        v = state.blocked[i]
        if state.degree[v] == 0 and state.waiting[state.obstacle[v]] > 1:
            state.blocked[kept] = v
            kept += 1
            continue
        state.obstacle[v] = -1
        if state.degree[v] == 0:
            state.ready[plan.rank[v]] = 1
            count[CURSOR] = min(count[CURSOR], plan.rank[v])
    count[BLOCKED] = kept
