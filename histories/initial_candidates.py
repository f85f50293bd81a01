"""List the values with which each object may have begun, if nobody knows the initial state.

Infinitely many values are possible, but few are worth a try: a register, for example, either began
with a value that somebody read, or its initial value does not matter.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, islice, permutations, product
from typing import Any, Final, Generic, NamedTuple, TypeVar

from hearsay.histories.calls.call import (
    UNREPORTED,
    Add,
    Append,
    CompareAndSet,
    Contains,
    Dequeue,
    Enqueue,
    Failed,
    Increment,
    Ok,
    Put,
    Read,
    Release,
    Remove,
    Scalar,
    Value,
    Write,
)
from hearsay.histories.calls.values import strict_equal, value_key
from hearsay.histories.history import History
from hearsay.histories.initial_state import VERSIONS_MAX, external_steps, infer_initial_values
from hearsay.histories.op import FOREVER, Op

_VALUES_MAX: Final = 256
"""The most values that are listed for one object."""

_UNSEEN_VALUE: Final = "a value that no call names"


@dataclass(frozen=True, slots=True)
class InitialCandidates:
    """The initial values to try for one object, the likeliest first; ``None`` means empty.

    ``is_complete`` guarantees: if any initial value explains the history, one of these does.
    """

    values: tuple[Value, ...]
    is_complete: bool = True


def initial_candidates(
    history: History,
    functions: Collection[str],
    *,
    in_real_time: bool,
    allows_garbage_reads: bool = False,
) -> dict[str, InitialCandidates]:
    """Return the initial values to try for each key.  Cost: O(n log n + size of the answers).

    Args:
        history: Any history.
        functions: The names of the workload's calls and steps; see ``with_initial_state``.
        in_real_time: True if an operation must see all that ended before it began. Then only the
            earliest answers can show an initial value.
        allows_garbage_reads: True if a read may return a value that neither a write nor the
            initial state gave.
    """
    if "transfer" in functions or "generate-id" in functions:
        return {}  # A bank's first snapshot sets its total, and used identifiers excuse nothing.
    by_key: dict[str, list[_Step[Any]]] = {}
    for op in history.ops:
        for call, answer in external_steps(op):
            by_key.setdefault(call.key, []).append(_Step(op, call, answer))
    likely = infer_initial_values(history)
    converges = bool(history.last_reads_from) or any(op.final for op in history.ops)
    found = {}
    for key, steps in by_key.items():
        key_history = _KeyHistory(steps, likely.get(key), in_real_time)
        if "increment" in functions:
            found[key] = key_history.counter(converges=converges)
        elif "put" in functions:
            found[key] = key_history.versioned()
        elif "send" in functions:
            found[key] = InitialCandidates(
                (key_history.likely,)
            )  # Offsets tell which messages were there.
        elif "acquire" in functions:
            found[key] = key_history.lock()
        elif "enqueue" in functions:
            found[key] = key_history.queue()
        elif "add" in functions:
            found[key] = key_history.collection()
        elif "append" in functions and "write" in functions and "txn" not in functions:
            found[key] = key_history.text()
        elif "write" not in functions or ("append" in functions and key_history.holds_list()):
            found[key] = key_history.sequence()
        else:
            found[key] = key_history.register(allows_garbage_reads=allows_garbage_reads)
    return found


_Kind_co = TypeVar("_Kind_co", covariant=True)


class _Step(NamedTuple, Generic[_Kind_co]):
    """A call, or a step of the transaction ``op``, with its answer if it got one."""

    op: Op
    call: _Kind_co
    answer: Value

    @property
    def is_ok(self) -> bool:
        return isinstance(self.op.outcome, Ok)

    @property
    def may_have_happened(self) -> bool:
        return not isinstance(self.op.outcome, Failed)


@dataclass(frozen=True, slots=True)
class _KeyHistory:
    """The steps on one key, in order of invocation, with a method for each kind of object."""

    steps: Sequence[_Step[Any]]
    likely: Value
    in_real_time: bool

    def register(self, *, allows_garbage_reads: bool) -> InitialCandidates:
        """List a value that was read but never written, or else all that were read early."""
        written = {value_key(each.call.value) for each in self._steps_of_type(Write)}
        written |= {value_key(each.call.replacement) for each in self._steps_of_type(CompareAndSet)}
        reads = [each for each in self.steps if isinstance(each.call, Read | CompareAndSet)]
        reads = [each for each in reads if each.is_ok and not isinstance(each.answer, tuple)]
        unwritten = [each.answer for each in reads if value_key(each.answer) not in written]
        if unwritten and not allows_garbage_reads:
            return InitialCandidates((unwritten[0],))
        overwrites = [
            *self._steps_of_type(Write),
            *(each for each in reads if _is_successful_cas(each)),
        ]
        likely = None if isinstance(self.likely, tuple) else self.likely
        values = [likely, *(each.answer for each in self._may_precede(reads, overwrites))]
        if allows_garbage_reads:
            values.append(None)
        # A mismatch may need a value that nobody ever saw.
        if any(each.answer == UNREPORTED for each in self.steps):
            values += [
                *(each.call.expected for each in self._steps_of_type(CompareAndSet)),
                _UNSEEN_VALUE,
            ]
        return _candidates(values)

    def text(self) -> InitialCandidates:
        """List the prefixes of reads that an appended piece, or nothing, follows."""
        pieces = tuple(str(each.call.element) for each in self._steps_of_type(Append))
        reads = self._may_precede(
            [*self._steps_of_type(Read), *self._steps_of_type(CompareAndSet)],
            self._steps_of_type(Write),
        )
        is_replaced = bool(self._steps_of_type(Write)) or bool(self._steps_of_type(CompareAndSet))
        answers = (each.answer or "" for each in reads if each.is_ok)
        texts = sorted((answer for answer in answers if isinstance(answer, str)), key=len)
        prefixes = (
            text[:end] or None
            for text in (texts if is_replaced else texts[:1])
            for end in range(len(text) + 1)
            if end == len(text) or text.startswith(pieces, end)
        )
        return _candidates(prefixes, is_complete=not self._steps_of_type(CompareAndSet))

    def holds_list(self) -> bool:
        return any(type(each.call) is Append or type(each.answer) is tuple for each in self.steps)

    def sequence(self) -> InitialCandidates:
        """List the prefixes of the shortest read that only appended elements follow."""
        appended = {value_key(each.call.element) for each in self._steps_of_type(Append)}
        reads = (_elements(each.answer) for each in self._steps_of_type(Read) if each.is_ok)
        shortest = min(reads, key=len, default=())
        least = len(shortest)
        while least and value_key(shortest[least - 1]) in appended:
            least -= 1
        prefixes = (shortest[:end] or None for end in range(least, len(shortest) + 1))
        return _candidates(prefixes)

    def collection(self) -> InitialCandidates:
        """List the contents of a set; each element is in or out, whatever the others are."""
        reads = [
            (each, _by_identity(each.answer)) for each in self._steps_of_type(Read) if each.is_ok
        ]
        elements = {name: value for _, names in reads for name, value in names.items()}
        in_reads = Counter(name for _, names in reads for name in names)
        first_read: dict[Hashable, int] = {}
        for each, names in sorted(reads, key=lambda read: -read[0].op.completed):
            first_read |= dict.fromkeys(names, each.op.completed)
        by_element: dict[Hashable, list[_Step[Any]]] = {}
        for each in self.steps:
            if isinstance(each.call, Add | Remove | Contains) and each.may_have_happened:
                elements.setdefault(value_key(each.call.element), each.call.element)
                by_element.setdefault(value_key(each.call.element), []).append(each)

        def choices(name: Hashable) -> list[bool]:
            steps = by_element.get(name, [])
            adds = [each for each in steps if isinstance(each.call, Add)]
            queries = [each for each in steps if each.is_ok and not isinstance(each.call, Add)]
            if any(isinstance(each.call, Remove) for each in steps):
                queries += [each._replace(answer=name in names) for each, names in reads]
                answers = [each for each in queries if each.answer != UNREPORTED]
                early = self._may_precede(answers, [*queries, *adds])
                return list(dict.fromkeys(each.answer is True for each in early)) or [False]
            seen_times = [each.op.completed for each in queries if each.answer]
            seen = min([*seen_times, first_read.get(name, FOREVER)])
            was_absent = in_reads[name] < len(reads) or len(seen_times) < len(queries)
            is_added = any(each.op.invoked <= seen or not self.in_real_time for each in adds)
            return [seen < FOREVER and not (was_absent and is_added)]

        return _candidates(
            tuple(
                value for value, is_in in zip(elements.values(), memberships, strict=True) if is_in
            )
            or None
            for memberships in product(*map(choices, elements))
        )

    def counter(self, *, converges: bool) -> InitialCandidates:
        """List one answered sum, less each choice of the increments that it may include.

        If the counter only ``converges``, only its last final read can be relied on.
        """
        answers = [(each.op, each.answer or 0) for each in self._steps_of_type(Read) if each.is_ok]
        sums = [(op, answer) for op, answer in answers if type(answer) is int]
        if not converges:
            sums += [
                (op, answer)
                for op, _, answer in self._steps_of_type(Increment)
                if type(answer) is int
            ]
        if not sums:
            return InitialCandidates((None,))
        if converges:
            op, total = max(sums, key=lambda each: (each[0].final, each[0].index))
        else:
            op, total = min(sums, key=lambda each: each[0].completed)
        included = {0: None}
        for each in self.steps:
            if not isinstance(each.call, Increment) or not each.may_have_happened:
                continue
            if each.op is op or (self.in_real_time and each.op.completed < op.invoked):
                total -= each.call.by
            elif len(included) <= _VALUES_MAX and (
                each.op.invoked <= op.completed or not self.in_real_time
            ):
                included |= dict.fromkeys([subtotal + each.call.by for subtotal in included])
        return _candidates(total - subtotal for subtotal in included)

    def versioned(self) -> InitialCandidates:
        """List the states that were read early, and versions that fit or miss the puts."""
        reads = [each for each in self._steps_of_type(Read) if each.is_ok]
        observers = [*reads, *(each for each in self._steps_of_type(Put) if each.answer is True)]
        states = [each.answer or None for each in self._may_precede(reads, observers)]
        versions = [
            each.call.version for each in self._may_precede(self._steps_of_type(Put), observers)
        ]
        if not observers:
            versions.append(max(versions, default=0) + 1)
        states += [(None, version) if version else None for version in versions]
        valid = [state for state in states if state is None or _is_versioned(state)]
        return _candidates(valid, is_complete=len(valid) == len(states))

    def lock(self) -> InitialCandidates:
        """List the free lock, and the owners who may have released it first."""
        releases = self._may_precede(
            [each for each in self._steps_of_type(Release) if each.may_have_happened], self.steps
        )
        return _candidates([self.likely, None, *(each.call.owner for each in releases)])

    def queue(self) -> InitialCandidates:
        """List the orders of the elements that came out before they were put in.

        The queue may have held any others, so the list is never complete.
        """
        enqueues = [each for each in self._steps_of_type(Enqueue) if each.may_have_happened]
        dequeues = [each for each in self._steps_of_type(Dequeue) if each.answer is not None]
        events = [(each.op.invoked, 1, each.call.element) for each in enqueues]
        events += [(each.op.completed, -1, _elements(each.answer)[0]) for each in dequeues]
        held = Counter[Hashable]()
        missing = []
        for _, change, element in sorted(events, key=lambda event: (event[0], -event[1])):
            if held[value_key(element)] + change < 0:
                missing.append(element)
            else:
                held[value_key(element)] += change
        orders = chain([tuple(missing), tuple(reversed(missing))], permutations(missing))
        return _candidates((order or None for order in orders), is_complete=False)

    def _steps_of_type(self, kind: type[_Kind_co]) -> list[_Step[_Kind_co]]:
        return [each for each in self.steps if isinstance(each.call, kind)]

    def _may_precede(
        self, steps: Iterable[_Step[_Kind_co]], barriers: Iterable[_Step[Any]]
    ) -> list[_Step[_Kind_co]]:
        """Return the ``steps`` that may precede all answered ``barriers``."""
        ends = (each.op.completed for each in barriers if each.is_ok and self.in_real_time)
        end = min(ends, default=FOREVER)
        return [each for each in steps if each.op.invoked <= end]


def _candidates(values: Iterable[Value], *, is_complete: bool = True) -> InitialCandidates:
    """Return the distinct ``values`` up to the limit; without any, the object began empty."""
    kept = list(islice(_distinct(values), _VALUES_MAX + 1)) or [None]
    return InitialCandidates(tuple(kept[:_VALUES_MAX]), is_complete and len(kept) <= _VALUES_MAX)


def _distinct(values: Iterable[Value]) -> Iterator[Value]:
    names: set[Hashable] = set()
    for value in values:
        if value_key(value) not in names:
            names.add(value_key(value))
            yield value


def _is_successful_cas(step: _Step[Any]) -> bool:
    return isinstance(step.call, CompareAndSet) and strict_equal(step.answer, step.call.expected)


def _is_versioned(state: Value) -> bool:
    match state:
        case (_, int() as version):
            return 0 < version <= VERSIONS_MAX
        case _:
            return False


def _elements(answer: Value) -> tuple[Scalar, ...]:
    return answer if isinstance(answer, tuple) else () if answer is None else (answer,)


def _by_identity(answer: Value) -> dict[Hashable, Scalar]:
    return {value_key(element): element for element in _elements(answer)}
