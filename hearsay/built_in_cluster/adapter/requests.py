"""Translate the calls of histories into requests to the store, and its answers into outcomes.

Only ``outcome_of`` turns an answer, a refusal or a timeout into an outcome. It is the same for all
workloads, because recording a timeout as a failure would make checkers report false anomalies.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import Any, Final, assert_never

from hearsay.base.errors import BadInput
from hearsay.histories.calls.call import (
    ABORT_KEY,
    Acquire,
    Add,
    Append,
    Call,
    Commit,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    GenerateId,
    Increment,
    Indeterminate,
    ListCommitted,
    MicroOp,
    Ok,
    Outcome,
    Poll,
    Put,
    Read,
    Release,
    Scalar,
    Scan,
    Send,
    StockCall,
    Transfer,
    Txn,
    Value,
    Write,
    is_valid_answer_count,
)
from hearsay.histories.text.notation import describe_call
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
    LogEntries,
    ReadKeys,
    ReadLog,
    Results,
    Values,
)
from hearsay.system_under_test.gossip_raft.core.types import NOT_A_LIST
from hearsay.workloads.stock.phantom import keys_in_range

STALE_READ_WORKLOADS: Final = frozenset({"broadcast", "kafka", "watch"})
"""The workloads that allow stale reads, which every node therefore answers by itself."""

ENTRIES_MAX: Final = 1_000_000
"""A read of the raw log asks for more entries than any run writes; nodes limit their answers."""


class UnsupportedCall(BadInput):
    """The built-in cluster has no command that implements the given call."""

    def __init__(self, call: Call) -> None:
        super().__init__(f"the key-value store has no command for {describe_call(call)!r}")


def consistencies_of(reads: str) -> tuple[Consistency, ...]:
    """Return the consistencies with which a client sends each read, for a value of ``--reads``.

    With "mixed", a client sends a lease read, discards its answer, and then sends a linearizable
    read.  So the leader has both kinds waiting at once.  The linearizable reads must stay right
    even when a wrong clock has broken the lease.
    """
    if reads == "mixed":
        return Consistency.LEASE, Consistency.LINEARIZABLE
    return (Consistency(reads),)


def requests_of(call: Call, workload: str, reads: Iterable[Consistency]) -> tuple[Request, ...]:
    """Return the requests to send in turn; the first unanswered one, or the last, ends the call."""
    # Only "mixed" has two consistencies.  A write is the same request for both, and is sent once.
    return tuple(dict.fromkeys(request_of(call, workload, consistency) for consistency in reads))


def request_of(call: Call, workload: str, reads: Consistency = Consistency.LINEARIZABLE) -> Request:
    """Translate a call of the workload named ``workload`` into a request to the store.

    ``reads`` is the consistency of reads, unless the workload allows stale ones anyway.

    Raises:
        UnsupportedCall: The store has no command for the call.
    """
    if workload == "log":
        return _raw_request(call)
    return _request(call, Consistency.LOCAL if workload in STALE_READ_WORKLOADS else reads)


def _raw_request(call: Call) -> Request:
    """Translate a call of the workload "log", which uses the *raw* Raft log instead of keys."""
    match call:
        case Read():
            return ReadLog(core.LogIndex(1), ENTRIES_MAX)
        case Txn(micro=micro):
            elements = [step.element for step in micro if isinstance(step, Append)]
            return Execute(tuple(core.Raw(json_of_entry(element)) for element in elements))
        case _:
            raise UnsupportedCall(call)


def _request(call: Call, consistency: Consistency) -> Request:  # noqa: C901  It is a flat match.
    match call:
        case Read(key=key) | Contains(key=key):
            return ReadKeys((key,), consistency)
        case Write(key=key, value=None):
            return Execute((core.Delete(key),))
        case Write(key=key, value=value):
            return Execute((core.Put(key, _storable(value)),))
        case CompareAndSet(key=key, expected=expected, replacement=replacement):
            return Execute((core.Cas(key, _storable(expected), _storable(replacement)),))
        case Append(key=key, element=element):
            return Execute((core.Append(key, _storable(element)),))
        case Add(key=key, element=element):
            return Execute((core.AddToSet(key, _storable(element)),))
        case Enqueue(key=key, element=element):
            return Execute((core.Enqueue(key, _storable(element)),))
        case Dequeue(key=key):
            return Execute((core.Dequeue(key),))
        case Increment(key=key, by=by):
            return Execute((core.Increment(key, by),))
        case Put(key=key, value=value, version=version):
            return Execute((_versioned_put(key, _storable(value), version),))
        case Txn(micro=micro) if micro and all(isinstance(step, Poll) for step in micro):
            return ReadKeys(tuple(step.key for step in micro), consistency)
        case Txn(micro=micro):
            return Execute(
                (core.Txn(tuple(part for step in micro for part in _micro_commands(step))),)
            )
        case Acquire(key=key, owner=owner, permits=1):
            return Execute((core.Cas(key, None, _storable(owner)),))
        case Release(key=key, owner=owner, permits=1):
            return Execute((core.Cas(key, _storable(owner), None),))
        case GenerateId(key=key):
            return Execute((core.Increment(key, 1),))
        case Transfer(source=source, target=target, amount=amount):
            return Execute((core.Increment(source, -amount), core.Increment(target, amount)))
        case _:
            raise UnsupportedCall(call)


def _micro_commands(step: MicroOp) -> tuple[core.Get | core.Put | core.Append, ...]:
    match step:
        case Read(key=key) | Poll(key=key):
            return (core.Get(key),)
        case Write(key=key, value=value):
            return (core.Put(key, _storable(value)),)
        case Append(key=key, element=element) if key == ABORT_KEY:
            # A workload appends to this key to abort its transaction.  The store has no abort, but
            # it refuses the whole transaction if that appends to a number.
            return core.Put(key, 0), core.Append(key, _storable(element))
        case Append(key=key, element=element):
            return (core.Append(key, _storable(element)),)
        case Send(key=key, element=element):
            # The length of the list right after the append gives the offset of the element.
            return core.Append(key, _storable(element)), core.Get(key)
        case Commit(key=key, offset=offset):
            return (core.Put(f"{key}{_COMMITTED_SUFFIX}", offset),)
        case ListCommitted(key=key):
            return (core.Get(f"{key}{_COMMITTED_SUFFIX}"),)
        case Scan():
            # The store has no ranges, but it can read all keys of a small one in one transaction.
            return tuple(map(core.Get, keys_in_range(step)))
        case _:
            assert_never(step)


def _versioned_put(key: str, value: core.Scalar, version: int) -> core.Txn:
    """Return a transaction that writes ``value``, and is refused if ``version`` is outdated.

    ``key`` holds the list [value, version]. The store has no conditional transactions, but it
    refuses to append to a number. So each version has a guard key, "KEY@VERSION". The transaction
    appends to the guard key, and then sets the guard key to 0. A second put for the same version
    therefore fails at its append.

    Clients must not name a future version: its guard key is unused, so the put would succeed.
    The workload never does, and neither does a script (``Scripted``).
    """
    guard_key = f"{key}@{version}"
    return core.Txn(
        (
            core.Append(guard_key, 0),
            core.Put(guard_key, 0),
            core.Put(key, None),
            core.Append(key, value),
            core.Append(key, version + 1),
        )
    )


def outcome_of(call: Call, result: CallOutcome) -> Outcome:
    """Return the outcome of ``call``, given the answer, refusal or timeout in ``result``.

    An answer of the wrong shape comes from a broken system.  It does not tell what the call did or
    saw, so the outcome is indeterminate.
    """
    match result:
        case CallAnswered(reply=Results(position=position, results=results)):
            return _outcome_of_results(call, position, results)
        case CallAnswered(reply=Values(values=values)) if not isinstance(call, StockCall):
            return Ok(*values)
        case CallAnswered(reply=Values(values=values)) if isinstance(call, Read | Txn):
            return _ok(call, values)
        case CallAnswered(reply=Values(values=(current,))) if isinstance(call, Contains):
            elements = current if isinstance(current, tuple) else ()
            return Ok(_storable(call.element) in elements)
        case CallAnswered(reply=LogEntries() as page) if isinstance(call, Read):
            return _outcome_of_log_page(page)
        case CallAnswered(reply=reply):
            return Indeterminate(f"malformed answer: {reply}")
        case CallRefused(reason=reason):
            return Failed(reason)
        case CallTimedOut(reason=reason):
            return Indeterminate(reason)
        case _:
            assert_never(result)


def _outcome_of_results(
    call: Call, position: core.Position, results: tuple[core.Executed | core.Refused, ...]
) -> Outcome:
    refused = [result.reason for result in results if isinstance(result, core.Refused)]
    match call, results:
        # The append to the guard key was refused, so the version is outdated (``_versioned_put``).
        case Put(), (core.Refused(reason=reason),) if reason.endswith(NOT_A_LIST):
            return Ok(False)
        case Put(), (core.Executed(values=()),):
            return Ok(True)
        case _, (core.Refused(reason=reason),):
            return Failed(reason)
        case Acquire(), (core.Executed(values=(current,)),):
            # The log index only grows, so it can be the fencing token (Kleppmann 2016).
            return Ok(position.index) if current is None else Failed(f"held by {current}")
        case Release(owner=owner), (core.Executed(values=(current,)),):
            return Ok() if current == owner else Failed(f"held by {current}")
        case Transfer(), (core.Executed(), core.Executed()):
            return Ok()
        case _, (core.Executed(values=values),):
            return _ok(call, values)
        # A call that you have added may send several commands, and returns the values of all.
        case _ if not isinstance(call, StockCall) and not refused:
            executed = (result for result in results if isinstance(result, core.Executed))
            return Ok(*(value for result in executed for value in result.values))
        # A write to the raw log has one command for each step, and those return no values.
        case Txn(micro=micro), _ if results == (core.APPLIED,) * len(micro):
            return _ok(call, ())
        case _:
            return Indeterminate(
                f"malformed answer: its {len(results)} results do not fit the call"
                f" (errors among them: {refused})"
            )


def json_of_entry(element: Scalar) -> str:
    """Return the JSON of a raw entry that holds ``element``, or "{}" if the element is None."""
    return json.dumps({} if element is None else {_ELEMENT: _storable(element)})


def outcome_of_log_read(dropped: int, entries: Iterable[Any]) -> Outcome:
    """Return the outcome of a log read, whose value is the tuple (dropped, element, element, ...).

    ``dropped`` is the number of raw entries that compaction has removed, and ``entries`` are the
    JSON objects of the rest.
    """
    try:
        return Ok((dropped, *map(_element, entries)))
    except AttributeError, ValueError, TypeError, KeyError:
        return Indeterminate("malformed answer: a log entry is not in this workload's format")


def _outcome_of_log_page(page: LogEntries) -> Outcome:
    raw = (command for entry in page.entries for command in entry.commands)
    # Parsed lazily, so that a command which is not raw JSON makes the answer malformed.
    objects = (json.loads(command.json) for command in raw)  # type: ignore[union-attr]
    return outcome_of_log_read(page.compacted.commands, objects)


def _element(entry: dict[str, Any]) -> Any:
    """Return the value that ``json_of_entry`` put into ``entry``, or None if the entry is empty.

    Raises KeyError if the entry is not empty but lacks that value.
    """
    return entry[_ELEMENT] if entry else None


_ELEMENT: Final = "element"

_COMMITTED_SUFFIX: Final = "@committed"
"""Follows the name of a log in the key that holds its committed offset."""


def _ok(call: Call, values: tuple[core.Value, ...]) -> Outcome:
    """Return the outcome of a call to which the store has answered with ``values``."""
    steps = call.micro if isinstance(call, Txn) else ()
    # A scan of three keys gets three values from the store, but is one answer in the history.
    scans = [step for step in steps if isinstance(step, Scan)]
    scanned_values = sum(len(keys_in_range(scan)) for scan in scans)
    if not is_valid_answer_count(call, len(values) - scanned_values + len(scans)):
        return Indeterminate(f"malformed answer: {len(values)} values for {describe_call(call)}")
    if not isinstance(call, Txn):
        return Ok(*values)

    rest = iter(values)
    answers: list[object] = []
    for step in steps:
        if isinstance(step, Scan):
            answers.append(_rows(step, rest))
        elif isinstance(step, Read | Send | Poll | ListCommitted):
            answers.append(_step_result(step, next(rest)))
    return Ok(*answers)


def _rows(scan: Scan, values: Iterator[core.Value]) -> tuple[object, ...]:
    """Return the answer to ``scan``: the flat tuple (key, value, key, value, ...).

    This consumes one of ``values`` for each key in the range, and omits the keys without a value.
    """
    rows = zip(keys_in_range(scan), values, strict=False)
    return tuple(part for row in rows if row[1] is not None for part in row)


def _step_result(step: Read | Send | Poll | ListCommitted, current: core.Value) -> Value:
    """Return the result of one step of a transaction, as the history records it.

    The cluster only reports ``current``, the value of the step's key after the step. A ``Read``
    returns that value. A ``Send`` returns the offset of the last message in it. A ``Poll`` returns
    the flat tuple (offset, message, offset, message, ...).
    """
    log = current if isinstance(current, tuple) else ()
    match step:
        case Read() | ListCommitted():
            return current
        case Send():
            return len(log) - 1 if log else None
        case Poll(start=start):
            messages = enumerate(log[start or 0 :], start or 0)
            return tuple(part for message in messages for part in message)
        case _:
            assert_never(step)


def _storable(value: Scalar) -> core.Scalar:
    # True == 1 and 1.0 == 1 would make two writes look alike to a checker.
    assert not isinstance(value, bool | float), f"cannot store a bool or a float: {value!r}"
    return value
