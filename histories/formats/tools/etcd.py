"""Read the reports of etcd's robustness tests as transactions on a key-value store.

A report has a folder for each client, and in it ``operations.json`` with Porcupine's operations:

    {"ClientId": 1, "Input": {"Type": "range", "Range": {"Start": "x"}}, "Call": 5,
     "Output": {"Range": {"KVs": [{"Key": "x", "Value": {"Value": "2"}}]}}, "Return": 9}

A put is a write, and a delete is a write of nil. A range reads every key of the report that lies in
it. A comparison with a revision that held is a read of the value of that revision. Whatever a store
of plain values cannot express is counted as left out, so it may hide a violation but invents none.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from pathlib import PurePath
from typing import Any, Final, Literal, NamedTuple, TypeAlias

import msgspec
from msgspec import Struct, field

from hearsay.histories.formats.entry import Data, HistoryEntry, MalformedRecord, assign_process_ids

_Steps: TypeAlias = "list[Data]"
_COMPARISON_WITHOUT_VALUE: Final = "comparisons that show no value"
_OPEN_RANGE_END: Final = "\0"


class _EtcdStruct(Struct, frozen=True, rename="pascal", forbid_unknown_fields=True):
    """A part of an operation, as declared in ``tests/robustness/model`` of etcd."""


class _Value(_EtcdStruct, frozen=True):
    """A short value, or the hash of a long one."""

    value: str = ""
    hash: int = 0

    def __str__(self) -> str:
        return f"hash {self.hash}" if self.hash else self.value


class _Range(_EtcdStruct, frozen=True):
    start: str = ""
    end: str = ""
    limit: int = 0
    keys_only: bool = False
    revision: int = 0


class _Write(_EtcdStruct, frozen=True):
    key: str = ""
    value: _Value = _Value()
    lease: int = field(default=0, name="LeaseID")


class _Action(_EtcdStruct, frozen=True):
    type: Literal["range-operation", "put-operation", "delete-operation"]
    range: _Range | None = None
    put: _Write | None = None
    delete: _Write | None = None


class _Condition(_EtcdStruct, frozen=True):
    key: str
    expected_revision: int = 0
    expected_version: int = 0

    @property
    def compares_version(self) -> bool:
        return self.expected_version != 0

    @property
    def expects_absent(self) -> bool:
        return self.expected_revision == 0


class _Txn(_EtcdStruct, frozen=True):
    conditions: tuple[_Condition, ...] | None = None
    operations_on_success: tuple[_Action, ...] | None = None
    operations_on_failure: tuple[_Action, ...] | None = None

    def branch(self, *, is_failure: bool) -> tuple[_Action, ...]:
        return (self.operations_on_failure if is_failure else self.operations_on_success) or ()


class _Lease(_EtcdStruct, frozen=True):
    id: int = field(default=0, name="LeaseID")


class _Request(_EtcdStruct, frozen=True):
    type: Literal["range", "txn", "leaseGrant", "leaseRevoke", "defragment", "compact"]
    range: _Range | None = None
    txn: _Txn | None = None
    lease_revoke: _Lease | None = None
    lease_grant: Any = None
    defragment: Any = None
    compact: Any = None


class _KeyValue(_EtcdStruct, frozen=True):
    key: str
    value: _Value = _Value()
    mod_revision: int = 0
    version: int = 0


class _Result(_EtcdStruct, frozen=True):
    pairs: tuple[_KeyValue, ...] | None = field(default=None, name="KVs")
    count: int = 0
    deleted: int = 0


class _TxnResponse(_EtcdStruct, frozen=True):
    failure: bool = False
    results: tuple[_Result, ...] | None = None


class _Response(_EtcdStruct, frozen=True):
    txn: _TxnResponse | None = None
    range: _Result | None = None
    revision: int = 0
    error: str = ""
    client_error: str = ""
    persisted: bool = False
    partial_response: bool = False
    persisted_revision: int = 0
    lease_grant: Any = None
    lease_revoke: Any = None
    defragment: Any = None
    compact: Any = None
    member: Any = field(default=None, name="member-id")

    @property
    def is_unknown(self) -> bool:
        return bool(self.error) or self.persisted or self.partial_response


class _Operation(_EtcdStruct, frozen=True):
    client_id: int
    input: _Request
    call: int
    output: _Response
    returned: int = field(name="Return")
    metadata: Any = None

    def actions_with_results(self) -> list[tuple[_Action, _Result]]:
        """Return what an answered request did, with the results.  Raises ValueError."""
        request, output = self.input, self.output
        if request.type == "range" and request.range and output.range:
            return [(_Action("range-operation", request.range), output.range)]
        if request.type == "txn" and request.txn and output.txn:
            actions = request.txn.branch(is_failure=output.txn.failure)
            results = output.txn.results or ()
            if len(actions) == len(results):
                return list(zip(actions, results, strict=True))
        raise ValueError("has neither an error nor one result for each part of the request")


def notes_on(files: Sequence[PurePath]) -> Iterator[str]:
    """Yield sentences on what a verdict about these files of a report does not cover."""
    yield "Keys and values are checked; revisions, counts, leases and watches are not."
    if len(files) == 1 and files[0].parent.name.startswith("client-"):
        yield f"This file has one client's calls; to check all, name {files[0].parent.parent}."


def entries_of(records: Iterable[Data], left_out: Counter[str]) -> list[HistoryEntry]:
    """Return the invocations and completions of a report's operations.

    Whatever they cannot express is counted in ``left_out``.

    Raises:
        MalformedRecord: An operation is not what etcd writes.
    """
    operations = sorted(map(_operation, enumerate(records)), key=lambda numbered: numbered[1].call)
    store = _Store([operation for _, operation in operations], left_out)
    entries: list[HistoryEntry] = []
    for number, operation in operations:
        error = operation.output.error or operation.output.client_error
        for index, (kind, steps) in enumerate(store.transactions(operation)):
            # Only one of the things that a request may have done can belong to its client.
            # The others get negative numbers, which ``assign_process_ids`` replaces by unused ones.
            unique_negative = -1 - len(entries)
            process = operation.client_id if index == 0 else unique_negative
            invocation = HistoryEntry(
                number=number,
                process=process,
                type="invoke",
                f="txn",
                value=steps,
                time=operation.call,
            )
            completed_ns = None if kind == "info" else operation.returned
            entries += (
                invocation,
                msgspec.structs.replace(invocation, type=kind, time=completed_ns, error=error),
            )
    assign_process_ids(entries)
    return entries


def _operation(record: tuple[int, Data]) -> tuple[int, _Operation]:
    number, value = record
    try:
        operation = msgspec.convert(value, _Operation)
    except msgspec.ValidationError as error:
        raise MalformedRecord(
            f"not an operation of etcd's robustness tests: {error}", number
        ) from error
    try:
        if _is_answered(operation):
            operation.actions_with_results()
    except ValueError as error:
        raise MalformedRecord(str(error), number, "Output") from error
    return number, operation


def _is_answered(operation: _Operation) -> bool:
    """Return whether this is a range or a transaction that ended without an error."""
    output = operation.output
    return operation.input.type in {"range", "txn"} and not (
        output.is_unknown or output.client_error
    )


class _PossibleTxn(NamedTuple):
    """A transaction that an operation may stand for, with Jepsen's type of its completion."""

    completion_type: str
    steps: _Steps


