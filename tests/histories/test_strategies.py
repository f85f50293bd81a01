"""Tests of the Hypothesis strategies that draw histories.

Every drawn history must be well-formed (see the invariants of ``Op``). Histories that are correct
by construction must be linearizable, while arbitrary ones sometimes are not.
"""

from __future__ import annotations

import pytest
from hypothesis import find, given, settings
from hypothesis import strategies as st

from hearsay.checker.models.register import CasRegister
from hearsay.histories.calls.call import Indeterminate, Ok
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearizable
from tests.history_strategies import KINDS, calls, histories, linearizable_histories, outcomes
from tests.ops import print_history

MODEL = CasRegister()
REGISTER = calls("register", st.just("k0"))


@given(histories())
def test_any_history_can_be_printed_and_read_again(history: History) -> None:
    assert parse_history(print_history(history)) == history


@given(linearizable_histories("register", ops_max=7))
def test_a_history_that_is_right_by_construction_is_linearizable(history: History) -> None:
    for part in history.by_key().values():
        assert is_linearizable(part.ops, MODEL)


@pytest.mark.deep
@pytest.mark.hypothesis
def test_a_history_that_is_not_is_found_and_shrinks_to_one_read() -> None:
    wrong = find(
        histories(REGISTER, ops_max=6),
        lambda history: not is_linearizable(history.ops, MODEL),
        settings=settings(settings.get_profile("quick"), max_examples=500),
    )
    assert len(wrong.ops) == 1


@pytest.mark.hypothesis
@pytest.mark.parametrize("kind", KINDS)
def test_histories_of_every_kind_keep_the_laws_and_have_answered_and_lost_calls(kind: str) -> None:
    seen: set[type] = set()

    @given(linearizable_histories(kind))
    def look(history: History) -> None:
        assert History.of(history.ops) == history
        seen.update(type(op.outcome) for op in history.ops)

    look()
    assert {Ok, Indeterminate} <= seen


@given(st.data())
def test_outcomes_have_the_form_of_answers(data: st.DataObject) -> None:
    call = data.draw(st.sampled_from(KINDS).flatmap(calls))
    outcome = data.draw(outcomes(call))
    assert isinstance(outcome, Ok | Indeterminate) or outcome.reason
