"""The entries of other tools' histories are translated to calls, form by form."""

from __future__ import annotations

import pytest

from hearsay.checker.models.catalogue import CODECS, MODELS
from hearsay.histories.calls.call import (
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
from hearsay.histories.calls.values import freeze
from hearsay.histories.formats.codec import Codec, CodecError, Decoded, DecodedOp, LeftOut
from hearsay.histories.formats.codecs.banks import BankCodec
from hearsay.histories.formats.codecs.containers import ListCodec, QueueCodec, SetCodec
from hearsay.histories.formats.codecs.counters import CounterCodec, LockCodec, UniqueIdCodec
from hearsay.histories.formats.codecs.detect import NilIsAbsent
from hearsay.histories.formats.codecs.echoes import EchoCodec
from hearsay.histories.formats.codecs.logs import KafkaCodec
from hearsay.histories.formats.codecs.orders import PresenceCodec, SubkeyCodec
from hearsay.histories.formats.codecs.registers import RegisterCodec, StringCodec
from hearsay.histories.formats.codecs.transactions import LIST_TXNS, MIXED_TXNS, REGISTER_TXNS
from hearsay.histories.formats.codecs.versions import VersionedRegisterCodec
from hearsay.histories.formats.entry import Data, HistoryEntry

PUT = Put("register", "a", 3)
ECHO = Txn("echo", (Write("echo", "a"), Read("echo")))
ONE_READ: Data = [["r", 1, None]]
Asked = tuple[str, Data, str, Data]
"""A call: its function, its argument, how it ended, and the answer."""


def readings(codec: Codec, *calls: Asked) -> list[Decoded]:
    """Parse ``calls`` with ``codec``, as if process 0 had made them in turn; return the results."""
    entries = [
        HistoryEntry(number=2 * at + end, process=0, type=kind, f=f, value=value)
        for at, (f, given, ended, answered) in enumerate(calls)
        for end, (kind, value) in enumerate((("invoke", given), (ended, answered)))
    ]
    suited = codec.adapt_to(entries)
    pairs = zip(entries[::2], entries[1::2], strict=True)
    return [reading for pair in pairs for reading in suited.read(*pair)]


@pytest.mark.parametrize(
    ("codec", "requested", "expected"),
    [
        (RegisterCodec(), ("get", None, "ok", 3), DecodedOp(Read("register"), Ok(3))),
        (RegisterCodec(), ("put", 3, "ok", 3), DecodedOp(Write("register", 3), Ok())),
        (
            RegisterCodec(),
            ("cas", [1, 2], "ok", [1, 2]),
            DecodedOp(CompareAndSet("register", 1, 2), Ok(1)),
        ),
        (
            RegisterCodec(),
            ("write", {"b": 1, "a": ["x"]}, "ok", None),
            DecodedOp(Write("register", freeze({"a": ["x"], "b": 1})), Ok()),
        ),
        (StringCodec(), ("append", "a", "ok", None), DecodedOp(Append("text", "a"), Ok())),
        (ListCodec(), ("read", None, "ok", [1, 2]), DecodedOp(Read("list"), Ok((1, 2)))),
        (SetCodec(), ("broadcast", 3, "ok", None), DecodedOp(Add("set", 3), Ok())),
        (SetCodec(), ("remove", 3, "ok", False), DecodedOp(Remove("set", 3), Ok(False))),
        (SetCodec(), ("contains", 3, "ok", True), DecodedOp(Contains("set", 3), Ok(True))),
        (QueueCodec(), ("push", "a", "ok", "a"), DecodedOp(Enqueue("queue", "a"), Ok())),
        (QueueCodec(), ("pop", None, "ok", 3), DecodedOp(Dequeue("queue"), Ok(3))),
        (QueueCodec(), ("dequeue", None, "ok", None), DecodedOp(Dequeue("queue"), Ok())),
        (CounterCodec(), ("add", 2, "ok", 2), DecodedOp(Increment("counter", 2), Ok())),
        (CounterCodec(), ("increment", None, "ok", 5), DecodedOp(Increment("counter", 1), Ok(5))),
        (CounterCodec(), ("dec", 2, "ok", 2), DecodedOp(Increment("counter", -2), Ok())),
        (
            CounterCodec(),
            ("read", None, "ok", {"x": 1, "y": 0}),
            DecodedOp(Txn("", (Read("x"), Read("y"))), Ok(1, 0)),
        ),
        (LockCodec(), ("lock", None, "ok", 17), DecodedOp(Acquire("lock", 0), Ok(17))),
        (LockCodec(), ("acquire", 2, "ok", 2), DecodedOp(Acquire("lock", 0, 2), Ok())),
        (
            LockCodec(),
            ("acquire", None, "ok", {"fence": 7}),
            DecodedOp(Acquire("lock", 0), Ok(7)),
        ),
        (LockCodec(), ("release", None, "ok", None), DecodedOp(Release("lock", 0), Ok())),
        (UniqueIdCodec(), ("generate", None, "ok", "a-1"), DecodedOp(GenerateId("ids"), Ok("a-1"))),
        (
            BankCodec(),
            ("transfer", {"from": 1, "to": 2, "amount": 3}, "ok", None),
            DecodedOp(Transfer("", "1", "2", 3), Ok()),
        ),
        (
            BankCodec(),
            ("read", None, "ok", {0: 10, 1: None}),
            DecodedOp(Txn("", (Read("0"), Read("1"))), Ok(10, None)),
        ),
        (
            REGISTER_TXNS,
            ("read", [["r", "x", None], ["w", "y", 1]], "ok", [["r", "x", 4], ["w", "y", 1]]),
            DecodedOp(Txn("", (Read("x"), Write("y", 1))), Ok(4)),
        ),
        (
            LIST_TXNS,
            ("", [["append", 1, 2], ["r", 1, None]], "ok", [["append", 1, 2], ["r", 1, [7, 2]]]),
            DecodedOp(Txn("", (Append("1", 2), Read("1"))), Ok((7, 2))),
        ),
        (
            LIST_TXNS,
            ("txn", ONE_READ, "ok", ONE_READ),
            DecodedOp(Txn("", (Read("1"),)), Ok(())),
        ),
        (
            LIST_TXNS,
            ("insert", [5, [None, 7]], "ok", [5, [None, 7]]),
            DecodedOp(Txn("", (Read("5.a"), Read("5.b"), Append("5.b", 7))), Ok((), ())),
        ),
        (VersionedRegisterCodec(), ("put", ["a", 3], "ok", ["a", 3]), DecodedOp(PUT, Ok(True))),
        (
            VersionedRegisterCodec(),
            ("get", None, "ok", ["a", 3]),
            DecodedOp(Read("register"), Ok(("a", 3))),
        ),
        (
            VersionedRegisterCodec(),
            ("get", None, "ok", None),
            DecodedOp(Read("register"), Ok(None)),
        ),
        (
            VersionedRegisterCodec(),
            ("put", {"Value": "a", "Version": 3}, "ok", {"Err": "ErrVersion"}),
            DecodedOp(PUT, Ok(False)),
        ),
        (
            VersionedRegisterCodec(),
            ("put", {"value": "a", "version": 3}, "ok", {"err": "ErrMaybe"}),
            DecodedOp(PUT, Ok()),
        ),
        (EchoCodec(), ("echo", "a", "ok", "b"), DecodedOp(ECHO, Ok("b"))),
        (EchoCodec(), ("echo", "a", "ok", {"echo": "b"}), DecodedOp(ECHO, Ok("b"))),
        (
            KafkaCodec(),
            ("send", [["send", 7, "a"]], "ok", [["send", 7, [4, "a"]]]),
            DecodedOp(Txn("", (Send("7", "a"),)), Ok(4)),
        ),
        (
            KafkaCodec(),
            ("send", ["x", "a"], "ok", ["x", [None, "a"]]),
            DecodedOp(Txn("", (Send("x", "a"),)), Ok(None)),
        ),
        (
            KafkaCodec(),
            ("poll", [["poll"]], "ok", [["poll", {"x": [[4, "a"], [5, "b"]]}]]),
            DecodedOp(Txn("", (Poll("x"),)), Ok((4, "a", 5, "b"))),
        ),
        (KafkaCodec(), ("poll", None, "ok", {}), DecodedOp(Txn("", ()), Ok())),
        (
            SubkeyCodec(),
            ("read", None, "ok", [3, [None, "3_1", "3_0"]]),
            DecodedOp(Txn("", (Read("3.2"), Read("3.1"), Read("3.0"))), Ok(None, 1, 1)),
        ),
    ],
)
def test_a_function_is_a_call(codec: Codec, requested: Asked, expected: DecodedOp) -> None:
    assert readings(codec, requested) == [expected]
    f, given, _, _ = requested
    for kind, outcome in (("fail", Failed("failed")), ("info", Indeterminate("no reason given"))):
        (ended,) = readings(codec, (f, given, kind, None))
        assert isinstance(ended, DecodedOp)
        assert ended.outcome == outcome


@pytest.mark.parametrize(
    ("codec", "answer"),
    [
        (RegisterCodec(), None),
        (StringCodec(), None),
        (CounterCodec(), None),
        (CounterCodec(), "many"),
        (BankCodec(), None),
        (BankCodec(), 5),
        (PresenceCodec(), 5),
        (VersionedRegisterCodec(), 5),
        (SubkeyCodec(), 5),
    ],
)
def test_a_read_that_shows_nothing_is_left_out_and_says_why(codec: Codec, answer: Data) -> None:
    (reading,) = readings(codec, ("read", None, "ok", answer))
    assert isinstance(reading, LeftOut)
    assert reading.reason.startswith(("reads that answered nil", "reads whose answer is not"))


def test_a_read_of_nil_counts_where_nil_means_that_nothing_was_there() -> None:
    found = readings(NilIsAbsent(RegisterCodec()), ("read", None, "ok", None))
    assert found == [DecodedOp(Read("register"), Ok(None))]


def test_independent_keys_are_seen_where_every_value_is_a_pair() -> None:
    assert readings(
        RegisterCodec(),
        ("write", [7, 1], "ok", [7, 1]),
        ("cas", [8, [1, 2]], "fail", [8, [1, 2]]),
        ("read", [7, None], "ok", [7, 1]),
    ) == [
        DecodedOp(Write("7", 1), Ok()),
        DecodedOp(CompareAndSet("8", 1, 2), Failed("failed")),
        DecodedOp(Read("7"), Ok(1)),
    ]
    plain = readings(RegisterCodec(), ("write", [7, 1], "ok", [7, 1]), ("read", None, "fail", None))
    assert plain[0] == DecodedOp(Write("register", freeze([7, 1])), Ok())


def test_a_drain_dequeues_until_the_queue_is_empty() -> None:
    taken = readings(QueueCodec(), ("drain", None, "ok", [5, 6]))
    assert taken == [DecodedOp(Dequeue("queue"), answer) for answer in (Ok(5), Ok(6), Ok())]


def test_a_read_of_what_is_there_is_a_snapshot_of_all_that_is_written() -> None:
    snapshot = Txn("9", (Read("9.1"), Read("9.2")))
    assert readings(
        PresenceCodec(),
        ("write", [9, 1], "ok", [9, 1]),
        ("write", [9, 2], "info", [9, 2]),
        ("read", [9, None], "ok", [9, [2]]),
    ) == [
        DecodedOp(Write("9.1", 1), Ok()),
        DecodedOp(Write("9.2", 1), Indeterminate("no reason given")),
        DecodedOp(snapshot, Ok(None, 1)),
    ]


@pytest.mark.parametrize(
    ("codec", "requested", "problem"),
    [
        (RegisterCodec(), ("cas", 3, "ok", 3), "needs two values"),
        (
            RegisterCodec(),
            ("enqueue", 3, "ok", 3),
            "if it is another name for one of these, use --rename enqueue=NAME",
        ),
        (SetCodec(), ("contains", 3, "ok", 3), "true or false"),
        (SetCodec(), ("read", None, "ok", 3), "must return a collection, not 3"),
        (CounterCodec(), ("add", "x", "ok", "x"), "not a whole number"),
        (UniqueIdCodec(), ("generate", None, "ok", None), "new identifier"),
        (BankCodec(), ("transfer", 3, "ok", 3), ":from, :to and :amount"),
        (REGISTER_TXNS, ("txn", 3, "ok", 3), "needs steps like"),
        (VersionedRegisterCodec(), ("put", "a", "ok", "a"), "the key's expected version"),
        (VersionedRegisterCodec(), ("put", ["a", "b"], "ok", None), "not a whole number"),
        (EchoCodec(), ("read", 3, "ok", 3), "not an operation of this test"),
        (KafkaCodec(), ("txn", 3, "ok", 3), "needs steps like"),
        (KafkaCodec(), ("txn", ONE_READ, "ok", None), "not a possible step"),
        (KafkaCodec(), ("poll", None, "ok", {"x": 3}), "must return pairs"),
        (REGISTER_TXNS, ("txn", [["append", 1, 2]], "ok", None), "[:w key value]"),
        (LIST_TXNS, ("txn", ONE_READ, "ok", [["r", 2, None]]), "different steps"),
    ],
)
def test_entry_that_such_a_test_does_not_write_is_an_error(
    codec: Codec, requested: Asked, problem: str
) -> None:
    with pytest.raises(CodecError) as raised:
        readings(codec, requested)
    assert problem in raised.value.problem


def test_every_model_has_a_form_that_makes_only_calls_that_it_knows() -> None:
    assert CODECS.keys() == MODELS.keys()
    assert CODECS["key-value-store"] is MIXED_TXNS


def test_a_consumer_reads_on_from_its_last_poll_that_counted() -> None:
    def polled(*offsets: int) -> Data:
        return [["poll", {"x": [[offset, str(offset)] for offset in offsets]}]]

    def starts(*calls: Asked) -> list[int | None]:
        steps = [
            step
            for reading in readings(KafkaCodec(), *calls)
            if isinstance(reading, DecodedOp) and isinstance(reading.call, Txn)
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
    assert readings(KafkaCodec(), ("txn", [sent, ["poll"]], "fail", [sent, seen])) == [
        DecodedOp(Txn("", (Send("x", 1), Poll("y"))), Failed("failed", partial=(None, (0, 2))))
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
    for asked in (calls, beside, named):
        assert readings(VersionedRegisterCodec(), *asked) == [
            DecodedOp(Put("k", "a", 3), Ok(True)),
            DecodedOp(Read("k"), Ok(("a", 4))),
        ]
