"""The warnings of a run.  Each has a kind, so that a campaign can count them."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from typing import NamedTuple


class WarningKind(Enum):
    INTERFERENCE = "interference"
    STARVED = "starved of CPU"
    CLIENT_TROUBLE = "client trouble"
    UNKNOWN_OUTCOMES = "unknown outcomes"
    MISSED_RATE = "missed rate"
    EARLY_FAULT = "early fault"
    SILENT_NODE = "silent node"
    UNAVAILABLE = "unavailable during faults"
    CUT_SHORT = "cut short"
    SKIPPED_FAULT = "skipped fault"
    MISSING_POLLS = "missing polls"
    CONTRADICTING_POLLS = "contradicting polls"
    STUCK_CLIENTS = "stuck clients"
    # Only the summaries of older campaigns have the next two.
    FAILED_DEQUEUES = "failed dequeues"
    UNANSWERED_FINAL_CALLS = "unanswered final calls"
    NO_FAILOVER = "no failover"
    UNSEEN_FAILOVER = "unseen failover"
    NO_INVARIANT = "no invariant"
    TORN_JOURNAL = "torn journal"
    TRACES = "traces"
    MALFORMED_ASSERTIONS = "malformed assertions"
    STACK_TRACE = "stack trace"
    INSPECTOR = "inspector"

    def of(self, texts: Iterable[str]) -> list[RunWarning]:
        """Return a warning of this kind for each of ``texts``."""
        return [RunWarning(self, text) for text in texts]


class RunWarning(NamedTuple):
    kind: WarningKind
    text: str
