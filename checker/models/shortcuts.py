"""Prepare a model for the checkers, which rely only on those of its claims that hold.

``step`` alone defines a model. Its other methods, such as ``observes_only`` or ``installs``, are
claims about ``step`` that allow shortcuts, and so is the class of a stock model. A subclass that
changes the behaviour inherits claims that were never proved for it.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from hearsay.base.mistakes import Answer, UserCodeFailed, watched
from hearsay.checker.model import Model
from hearsay.checker.models.guarded import Guarded, OrderMatters, wrapped_calls
from hearsay.checker.models.queues import UnorderedQueue
from hearsay.checker.models.stand_in import StandIn
from hearsay.checker.models.text import Text
from hearsay.checker.verdict import Verdict
from hearsay.histories.call import UNTOLD, CompareAndSet, Ok, fields_of, function_of
from hearsay.histories.history import History
from hearsay.histories.user_calls import restore_calls

STEP_MAX_S: Final = 10.0
"""A user's model hangs if one call of it takes this many seconds."""

_CLAIMS: Final = frozenset({"observes_only", "installs", "needs"})
_WORDING: Final = frozenset({"name", "describe"})


def judge_by(
    model: Model[Any], history: History, judge: Callable[[History, Model[Any]], Verdict]
) -> Verdict:
    """Return the verdict of ``judge``, which gets the history and the prepared model.

    Raises:
        UserCodeFailed: The model is a user's, and has a mistake.
    """
    if is_stock(model):
        return judge(history, as_model(model))
    history = restore_calls(history, model)
    if model.independent_keys:
        for op in history.first_of_each_function():
            if "key" not in fields_of(op.call):
                raise UserCodeFailed(
                    f"the model {model.name} has independent_keys, so every call needs a field key;"
                    f" {function_of(op.call)} has none"
                )

    def attempt(*, ordered: bool) -> Verdict:
        claims = _proved_claims(model)
        wrapped = wrapped_calls(history)
        guarded = Guarded(model, claims, ordered=ordered, wrapped=wrapped)
        verdict = judge(history, guarded)
        guarded.require_purity()
        return verdict

    def work() -> Verdict:
        try:
            return attempt(ordered=False)
        except OrderMatters:
            return attempt(ordered=True)

    return watching(model, work)


def watching(model: Model[Any], work: Callable[[], Answer]) -> Answer:
    """Do ``work``, which calls ``model``; raise ``UserCodeFailed`` if a user's model hangs."""
    if is_stock(model) and not isinstance(model, Guarded):
        return work()
    return watched(work, f"the model {model.name}", STEP_MAX_S)


def as_model(model: Model[Any]) -> Model[Any]:
    """Return a deterministic form of ``model`` with hashable states, and only claims that hold."""
    if not is_stock(model):
        return Guarded(model, _proved_claims(model), ordered=True)
    if type(model) is UnorderedQueue:  # The only one that makes choices.
        return StandIn(model, frozenset({"observes_only", "offers", "relies_on"}))
    return model


def model_for(history: History, model: Model[Any]) -> Model[Any]:
    """Return ``model``, or a stand-in if the history has an operation that only ``step`` knows.

    The algorithms for registers assume that each answer names the value held, which an ``UNTOLD``
    compare-and-set does not. Those for texts know no compare-and-set at all.  Cost: O(n).
    """
    swaps = [op.outcome for op in history.ops if isinstance(op.call, CompareAndSet)]
    is_unusual = bool(swaps) if type(model) is Text else Ok(UNTOLD) in swaps
    return StandIn(model, frozenset({"observes_only"})) if is_unusual else model


def is_stock(model: Model[Any]) -> bool:
    """Return whether ``model`` is of one of Hearsay's own classes, and was not changed."""
    kind = type(model)
    if not kind.__module__.startswith(f"{__package__}."):
        return False
    return isinstance(model, StandIn) or not any(
        hasattr(kind, name) for name in vars(model).keys() - _WORDING
    )


def _proved_claims(model: Model[Any]) -> frozenset[str]:
    """Return the claims of ``model`` that were made for its present behaviour.

    A claim holds if no subclass of the class that makes it, and not the object itself, overrides
    anything but names and descriptions.
    """
    kinds = [kind for kind in type(model).__mro__ if kind not in Model.__mro__]
    layers: list[Mapping[str, object]] = [vars(model), *map(vars, kinds)]
    proved: set[str] = set()
    for count, layer in enumerate(layers, start=1):
        proved |= _CLAIMS & layer.keys()
        behaviour = {"step", "apply", "independent_keys"}.union(*layers[count:]) - _WORDING
        if any(name in behaviour and not name.startswith("__") for name in layer):
            break
    return frozenset(proved)
