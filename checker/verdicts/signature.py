"""Signatures: what is the same in all failures that show one symptom.

Campaigns group by them, known failures name them, and shrinking keeps them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from hearsay.checker.verdicts.verdict import Anomaly, Invalid, Verdict, by_importance


class Signature(NamedTuple):
    """A checker's name, with the ``kind`` and the ``symptom`` of one of its anomalies.

    It is written "CHECKER: KIND: SYMPTOM", or "CHECKER: KIND" if the kind says it all.
    """

    checker: str
    kind: str
    symptom: str = ""

    def __str__(self) -> str:
        return ": ".join(filter(None, self))

    @property
    def without_symptom(self) -> str:
        """Return "CHECKER: KIND", which stands for all symptoms of the kind."""
        return f"{self.checker}: {self.kind}"


def signature_of(checker: str, anomaly: Anomaly) -> Signature:
    return Signature(checker, anomaly.kind, anomaly.symptom)


def by_signature(verdicts: Mapping[str, Verdict]) -> dict[Signature, list[Anomaly]]:
    """Return all anomalies by their signature, both in the order of ``by_importance``."""
    pairs: list[tuple[str, Anomaly]] = []
    for checker, verdict in verdicts.items():
        if isinstance(verdict, Invalid):
            pairs += [(checker, anomaly) for anomaly in verdict.anomalies]

    found: dict[Signature, list[Anomaly]] = {}
    for checker, anomaly in sorted(pairs, key=lambda pair: by_importance(pair[1])):
        found.setdefault(signature_of(checker, anomaly), []).append(anomaly)
    return found


def signatures(verdicts: Mapping[str, Verdict]) -> tuple[str, ...]:
    """Return the signatures of ``verdicts`` as texts, that of the headline first."""
    return tuple(map(str, by_signature(verdicts)))
