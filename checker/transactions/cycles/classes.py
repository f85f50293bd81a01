"""Define the anomalies that are dependency cycles, each by an automaton over kinds of edges.

Walk along the cycle from an edge of a certain kind; the automaton says which kinds may follow.
Example: G-single begins with an rw edge and allows only ww and wr edges after it, so it has
exactly one rw edge.

An edge from A to B says that A must precede B: B overwrote A's write (ww), B read it (wr), A missed
B's write (rw), one process ran A and then B (process), or A ended before B began (realtime). An
edge may pass through *auxiliary* nodes, which are no transactions and leave the state as it is.

Sources: Adya (1999), sections 3 and 4; G-nonadjacent, process and realtime variants after Elle;
the patterns of causal and prefix consistency, read and update atomicity after Cerone, Bernardi &
Gotsman (2015) and Cerone, Gotsman & Yang (2017).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

import numpy as np

from hearsay.checker.transactions.common_jit import (
    AUXILIARY,
    PROCESS,
    REALTIME,
    RW,
    WR,
    WW,
    WW_INFERRED,
)
from hearsay.checker.transactions.cycles.graph_jit import SAME_KEY
from hearsay.histories.columns.columns import Int64s, UInt8s

SUFFIXES: Final = ("", "-process", "-realtime")
EXTRA_EDGE_KINDS: Final[Mapping[str, tuple[int, ...]]] = {
    "": (),
    "-process": (PROCESS,),
    "-realtime": (PROCESS, REALTIME),
}
"""The kinds of edges besides ww, wr and rw that each variant of an anomaly may use."""

EDGE_NAMES: Final[Mapping[int, str]] = {
    WW: "ww",
    WW_INFERRED: "ww",
    WR: "wr",
    RW: "rw",
    PROCESS: "process",
    REALTIME: "realtime",
}
"""The conventional name of each kind of edge, as shown in explanations and drawings."""

# An inferred ww edge is certain only from read committed up.  So it counts as a ww edge in every
# class but G0, which even read uncommitted forbids; a cycle of ww edges that needs one is a G1c.
_WRITES: Final = (WW, WW_INFERRED)
_DEPENDENCIES: Final = (WW, WW_INFERRED, WR)


@dataclass(frozen=True, slots=True, kw_only=True)
class CycleClass:
    """A set of cycles, recognized by an automaton that walks along them.

    It is in state 0 after the first edge, which the search chooses: a ww edge for G0, a wr edge or
    an inferred ww edge for G1c, and an rw edge for all others.

    Attributes:
        name: The name of the anomaly.
        transitions: ``transitions[state][kind]`` is the next state; an edge kind that is missing is
            forbidden.
        extra_transitions: ``extra_transitions[state]`` is the next state after a process or
            realtime edge, or -1 if such edges are forbidden there.
        accepts: The accepting states; the walk must be in one when it returns to its first node.
        per_key: True if ww edges on the key of the first edge count as a kind of their own,
            ``SAME_KEY``.
    """

    name: str
    transitions: tuple[Mapping[int, int], ...]
    extra_transitions: tuple[int, ...]
    accepts: tuple[int, ...]
    per_key: bool = False

    def table(self, extras: Sequence[int]) -> Int64s:
        """Return this class's automaton as a table: ``table[state, edge kind]`` is the next state.

        -1 means that the edge is forbidden. ``extras`` lists the further kinds of edges (process,
        realtime) that the cycle may use.
        """
        # There is a column for each kind of edge, and ``SAME_KEY`` is the highest kind.
        # ``shortest_cycle`` compares keys only if the table has that column.
        column_count = SAME_KEY + 1 if self.per_key else SAME_KEY
        table = np.full((len(self.transitions), column_count), -1, dtype=np.int64)
        for state, steps in enumerate(self.transitions):
            for kind, after in steps.items():
                table[state, kind] = after
            for kind in extras:
                table[state, kind] = self.extra_transitions[state]
            table[state, AUXILIARY] = state
        return table

    def accepting(self) -> UInt8s:
        flags = np.zeros(len(self.transitions), dtype=np.uint8)
        flags[list(self.accepts)] = 1
        return flags


def _transitions_to(kinds: Sequence[int], state: int) -> dict[int, int]:
    return dict.fromkeys(kinds, state)


G0: Final = CycleClass(name="G0", transitions=({WW: 0},), extra_transitions=(0,), accepts=(0,))
G1C: Final = CycleClass(
    name="G1c",
    transitions=(_transitions_to(_DEPENDENCIES, 0),),
    extra_transitions=(0,),
    accepts=(0,),
)
G_SINGLE: Final = CycleClass(
    name="G-single",
    transitions=(_transitions_to(_DEPENDENCIES, 0),),
    extra_transitions=(0,),
    accepts=(0,),
)
G_NONADJACENT: Final = CycleClass(
    # States 0 and 1: one rw edge so far. States 2 and 3: several.
    # In states 0 and 2 the last edge was rw, so the next one must not be.
    name="G-nonadjacent",
    transitions=(
        _transitions_to(_DEPENDENCIES, 1),
        {**_transitions_to(_DEPENDENCIES, 1), RW: 2},
        _transitions_to(_DEPENDENCIES, 3),
        {**_transitions_to(_DEPENDENCIES, 3), RW: 2},
    ),
    extra_transitions=(1, 1, 3, 3),
    accepts=(3,),
)
G2_ITEM: Final = CycleClass(
    # States: 0, just after the first rw edge; 1, after an edge other than rw; 2, just after a later
    # rw edge; 3, two rw edges in a row have been seen.  State 2 accepts as well: the cycle then
    # ends with an rw edge, which is adjacent to the first one.
    name="G2-item",
    transitions=(
        {**_transitions_to(_DEPENDENCIES, 1), RW: 3},
        {**_transitions_to(_DEPENDENCIES, 1), RW: 2},
        {**_transitions_to(_DEPENDENCIES, 1), RW: 3},
        {**_transitions_to(_DEPENDENCIES, 3), RW: 3},
    ),
    extra_transitions=(1, 1, 1, 3),
    accepts=(2, 3),
)
FRACTURED_READ: Final = CycleClass(
    # The reader missed a version, but read something else that its writer had written.
    name="fractured-read",
    transitions=({SAME_KEY: 0, WR: 1}, {}),
    extra_transitions=(-1, -1),
    accepts=(1,),
    per_key=True,
)
WRITE_CONFLICT: Final = CycleClass(
    # The reader missed a version, and yet overwrote something that its writer had written.
    name="write-conflict",
    transitions=({SAME_KEY: 0, **_transitions_to(_WRITES, 1)}, {}),
    extra_transitions=(-1, -1),
    accepts=(0, 1),
    per_key=True,
)
G_CURSOR: Final = CycleClass(
    # The reader missed a version, and then overwrote it.
    name="G-cursor",
    transitions=({SAME_KEY: 0},),
    extra_transitions=(-1,),
    accepts=(0,),
    per_key=True,
)
CAUSAL_VIOLATION: Final = CycleClass(
    # The reader missed a version whose writer is in its causal past.
    name="causal-violation",
    transitions=({SAME_KEY: 0, WR: 1}, {WR: 1}),
    extra_transitions=(1, 1),
    accepts=(1,),
    per_key=True,
)
PREFIX_VIOLATION: Final = CycleClass(
    # Every rw edge comes right after a wr edge. States: the last edge was wr (1) or not (0).
    name="prefix-violation",
    transitions=(
        {**_transitions_to(_WRITES, 0), WR: 1},
        {**_transitions_to(_WRITES, 0), WR: 1, RW: 0},
    ),
    extra_transitions=(1, 1),
    accepts=(1,),
)
G_UPDATE: Final = CycleClass(
    # Any cycle in which all transactions write, except for one at most.  The automaton allows every
    # cycle; the search bans the read-only transactions, but for the one at which it starts.
    name="G-update",
    transitions=({**_transitions_to(_DEPENDENCIES, 0), RW: 0},),
    extra_transitions=(0,),
    accepts=(0,),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class CycleEdge:
    """One edge of a dependency cycle; ``src`` and ``dst`` index transactions in ``TxnColumns``."""

    src: int
    dst: int
    kind: int
    key: int


def classify_cycle(steps: Sequence[CycleEdge]) -> str:
    """Name a cycle by the kinds of its edges alone (Adya's phenomena, as Elle names them)."""
    kinds = [step.kind for step in steps]
    name = _name_without_suffix(kinds)
    if REALTIME in kinds:
        return f"{name}-realtime"
    if PROCESS in kinds:
        return f"{name}-process"
    return name


def _name_without_suffix(kinds: list[int]) -> str:
    rw_count = kinds.count(RW)
    if rw_count == 0:
        has_only_writes = all(kind in (WW, PROCESS, REALTIME) for kind in kinds)
        return "G0" if has_only_writes else "G1c"
    if rw_count == 1:
        return "G-single"
    has_adjacent_rw = (RW, RW) in pairwise([*kinds, kinds[0]])
    return "G2-item" if has_adjacent_rw else "G-nonadjacent"
