"""A verdict says how many written keys no final read has covered."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hearsay.base.units import Nanos
from hearsay.checker.verdicts.unread_keys import with_unread_keys
from hearsay.checker.verdicts.verdict import Valid
from hearsay.histories.op import FOREVER
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.verdicts.verdicts import valid

WRITE = "0: write x 1 [0, 1]"
READ_OTHER = "1: read y -> nil [10, 11]"


@pytest.mark.parametrize(
    ("lines", "final_from", "unread"),
    [
        pytest.param([WRITE, READ_OTHER], 10, 1, id="another key is read"),
        pytest.param([WRITE, "1: read x -> 1 [10, 11]"], 10, 0, id="it is read"),
        pytest.param([WRITE, "2: read x -> 1 [9, 11]", READ_OTHER], 10, 1, id="too early"),
        pytest.param([WRITE, "1: read x: failed [10, 11]"], 10, 1, id="the read fails"),
        pytest.param(["0: write x 1: unknown [0, ?]", READ_OTHER], 10, 1, id="maybe written"),
        pytest.param(["0: write x 1: failed [0, 1]", READ_OTHER], 10, 0, id="not written"),
        pytest.param(["0: read x -> nil [0, 1]", READ_OTHER], 10, 0, id="only read"),
        pytest.param([WRITE, "1: txn { read y; write y 1 } -> nil [10, 11]"], 10, 0, id="no reads"),
        pytest.param([WRITE, READ_OTHER], FOREVER, 0, id="the run was cut short"),
    ],
)
def test_written_keys_without_a_final_read_are_counted(
    lines: list[str], final_from: int, unread: int
) -> None:
    history = replace(parse_history("\n".join(lines)), last_reads_from=Nanos(final_from))
    note = "left out: written keys without a final read (1)" if unread else ""
    verdict = with_unread_keys(valid(), history)
    assert isinstance(verdict, Valid)
    assert verdict.note == note
