from __future__ import annotations

import pytest

from hearsay.checker.raft.violations import Invariant
from hearsay.checker.transactions.consistency_models import RULES_OUT
from hearsay.checker.verdicts.anomalies import (
    _RULES,
    caption_of,
    headline_of,
    name_of_kind,
    rule_broken_by,
)
from hearsay.checker.verdicts.verdict import Anomaly


@pytest.mark.parametrize("kind", [*RULES_OUT, *(invariant.kind for invariant in Invariant)])
def test_every_anomaly_of_transactions_and_every_invariant_has_its_rule_in_words(kind: str) -> None:
    assert rule_broken_by(kind), "say in checker/verdicts/anomalies.py which rule this breaks"


def test_every_rule_is_worded_as_an_obligation() -> None:
    findings = [rule for rule in _RULES.values() if not {"must", "may"} & set(rule.split())]
    assert findings == [], 'use "must" or "may only", or the rule reads like a finding'


def test_an_anomaly_in_real_time_says_so() -> None:
    assert rule_broken_by("G-single-realtime").startswith(rule_broken_by("G-single"))
    assert rule_broken_by("G-single-realtime") != rule_broken_by("G-single")


def test_of_an_unknown_kind_nothing_is_reported() -> None:
    assert rule_broken_by("ghost") == ""


@pytest.mark.parametrize(
    ("explanation", "brief", "headline"),
    [
        ("n0 forgot its term", "", "n0 forgot its term"),
        ("a long story", "stale read", "Stale read"),
    ],
)
def test_a_headline_says_only_what_happened(explanation: str, brief: str, headline: str) -> None:
    assert headline_of(Anomaly("G0", explanation, headline=brief)) == headline


@pytest.mark.parametrize(
    ("anomaly", "caption"),
    [
        (Anomaly("G0", ""), "These operations alone prove it"),
        (Anomaly("G0", "", has_legend=True), "These transactions prove it"),
        (Anomaly("G0", "", has_legend=True, given="A"), "These transactions show it, given A"),
        (Anomaly("not safe", "", given="A"), "These operations show it, given A"),
        (Anomaly("own", "", is_proof=False, given="A"), "These operations show it, given A"),
        (Anomaly("counter-out-of-bounds", ""), "These operations show it, given all increments"),
        (
            Anomaly("not safe", "", symptom="garbage-read"),
            "These operations show it, given that no other operation had written what was read",
        ),
    ],
)
def test_a_caption_says_what_else_the_proof_needs(anomaly: Anomaly, caption: str) -> None:
    assert caption_of(anomaly) == caption


def test_a_kind_is_named_as_people_say_it() -> None:
    assert (name_of_kind("nonlinearizable"), name_of_kind("G0")) == ("not linearizable", "G0")
