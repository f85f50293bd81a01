"""Tests of translating calls into requests, and answers, refusals and time-outs into outcomes."""

from __future__ import annotations

import pytest

from hearsay.built_in_cluster.adapter.requests import (
    UnsupportedCall,
    consistencies_of,
    outcome_of,
    request_of,
    requests_of,
)
from hearsay.histories.calls.call import (
    Acquire,
    Add,
    Append,
    Call,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    Ok,
    Outcome,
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
from hearsay.system_under_test.gossip_raft.core import types as core
from hearsay.system_under_test.gossip_raft.core.client_session import (
    CallAnswered,
    CallOutcome,
    CallRefused,
    CallTimedOut,
    Execute,
    Request,
)
from hearsay.system_under_test.gossip_raft.core.messages import (
    Consistency,
    ReadKeys,
    Results,
    Values,
)
from hearsay.system_under_test.gossip_raft.core.rules import Rules
from hearsay.system_under_test.gossip_raft.core.state_machine import StateMachine
from hearsay.system_under_test.gossip_raft.core.types import (
    ORIGIN,
    Cas,
    Entry,
    Executed,
    LogIndex,
    Refused,
    Term,
)
from hearsay.workloads.catalogue import WORKLOADS, workload
from hearsay.workloads.errors import UnknownWorkload

READ, WRITE, CAS = Read("x"), Write("x", 1), CompareAndSet("x", None, 2)
TXN = Txn("", (Read("x"), Write("y", 1), Append("z", 2)))
PUT = Put("x", 7, 2)
SEND, POLL = Txn("", (Send("x", 7),)), Txn("", (Poll("x", 1), Poll("y")))


def results(*results: Executed | Refused) -> CallAnswered:
    return CallAnswered(Results(ORIGIN, results))


def values(*values: core.Value) -> CallAnswered:
    return CallAnswered(Values(LogIndex(3), Consistency.LINEARIZABLE, values))


REQUESTS: list[tuple[Call, Request]] = [
    (READ, ReadKeys(("x",), Consistency.LINEARIZABLE)),
    (WRITE, Execute((core.Put("x", 1),))),
    (CAS, Execute((Cas("x", None, 2),))),
    (Append("x", 1), Execute((core.Append("x", 1),))),
    (Add("x", 1), Execute((core.AddToSet("x", 1),))),
    (Enqueue("x", 1), Execute((core.Enqueue("x", 1),))),
    (Dequeue("x"), Execute((core.Dequeue("x"),))),
    (Increment("x", 2), Execute((core.Increment("x", 2),))),
    (Contains("x", 2), ReadKeys(("x",), Consistency.LINEARIZABLE)),
    (Acquire("m", "p"), Execute((core.Cas("m", None, "p"),))),
    (Release("m", "p"), Execute((core.Cas("m", "p", None),))),
    (GenerateId("i"), Execute((core.Increment("i", 1),))),
    (Transfer("b", "x", "y", 3), Execute((core.Increment("x", -3), core.Increment("y", 3)))),
    (TXN, Execute((core.Txn((core.Get("x"), core.Put("y", 1), core.Append("z", 2))),))),
    (SEND, Execute((core.Txn((core.Append("x", 7), core.Get("x"))),))),
    (POLL, ReadKeys(("x", "y"), Consistency.LINEARIZABLE)),
]

OUTCOMES: list[tuple[Call, CallOutcome, Outcome]] = [
    (READ, values(7), Ok(7)),
    (READ, values(None), Ok(None)),
    (WRITE, results(Executed()), Ok()),
    (CAS, results(Executed((None,))), Ok(None)),
    (CAS, results(Executed((5,))), Ok(5)),
    (WRITE, results(Refused("not a list")), Failed("not a list")),
    (Dequeue("x"), results(Executed()), Ok()),
    (
        Contains("x", 2),
        CallAnswered(Values(LogIndex(3), Consistency.LINEARIZABLE, ((1, 2),))),
        Ok(True),
    ),
    (Contains("x", 2), values(None), Ok(False)),
    (Acquire("m", "p"), results(Executed((None,))), Ok(0)),
    (Acquire("m", "p"), results(Executed(("q",))), Failed("held by q")),
    (Release("m", "p"), results(Executed(("p",))), Ok()),
    (Release("m", "p"), results(Executed((None,))), Failed("held by None")),
    (GenerateId("i"), results(Executed((7,))), Ok(7)),
    (Transfer("b", "x", "y", 3), results(Executed((-3,)), Executed((3,))), Ok()),
    (Dequeue("x"), results(Executed((4,))), Ok(4)),
    (TXN, results(Executed(((1, 2),))), Ok((1, 2))),
    (PUT, results(Executed()), Ok(True)),
    (PUT, results(Refused("append to 'x@2', which is not a list")), Ok(False)),
    (
        PUT,
        results(Refused("request 3 is outdated: c has already sent 4")),
        Failed("request 3 is outdated: c has already sent 4"),
    ),
    (SEND, results(Executed(((5, 6, 7),))), Ok(2)),
    (POLL, values((5, 6, 7), None), Ok((1, 6, 2, 7), ())),
    *((call, CallRefused("no leader"), Failed("no leader")) for call in (READ, WRITE, CAS)),
    *((call, CallTimedOut("silence"), Indeterminate("silence")) for call in (READ, WRITE, CAS)),
]

MALFORMED: list[tuple[Call, CallOutcome]] = [
    (READ, values()),
    (READ, values(1, 2)),
    (WRITE, values(1)),
    (WRITE, results()),
    (WRITE, results(Executed((1,)))),
    (WRITE, results(Executed(), Executed())),
    (CAS, results(Executed())),
    (CAS, results(Executed((1, 2)))),
    (TXN, results(Executed())),
    (Dequeue("x"), results(Executed((1, 2)))),
    (Transfer("b", "x", "y", 3), results(Executed((-3,)))),
    (Transfer("b", "x", "y", 3), results(Executed((-3,)), Refused("not a counter"))),
]


@pytest.mark.parametrize(("call", "request_"), REQUESTS)
def test_each_call_has_its_request(call: Call, request_: Request) -> None:
    assert request_of(call, "register") == request_


def test_mixed_reads_are_made_twice_but_writes_once() -> None:
    mixed = consistencies_of("mixed")
    assert requests_of(Read("x"), "register", mixed) == (
        ReadKeys(("x",), Consistency.LEASE),
        ReadKeys(("x",), Consistency.LINEARIZABLE),
    )
    writes = (call for call, request in REQUESTS if isinstance(request, Execute))
    assert {len(requests_of(call, "register", mixed)) for call in writes} == {1}


@pytest.mark.parametrize(("call", "ending", "outcome"), OUTCOMES)
def test_each_ending_has_its_outcome(call: Call, ending: CallOutcome, outcome: Outcome) -> None:
    assert outcome_of(call, ending) == outcome


def test_the_store_lets_one_put_win_each_version() -> None:
    machine = StateMachine(Rules())

    def put(value: int, version: int) -> Outcome:
        request = request_of(Put("x", value, version), "register")
        assert isinstance(request, Execute)
        answer = machine.apply(Entry(Term(1), LogIndex(1), None, request.commands))
        return outcome_of(PUT, CallAnswered(Results(answer.position, answer.results)))

    assert [put(5, 0), put(6, 0), put(7, 1)] == [Ok(True), Ok(False), Ok(True)]
    assert machine.read(("x",)) == ((7, 2),)


@pytest.mark.parametrize(("call", "ending"), MALFORMED)
def test_a_malformed_answer_is_indeterminate(call: Call, ending: CallOutcome) -> None:
    assert isinstance(outcome_of(call, ending), Indeterminate)


@pytest.mark.parametrize("value", [True, 1.0])
def test_values_that_look_alike_are_not_stored(value: float) -> None:
    with pytest.raises(AssertionError, match="cannot store"):
        request_of(Write("x", value), "register")


def test_call_that_the_store_cannot_do_is_refused_with_the_reason() -> None:
    with pytest.raises(UnsupportedCall, match="remove s 1"):
        request_of(Remove("s", 1), "register")


def test_every_workload_has_the_name_it_is_found_by() -> None:
    for name in WORKLOADS:
        assert workload(name).name == name


def test_an_unknown_workload_is_named_together_with_the_known_ones() -> None:
    with pytest.raises(UnknownWorkload, match="'regster' is unknown; did you mean register"):
        workload("regster")
