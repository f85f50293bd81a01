"""Read diagnoses in tests."""

from __future__ import annotations

from hearsay.checker.verdicts.diagnosis import Diagnosis, sentences_of
from hearsay.checker.verdicts.verdict import Invalid, Verdict
from hearsay.histories.text.formatting import join_sentences


def text_of(diagnosis: Diagnosis) -> str:
    """Return the description of ``diagnosis`` with its remarks."""
    return join_sentences(*sentences_of(diagnosis))


def first_diagnosis(verdict: Verdict) -> Diagnosis:
    assert isinstance(verdict, Invalid)
    return verdict.diagnosis_of(verdict.anomalies[0])
