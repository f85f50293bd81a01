"""Turn verdicts and statistics into lines of text, for the terminal and for Python."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from string import digits
from typing import Final, assert_never

from hearsay.checker.anomalies import headline_of, rule_broken_by
from hearsay.checker.fault_outcomes import fates
from hearsay.checker.metrics import Metric
from hearsay.checker.reasons import Reason
from hearsay.checker.signature import signature_of
from hearsay.checker.verdict import (
    SHOWN_MAX,
    Anomaly,
    Inconclusive,
    Invalid,
    Valid,
    Verdict,
    by_time,
    combine,
)
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.log_lines import fatal_line
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, describe_op
from hearsay.histories.quantities import format_count, join_names
from hearsay.report.log_diff import log_lines
from hearsay.report.wording import (
    abridger,
    as_sentence,
    elements_at_issue,
    shorten,
    visible,
)

COLOURS: Final = {"valid": "green", "invalid": "red", "inconclusive": "yellow"}

_FAULTS_MAX: Final = 10
_REASONS_MAX: Final = 3
_NAMES_MAX: Final = 6
_DETAILS_MAX: Final = 12
_PROOF_MAX: Final = 40
_EVIDENCE_MAX: Final = 12
_EVIDENCE_FIRST: Final = 2
_WIDTH_MAX: Final = 240
_SENTENCE_MAX: Final = 1_000
"""No sentence of ours is this long, but a value in it or a line of a log may be."""
_LOGS: Final = "The two logs, with the term and the digest of each entry:"

_METRICS_WIDTH: Final = 80

_SUMMARY_LINES: Final = 8
"""The summary of a failure shows at most this many operations, or lines of a log."""

_BEST_KNOWN: Final = (
    "election safety",
    "log matching",
    "leader completeness",
    "state-machine safety",
)
"""The invariants that a valid run names first."""


def reason_lines(reasons: Sequence[Reason]) -> Iterator[str]:
    """Yield a line for each of the commonest reasons for failed and for unknown outcomes."""
    for outcome in ("failed", "unknown"):
        alike = [reason for reason in reasons if reason.outcome == outcome]
        for reason in alike[:_REASONS_MAX]:
            yield f"  {reason.count:,} {outcome}: {shorten(reason.text, _WIDTH_MAX // 2)}"
        if rest := sum(reason.count for reason in alike[_REASONS_MAX:]):
            yield f"  {rest:,} {outcome} for other reasons"


def fault_lines(events: Sequence[Event]) -> Iterator[str]:
    """Yield a line for each planned fault that had no effect, with the reason."""
    vain = [fault.story for fault in fates(events) if fault.effect is False]
    yield from (f"  {shorten(story, _WIDTH_MAX)}" for story in vain[:_FAULTS_MAX])
    if len(vain) > _FAULTS_MAX:
        yield f"  ... and {format_count(len(vain) - _FAULTS_MAX, 'more fault')} had no effect"


def metric_lines(metrics: Mapping[str, Metric]) -> list[str]:
    """Return the metrics in lines that fit 80 columns; no metric is split between two."""
    lines: list[str] = []
    for metric in map(str, metrics.values()):
        if lines and len(longer := f"{lines[-1]}, {metric}") <= _METRICS_WIDTH:
            lines[-1] = longer
        else:
            lines.append(f"{'' if lines else 'metrics':8}{metric}")
    return lines


def failure_lines(verdicts: Mapping[str, Verdict], history: History, explain: str) -> list[str]:
    """Return what follows the headline of the first violation: its proof and its diagnosis.

    If anything is left out, the last line suggests the command ``explain``.  If the verdict is not
    invalid, return the lines of ``verdict_lines`` instead.
    """
    whole = combine(verdicts.values())
    if not isinstance(whole, Invalid):
        return list(verdict_lines(verdicts, history))
    first, *others = whole.anomalies
    lines = list(_summary(first, history, _SUMMARY_LINES))
    is_cut = lines != list(_summary(first, history, _PROOF_MAX))
    if others and first.has_legend and whole.note:  # Later cycles may break weaker levels.
        lines.append(f"  In all, {visible(whole.note)}.")
    if others or is_cut:
        lines.append(f"more    {explain}")
    return lines


def _summary(anomaly: Anomaly, history: History, shown_max: int) -> Iterator[str]:
    if anomaly.why:
        yield f"  {visible(as_sentence(anomaly.why))}"
    if anomaly.has_legend:  # A proof that lacks a step proves nothing.
        yield "  These transactions prove it:"
        yield from map(_indented, _excerpt(anomaly.details, 2 * shown_max))
    elif anomaly.evidence:
        yield f"  {anomaly.caption}:"
        yield from map(_shortened, _evidence_lines(anomaly, history, shown_max))
    elif anomaly.logs is not None:
        yield f"  {_LOGS}"
        yield from map(_indented, log_lines(anomaly.logs))
    elif anomaly.details:
        yield "  The evidence:"
        yield from map(_indented, _excerpt(anomaly.details, shown_max))
    elif anomaly.headline:
        yield f"  {visible(as_sentence(anomaly.explanation))}"
    yield from _diagnosis_lines(anomaly)
    if anomaly.rule:
        yield f"  The rule: {anomaly.rule}."


def _diagnosis_lines(anomaly: Anomaly) -> Iterator[str]:
    for label, said in (("Diagnosis", anomaly.diagnosis), ("Hint", anomaly.hint)):
        if said:
            yield f"  {label}: {visible(said)}."


def _indented(line: str) -> str:
    return _shortened(f"    {visible(line)}", _SENTENCE_MAX)


def explanation_lines(verdicts: Mapping[str, Verdict], history: History) -> Iterator[str]:
    """Yield lines that explain the violations and the inconclusive checks.

    The first violation of each kind is shown in full.  If all checks are valid, yield each
    checker's note instead.  The overall verdict is left out: the caller prints it.
    """
    yield from _invalid_lines(verdicts, history)
    whole = combine(verdicts.values())
    for name, verdict in verdicts.items():
        match verdict:
            case Valid(note=note):
                if isinstance(whole, Valid):
                    yield f"  {name}: {note}"
            case Invalid(note=note):
                if note:
                    yield f"{name}: {note}"
            case Inconclusive() if verdict == whole:
                continue
            case Inconclusive(cause=cause, detail=detail):
                yield f"{name}: inconclusive, {cause.value}: {detail}"
            case _:
                assert_never(verdict)
    for verdict in verdicts.values():
        yield from (f"  {line}" for line in describe_scope(verdict))


def verdict_lines(verdicts: Mapping[str, Verdict], history: History) -> Iterator[str]:
    """Yield the lines below a verdict: its explanation, or what a valid one does not cover."""
    if isinstance(combine(verdicts.values()), Valid):
        return omission_lines(verdicts)
    return explanation_lines(verdicts, history)


def omission_lines(verdicts: Mapping[str, Verdict]) -> Iterator[str]:
    """Yield what was allowed or left out, and which invariants held, if the verdict is valid."""
    if isinstance(whole := combine(verdicts.values()), Valid):
        seen = whole.observed
        yield from (f"  {line}" for line in (seen.allowed_in_words, seen.left_out_in_words) if line)
        for verdict in verdicts.values():
            if isinstance(verdict, Valid) and verdict.scope:
                yield f"  Invariants held: {_best_known(verdict.scope.checked)}."
                if len(verdicts) == 1:  # Otherwise the list would bury the workload's verdict.
                    yield from (f"  {line}" for line in describe_scope(verdict)[1:])
                elif verdict.scope.unchecked:
                    yield f"  Invariants not exercised: {_best_known(verdict.scope.unchecked)}."


def _best_known(invariants: Iterable[str]) -> str:
    names = sorted(invariants, key=lambda name: name not in _BEST_KNOWN)
    if len(names) > _NAMES_MAX:
        names[len(_BEST_KNOWN) :] = [f"{len(names) - len(_BEST_KNOWN)} more"]
    return join_names(names)


def describe_scope(verdict: Verdict) -> list[str]:
    """Return a line on the invariants that were checked, and one on what the others need."""
    if isinstance(verdict, Inconclusive) or (scope := verdict.scope) is None:
        return []
    if not scope.unchecked:
        return [f"invariants checked: all {len(scope.checked)}"]
    by_need: dict[str, list[str]] = {}
    for name, need in scope.unchecked.items():
        by_need.setdefault(need, []).append(name)
    lacks = (f"{', '.join(names)} (needs {need})" for need, names in by_need.items())
    return [f"invariants checked: {', '.join(scope.checked)}", f"not exercised: {'; '.join(lacks)}"]


def _invalid_lines(verdicts: Mapping[str, Verdict], history: History) -> Iterator[str]:
    found = [
        (checker, anomaly)
        for checker, verdict in verdicts.items()
        if isinstance(verdict, Invalid)
        for anomaly in verdict.anomalies
    ]
    kinds: dict[tuple[str, str], list[tuple[str, Anomaly]]] = {}
    for checker, anomaly in sorted(found, key=lambda each: by_time(each[1])):
        kinds.setdefault((anomaly.kind, anomaly.symptom), []).append((checker, anomaly))
    for first, *others in kinds.values():
        yield from _anomaly_lines(*first, history)
        if others:
            yield f"  And {len(others):,} more like it (--json prints their evidence):"
        for _, other in others[:SHOWN_MAX]:
            yield _shortened(f"    {headline_of(other).said}")


def _anomaly_lines(checker: str, anomaly: Anomaly, history: History) -> Iterator[str]:
    source = anomaly.source and f" ({anomaly.source})"
    yield f"{anomaly.kind}{source}, found by the checker {checker!r}:"
    yield f"  {anomaly.explanation}"
    yield f"  (the signature: {signature_of(checker, anomaly)})"
    if rule := anomaly.rule or rule_broken_by(anomaly.kind):
        yield f"  (the rule: {rule})"
    if anomaly.evidence and not anomaly.has_legend:
        yield f"  {anomaly.caption}:"
        yield from map(_shortened, _evidence_lines(anomaly, history))
    if anomaly.logs is not None:
        yield f"  {_LOGS}"
        yield from (f"    {visible(line)}" for line in log_lines(anomaly.logs))
    yield from _diagnosis_lines(anomaly)
    if anomaly.details:
        yield "  These transactions prove it:" if anomaly.has_legend else "  Details:"
    # A truncated proof proves nothing.
    details_max = _PROOF_MAX if anomaly.has_legend else _DETAILS_MAX
    yield from map(_indented, _excerpt(anomaly.details, details_max))


def _excerpt(details: Sequence[str], shown_max: int) -> Iterator[str]:
    """Yield both ends of long details and, of a traceback or a dump, the line with the error."""
    if len(details) <= shown_max + 1:
        yield from details
        return
    half = shown_max // 2
    fatal = fatal_line(details, may_be_any=False)
    places = range(len(details))
    kept = {*places[:half], *places[-half:]}
    kept.update([place for place in places if fatal and fatal in details[place]][-1:])
    for is_kept, stretch in groupby(places, kept.__contains__):
        lines = [details[place] for place in stretch]
        yield from lines if is_kept or len(lines) == 1 else [f"... {len(lines)} lines left out ..."]


def _evidence_lines(
    anomaly: Anomaly, history: History, shown_max: int = _EVIDENCE_MAX
) -> Iterator[str]:
    """Yield the operations that prove an anomaly; if there are many, omit the middle ones."""
    ops = [history.op(index) for index in anomaly.evidence]
    elements = elements_at_issue(anomaly, history)
    left_out = max(0, len(ops) - shown_max)
    shown = [*ops[:_EVIDENCE_FIRST], *ops[_EVIDENCE_FIRST + left_out :]]
    clock = clock_for(shown)
    for place, op in enumerate(shown):
        if left_out and place == _EVIDENCE_FIRST:
            yield f"    ... {format_count(left_out, 'more operation')}, then"
        yield f"    op {op.index}: {describe_op(op, clock, abridger(op, elements))}"


def _shortened(line: str, width_max: int = _WIDTH_MAX) -> str:
    """Cut the middle out of a long line; keep the end, where an operation's times are printed."""
    if len(line) <= width_max:
        return line
    end = min(55, width_max // 2)
    # Do not cut inside a number: the remaining digits would look like a different number.
    first = line[: width_max - end - len(" ... ")].rstrip(digits)
    return f"{first.rstrip()} ... {line[-end:].lstrip(digits).lstrip(', ')}"
