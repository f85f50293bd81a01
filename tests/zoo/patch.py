"""Change the source of a method of the correct node, in this process and for a while."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cache
from types import CodeType, FunctionType
from typing import ClassVar
from unittest import mock

from hearsay.base.errors import BadInput
from hearsay.system_under_test.gossip_raft.core.rules import Rules


@dataclass(frozen=True, slots=True)
class Patch:
    """A replacement of the text ``old``, which occurs once in a method or property, by ``new``.

    ``uses`` are the classes and functions that ``new`` names, but the method's module does not.
    """

    owner: type
    method: str
    old: str
    new: str
    uses: tuple[Callable[..., object], ...] = ()


class Patched(Rules):
    """The base of a bug that is not, or not only, a wrong answer of ``Rules``."""

    patches: ClassVar[tuple[Patch, ...]] = ()


@contextmanager
def applied(patches: tuple[Patch, ...]) -> Iterator[None]:
    """Apply ``patches`` to all instances.  Raises BadInput if one no longer fits the source."""
    with ExitStack() as undo:
        for function, code in _compile(patches).items():
            # Replacing the code, and not the method, also reaches callbacks that are bound already.
            undo.callback(setattr, function, "__code__", function.__code__)
            function.__code__ = code
        for patch in patches:
            for used in patch.uses:
                module = inspect.getmodule(patch.owner)
                undo.enter_context(mock.patch.object(module, used.__name__, used, create=True))
        yield


@cache
def _compile(patches: tuple[Patch, ...]) -> dict[FunctionType, CodeType]:
    """Return the new code of each function that ``patches`` change."""
    sources: dict[FunctionType, str] = {}
    for patch in patches:
        member = vars(patch.owner).get(patch.method)
        function = getattr(member, "fget", member)
        source = sources.get(function, inspect.getsource(function)) if function else ""
        if function is None or source.count(patch.old) != 1:
            raise BadInput(
                f"{patch.owner.__name__}.{patch.method} no longer contains {patch.old!r} exactly"
                " once; update the patch with that text in tests/"
            )
        sources[function] = source.replace(patch.old, patch.new)
    return {function: _code_of(source, function.__code__) for function, source in sources.items()}


def _code_of(source: str, original: CodeType) -> CodeType:
    owner, method = original.co_qualname.split(".")
    # The blank lines let tracebacks point into the real method.
    padding = "\n" * (original.co_firstlineno - 2)
    code = compile(f"{padding}class {owner}:\n{source}", original.co_filename, "exec")
    for name in (owner, method):
        code = next(
            const
            for const in code.co_consts
            if isinstance(const, CodeType) and const.co_name == name
        )
    return code
