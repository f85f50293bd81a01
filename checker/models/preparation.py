"""Prepare a model for the checkers, which rely only on those of its hints that hold.

``step`` alone defines a model.  Its other methods, such as ``observes_only`` or ``installs``, are
*hints*: claims about ``step`` that allow shortcuts.  The class of a stock model allows shortcuts,
too.  A subclass that changes the behaviour inherits hints that were never proved for it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from hearsay.base.user_errors import UserCodeFailed, call_with_watchdog
from hearsay.checker.interface.model import Model
from hearsay.checker.models.guarded import (
    DictOrderDependence,
    GuardedModel,
    calls_with_tupled_answers,
)
from hearsay.checker.models.proxy import ModelProxy
from hearsay.checker.models.queues import UnorderedQueue
from hearsay.checker.models.text import Text
from hearsay.checker.verdicts.verdict import Verdict
from hearsay.histories.calls.call import UNREPORTED, CompareAndSet, Ok, fields_of, function_of
from hearsay.histories.calls.user_calls import restore_calls
from hearsay.histories.history import History

STEP_MAX_S: Final = 10.0
"""A user's model hangs if one call of it takes this many seconds; a guess."""

_HINT_METHODS: Final = frozenset({"observes_only", "installs", "needs"})
_BEHAVIOUR_NAMES: Final = frozenset({"step", "apply", "independent_keys"})
_DISPLAY_ATTRIBUTES: Final = frozenset({"name", "describe"})


def check_with_model(
    model: Model[Any], history: History, check: Callable[[History, Model[Any]], Verdict]
) -> Verdict:
    """Return the verdict of ``check``, which gets the history and the prepared model.

    Raises:
        UserCodeFailed: The model is a user's, and has an error.
    """
    if is_stock(model):
        return check(history, prepare_model(model))

    history = restore_calls(history, model)
    if model.independent_keys:
        for op in history.first_of_each_function():
            if "key" not in fields_of(op.call):
                raise UserCodeFailed(
                    f"the model {model.name} has independent_keys, so every call needs a field key;"
                    f" {function_of(op.call)} has none"
                )

    def attempt(*, ordered: bool) -> Verdict:
        hints = _trusted_hints(model)
        tupled = calls_with_tupled_answers(history)
        guarded = GuardedModel(model, hints, ordered=ordered, maybe_tupled_calls=tupled)
        verdict = check(history, guarded)
        guarded.require_purity()
        return verdict

    def work() -> Verdict:
        try:
            # Taking dicts with equal entries for one state saves the search much work. If the model
            # turns out to depend on their order, the whole check begins again.
            return attempt(ordered=False)
        except DictOrderDependence:
            return attempt(ordered=True)

    return with_watchdog(model, work)


def with_watchdog[T](model: Model[Any], work: Callable[[], T]) -> T:
    """Do ``work``, which calls ``model``; raise ``UserCodeFailed`` if a user's model hangs."""
    runs_user_code = isinstance(model, GuardedModel) or not is_stock(model)
    if not runs_user_code:
        return work()
    return call_with_watchdog(work, f"the model {model.name}", STEP_MAX_S)


def prepare_model(model: Model[Any]) -> Model[Any]:
    """Return a deterministic form of ``model`` with hashable states, and only hints that hold.

    Raises:
        UserCodeFailed: A user's model has neither ``apply`` nor ``step``, or no usable ``initial``.
    """
    if not is_stock(model):
        return GuardedModel(model, _trusted_hints(model), ordered=True)
    if type(model) is UnorderedQueue:  # The only one that makes choices.
        return ModelProxy(
            model, frozenset({"observes_only", "offers", "relies_on", "mutable_initial"})
        )
    return model


def with_sound_shortcuts(history: History, model: Model[Any]) -> Model[Any]:
    """Return ``model``, or a stand-in if the history has an operation that only ``step`` knows.

    The algorithms for registers assume that each answer names the value held, which an
    ``UNREPORTED`` compare-and-set does not. Those for texts know no compare-and-set at all.  Cost:
    O(n).
    """
    cas_outcomes = [op.outcome for op in history.ops if isinstance(op.call, CompareAndSet)]
    is_text_with_cas = type(model) is Text and bool(cas_outcomes)
    needs_proxy = is_text_with_cas or Ok(UNREPORTED) in cas_outcomes
    return ModelProxy(model, frozenset({"observes_only"})) if needs_proxy else model


def is_stock(model: Model[Any]) -> bool:
    """Return whether ``model`` is of one of Hearsay's own classes, and was not changed.

    A proxy counts as stock even around a user's model, because it needs no further preparation.
    """
    kind = type(model)
    if not kind.__module__.startswith(f"{__package__}."):
        return False
    if isinstance(model, ModelProxy):
        return True

    # An attribute of the object that hides one of its class, as in ``model.step = f``, changes it.
    own_names = vars(model).keys() - _DISPLAY_ATTRIBUTES
    return not any(hasattr(kind, name) for name in own_names)


def _trusted_hints(model: Model[Any]) -> frozenset[str]:
    """Return the hints of ``model`` that were written for its present behaviour.

    Suppose that a user's subclass of ``CasRegister`` overrides ``step`` so that reads have an
    effect. It inherits ``observes_only``, which now wrongly says that they have none. So a hint
    holds only if no subclass of the class that defines it, and not the object itself, overrides
    anything but names and descriptions.
    """
    kinds = [kind for kind in type(model).__mro__ if kind not in Model.__mro__]
    layers: list[Mapping[str, object]] = [vars(model), *map(vars, kinds)]

    # Go from the object itself towards its base classes, up to the first layer that overrides.
    trusted: set[str] = set()
    for depth, layer in enumerate(layers):
        trusted |= _HINT_METHODS & layer.keys()
        if _changes_behaviour(layer, base_layers=layers[depth + 1 :]):
            break
    return frozenset(trusted)


def _changes_behaviour(
    layer: Mapping[str, object], base_layers: Iterable[Mapping[str, object]]
) -> bool:
    """Return whether ``layer``, the attributes of a class or an object, overrides what matters."""
    inherited = _BEHAVIOUR_NAMES.union(name for base in base_layers for name in base)
    overridden = (inherited & layer.keys()) - _DISPLAY_ATTRIBUTES
    return any(not name.startswith("__") for name in overridden)
