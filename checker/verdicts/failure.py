"""Present the anomalies of an invalid verdict as one failure: its harm, its rule and its cause.

For example, a client finds a write lost (the *headline*), because a leader lacked a committed entry
(the broken *invariant*), because a node had voted for an outdated log (the first wrong *step*).

The console, the report, a campaign's summaries and the generated tests all show a ``Failure``.

An *audit* checks a single step of a simulated node.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from hearsay.checker.verdicts.anomalies import headline_of, rule_of, title_of
from hearsay.checker.verdicts.diagnosis import Diagnosis, sentences_of
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly, Invalid, by_time
from hearsay.histories.text.formatting import format_count, join_sentences

_SENTENCES_MAX: Final = 3
"""A failure's diagnosis is cut off after this many sentences."""

_OTHERS_MAX: Final = 2
"""This many further anomalies get a line each, and the rest are only named."""

_INVARIANTS: Final = (Severity.RAFT_PROPERTY, Severity.INVARIANT)


class Failure(Struct, frozen=True, kw_only=True):
    """The anomalies that explain an invalid run, in the order in which they are told.

    Attributes:
        verdict: All anomalies of the run, with their diagnoses.
        headline: The most severe anomaly, which is a harm to clients if there was any.
        invariant: The invariant that the nodes broke on the way to that harm, if any.
        step: The first wrong step of a node, if it came before the headline and is neither of the
            above.
        others: The first anomaly of each further kind.
    """

    verdict: Invalid
    headline: Anomaly
    invariant: Anomaly | None
    step: Anomaly | None
    others: tuple[Anomaly, ...]

    @property
    def leading(self) -> tuple[Anomaly, ...]:
        """Return the headline, the invariant and the step, as far as they exist."""
        return tuple(filter(None, (self.headline, self.invariant, self.step)))

    @property
    def rule_breaker(self) -> Anomaly:
        """Return the anomaly whose rule is shown."""
        return self.invariant or self.headline

    def headline_of(self, anomaly: Anomaly) -> str:
        return headline_of(anomaly, self.verdict.diagnosis_of(anomaly))

    @property
    def rule(self) -> str:
        return rule_for(self.rule_breaker, self.verdict.diagnosis_of(self.rule_breaker))

    @property
    def cause(self) -> Anomaly:
        """Return the anomaly whose diagnosis is shown: the one nearest to the first mistake."""
        if self.step is not None:
            return self.step
        # An invariant that only a poll found broken may have just a list of candidates.  The
        # answers to clients then date the failure better.
        invariant = self.invariant
        if invariant is not None and _is_definite(self.verdict.diagnosis_of(invariant)):
            return invariant
        return self.headline

    @property
    def diagnosis(self) -> Diagnosis:
        return self.verdict.diagnosis_of(self.cause)

    @property
    def hint(self) -> str:
        return hint_at(self.headline, self.verdict.diagnosis_of(self.headline))

    @property
    def summary_of_cause(self) -> str:
        """Return the cause in at most three sentences, without the last full stop; "" if unknown.

        The last sentence introduces the candidates of ``diagnosis``, if it has any.
        """
        if self.step is not None:
            sentences = _wrong_step_sentences(self.step, self.diagnosis)
        else:
            sentences = _diagnosis_sentences(self.cause, self.diagnosis)
        introduction = _introduce_candidates(self.diagnosis)
        kept = _SENTENCES_MAX - 1 if introduction else _SENTENCES_MAX
        return join_sentences(*sentences[:kept], introduction)

    @property
    def told_in_full(self) -> tuple[Anomaly, ...]:
        """Return those of the ``others`` that get a line each."""
        # Once a node has taken a wrong step, most other violations are its consequences.
        return () if self.step else self.others[:_OTHERS_MAX]

    @property
    def summary_of_rest(self) -> str:
        """Return one sentence that names the kinds of the remaining ``others``; "" if none."""
        rest = self.others[len(self.told_in_full) :]
        if not rest:
            return ""
        kinds = dict.fromkeys(map(_short_name, rest))
        relation = ", which may follow from that step" if self.step else ""
        return f"{format_count(len(rest), 'more violation')}{relation}: {'; '.join(kinds)}"


def failure_of(verdict: Invalid) -> Failure:
    """Sort the anomalies of ``verdict``, which must come from ``combine``, into their roles."""
    firsts: dict[tuple[str, str, Severity], Anomaly] = {}
    for anomaly in verdict.anomalies:
        firsts.setdefault((anomaly.kind, anomaly.symptom, anomaly.severity), anomaly)
    headline, *rest = firsts.values()
    rest = [anomaly for anomaly in rest if not _repeats(anomaly, headline)]

    invariant = None
    # In ``Severity``, all harms to clients come before ``RAFT_PROPERTY``.
    harms_clients = headline.severity < Severity.RAFT_PROPERTY
    if harms_clients:
        invariant = next((anomaly for anomaly in rest if anomaly.severity in _INVARIANTS), None)
    step = _first_wrong_step(rest, headline, invariant)

    def text_of(anomaly: Anomaly) -> str:
        return headline_of(anomaly, verdict.diagnosis_of(anomaly))

    shown = {text_of(anomaly) for anomaly in (headline, invariant, step) if anomaly}
    by_text: dict[str, Anomaly] = {}
    for anomaly in rest:
        by_text.setdefault(text_of(anomaly), anomaly)
    others = tuple(anomaly for text, anomaly in by_text.items() if text not in shown)
    return Failure(
        verdict=verdict, headline=headline, invariant=invariant, step=step, others=others
    )


