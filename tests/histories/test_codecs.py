"""The entries of other tools' histories are translated to calls, form by form."""

from __future__ import annotations

import pytest

from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.histories.call import (
    Acquire,
    Add,
    Append,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    Ok,
    Poll,
    Put,
    Read,
    Release,
    Remove,
    Send,
    Transfer,
    Txn,
    Write,
)
from hearsay.histories.formats.codec import Codec, Exchange, LeftOut, Reading, Unreadable
from hearsay.histories.formats.codecs.any import NilIsAbsent
from hearsay.histories.formats.codecs.banks import Banks
from hearsay.histories.formats.codecs.containers import Lists, Queues, Sets
from hearsay.histories.formats.codecs.counters import Counters, Identifiers, Locks
from hearsay.histories.formats.codecs.echoes import Echoes
from hearsay.histories.formats.codecs.logs import OffsetLogs
from hearsay.histories.formats.codecs.orders import Presence, Subkeys
from hearsay.histories.formats.codecs.registers import Registers, Texts
from hearsay.histories.formats.codecs.transactions import ANY_STORE, LISTS, REGISTERS
from hearsay.histories.formats.codecs.versions import Versions
from hearsay.histories.formats.entry import Data, HistoryEntry
from hearsay.histories.values import freeze

PUT = Put("register", "a", 3)
ECHO = Txn("echo", (Write("echo", "a"), Read("echo")))
Asked = tuple[str, Data, str, Data]
"""A call: its function, its argument, how it ended, and the answer."""


def readings(codec: Codec, *calls: Asked) -> list[Reading]:
    """Parse ``calls`` with ``codec``, as if process 0 had made them in turn; return the results."""
    entries = [
        HistoryEntry(number=2 * at + end, process=0, type=kind, f=f, value=value)
        for at, (f, given, ended, answered) in enumerate(calls)
        for end, (kind, value) in enumerate((("invoke", given), (ended, answered)))
    ]
    suited = codec.suited_to(entries)
    pairs = zip(entries[::2], entries[1::2], strict=True)
    return [reading for pair in pairs for reading in suited.read(*pair)]


