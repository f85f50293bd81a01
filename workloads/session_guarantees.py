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
from hearsay.histories.call import Append
from hearsay.histories.formats.codecs.containers import Lists
from hearsay.workloads.keyed import KeyedWorkload, MixOptions, reads_and

WORKLOAD: Final = KeyedWorkload(
    name="session-guarantees",
    options=MixOptions(keys_active=3, ops_per_key=100, reads_percent=50),
    call=reads_and(lambda key, _: Append(key.name, key.unique)),
    objects=Lists(),
    judges=(SessionChecker(),),
)
