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

from hearsay.histories.beginning import VERSIONS_MAX, first_seen, steps_of
from hearsay.histories.call import (
    UNTOLD,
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
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.values import identity, same

_VALUES_MAX: Final = 256
"""The most values that are listed for one object."""

_ANOTHER: Final = "a value that no call names"


@dataclass(frozen=True, slots=True)
class Beginnings:
    """The initial values to try for one object, the likeliest first; ``None`` means empty.

    ``is_complete`` promises: if any initial value explains the history, one of these does.
    """

    values: tuple[Value, ...]
    is_complete: bool = True


def possible_beginnings(
    history: History, functions: Collection[str], *, in_real_time: bool, may_garble: bool = False
) -> dict[str, Beginnings]:
    """Return the initial values to try for each key.  Cost: O(n log n + size of the answers).

    Args:
        history: Any history.
        functions: The names of the workload's calls and steps; see ``with_beginning``.
        in_real_time: True if an operation must see all that ended before it began. Then only the
            earliest answers can show an initial value.
        may_garble: True if a read may return a value that neither a write nor the beginning gave.
    """
    if "transfer" in functions or "generate-id" in functions:
        return {}  # A bank's first snapshot sets its total, and used identifiers excuse nothing.
    by_key: dict[str, list[_Step[Any]]] = {}
    for op in history.ops:
        for call, answer in steps_of(op):
            by_key.setdefault(call.key, []).append(_Step(op, call, answer))
    likely = first_seen(history)
    converges = bool(history.last_reads_from) or any(op.final for op in history.ops)
    found = {}
    for key, steps in by_key.items():
        one = _Object(steps, likely.get(key), in_real_time)
        if "increment" in functions:
            found[key] = one.counter(converges=converges)
        elif "put" in functions:
            found[key] = one.versioned()
        elif "send" in functions:
            found[key] = Beginnings((one.likely,))  # Offsets tell which messages were there.
        elif "acquire" in functions:
            found[key] = one.lock()
        elif "enqueue" in functions:
            found[key] = one.queue()
        elif "add" in functions:
            found[key] = one.collection()
        elif "append" in functions and "write" in functions and "txn" not in functions:
            found[key] = one.text()
        elif "write" not in functions or ("append" in functions and one.holds_list()):
            found[key] = one.sequence()
        else:
            found[key] = one.register(may_garble=may_garble)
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
    def is_possible(self) -> bool:
        return not isinstance(self.op.outcome, Failed)


@dataclass(frozen=True, slots=True)
class _Object:
    """The steps on one key, in order of invocation, with a method for each kind of object."""

    steps: Sequence[_Step[Any]]
    likely: Value
    in_real_time: bool

    def register(self, *, may_garble: bool) -> Beginnings:
        """List a value that was read but never written, or else all that were read early."""
        written = {identity(each.call.value) for each in self._of(Write)}
        written |= {identity(each.call.replacement) for each in self._of(CompareAndSet)}
        reads = [each for each in self.steps if isinstance(each.call, Read | CompareAndSet)]
        reads = [each for each in reads if each.is_ok and not isinstance(each.answer, tuple)]
        unwritten = [each.answer for each in reads if identity(each.answer) not in written]
        if unwritten and not may_garble:
            return Beginnings((unwritten[0],))
        overwrites = [*self._of(Write), *(each for each in reads if _swaps(each))]
        likely = None if isinstance(self.likely, tuple) else self.likely
        values = [likely, *(each.answer for each in self._early(reads, overwrites))]
        if may_garble:
            values.append(None)
        # A mismatch may need a value that nobody ever saw.
        if any(each.answer == UNTOLD for each in self.steps):
            values += [*(each.call.expected for each in self._of(CompareAndSet)), _ANOTHER]
        return _listed(values)

    def text(self) -> Beginnings:
        """List the prefixes of reads that an appended piece, or nothing, follows."""
        pieces = tuple(str(each.call.element) for each in self._of(Append))
        reads = self._early([*self._of(Read), *self._of(CompareAndSet)], self._of(Write))
        is_replaced = bool(self._of(Write)) or bool(self._of(CompareAndSet))
        answers = (each.answer or "" for each in reads if each.is_ok)
        texts = sorted((answer for answer in answers if isinstance(answer, str)), key=len)
        prefixes = (
            text[:end] or None
            for text in (texts if is_replaced else texts[:1])
            for end in range(len(text) + 1)
            if end == len(text) or text.startswith(pieces, end)
        )
        return _listed(prefixes, is_complete=not self._of(CompareAndSet))

    def holds_list(self) -> bool:
        return any(type(each.call) is Append or type(each.answer) is tuple for each in self.steps)

    def sequence(self) -> Beginnings:
        """List the prefixes of the shortest read that only appended elements follow."""
        appended = {identity(each.call.element) for each in self._of(Append)}
        reads = (_elements(each.answer) for each in self._of(Read) if each.is_ok)
        shortest = min(reads, key=len, default=())
        least = len(shortest)
        while least and identity(shortest[least - 1]) in appended:
            least -= 1
        prefixes = (shortest[:end] or None for end in range(least, len(shortest) + 1))
        return _listed(prefixes)

    def collection(self) -> Beginnings:
        """List the contents of a set; each element is in or out, whatever the others are."""
        reads = [(each, _names(each.answer)) for each in self._of(Read) if each.is_ok]
        elements = {name: value for _, names in reads for name, value in names.items()}
        in_reads = Counter(name for _, names in reads for name in names)
        first_read: dict[Hashable, int] = {}
        for each, names in sorted(reads, key=lambda read: -read[0].op.completed):
            first_read |= dict.fromkeys(names, each.op.completed)
        about: dict[Hashable, list[_Step[Any]]] = {}
        for each in self.steps:
            if isinstance(each.call, Add | Remove | Contains) and each.is_possible:
                elements.setdefault(identity(each.call.element), each.call.element)
                about.setdefault(identity(each.call.element), []).append(each)

        def choices(name: Hashable) -> list[bool]:
            mine = about.get(name, [])
            adds = [each for each in mine if isinstance(each.call, Add)]
            asks = [each for each in mine if each.is_ok and not isinstance(each.call, Add)]
            if any(isinstance(each.call, Remove) for each in mine):
                asks += [each._replace(answer=name in names) for each, names in reads]
                answers = [each for each in asks if each.answer != UNTOLD]
                early = self._early(answers, [*asks, *adds])
                return list(dict.fromkeys(each.answer is True for each in early)) or [False]
            shown = [each.op.completed for each in asks if each.answer]
            seen = min([*shown, first_read.get(name, FOREVER)])
            is_denied = in_reads[name] < len(reads) or len(shown) < len(asks)
            is_added = any(each.op.invoked <= seen or not self.in_real_time for each in adds)
            return [seen < FOREVER and not (is_denied and is_added)]

        return _listed(
            tuple(value for value, is_in in zip(elements.values(), ins, strict=True) if is_in)
            or None
            for ins in product(*map(choices, elements))
        )

    def counter(self, *, converges: bool) -> Beginnings:
        """List one answered sum, less each choice of the increments that it may include.

        If the counter only ``converges``, only its last final read can be relied on.
        """
        answers = [(each.op, each.answer or 0) for each in self._of(Read) if each.is_ok]
        sums = [(op, answer) for op, answer in answers if type(answer) is int]
        if not converges:
            sums += [(op, answer) for op, _, answer in self._of(Increment) if type(answer) is int]
        if not sums:
            return Beginnings((None,))
        if converges:
            op, total = max(sums, key=lambda each: (each[0].final, each[0].index))
        else:
            op, total = min(sums, key=lambda each: each[0].completed)
        included = {0: None}
        for each in self.steps:
            if not isinstance(each.call, Increment) or not each.is_possible:
                continue
            if each.op is op or (self.in_real_time and each.op.completed < op.invoked):
                total -= each.call.by
            elif len(included) <= _VALUES_MAX and (
                each.op.invoked <= op.completed or not self.in_real_time
            ):
                included |= dict.fromkeys([some + each.call.by for some in included])
        return _listed(total - some for some in included)

    def versioned(self) -> Beginnings:
        """List the states that were read early, and versions that fit or miss the puts."""
        reads = [each for each in self._of(Read) if each.is_ok]
        telling = [*reads, *(each for each in self._of(Put) if each.answer is True)]
        states = [each.answer or None for each in self._early(reads, telling)]
        versions = [each.call.version for each in self._early(self._of(Put), telling)]
        if not telling:
            versions.append(max(versions, default=0) + 1)
        states += [(None, version) if version else None for version in versions]
        fitting = [state for state in states if state is None or _is_versioned(state)]
        return _listed(fitting, is_complete=len(fitting) == len(states))

    def lock(self) -> Beginnings:
        """List the free lock, and the owners who may have released it first."""
        releases = self._early([each for each in self._of(Release) if each.is_possible], self.steps)
        return _listed([self.likely, None, *(each.call.owner for each in releases)])

    def queue(self) -> Beginnings:
        """List the orders of the elements that came out before they were put in.

        The queue may have held any others, so the list is never complete.
        """
        puts = [each for each in self._of(Enqueue) if each.is_possible]
        takes = [each for each in self._of(Dequeue) if each.answer is not None]
        moments = [(each.op.invoked, 1, each.call.element) for each in puts]
        moments += [(each.op.completed, -1, _elements(each.answer)[0]) for each in takes]
        held = Counter[Hashable]()
        missing = []
        for _, change, element in sorted(moments, key=lambda moment: (moment[0], -moment[1])):
            if held[identity(element)] + change < 0:
                missing.append(element)
            else:
                held[identity(element)] += change
        orders = chain([tuple(missing), tuple(reversed(missing))], permutations(missing))
        return _listed((order or None for order in orders), is_complete=False)

    def _of(self, kind: type[_Kind_co]) -> list[_Step[_Kind_co]]:
        return [each for each in self.steps if isinstance(each.call, kind)]

    def _early(
        self, steps: Iterable[_Step[_Kind_co]], enders: Iterable[_Step[Any]]
    ) -> list[_Step[_Kind_co]]:
        """Return the ``steps`` that may precede all answered ``enders``."""
        ends = (each.op.completed for each in enders if each.is_ok and self.in_real_time)
        end = min(ends, default=FOREVER)
        return [each for each in steps if each.op.invoked <= end]


def _listed(values: Iterable[Value], *, is_complete: bool = True) -> Beginnings:
    """Return the distinct ``values`` up to the limit; without any, the object began empty."""
    kept = list(islice(_distinct(values), _VALUES_MAX + 1)) or [None]
    return Beginnings(tuple(kept[:_VALUES_MAX]), is_complete and len(kept) <= _VALUES_MAX)


def _distinct(values: Iterable[Value]) -> Iterator[Value]:
    names: set[Hashable] = set()
    for value in values:
        if identity(value) not in names:
            names.add(identity(value))
            yield value


def _swaps(step: _Step[Any]) -> bool:
    return isinstance(step.call, CompareAndSet) and same(step.answer, step.call.expected)


def _is_versioned(state: Value) -> bool:
    match state:
        case (_, int() as version):
            return 0 < version <= VERSIONS_MAX
        case _:
            return False


def _elements(answer: Value) -> tuple[Scalar, ...]:
    return answer if isinstance(answer, tuple) else () if answer is None else (answer,)


def _names(answer: Value) -> dict[Hashable, Scalar]:
    return {identity(element): element for element in _elements(answer)}