class _Store:
    """The store as a whole report shows it: its keys, their revisions, and their leases."""

    def __init__(self, operations: Sequence[_Operation], left_out: Counter[str]) -> None:
        self._left_out = left_out
        self._value_at: dict[tuple[str, int], str] = {}  # By key and revision.
        self._keys_by_lease: dict[int, dict[str, None]] = {}
        keys: set[str] = set()
        for operation in operations:
            txn = operation.input.txn or _Txn()
            for action in (*txn.branch(is_failure=False), *txn.branch(is_failure=True)):
                if put := _put(action):
                    keys.add(put.key)
                    self._keys_by_lease.setdefault(put.lease, {})[put.key] = None
            if _is_answered(operation):
                for action, result in operation.actions_with_results():
                    keys.update(pair.key for pair in result.pairs or ())
                    self._record_values(action, result, operation.output.revision)
        self._keys = sorted(keys)

    def _record_values(self, action: _Action, result: _Result, revision: int) -> None:
        if put := _put(action):
            self._value_at[put.key, revision] = str(put.value)
        if action.range and action.range.keys_only:
            return
        for pair in result.pairs or ():
            self._value_at.setdefault((pair.key, pair.mod_revision), str(pair.value))

    def transactions(self, operation: _Operation) -> list[_PossibleTxn]:
        """Return the transactions that an operation stands for."""
        request = operation.input
        if request.type == "range" and request.range and request.range.revision != 0:
            self._left_out["reads of past revisions"] += 1
            return []

        found = [txn for txn in self._possible_txns(operation) if txn.steps]
        if not found:
            self._left_out[f"{request.type} requests that show no value and change none"] += 1
        return found

    def _possible_txns(self, operation: _Operation) -> Iterator[_PossibleTxn]:
        request = operation.input
        if request.type == "leaseRevoke" and request.lease_revoke and request.lease_revoke.id:
            # A later put may have taken a key off the lease, so each deletion is only possible.
            for key in self._keys_by_lease.get(request.lease_revoke.id, ()):
                yield _PossibleTxn("info", [["w", key, None]])
        elif _is_answered(operation):
            steps = [*self._condition_reads(operation), *self._executed_steps(operation)]
            yield _PossibleTxn("ok", steps)
        elif request.type == "txn" and request.txn:
            # Without an answer, either branch may be the one that was executed.
            kind = "info" if operation.output.is_unknown else "fail"
            yield _PossibleTxn(kind, _writes(request.txn.branch(is_failure=False)))
            if request.txn.conditions:
                yield _PossibleTxn(kind, _writes(request.txn.branch(is_failure=True)))

    def _condition_reads(self, operation: _Operation) -> Iterator[Data]:
        """Yield the reads that the conditions of an answered transaction amount to.

        Suppose that a put wrote x = "a" at revision 7. If the condition "x was last changed at
        revision 7" held, the transaction has in effect read "a" from x.
        """
        request, output = operation.input.txn, operation.output.txn
        if request is None or output is None:
            return
        for condition in request.conditions or ():
            value = self._value_at.get((condition.key, condition.expected_revision))
            if output.failure or condition.compares_version:
                self._left_out[_COMPARISON_WITHOUT_VALUE] += 1
            elif condition.expects_absent:
                yield ["r", condition.key, None]
            elif value is None:  # Nothing in the report shows that revision.
                self._left_out[_COMPARISON_WITHOUT_VALUE] += 1
            else:
                yield ["r", condition.key, value]

    def _executed_steps(self, operation: _Operation) -> Iterator[Data]:
        """Yield the reads and writes of an answered request."""
        for action, result in operation.actions_with_results():
            if action.type == "range-operation":
                yield from self._reads(action.range or _Range(), result.pairs or ())
            elif action.type == "delete-operation" and not result.deleted:
                # A delete that deleted nothing has found its key absent.
                yield ["r", (action.delete or _Write()).key, None]
            else:
                yield from _writes((action,))

    def _reads(self, request: _Range, pairs: Sequence[_KeyValue]) -> Iterator[Data]:
        """Yield a read of each key that a range returned, and of nil for each that it did not."""
        seen = {pair.key for pair in pairs}
        if request.keys_only and pairs:
            self._left_out["keys that were listed without their values"] += len(pairs)
        else:
            for pair in pairs:
                yield ["r", pair.key, str(pair.value)]

        covered = [request.start]
        if request.end:
            # An answer that has reached its limit says nothing about the keys after its last one.
            end = max(seen) if 0 < request.limit <= len(pairs) else request.end
            stop = None if end == _OPEN_RANGE_END else bisect_left(self._keys, end)
            covered = self._keys[bisect_left(self._keys, request.start) : stop]
        for key in covered:
            if key not in seen:
                yield ["r", key, None]


def _put(action: _Action) -> _Write | None:
    if action.type != "put-operation":
        return None
    return action.put or _Write()


def _writes(actions: Iterable[_Action]) -> _Steps:
    steps: _Steps = []
    for action in actions:
        if put := _put(action):
            steps.append(["w", put.key, str(put.value)])
        elif action.type == "delete-operation":
            steps.append(["w", (action.delete or _Write()).key, None])
    return steps
