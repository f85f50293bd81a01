"""Tell the anomalies of an invalid verdict as one failure: its harm, its rule and its cause.

The console, the report, a campaign's summaries and the generated tests all show a ``Failure``.
"""

from __future__ import annotations

from msgspec import Struct

from hearsay.checker.anomalies import rule_broken_by
from hearsay.checker.severity import Severity
from hearsay.checker.verdict import Anomaly, Invalid, by_time
from hearsay.histories.formatting import join_sentences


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
    def broken(self) -> Anomaly:
        """Return the anomaly whose rule is shown."""
        return self.invariant or self.headline

    @property
    def diagnosis(self) -> str:
        """Return the cause in sentences, without the last full stop; "" if it is unknown."""
        sentences = [it for anomaly in self.leading[::-1] for it in anomaly.diagnosis.split(". ")]
        if (step := self.step) is not None:
            sentences[:0] = (f"the first wrong step: {step.explanation}", f"but {rule_of(step)}")
        return join_sentences(*dict.fromkeys(sentences))


def failure_of(verdict: Invalid) -> Failure:
    """Sort the anomalies of ``verdict``, which must come from ``combine``, into their roles."""
    firsts: dict[tuple[str, str, Severity], Anomaly] = {}
    for anomaly in verdict.anomalies:
        firsts.setdefault((anomaly.kind, anomaly.symptom, anomaly.severity), anomaly)
    headline, *rest = firsts.values()
    rules = [it for it in rest if it.severity in (Severity.RAFT_PROPERTY, Severity.INVARIANT)]
    invariant = rules[0] if rules and headline.severity < Severity.RAFT_PROPERTY else None
    # The audits see every step, so an invariant can at best be broken in the same one.
    audits = [it for it in rest if it.severity is Severity.WRONG_STEP]
    shown_ns = min(it.until or it.at or 0 for it in (headline, invariant) if it)
    earlier = (it for it in audits or rules if it is not invariant and (it.at or 0) <= shown_ns)
    step = min(earlier, key=by_time, default=None)
    # A write that may or may not have come back adds nothing to one of the same kind that did.
    kinds = {(it.kind, it.symptom) for it in (headline, invariant, step) if it}
    others = (
        it
        for it in rest
        if it not in (invariant, step)
        if it.severity is not Severity.MISSED_WRITE or (it.kind, it.symptom) not in kinds
    )
    return Failure(headline=headline, invariant=invariant, step=step, others=tuple(others))


def rule_of(anomaly: Anomaly) -> str:
    """Return the rule that ``anomaly`` breaks, with its name if it has one; "" if there is none."""
    name = "linearizability" if anomaly.kind == "nonlinearizable" else anomaly.kind
    rule = rule_broken_by(anomaly.kind)
    return anomaly.rule or (rule and f"{rule} ({name})")
