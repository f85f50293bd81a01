"""The verdicts of a checker, the anomalies in them, and how verdicts combine."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, TypeAlias, assert_never

from msgspec import structs

from hearsay.checker.verdicts.causes import Cause, by_severity
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.log_diff import LogDiff
from hearsay.checker.verdicts.proofs import (
    Dependency,
    NodeEvents,
    Operations,
    Outage,
    Proof,
    Transactions,
    TwoLogs,
)
from hearsay.checker.verdicts.severity import Severity
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.op import Op
from hearsay.histories.text.formatting import format_count


@dataclass(frozen=True, slots=True, init=False)
class Anomaly:
    """One violation, with its evidence; a checker is a function that yields these.

    For example::

        def lists_are_sorted(history):
            for op in history:
                if isinstance(op.call, ListNames) and isinstance(op.outcome, Ok):
                    if list(op.outcome.values[0]) != sorted(op.outcome.values[0]):
                        yield Anomaly("unsorted-list", "the names are out of order", ops=[op])

    Put the function into ``Workload.checkers``.  It gets every ``Op``, in the order in which the
    calls began, also those that failed or whose outcome is unknown.  It needs only ``kind``,
    ``explanation`` and ``ops``.  The first ten anomalies of each kind are shown, the rest counted.
    Optionally, ``culprit`` is the one of ``ops`` whose answer is wrong, and ``given`` says what
    else the proof needs, such as "the answers before them".

    An anomaly says what was observed.  Its likely cause is a ``Diagnosis``, which
    ``Result.diagnosis_of`` returns.

    Attributes:
        kind: Its name in the literature ("nonlinearizable", "election safety").
        explanation: One sentence for a person, naming processes, values and times.
        evidence: The indices of the operations that show it (``ops``), ascending.
        symptom: Tells apart different failures of one kind ("stale-read"), if there are any.  It
            must not vary with keys, values, nodes or times.  The checker's name, ``kind`` and
            ``symptom`` make up the *signature*, by which campaigns and shrinking know a failure.
        severity: How bad it is; the most severe anomaly of a run becomes its headline.
        headline: ``explanation`` in a few words, if that is too long for a title.
        why: The reason why ``evidence`` is impossible, if ``headline`` does not give it.
        details: Extra lines for the report, such as the events involved or the possible states.
        hint: The likely mistake, if the anomaly looks like a common one.
        rule: The rule that it breaks, for a kind of your own.
        source: The publication that defines it ("Herlihy & Wing 1990"); a stock kind has its own.
        at: The time at which it became visible, in nanoseconds of the run.  By default, that is
            when the last of its operations was answered; it stays ``None`` if the time is unknown.
        since: The time at which the events that led to it began, if that is known.
        nodes: The nodes whose events show it.
        proof: What reports draw: operations, transactions, an outage, nodes' events or two logs.
            It follows from ``ops``, ``culprit``, ``given`` and ``elements``, and is ``None`` if
            only ``details`` show the anomaly.
    """

    kind: str
    explanation: str
    evidence: tuple[int, ...] = ()
    symptom: str = ""
    severity: Severity = Severity.WRONG_ANSWER
    headline: str = ""
    why: str = ""
    details: tuple[str, ...] = ()
    hint: str = ""
    rule: str = ""
    source: str = ""
    at: int | None = None
    since: int | None = None
    nodes: tuple[str, ...] = ()
    proof: Proof | None = None

    def __init__(
        self,
        kind: str,
        explanation: str,
        *,
        ops: Iterable[Op] = (),
        evidence: Iterable[int] = (),
        culprit: Op | int | None = None,
        given: str = "",
        elements: Iterable[str] = (),
        symptom: str = "",
        severity: Severity = Severity.WRONG_ANSWER,
        headline: str = "",
        why: str = "",
        details: Iterable[str] = (),
        hint: str = "",
        rule: str = "",
        source: str = "",
        at: int | None = None,
        since: int | None = None,
        nodes: Iterable[str] = (),
        proof: Proof | None = None,
    ) -> None:
        cited = _indices_of(evidence, ops)
        if isinstance(proof, Operations | Transactions | Outage):
            # ``dataclasses.replace`` may give other operations for a proof that has some.
            proof = structs.replace(proof, indices=cited or proof.indices)
            cited = proof.indices
        elif proof is None and cited:
            index = culprit.index if isinstance(culprit, Op) else culprit
            proof = Operations(cited, index, given, elements=tuple(elements))

        # Lists become tuples, because a diagnosis is looked up by its anomaly.
        values = {
            "kind": kind,
            "explanation": explanation,
            "evidence": cited,
            "symptom": symptom,
            "severity": severity,
            "headline": headline,
            "why": why,
            "details": tuple(details),
            "hint": hint,
            "rule": rule,
            "source": source or kind_named(kind).source,
            "at": at,
            "since": since,
            "nodes": tuple(nodes),
            "proof": proof,
        }
        for name, value in values.items():
            object.__setattr__(self, name, value)

    @property
    def culprit(self) -> int | None:
        """The first operation whose answer cannot be explained, if the proof names one."""
        return self.proof.culprit if isinstance(self.proof, Operations) else None

    @property
    def given(self) -> str:
        """What the proof needs besides ``evidence``, such as "the answers before them"."""
        return self.proof.given if isinstance(self.proof, Operations | Transactions) else ""

    @property
    def elements(self) -> tuple[str, ...]:
        """The elements of a list or set that are missing or differ, printed."""
        return self.proof.elements if isinstance(self.proof, Operations | Transactions) else ()

    @property
    def cycle(self) -> tuple[Dependency, ...]:
        """The dependencies of the proof, if they form a cycle."""
        return self.proof.cycle if isinstance(self.proof, Transactions) else ()

    @property
    def node_events(self) -> tuple[tuple[str, NodeEvent], ...]:
        """The events of the nodes' traces that the proof cites, each with its node."""
        return self.proof.events if isinstance(self.proof, NodeEvents) else ()

    @property
    def logs(self) -> LogDiff | None:
        """The excerpts of two logs that should agree, if those are the proof."""
        return self.proof.logs if isinstance(self.proof, TwoLogs) else None


