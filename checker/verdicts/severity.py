"""The order in which violations are told: the harm, then the broken rule, then the wrong step."""

from __future__ import annotations

from enum import IntEnum, auto


class Severity(IntEnum):
    """What kind of finding an anomaly is.  Those that come first here are shown first."""

    # Clients suffer these harms.
    LOSS = auto()
    """Data that was acknowledged is gone."""
    OUTAGE = auto()
    """A node is dead for good, or the system never serves again."""
    WRONG_ANSWER = auto()
    STALE_READ = auto()
    """An answer missed a write that later answers show again."""
    MISSED_WRITE = auto()
    """An answer missed a write, and nothing shows whether that write came back or is gone."""
    DELAY = auto()
    """The system was too slow, or served too few calls."""

    # The nodes' own records show these broken rules.
    RAFT_PROPERTY = auto()
    """One of the five properties of Raft (Ongaro & Ousterhout 2014, Figure 3) does not hold."""
    INVARIANT = auto()

    NODE_TROUBLE = auto()
    """A node crashed, raised an alarm or made no progress, whether or not a client noticed."""

    WRONG_STEP = auto()
    """An audit has caught a node in a wrong step."""
