"""A finished history: the operations of all clients, and the faults that were active meanwhile."""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import (
    Call,
    Failed,
    Indeterminate,
    Ok,
    Outcome,
    Value,
    is_valid_answer_count,
    key_of,
    observes,
)
from hearsay.histories.calls.values import (
    freeze_call,
    freeze_outcome,
    unpack_answers,
    unpacking_hint,
    value_key,
)
from hearsay.histories.columns.table import to_frame
from hearsay.histories.errors import MalformedHistory, UnsupportedValue
from hearsay.histories.op import FOREVER, Op, ProcessId, first_of_each_function, replace_fields
from hearsay.histories.time_units import guess_unit, to_nanos

if TYPE_CHECKING:
    from hearsay.histories.columns.columns import Columns

_PROCESS_MAX: Final = 2**63 - 1


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultWindow:
    """A fault from the start of its injection (``began``) until it was undone (``ended``).

    A fault that was never undone ends with the journal, and its ``evidence`` says so. For the other
    fields see ``hearsay.histories.cluster.event.FaultBegan`` and ``FaultEnded``. ``number``
    identifies the fault in its journal and in messages; it is ``None`` for files of other tools.
    """

    kind: str
    nodes: tuple[str, ...]
    detail: str
    began: Nanos
    ended: Nanos
    evidence: str
    effect: bool | None = None
    cuts: tuple[tuple[str, str], ...] = ()
    lost_files: tuple[tuple[str, str], ...] = ()
    number: int | None = field(default=None, compare=False)
    injection_ns: int = field(default=0, compare=False)

    @property
    def confirmed(self) -> Nanos:
        """Return the time from which it was certainly active; a node may answer until then."""
        return Nanos(self.began + self.injection_ns)

    @property
    def is_power_loss(self) -> bool:
        return is_power_loss(self.kind)

    @property
    def may_have_disturbed(self) -> bool:
        """Return whether the system may have noticed the fault.

        A power loss counts as having no effect if it found no data to drop, but it has ended the
        processes of its nodes all the same.
        """
        return self.effect is not False or self.is_power_loss


@dataclass(frozen=True, slots=True)
class InitialState:
    """The objects' state before a history began; it precedes every operation in every order.

    Attributes:
        contents: The value of each key that did not begin empty, such as {"x": 0} or {"x": (1, 2)}.
            In a history of transactions, these are the keys of the steps.
        calls: Calls that turn empty objects into this state, each with its answer. They tell a
            model its first state, and are no operations of the history.
    """

    contents: Mapping[str, Value] = field(default_factory=dict, hash=False)
    calls: tuple[tuple[Call, Ok], ...] = ()