@pytest.mark.parametrize(
    ("codec", "asked", "expected"),
    [
        (Registers(), ("get", None, "ok", 3), Exchange(Read("register"), Ok(3))),
        (Registers(), ("put", 3, "ok", 3), Exchange(Write("register", 3), Ok())),
        (
            Registers(),
            ("cas", [1, 2], "ok", [1, 2]),
            Exchange(CompareAndSet("register", 1, 2), Ok(1)),
        ),
        (
            Registers(),
            ("write", {"b": 1, "a": ["x"]}, "ok", None),
            Exchange(Write("register", freeze({"a": ["x"], "b": 1})), Ok()),
        ),
        (Texts(), ("append", "a", "ok", None), Exchange(Append("text", "a"), Ok())),
        (Lists(), ("read", None, "ok", [1, 2]), Exchange(Read("list"), Ok((1, 2)))),
        (Sets(), ("broadcast", 3, "ok", None), Exchange(Add("set", 3), Ok())),
        (Sets(), ("remove", 3, "ok", False), Exchange(Remove("set", 3), Ok(False))),
        (Sets(), ("contains", 3, "ok", True), Exchange(Contains("set", 3), Ok(True))),
        (Queues(), ("push", "a", "ok", "a"), Exchange(Enqueue("queue", "a"), Ok())),
        (Queues(), ("pop", None, "ok", 3), Exchange(Dequeue("queue"), Ok(3))),
        (Queues(), ("dequeue", None, "ok", None), Exchange(Dequeue("queue"), Ok())),
        (Counters(), ("add", 2, "ok", 2), Exchange(Increment("counter", 2), Ok())),
        (Counters(), ("increment", None, "ok", 5), Exchange(Increment("counter", 1), Ok(5))),
        (Counters(), ("dec", 2, "ok", 2), Exchange(Increment("counter", -2), Ok())),
        (
            Counters(),
            ("read", None, "ok", {"x": 1, "y": 0}),
            Exchange(Txn("", (Read("x"), Read("y"))), Ok(1, 0)),
        ),
        (Locks(), ("lock", None, "ok", 17), Exchange(Acquire("lock", 0), Ok(17))),
        (Locks(), ("acquire", 2, "ok", 2), Exchange(Acquire("lock", 0, 2), Ok())),
        (
            Locks(),
            ("acquire", None, "ok", {"fence": 7}),
            Exchange(Acquire("lock", 0), Ok(7)),
        ),
        (Locks(), ("release", None, "ok", None), Exchange(Release("lock", 0), Ok())),
        (Identifiers(), ("generate", None, "ok", "a-1"), Exchange(GenerateId("ids"), Ok("a-1"))),
        (
            Banks(),
            ("transfer", {"from": 1, "to": 2, "amount": 3}, "ok", None),
            Exchange(Transfer("", "1", "2", 3), Ok()),
        ),
        (
            Banks(),
            ("read", None, "ok", {0: 10, 1: None}),
            Exchange(Txn("", (Read("0"), Read("1"))), Ok(10, None)),
        ),
        (
            REGISTERS,
            ("read", [["r", "x", None], ["w", "y", 1]], "ok", [["r", "x", 4], ["w", "y", 1]]),
            Exchange(Txn("", (Read("x"), Write("y", 1))), Ok(4)),
        ),
        (
            LISTS,
            ("", [["append", 1, 2], ["r", 1, None]], "ok", [["append", 1, 2], ["r", 1, [7, 2]]]),
            Exchange(Txn("", (Append("1", 2), Read("1"))), Ok((7, 2))),
        ),
        (
            LISTS,
            ("txn", [["r", 1, None]], "ok", [["r", 1, None]]),
            Exchange(Txn("", (Read("1"),)), Ok(())),
        ),
        (
            LISTS,
            ("insert", [5, [None, 7]], "ok", [5, [None, 7]]),
            Exchange(Txn("", (Read("5.a"), Read("5.b"), Append("5.b", 7))), Ok((), ())),
        ),
        (Versions(), ("put", ["a", 3], "ok", ["a", 3]), Exchange(PUT, Ok(True))),
        (Versions(), ("get", None, "ok", ["a", 3]), Exchange(Read("register"), Ok(("a", 3)))),
        (Versions(), ("get", None, "ok", None), Exchange(Read("register"), Ok(None))),
        (
            Versions(),
            ("put", {"Value": "a", "Version": 3}, "ok", {"Err": "ErrVersion"}),
            Exchange(PUT, Ok(False)),
        ),
        (
            Versions(),
            ("put", {"value": "a", "version": 3}, "ok", {"err": "ErrMaybe"}),
            Exchange(PUT, Ok()),
        ),
        (Echoes(), ("echo", "a", "ok", "b"), Exchange(ECHO, Ok("b"))),
        (Echoes(), ("echo", "a", "ok", {"echo": "b"}), Exchange(ECHO, Ok("b"))),
        (
            OffsetLogs(),
            ("send", [["send", 7, "a"]], "ok", [["send", 7, [4, "a"]]]),
            Exchange(Txn("", (Send("7", "a"),)), Ok(4)),
        ),
        (
            OffsetLogs(),
            ("send", ["x", "a"], "ok", ["x", [None, "a"]]),
            Exchange(Txn("", (Send("x", "a"),)), Ok(None)),
        ),
        (
            OffsetLogs(),
            ("poll", [["poll"]], "ok", [["poll", {"x": [[4, "a"], [5, "b"]]}]]),
            Exchange(Txn("", (Poll("x"),)), Ok((4, "a", 5, "b"))),
        ),
        (OffsetLogs(), ("poll", None, "ok", {}), Exchange(Txn("", ()), Ok())),
        (
            Subkeys(),
            ("read", None, "ok", [3, [None, "3_1", "3_0"]]),
            Exchange(Txn("", (Read("3.2"), Read("3.1"), Read("3.0"))), Ok(None, 1, 1)),
        ),
    ],
)
def test_a_function_is_a_call(codec: Codec, asked: Asked, expected: Exchange) -> None:
    assert readings(codec, asked) == [expected]
    f, given, _, _ = asked
    for kind, outcome in (("fail", Failed("failed")), ("info", Indeterminate("no reason given"))):
        (ended,) = readings(codec, (f, given, kind, None))
        assert isinstance(ended, Exchange)
        assert ended.outcome == outcome


