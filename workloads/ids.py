"""Identifiers drawn from one counter, which must all differ.

Every call is answered with the counter's new value.  Only one thing is demanded of these answers:
none is given twice.  They may come in any order, and numbers may be skipped.

Finds: requests that were answered and then forgotten, if the next client is given the same
identifier; and one answer that two clients get.
Misses: requests that are executed twice, as they only leave a gap; stale reads; and answers in the
wrong order (--workload counter finds all of these).
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from hearsay.checker.base import Checker
from hearsay.checker.by_workload.unique_ids import UniqueIdsChecker
from hearsay.checker.vacuity import VacuityChecker
from hearsay.histories.call import Call, GenerateId
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.counters import Identifiers
from hearsay.workloads.generators.base import EachWorker, Generator, Repeat, once
from hearsay.workloads.options import option


@dataclass(frozen=True, slots=True, kw_only=True)
class IdOptions:
    """The options of the workload that requests unique identifiers."""

    final_ids: int = option(5, "number of IDs that each client requests at the end", least=1)


@dataclass(frozen=True, slots=True)
class Ids:
    """The unique-ids workload."""

    options: IdOptions = IdOptions()
    name: str = "unique-ids"
    codec: Codec = Identifiers()

    def generator(self, rng: random.Random) -> Generator:
        del rng  # All calls are alike.
        return Repeat(once(GenerateId("ids")))

    def final_generator(self, calls: Iterable[Call]) -> Generator:
        del calls
        return EachWorker(Repeat(once(GenerateId("ids")), self.options.final_ids))

    def checkers(self) -> tuple[Checker, ...]:
        return (
            UniqueIdsChecker(),
            VacuityChecker(acknowledged_min=20, concurrency_min=2),
        )


WORKLOAD: Final = Ids()
