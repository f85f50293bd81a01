"""Decide how a campaign counts a run that is inconclusive.  No I/O."""

from __future__ import annotations

from typing import assert_never

from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.records import (
    NO_EFFECT,
    TOLERATED,
)
from hearsay.campaign.sampling.rates import may_lower_rate
from hearsay.campaign.task import Task
from hearsay.checker.verdicts.causes import RULES, Cause, Tolerance
from hearsay.checker.verdicts.verdict import Inconclusive
from hearsay.worlds.run_result import RunResult


def verdict_in_campaign(run: RunResult, task: Task) -> str:
    """Return the verdict by which a campaign counts a run, according to ``RULES``."""
    if not isinstance(overall := run.overall, Inconclusive):
        return run.word
    if is_overloaded_run(run, task):
        return TOLERATED

    # A simulated run with a fresh seed counts as random, too: the seed chooses its settings.
    is_random = task.is_random or (task.is_extra and not task.live)
    rule = RULES[overall.cause]
    match rule.tolerance:
        case Tolerance.IN_ANY_RUN:
            return NO_EFFECT if overall.cause is Cause.NO_EFFECT else TOLERATED
        case Tolerance.IN_RANDOM_RUNS if is_random and run.faults:
            return TOLERATED
        case Tolerance.IN_RANDOM_RUNS | Tolerance.NEVER:
            return "environment" if rule.exit_code is ExitCode.ENVIRONMENT else run.word
        case _:
            assert_never(rule.tolerance)


def is_overloaded_run(run: RunResult, task: Task) -> bool:
    """Return whether ``run`` is inconclusive because the campaign chose too high a rate."""
    overall = run.overall
    is_overload = isinstance(overall, Inconclusive) and RULES[overall.cause].is_overload
    return is_overload and may_lower_rate(task)


def cause_of(run: RunResult) -> str:
    return run.overall.cause.value if isinstance(run.overall, Inconclusive) else ""
