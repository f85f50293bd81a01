"""Registers with versions, where a put must name the current version (as in MIT's course 6.5840).

A put names the version that its client knows, and takes effect only if that is still the current
one.  A read returns the value and its version.  So of all clients that write for one version, one
wins.

Finds: puts that are lost, two winners of one version, and stale reads.
Misses: nothing that a single key can show.  If the answer to a put is lost, nobody knows whether it
won, so lost answers can hide errors.
"""

from __future__ import annotations

from typing import Final

from hearsay.checker.linearizability.check import LinearizabilityChecker
from hearsay.checker.models.versioned import VersionedRegister
from hearsay.histories.call import Call, Put
from hearsay.histories.formats.forms.versions import Versions
from hearsay.workloads.keyed import Key, KeyedWorkload, MixOptions, reads_and


def _put(key: Key, number: int) -> Call:
    """Return a put for the latest known version, or, one time in eight, for the version before."""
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
