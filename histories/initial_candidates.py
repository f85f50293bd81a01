"""List the values with which each object may have begun, if nobody knows the initial state.

Infinitely many values are possible, but few are worth a try: a register, for example, either began
with a value that somebody read, or its initial value does not matter.

Suppose that a read of 7 overlaps the first write, and that a read of 8 begins after that write has
completed.  Only the first read is *early*: it may have taken effect before every write, so 7 is a
candidate and 8 is not.  If the order need not respect real time, every read is early.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, compress, islice, permutations, product
from typing import Any, Final, NamedTuple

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
"""The most values that are listed for one object; a guess."""

_ORDERS_MAX: Final = 50_000
"""The most orders of a queue's initial elements that are tried; a guess that covers 8 elements."""

_UNSEEN_VALUE: Final = "a value that no call names"
"""A candidate that stands for all the values that do not occur in the history."""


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
        # A bank's first snapshot sets its total, and identifiers that were handed out before the
        # history began cannot explain a duplicate within it.
        return {}

    steps_by_key: dict[str, list[_KeyStep[Any]]] = {}
    for op in history.ops:
        for call, answer in external_steps(op):
            steps_by_key.setdefault(call.key, []).append(_KeyStep(op, call, answer))

    likely = infer_initial_values(history)
    is_our_run = history.last_reads_from != 0
    has_final_reads = is_our_run or any(op.final for op in history.ops)
    return {
        key: _KeyHistory(steps, likely.get(key), in_real_time).candidates(
            functions, has_final_reads=has_final_reads, allows_garbage_reads=allows_garbage_reads
        )
        for key, steps in steps_by_key.items()
    }


@dataclass(frozen=True, slots=True)
class _KeyStep[KeyCall]:
    """A call, or a step of the transaction ``op``, with its answer if it got one."""

    op: Op
    call: KeyCall
    answer: Value

    @property
    def is_ok(self) -> bool:
        return isinstance(self.op.outcome, Ok)

    @property
    def may_have_happened(self) -> bool:
        return not isinstance(self.op.outcome, Failed)


class _SetRead(NamedTuple):
    """An answered read of a whole set, and the elements that it found, by their ``value_key``."""

    step: _KeyStep[Read]
    elements: dict[Hashable, Scalar]


class _AnsweredSum(NamedTuple):
    op: Op
    total: int


class _QueueEvent(NamedTuple):
    """The earliest time at which an element went in, or the latest at which it came out."""

    at: int
    is_dequeue: bool
    element: Scalar


