"""Make operations of histories from plain numbers."""

from __future__ import annotations

from collections.abc import Sequence

from hearsay.base.units import Nanos
from hearsay.histories.calls.call import Call, Indeterminate, Ok, Outcome, Read
from hearsay.histories.formats.tools.jepsen_writer import lines_of
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, ProcessId
from hearsay.histories.text.notation import describe_op


def op_of(index: int, process: int, call: Call, outcome: Outcome, during: tuple[int, int]) -> Op:
    """Make an operation; if its outcome is unknown, it never ends, whatever ``during`` says."""
    return Op(
        index=index,
        process=ProcessId(process),
        call=call,
        outcome=outcome,
        invoked=Nanos(during[0]),
        completed=FOREVER if isinstance(outcome, Indeterminate) else Nanos(during[1]),
    )


def crashed(calls: Sequence[Call]) -> list[Op]:
    """Make an indeterminate operation of each call; the n-th is invoked by process n at time n."""
    return [
        op_of(n, n, call, Indeterminate("crashed"), (n, FOREVER)) for n, call in enumerate(calls)
    ]


def late_reads(values: list[int | None], since: int) -> list[Op]:
    """Make one read of key "x" for each of ``values``, in sequence from time 10,000 on.

    ``since`` is the index that the first of these operations gets in the history.
    """
    return [
        op_of(since + n, 10_000, Read("x"), Ok(value), (10_000 + 2 * n, 10_001 + 2 * n))
        for n, value in enumerate(values)
    ]


def print_history(history: History) -> str:
    """Return the history in our notation with exact times, for ``parse_history`` to read back."""
    return "".join(describe_op(op, lambda time: f"{time} ns") + "\n" for op in history.ops)


def jepsen_edn(history: History) -> list[str]:
    """Return the lines that Jepsen would write for ``history``."""
    return [line.edn(index) for index, line in enumerate(lines_of(history))]
