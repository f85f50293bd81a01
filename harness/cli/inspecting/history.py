"""``hearsay history``: show the operations of a run or a file as a table."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from msgspec import to_builtins
from rich.table import Table
from rich.text import Text

from hearsay.harness.cli.inspecting.around import AROUND_FAILURE, part_around
from hearsay.harness.cli.inspecting.source import read_source
from hearsay.harness.cli.terminal import Terminal
from hearsay.harness.errors import BadInput
from hearsay.harness.exit_codes import ExitCode
from hearsay.harness.limits import not_one_of
from hearsay.harness.report.wording import visible
from hearsay.histories.call import Failed, Indeterminate, Ok, Txn
from hearsay.histories.notation import (
    clock_for,
    describe_call,
    describe_outcome,
    event_number,
)
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.quantities import counted

OUTCOMES: Final = {"ok": Ok, "failed": Failed, "unknown": Indeterminate}
_JEPSENS_OUTCOMES: Final = {"fail": "failed", "info": "unknown"}
COLOURS: Final = {Ok: "", Failed: "dim", Indeterminate: "yellow"}


_KEYS_MAX: Final = 20
"""A message names at most this many keys."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryOptions:
    """The options of ``hearsay history`` as they were typed; an empty one selects everything."""

    keys: tuple[str, ...] = ()
    processes: tuple[int, ...] = ()
    functions: tuple[str, ...] = ()
    outcomes: tuple[str, ...] = ()
    begin_s: float | None = None
    end_s: float | None = None
    around: str | None = None
    within_ms: float = 100.0
    first: int | None = None

    @property
    def is_everything(self) -> bool:
        """Return whether no option narrows the selection."""
        return self == HistoryOptions(within_ms=self.within_ms)

    def accepts(self) -> Callable[[Op], bool]:
        """Return a function that tells whether the options select an operation.

        Raises:
            BadInput: An outcome is not one of ``OUTCOMES``.
        """
        outcomes = [_JEPSENS_OUTCOMES.get(outcome, outcome) for outcome in self.outcomes]
        for outcome in outcomes:
            if outcome not in OUTCOMES:
                raise BadInput(f"--outcome: {not_one_of(outcome, OUTCOMES)}")
        kinds = tuple(OUTCOMES[outcome] for outcome in outcomes)
        begin = None if self.begin_s is None else self.begin_s * 1e9
        end = None if self.end_s is None else self.end_s * 1e9
        return lambda op: (
            (not self.keys or not _keys(op).isdisjoint(self.keys))
            and (not self.processes or op.process in self.processes)
            and (not self.functions or op.call.__struct_config__.tag in self.functions)
            and (not kinds or isinstance(op.outcome, kinds))
            and (begin is None or op.completed >= begin)
            and (end is None or op.invoked <= end)
        )


def show_history(target: str, wanted: HistoryOptions, store: Path, *, as_json: bool) -> ExitCode:
    """Print the selected operations.  Return 0, because nothing is judged."""
    accepts = wanted.accepts()
    source = read_source(target, store)
    history = source.history
    _require_known(wanted.keys, history.ops)
    part = None
    if wanted.around is not None or (wanted.is_everything and not as_json):
        part = part_around(wanted.around, wanted.within_ms, source.run, history)
    ops = [op for op in history.ops if accepts(op) and (part is None or part.shows(op))]
    left_out = 0 if wanted.first is None else max(0, len(ops) - wanted.first)
    shown = ops[: wanted.first]
    if as_json:
        for op in shown:
            print(json.dumps(to_builtins(op)))
        return ExitCode.VALID
    console = Terminal()
    if shown:
        console.print(_table(shown, frozenset() if part is None else part.ops))
    said = counted(len(shown), "operation") if shown or not history.ops else "No operation matches."
    console.print(said + (f", {left_out:,} more" if left_out else ""))
    if part is not None and wanted.around is None:
        console.print(AROUND_FAILURE, style="dim")
    return ExitCode.VALID


def _require_known(keys: Sequence[str], ops: Sequence[Op]) -> None:
    """Raise ``BadInput`` if any of the ``keys`` occurs in no operation."""
    if not keys:
        return
    known = frozenset[str]().union(*map(_keys, ops))
    for key in keys:
        if key not in known:
            there = sorted(known)
            more = f" and {len(there) - _KEYS_MAX:,} more" if len(there) > _KEYS_MAX else ""
            raise BadInput(f"--key: no key {key!r}; there are {', '.join(there[:_KEYS_MAX])}{more}")


def _keys(op: Op) -> frozenset[str]:
    if isinstance(op.call, Txn):
        return frozenset(step.key for step in op.call.micro)
    return frozenset((op.call.key,))


def _table(ops: Sequence[Op], marked: frozenset[int]) -> Table:
    clock = clock_for(ops)
    table = Table("op", "process", "from", "to", "took ms", "call", "answer")
    for op in ops:
        is_open = op.completed == FOREVER
        table.add_row(
            str(op.index),
            str(op.process),
            clock(op.invoked),
            "?" if is_open else clock(op.completed),
            "" if is_open or clock is event_number else f"{(op.completed - op.invoked) / 1e6:.2f}",
            Text(visible(describe_call(op.call))),
            Text(visible(describe_outcome(op.call, op.outcome)), style=COLOURS[type(op.outcome)]),
            style="bold reverse" if op.index in marked else "",
        )
    return table
