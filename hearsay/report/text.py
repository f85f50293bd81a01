"""Turn verdicts and statistics into lines of text, for the terminal and for Python."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from os.path import commonprefix
from string import digits
from typing import Final, NamedTuple, assert_never

from hearsay.base.names import SECOND, Nanos
from hearsay.checker.anomalies import headline_of, rule_broken_by
from hearsay.checker.figures import Figure
from hearsay.checker.reasons import Reason
from hearsay.checker.two_logs import ShownEntry, TwoLogs
from hearsay.checker.vacuity import fates
from hearsay.checker.verdict import (
    SHOWN_MAX,
    Anomaly,
    Inconclusive,
    Invalid,
    Valid,
    Verdict,
    by_time,
    combine,
    signature_of,
)
from hearsay.histories.cluster.event import Event
from hearsay.histories.history import History
from hearsay.histories.notation import clock_for, clock_for_times, describe_op, event_number
from hearsay.histories.quantities import format_count, list_names
from hearsay.report.wording import abridger, elements_at_issue, in_rows, rows_of, shorten, visible

COLOURS: Final = {"valid": "green", "invalid": "red", "inconclusive": "yellow"}
FAULTS_MAX: Final = 10
"""``fault_lines`` shows at most this many faults."""

_REASONS_MAX: Final = 3
_NAMES_MAX: Final = 6
_DETAILS_MAX: Final = 12
_PROOF_MAX: Final = 40
_EVIDENCE_MAX: Final = 12
_EVIDENCE_FIRST: Final = 2
_WIDTH_MAX: Final = 240
_LOGS: Final = "The two logs, with the term and the digest of each entry:"

_FIGURES_WIDTH: Final = 80

SCREEN_ROWS: Final = 25
"""The summary of a failed run is cut to fit in this many terminal rows."""


class _Room(NamedTuple):
    """Size limits for the summary of a violation.

    Attributes:
        sentence: The most terminal rows that one sentence may wrap to.
        line: The most terminal rows that one item of the proof may wrap to.
        lines: The most items of the proof to show.
    """

    sentence: int
    line: int
    lines: int


_ROOMS: Final = (_Room(4, 3, 6), _Room(3, 2, 6), _Room(3, 2, 4), _Room(2, 1, 4), _Room(1, 1, 3))
"""Size limits for a violation's summary, from loosest to tightest; ``_Room`` explains the numbers.

