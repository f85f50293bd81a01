"""Tests of how the entries of other tools' histories are paired into operations."""

from __future__ import annotations

from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.histories.calls.call import Append, Dequeue, Enqueue, Read, Txn, Write
from hearsay.histories.formats.assembly import NO_ORDER_NOTE, NOT_CALLS, assemble
from hearsay.histories.formats.codec import CodecError
from hearsay.histories.formats.codecs.containers import QueueCodec
from hearsay.histories.formats.codecs.registers import RegisterCodec
from hearsay.histories.formats.codecs.transactions import LIST_TXNS
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.formats.transcript import Transcript
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER

Entry = tuple[int, str, str, Data]


def entries(*lines: Entry, times: Iterable[int | None] = ()) -> Transcript:
    """Make a history entry from each (process, type, function, value) tuple."""
    given = dict(enumerate(times))
    return Transcript(
        [
            HistoryEntry(
                number=at, process=process, type=kind, f=f, value=value, time=given.get(at)
            )
            for at, (process, kind, f, value) in enumerate(lines)
        ]
    )


def test_a_process_that_goes_on_after_an_unknown_outcome_leaves_that_call_behind() -> None:
    # The call may still take effect while the process makes its next one.
    made = assemble(
        entries(
            *((7, "invoke", "write", 1), (7, "info", "write", 1)),
            *((7, "invoke", "read", None), (7, "ok", "read", 2)),
            *((7, "invoke", "write", 3), (7, "ok", "write", 3)),
        ),
        RegisterCodec(),
    )
    ops = made.history.ops
    assert [(op.process, op.session, op.completed == FOREVER) for op in ops] == [
        (8, 7, True),
        (7, 7, False),
        (7, 7, False),
    ]
    assert History.of(ops) == made.history


def test_a_drain_is_dequeues_at_any_time_while_it_went_on() -> None:
    taken: Data = [5, 6]
    made = assemble(
        entries(
            *((1, "invoke", "enqueue", 5), (1, "ok", "enqueue", 5), (0, "invoke", "drain", None)),
            *((1, "invoke", "enqueue", 6), (1, "ok", "enqueue", 6), (0, "ok", "drain", taken)),
            *((0, "invoke", "drain", None), (0, "fail", "drain", None)),
        ),
        QueueCodec(),
    )
    spans: object = [(op.process, op.call, op.invoked, op.completed) for op in made.history.ops]
    assert spans == [
        (1, Enqueue("queue", 5), 0, 1),
        (0, Dequeue("queue"), 2, 5),
        (2, Dequeue("queue"), 2, 5),
        (3, Dequeue("queue"), 2, 5),
        (1, Enqueue("queue", 6), 3, 4),
        (0, Dequeue("queue"), 6, 7),
    ]


def test_a_remark_that_ends_no_call_is_counted() -> None:
    made = assemble(
        entries(
            *((0, "invoke", "read", None), (0, "ok", "read", None)),
            *((1, "invoke", "write", 5), (1, "ok", "write", 5), (1, "info", "log", None)),
        ),
        RegisterCodec(),
    )
    assert [op.call for op in made.history.ops] == [Write("register", 5)]
    assert made.left_out == ((NOT_CALLS, 1), ("reads that answered nil", 1))


@pytest.mark.parametrize(
    ("lines", "problem", "field"),
    [
        (
            ((0, "invoke", "read", None), (0, "invoke", "read", None)),
            "process 0 calls again before its last call has ended",
            "process",
        ),
        (
            ((0, "invoke", "read", None), (0, "ok", "write", 1)),
            "is 'write', but the call that it completes is 'read'",
            "f",
        ),
        *(
            (((0, "invoke", "read", None), (1, kind, "write", 1)), "has no call", "type")
            for kind in ("ok", "fail", "info")
        ),
    ],
)
def test_entries_that_do_not_fit_each_other_are_refused(
    lines: tuple[tuple[int, str, str, Data], ...], problem: str, field: str
) -> None:
    with pytest.raises(CodecError, match=problem) as caught:
        assemble(entries(*lines), RegisterCodec())
    assert (caught.value.entry.number, caught.value.field) == (1, field)


def test_lone_completions_are_calls_without_an_order_between_clients() -> None:
    steps: list[Data] = [["append", "a", 1], ["r", "b", [7]]]
    lines = (0, "ok", "", steps), (1, "ok", "", steps), (0, "ok", "", steps)
    made = assemble(entries(*lines), LIST_TXNS)
    assert [(op.process, op.invoked, op.completed) for op in made.history.ops] == [
        *((0, 0, 0), (1, 0, 0), (0, 0, 0))
    ]
    assert made.history.ops[0].call == Txn("", (Append("a", 1), Read("b")))
    assert (made.notes, made.timed) == ((NO_ORDER_NOTE,), False)
    timed = assemble(entries(*lines, times=(10, 20, 30)), LIST_TXNS)
    # Each call began at some unknown time after the previous one of its process had ended.
    assert [(op.process, op.invoked, op.completed) for op in timed.history.ops] == [
        *((0, 0, 10), (1, 0, 20), (0, 10, 30))
    ]


@given(
    st.lists(
        st.tuples(st.integers(0, 3), st.sampled_from(("ok", "fail", "info")), st.integers(0, 50)),
        max_size=20,
    )
)
def test_whatever_is_read_keeps_the_laws_of_a_history(steps: list[tuple[int, str, int]]) -> None:
    clocks, calling = dict.fromkeys(range(4), 0), dict.fromkeys(range(4), False)
    lines: list[tuple[int, str, str, Data]] = []
    times: list[int] = []
    for process, ending, later in steps:
        clocks[process] += later
        times.append(clocks[process])
        lines.append((process, ending if calling[process] else "invoke", "read", 5))
        calling[process] = not calling[process]
    for known in ((), times):
        made = assemble(entries(*lines, times=known), RegisterCodec())
        assert History.of(made.history.ops) == made.history