def _indices_of(indices: Iterable[int], ops: Iterable[Op]) -> tuple[int, ...]:
    cited: set[Any] = {*indices, *(getattr(op, "index", None) for op in ops)}
    if not all(isinstance(index, int) for index in cited):
        raise TypeError(f"ops is {ops!r:.60}, not a list of the history's operations")
    return tuple(sorted(cited))


def with_proof_changed(anomaly: Anomaly, **changes: Any) -> Anomaly:
    """Return ``anomaly`` with other fields in its proof; this is for the checker that builds it."""
    assert anomaly.proof is not None, "only a proof can be changed"
    return replace(anomaly, evidence=(), proof=structs.replace(anomaly.proof, **changes))


@dataclass(frozen=True, slots=True, kw_only=True)
class Observations:
    """The observations that a verdict rests on.

    An observation is an answer that reveals something of the state: a read that saw a value, a
    snapshot, an element taken from a queue.  Acknowledged writes, and reads that found nothing, do
    not count.

    Attributes:
        used: The number of answers that were checked.
        what: A plural phrase for those answers: "snapshots of all accounts".
        noun: One of them, in a word: "snapshot".  It is not stored with a run.
        left_out: The number of other answers that could not be used, by reason. A reason is a
            plural noun phrase, too: "reads that answered nil".
        allowed: The flaws that were seen but break no rule, counted likewise: "stale elements".
    """

    used: int
    what: str
    noun: str = field(default="", compare=False)
    left_out: tuple[tuple[str, int], ...] = ()
    allowed: tuple[tuple[str, int], ...] = ()

    @property
    def counted(self) -> str:
        """Return "3 reads that saw a value", or "1 read"."""
        return f"1 {self.noun}" if self.used == 1 and self.noun else f"{self.used:,} {self.what}"

    @property
    def left_out_text(self) -> str:
        """Describe unused answers, as in "left out: reads without an answer (3)"; "" if none."""
        return _format_counts("left out", self.left_out)

    @property
    def allowed_text(self) -> str:
        """Describe flaws that break no rule, as in "allowed: stale elements (2)"; "" if none."""
        return _format_counts("allowed", self.allowed)


