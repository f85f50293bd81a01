"""``hearsay log``: show what a run recorded, in order of time; operations alone as a table."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final, TypeVar

from msgspec import to_builtins
from rich.table import Table
from rich.text import Text

from hearsay.base.errors import BadInput, BadOption, ExitCode
from hearsay.base.spelling import not_one_of
from hearsay.checker.anomalies import visible_at
from hearsay.checker.verdict import Invalid
from hearsay.cli.inspecting.no_match import say_no_match
from hearsay.cli.inspecting.source import read_source
from hearsay.cli.terminal import Terminal
from hearsay.histories.call import Failed, Indeterminate, Ok, Txn, function_of, key_of
from hearsay.histories.history import History
from hearsay.histories.journal import read_journal
from hearsay.histories.notation import (
    clock_for,
    describe_call,
    describe_outcome,
    event_number,
)
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.pairing import history_of
from hearsay.histories.quantities import format_count
from hearsay.histories.values import to_json
from hearsay.report.log import SOURCES, LogLine, read_run_log
from hearsay.runs.limits import require_known
from hearsay.runs.store import RunDirectory, RunStore
from hearsay.runs.target import history_file

WITHIN_MS: Final = 100.0
OUTCOMES: Final = {"ok": Ok, "failed": Failed, "unknown": Indeterminate}
_JEPSENS_OUTCOMES: Final = {"fail": "failed", "info": "unknown"}
_COLOURS: Final = {"faults": "red", "run": "yellow", "trace": "cyan", "log": "dim"}
_OUTCOME_COLOURS: Final = {Ok: "", Failed: "dim", Indeterminate: "yellow"}
_OF_OPERATIONS: Final = {
    "keys": "--key",
    "processes": "--process",
    "nodes": "--node",
    "functions": "--f",
    "outcomes": "--outcome",
}
_FILTERS: Final = {
    **_OF_OPERATIONS,
    "who": "--who",
    "sources": "--only",
    "begin_s": "--from",
    "end_s": "--to",
    "around": "--around",
}

Row = TypeVar("Row", Op, LogLine)


@dataclass(frozen=True, slots=True, kw_only=True)
class LogSelection:
    """The options of ``hearsay log`` as typed; a filter that is unset matches everything."""

    around: str | None = None
    within_ms: float = WITHIN_MS
    begin_s: float | None = None
    end_s: float | None = None
    who: tuple[str, ...] = ()
    sources: tuple[str, ...] = ()
    first: int | None = None
    keys: tuple[str, ...] = ()
    processes: tuple[int, ...] = ()
    nodes: tuple[str, ...] = ()
    functions: tuple[str, ...] = ()
    outcomes: tuple[str, ...] = ()

    def check(self) -> None:
        """Raise ``BadInput`` if an option is wrong; the message names the option."""
        if self.around is not None and (self.begin_s, self.end_s) != (None, None):
            raise BadOption(
                "--around",
                "cannot be combined with --from and --to;"
                " use --within to set how much time to show before and after",
            )
        if self.begin_s is not None and self.end_s is not None and self.begin_s > self.end_s:
            raise BadOption("--from", f"{self.begin_s:g} s is later than --to, {self.end_s:g} s")
        for source in self.sources:
            if source not in SOURCES:
                raise BadOption("--only", not_one_of(source, SOURCES))
        for outcome in self.outcomes:
            if outcome not in OUTCOMES and outcome not in _JEPSENS_OUTCOMES:
                raise BadOption("--outcome", not_one_of(outcome, OUTCOMES))

    def wants_part(self, *, as_json: bool) -> bool:
        """Return whether only a part is shown: without filters, people get that of the failure."""
        is_everything = self == LogSelection(within_ms=self.within_ms)
        return self.around is not None or (is_everything and not as_json)

    def accepts_op(self, op: Op, part: Part | None) -> bool:
        kinds = tuple(OUTCOMES[_JEPSENS_OUTCOMES.get(name, name)] for name in self.outcomes)
        return (
            (not self.keys or not _keys(op).isdisjoint(self.keys))
            and (not self.processes or op.process in self.processes)
            and (not self.nodes or op.node in self.nodes)
            and (not self.who or f"p{op.process}" in self.who or op.node in self.who)
            and (not self.functions or function_of(op.call) in self.functions)
            and (not kinds or isinstance(op.outcome, kinds))
            and (self.begin_s is None or op.completed >= self.begin_s * 1e9)
            and (self.end_s is None or op.invoked <= self.end_s * 1e9)
            and (part is None or part.shows(op))
        )

    def accepts_line(self, line: LogLine, part: Part | None) -> bool:
        return (
            (self.begin_s is None or line.at >= self.begin_s * 1e9)
            and (self.end_s is None or line.at <= self.end_s * 1e9)
            and (part is None or part.begin <= line.at <= part.end)
            and (line.at != FOREVER or not self.begin_s)
            and (not self.who or not line.who or not _concerned(line).isdisjoint(self.who))
            and (not self.sources or line.source in self.sources)
        )


def show_log(target: str, wanted: LogSelection, store: Path, *, as_json: bool) -> ExitCode:
    """Print the selected part of a run or a file; the exit code is 0 whatever the verdict."""
    wanted.check()
    reasons = [option for field, option in _OF_OPERATIONS.items() if getattr(wanted, field)]
    reasons += [] if history_file(target, store) is None else ["a history file"]
    others = [source for source in wanted.sources if source != "operations"]
    if reasons and others:
        raise BadInput(f"--only {others[0]}: with {reasons[0]}, only operations are shown")
    if reasons or (wanted.sources and not others):
        part = _show_operations(target, replace(wanted, sources=()), store, as_json=as_json)
    else:
        part = _show_lines(RunStore(store).find(target), wanted, as_json=as_json)
    if part is not None and wanted.around is None:
        Terminal().print(AROUND_FAILURE, style="dim")
    return ExitCode.VALID


def _show_lines(run: RunDirectory, wanted: LogSelection, *, as_json: bool) -> Part | None:
    log, part = read_run_log(run), None
    require_known("--who", wanted.who, (who for line in log for who in _concerned(line)))
    if wanted.wants_part(as_json=as_json):
        history = history_of(read_journal(run.journal))
        part = part_around(wanted.around, wanted.within_ms, run, history)
    lines = _select("line", log, LogSelection.accepts_line, wanted, part, as_json=as_json)
    if as_json:
        for line in lines[: wanted.first]:
            print(json.dumps(asdict(line) | ({"at": None} if line.at == FOREVER else {})))
        return part
    console = Terminal()
    for line in lines[: wanted.first]:
        marked = part is not None and line.op in part.ops
        at = "?" if line.at == FOREVER else f"{line.at / 1e9:.6f}"
        text = f"{at:>10} s  {line.source:10}  {line.who:4}  {line.text}"
        console.print(text, style="bold reverse" if marked else _COLOURS.get(line.source))
    if untimed := sum(line.at == FOREVER for line in log) * all(it.at != FOREVER for it in lines):
        left_out = format_count(untimed, "log line")
        console.print(f"({left_out} without a time; '--only log' shows them)", style="dim")
    return part


def _show_operations(
    target: str, wanted: LogSelection, store: Path, *, as_json: bool
) -> Part | None:
    source, part = read_source(target, store), None
    ops = source.history.ops
    require_known("--key", wanted.keys, (key for op in ops for key in _keys(op)))
    require_known("--process", wanted.processes, (op.process for op in ops))
    require_known("--node", wanted.nodes, (op.node for op in ops if op.node))
    require_known(
        "--who", wanted.who, (it for op in ops for it in (f"p{op.process}", op.node) if it)
    )
    require_known("--f", wanted.functions, (function_of(op.call) for op in ops))
    if wanted.wants_part(as_json=as_json):
        part = part_around(wanted.around, wanted.within_ms, source.run, source.history)
    chosen = _select("operation", ops, LogSelection.accepts_op, wanted, part, as_json=as_json)
    shown = chosen[: wanted.first]
    if as_json:
        for op in shown:
            print(json.dumps(to_builtins(to_json(op))))
    elif chosen:
        console, left_out = Terminal(), len(chosen) - len(shown)
        if shown:
            console.print(_table(shown, frozenset() if part is None else part.ops))
        said = format_count(len(shown), "operation")
        console.print(said + (f", {left_out:,} more" if left_out else ""))
    return part


def _select(
    noun: str,
    rows: Sequence[Row],
    accepts: Callable[[LogSelection, Row, Part | None], bool],
    wanted: LogSelection,
    part: Part | None,
    *,
    as_json: bool,
) -> list[Row]:
    """Return the rows that are wanted; if there are none, say which filter is to blame."""

    def select(some: LogSelection) -> list[Row]:
        near = part if some.around == wanted.around else None
        return [row for row in rows if accepts(some, row, near)]

    if not (chosen := select(wanted)):
        say_no_match(noun, wanted, _FILTERS, lambda it: len(select(it)), as_json=as_json)
    return chosen


def _concerned(line: LogLine) -> set[str]:
    return set(line.who.split(",")) - {""}


def _keys(op: Op) -> frozenset[str]:
    if isinstance(op.call, Txn):
        return frozenset(step.key for step in op.call.micro)
    return frozenset((key_of(op.call),))


def _table(ops: Sequence[Op], marked: frozenset[int]) -> Table:
    clock = clock_for(ops)
    has_nodes = any(op.node for op in ops)
    table = Table("op", "process", *["node"] * has_nodes, "from", "to", "took ms", "call", "answer")
    for op in ops:
        is_open = op.completed == FOREVER
        table.add_row(
            str(op.index),
            str(op.process),
            *[op.node] * has_nodes,
            clock(op.invoked),
            "?" if is_open else clock(op.completed),
            "" if is_open or clock is event_number else f"{(op.completed - op.invoked) / 1e6:.2f}",
            describe_call(op.call),
            Text(describe_outcome(op.call, op.outcome), style=_OUTCOME_COLOURS[type(op.outcome)]),
            style="bold reverse" if op.index in marked else "",
        )
    return table


# --------------------------------------------------------------------------------------
# Find the time window that ``--around`` selects, near an operation or the run's failure.

FAILURE: Final = "failure"
AROUND_FAILURE: Final = "This is what happened around the failure. '--from 0' shows the whole run."
"""The note below a listing that shows only the time around the failure, as it does by default."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Part:
    """A time window of a run, in nanoseconds, and the indices of the operations to highlight."""

    begin: float
    end: float
    ops: frozenset[int]

    def shows(self, op: Op) -> bool:
        """Return whether ``op`` is highlighted, or overlaps this time window."""
        ended = op.invoked if op.completed == FOREVER else op.completed
        return op.index in self.ops or (op.invoked <= self.end and ended >= self.begin)