@dataclass(frozen=True, slots=True)
class History:
    """Operations in the order of invocation, and the faults that were active meanwhile.

    A history is a whole run or a part of one, such as the operations on one key or the evidence of
    an anomaly. In a whole run the ``index`` of an operation is its position. In a part, operations
    keep their original indices and order, so that they can be looked up in the whole run. Apart
    from the indices, both obey the invariants that ``Op`` lists.

    If any time is a float, such as one from ``time.monotonic()``, all are converted to nanoseconds:
    from seconds, unless their size shows another unit. Infinity stands for ``FOREVER``.

    Build a whole run with ``of``, which checks these invariants; the constructor does not.

    ``last_reads_from`` is when clients began their final reads, after all faults were healed.
    Calls that began after ``last_reads_until`` came after those, and tested that the system had
    recovered.  ``last_reads_from`` has two special values:

    - ``FOREVER``: the run ended before its final reads.
    - 0: the history is not from one of our runs; see ``hearsay.histories.final_reads``.

    ``initial`` is what the objects held before the first operation; see ``with_initial_state``.
    ``locks_end_with_holder`` is true if a lock may become free once the node through which it was
    taken is killed; the ``System`` of a run declares it.
    """

    ops: tuple[Op, ...]
    faults: tuple[FaultWindow, ...] = ()
    last_reads_from: Nanos = Nanos(0)  # noqa: RUF009  The default is an immutable int.
    initial: InitialState = InitialState()
    last_reads_until: Nanos = FOREVER
    locks_end_with_holder: bool = False
    # Checkers, the report and the summary all ask for these, and each takes a pass over ``ops``.
    _columns: Columns | None = field(default=None, init=False, compare=False, repr=False)
    _observations: int | None = field(default=None, init=False, compare=False, repr=False)

    def __iter__(self) -> Iterator[Op]:
        """Yield the operations, in the order in which they began."""
        return iter(self.ops)

    def __post_init__(self) -> None:
        object.__setattr__(self, "ops", _with_integer_times(self.ops))

    @classmethod
    def of(cls, ops: Iterable[Op], faults: Iterable[FaultWindow] = ()) -> History:
        """Return the history of a whole run, after checking the invariants that ``Op`` lists.

        Lists, sets and dicts in its calls and answers are frozen (see ``freeze``).

        Raises:
            MalformedHistory: An invariant is broken. For example, the indices are not 0, 1, 2 ...,
                invocations are not in time order, a process has two calls open at once, or an
                answer has the wrong number of values for its call.
        """
        history = cls(tuple(map(_freeze_op, ops)), tuple(faults))
        _check_invariants(history.ops)
        return history

    @property
    def effective_faults(self) -> tuple[FaultWindow, ...]:
        """Return the faults that took effect, or may have."""
        return tuple(fault for fault in self.faults if fault.effect is not False)

    def through_final_reads(self) -> History:
        """Return the history without the calls that came after its final reads."""
        if not self.ops or self.ops[-1].invoked <= self.last_reads_until:
            return self
        end = bisect_right(self.ops, self.last_reads_until, key=lambda op: op.invoked)
        return replace(self, ops=self.ops[:end])

    def only(self, indices: Iterable[int]) -> History:
        """Return a history of only the operations with these indices.

        Raises:
            KeyError: No operation of this history has such an index.
        """
        return replace(self, ops=tuple(self.op(index) for index in sorted(set(indices))))

    def op(self, index: int) -> Op:
        """Return the operation with this index in the run.  Raises KeyError.  Cost: O(log n)."""
        position = bisect_left(self.ops, index, key=lambda op: op.index)
        if position == len(self.ops) or self.ops[position].index != index:
            raise KeyError(index)
        return self.ops[position]

    def by_key(self) -> Mapping[str, History]:
        """Split the history by key, with keys in order of first use.  Each part has all faults."""
        parts: dict[Hashable, list[Op]] = {}
        for op in self.ops:
            key = op.call.key
            parts.setdefault(key if type(key) is str else value_key(key), []).append(op)
        named: dict[str, History] = {}
        for identity, ops in parts.items():
            name = key_of(ops[0].call)
            clashes_with_text_key = name != identity and name in parts
            if clashes_with_text_key:  # A user's keys 1 and "1" are two objects.
                name += f" ({type(ops[0].call.key).__name__})"
            named[name] = replace(self, ops=tuple(ops))
        return named

    def first_of_each_function(self) -> tuple[Op, ...]:
        """Return the first operation of each kind: the first read, the first write, and so on.

        Transactions are of the same kind if they have the same kinds of steps.  Cost: O(n).
        """
        return first_of_each_function(self.ops)

    def counts(self) -> tuple[int, int, int]:
        """Return how many operations are answered, failed and indeterminate.  Cost: O(n)."""
        outcomes = Counter[type[Outcome]](type(op.outcome) for op in self.ops)
        return outcomes[Ok], outcomes[Failed], outcomes[Indeterminate]

    def observations(self) -> int:
        """Return how many operations are observations (see ``call.observes``).

        Cost: O(n) at the first call.
        """
        if (count := self._observations) is None:
            count = sum(observes(op.call, op.outcome) for op in self.ops)
            object.__setattr__(self, "_observations", count)
        return count

    def to_frame(self) -> Any:
        """Return a ``pandas.DataFrame`` with one row for each operation.

        ``history.to_frame().query("f == 'read' and outcome == 'ok'").value`` is what was read.
        The columns:

        - ``op`` (the index), ``process``, ``node``, ``f`` ("read", "rename") and ``key``.
        - ``value``: what the call wrote, added or enqueued; for a transaction its steps.  A call
          that brings no value has its answer here.
        - ``outcome``: "ok", "fail" or "info".  ``result`` is the answer (a tuple if there are
          several), and ``reason`` says why there is none.
        - ``invoked_ns`` and ``completed_ns``, which is missing if the outcome is unknown.
        - One for each further field of any call, such as ``expected``, or ``old`` and ``new`` of
          your ``Rename``.  A field that has the name of a column above gets the prefix ``call_``.

        Raises:
            ImportError: pandas is not installed.
        """
        return to_frame(self.ops)

    def columns(self) -> Columns:
        """Return the history as arrays, for statistics.  Cost: O(n), once."""
        from hearsay.histories.columns.columns import to_columns  # noqa: PLC0415  Slow to import.

        if (columns := self._columns) is None:
            columns = to_columns(self.ops)
            object.__setattr__(self, "_columns", columns)
        return columns


