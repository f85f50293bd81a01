"""Present the anomalies of an invalid verdict as one failure: its harm, its rule and its cause.

For example, a client finds a write lost (the *headline*), because a leader lacked a committed entry
(the broken *invariant*), because a node had voted for an outdated log (the first wrong *step*).

The console, the report, a campaign's summaries and the generated tests all show a ``Failure``.

An anomaly's *diagnosis* is its likely cause, and its *candidates* are the faults that may be that
cause if none stands out. An *audit* checks a single step of a simulated node.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from hearsay.checker.verdicts.anomalies import headline_of, name_of_kind, rule_broken_by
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
        headline: The most severe anomaly, which is a harm to clients if there was any.
        invariant: The invariant that the nodes broke on the way to that harm, if any.
        step: The first wrong step of a node, if it came before the headline and is neither of the
            above.
        others: The first anomaly of each further kind.
    """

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

    @property
    def cause(self) -> Anomaly:
        """Return the anomaly whose diagnosis is shown: the one nearest to the first mistake."""
        if self.step is not None:
            return self.step
        # An invariant that only a poll found broken may have just a list of candidates.  The
        # answers to clients then date the failure better.
        invariant = self.invariant
        if invariant is not None and _has_definite_cause(invariant):
            return invariant
        return self.headline

    @property
    def diagnosis(self) -> str:
        """Return the cause in at most three sentences, without the last full stop; "" if unknown.

        The last sentence introduces the candidates of ``cause``, if it has any.
        """
        if self.step is not None:
            sentences = _wrong_step_sentences(self.step)
        else:
            sentences = _diagnosis_sentences(self.cause)
        introduction = _introduce_candidates(self.cause)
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

    shown = {headline_of(anomaly) for anomaly in (headline, invariant, step) if anomaly}
    by_text: dict[str, Anomaly] = {}
    for anomaly in rest:
        by_text.setdefault(headline_of(anomaly), anomaly)
    others = tuple(anomaly for text, anomaly in by_text.items() if text not in shown)
    return Failure(headline=headline, invariant=invariant, step=step, others=others)


def rule_of(anomaly: Anomaly) -> str:
    """Return the rule that ``anomaly`` breaks, with its name if it has one; "" if there is none."""
    name = "linearizability" if anomaly.kind == "nonlinearizable" else anomaly.kind
    rule = rule_broken_by(anomaly.kind)
    if not rule:
        return anomaly.rule
    # A more specific rule is shown with the diagnosis. Without a diagnosis, it is shown here.
    if anomaly.rule and not anomaly.diagnosis:
        return anomaly.rule
    return f"{rule} ({name})"


def diagnosis_of(anomaly: Anomaly) -> str:
    """Return the whole diagnosis of ``anomaly``, which ends by introducing its candidates."""
    return join_sentences(*_diagnosis_sentences(anomaly), _introduce_candidates(anomaly))


def _has_definite_cause(anomaly: Anomaly) -> bool:
    return bool(anomaly.diagnosis) and not anomaly.candidates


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

    first_visible_ns = min(_visible_ns(shown) for shown in (headline, invariant) if shown)
    earlier = (
        step for step in steps if step is not invariant and (step.at or 0) <= first_visible_ns
    )
    return min(earlier, key=by_time, default=None)


def _visible_ns(anomaly: Anomaly) -> int:
    """Return when ``anomaly`` showed, even if a diagnosis has moved its ``at``; 0 if unknown."""
    return anomaly.until or anomaly.at or 0


def _short_name(anomaly: Anomaly) -> str:
    if anomaly.kind == "nonlinearizable" and anomaly.symptom:
        return anomaly.symptom.replace("-", " ")
    return name_of_kind(anomaly.kind)


def _diagnosis_sentences(anomaly: Anomaly) -> list[str]:
    """Return the cause of ``anomaly``, with the rule that the cause breaks if that is another.

    For example: ["n0 voted twice", "but a node may vote only once"].
    """
    cause, *details = anomaly.diagnosis.split(". ")
    return _sentences(cause, _rule_of_diagnosis(anomaly), details)


def _wrong_step_sentences(anomaly: Anomaly) -> list[str]:
    """Tell ``anomaly`` as the cause of a worse one.

    For example: ["the first wrong step: n0 voted twice", "but a node may vote only once"].
    """
    details = anomaly.diagnosis.split(". ")
    step = details.pop(0) if _diagnosis_names_earlier_mistake(anomaly) else anomaly.explanation
    return _sentences(f"the first wrong step: {step}", anomaly.rule or rule_of(anomaly), details)


def _diagnosis_names_earlier_mistake(anomaly: Anomaly) -> bool:
    """Return whether the first wrong step is the one in the diagnosis, and not ``anomaly`` itself.

    For example, n1 commits too much, but its diagnosis names a rule that n0 broke in misleading it.
    """
    if anomaly.severity is Severity.WRONG_STEP:
        return False
    cause, *_ = anomaly.diagnosis.split(". ")
    return bool(cause and _rule_of_diagnosis(anomaly))


def _rule_of_diagnosis(anomaly: Anomaly) -> str:
    """Return the rule that the diagnosis names, or "" if that is shown anyway."""
    return anomaly.rule if anomaly.rule != rule_of(anomaly) else ""


def _sentences(cause: str, rule: str, details: list[str]) -> list[str]:
    sentences = (*cause.split(". "), f"but {rule}" if rule else "", *details)
    return [sentence for sentence in sentences if sentence]


def _introduce_candidates(anomaly: Anomaly) -> str:
    match anomaly.candidates:
        case ():
            return ""
        case (_,):
            return "nothing shows whether this fault is the cause"
        case _:
            return "nothing shows which of these faults, if any, is the cause"