def part_around(
    around: str | None, within_ms: float, run: RunDirectory | None, history: History
) -> Part | None:
    """Return the window that the ``--around`` value selects, widened by ``within_ms`` each way.

    If ``around`` is ``None``, return the part around the run's failure, or ``None`` if the run did
    not fail.

    Raises:
        BadInput: There is no such operation or no failure; the message names the option.
    """
    if around is not None and around.isdecimal():
        if int(around) >= len(history.ops):
            raise BadOption("--around", f"the run has no operation {around}")
        return _part(history, frozenset((int(around),)), int(around), None, within_ms)
    if around not in (None, FAILURE):
        raise BadOption(
            "--around", f"{around!r} is neither the number of an operation nor {FAILURE!r}"
        )
    verdict = None if run is None else run.read_verdict()
    if isinstance(verdict, Invalid):
        first = verdict.anomalies[0]
        ops = frozenset(index for index in first.evidence if index < len(history.ops))
        last = max(ops, key=lambda index: _end(history, index), default=None)
        culprit = last if first.culprit is None else first.culprit
        return _part(history, ops, culprit, visible_at(first, history), within_ms)
    if around == FAILURE:
        raise BadOption(
            "--around", "no failure is known in this run; 'hearsay check' looks for one"
        )
    return None


def _part(
    history: History, ops: frozenset[int], op: int | None, at: int | None, within_ms: float
) -> Part | None:
    """Return the time window that covers operation ``op`` and time ``at``, plus a margin.

    Either may be ``None``. If both are, return ``None``.
    """
    times = [] if at is None else [at]
    if op is not None:
        times += [history.op(op).invoked, _end(history, op)]
    if not times:
        return None
    margin = within_ms * 1e6
    return Part(begin=min(times) - margin, end=max(times) + margin, ops=ops)


def _end(history: History, index: int) -> int:
    op = history.op(index)
    return op.invoked if op.completed == FOREVER else op.completed
