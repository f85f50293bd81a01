from __future__ import annotations

import pytest

from hearsay.checker.verdicts.reasons import Reason, group_reasons, reasons_of
from hearsay.histories.calls.call import Failed, Indeterminate, Ok, Outcome, Read
from hearsay.histories.history import History
from hearsay.histories.op import Op
from tests.ops import op_of


def op(index: int, outcome: Outcome) -> Op:
    return op_of(index, index, Read("x"), outcome, (index, index))


def test_the_most_frequent_reasons_come_first_and_answers_have_none() -> None:
    outcomes: tuple[Outcome, ...] = (
        Failed("NOREPLICAS"),
        Indeterminate("no answer in 2 s"),
        Ok(None),
        Indeterminate("no answer in 2 s"),
    )
    history = History.of(op(index, outcome) for index, outcome in enumerate(outcomes))
    assert reasons_of(history) == (
        Reason("unknown", "no answer in 2 s", 2),
        Reason("failed", "NOREPLICAS", 1),
    )


def test_numbers_and_addresses_do_not_tell_reasons_apart() -> None:
    reasons = (
        Reason("failed", "no connection to 127.0.0.1:4711 (errno 111)", 2),
        Reason("failed", "no connection to 127.0.0.1:4712 (errno 111)", 3),
        Reason("unknown", "object at 0x7f00dead", 1),
        Reason("unknown", "object at 0x7f00beef", 1),
        Reason("unknown", "no connection to 127.0.0.1:4711 (errno 111)", 1),
    )
    joined = group_reasons(reasons)
    assert joined == (
        Reason("failed", "no connection to … (errno 111)", 5),
        Reason("unknown", "object at …", 2),
        Reason("unknown", "no connection to 127.0.0.1:4711 (errno 111)", 1),
    )
    assert group_reasons((*joined, reasons[0]))[0].count == 7


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("HTTP {}", 2),
        ("status_code={}", 2),
        ("Error {}: try again", 2),
        ("({}, '')", 2),
        ("no answer in {} ms", 1),
        ("error: {}.5 s is too late", 1),
        ("error {}abc0123def", 1),
    ],
)
def test_a_status_code_tells_reasons_apart(text: str, count: int) -> None:
    reasons = (Reason("failed", text.format(number), 1) for number in (429, 503))
    assert len(group_reasons(reasons)) == count
