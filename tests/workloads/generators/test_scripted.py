"""Each call of a script is made exactly on time, or as soon afterwards as its worker is idle."""

from __future__ import annotations

import msgspec
import pytest

from hearsay.base.errors import BadInput
from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Failed, Indeterminate, Ok, Outcome, Put, Read, Write
from hearsay.histories.calls.packed_calls import PackedCall
from hearsay.histories.calls.values import freeze_call, value_key
from hearsay.histories.cluster.event import Completed, Invoked, JournalHeader
from hearsay.histories.op import FOREVER, ProcessId
from hearsay.workloads.generators.base import Completion, Context, Invoke, Pending
from hearsay.workloads.generators.scripted import Scripted, ScriptedCall, script_of
from tests.hearsay.built_in_cluster.added_calls import LABELS, Pairs, SwapPairs


def at(time: int, worker: int, key: str) -> ScriptedCall:
    return ScriptedCall(at_ns=Nanos(time), worker=worker, call=Read(key))


def context(now: int, *free: int) -> Context:
    return Context(Nanos(now), tuple(map(ProcessId, free)), 2)


def test_a_call_is_made_when_its_time_has_come_by_its_worker() -> None:
    script = Scripted.of((at(5, 1, "a"), at(9, 0, "b")))
    assert script.next(context(4, 0, 1))[0] == Pending(Nanos(5))
    step, rest = script.next(context(5, 0, 1))
    assert step == Invoke(ProcessId(1), Read("a"))
    assert rest.next(context(5, 0))[0] == Pending(Nanos(9))


def test_a_successor_of_a_retired_process_speaks_for_its_worker() -> None:
    step, _ = Scripted.of((at(5, 1, "a"),)).next(context(5, 0, 7))
    assert step == Invoke(ProcessId(7), Read("a"))


def test_a_busy_worker_makes_its_call_as_soon_as_it_is_free_and_holds_up_nobody() -> None:
    script = Scripted.of((at(5, 1, "a"), at(6, 0, "b")))
    step, rest = script.next(context(6, 0))
    assert step == Invoke(ProcessId(0), Read("b"))
    assert rest.next(context(6))[0] == Pending(FOREVER)
    completion = Completion(Nanos(8), ProcessId(1), Read("x"), Ok(None))
    step, rest = rest.update(completion).next(context(8, 1))
    assert step == Invoke(ProcessId(1), Read("a"))
    assert rest.next(context(9, 0, 1))[0] == Pending(FOREVER)


@pytest.mark.parametrize(
    ("earlier", "outcome", "is_made"),
    [
        (Put("a", 7, 0), Ok(True), True),
        (Put("a", 7, 0), Ok(False), True),
        (Put("a", 7, 0), Failed("no leader"), False),
        (Put("a", 7, 0), Indeterminate("timed out"), False),
        (Put("b", 7, 0), Ok(True), False),
    ],
)
def test_a_put_waits_until_an_answer_has_shown_its_version(
    earlier: Put, outcome: Outcome, *, is_made: bool
) -> None:
    put = ScriptedCall(at_ns=Nanos(5), worker=0, call=Put("a", 8, 1))
    step, rest = Scripted.of((put, at(6, 0, "c"))).next(context(6, 0))
    assert step == Invoke(ProcessId(0), Read("c"))
    step, _ = rest.update(Completion(Nanos(8), ProcessId(1), earlier, outcome)).next(context(8, 0))
    assert step == (Invoke(ProcessId(0), Put("a", 8, 1)) if is_made else Pending(FOREVER))


def test_calls_of_one_instant_keep_their_order_until_that_is_over() -> None:
    step, rest = Scripted.of((at(5, 1, "a"), at(5, 0, "b"))).next(context(5, 0))
    assert step == Pending(Nanos(6))
    assert rest.next(context(5, 0, 1))[0] == Invoke(ProcessId(1), Read("a"))
    assert rest.next(context(6, 0))[0] == Invoke(ProcessId(0), Read("b"))


def test_the_script_of_a_journal_names_workers_and_leaves_out_answers() -> None:
    call = Write("k", 1)
    events = (
        JournalHeader(),
        Invoked(time=Nanos(3), op=0, process=ProcessId(5), call=call),
        Completed(time=Nanos(4), op=0, process=ProcessId(5), outcome=Ok()),
    )
    assert script_of(events, 2) == (ScriptedCall(at_ns=Nanos(3), worker=1, call=call),)


def test_a_user_s_call_comes_back_from_a_stored_script_as_it_was() -> None:
    call = freeze_call(SwapPairs((("a", 1),), LABELS))
    script = script_of([Invoked(time=Nanos(3), op=0, process=ProcessId(0), call=call)], 2)
    stored = msgspec.json.decode(msgspec.json.encode(script), type=tuple[ScriptedCall, ...])
    step, _ = Scripted.of(stored, Pairs()).next(context(3, 0))
    assert isinstance(step, Invoke)
    assert isinstance(step.call, SwapPairs)
    assert (step.call, value_key(step.call.labels)) == (call, value_key(LABELS))


def test_a_call_whose_class_is_gone_is_bad_input() -> None:
    gone = ScriptedCall(at_ns=Nanos(0), worker=0, call=PackedCall("long-gone", {"key": "k"}))
    with pytest.raises(BadInput, match="defines no call 'long-gone'"):
        Scripted.of([gone])


def test_a_malformed_value_is_refused_when_the_script_is_read() -> None:
    call = {"f": "user-call", "name": "swap", "fields": {"value": {"$bytes": "no digits"}}}
    with pytest.raises(msgspec.ValidationError, match="call"):
        msgspec.convert({"at_ns": 0, "worker": 0, "call": call}, ScriptedCall)
