"""The sentences that the terminal, the page and the Markdown of a campaign have in common."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple, assert_never

from hearsay.base.exit_codes import ExitCode
from hearsay.base.printable import printable
from hearsay.base.shell_words import join_words
from hearsay.base.units import MS
from hearsay.campaign.code_changes.line_tracker import LinesSummary
from hearsay.campaign.ending.stopped_runs import StoppedRun
from hearsay.campaign.records import KNOWN, NO_EFFECT, TOLERATED, EndReason
from hearsay.campaign.sampling.applicability import inapplicable
from hearsay.campaign.summary.summary import FailureGroup, KnownSummary, Summary
from hearsay.checker.liveness.stalls import STALL_MIN_NS
from hearsay.checker.metrics.impact import Impact, no_failover_warning
from hearsay.checker.raft.violations import Invariant
from hearsay.histories.text.formatting import describe_elapsed, format_count, join_names
from hearsay.report.wording import describe_planted_bugs
from hearsay.store.run_warnings import WarningKind

_ROUTINE_WARNINGS: Final = (
    WarningKind.SKIPPED_FAULT,
    WarningKind.UNAVAILABLE,
    WarningKind.EARLY_FAULT,
    WarningKind.NO_FAILOVER,
)
"""Chance causes these in some runs of every campaign, so they say little about the whole."""


def planted_bugs(summary: Summary) -> str:
    """Return the sentence that comes before the headline if runs had a ``--bug``; else ""."""
    return describe_planted_bugs(row.bug for row in summary.table)


def headline(summary: Summary) -> str:
    """Return the verdict, followed by the sentence from ``describe_results``."""
    cause = "Bad input" if summary.exit_code == ExitCode.BAD_INPUT else "The environment failed"
    labels = {KNOWN: "Known failures only", "environment": cause}
    label = labels.get(summary.verdict, summary.verdict.capitalize())
    return f"{label}: {describe_results(summary)}"


def describe_results(summary: Summary) -> str:
    """Say what the campaign found: "no violation in 212 runs (7 live, 205 simulated), 2 min."."""
    if not summary.done:
        return "no run came to its end." if summary.unfinished else "nothing was run."

    runs = format_count(summary.done, "run")
    modes = {mode: count for mode, count in summary.runs_by_mode.items() if count}
    if len(modes) > 1:
        runs += f" ({format_counts(modes)})"
    elapsed = describe_elapsed(summary.seconds)

    if summary.counts["invalid"]:
        return f"{_describe_violations(summary, runs)}, {elapsed}."
    if summary.counts["environment"] == summary.done:
        return f"no run could be made, in {format_count(summary.done, 'attempt')}."

    found = f"no new violation in {runs}" if summary.counts[KNOWN] else f"no violation in {runs}"
    if undecided := summary.counts["inconclusive"] + summary.counts["environment"]:
        return f"{found}, but {undecided:,} of them reached no verdict."
    if summary.inconclusive_reasons:
        # The warnings have the details, which may quote the user's own text.
        reason = summary.inconclusive_reasons[0]
        return f"{found}, but {reason.headline or reason.detail}."
    return f"{found}, {elapsed}."


def _describe_violations(summary: Summary, runs: str) -> str:
    text = f"{summary.counts['invalid']:,} of {runs} failed"
    if summary.done == 1:
        text = "the only run failed"

    causes = sum(group.verdict == "invalid" for group in summary.groups)
    if causes > 1:
        text += f" in {causes:,} different ways"
    if known := summary.counts[KNOWN]:
        text += f", besides {known:,} with known failures"
    return text


def overview_lines(summary: Summary) -> Iterator[str]:
    """Yield a few sentences that say how much the campaign has tested, and what it has not."""
    if summary.calls:
        yield f"{summary.impact}; {format_count(summary.calls, 'call')} checked."
    if stalls := _describe_stalls(summary):
        yield stalls

    if summary.overloaded:
        runs = format_count(summary.overloaded, "run")
        yield f"{runs} overloaded the system, so the campaign lowered its rate."
    if vacuous := summary.counts[NO_EFFECT] + summary.counts[TOLERATED] - summary.overloaded:
        runs = format_count(vacuous, "run")
        yield f"{runs} tested too little, for example because no fault took effect."

    yield from _describe_gaps(summary)
    if summary.changed_lines is not None:
        yield from _describe_changed_lines(summary.changed_lines, summary.done)


def _describe_gaps(summary: Summary) -> Iterator[str]:
    """Say what has never happened, which faults never had an effect, and which were not tried."""
    impact = summary.impact
    if missing := [*_never_exercised(impact), *_never_true(impact)]:
        yield f"Never happened: {_list_some(missing)}."

    # A fault that cannot apply to the system has a warning of its own.
    futile = {kind for kind, count in impact.ineffective.items() if count == impact.injected[kind]}
    if unexplained := sorted(futile - inapplicable(futile, impact).keys()):
        yield f"Never had an effect: {_list_some(unexplained)}."

    if not_injected := [kind for coverage in summary.coverage for kind in coverage.not_injected]:
        # A whole family that is missing matters more than a variant.
        families_first = sorted(not_injected, key=lambda kind: ":" in kind)
        yield f"Not injected yet: {_list_some(families_first)}."


def _never_exercised(impact: Impact) -> list[str]:
    return [name for name, count in impact.exercised.items() if not count]


def _never_true(impact: Impact) -> list[str]:
    return sorted(name for name, came_true in impact.assertions.items() if not came_true)


def _describe_stalls(summary: Summary) -> str:
    """Say how long clients had to wait at most, so that the user can declare a tighter limit."""
    live = summary.impacts.get("live")
    longest = (live or summary.impact).describe_stalls()
    if not (longest and live and summary.exit_code == ExitCode.VALID):
        return longest

    tenths = math.ceil(max(live.majority_stall_ns, STALL_MIN_NS) / (100 * MS))
    limit_s = tenths / 10
    return f"{longest} A healthy majority always served within {limit_s:g} s (see stall_max_s)."


def _describe_changed_lines(lines: LinesSummary, runs: int) -> Iterator[str]:
    changed = f"{format_count(lines.changed, 'line')} of the cluster changed since {lines.base}"
    if not lines.missing:
        yield f"{changed}, and {'it' if lines.changed == 1 else 'all of them'} ran."
        return

    where = "any run"
    if lines.measured_runs < runs:
        where = f"any measured run ({lines.measured_runs:,} of {format_count(runs, 'run')})"
    yield f"{changed}; {sum(map(len, lines.missing.values())):,} did not run in {where}:"
    for path, numbers in lines.missing.items():
        # Print runs of consecutive lines as ranges: 3, 4, 5 and 9 become "3-5, 9".
        firsts = (number for number in numbers if number - 1 not in numbers)
        lasts = (number for number in numbers if number + 1 not in numbers)
        spans = (f"{a}-{b}" if a < b else f"{a}" for a, b in zip(firsts, lasts, strict=True))
        yield f"  {path}:{', '.join(spans)}"


def _list_some(names: Sequence[str], names_max: int = 4) -> str:
    if len(names) > names_max:
        names = [*names[: names_max - 1], f"{len(names) - names_max + 1} more"]
    return join_names(names)


class FaultRow(NamedTuple):
    """The number of faults of one kind: in each mode of ``Summary.impacts``, and in all."""

    kind: str
    by_mode: tuple[int, ...]
    injected: int
    ineffective: int


def fault_rows(summary: Summary) -> list[FaultRow]:
    """Return a row for each kind of fault that was injected, in alphabetical order."""
    impact = summary.impact
    return [
        FaultRow(
            kind,
            tuple(of_mode.injected.get(kind, 0) for of_mode in summary.impacts.values()),
            count,
            impact.ineffective.get(kind, 0),
        )
        for kind, count in sorted(impact.injected.items())
    ]


def detail_rows(summary: Summary) -> dict[str, str]:
    """Say which runs were made, what happened in them, and what was checked."""
    rows = {
        f"{mode} runs": format_counts(counts) for mode, counts in summary.verdicts_by_mode.items()
    }
    workloads = Counter[str]()
    for row in summary.table:
        if row.done:
            workloads[row.workload] += row.done
    rows["workloads"] = _format_run_counts(dict(workloads.most_common()))

    live = summary.impacts.get("live", Impact())
    if live.faults:
        rows["live service"] = live.describe_service()

    impact = summary.impact
    happened = (f"{name}: {count:,}" for name, count in impact.exercised.items() if count)
    rows["happened"] = ", ".join(happened)
    rows["never happened"] = ", ".join(_never_exercised(impact))
    if assertions := impact.assertions:
        rows["assertions"] = f"{sum(assertions.values()):,} of {len(assertions):,} came true"
    rows["never true"] = ", ".join(_never_true(impact))

    rows["checkers"] = _format_run_counts(summary.checked) or "none reached a verdict"
    rows["invariants"] = _invariants(summary)
    return {title: text for title, text in rows.items() if text}


def _invariants(summary: Summary) -> str:
    checked = ", ".join(summary.invariants)
    others = ", ".join(
        sorted({invariant.kind for invariant in Invariant} - set(summary.invariants))
    )
    return f"{checked}; not checked: {others}" if checked and others else checked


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
        f"As a self-test, Hearsay planted the bug {canary.bug} in its own simulated cluster. This"
        " tests Hearsay's checkers, not your system."
    )
    if canary.caught:
        return f"{intro} They found the bug in run {canary.runs}."
    runs = format_count(canary.runs, "run")
    return f"{intro} They missed the bug in {runs}, so no run counts as valid."


def describe_repeatability(group: FailureGroup) -> str:
    """Say how often a failure was seen, and what repeating and shrinking it have shown."""
    parts = [f"Seen in {format_count(group.size, 'run')}"]
    if group.run_again:
        parts[0] += f", and in {group.failed_again} of {format_count(group.run_again, 'replay')}"
    if group.shrunk_run:
        faults = ", ".join(dict.fromkeys(group.shape or ())) or "none"
        parts.append(f"A smaller run fails too (faults: {faults})")
        if group.shrink_arguments:
            parts.append("Time ran out before it was fully shrunk")
    elif group.not_shrunk:
        parts.append(f"It could not be shrunk: {group.not_shrunk}")
    return " ".join(f"{part}." for part in parts)


def shrink_command(group: FailureGroup) -> str:
    """Return the command that goes on shrinking a failure in the default store."""
    return join_words(("hearsay", "shrink", *group.shrink_arguments))


def earlier_lines(summary: Summary) -> list[str]:
    """Say for each failure of an earlier campaign whether it came back."""
    return [
        f"Earlier failure {retried.recurrence.value}: {printable(retried.failure.signature)}"
        f" (from {printable(retried.failure.campaign)})"
        for retried in summary.earlier
    ]


def stopped_lines(summary: Summary) -> list[str]:
    """Name the runs that did not come to their end, and the commands that check the unchecked."""
    return [printable(_describe_stopped(stopped)) for stopped in summary.stopped]


def _describe_stopped(stopped: StoppedRun) -> str:
    if stopped.command:
        return f"A stopped run was not checked. To check it: {stopped.command}"
    shown = "only known failures" if stopped.known else "no violation"
    return f"A stopped run had shown {shown}, and is kept: {stopped.run}"


def left_out_lines(summary: Summary) -> list[str]:
    """Name the combinations of options for which the campaign had no time."""
    if summary.ending is not EndReason.BUDGET_SPENT:
        return []
    return [f"Left out of {printable(options)}" for options in summary.left_out]


def describe_known(known: KnownSummary) -> str:
    """Return the signature of a known failure, and the conditions under which it is accepted."""
    return known.signature + (f" if {known.conditions}" if known.conditions else "")


def describe_occurrences(known: KnownSummary) -> str:
    """Say how often a known failure showed."""
    return f"seen in {format_count(known.size, 'run')}" if known.size else "not seen this time"


def warnings(summary: Summary, *, with_routine: bool = True) -> list[str]:
    """Return the warnings, the most important first; see ``_ROUTINE_WARNINGS`` for the others."""
    lines = [reason.detail for reason in summary.inconclusive_reasons]
    lines += [
        f"the campaign left out {', '.join(names)}, because {reason}"
        for coverage in summary.coverage
        for reason, names in coverage.left_out.items()
        if set(names) & set(coverage.forbidden)
    ]

    live = summary.impacts.get("live", Impact())
    if with_routine and live.failovers and (kinds := live.attempt_kinds - live.failed_over):
        lines.append(no_failover_warning(kinds))

    lines += [
        f"stopped trying {value}, because the system does not start with it: {reason}"
        for coverage in summary.coverage
        for value, reason in coverage.dropped.items()
    ]
    lines += [
        f"stopped trying {join_names(kinds)}, because {reason}"
        for coverage in summary.coverage
        for reason, kinds in coverage.inapplicable.items()
    ]

    for warning in summary.warnings:
        line = f"{warning.example} (seen in {format_count(warning.runs, 'live run')})"
        # However rare they are, the first may show a bug, and the second explains the others.
        if warning.kind in (WarningKind.CONTRADICTING_POLLS, WarningKind.STARVED):
            lines.insert(0, line)
        elif with_routine or warning.kind not in _ROUTINE_WARNINGS:
            lines.append(line)
    return [f"warning: {line}" for line in lines]


def known_file_hint(summary: Summary) -> str:
    """Say where the entry for a new failure belongs."""
    file = summary.known_file or "a file that you name with --known"
    return (
        f"Add this entry to {file}, and give a reason. Conditions keep it from hiding other bugs."
    )


def describe_end_reason(summary: Summary) -> str:
    left = format_count(summary.tasks - summary.done, "run")
    match summary.ending:
        case EndReason.COMPLETE:
            seeded = f"The runs were generated from seed {summary.seed}."
            return "All runs were made." if summary.seed is None else seeded
        case EndReason.BUDGET_SPENT:
            if summary.done == summary.tasks:
                return "Time ran out before all failures were shrunk and replayed."
            # Fresh seeds would have filled any further time.
            return f"Time ran out, so the campaign left out at least {left}."
        case EndReason.ENOUGH_FAILURES:
            if summary.seed is not None:  # Such runs only fill the time, so none is missing.
                return "The campaign stopped early, because it had found enough failures."
            return f"Enough runs had failed, so the campaign left out {left} of {summary.tasks:,}."
        case EndReason.INTERRUPTED:
            rest = f" with {left} left" if summary.seed is None else ""
            return (
                f"The campaign was interrupted{rest}. To go on, repeat the command with --resume."
            )
        case EndReason.ERROR:
            return (
                "An error ended the campaign. To go on, remove its cause, and repeat the command"
                " with --resume."
            )
        case EndReason.CANNOT_RUN:
            return "The campaign gave up, because the system does not start."
        case _:
            assert_never(summary.ending)


def _format_run_counts(runs: Mapping[str, int]) -> str:
    return ", ".join(f"{name} ({format_count(count, 'run')})" for name, count in runs.items())