def describe_cause(anomaly: Anomaly, diagnosis: Diagnosis) -> str:
    """Return the whole ``diagnosis`` of ``anomaly``, which ends by introducing its candidates."""
    sentences = _diagnosis_sentences(anomaly, diagnosis)
    return join_sentences(*sentences, _introduce_candidates(diagnosis))


def rule_for(anomaly: Anomaly, diagnosis: Diagnosis) -> str:
    """Return the rule to show.  A death, for one, breaks a rule only according to its diagnosis."""
    if diagnosis.rule and not diagnosis.description:
        return diagnosis.rule
    return rule_of(anomaly) or diagnosis.rule


def hint_at(anomaly: Anomaly, diagnosis: Diagnosis) -> str:
    return diagnosis.hint or anomaly.hint


def blamed_nodes(anomaly: Anomaly, diagnosis: Diagnosis) -> tuple[str, ...]:
    """Return the nodes to show with ``anomaly``."""
    if anomaly.evidence:
        return anomaly.nodes or diagnosis.nodes
    # The node on which a broken invariant shows has often only copied bad data from another.
    return diagnosis.nodes or anomaly.nodes


def _is_definite(diagnosis: Diagnosis) -> bool:
    return bool(diagnosis.description) and not diagnosis.candidates


def _repeats(anomaly: Anomaly, headline: Anomaly) -> bool:
    """Return whether ``anomaly`` is the same violation as ``headline``.

    For example, the search for a linearization and the short proof of a stale read may both blame
    one read.
    """
    if anomaly.kind != headline.kind:
        return False
    if anomaly.culprit is not None and anomaly.culprit == headline.culprit:
        return True
    return (anomaly.symptom, anomaly.evidence) == (headline.symptom, headline.evidence)


def _first_wrong_step(
    rest: list[Anomaly], headline: Anomaly, invariant: Anomaly | None
) -> Anomaly | None:
    """Return the earliest of ``rest`` that is a wrong step, and came before the two others."""
    # The audits see every step, so an invariant can at best be broken in the same one.
    steps = [anomaly for anomaly in rest if anomaly.severity is Severity.WRONG_STEP]
    if not steps:
        # Raft's properties say what a wrong step leads to, so only other invariants can name one.
        steps = [anomaly for anomaly in rest if anomaly.severity is Severity.INVARIANT]

    first_visible_ns = min(shown.at or 0 for shown in (headline, invariant) if shown)
    earlier = (
        step for step in steps if step is not invariant and (step.at or 0) <= first_visible_ns
    )
    return min(earlier, key=by_time, default=None)


def _short_name(anomaly: Anomaly) -> str:
    if anomaly.kind == "nonlinearizable" and anomaly.symptom:
        return anomaly.symptom.replace("-", " ")
    return title_of(anomaly)


def _diagnosis_sentences(anomaly: Anomaly, diagnosis: Diagnosis) -> list[str]:
    """Return the cause of ``anomaly``, with the rule that the cause breaks if that is another.

    For example: ["n0 voted twice", "but a node may vote only once"].
    """
    rule = diagnosis.rule if diagnosis.rule != rule_for(anomaly, diagnosis) else ""
    return _sentences(diagnosis.description, rule, diagnosis.remarks)


def _wrong_step_sentences(anomaly: Anomaly, diagnosis: Diagnosis) -> list[str]:
    """Tell ``anomaly`` as the cause of a worse one.

    For example: ["the first wrong step: n0 voted twice", "but a node may vote only once"].
    """
    step, remarks = anomaly.explanation, sentences_of(diagnosis)
    # Suppose that n1 commits too much, but its diagnosis names a rule that n0 broke in misleading
    # it.  Then the first wrong step is that of n0.  An audit has seen the first one itself.
    is_audit = anomaly.severity is Severity.WRONG_STEP
    if diagnosis.description and diagnosis.rule and not is_audit:
        step, remarks = diagnosis.description, diagnosis.remarks
    return _sentences(f"the first wrong step: {step}", diagnosis.rule or rule_of(anomaly), remarks)


def _sentences(cause: str, rule: str, remarks: Iterable[str]) -> list[str]:
    return list(filter(None, (cause, f"but {rule}" if rule else "", *remarks)))


def _introduce_candidates(diagnosis: Diagnosis) -> str:
    match diagnosis.candidates:
        case ():
            return ""
        case (_,):
            return "nothing shows whether this fault is the cause"
        case _:
            return "nothing shows which of these faults, if any, is the cause"
