"""The interface of a model: the sequential specification of an object."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import (
    TYPE_CHECKING,
    Any,
    Final,
    Protocol,
    TypeGuard,
    cast,
    runtime_checkable,
)

from hearsay.base.contrast import contrast
from hearsay.base.user_errors import UserCodeFailed
from hearsay.histories.calls.call import Call, Ok, Txn
from hearsay.histories.calls.values import FrozenDict, freeze, value_key
from hearsay.histories.errors import UnsupportedValue
from hearsay.histories.history import History
from hearsay.histories.text.abridging import UNABRIDGED_MAX, abridge, describe_difference
from hearsay.histories.text.notation import describe_value

_CONVERSIONS: Final = ((dict, FrozenDict), (frozenset, tuple), (set, tuple), (list, tuple))
"""The pairs (type of a model's state, type of a JSON value) that ``state_from`` converts."""

ANSWER_CHARS_MAX: Final = 200
"""A longer answer or state is not shown whole in the reason why an answer is impossible."""


@dataclass(frozen=True, slots=True)
class Inconsistent:
    """What ``Model.step`` returns for an impossible answer: ``Inconsistent("the lock was free")``.

    The evidence of a violation quotes ``reason``.
    """

    reason: str
    answer: str = field(default="", kw_only=True)
    """What ``Model.apply`` answered, printed.

    It is "" if the call is impossible for another reason, or if that answer is too long.
    """


@dataclass(frozen=True, slots=True)
class Choice[State]:
    """What ``Model.step`` returns if a call may lead to any of several ``states``.

    ``Choice([before, after])`` is a write that may be forgotten. Hearsay follows all the states
    until later answers rule them out.
    """

    states: Collection[State]


class _ClassName:
    """The ``name`` of a model that gives none: that of its class."""

    def __get__(self, model: object, kind: type) -> str:
        if model is None:  # Else ``dataclass`` would take it for the default of a field ``name``.
            raise AttributeError("name")
        return kind.__name__


class Model[State]:
    """A sequential specification: how an object behaves if it gets one call at a time.

    Give your subclass its first state, and a reference implementation::

        class Tickets(Model):
            initial = 0

            def apply(self, sold, call):
                match call:
                    case Buy() if sold < 100:
                        return sold + 1, sold  # The next state, and the answer.
                    case Buy():
                        return sold, "sold out"

    A history is valid if some order of its calls, in which each takes effect between its start and
    its end, gets all the answers that the clients got.  Calls that failed are left out. A call of
    unknown outcome may take effect at any time after its start, or never: Hearsay tries all that,
    and your model need not know.  If a call has several right answers or next states, write
    ``step`` instead of ``apply``.

    Use it as ``hearsay.check(history, model=Tickets())``, as the ``model`` of a ``Workload``, or as
    ``hearsay check FILE --model tickets.py:Tickets``.

    A state is built of numbers, texts, tuples, lists, sets, dicts and dataclasses. Your methods get
    a copy, so they may change it and return it; immutable states are faster. Keep nothing that
    changes in ``self``. A model that raises, hangs, returns something else, or gives two results
    for one call in one state is an error that names your line (exit code 2), never a verdict.

    The search takes longer the more states the calls can lead to. If it gives up, the verdict is
    inconclusive; small states, fewer clients, ``independent_keys`` and ``observes_only`` help.
    Queues cost most: each pair of concurrent calls that add to one doubles the states until an
    answer shows their order, and each call of unknown outcome multiplies them again. Twenty
    waiting jobs and a killed node can be too much. So let the workload take out far more than it
    puts in; or use the stock model "queue" with unique elements; or leave the model out, and
    state each rule ("no job is lost") as a function in ``Workload.checkers``.

    Every model can be checked for the condition "sequential". For "regular", "safe",
    "monotonic-reads" and "bounded-staleness" it must be a register, and say so with two methods:
    ``installs(call, outcome)`` returns the state that the call writes, whatever was there, and
    ``needs(call, outcome)`` the only state in which it has this outcome. Either returns ``None``
    if there is no such state, so a state itself must not be ``None``.

    Attributes:
        initial: The state before the first call.
        name: What messages call the model; by default the name of its class.
        independent_keys: If true, every call has a field ``key``, and each key is an object of its
            own that begins in ``initial``. Keys are then checked one by one, which is much faster.
            If false, all calls go to one object, whatever their keys.
    """

    initial: State
    name: str
    independent_keys: bool = False

    if not TYPE_CHECKING:
        name = _ClassName()

    def apply(self, state: State, call: Any) -> tuple[State, object] | Inconsistent:
        """Return the state after ``call``, and the answer that the call gets.

        The answer fits the outcome ``Ok(answer)``, and ``None`` or ``True`` fits ``Ok()``, too.
        Lists equal tuples, a set fits a list of its elements in any order, but 1, 1.0 and ``True``
        differ. A ``Txn`` answers a list, with a value for each read.

        Return ``Inconsistent(reason)`` if the call cannot take effect in this state at all, as one
        that waits for a lock.
        """
        raise NotImplementedError

    def step(self, state: State, call: Any, outcome: Ok | None) -> Any:
        """Return the state after ``call``, a ``Choice`` of states, or an ``Inconsistent``.

        Write this instead of ``apply`` to check the answer, ``outcome.values[0]``, yourself.
        ``outcome`` is ``None`` if nobody saw the answer: then return every state to which the call
        may lead, with any answer. That it may have had no effect at all, Hearsay knows.
        """
        result = self.apply(state, call)
        if isinstance(result, Inconsistent):
            return result
        after, answer = result[0], result[1]
        return compare_answer(answer, call, outcome) or after

    def observes_only(self, call: Any, outcome: Ok | None) -> bool:  # noqa: ARG002
        """Return whether ``call`` changes no state when it has this outcome, as a read.

        This is optional, and makes the search faster.  If a subclass changes the behaviour, say by
        overriding ``step``, Hearsay ignores the inherited ``observes_only``; define it again there.
        A model that returns a ``Choice`` must return false for answered calls, because an answer
        may rule out some of the states.
        """
        return False

    def describe(self, state: State) -> str:
        """Return ``state`` in a few words, for the evidence of a violation.  Optional."""
        try:
            return abridge(freeze(state))
        except UnsupportedValue:
            return repr(state)

    def state_from(self, value: Any) -> State:
        """Return the state that ``--initial`` means by ``value``, which was read from JSON.

        By default the value is converted to the type of ``initial``: ``[1, 2]`` becomes ``{1, 2}``
        if that is a set.  With ``independent_keys``, ``{"x": 1}`` means that the key x begins as 1,
        unless ``initial`` is itself a dict.
        """
        kind: Any = type(self.initial)
        are_both_numbers = {kind, type(value)} == {int, float}
        if self.initial is None or kind is type(value) or are_both_numbers:
            return cast("State", value)
        if (kind, type(value)) in _CONVERSIONS:
            return cast("State", kind(value))
        raise UserCodeFailed(
            f"--initial: {describe_value(value)} is not a {kind.__name__}, as the states of"
            f" {self.name} are; give one, or let a method state_from(value) convert it"
        )


def compare_answer(answer: object, call: Call, outcome: Ok | None) -> Inconsistent | None:
    """Return why a model's ``answer`` does not fit ``outcome`` (see ``Model.apply``), or None."""
    if outcome is None:
        return None  # Nobody saw the answer.
    if not outcome.values and (answer is None or answer is True):
        return None  # A plain ``Ok()`` only says that the call succeeded.

    expected = freeze(answer)
    seen = outcome.values
    got: Any = seen[0] if len(seen) == 1 and not isinstance(call, Txn) else seen
    if isinstance(expected, frozenset) and isinstance(got, tuple) and len(got) == len(expected):
        got = frozenset(got)  # A client may list the elements of a set in any order.
    if value_key(got) == value_key(expected):
        return None

    printed = abridge(expected)
    message = f"the model would answer {printed}"
    is_long = isinstance(expected, tuple | frozenset) and len(expected) > UNABRIDGED_MAX
    if is_long and isinstance(got, tuple | frozenset):
        return Inconsistent(f"{message}, but this answer {describe_difference(got, expected)}")
    if len(printed) > ANSWER_CHARS_MAX:
        wanted, given = contrast(describe_value(expected), describe_value(got))
        return Inconsistent(f"the model would answer {wanted}, but the answer was {given}")
    return Inconsistent(message, answer=printed)


class ValueModel(Protocol):
    """A model whose state is one value, written as a whole and read as a whole, as in a register.

    Each state is a value, wrapped by ``hearsay.histories.calls.values.value_key``.

    Checkers rely on two properties of such a model (Gibbons & Korach 1997):

    1. A linearizable history stays linearizable when operations are removed, as long as each value
       that is still seen keeps all the operations that may have written it.
    2. An indeterminate call can be left out if nobody saw the value that it writes.
    """

    independent_keys: bool

    @property
    def initial(self) -> Hashable: ...

    def installs(self, call: Call, outcome: Ok | None) -> Hashable | None:
        """Return the value that the call writes, or ``None`` if it writes none."""
        ...

    def needs(self, call: Call, outcome: Ok | None) -> Hashable | None:
        """Return the value that the object must hold for this outcome; ``None`` if any will do."""
        ...


class SumModel(Protocol):
    """A model whose state is a sum: calls add to it, and answers reveal it."""

    @property
    def initial_sum(self) -> int: ...

    def adds(self, call: Call, outcome: Ok | None) -> tuple[int | None, int] | None:
        """Return the pair (sum right after the call, amount that the call added).

        An increment by 2 gives (7, 2) if it answered 7, and (None, 2) if it did not reveal the sum.
        Return ``None`` for an answer that no sum can explain, such as a string.
        """
        ...


def object_key(call: Call, model: Model[Any] | ValueModel) -> str:
    """Return the name of the object that ``call`` goes to; "" if the model knows only one."""
    key = call.key if model.independent_keys else ""
    # A user's keys 1 and "1" are two objects, so they need different names.
    return key if isinstance(key, str) else f"{key!r} ({type(key).__name__})"


def by_object(history: History, model: Model[Any] | ValueModel) -> Mapping[str, History]:
    """Split ``history`` into the objects that ``model`` checks one by one."""
    if model.independent_keys:
        return history.by_key()
    return {"": history} if len(history.ops) else {}


def is_value_model(model: object) -> TypeGuard[ValueModel]:
    """Return whether this is a ``ValueModel``.

    This avoids ``isinstance``, which is a hundred times slower on a protocol.
    """
    return hasattr(model, "installs") and hasattr(model, "needs")


def is_sum_model(model: object) -> TypeGuard[SumModel]:
    """Return whether this is a ``SumModel``."""
    return hasattr(model, "adds")


@runtime_checkable
class ElementModel(Protocol):
    """A model of independent elements that are added and removed, as in a set.

    A linearizable history stays linearizable if all operations on one element are removed.
    """

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return a token for each change that the operation makes, such as ("added", 3).

        Explanations match these tokens with those of ``relies_on``, to find which operations depend
        on this one.
        """
        ...

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return the tokens (see ``offers``) of the changes that the operation depends on.

        A read that saw 3 depends on ("added", 3). A subset of the history that includes the read
        must also include all operations that offer this token.
        """
        ...