@pytest.mark.parametrize(
    ("codec", "answer"),
    [
        (Registers(), None),
        (Texts(), None),
        (Counters(), None),
        (Counters(), "many"),
        (Banks(), None),
        (Banks(), 5),
        (Presence(), 5),
        (Versions(), 5),
        (Subkeys(), 5),
    ],
)
def test_a_read_that_tells_nothing_is_left_out_and_says_why(codec: Codec, answer: Data) -> None:
    (reading,) = readings(codec, ("read", None, "ok", answer))
    assert isinstance(reading, LeftOut)
    assert reading.reason.startswith(("reads that answered nil", "reads whose answer is not"))


def test_a_read_of_nil_counts_where_nil_means_that_nothing_was_there() -> None:
    found = readings(NilIsAbsent(Registers()), ("read", None, "ok", None))
    assert found == [Exchange(Read("register"), Ok(None))]


def test_independent_keys_are_seen_where_every_value_is_a_pair() -> None:
    assert readings(
        Registers(),
        ("write", [7, 1], "ok", [7, 1]),
        ("cas", [8, [1, 2]], "fail", [8, [1, 2]]),
        ("read", [7, None], "ok", [7, 1]),
    ) == [
        Exchange(Write("7", 1), Ok()),
        Exchange(CompareAndSet("8", 1, 2), Failed("failed")),
        Exchange(Read("7"), Ok(1)),
    ]
    plain = readings(Registers(), ("write", [7, 1], "ok", [7, 1]), ("read", None, "fail", None))
    assert plain[0] == Exchange(Write("register", freeze([7, 1])), Ok())


def test_a_drain_is_as_many_dequeues_as_it_answers() -> None:
    taken = readings(Queues(), ("drain", None, "ok", [5, 6]))
    assert taken == [Exchange(Dequeue("queue"), Ok(5)), Exchange(Dequeue("queue"), Ok(6))]


def test_a_read_of_what_is_there_is_a_snapshot_of_all_that_is_written() -> None:
    snapshot = Txn("9", (Read("9.1"), Read("9.2")))
    assert readings(
        Presence(),
        ("write", [9, 1], "ok", [9, 1]),
        ("write", [9, 2], "info", [9, 2]),
        ("read", [9, None], "ok", [9, [2]]),
    ) == [
        Exchange(Write("9.1", 1), Ok()),
        Exchange(Write("9.2", 1), Indeterminate("no reason given")),
        Exchange(snapshot, Ok(None, 1)),
    ]