``failure_lines`` tries them in turn until the summary fits on the screen.
"""


def reason_lines(reasons: Sequence[Reason]) -> Iterator[str]:
    """Yield a line for each of the commonest reasons for failed and for unknown outcomes."""
    for outcome in ("failed", "unknown"):
        alike = [reason for reason in reasons if reason.outcome == outcome]
        for reason in alike[:_REASONS_MAX]:
            yield f"  {reason.count:,} {outcome}: {shorten(reason.text, _WIDTH_MAX // 2)}"
        if rest := sum(reason.count for reason in alike[_REASONS_MAX:]):
            yield f"  {rest:,} {outcome} for other reasons"


def fault_lines(events: Sequence[Event], shown_max: int = FAULTS_MAX) -> Iterator[str]:
    """Yield a line for each planned fault that had no effect, with the reason."""
    vain = [fault.story for fault in fates(events) if fault.effect is False]
    yield from (f"  {shorten(story, _WIDTH_MAX)}" for story in vain[:shown_max])
    if len(vain) > shown_max:
        yield f"  ... and {format_count(len(vain) - shown_max, 'more fault')} had no effect"


def figure_lines(figures: Mapping[str, Figure]) -> list[str]:
    """Return the figures in lines that fit 80 columns; no figure is split between two."""
    lines: list[str] = []
    for figure in map(str, figures.values()):
        if lines and len(longer := f"{lines[-1]}, {figure}") <= _FIGURES_WIDTH:
            lines[-1] = longer
        else:
            lines.append(f"{'' if lines else 'figures':8}{figure}")
    return lines


def failure_lines(
    verdicts: Mapping[str, Verdict], history: History, others: str, *, width: int, rows_max: int
) -> list[str]:
    """Summarize the first violation (rule, time, nodes, proof) in about ``rows_max`` rows.

    The summary may end by suggesting the command ``others``, which prints everything.  If the
    verdict is not invalid, return the lines of ``verdict_lines`` instead.
    """
    whole = combine(verdicts.values())
    if not isinstance(whole, Invalid):
        return list(verdict_lines(verdicts, history))
    known = len(whole.anomalies)
    of_all = f"The first {known} of {known + whole.more:,}" if whole.more else f"All {known}"
    lines: list[str] = []
    for room in _ROOMS:
        lines = _screen(whole.anomalies[0], history, room, width)
        if known > 1:
            lines.append(f"{of_all} violations: {others}")
        elif lines != _screen(whole.anomalies[0], history, _Room(99, 99, _EVIDENCE_MAX), width):
            lines.append(f"The whole proof: {others}")
        if rows_of(lines, width) <= rows_max:
            break
    return lines


def _screen(anomaly: Anomaly, history: History, room: _Room, width: int) -> list[str]:
    lines = [in_rows(f"  {anomaly.explanation}", room.sentence, width)] if anomaly.headline else []
    if rule := anomaly.rule or rule_broken_by(anomaly.kind):
        when = "" if anomaly.at is None else f" at {_moment(Nanos(anomaly.at), history)}"
        where = f" on {list_names(anomaly.nodes)}" if anomaly.nodes else ""
        lines.append(in_rows(f"  Rule broken{when}{where}: {rule}", room.sentence, width))
    if anomaly.evidence and not _names_operations(anomaly.details):
        lines.append(f"  {anomaly.caption}:")
        proof = list(_evidence_lines(anomaly, history, room.lines))
    elif anomaly.logs is not None:
        lines.append(f"  {_LOGS}")
        proof = [f"    {line}" for line in log_lines(anomaly.logs)]
    else:
        lines += ["  This proves it:"] if anomaly.details else []
        proof = [f"    {line}" for line in _both_ends(anomaly.details, room.lines)]
    lines += [_shortened_to_rows(visible(line), room.line, width) for line in proof]
    if anomaly.diagnosis:
        lines.append(in_rows(f"  Diagnosis: {anomaly.diagnosis}.", room.sentence + 1, width))
    return lines


def _moment(at: Nanos, history: History) -> str:
    """Return a time in seconds, or the number of the event if the history has no times."""
    is_numbered = at and clock_for_times((at,), len(history.ops)) is event_number
    return event_number(at) if is_numbered else f"{at / SECOND:.3f} s"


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
    yield from scope_lines(verdicts)


def verdict_lines(verdicts: Mapping[str, Verdict], history: History) -> Iterator[str]:
    """Yield the lines below a verdict: its explanation, or what a valid one does not cover."""
    if isinstance(combine(verdicts.values()), Valid):
        return omission_lines(verdicts)
    return explanation_lines(verdicts, history)


def omission_lines(verdicts: Mapping[str, Verdict]) -> Iterator[str]:
    """Yield what was allowed, left out, unread or unchecked, if the verdict is valid."""
    if isinstance(whole := combine(verdicts.values()), Valid):
        seen = whole.observed
        yield from (f"  {line}" for line in (seen.allowed_in_words, seen.left_out_in_words) if line)
        for verdict in verdicts.values():
            if isinstance(verdict, Valid) and verdict.scope and verdict.scope.unchecked:
                checked, unchecked = describe_scope(verdict)
                if len(verdicts) > 1:  # The whole list would bury the verdict of the workload.
                    count = format_count(len(verdict.scope.unchecked), "other")
                    unchecked = f"not checked: {count}; 'hearsay explain' says what is missing"
                yield from (f"  {checked}", f"  {unchecked}")


def scope_lines(verdicts: Mapping[str, Verdict]) -> Iterator[str]:
    """Yield the invariants that were checked, and the others with the evidence that they need."""
    for verdict in verdicts.values():
        yield from (f"  {line}" for line in describe_scope(verdict))


def describe_scope(verdict: Verdict) -> list[str]:
    """Return a line on the invariants that were checked, and one on what the others need."""
    if isinstance(verdict, Inconclusive) or (scope := verdict.scope) is None:
        return []
    if not scope.unchecked:
        return [f"invariants checked: all {len(scope.checked)}"]
    by_need: dict[str, list[str]] = {}
    for name, need in scope.unchecked.items():
        by_need.setdefault(need, []).append(name)
    lacks = (
        f"{', '.join(names) if len(names) <= _NAMES_MAX else f'{len(names)} more'} (needs {need})"
        for need, names in by_need.items()
    )
    return [f"invariants checked: {', '.join(scope.checked)}", f"not checked: {'; '.join(lacks)}"]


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
    names_operations = _names_operations(anomaly.details)
    if anomaly.evidence and not names_operations:
        yield f"  {anomaly.caption}:"
        yield from map(_shortened, _evidence_lines(anomaly, history))
    if anomaly.logs is not None:
        yield f"  {_LOGS}"
        yield from (f"    {visible(line)}" for line in log_lines(anomaly.logs))
    if anomaly.diagnosis:
        yield f"  Diagnosis: {anomaly.diagnosis}."
    if anomaly.details:
        yield "  These transactions alone prove it:" if names_operations else "  Details:"
    # A truncated proof proves nothing.
    details_max = _PROOF_MAX if names_operations else _DETAILS_MAX
    for line in anomaly.details[:details_max]:
        yield _shortened(f"    {line}")
    if len(anomaly.details) > details_max:
        yield f"    ... and {format_count(len(anomaly.details) - details_max, 'more line')}"


def _both_ends(details: Sequence[str], shown_max: int) -> Sequence[str]:
    """Leave out the middle of long details; keep the end, where a proof or traceback concludes."""
    half = shown_max // 2
    left_out = len(details) - 2 * half
    if left_out <= 1:
        return details
    return (*details[:half], f"... {left_out} lines left out ...", *details[-half:])


def _names_operations(details: Sequence[str]) -> bool:
    """Return whether an anomaly's ``details`` start with a legend like ``T1 = op 17, ...``."""
    return bool(details) and details[0].startswith("T1 = op")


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


