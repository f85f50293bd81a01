"""The interface of a workload: its calls and its checkers."""

from __future__ import annotations

import random
from collections.abc import Iterable
from typing import Protocol

from hearsay.checker.base import Checker
from hearsay.histories.call import Call
from hearsay.histories.formats.codec import Codec
from hearsay.workloads.generators.base import Generator


class Workload(Protocol):
    """Everything about one kind of test, for live and simulated runs alike.

    A workload is an immutable dataclass. It does not translate replies and timeouts into outcomes:
    ``client.outcome_of`` does that for all workloads.
    """

    @property
    def name(self) -> str: ...

    @property
    def options(self) -> object:
        """Return the options: a frozen dataclass whose fields are made by ``options.option``."""

    @property
    def codec(self) -> Codec:
        """Return the ``Codec`` in which other tools, such as Jepsen, write this test's calls."""

    def generator(self, rng: random.Random) -> Generator:
        """Return the endless generator of the main phase; all randomness comes from ``rng``.

        Most workloads write no value twice to a key, so that a read reveals which write it saw. The
        others say so in their module docstring.
        """

    def final_generator(self, calls: Iterable[Call]) -> Generator:
        """Return the generator of the final reads, which are made after all faults were healed.

        ``calls`` are all calls of the run so far, oldest first.
        """

    def checkers(self) -> tuple[Checker, ...]: ...
