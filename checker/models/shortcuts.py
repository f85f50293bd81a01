"""Decide which of a model's claims the checkers may rely on.

``step`` alone defines a model. Its other methods, such as ``observes_only``, ``installs`` or
``adds``, are claims about ``step`` that allow shortcuts, and so is the class of a built-in model. A
subclass that changes the behaviour inherits claims that were never proved for it.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import takewhile
from typing import Any, Final

_CLAIMS: Final = frozenset(
    {"observes_only", "installs", "needs", "first_sum", "adds", "offers", "relies_on"}
)
_WORDING: Final = frozenset({"name", "describe"})


def without_unproved_claims(model: Any) -> Any:
    """Return ``model``, or a stand-in for it that makes only the claims that hold.

    A claim holds if no subclass of the class that makes it, and not the object itself, overrides
    anything but names and descriptions. Only a built-in model counts as an object of its class.
    """
    kinds = type(model).__mro__
    layers: list[Mapping[str, object]] = [getattr(model, "__dict__", {}), *map(vars, kinds)]
    claims = {name for name in _CLAIMS if hasattr(model, name)}
    # The first ``own`` layers are the user's: the object, and its classes up to a built-in one.
    own = 1 + len(list(takewhile(lambda kind: not _is_built_in(kind), kinds)))
    for count, layer in enumerate(layers[:own], start=1):
        behaviour = {"step"}.union(*layers[count:]) - _WORDING
        if any(name in behaviour and not name.startswith("__") for name in layer):
            proved = claims & set[str]().union(*layers[:count])
            return model if proved == claims and own == len(layers) else StandIn(model, proved)
    return model if own in (1, len(layers)) else StandIn(model, claims)


def _is_built_in(kind: type) -> bool:
    return kind.__module__.startswith(f"{__package__}.")


class StandIn:
    """A model that behaves like another, but hides its class and all claims except ``claims``."""

    def __init__(self, model: Any, claims: set[str]) -> None:
        for name in ("initial", "step", *_WORDING, *claims):
            if hasattr(model, name):
                setattr(self, name, getattr(model, name))
        if "observes_only" not in claims:
            self.observes_only = lambda _call, _outcome: False
