"""Choose the system call at which a node crashes, so that rare steps are hit as well.

Most calls append to the log or sync it, so a crash at a random call would seldom hit any other.
Therefore calls are grouped into *steps*, such as "rename of snapshot-#.tmp to snapshot-#.bin". The
longer a crash has waited, the more steps it accepts:

    within ``RARE_WAIT_S``      rare steps, the least hit first
    within ``ROUTINE_WAIT_S``   after that, routine steps, the least hit first

So a crash that waits for a rare step in vain still happens.  Steps with equally many hits come in a
random order; otherwise the one that comes first would win, which is mostly the append again.
"""

from __future__ import annotations

import random
import re
import threading
from collections.abc import Sequence
from typing import Final, NamedTuple

# These times are guesses.
RARE_WAIT_S: Final = 0.8
"""How long a crash waits for a rare step; about seven crashes still fit into 20 s."""
ROUTINE_WAIT_S: Final = 1.0
"""How much longer it waits for the routine step that has been hit least."""
QUIET_S: Final = 0.5
"""A call is rare if its node has not made it for this long, which is less than most elections."""

_NUMBER: Final = re.compile(r"[0-9a-f]*[0-9][0-9a-f]*")
"""A decimal or hexadecimal number, such as that of a log segment."""


class FileStep(NamedTuple):
    """A system call and its files, whose numbers are replaced by "#".

    The same call may be both a routine step and a rare one. For example, many systems append their
    votes to the log, and that is the first write after the pause that an election causes.
    """

    call: str
    files: tuple[str, ...]
    is_rare: bool


class RareSteps:
    """The steps that the nodes of a run have taken, and how many crashes have hit each.

    The supervisors of all nodes share it, and each has a thread of its own.
    """

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._hits: dict[FileStep, float] = {}
        """The hits of each step, plus a random fraction that breaks ties."""
        self._last_call_s: dict[tuple[str, str, tuple[str, ...]], float] = {}
        self._lock = threading.Lock()

    def record_call(self, node: str, call: str, names: Sequence[str], now_s: float) -> FileStep:
        """Note that ``node`` makes ``call`` on the files ``names``, and return that step."""
        files = tuple(_NUMBER.sub("#", name) for name in names)
        with self._lock:
            last_s = self._last_call_s.get((node, call, files))
            self._last_call_s[node, call, files] = now_s
            step = FileStep(call, files, is_rare=last_s is None or now_s - last_s >= QUIET_S)
            if step not in self._hits:
                self._hits[step] = self._rng.random()
        return step

    def wait_s(self, step: FileStep) -> float:
        """Return how long a crash waits for a better step before it accepts ``step``.

        Suppose that there are four rare steps. The least hit one is accepted at once, the next
        after a quarter of ``RARE_WAIT_S``, and so on.
        """
        with self._lock:
            peers = [hits for other, hits in self._hits.items() if other.is_rare == step.is_rare]
            less_hit = sum(hits < self._hits[step] for hits in peers) / len(peers)
        return less_hit * RARE_WAIT_S if step.is_rare else RARE_WAIT_S + less_hit * ROUTINE_WAIT_S

    def record_hit(self, step: FileStep) -> int:
        """Note that a crash hits ``step``; return how many have hit it, including this one."""
        with self._lock:
            self._hits[step] += 1
            return int(self._hits[step])
