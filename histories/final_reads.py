"""Find the final reads of a history: those that show what has lasted."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from hearsay.histories.calls.call import (
    Call,
    MicroOp,
    Ok,
    Read,
    Txn,
    Value,
)
from hearsay.histories.history import History
from hearsay.histories.op import Op


def is_from_run(history: History) -> bool:
    """Return whether a run of Hearsay made the history, rather than another tool."""
    return history.last_reads_from > 0


def marks_final_reads(history: History) -> bool:
    """Return whether the history says which reads are final: it is a run's, or marks them."""
    return is_from_run(history) or any(op.final for op in history.ops)


def final_reads(reads: Iterable[Op], history: History, *, are_marked: bool) -> list[Op]:
    """Return the final ones among the answered ``reads`` of one key, given in order of invocation.

    In a run, that is each node's last read since ``History.last_reads_from``. In a file, it is
    every read with the mark ``:final?``. In a file without any mark, it is the read that was
    invoked last, as in Jepsen.

    Args:
        are_marked: The result of ``marks_final_reads`` for the whole history.
    """
    if not are_marked:
        return list(reads)[-1:]
    if not is_from_run(history):
        # This is another tool's file, with marks.
        return [op for op in reads if op.final]
    late = (op for op in reads if op.invoked >= history.last_reads_from)
    # If the node of a read is unknown, its process stands in for it.
    last_by_node = {op.node or op.process: op for op in late}
    return list(last_by_node.values())


def final_indices(history: History) -> frozenset[int]:
    """Return the indices of the reads that the history declares final, for any of their keys."""
    return frozenset(index for _, index in final_reads_by_key(history))


def final_reads_by_key(history: History) -> frozenset[tuple[str, int]]:
    """Return (``full_key``, index of the operation) for each read that is declared final."""
    if not marks_final_reads(history):
        return frozenset()
    reads: dict[str, list[Op]] = {}
    for op in history.through_final_reads().ops:
        for key, _ in values_read(op):
            reads.setdefault(full_key(op, key), []).append(op)
    return frozenset(
        (key, op.index)
        for key, key_reads in reads.items()
        for op in final_reads(key_reads, history, are_marked=True)
    )


def full_key(op: Op, key: str) -> str:
    """Return "s/x" for the key "x" in a transaction on the store "s", as ``TxnColumns`` does."""
    return f"{op.call.key}/{key}" if type(op.call) is Txn and op.call.key else key


def steps_of(call: Call) -> tuple[Call | MicroOp, ...]:
    """Return the steps of a transaction; any other call is its own only step."""
    return call.micro if type(call) is Txn else (call,)


def values_read(op: Op) -> Iterator[tuple[str, Value]]:
    """Yield (key, value) for each step of ``op``, if it was answered and does nothing but read."""
    steps = steps_of(op.call)
    if isinstance(op.outcome, Ok) and all(isinstance(step, Read) for step in steps):
        yield from zip((step.key for step in steps), op.outcome.values, strict=True)
