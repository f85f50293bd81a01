"""The wording of an anomaly: its headline, its rule, and the caption of its proof."""

from __future__ import annotations

from typing import Final

from hearsay.checker.symptoms import FROM_NOWHERE, FROM_THE_FUTURE
from hearsay.checker.verdicts.diagnosis import NO_DIAGNOSIS, Diagnosis
from hearsay.checker.verdicts.kinds import UNWRITTEN, kind_named
from hearsay.checker.verdicts.proofs import Operations, Transactions
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.text.formatting import capitalize

_SYMPTOMS_WITHOUT_ORIGIN: Final = (FROM_NOWHERE, FROM_THE_FUTURE)


def headline_of(anomaly: Anomaly, diagnosis: Diagnosis = NO_DIAGNOSIS) -> str:
    """Return the headline of ``anomaly`` for the terminal, report files and web pages."""
    summary = diagnosis.headline or anomaly.headline or anomaly.explanation
    if anomaly.severity is Severity.RAFT_PROPERTY:  # People know these five by their names.
        return f"{anomaly.kind.capitalize()} is violated: {summary}"
    return capitalize(summary)


def title_of(anomaly: Anomaly) -> str:
    """Return what people call anomalies of this kind."""
    return kind_named(anomaly.kind).title or anomaly.kind


def rule_of(anomaly: Anomaly) -> str:
    """Return the rule that ``anomaly`` breaks, with its name if it has one; "" if there is none."""
    kind = kind_named(anomaly.kind)
    if anomaly.rule or not kind.rule:
        return anomaly.rule
    return f"{kind.rule} ({kind.rule_name or kind.name})"


def premise_of(anomaly: Anomaly) -> str:
    """Return what the proof needs besides its operations, or "" if they are enough."""
    if given := anomaly.given:
        return given
    if isinstance(anomaly.proof, Operations) and not anomaly.proof.is_complete:
        return "the rest of the history"
    if anomaly.symptom in _SYMPTOMS_WITHOUT_ORIGIN:
        return UNWRITTEN
    return kind_named(anomaly.kind).premise


def caption_of(anomaly: Anomaly) -> str:
    """Return the caption for the operations or transactions that show ``anomaly``."""
    are_transactions = isinstance(anomaly.proof, Transactions)
    subject = "These transactions" if are_transactions else "These operations"
    if premise := premise_of(anomaly):
        return f"{subject} show it, given {premise}"
    return f"{subject} prove it" if are_transactions else f"{subject} alone prove it"
