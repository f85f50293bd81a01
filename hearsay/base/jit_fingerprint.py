"""Hash everything that numba compiles into the machine code of a JIT function.

That is the function's bytecode, the functions that it calls, the constants that any of them reads,
the types of its arguments, and the compiler and processor. Numba's own key is the file that defines
the function. It misses a changed constant or callee in another file, and changes with any comment.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Iterator, Sequence
from functools import cache
from hashlib import blake2b
from types import CodeType, ModuleType
from typing import Any, cast

import numba
import numpy as np
from numba.core.dispatcher import Dispatcher


def fingerprint(function: Dispatcher, argument_types: Sequence[Any]) -> str:
    """Return a hash that changes whenever ``function`` would compile to other code for these types.

    Comments, docstrings, line numbers and the rest of the source files do not change it.
    """
    processor = cast("Any", function).targetctx.codegen().magic_tuple()
    compiler = (sys.implementation.cache_tag, numba.__version__, processor)
    return _digest((compiler, _code_digest(function), *map(_describe_type, argument_types)))


def _digest(description: object) -> str:
    # By default, a long array is abridged and floats are rounded.
    with np.printoptions(threshold=sys.maxsize, linewidth=sys.maxsize, floatmode="unique"):
        return blake2b(repr(description).encode(), digest_size=16).hexdigest()


@cache
def _code_digest(function: Dispatcher) -> str:
    return _digest(list(_describe(function, (), [])))


def _describe(value: object, attributes: Sequence[str], seen: list[object]) -> Iterator[object]:
    """Yield what the compiler takes from ``value``, of which the code may read ``attributes``."""
    if not isinstance(value, Dispatcher | ModuleType | type):
        yield value
    elif isinstance(value, Dispatcher):
        plain = value.py_func
        yield plain.__module__, plain.__qualname__
        if value not in seen:
            seen.append(value)
            yield sorted(value.targetoptions.items()), value.locals, plain.__defaults__
            parts = list(_parts_of(plain.__code__, plain))
            names = [part for part in parts if isinstance(part, str)]
            for part in parts:
                yield from _describe(part, names, seen)
    elif version := getattr(value, "__version__", None):  # It is a library, such as numpy.
        yield value.__name__, version
    else:  # Code may read a constant as ``module.NAME`` or ``Kind.NAME``, or build a named tuple.
        yield value if isinstance(value, type) else value.__name__
        for name in dict.fromkeys((*attributes, "_fields", "_field_defaults")):
            if name in vars(value):
                yield from _describe(getattr(value, name), attributes, seen)


def _parts_of(code: CodeType, function: Any) -> Iterator[object]:
    """Yield the instructions of ``code``, which belongs to ``function``, and what they load."""
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    yield code.co_varnames
    for instruction in dis.get_instructions(code):
        # Python 3.11 gives no ``argval`` for the constant that names a call's keyword arguments.
        is_constant = instruction.opcode in dis.hasconst
        argument = code.co_consts[instruction.arg or 0] if is_constant else instruction.argval
        yield instruction.opname
        if isinstance(argument, CodeType):
            yield from _parts_of(argument, function)
        elif instruction.opname == "LOAD_GLOBAL":
            yield function.__globals__.get(argument, argument)
        elif instruction.opname == "LOAD_DEREF" and argument in cells:
            yield cells[argument].cell_contents
        else:
            yield argument


def _describe_type(numba_type: Any) -> object:
    """Describe a type; numba's name for a named tuple omits its module and its fields."""
    return (
        str(numba_type),
        getattr(numba_type, "instance_class", None),
        getattr(numba_type, "fields", None),
        [_describe_type(part) for part in getattr(numba_type, "types", ())],
    )