@dataclass(frozen=True, slots=True)
class _KeyHistory:
    """The steps on one key, in order of invocation, with a method for each kind of object.

    ``likely`` is the key's value according to ``infer_initial_values``.
    """

    steps: Sequence[_KeyStep[Any]]
    likely: Value
    in_real_time: bool

    def candidates(
        self, functions: Collection[str], *, has_final_reads: bool, allows_garbage_reads: bool
    ) -> InitialCandidates:
        """Tell the kind of object from the workload's ``functions``, and list its candidates."""
        if "increment" in functions:
            return self._counter(has_final_reads=has_final_reads)
        if "put" in functions:
            return self._versioned()
        if "send" in functions:
            return InitialCandidates((self.likely,))  # Offsets tell which messages were there.
        if "acquire" in functions:
            return self._lock()
        if "enqueue" in functions:
            return self._queue()
        if "add" in functions:
            return self._set()
        if "write" not in functions:  # The calls only append and read.
            return self._list()
        if "append" in functions and "txn" not in functions:  # Strings are written and extended.
            return self._text()
        if "append" in functions and self._holds_list():  # Transactions on lists and on registers.
            return self._list()
        return self._register(allows_garbage_reads=allows_garbage_reads)

    def _register(self, *, allows_garbage_reads: bool) -> InitialCandidates:
        """List a value that was read but never written, or else all that were read early."""
        writes = self._steps_of_type(Write)
        swaps = self._steps_of_type(CompareAndSet)
        written = {value_key(step.call.value) for step in writes}
        written |= {value_key(step.call.replacement) for step in swaps}

        # A compare-and-set is also a read: it answers with the value that it found.
        reads = [step for step in self.steps if isinstance(step.call, Read | CompareAndSet)]
        # A tuple is no initial value of a register. This also leaves out ``UNREPORTED``.
        reads = [step for step in reads if step.is_ok and not isinstance(step.answer, tuple)]
        unwritten = [step.answer for step in reads if value_key(step.answer) not in written]
        if unwritten and not allows_garbage_reads:
            # Only the initial state can explain such a read.  A second unwritten value would be a
            # violation whatever we choose.
            return InitialCandidates((unwritten[0],))

        overwrites = [*writes, *filter(_is_successful_cas, reads)]
        likely = None if isinstance(self.likely, tuple) else self.likely
        values = [likely, *(step.answer for step in self._may_precede(reads, overwrites))]
        if allows_garbage_reads:
            values.append(None)
        # A file may say only that cas(3, 5) found another value.  The register may then have begun
        # with anything but 3: with what another cas expects, or with a value that no call names.
        if any(step.answer == UNREPORTED for step in self.steps):
            values += [step.call.expected for step in swaps]
            values.append(_UNSEEN_VALUE)
        return _candidates(values)

    def _text(self) -> InitialCandidates:
        """List the prefixes of early reads that an appended piece, or nothing, follows.

        If "b" was appended and a read returned "abc", the text began as "a" or as "abc".
        """
        writes = self._steps_of_type(Write)
        swaps = self._steps_of_type(CompareAndSet)
        early_reads = self._may_precede([*self._steps_of_type(Read), *swaps], writes)
        answers = (step.answer or "" for step in early_reads if step.is_ok)
        texts = sorted((answer for answer in answers if isinstance(answer, str)), key=len)
        if not (writes or swaps):
            texts = texts[:1]  # The text only grows, so the shortest read has the initial one, too.

        pieces = tuple(str(step.call.element) for step in self._steps_of_type(Append))
        prefixes = chain.from_iterable(_prefixes_before(pieces, text) for text in texts)
        return _candidates(prefixes, is_complete=not swaps)

    def _holds_list(self) -> bool:
        return any(type(step.call) is Append or type(step.answer) is tuple for step in self.steps)

    def _list(self) -> InitialCandidates:
        """List the prefixes of the shortest read that only appended elements follow.

        If 3 was appended and that read returned [1, 2, 3], the list began as [1, 2] or [1, 2, 3].
        """
        appended = {value_key(step.call.element) for step in self._steps_of_type(Append)}
        shortest = min((_elements(step.answer) for step in self._ok_reads()), key=len, default=())
        least = len(shortest)
        while least and value_key(shortest[least - 1]) in appended:
            least -= 1
        prefixes = (shortest[:end] or None for end in range(least, len(shortest) + 1))
        return _candidates(prefixes)

    def _set(self) -> InitialCandidates:
        """List the contents of a set; each element is in or out, whatever the others are."""
        reads = [_SetRead(step, _by_identity(step.answer)) for step in self._ok_reads()]
        elements: dict[Hashable, Scalar] = {}
        read_counts = Counter[Hashable]()
        for read in reads:
            elements |= read.elements
            read_counts.update(read.elements.keys())
        first_read_at = _first_read_times(reads)

        steps_by_element: dict[Hashable, list[_KeyStep[Any]]] = {}
        for step in self.steps:
            if isinstance(step.call, Add | Remove | Contains) and step.may_have_happened:
                identity = value_key(step.call.element)
                elements.setdefault(identity, step.call.element)
                steps_by_element.setdefault(identity, []).append(step)

        memberships = []  # For each element: [True], [False], or both.
        for identity in elements:
            steps = steps_by_element.get(identity, [])
            if any(isinstance(step.call, Remove) for step in steps):
                memberships.append(self._early_memberships(identity, steps, reads))
            else:
                was_member = self._was_member(
                    steps,
                    first_read_at=first_read_at.get(identity, FOREVER),
                    is_missing_from_a_read=read_counts[identity] < len(reads),
                )
                memberships.append([was_member])

        # Each way to choose one membership for every element gives a set.
        sets = (tuple(compress(elements.values(), chosen)) for chosen in product(*memberships))
        return _candidates(members or None for members in sets)

    def _early_memberships(
        self, identity: Hashable, steps: Sequence[_KeyStep[Any]], reads: Sequence[_SetRead]
    ) -> list[bool]:
        """Return what the early answers say about an element that some call removes."""
        adds = [step for step in steps if isinstance(step.call, Add)]
        observations = [step for step in steps if step.is_ok and not isinstance(step.call, Add)]
        # ``Contains`` and ``Remove`` answer whether it was there, and so does a read of the set.
        observations += [replace(read.step, answer=identity in read.elements) for read in reads]

        answered = [step for step in observations if step.answer != UNREPORTED]
        early = self._may_precede(answered, barriers=[*observations, *adds])
        if not early:
            return [False]
        return list(dict.fromkeys(step.answer is True for step in early))

    def _was_member(
        self, steps: Sequence[_KeyStep[Any]], *, first_read_at: int, is_missing_from_a_read: bool
    ) -> bool:
        """Decide whether the set began with an element that no call removes."""
        adds = [step for step in steps if isinstance(step.call, Add)]
        observations = [step for step in steps if step.is_ok and not isinstance(step.call, Add)]
        found_at = [step.op.completed for step in observations if step.answer]
        first_seen_at = min([*found_at, first_read_at])
        if first_seen_at >= FOREVER:
            return False  # Nobody ever saw it.

        was_seen_absent = is_missing_from_a_read or len(found_at) < len(observations)
        if not was_seen_absent:
            return True
        # It was both present and absent. That fits only if it began absent and was added in time.
        may_be_added = any(add.op.invoked <= first_seen_at or not self.in_real_time for add in adds)
        return not may_be_added

    def _counter(self, *, has_final_reads: bool) -> InitialCandidates:
        """List one answered sum, less each choice of the increments that it may include.

        Suppose that a read returns 10, after an increment by 1 has completed, and while one by 2 is
        under way. Then the counter began at 9 or at 7.
        """
        reference = self._reliable_sum(has_final_reads=has_final_reads)
        if reference is None:
            return InitialCandidates((None,))
        op, total = reference

        certain_sum = 0
        subtotals = {0: None}  # An ordered set: the sum of each subset of the uncertain increments.
        for step in self._steps_of_type(Increment):
            if not step.may_have_happened:
                continue
            is_included = step.op is op or (self.in_real_time and step.op.completed < op.invoked)
            may_be_included = step.op.invoked <= op.completed or not self.in_real_time
            if is_included:
                certain_sum += step.call.by
            elif may_be_included and len(subtotals) <= _VALUES_MAX:
                subtotals |= dict.fromkeys([subtotal + step.call.by for subtotal in subtotals])
        return _candidates(total - certain_sum - subtotal for subtotal in subtotals)

    def _reliable_sum(self, *, has_final_reads: bool) -> _AnsweredSum | None:
        """Return the operation whose answer the candidates are derived from, and that answer."""
        answers: list[tuple[Op, Value]] = [(step.op, step.answer or 0) for step in self._ok_reads()]
        if not has_final_reads:
            answers += [(step.op, step.answer) for step in self._steps_of_type(Increment)]
        sums = [_AnsweredSum(op, answer) for op, answer in answers if type(answer) is int]
        if not sums:
            return None
        if has_final_reads:
            # Such a counter may only converge, so only its last final read can be relied on.
            return max(sums, key=lambda answered: (answered.op.final, answered.op.index))
        return min(sums, key=lambda answered: answered.op.completed)

    def _versioned(self) -> InitialCandidates:
        """List the states that were read early, and (nil, v) if an early put expected version v."""
        reads = self._ok_reads()
        puts = self._steps_of_type(Put)
        # A put that succeeds shows the version, just as a read does.
        observers = [*reads, *(step for step in puts if step.answer is True)]
        states = [step.answer or None for step in self._may_precede(reads, observers)]

        versions = [step.call.version for step in self._may_precede(puts, observers)]
        if not observers:
            # No read and no put succeeded.  A version that no put expects would explain that.
            versions.append(max(versions, default=0) + 1)
        # A state is (value, version), and version 0 is an absent key. A put does not show the
        # value.
        states += [(None, version) if version else None for version in versions]

        valid = [state for state in states if state is None or _is_versioned(state)]
        return _candidates(valid, is_complete=len(valid) == len(states))

    def _lock(self) -> InitialCandidates:
        """List the free lock, and the owners who may have released it first."""
        releases = [step for step in self._steps_of_type(Release) if step.may_have_happened]
        owners = [step.call.owner for step in self._may_precede(releases, self.steps)]
        return _candidates([self.likely, None, *owners])

    def _queue(self) -> InitialCandidates:
        """List the orders of the elements that came out before they were put in.

        The queue may have held any others, so the list is never complete.
        """
        events = [
            _QueueEvent(step.op.invoked, is_dequeue=False, element=step.call.element)
            for step in self._steps_of_type(Enqueue)
            if step.may_have_happened
        ]
        events += [
            _QueueEvent(step.op.completed, is_dequeue=True, element=_elements(step.answer)[0])
            for step in self._steps_of_type(Dequeue)
            if step.answer is not None
        ]

        held = Counter[Hashable]()
        missing = []
        for event in sorted(events, key=lambda event: (event.at, event.is_dequeue)):
            identity = value_key(event.element)
            if not event.is_dequeue:
                held[identity] += 1
            elif held[identity]:
                held[identity] -= 1
            else:
                missing.append(event.element)

        # Twenty equal elements have 20! permutations, which are all alike, so ``_VALUES_MAX`` would
        # never end the search for different ones.
        others = islice(permutations(missing), _ORDERS_MAX)
        orders = chain([tuple(missing), tuple(reversed(missing))], others)
        return _candidates((order or None for order in orders), is_complete=False)

    def _steps_of_type[KeyCall](self, kind: type[KeyCall]) -> list[_KeyStep[KeyCall]]:
        return [step for step in self.steps if isinstance(step.call, kind)]

    def _ok_reads(self) -> list[_KeyStep[Read]]:
        return [step for step in self._steps_of_type(Read) if step.is_ok]

    def _may_precede[KeyCall](
        self, steps: Iterable[_KeyStep[KeyCall]], barriers: Iterable[_KeyStep[Any]]
    ) -> list[_KeyStep[KeyCall]]:
        """Return the ``steps`` that may precede all answered ``barriers``.

        These are the *early* steps. A barrier is a step that hides or reveals the initial value,
        such as a write: a step that began after the first barrier had completed cannot have come
        first.
        """
        if not self.in_real_time:
            return list(steps)
        first_end = min((step.op.completed for step in barriers if step.is_ok), default=FOREVER)
        return [step for step in steps if step.op.invoked <= first_end]


