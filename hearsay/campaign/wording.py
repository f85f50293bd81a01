"""The sentences that the terminal, the page and the Markdown of a campaign have in common."""

from __future__ import annotations

from collections.abc import Mapping
from typing import assert_never

from hearsay.base.exit_codes import ExitCode
from hearsay.campaign.records import KNOWN, NO_EFFECT, TOLERATED
from hearsay.campaign.summary import EndReason, FailureGroup, KnownSummary, Summary
from hearsay.checker.impact import no_failover_warning
from hearsay.checker.raft.violations import Invariant
from hearsay.histories.formatting import format_count


def headline(summary: Summary) -> str:
    """Return the verdict, followed by the sentence from ``describe_results``."""
    cause = "Bad input" if summary.exit_code == ExitCode.BAD_INPUT else "The environment failed"
    labels = {KNOWN: "Known failures only", "environment": cause}
    return (
        f"{labels.get(summary.verdict, summary.verdict.capitalize())}: {describe_results(summary)}"
    )


def describe_results(summary: Summary) -> str:
    """Say in one sentence what the campaign found."""
    failing = summary.counts["invalid"]
    done = format_count(summary.done, "run")
    causes = sum(group.verdict == "invalid" for group in summary.groups)
    known = summary.counts[KNOWN]
    if failing:
        reasons = format_count(causes, "new reason" if summary.known else "reason")
        others = f", and {known:,} more for known ones" if known else ""
        return f"{failing:,} of {done} failed, apparently for {reasons}{others}."
    if not summary.done:
        return "Nothing was run."
    if summary.counts["environment"] == summary.done:
        return f"No run could be made, in {format_count(summary.done, 'attempt')}."
    if undecided := summary.counts["inconclusive"] + summary.counts["environment"]:
        violation = "new violation" if known else "violation"
        return f"No {violation} was found, but {undecided:,} of {done} could not be judged."
    if summary.done < summary.tasks:
        done = f"{summary.done:,} of {format_count(summary.tasks, 'run')}"
    message = f"Nothing wrong was found in {done}"
    if known:
        message = f"Nothing new was found in {done}; {known:,} of them failed in a known way"
    if summary.doubts:  # The warnings have the details, which may quote the user's own words.
        return f"{message}, but {summary.doubts[0].headline or summary.doubts[0].detail}."
    if vacuous := summary.counts[NO_EFFECT] + summary.counts[TOLERATED]:
        message += f"; {vacuous:,} of them proved nothing"
    return f"{message}."


def coverage_rows(summary: Summary) -> dict[str, str]:
    """Say which runs were made, which faults they had, and what was checked in them."""
    modes = " and ".join(f"{count:,} {mode}" for mode, count in summary.runs_by_mode.items())
    faults = {"live": summary.faults, "simulated": summary.simulated_faults}
    by_mode = {
        mode: f"{format_counts(verdicts)}; faults: {_format_run_counts(faults[mode]) or 'none'}"
        for mode, verdicts in summary.verdicts_by_mode.items()
    }
    exercised = summary.impact.exercised
    assertions = summary.impact.assertions
    came_true = f"{sum(assertions.values()):,} of {len(assertions):,} came true"
    rows = {
        "runs": f"{modes} in {summary.seconds:,.0f} s: {format_counts(summary.counts)}",
        "live": by_mode.get("live", ""),
        "effects": str(summary.impact) if summary.impact.faults else "",
        "exercised": ", ".join(f"{name}: {count:,}" for name, count in exercised.items() if count),
        "never seen": ", ".join(name for name, count in exercised.items() if not count),
        "assertions": came_true if assertions else "",
        "never true": ", ".join(name for name in sorted(assertions) if not assertions[name]),
        "simulated": by_mode.get("simulated", ""),
        "checked": _format_run_counts(summary.checked) or "nothing",
        "invariants": _invariants(summary),
    }
    return {title: text for title, text in rows.items() if text}


