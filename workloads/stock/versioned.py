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

from hearsay.checker.models.versioned_register import VersionedRegister
from hearsay.histories.calls.call import Call, Put, Read
from hearsay.histories.formats.codecs.versions import VersionedRegisterCodec
from hearsay.workloads.generators.key_pool import KeyState
from hearsay.workloads.keyed import MixedWorkload
from hearsay.workloads.shapes import Shape, is_list

VERSIONED: Final = Shape(
    "[value, version]",
    "the value and its version, or None if the key is absent",
    lambda pair: pair is None or (is_list(pair) and len(pair) == 2 and type(pair[1]) is int),
)
MATCHED: Final = Shape(
    "matched",
    "True if the version was the current one, else False; no value if the client cannot tell",
    lambda matched: isinstance(matched, bool),
    may_lack=True,
)


class Versioned(MixedWorkload):
    """Reads, and puts that name a version."""

    name = "versioned-kv"
    model = VersionedRegister()
    answers = {Read: VERSIONED, Put: MATCHED}
    codec = VersionedRegisterCodec()

    ops_per_key = 100

    def write_call(self, key: KeyState, number: int) -> Call:
        """Return a put for the version that clients last saw; one in eight is a version behind."""
        known = key.observed if isinstance(key.observed, int) else 0
        is_stale = number // 100 % 8 == 0
        version = known - 1 if is_stale else known
        return Put(key.name, key.unique_value, max(version, 0))


WORKLOAD: Final = Versioned()