def _format_counts(label: str, counts: Iterable[tuple[str, int]]) -> str:
    listed = ", ".join(f"{what} ({count:,})" for what, count in counts if count)
    return f"{label}: {listed}" if listed else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class InvariantScope:
    """Which of its invariants a checker had the evidence for.

    Attributes:
        checked: Their names.
        unchecked: For the name of each other invariant, the evidence that it would need.
    """

    checked: tuple[str, ...]
    unchecked: dict[str, str] = field(hash=False)


@dataclass(frozen=True, slots=True)
class Valid:
    """The verdict that something was observed, and that nothing is wrong with it.

    ``note`` says what was observed, and how ("4,203 reads; left out: failed reads (2)").
    ``holds`` says what was found to hold ("the history is linearizable (4,203 answers checked)").
    Checkers create this verdict with the function ``conclude``.
    """

    observed: Observations
    note: str = ""
    scope: InvariantScope | None = None
    holds: str = ""

    def __post_init__(self) -> None:
        assert self.observed.used > 0, "a valid verdict needs at least one observation"


@dataclass(frozen=True, slots=True)
class Invalid:
    """The verdict that a rule was broken.

    ``note`` is a remark about the anomalies as a whole. ``more`` is the number of further anomalies
    that were found but left out of ``anomalies``. ``loss`` counts what is gone for good, if
    anything: "57 of 738 acknowledged additions lost". ``undecided`` says why another part of the
    history could not be checked, and so may have further anomalies; it is not stored with a run.
    ``diagnoses`` has the likely cause of each anomaly for which one was found.
    """

    anomalies: tuple[Anomaly, ...]
    note: str = ""
    more: int = 0
    loss: str = ""
    scope: InvariantScope | None = None
    undecided: Inconclusive | None = field(default=None, compare=False)
    diagnoses: Mapping[Anomaly, Diagnosis] = frozendict()

    def __post_init__(self) -> None:
        assert self.anomalies, "an invalid verdict needs at least one anomaly"

    def diagnosis_of(self, anomaly: Anomaly) -> Diagnosis:
        return self.diagnoses.get(anomaly, NO_DIAGNOSIS)


@dataclass(frozen=True, slots=True, init=False)
class Inconclusive:
    """The verdict that neither validity nor a violation was proven; never read it as valid.

    Your checker yields or returns ``Inconclusive("no list was read")`` if the history lacks what it
    needs.  If it has found anomalies, too, the verdict is invalid all the same.
    """

    cause: Cause
    detail: str

    def __init__(self, cause: Cause | str, detail: str = "") -> None:
        if isinstance(cause, str):
            detail = cause
            cause = Cause.INCOMPLETE_EVIDENCE
        object.__setattr__(self, "cause", cause)
        object.__setattr__(self, "detail", detail)


Verdict: TypeAlias = Valid | Invalid | Inconclusive

SHOWN_MAX: Final = 10
"""An invalid verdict carries at most this many anomalies of each kind and symptom."""


