"""Appends and reads on shared lists, checked for the session guarantees (Terry et al. 1994).

A session is a process.  Monotonic reads: the session sees again what it has seen.  Read your
writes: it sees what it appended.  Monotonic writes, and writes follow reads: a new element of the
session comes after all elements that it had appended or seen before.

Finds: which guarantee is broken when a client moves to a node that is behind
(``clients=roaming`` and ``--reads local`` break the first two without any bug), or when a cluster
loses or repeats what it had acknowledged.
Misses: what a process cannot know, such as writes of others that it never saw (use --workload
list), and guarantees between keys (use --workload causal).
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.by_workload.session_guarantees import SessionChecker
from hearsay.workloads.stock.lists import ListWorkload


class SessionGuarantees(ListWorkload):
    """The calls of the workload list, checked session by session."""

    name = "session-guarantees"
    model = None
    checkers = (SessionChecker(),)

    keys_active, reads_percent = 3, 50


WORKLOAD: Final = SessionGuarantees()
