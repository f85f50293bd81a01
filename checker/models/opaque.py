"""Keep the specialized algorithms away from operations that only a model's ``step`` understands."""

from __future__ import annotations

from typing import cast

from hearsay.checker.base import Model, State
from hearsay.checker.models.shortcuts import StandIn
from hearsay.checker.models.text import Text
from hearsay.histories.call import UNTOLD, CompareAndSet, Ok
from hearsay.histories.history import History


def model_for(history: History, model: Model[State]) -> Model[State]:
    """Return ``model``, made opaque if the history has an operation that needs it.

    The algorithms for registers assume that each answer names the value held, which an ``UNTOLD``
    compare-and-set does not. Those for texts know no compare-and-set at all.  Cost: O(n).
    """
    if not isinstance(history.ops, tuple):
        return model  # Only the files of other tools have such operations.
    swaps = [op.outcome for op in history.ops if isinstance(op.call, CompareAndSet)]
    is_text = issubclass(type(model), Text)
    is_unusual = bool(swaps) if is_text else Ok((UNTOLD,)) in swaps
    return cast("Model[State]", StandIn(model, {"observes_only"})) if is_unusual else model