def conclude(
    found: Sequence[Anomaly],
    observed: Observations,
    note: str = "",
    undecided: Inconclusive | None = None,
) -> Verdict:
    """Return the verdict of a checker that has looked at everything.

    It is invalid if there is an anomaly, inconclusive if no answer was used, and valid otherwise.

    Args:
        found: All anomalies; the earliest ``SHOWN_MAX`` of each kind are kept, the rest counted.
        observed: The answers that the checker used, and those that it left out.
        note: Further text for the verdict's note, such as "5 accounts".
        undecided: Why a part could not be checked; it is the verdict if nothing was found.
    """
    if found:
        counts = Counter(anomaly.kind for anomaly in found)
        kinds = ", ".join(f"{n:,} {kind}" for kind, n in counts.items() if n > SHOWN_MAX)
        rest = _join_notes(kinds, note, observed.left_out_text)
        kept = tuple(_earliest_per_kind(found))
        return Invalid(kept, note=rest, more=len(found) - len(kept), undecided=undecided)

    if undecided is not None:
        return undecided
    if not observed.used:
        details = _join_notes(observed.left_out_text, note)
        suffix = f" ({details})" if details else ""
        return Inconclusive(Cause.NOTHING_TO_CHECK, f"there were no {observed.what}{suffix}")

    return Valid(observed, _join_notes(observed.counted, note, observed.left_out_text))


def with_guarantee(verdict: Verdict, guarantee: str) -> Verdict:
    """Return ``verdict``; if it is valid, with its ``Checker.guarantee`` and how much was seen."""
    if not (isinstance(verdict, Valid) and guarantee):
        return verdict
    # A guarantee may say "no write was {lost}".  If answers were left out, we can only claim that
    # none was *found* lost.
    lost = "found lost" if verdict.observed.left_out_text else "lost"
    observed = verdict.observed
    seen = format_count(observed.used, observed.noun) if observed.noun else observed.counted
    return replace(verdict, holds=f"{guarantee.replace('{lost}', lost)} ({seen} checked)")


def with_loss(verdict: Verdict, lost: int, acknowledged: int, what: str) -> Verdict:
    """Return ``verdict`` with its count of lost writes; ``what`` is a plural: "additions"."""
    if not lost or not isinstance(verdict, Invalid):
        return verdict
    return replace(verdict, loss=f"{lost:,} of {acknowledged:,} acknowledged {what} lost")


def with_more_evidence(anomaly: Anomaly, ops: Sequence[Op]) -> Anomaly:
    """Return ``anomaly`` with ``ops`` added to its evidence."""
    return replace(anomaly, evidence=_indices_of(anomaly.evidence, ops))


def with_left_out(verdict: Verdict, left_out: tuple[tuple[str, int], ...]) -> Verdict:
    """Return ``verdict`` with a remark about operations that the checker never saw.

    ``left_out`` counts those operations, as (reason, count) pairs.
    """
    remark = _format_counts("left out", left_out)
    if not remark:
        return verdict
    match verdict:
        case Valid(observed=observed, note=note):
            more = replace(observed, left_out=(*observed.left_out, *left_out))
            return replace(verdict, observed=more, note=_join_notes(note, remark))
        case Invalid(note=note):
            return replace(verdict, note=_join_notes(note, remark))
        case Inconclusive(detail=detail):
            return replace(verdict, detail=_join_notes(detail, remark))
        case _:
            assert_never(verdict)


def _earliest_per_kind(found: Iterable[Anomaly]) -> list[Anomaly]:
    shown = Counter[tuple[str, str, Severity]]()
    kept: list[Anomaly] = []
    # Operations are numbered in order of time, so this keeps the earliest.
    for anomaly in sorted(found, key=lambda anomaly: max(anomaly.evidence, default=-1)):
        group = anomaly.kind, anomaly.symptom, anomaly.severity
        # A search explains only some keys, and repeats its last anomaly to count the others.
        if shown[group] < SHOWN_MAX and anomaly not in kept:
            shown[group] += 1
            kept.append(anomaly)
    return kept


def _join_notes(*parts: str) -> str:
    return "; ".join(filter(None, parts))