def _shortened_to_rows(line: str, rows_max: int, width: int) -> str:
    cuts = (_shortened(line, size) for size in range(rows_max * width, width, -8))
    return next((cut for cut in cuts if rows_of([cut], width) <= rows_max), _shortened(line, width))


def _shortened(line: str, width_max: int = _WIDTH_MAX) -> str:
    """Cut the middle out of a long line; keep the end, where an operation's times are printed."""
    if len(line) <= width_max:
        return line
    end = min(55, width_max // 2)
    # Do not cut inside a number: the remaining digits would look like a different number.
    first = line[: width_max - end - len(" ... ")].rstrip(digits)
    return f"{first.rstrip()} ... {line[-end:].lstrip(digits).lstrip(', ')}"


# --------------------------------------------------------------------------------------
# Set the excerpts of two logs side by side, for the report and for the terminal.

_DIGEST_MAX: Final = 8


@dataclass(frozen=True, slots=True)
class LogCell:
    """One entry in words: "term 3" and "5fa1c0de"; both are empty if it is not shown."""

    term: str = ""
    digest: str = ""
    is_absent: bool = False

    def __str__(self) -> str:
        return f"{self.term}  {self.digest}".rstrip()


@dataclass(frozen=True, slots=True, kw_only=True)
class LogRow:
    """The entries of both logs at one index; ``remark`` compares them.

    ``index`` is "..." in a row that stands for entries that are left out.
    """

    index: str
    left: LogCell = LogCell()
    right: LogCell = LogCell()
    remark: str = ""
    is_marked: bool = False


def log_rows(logs: TwoLogs) -> Iterator[LogRow]:
    """Yield a row for each index that either excerpt has, and mark the first difference."""
    left, right = ({e.index: e for e in log.entries} for log in (logs.left, logs.right))
    before = None
    for index in sorted({*left, *right, logs.differs_at}):
        if before is not None and index > before + 1:
            yield LogRow(index="...")
        before = index
        one, other = left.get(index), right.get(index)
        is_marked = index == logs.differs_at
        yield LogRow(
            index=str(index),
            left=_cell(one, other, is_marked=is_marked),
            right=_cell(other, one, is_marked=is_marked),
            remark="first difference" if is_marked else _compare(one, other),
            is_marked=is_marked,
        )


def log_lines(logs: TwoLogs) -> list[str]:
    """Return both logs as the lines of a table, with a head."""
    table = [("index", logs.left.label, logs.right.label, "")] + [
        (row.index, str(row.left), str(row.right), f"{'<- ' * row.is_marked}{row.remark}")
        for row in log_rows(logs)
    ]
    widths = [max(len(row[column]) for row in table) for column in range(3)]
    return [
        f"{index:>{widths[0]}}  {left:{widths[1]}} | {right:{widths[2]}}  {remark}".rstrip()
        for index, left, right, remark in table
    ]


def _cell(entry: ShownEntry | None, beside: ShownEntry | None, *, is_marked: bool) -> LogCell:
    if entry is None:
        return LogCell("no entry", is_absent=True) if is_marked else LogCell()
    digest, start = entry.digest, 0
    if beside is not None and beside.digest != digest:
        # Digests that begin alike must not look equal once they are cut.
        shared = len(commonprefix((digest, beside.digest)))  # noqa: RUF071  These are no paths.
        start = shared - _DIGEST_MAX // 2 if shared >= _DIGEST_MAX else 0
    end = start + _DIGEST_MAX
    return LogCell(f"term {entry.term}", f"{'…' * bool(start)}{digest[start:end]}")


def _compare(one: ShownEntry | None, other: ShownEntry | None) -> str:
    if one is None or other is None:
        return ""
    return "same" if one == other else "different"