def _freeze_op(op: Op) -> Op:
    try:
        call = freeze_call(op.call)
        outcome = freeze_outcome(op.outcome) if isinstance(op.outcome, Ok) else op.outcome
    except UnsupportedValue as error:
        raise MalformedHistory(f"op {op.index}: {error}", op=op.index) from error
    is_same = call is op.call and outcome is op.outcome
    return op if is_same else replace_fields(op, call=call, outcome=outcome)


def _with_integer_times(ops: tuple[Op, ...]) -> tuple[Op, ...]:
    """Return ``ops`` with times in whole nanoseconds; arrays would cut fractions off.

    Raises:
        MalformedHistory: A time is not a finite number.
    """
    kinds = {type(op.invoked) for op in ops} | {type(op.completed) for op in ops}
    if not any(issubclass(kind, float) for kind in kinds):
        return ops
    for op in ops:
        # The comparisons are negated so that NaN fails them, too.
        if not -math.inf < op.invoked < FOREVER or not op.completed >= op.invoked:
            raise _op_error(op, "completed", f"is {op.completed}, but the op began at {op.invoked}")

    times = [op.invoked for op in ops] + [op.completed for op in ops if op.completed < FOREVER]
    nanos_by_time = dict(zip(times, to_nanos(times, guess_unit(times) or "s"), strict=True))
    return tuple(
        replace_fields(
            op,
            invoked=nanos_by_time[op.invoked],
            completed=nanos_by_time.get(op.completed, FOREVER),
        )
        for op in ops
    )


def _check_invariants(ops: Sequence[Op]) -> None:
    """Raise ``MalformedHistory`` at the first operation that breaks an invariant of ``Op``."""
    latest = Nanos(0)
    last_completed: dict[ProcessId, Nanos] = {}
    for position, op in enumerate(ops):
        if op.index != position:
            raise MalformedHistory(
                f"op at position {position} has index {op.index}: indices must be 0, 1, 2 ...",
                field="index",
            )
        if op.invoked < latest:
            raise _op_error(
                op, "invoked", f"is {op.invoked}, earlier than the previous op's {latest}"
            )
        latest = op.invoked

        if not op.invoked <= op.completed <= FOREVER:
            raise _op_error(
                op, "completed", f"is {op.completed} ns, but the call began at {op.invoked} ns"
            )
        if not 0 <= op.process <= _PROCESS_MAX:
            raise _op_error(op, "process", f"is {op.process}, which is not a valid process number")
        if (op.completed == FOREVER) != isinstance(op.outcome, Indeterminate):
            raise _op_error(
                op, "completed", "must be left open (?) if and only if the outcome is unknown"
            )

        busy_until = last_completed.get(op.process, latest)
        if busy_until == FOREVER:
            raise _op_error(op, "process", f"{op.process} calls again after an indeterminate op")
        if op.invoked < busy_until:
            raise _op_error(
                op, "process", f"{op.process} is busy with another call until {busy_until} ns"
            )
        last_completed[op.process] = op.completed

        outcome = op.outcome
        if isinstance(outcome, Ok) and not is_valid_answer_count(op.call, len(outcome.values)):
            raise _answer_count_error(op, outcome)


def _answer_count_error(op: Op, outcome: Ok) -> MalformedHistory:
    problem = f"has the wrong number of values for this call: {len(outcome.values)}"
    if unpacked := unpack_answers(op.call, outcome):
        problem += f"; {unpacking_hint(unpacked)}"
    return _op_error(op, "values", problem)


def _op_error(op: Op, field: str, problem: str) -> MalformedHistory:
    return MalformedHistory(f"op {op.index}: {field} {problem}", field=field, op=op.index)


def is_power_loss(fault_kind: str) -> bool:
    return fault_kind.partition(":")[0] == "power"