@pytest.mark.parametrize(
    ("codec", "asked", "problem"),
    [
        (Registers(), ("cas", 3, "ok", 3), "needs two values"),
        (
            Registers(),
            ("enqueue", 3, "ok", 3),
            "if it is another name for one of these, use --rename enqueue=NAME",
        ),
        (Sets(), ("contains", 3, "ok", 3), "true or false"),
        (Sets(), ("read", None, "ok", 3), "must return a collection, not 3"),
        (Counters(), ("add", "x", "ok", "x"), "not a whole number"),
        (Identifiers(), ("generate", None, "ok", None), "new identifier"),
        (Banks(), ("transfer", 3, "ok", 3), ":from, :to and :amount"),
        (REGISTERS, ("txn", 3, "ok", 3), "needs steps like"),
        (Versions(), ("put", "a", "ok", "a"), "the key's expected version"),
        (Versions(), ("put", ["a", "b"], "ok", None), "not a whole number"),
        (Echoes(), ("read", 3, "ok", 3), "not an operation of this test"),
        (OffsetLogs(), ("txn", 3, "ok", 3), "needs steps like"),
        (OffsetLogs(), ("txn", [["r", 1, None]], "ok", None), "not a possible step"),
        (OffsetLogs(), ("poll", None, "ok", {"x": 3}), "must return pairs"),
        (REGISTERS, ("txn", [["append", 1, 2]], "ok", None), "[:w key value]"),
        (LISTS, ("txn", [["r", 1, None]], "ok", [["r", 2, None]]), "different steps"),
    ],
)
def test_entry_that_such_a_test_does_not_write_is_an_error(
    codec: Codec, asked: Asked, problem: str
) -> None:
    with pytest.raises(Unreadable) as raised:
        readings(codec, asked)
    assert problem in raised.value.problem


def test_every_model_has_a_form_that_makes_only_calls_that_it_knows() -> None:
    assert CODECS.keys() == MODELS.keys()
    assert CODECS["key-value-store"] is ANY_STORE


def test_a_consumer_reads_on_from_its_last_poll_that_counted() -> None:
    def polled(*offsets: int) -> Data:
        return [["poll", {"x": [[offset, str(offset)] for offset in offsets]}]]

    def starts(*calls: Asked) -> list[int | None]:
        steps = [
            step
            for reading in readings(OffsetLogs(), *calls)
            if isinstance(reading, Exchange) and isinstance(reading.call, Txn)
            for step in reading.call.micro
        ]
        return [step.start for step in steps if isinstance(step, Poll)]

    first, aborted, again = (
        ("poll", None, "ok", polled(0, 1)),
        ("poll", None, "fail", polled(2, 3)),
        ("poll", None, "ok", polled(2, 3)),
    )
    assert starts(first, aborted, again, again) == [None, 2, 2, 4]
    assert starts(first, ("assign", ["x", "y"], "ok", ["x", "y"]), again) == [None, 2]
    assert starts(first, ("assign", ["y"], "ok", ["y"]), again) == [None, None]
    # A subscriber may be assigned other logs between any two polls.
    assert starts(first, ("subscribe", ["x"], "ok", ["x"]), again, again) == [None, None, None]


def test_aborted_transaction_keeps_its_polls_and_loses_its_sends() -> None:
    sent: Data = ["send", "x", 1]
    seen: Data = ["poll", {"y": [[0, 2]]}]
    assert readings(OffsetLogs(), ("txn", [sent, ["poll"]], "fail", [sent, seen])) == [
        Exchange(Txn("", (Send("x", 1), Poll("y"))), Failed("failed", partial=(None, (0, 2))))
    ]


def test_versions_may_come_with_their_keys() -> None:
    calls: tuple[Asked, ...] = (
        ("put", ["k", ["a", 3]], "ok", ["k", ["a", 3]]),
        ("get", ["k", None], "ok", ["k", ["a", 4]]),
    )
    beside: tuple[Asked, ...] = (
        ("put", ["k", "a", 3], "ok", ["k", "a", 3]),
        ("get", "k", "ok", ["k", "a", 4]),
    )
    named: tuple[Asked, ...] = (
        ("put", {"key": "k", "value": "a", "version": 3}, "ok", None),
        ("get", {"key": "k"}, "ok", {"value": "a", "version": 4}),
    )
    for each in (calls, beside, named):
        assert readings(Versions(), *each) == [
            Exchange(Put("k", "a", 3), Ok(True)),
            Exchange(Read("k"), Ok(("a", 4))),
        ]