def _invariants(summary: Summary) -> str:
    exercised = ", ".join(summary.invariants)
    others = ", ".join(sorted({each.kind for each in Invariant} - set(summary.invariants)))
    return f"{exercised}; not exercised: {others}" if exercised and others else exercised


def format_counts(verdicts: Mapping[str, int]) -> str:
    """Return "5 valid, 2 invalid"."""
    text = ", ".join(f"{count:,} {name}" for name, count in verdicts.items() if count)
    return text or "no results"


def versions(summary: Summary) -> dict[str, str]:
    """Return the user's commit, the versions of their systems and Hearsay's, as far as known."""
    systems = {f"{name} version": version for name, version in summary.versions.items()}
    found = {"commit": summary.commit, **systems, "Hearsay": summary.hearsay}
    return {name: value for name, value in found.items() if value}


def describe_canary(summary: Summary) -> str:
    """Say what the self-test has shown; "" if there was none."""
    if (canary := summary.canary) is None:
        return ""
    intro = (
        f"The self-test planted the bug {canary.bug} in Hearsay's own simulated cluster, to test"
        " Hearsay's checkers and not your system."
    )
    if canary.caught:
        return f"{intro} They found it in run {canary.runs}."
    return (
        f"{intro} They missed it in {format_count(canary.runs, 'run')}, so no run counts as valid."
    )


def describe_reruns(group: FailureGroup) -> str:
    """Return " (2 of 3 repetitions failed in the same way)", or "" if there were none."""
    reruns = format_count(group.run_again, "repetition")
    return f" ({group.failed_again} of {reruns} failed in the same way)" if group.run_again else ""


def describe_known(known: KnownSummary) -> str:
    """Return the signature of a known failure, and the conditions under which it is accepted."""
    return known.signature + (f" if {known.conditions}" if known.conditions else "")


def describe_occurrences(known: KnownSummary) -> str:
    """Say how often a known failure showed."""
    return f"seen in {format_count(known.size, 'run')}" if known.size else "not seen this time"


def warnings(summary: Summary) -> list[str]:
    """Return the warnings that the console, the Markdown, the page and the JUnit file all show."""
    lines = [reason.detail for reason in summary.doubts]
    if summary.impact.failovers and (
        ineffective := summary.impact.attempt_kinds - summary.impact.failed_over
    ):
        lines.append(no_failover_warning(ineffective))
    lines += [
        f"dropped {value}, since the system does not start: {reason}"
        for coverage in summary.coverage
        for value, reason in coverage.dropped.items()
    ]
    lines += [
        f"in {format_count(it.runs, 'live run')}{', such as' if it.runs > 1 else ''}: {it.example}"
        for it in summary.warnings
    ]
    return [f"warning: {line}" for line in lines]


def known_file_hint(summary: Summary) -> str:
    """Say where the entry for a new failure belongs."""
    file = summary.known_file or "a file that you name with --known"
    return f"Add this to {file}, and give a reason. Remove a condition to accept more runs."


def describe_end_reason(summary: Summary) -> str:
    left = f"{summary.tasks - summary.done:,}"
    match summary.ending:
        case EndReason.COMPLETE:
            seeded = f"Runs were generated from seed {summary.seed}."
            return "All runs were made." if summary.seed is None else seeded
        case EndReason.BUDGET_SPENT:
            if summary.done == summary.tasks:
                return "Time ran out before all failures were examined."
            return f"Time ran out; {left} of {summary.tasks:,} runs were not made."
        case EndReason.ENOUGH_FAILURES:
            if summary.seed is not None:  # Such runs only fill the time, so none is missing.
                return "The search ended early, because enough runs had failed."
            return f"Enough runs have failed; {left} of {summary.tasks:,} runs did not begin."
        case EndReason.INTERRUPTED:
            rest = f" with {left} runs left" if summary.seed is None else ""
            return f"Interrupted{rest}; to go on, repeat the command with --resume."
        case _:
            assert_never(summary.ending)


def _format_run_counts(runs: Mapping[str, int]) -> str:
    return ", ".join(f"{name} ({format_count(count, 'run')})" for name, count in runs.items())
