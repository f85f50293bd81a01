"""Registers with versions, where a put must name the current version (as in MIT's course 6.5840).

A put names the version that its client knows, and takes effect only if that is still the current
one.  A read returns the value and its version.  So if several puts name the same version, only one
may succeed.

Finds: puts that are lost, two successful puts for one version, and stale reads.
Misses: anomalies between several keys.  A put whose answer is lost can also hide errors, because
nobody knows whether it succeeded.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.versioned import VersionedRegister
from hearsay.histories.call import Call, Put
from hearsay.histories.formats.codecs.versions import Versions
from hearsay.workloads.keyed import Key, KeyedWorkload, MixOptions, reads_and


def _put(key: Key, number: int) -> Call:
    """Return a conditional put that expects the key's version as the clients last saw it.

    One time in eight, chosen by the random ``number``, it expects the version before that instead.
    """
    known = key.observed if isinstance(key.observed, int) else 0
    late = number // 100 % 8 == 0
    return Put(key.name, key.unique, max(known - late, 0))


WORKLOAD: Final = KeyedWorkload(
    name="versioned-kv",
    options=MixOptions(ops_per_key=100),
    call=reads_and(_put),
    objects=Versions(),
    judges=(LinearizabilityChecker(VersionedRegister()),),
)
