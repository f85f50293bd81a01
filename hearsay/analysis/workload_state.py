"""Keep the state that a user's checkers share with their workload, so that they can run again.

A workload may note in ``self.written`` what it has sent, for a checker to compare with the answers.
A later check gets a fresh workload, whose checker would find nothing wrong with anything.  So the
journal records the attributes that ``Workload.checker_state`` declares.
"""

from __future__ import annotations

import ast
import hashlib
import pickle
from collections.abc import Iterable, Mapping
from contextlib import suppress
from inspect import getattr_static
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.histories.cluster.event import Event, WorkloadState
from hearsay.workloads.base import Workload
from hearsay.workloads.catalogue import independent_copy, is_stock, options

_DIGEST: Final = "digest:"
_NO_ATTRIBUTE: Final = object()
_NO_LITERAL: Final = object()


def state_of(workload: Workload) -> dict[str, str]:
    """Return a literal, or else a digest, of each attribute that the workload's checkers use."""
    if is_stock(workload):
        return {}
    names = workload.checker_state
    if names is None:
        own = (
            set(dir(workload))
            - set(dir(Workload))
            - {option.attribute for option in options(workload)}
        )
        names = sorted(name for name in own if not name.startswith("__"))

    state = {}
    for name in names:
        value = getattr_static(workload, name, _NO_ATTRIBUTE)
        if _is_code(value):
            continue
        # An attribute of the class cannot be restored, since a checker may reach it without
        # ``self``.  It can only be compared.
        state[name] = _literal_or_digest(value) if name in vars(workload) else _digest(value)
    return state


def state_to_record(workload: Workload, before: Mapping[str, str]) -> dict[str, str]:
    """Return the state for the journal; ``before`` is what ``state_of`` gave before the run."""
    recorded = {}
    for name, text in state_of(workload).items():
        if not text.startswith(_DIGEST):
            # A literal is always kept, because an earlier run with the same object may have left
            # the very values that this one sets.
            recorded[name] = text
        elif text != before.get(name) and workload.checkers:
            # A digest cannot restore the value.  It only lets a later check notice that it differs.
            recorded[name] = text
    return recorded


def with_recorded_state(workload: Workload, events: Iterable[Event]) -> Workload:
    """Return ``workload`` with the state that it had at the end of the run with this journal.

    Raises:
        BadInput: It lacks a part of that state which the journal could not hold.
    """
    recorded = next((event.values for event in events if type(event) is WorkloadState), {})
    if not recorded:
        return workload

    # Suppose that a workload counts its calls in ``self.sent``, and that a checker uses the count.
    # When a stored run is checked, the workload is loaded anew, and its count is 0 again.
    present = state_of(workload)
    names = recorded if workload.checker_state is None else workload.checker_state
    differing = [name for name in names if name in recorded and present.get(name) != recorded[name]]
    if not differing:
        return workload

    workload = independent_copy(workload)
    for name in differing:
        if (value := _parse(recorded[name])) is _NO_LITERAL:
            raise BadInput(
                f"the run has changed self.{name} of the workload {workload.name}, which Hearsay"
                " cannot restore; if no checker uses it, list the attributes that they do use in"
                " checker_state; otherwise keep it in the object and not in its class, make it of"
                " numbers, texts, lists, sets and dicts, and repeat the run"
            )
        object.__setattr__(workload, name, value)
    return workload


def _is_code(value: object) -> bool:
    return any(map(callable, value)) if isinstance(value, tuple | list) else callable(value)


def _literal_or_digest(value: object) -> str:
    # A defaultdict or a Counter must not come back as a plain dict, so it gets a digest, too.
    with suppress(Exception):  # The user's ``repr`` and ``==`` may raise anything.
        if _parse(text := repr(value)) == value:
            return text
    return _digest(value)


def _digest(value: object) -> str:
    try:
        content = pickle.dumps(value)
    except Exception:  # noqa: BLE001  The user's code may raise anything.
        content = repr(getattr(value, "__dict__", None) or value).encode()
    return _DIGEST + hashlib.blake2b(content, digest_size=8).hexdigest()


def _parse(text: str) -> object:
    """Return the value of a Python literal, or ``_NO_LITERAL``.  This executes no code."""
    try:
        return ast.literal_eval(text)
    except ValueError, TypeError, SyntaxError, RecursionError:
        return _NO_LITERAL