def _candidates(values: Iterable[Value], *, is_complete: bool = True) -> InitialCandidates:
    """Return the distinct ``values`` up to the limit; without any, the object began empty."""
    kept = list(islice(_distinct(values), _VALUES_MAX + 1)) or [None]
    return InitialCandidates(tuple(kept[:_VALUES_MAX]), is_complete and len(kept) <= _VALUES_MAX)


def _distinct(values: Iterable[Value]) -> Iterator[Value]:
    seen: set[Hashable] = set()
    for value in values:
        if value_key(value) not in seen:
            seen.add(value_key(value))
            yield value


def _first_read_times(reads: Sequence[_SetRead]) -> dict[Hashable, int]:
    """Return for each element when the first read that found it had completed."""
    times: dict[Hashable, int] = {}
    # The latest reads come first, so that the earliest time is the one that stays.
    for read in sorted(reads, key=lambda read: read.step.op.completed, reverse=True):
        times |= dict.fromkeys(read.elements, read.step.op.completed)
    return times


def _prefixes_before(pieces: tuple[str, ...], text: str) -> Iterator[str | None]:
    """Yield each prefix of ``text`` that one of ``pieces`` follows, and then the whole text."""
    for end in range(len(text) + 1):
        if end == len(text) or text.startswith(pieces, end):
            yield text[:end] or None


def _is_successful_cas(step: _KeyStep[Any]) -> bool:
    return isinstance(step.call, CompareAndSet) and strict_equal(step.answer, step.call.expected)


def _is_versioned(state: Value) -> bool:
    match state:
        case (_, int() as version):
            return 0 < version <= VERSIONS_MAX
        case _:
            return False


def _elements(answer: Value) -> tuple[Scalar, ...]:
    if answer is None:
        return ()
    return answer if isinstance(answer, tuple) else (answer,)


def _by_identity(answer: Value) -> dict[Hashable, Scalar]:
    return {value_key(element): element for element in _elements(answer)}