def is_user_error(verdict: Verdict) -> bool:
    """Return whether an error in the user's code is the reason why nothing was decided."""
    return isinstance(verdict, Inconclusive) and verdict.cause is Cause.USER_ERROR


def combine(verdicts: Iterable[Verdict]) -> Verdict:
    """Merge verdicts: invalid beats inconclusive (Jepsen's "unknown"), which beats valid.

    An invalid result has the anomalies and notes of all invalid verdicts.  An inconclusive result
    is the first of the inconclusive verdicts with the most severe cause.  A valid result adds up
    all observations, but keeps only the first ``note`` and ``holds``.  The anomalies are sorted
    ``by_importance``, so that every report names the same one first.  Without any verdict the
    result is ``Inconclusive``: a run that checked nothing does not pass.
    """
    anomalies: list[Anomaly] = []
    unknowns: list[Inconclusive] = []
    valid: list[Valid] = []
    notes: list[str] = []
    diagnoses: dict[Anomaly, Diagnosis] = {}
    omitted, loss = 0, ""
    for verdict in verdicts:
        match verdict:
            case Valid():
                valid.append(verdict)
            case Invalid(anomalies=found, note=note, more=more):
                anomalies.extend(found)
                notes.append(note)
                diagnoses.update(verdict.diagnoses)
                omitted += more
                loss = loss or verdict.loss
                if verdict.undecided:
                    unknowns.append(verdict.undecided)
            case Inconclusive():
                unknowns.append(verdict)
            case _:
                assert_never(verdict)

    worst_unknown = min(unknowns, key=lambda unknown: by_severity(unknown.cause), default=None)
    if anomalies:
        return Invalid(
            tuple(sorted(anomalies, key=by_importance)),
            note=_join_notes(*notes),
            more=omitted,
            loss=loss,
            undecided=worst_unknown,
            diagnoses=frozendict(diagnoses),
        )
    return worst_unknown or _combine_valid(valid)


def _combine_valid(verdicts: Sequence[Valid]) -> Verdict:
    if not verdicts:
        return Inconclusive(Cause.NOTHING_TO_CHECK, "no checker ran")
    observed = _merge_observations([verdict.observed for verdict in verdicts])
    holds = next((verdict.holds for verdict in verdicts if verdict.holds), "")
    return Valid(observed, verdicts[0].note, holds=holds)


def by_importance(anomaly: Anomaly) -> tuple[int, ...]:
    """Return a key that sorts the most severe anomalies first, and equally severe ones by time."""
    return anomaly.severity, *by_time(anomaly)


def by_time(anomaly: Anomaly) -> tuple[bool, int, bool, int, int]:
    """Return a key that sorts anomalies by the time at which they became visible.

    Ties are broken in this order: anomalies shown by node events come before those seen by clients;
    then those with fewer nodes, which point to the culprit more precisely; then those with the
    earlier ``since``. Anomalies without a time come last.
    """
    at = anomaly.at or 0
    if isinstance(anomaly.proof, Operations) and anomaly.proof.replaces_ns is not None:
        at = anomaly.proof.replaces_ns - 1
    since = at if anomaly.since is None else anomaly.since
    return anomaly.at is None, at, bool(anomaly.evidence), len(anomaly.nodes), since


def _merge_observations(observed: Sequence[Observations]) -> Observations:
    """Add up the observations of several checkers, joining their ``what`` texts with commas.

    Checkers that leave out answers for the same reason leave out the same ones, counted once.
    """
    left_out = Counter[str]()
    for seen in observed:
        for reason, count in seen.left_out:
            left_out[reason] = max(left_out[reason], count)
    return Observations(
        used=sum(seen.used for seen in observed),
        what=", ".join(dict.fromkeys(seen.what for seen in observed)),
        left_out=tuple(left_out.items()),
        allowed=tuple(flaw for seen in observed for flaw in seen.allowed),
    )
