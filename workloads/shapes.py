"""The shapes of answers: what a client must put into ``Ok`` for each call of a workload.

A shape says nothing about content.  A wrong shape is the client's error, and would make checkers
misread the answer; wrong content is the system's fault.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final, TypeAlias

import msgspec

from hearsay.histories.calls.call import (
    UNREPORTED,
    Call,
    Ok,
    Read,
    StockCall,
    Txn,
    fields_of,
    is_valid_answer_count,
)
from hearsay.histories.calls.values import unpack_answers
from hearsay.histories.final_reads import steps_of

Answers: TypeAlias = Mapping[type[Call], Any]
"""Maps each class of calls to a ``Shape``, a type, or ``None`` for ``Ok()``.

``Txn`` maps to such a mapping for its steps.
"""
Shapes: TypeAlias = Mapping[type[Call], Any]
"""The same after ``shapes_of``, which has turned each type into a ``Shape``."""


@dataclass(frozen=True, slots=True)
class Shape:
    """The shape of an answer that no type describes, for ``Workload.answers``.

    For example::

        Shape("[job, deadline]", "the job, and its deadline in ms", lambda pair: len(pair) == 2)

    Attributes:
        form: How the answer is written, as it stands in ``Ok(form)``.
        description: What it holds.
        fits: Takes the answer, with lists as tuples, and returns whether it has this shape.
            If it raises, it has not.
        may_lack: True if ``Ok()`` is an answer, too.
    """

    form: str
    description: str
    fits: Callable[[Any], bool]
    may_lack: bool = False


def is_scalar(value: object) -> bool:
    """Return whether ``value`` is a number, a text or ``None``: no collection, and no bytes."""
    return value is None or isinstance(value, (int, float, str))


def is_list(value: object) -> bool:
    """Return whether ``value`` is a list of single values, or ``None`` for an absent one."""
    return value is None or (isinstance(value, tuple) and all(map(is_scalar, value)))


ANY: Final = Shape("answer", "what the model or the checkers expect", lambda _: True, may_lack=True)
VALUE: Final = Shape("value", "the value, or None if the key is absent", is_scalar)
ELEMENTS: Final = Shape(
    "[element, ...]",
    "all elements; [] or None if there are none",
    lambda answer: is_list(answer) and answer != (None,),  # ``Ok((None,))`` means ``Ok(None)``.
)


def shape_of(declared: Any) -> Shape | None:
    """Return the shape that an entry of ``Workload.answers`` stands for; ``None`` for ``Ok()``.

    Raises:
        TypeError: It is neither a shape nor a type of values.
    """
    if declared is None or isinstance(declared, Shape):
        return declared
    # This call only validates: it raises TypeError for a type that msgspec does not support.
    msgspec.inspect.type_info(declared)

    def fits(value: object) -> bool:
        try:
            msgspec.convert(value, declared, builtin_types=(bytes,))
        except msgspec.ValidationError:
            return False
        return True

    return Shape(declared.__name__ if type(declared) is type else str(declared), "", fits)


def shapes_of(answers: Answers) -> dict[type[Call], Any]:
    """Return ``answers`` with a ``Shape`` for each type.  Raises what ``shape_of`` raises."""
    return {
        kind: shapes_of(declared) if isinstance(declared, Mapping) else shape_of(declared)
        for kind, declared in answers.items()
    }


def has_shape(shapes: Shapes, call: Call, values: tuple[object, ...]) -> bool:
    """Return whether ``Ok(*values)`` has the shape of ``call``, or no shape is declared for it."""
    if type(call) not in shapes:
        return True
    shape = shapes[type(call)]
    if isinstance(call, Txn) and isinstance(shape, Mapping):
        wanted = [
            step_shape for step in call.micro if (step_shape := shape.get(type(step))) is not None
        ]
    elif shape is None:
        return not values
    elif shape.may_lack and not values:
        return True
    else:
        wanted = [shape]

    try:
        if len(wanted) == len(values) == 1:  # The usual case, and three times as fast.
            return bool(wanted[0].fits(values[0]))
        return all(part.fits(value) for part, value in zip(wanted, values, strict=True))
    except Exception:  # noqa: BLE001  ``len`` of a number, say; or there are too many values.
        return False


class SentValue(Enum):
    """What calls have stored.  It tells whether ``Ok((5,))`` is a list, or a slip for ``Ok(5)``."""

    SCALAR = auto()
    """A single value, as the whole content of an object."""
    ELEMENT = auto()
    """A single value, as an element of a collection."""
    LIST_OR_NIL = auto()
    """A list, or ``None`` as an element."""


def sent_value_kinds(call: Call) -> Iterator[SentValue]:
    """Yield what ``call`` stores."""
    for step in steps_of(call):
        for name, value in fields_of(step).items():
            if isinstance(value, tuple) or (name == "element" and value is None):
                yield SentValue.LIST_OR_NIL
            elif name == "element":
                yield SentValue.ELEMENT
            elif name in {"value", "replacement", "by", "amount"}:
                yield SentValue.SCALAR


def intended_answer(
    shapes: Shapes, call: Call, outcome: Ok, sent: Container[SentValue]
) -> Ok | None:
    """Return ``Ok(5)`` for the frozen ``Ok((5,))`` if a list cannot be the answer to ``call``.

    This detects a client that wrapped its answers in a tuple. Return ``None`` if the tuple may be
    the real answer; ``sent`` says which kinds of values the run has stored.
    """
    if (unwrapped := unpack_answers(call, outcome)) is None:
        return None
    if type(call) in shapes:
        fits_as_given = is_valid_answer_count(call, 1) and has_shape(shapes, call, outcome.values)
        is_slip = not fits_as_given and has_shape(shapes, call, unwrapped.values)
    else:
        is_slip = not _may_return_list(call, unwrapped.values, sent)
    return unwrapped if is_slip else None


def _may_return_list(call: Call, elements: tuple[object, ...], sent: Container[SentValue]) -> bool:
    """Return whether a list of these ``elements`` may answer a call without a declared shape."""
    if not is_valid_answer_count(call, 1):
        return False
    if elements == UNREPORTED:
        return True  # It is itself a tuple, so ``Ok(UNREPORTED)`` only looks wrapped.
    # A user's call may return any list, and so may any call once a list has been stored.
    if not isinstance(call, StockCall) or SentValue.LIST_OR_NIL in sent:
        return True

    # A read of a collection returns a list, but not one that holds nil or another list.
    may_be_collection = SentValue.ELEMENT in sent or SentValue.SCALAR not in sent
    if isinstance(call, Read | Txn) and may_be_collection:
        return elements[0] is not None and not isinstance(elements[0], tuple)
    return False


def describe_shape(shapes: Shapes, call: Call) -> str:
    """Return the shape of the answer to ``call`` in one line; "" if none is declared."""
    kind = type(call)
    if kind not in shapes:
        return ""
    (_, whole), *steps = describe_shapes({kind: shapes[kind]})
    return " ".join([whole, *(f"({name.strip()}: {text.strip()})" for name, text in steps)])


def describe_shapes(shapes: Shapes) -> Iterator[tuple[str, str]]:
    """Yield each call, as "Read(key)", with the shape of its answer; steps are indented."""
    for kind, shape in shapes.items():
        if not isinstance(shape, Mapping):
            yield call_signature(kind), _describe(shape, "Ok({})", "Ok()")
            continue
        yield call_signature(kind), "Ok(...) with the values of the steps in micro, in order:"
        for step, part in shape.items():
            yield f"  {call_signature(step)}", f"  {_describe(part, '{}', 'no value')}"


def call_signature(kind: type[Call]) -> str:
    """Return the name of a class of calls with its fields: "Write(key, value)"."""
    return f"{kind.__name__}({', '.join(getattr(kind, '__match_args__', ()))})"


def _describe(shape: Shape | None, template: str, empty_form: str) -> str:
    if shape is None:
        return empty_form
    form = template.format(shape.form) + (f" or {empty_form}" if shape.may_lack else "")
    return f"{form}: {shape.description}" if shape.description else form
