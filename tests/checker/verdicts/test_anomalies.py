from __future__ import annotations

import pytest

from hearsay.checker.raft.violations import Invariant
from hearsay.checker.transactions.consistency_models import RULES_OUT
from hearsay.checker.verdicts.anomalies import (
    caption_of,
    headline_of,
    title_of,
)
from hearsay.checker.verdicts.kinds import KINDS, kind_named
from hearsay.checker.verdicts.proofs import Operations, Transactions
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.text.notation_parser import parse_history


@pytest.mark.parametrize("kind", [*RULES_OUT, *(invariant.kind for invariant in Invariant)])
def test_every_anomaly_of_transactions_and_every_invariant_has_its_rule_in_words(kind: str) -> None:
    assert kind_named(kind).rule, "say in checker/verdicts/kinds.py which rule this breaks"


def test_every_rule_is_worded_as_an_obligation() -> None:
    rules = (kind.rule for kind in KINDS.values() if kind.rule)
    findings = [rule for rule in rules if not {"must", "may"} & set(rule.split())]
    assert findings == [], 'use "must" or "may only", or the rule reads like a finding'


def test_an_anomaly_in_real_time_says_so() -> None:
    assert kind_named("G-single-realtime").rule.startswith(kind_named("G-single").rule)
    assert kind_named("G-single-realtime").rule != kind_named("G-single").rule


def test_of_an_unknown_kind_nothing_is_reported() -> None:
    assert kind_named("ghost").rule == ""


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
        (Anomaly("G0", "", proof=Transactions((0,))), "These transactions prove it"),
        (
            Anomaly("G0", "", proof=Transactions((0,), given="A")),
            "These transactions show it, given A",
        ),
        (
            Anomaly("not safe", "", proof=Operations((0,), given="A")),
            "These operations show it, given A",
        ),
        (
            Anomaly("own", "", proof=Operations((0,), given="A", is_complete=False)),
            "These operations show it, given A",
        ),
        (Anomaly("counter-out-of-bounds", ""), "These operations show it, given all increments"),
        (
            Anomaly("not safe", "", symptom="value-from-nowhere"),
            "These operations show it, given that no other operation had written what was read",
        ),
    ],
)
def test_a_caption_says_what_else_the_proof_needs(anomaly: Anomaly, caption: str) -> None:
    assert caption_of(anomaly) == caption


def test_a_kind_is_named_as_people_say_it() -> None:
    titles = [title_of(Anomaly(kind, "")) for kind in ("nonlinearizable", "G0", "own")]
    assert titles == ["not linearizable", "G0", "own"]


def test_an_anomaly_has_the_source_of_its_kind_unless_it_names_one() -> None:
    assert Anomaly("G1c-realtime", "").source == "Adya 1999"
    assert Anomaly("G1c", "", source="our design").source == "our design"
    assert Anomaly("own", "").source == ""


def test_a_user_may_give_operations_or_their_indices_and_lists_for_tuples() -> None:
    ops = parse_history("0: write x 1 [0, 1]\n0: read x -> 2 [2, 3]").ops
    by_ops = Anomaly("own", "", ops=ops[::-1], details=["a"], nodes=["n0"])
    by_indices = Anomaly("own", "", evidence=(0, 1), details=("a",), nodes=("n0",))
    assert {by_ops} == {by_indices}
    assert (by_ops.evidence, by_ops.proof) == ((0, 1), Operations((0, 1)))

    precise = Anomaly("own", "", ops=ops, culprit=1, given="all writes", elements=["2"])
    assert (precise.culprit, precise.given, precise.elements) == (1, "all writes", ("2",))
