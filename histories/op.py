"""One operation: a call, its outcome, and the interval in which it happened."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, NewType

from msgspec import Struct
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Ok, Outcome, StoredCall, Txn, functions_of

ProcessId = NewType("ProcessId", int)
"""A logical, single-threaded client (Jepsen's process)."""

FOREVER: Final = Nanos(2**63 - 1)

INITIAL_STATE: Final = ProcessId(-1)
"""The process of the calls that are put before a history, for a check, to build its first state."""


class Op(Struct, frozen=True, kw_only=True, gc=False):
    """One call by one process (Herlihy & Wing 1990, section 2).

    1. ``invoked <= completed``; the interval is closed at both ends.
    2. ``completed == FOREVER`` exactly when ``outcome`` is ``Indeterminate``;
       the process is then retired and never calls again.
    3. A process has at most one op in flight.
    4. ``index`` is the position in invocation order, counted from 0.

    ``node`` is the node that answered or, if none did, the node that was asked last; it is "" if
    that is unknown. ``final`` is true if another tool's file marks the call as a final read.
    ``extra`` has the other fields that such a file has for the call, as a text such as "txn-id=17";
    it is shown, but never checked.

    In other tools' files a process may go on after a time-out. The timed-out call may still act at
    any later time, so it gets a process of its own, and ``left_by`` names the process that made it.
    It follows the earlier operations of that process, and does not precede the later ones.
    """

    index: int
    process: ProcessId
    call: Call
    outcome: Outcome
    invoked: Nanos
    completed: Nanos
    node: str = ""
    final: bool = False
    left_by: ProcessId | None = None
    extra: str = ""

    @property
    def who(self) -> str:
        """Return the caller as sentences name it: "process 3"."""
        return "the initial state" if self.process == INITIAL_STATE else f"process {self.process}"

    @property
    def session(self) -> ProcessId:
        """Return the process whose earlier operations precede this one."""
        return self.process if self.left_by is None else self.left_by


def answer_of(op: Op) -> Ok | None:
    """Return the outcome if the operation was answered, else ``None``."""
    return op.outcome if isinstance(op.outcome, Ok) else None


def precedes(earlier: Op, later: Op) -> bool:
    """Return whether ``earlier`` completed before ``later`` was invoked.

    Operations of one process are compared by index, because their intervals may touch.
    """
    if earlier.process == later.session:
        return earlier.index < later.index
    return earlier.completed < later.invoked


def replace_fields(op: Op, **fields: Any) -> Op:
    """Return a copy of ``op`` with these fields replaced, without checking its invariants."""
    return replace(op, **fields)


def first_of_each_function(ops: Iterable[Op]) -> tuple[Op, ...]:
    """Return the first operation of each function: the first read, the first write, and so on.

    Transactions are grouped by the set of functions in their steps, such as {read, append}.
    """
    firsts: dict[tuple[str, ...], Op] = {}
    shapes: set[object] = set()
    for op in ops:
        call = op.call
        # Few different sequences of steps occur: ``functions_of`` is called once for each.
        shape: object = tuple(map(type, call.micro)) if type(call) is Txn else type(call)
        if type(call) is StoredCall:
            shape = call.f
        if shape not in shapes:
            shapes.add(shape)
            firsts.setdefault(functions_of(call), op)
    return tuple(firsts.values())
