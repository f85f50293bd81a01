"""Identifiers taken from one counter, which must all differ.

Every call is answered with the counter's new value.  Only one thing is demanded of these answers:
none is given twice.  They may come in any order, and numbers may be skipped.

Finds: requests that were answered and then forgotten, if the next client is given the same
identifier; and one answer that two clients get.
Misses: requests that are executed twice, as they only leave a gap; stale reads; and answers in the
wrong order (--workload counter finds all of these).
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from itertools import repeat
from typing import Final

from hearsay.checker.by_workload.unique_ids import UniqueIdsChecker
from hearsay.histories.calls.call import (
    Call,
    GenerateId,
)
from hearsay.histories.formats.codecs.counters import UniqueIdCodec
from hearsay.workloads.base import Workload
from hearsay.workloads.generators.base import EachWorker, Generator, Repeat, once
from hearsay.workloads.options import option
from hearsay.workloads.shapes import Shape

ID: Final = Shape(
    "id",
    "a number, a text or a list of several",
    # A list of one element is taken for a client's mistake: ``Ok((5,))`` for ``Ok(5)``.
    lambda answer: not isinstance(answer, tuple) or len(answer) != 1,
)


class UniqueIds(Workload):
    """The unique-ids workload."""

    name = "unique-ids"
    checkers = (UniqueIdsChecker(),)
    answers = {GenerateId: ID}
    codec = UniqueIdCodec()
    acknowledged_min, concurrency_min = 20, 2

    final_ids: int = option(5, "number of IDs that each client requests at the end", least=1)

    def calls(self, rng: random.Random) -> Iterable[Call]:
        del rng  # All calls are alike.
        return repeat(GenerateId("ids"))

    def final_generator(self, calls: Sequence[Call]) -> Generator:
        del calls
        return EachWorker(Repeat(once(GenerateId("ids")), self.final_ids))


WORKLOAD: Final = UniqueIds()
