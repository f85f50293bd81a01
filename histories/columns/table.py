"""Operations as a table with named columns, for data frames and for the exports."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from hearsay.histories.calls.call import (
    UNREPORTED,
    Call,
    Failed,
    Indeterminate,
    Ok,
    StockCall,
    Txn,
    fields_of,
    function_of,
)
from hearsay.histories.op import FOREVER, Op

_BASE_COLUMNS: Final = {
    "op": int,
    "process": int,
    "node": str,
    "f": str,
    "key": str,
    "value": int,
    "outcome": str,
    "result": int,
    "reason": str,
    "invoked_ns": int,
    "completed_ns": int,
}
"""The columns of every table, and the type that each has if it is empty."""

_RESERVED_COLUMNS: Final = {*_BASE_COLUMNS, "call", "answer"} - {"key", "value"}
"""The names that a call's field cannot give to its column.  The exports add the last two."""

_VALUE_FIELDS: Final = frozenset({"element", "replacement", "by", "amount", "owner", "micro"})
"""The fields of stock calls that go into the column ``value``."""

_OUTCOMES: Final = {Ok: "ok", Failed: "fail", Indeterminate: "info"}
_PANDAS_TYPES: Final = {bool: "boolean", int: "Int64", float: "Float64", str: "string"}


def table_of(ops: Sequence[Op]) -> dict[str, list[Any]]:
    """Return the columns that ``History.to_frame`` describes; ``None`` stands for an empty cell."""
    rows = [_row(op) for op in ops]
    names = dict.fromkeys([*_BASE_COLUMNS, *(name for row in rows for name in row)])
    return {name: [row.get(name) for row in rows] for name in names}


def column_type(name: str, cells: Sequence[object]) -> type:
    """Return the type that all cells of a column share (an int has 64 bits), else ``object``."""
    types = set(map(type, cells)) - {type(None)}
    if not types:
        return _BASE_COLUMNS.get(name, str)
    if len(types) > 1 or any(type(cell) is int and cell.bit_length() > 63 for cell in cells):
        return object
    return types.pop()


def to_frame(ops: Sequence[Op]) -> Any:
    """Return the table as a ``pandas.DataFrame``.  Raises ImportError without pandas."""
    try:
        import pandas  # noqa: PLC0415  An extra.
    except ImportError as error:
        raise ImportError("to_frame() needs pandas; install it: pip install pandas") from error
    return pandas.DataFrame(
        {
            name: pandas.Series(cells, dtype=_PANDAS_TYPES.get(column_type(name, cells), object))
            for name, cells in table_of(ops).items()
        }
    )


def _row(op: Op) -> dict[str, Any]:
    outcome = op.outcome
    answers = outcome.values if isinstance(outcome, Ok) else ()
    result: object = answers or None
    if len(answers) == 1 and not isinstance(op.call, Txn):
        result = None if answers[0] == UNREPORTED else answers[0]
    return {
        "op": op.index,
        "process": op.process,
        "node": op.node or None,
        "f": function_of(op.call),
        "value": result,  # The call's own value, if it has one, overwrites this below.
        "outcome": _OUTCOMES[type(outcome)],
        "result": result,
        "reason": None if isinstance(outcome, Ok) else outcome.reason,
        "invoked_ns": op.invoked,
        "completed_ns": None if op.completed == FOREVER else op.completed,
        **_cells(op.call),
    }


def _cells(call: Call) -> dict[str, Any]:
    fields = dict(fields_of(call))
    if isinstance(call, Txn):
        fields["micro"] = tuple((function_of(s), *fields_of(s).values()) for s in call.micro)
    if isinstance(call, StockCall):
        return {"value" if name in _VALUE_FIELDS else name: cell for name, cell in fields.items()}
    return {
        f"call_{name}" if name in _RESERVED_COLUMNS else name: cell for name, cell in fields.items()
    }
