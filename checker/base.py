"""The interfaces of checkers, and of the models that specify how an object behaves."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass, replace
from typing import Any, Generic, Protocol, TypeGuard, TypeVar, runtime_checkable

from hearsay.checker.verdict import Observations, Verdict
from hearsay.histories.call import Call, GenerateId, Ok
from hearsay.histories.history import History

State = TypeVar("State")


@dataclass(frozen=True, slots=True)
class Inconsistent:
    """What ``Model.step`` returns for an impossible answer: ``Inconsistent("the lock was free")``.

    The evidence of a violation quotes ``reason``.
    """

    reason: str


class Model(Generic[State]):
    """A sequential specification: how an object behaves if it gets one call at a time."""

    initial: State
    name: str
    independent_keys: bool = False

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        if "name" not in vars(cls):
            cls.name = cls.__name__

    def apply(self, state: State, call: Any) -> tuple[State, object]:
        """Return the state after ``call``, and the answer that the call gets."""
        raise NotImplementedError

    def step(self, state: State, call: Call, outcome: Ok | None) -> State | Inconsistent:
        """Return the state after ``call``, or why it cannot have had this outcome."""
        after, answer = self.apply(state, call)
        if outcome is None or outcome.values == (answer,) or (answer, outcome) == (None, Ok()):
            return after
        return Inconsistent(f"the model answers {answer!r}")

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:  # noqa: ARG002
        """Return whether ``call`` never changes the state when it has this ``outcome``."""
        return False

    def describe(self, state: State) -> str:
        """Return ``state`` in a few words, for the evidence of a violation."""
        return repr(state)


class ValueModel(Protocol):
    """A model whose state is one value, written as a whole and read as a whole, as in a register.

    Each state is a value, wrapped by ``hearsay.histories.values.identity``.

    Checkers rely on two properties of such a model (Gibbons & Korach 1997):

    1. A linearizable history stays linearizable when operations are removed, as long as each value
       that is still seen keeps all the operations that may have written it.
    2. An indeterminate call can be left out if nobody saw the value that it writes.
    """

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
    def first_sum(self) -> int: ...

    def adds(self, call: Call, outcome: Ok | None) -> tuple[int | None, int] | None:
        """Return the pair (sum right after the call, amount that the call added).

        An increment by 2 gives (7, 2) if it answered 7, and (None, 2) if it did not reveal the sum.
        Return ``None`` for an answer that no sum can explain, such as a string.
        """
        ...


def has_values(model: object) -> TypeGuard[ValueModel]:
    """Return whether this is a ``ValueModel``.

    This avoids ``isinstance``, which is a hundred times slower on a protocol.
    """
    return hasattr(model, "installs") and hasattr(model, "needs")


def has_sums(model: object) -> TypeGuard[SumModel]:
    """Return whether this is a ``SumModel``."""
    return hasattr(model, "adds")


@runtime_checkable
class ElementModel(Protocol):
    """A model of independent elements that are added and removed, as in a set.

    A linearizable history stays linearizable if all operations on one element are removed.
    """

    def offers(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return a tag for each change that the operation makes, such as ("added", 3).

        Explanations match these tags with those of ``relies_on``, to find which operations depend
        on this one.
        """
        ...

    def relies_on(self, call: Call, outcome: Ok | None) -> Iterable[Hashable]:
        """Return the tags (see ``offers``) of the changes that the operation depends on.

        A read that saw 3 depends on ("added", 3). A subset of the history that includes the read
        must also include all operations that offer this tag.
        """
        ...


class Deadline(Protocol):
    """A function that returns whether the time for a check is up."""

    def __call__(self) -> bool: ...


def never() -> bool:
    """Return ``False``; this is the ``Deadline`` for a check without a time limit."""
    return False


@dataclass(frozen=True, slots=True, kw_only=True)
class Budget:
    """Limits on the memory and time of a check; beyond them it must answer ``Inconclusive``.

    Attributes:
        states_max: The most configurations that a search may keep.
        bytes_max: The most memory that the configurations may take, in bytes.
        deadline: A callback that returns true once the time is up; checkers read no clocks.
        explaining: A callback that learns of a violation as soon as it is certain. It returns the
            deadline for the search for smaller evidence; without it, ``deadline`` still applies.
    """

    states_max: int = 2_000_000
    bytes_max: int = 2 * 2**30
    deadline: Deadline = never
    explaining: Callable[[], Deadline] | None = None

    def for_evidence(self) -> Budget:
        """Return the budget for explaining a violation, and announce that it is certain."""
        if self.explaining is None:
            return self
        return replace(self, deadline=self.explaining(), explaining=None)


def answers_in(history: History) -> Observations:
    """Count the answers in ``history`` that revealed state, such as reads that saw a value.

    If there are none, ``Observations.left_out`` says why. Cost: O(n).
    """
    used = history.observations()
    if used == 1 and all(type(op.call) is GenerateId for op in history.first_of_each_function()):
        alone = (("generated identifiers with no other to compare with", 1),)
        return Observations(used=0, what="identifiers", left_out=alone)
    return Observations(
        used=used,
        what="answers that revealed state",
        left_out=() if used else calls_that_saw_nothing(history),
    )


def calls_that_saw_nothing(history: History) -> tuple[tuple[str, int], ...]:
    """Count calls by outcome, to explain why no answer revealed anything about the state.

    Return pairs such as ("failed calls", 3). Cost: O(n).
    """
    reasons = ("answers that revealed nothing", "failed calls", "calls of unknown outcome")
    counted = zip(reasons, history.counts(), strict=True)
    return tuple((reason, count) for reason, count in counted if count)


class Checker(Protocol):
    @property
    def name(self) -> str: ...

    def check(self, history: History, budget: Budget) -> Verdict: ...
