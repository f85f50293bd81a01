"""Turn verdicts and statistics into lines of text, for the terminal and for Python."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from string import digits
from typing import Final, assert_never

from hearsay.base.printable import printable
from hearsay.checker.inconclusive.fault_outcomes import fault_outcomes
from hearsay.checker.metrics.metrics import Metric
from hearsay.checker.verdicts.anomalies import caption_of, headline_of, title_of
from hearsay.checker.verdicts.diagnosis import Diagnosis
from hearsay.checker.verdicts.failure import describe_cause, failure_of, hint_at, rule_for
from hearsay.checker.verdicts.proofs import Outage, Transactions
from hearsay.checker.verdicts.reasons import Reason
from hearsay.checker.verdicts.signature import by_signature, signature_of
from hearsay.checker.verdicts.verdict import (
    SHOWN_MAX,
    Anomaly,
    Inconclusive,
    Invalid,
    InvariantScope,
    Valid,
    Verdict,
    combine,
    is_user_error,
)
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.log_lines import fatal_line
from hearsay.histories.history import History
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import format_count
from hearsay.histories.text.notation import describe_extra, describe_op, time_formatter_for
from hearsay.report.log_diff import log_diff_lines
from hearsay.report.wording import (
    as_sentence,
    concurrent_writes,
    describe_error,
    relevant_elements,
    shorten,
    value_formatter,
)

COLOURS: Final = {"valid": "green", "invalid": "red", "inconclusive": "yellow"}

_FAULTS_MAX: Final = 10
_REASONS_MAX: Final = 3
_DETAIL_LINES_MAX: Final = 12
_PROOF_STEPS_MAX: Final = 40
_EVIDENCE_OPS_MAX: Final = 12
_EVIDENCE_FIRST: Final = 2
"""A proof that is cut still shows this many of its first operations."""
_SUMMARY_CHARS_MAX: Final = 240
_DETAIL_CHARS_MAX: Final = 1_000
"""No sentence of ours is this long, but a value in it or a line of a log may be."""
_KEPT_TAIL_CHARS: Final = 55
_LOGS_CAPTION: Final = "The two logs, with the term and the contents of each entry:"

_METRICS_WIDTH: Final = 80

_SUMMARY_LINES: Final = 8
"""The summary of a failure shows at most this many operations, or lines of a log."""


def reason_lines(reasons: Sequence[Reason]) -> Iterator[str]:
    """Yield a line for each of the commonest reasons for failed and for unknown outcomes."""
    for outcome in ("failed", "unknown"):
        matching = [reason for reason in reasons if reason.outcome == outcome]
        for reason in matching[:_REASONS_MAX]:
            yield f"  {reason.count:,} {outcome}: {shorten(reason.text, _SUMMARY_CHARS_MAX)}"
        if rest := sum(reason.count for reason in matching[_REASONS_MAX:]):
            yield f"  {rest:,} {outcome} for other reasons"


def ineffective_fault_lines(events: Sequence[Event]) -> Iterator[str]:
    """Yield a line for each fault that began but had no effect, with the reason."""
    ineffective = [
        fault.description
        for fault in fault_outcomes(events)
        if fault.has_begun and fault.took_effect is False
    ]
    yield from (
        shorten(description, _SUMMARY_CHARS_MAX) for description in ineffective[:_FAULTS_MAX]
    )
    if len(ineffective) > _FAULTS_MAX:
        yield f"{format_count(len(ineffective) - _FAULTS_MAX, 'more fault')} had no effect"


def metric_lines(metrics: Mapping[str, Metric]) -> list[str]:
    """Return the metrics in lines that fit 80 columns; no metric is split between two."""
    lines: list[str] = []
    for metric in map(str, metrics.values()):
        if lines and len(longer := f"{lines[-1]}, {metric}") <= _METRICS_WIDTH:
            lines[-1] = longer
        else:
            lines.append(f"{'' if lines else 'metrics':8}{metric}")
    return lines


def failure_lines(
    verdicts: Mapping[str, Verdict], history: History, explain: str = ""
) -> list[str]:
    """Return what follows the headline of a failure: its proof, the broken rule and the cause.

    Further kinds of violation get a few lines.  If anything is left out, the last line suggests
    the command ``explain``, if one is given.  Return what a valid verdict does not cover, or why
    the checks were inconclusive, if there is no failure.
    """
    overall = combine(verdicts.values())
    if isinstance(overall, Valid):
        return list(omission_lines(verdicts))
    if isinstance(overall, Inconclusive):
        # After an error in the user's code, whatever the other checks miss is only a consequence.
        return [] if is_user_error(overall) else list(explanation_lines(verdicts, history))

    failure = failure_of(overall)
    lines = list(_short_anomaly_lines(failure.headline, history, _SUMMARY_LINES))
    # The proof is cut if it would have other lines with more room.
    is_proof_cut = lines != list(_short_anomaly_lines(failure.headline, history, _PROOF_STEPS_MAX))
    if invariant := failure.invariant:
        lines.append(f"  Broken invariant: {printable(as_sentence(headline_of(invariant)))}")
        lines += _two_logs_lines(invariant)
    lines += _cause_lines(failure.rule, failure.summary_of_cause, failure.diagnosis, failure.hint)

    others = filter(
        None, (*map(failure.headline_of, failure.told_in_full), failure.summary_of_rest)
    )
    lines += (_elide_middle(f"  Also: {printable(as_sentence(text))}") for text in others)
    # The other anomalies may break weaker isolation levels than the headline does.
    is_about_isolation = isinstance(failure.headline.proof, Transactions)
    if failure.others and is_about_isolation and overall.note:
        lines.append(f"  In all, {printable(overall.note)}.")

    whole_diagnosis = describe_cause(failure.headline, overall.diagnosis_of(failure.headline))
    is_diagnosis_cut = failure.summary_of_cause != whole_diagnosis
    has_more_anomalies = len(overall.anomalies) > 1
    if explain and (has_more_anomalies or is_proof_cut or is_diagnosis_cut):
        lines.append(f"more    {explain}")
    return lines


def _short_anomaly_lines(anomaly: Anomaly, history: History, shown_max: int) -> Iterator[str]:
    if anomaly.why:
        yield f"  {printable(as_sentence(anomaly.why))}"
    yield from _error_lines(anomaly)
    if isinstance(anomaly.proof, Transactions):
        # Its ``details`` are the steps of the proof, and replace the list of operations.  They get
        # twice the room, because a proof that lacks a step proves nothing.
        yield f"  {caption_of(anomaly)}:"
        yield from map(_indented, _excerpt(anomaly.details, 2 * shown_max))
    elif anomaly.evidence:
        yield f"  {caption_of(anomaly)}:"
        yield from _evidence_lines(anomaly, history, shown_max)
    elif anomaly.logs is not None:
        yield from _two_logs_lines(anomaly)
    elif anomaly.details:
        yield "  The evidence:"
        yield from map(_indented, _excerpt(anomaly.details, shown_max))
    elif anomaly.headline and anomaly.explanation != anomaly.why:
        # It was not printed yet, either as ``why`` or in place of a missing headline.
        yield f"  {printable(as_sentence(anomaly.explanation))}"


def _error_lines(anomaly: Anomaly) -> Iterator[str]:
    if isinstance(anomaly.proof, Outage) and anomaly.proof.errors:
        yield "  What the clients got:"
        yield from (_indented(describe_error(error)) for error in anomaly.proof.errors)


def _two_logs_lines(anomaly: Anomaly) -> Iterator[str]:
    if anomaly.logs is not None:
        yield f"  {_LOGS_CAPTION}"
        yield from map(_indented, log_diff_lines(anomaly.logs))


def _cause_lines(rule: str, cause: str, diagnosis: Diagnosis, hint: str) -> Iterator[str]:
    if rule:
        yield f"  The rule: {printable(rule)}."
    if cause:
        yield f"  Diagnosis: {printable(cause)}{':' if diagnosis.candidates else '.'}"
    yield from map(_indented, diagnosis.candidates)
    if diagnosis.log_lines:
        yield "  The nodes logged:"
        yield from map(_indented, diagnosis.log_lines)
    if hint:
        yield f"  Hint: {printable(hint)}."


def _indented(line: str) -> str:
    return _elide_middle(f"    {printable(line)}", _DETAIL_CHARS_MAX)


def explanation_lines(verdicts: Mapping[str, Verdict], history: History) -> Iterator[str]:
    """Yield lines that explain the violations and the inconclusive checks.

    The first violation of each kind is shown in full.  If all checks are valid, yield each
    checker's note instead.  The overall verdict is left out: the caller prints it.
    """
    overall = combine(verdicts.values())
    if isinstance(overall, Invalid):
        yield from _invalid_lines(verdicts, overall, history)
    for name, verdict in verdicts.items():
        match verdict:
            case Valid(note=note):
                if isinstance(overall, Valid):
                    yield f"  {name}: {note}"
            case Invalid(note=note):
                if note:
                    yield f"{name}: {note}"
            case Inconclusive() if verdict == overall:
                continue
            case Inconclusive(cause=cause, detail=detail):
                yield f"{name}: inconclusive, {cause.value}: {detail}"
            case _:
                assert_never(verdict)
    for verdict in verdicts.values():
        yield from (f"  {line}" for line in describe_scope(verdict))


def omission_lines(verdicts: Mapping[str, Verdict]) -> Iterator[str]:
    """Yield what was allowed or left out, and which invariants held, if the verdict is valid."""
    overall = combine(verdicts.values())
    if not isinstance(overall, Valid):
        return

    seen = overall.observed
    yield from (f"  {line}" for line in (seen.allowed_text, seen.left_out_text) if line)
    for verdict in verdicts.values():
        if isinstance(verdict, Valid) and verdict.scope:
            if len(verdicts) == 1:
                yield from (f"  {line}" for line in describe_scope(verdict))
            else:  # The lists would bury the workload's verdict.
                yield f"  {_count_invariants(verdict.scope)}."


def _count_invariants(scope: InvariantScope) -> str:
    held = f"{format_count(len(scope.checked), 'invariant')} of the replicated log held"
    return f"{held}; {len(scope.unchecked)} could not be checked" if scope.unchecked else held


def describe_scope(verdict: Verdict) -> list[str]:
    """Return a line on the invariants that were checked, and one on what the others need."""
    if isinstance(verdict, Inconclusive) or (scope := verdict.scope) is None:
        return []
    held = f"Invariants checked: {', '.join(scope.checked)}."
    if not scope.unchecked:
        return [held]
    by_need: dict[str, list[str]] = {}
    for name, need in scope.unchecked.items():
        by_need.setdefault(need, []).append(name)
    missing = (f"{', '.join(names)} (needs {need})" for need, names in by_need.items())
    return [held, f"Not checked: {'; '.join(missing)}."]


def _invalid_lines(
    verdicts: Mapping[str, Verdict], overall: Invalid, history: History
) -> Iterator[str]:
    for signature, (first, *others) in by_signature(verdicts).items():
        yield from _full_anomaly_lines(
            signature.checker, first, overall.diagnosis_of(first), history
        )
        if others:
            yield f"  And {len(others):,} more like it (--json prints their evidence):"
        summaries = dict.fromkeys(
            headline_of(other, overall.diagnosis_of(other)) for other in others
        )
        for summary in list(summaries)[:SHOWN_MAX]:
            yield _elide_middle(f"    {summary}")


def _full_anomaly_lines(
    checker: str, anomaly: Anomaly, diagnosis: Diagnosis, history: History
) -> Iterator[str]:
    source = anomaly.source and f" ({anomaly.source})"
    yield f"{title_of(anomaly)}{source}, found by the checker {checker!r}:"
    yield f"  {anomaly.explanation}"
    yield f"  (the signature: {signature_of(checker, anomaly)})"
    yield from _error_lines(anomaly)
    details_are_proof = isinstance(anomaly.proof, Transactions)
    if anomaly.evidence and not details_are_proof:
        yield f"  {caption_of(anomaly)}:"
        yield from _evidence_lines(anomaly, history)
    yield from _two_logs_lines(anomaly)
    cause = describe_cause(anomaly, diagnosis)
    yield from _cause_lines(
        rule_for(anomaly, diagnosis), cause, diagnosis, hint_at(anomaly, diagnosis)
    )
    if anomaly.details:
        yield f"  {caption_of(anomaly)}:" if details_are_proof else "  Details:"
    # A truncated proof proves nothing.
    details_max = _PROOF_STEPS_MAX if details_are_proof else _DETAIL_LINES_MAX
    yield from map(_indented, _excerpt(anomaly.details, details_max))


def _excerpt(details: Sequence[str], shown_max: int) -> Iterator[str]:
    """Yield both ends of long details and, of a traceback or a dump, the line with the error."""
    if len(details) <= shown_max + 1:
        yield from details
        return

    half = shown_max // 2
    fatal = fatal_line(details, fall_back_to_last=False)
    indexes = range(len(details))
    kept = {*indexes[:half], *indexes[-half:]}
    if fatal:
        matching = [position for position in indexes if fatal in details[position]]
        if matching:
            kept.add(matching[-1])

    for is_kept, group in groupby(indexes, kept.__contains__):
        lines = [details[position] for position in group]
        if is_kept or len(lines) == 1:
            yield from lines
        else:
            yield f"... {len(lines)} lines left out ..."


def _evidence_lines(
    anomaly: Anomaly, history: History, shown_max: int = _EVIDENCE_OPS_MAX
) -> Iterator[str]:
    """Yield the operations that prove an anomaly, and then the concurrent writes.

    Of many operations, the middle ones are omitted.
    """
    ops = [history.op(index) for index in anomaly.evidence]
    elements = relevant_elements(anomaly, history)
    omitted = max(0, len(ops) - shown_max)
    shown = [*ops[:_EVIDENCE_FIRST], *ops[_EVIDENCE_FIRST + omitted :]]
    caption, concurrent = concurrent_writes(anomaly, history)
    clock = time_formatter_for([*shown, *concurrent])

    def describe(op: Op) -> str:
        line = f"    op {op.index}: {describe_op(op, clock, value_formatter(op, elements))}"
        return _elide_middle(line) + printable(describe_extra(op))

    for position, op in enumerate(shown):
        if omitted and position == _EVIDENCE_FIRST:
            yield f"    ... {format_count(omitted, 'more operation')}, then"
        yield describe(op)
    if concurrent:
        yield f"  {caption}:"
        yield from map(describe, concurrent)


def _elide_middle(line: str, width_max: int = _SUMMARY_CHARS_MAX) -> str:
    """Cut the middle out of a long line; keep the end, where an operation's times are printed."""
    if len(line) <= width_max:
        return line
    tail_chars = min(_KEPT_TAIL_CHARS, width_max // 2)
    # Do not cut inside a number: the remaining digits would look like a different number.
    head = line[: width_max - tail_chars - len(" ... ")].rstrip(digits)
    return f"{head.rstrip()} ... {line[-tail_chars:].lstrip(digits).lstrip(', ')}"
