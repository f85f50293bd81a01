from __future__ import annotations

import pytest

from hearsay.checker.anomalies import _RULES, headline_of, rule_broken_by
from hearsay.checker.consistency_models import RULES_OUT
from hearsay.checker.raft.violations import Invariant
from hearsay.checker.verdict import Anomaly


@pytest.mark.parametrize("kind", [*RULES_OUT, *(each.kind for each in Invariant)])
def test_every_anomaly_of_transactions_and_every_invariant_has_its_rule_in_words(kind: str) -> None:
    assert rule_broken_by(kind), "say in checker/anomalies.py which rule this breaks"


def test_every_rule_is_worded_as_an_obligation() -> None:
    findings = [rule for rule in _RULES.values() if not {"must", "may"} & set(rule.split())]
    assert findings == [], 'use "must" or "may only", or the rule reads like a finding'


def test_an_anomaly_in_real_time_says_so() -> None:
    assert rule_broken_by("G-single-realtime").startswith(rule_broken_by("G-single"))
    assert rule_broken_by("G-single-realtime") != rule_broken_by("G-single")


def test_of_an_unknown_kind_nothing_is_reported() -> None:
    assert rule_broken_by("ghost") == ""


@pytest.mark.parametrize(
    ("kind", "explanation", "brief", "headline"),
    [
        (
            "terms never go back",
            "n0 restarted in term 0 although it had persisted term 1",
            "",
            "n0 restarted in term 0 although it had persisted term 1 · breaks: terms never go back",
        ),
        ("nonlinearizable", "a long story", "stale read", "Stale read · not linearizable"),
        ("G-cursor", "a lost update", "", "A lost update · G-cursor"),
    ],
)
def test_a_headline_says_what_happened_and_labels_it(
    kind: str, explanation: str, brief: str, headline: str
) -> None:
    anomaly = Anomaly(kind=kind, source="s", evidence=(), explanation=explanation, headline=brief)
    assert str(headline_of(anomaly)) == headline
