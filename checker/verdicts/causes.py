"""The reasons why a run or a campaign is neither valid nor invalid, and the consequences of each.

Code that makes a run inconclusive names a ``Cause``.  Only ``RULES`` says what follows.
``hearsay docs verdicts`` shows the table.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from typing import Final

from msgspec import Struct

from hearsay.base.exit_codes import WORST_FIRST, ExitCode


class Cause(Enum):
    """The reason why a check could not decide."""

    CHECKER_CRASHED = "checker crashed"
    NOT_RUN = "could not run"
    FULL_DISK = "full disk"
    USER_ERROR = "error in your code"
    SIDE_EFFECT = "possible side effect"
    NOT_SERVING = "not serving"
    INTERRUPTED = "interrupted"
    TIME_LIMIT = "time limit"
    MEMORY_LIMIT = "memory limit"
    INCOMPLETE_EVIDENCE = "incomplete evidence"
    BACKLOG = "backlog"
    NOTHING_TO_CHECK = "nothing to check"
    FEW_ANSWERS = "few answers"
    NO_FAILOVER = "no failover"
    NO_EFFECT = "no effect"
    LITTLE_TESTED = "too little tested"
    SELF_TEST_FAILED = "self-test failed"


class Tolerance(Enum):
    """The runs in which a campaign tolerates a cause, from the fewest to the most."""

    NEVER = 0
    IN_RANDOM_RUNS = 1
    """Nobody asked for such a run, and a harsh combination of faults leaves little to check."""
    IN_ANY_RUN = 2


class Rule(Struct, frozen=True):
    """What a cause means, and the exit code of its run and, unless tolerated, of its campaign.

    If a cause ``is_overload``, a campaign that chose the rate tolerates it, and lowers the rate.
    """

    description: str
    exit_code: ExitCode = ExitCode.INCONCLUSIVE
    tolerance: Tolerance = Tolerance.NEVER
    is_overload: bool = False


RULES: Final[Mapping[Cause, Rule]] = {
    Cause.CHECKER_CRASHED: Rule("A checker raised an exception.", ExitCode.ENVIRONMENT),
    Cause.NOT_RUN: Rule(
        "The system did not start, or Hearsay lost control of it.", ExitCode.ENVIRONMENT
    ),
    Cause.FULL_DISK: Rule("The disk that holds the runs was full.", ExitCode.ENVIRONMENT),
    Cause.USER_ERROR: Rule(
        "Your system file or client has a bug, or the client kept crashing while no fault was"
        " active.",
        ExitCode.BAD_INPUT,
    ),
    Cause.SIDE_EFFECT: Rule(
        "A node died, logged an error, stalled or was slow, but Hearsay may have caused that."
    ),
    Cause.NOT_SERVING: Rule(
        "Calls failed, but this proves no violation. They had not worked before the faults, or"
        " failing may be their proper answer, or Hearsay could not ask each node for long enough."
    ),
    Cause.INTERRUPTED: Rule(
        "A signal or a time limit ended the run before its recovery was checked."
    ),
    Cause.TIME_LIMIT: Rule("A check ran out of time."),
    Cause.MEMORY_LIMIT: Rule("A check ran out of memory."),
    Cause.INCOMPLETE_EVIDENCE: Rule("The records lack something that a check needs."),
    Cause.BACKLOG: Rule(
        "The system was still working off a backlog, so what is missing may only be late.",
        is_overload=True,
    ),
    Cause.NOTHING_TO_CHECK: Rule(
        "Too few answers contained any data, so a bug would have gone unnoticed.",
        tolerance=Tolerance.IN_RANDOM_RUNS,
    ),
    Cause.FEW_ANSWERS: Rule(
        "Too many calls got no definite answer.",
        tolerance=Tolerance.IN_RANDOM_RUNS,
        is_overload=True,
    ),
    Cause.NO_FAILOVER: Rule(
        "The standby of a pair never took over, or the system never named its leader.",
        tolerance=Tolerance.IN_ANY_RUN,
    ),
    Cause.NO_EFFECT: Rule(
        "No fault took effect, or none of a kind that you named; no node was upgraded; or the"
        " nodes' links or files were out of the faults' reach.",
        tolerance=Tolerance.IN_ANY_RUN,
    ),
    Cause.LITTLE_TESTED: Rule(
        "A campaign tolerated too many runs, checked hardly any answers, or left out something"
        " that it was meant to test: live or simulated runs, a system, a failover, a version, or a"
        " kind of fault that you named, or that it kept trying."
    ),
    Cause.SELF_TEST_FAILED: Rule(
        "The checkers missed the bug that a campaign plants as a self-test."
    ),
}


def by_severity(cause: Cause) -> tuple[int, int, bool, bool]:
    """Return a key that sorts the worst causes first, so that a tolerated one hides no other."""
    rule = RULES[cause]
    # A side effect comes before its equals, because it usually explains them.
    is_other = cause is not Cause.SIDE_EFFECT
    return (
        WORST_FIRST.index(rule.exit_code),
        rule.tolerance.value,
        rule.is_overload,
        is_other,
    )
