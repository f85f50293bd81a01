"""``hearsay log``: show what a run recorded, in order of time; operations alone as a table."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

from msgspec import to_builtins
from rich.table import Table
from rich.text import Text

from hearsay.analysis.inspector import read_messages_near, read_traces
from hearsay.analysis.node_logs import LogLine
from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.spelling import not_one_of
from hearsay.base.units import MS
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.verdict import Invalid
from hearsay.cli.inspecting.no_match import print_no_match
from hearsay.cli.inspecting.source import read_source
from hearsay.cli.inspecting.time_window import AROUND_FAILURE_HINT, Window, window_around
from hearsay.cli.output.printing import print_json
from hearsay.cli.output.terminal import Terminal
from hearsay.histories.calls.call import Failed, Indeterminate, Ok, function_of
from hearsay.histories.calls.json_values import to_json
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.journal.pairing import history_of
from hearsay.histories.op import FOREVER, Op
from hearsay.histories.text.formatting import format_count
from hearsay.histories.text.notation import (
    describe_call,
    describe_outcome,
    event_number,
    time_formatter_for,
)
from hearsay.options.limits import require_known
from hearsay.report.data import Narrative, keys_in, span_of_cause
from hearsay.report.logs.log import SOURCES, read_run_log
from hearsay.report.logs.narrative import MARGIN_NS, narrative_of
from hearsay.report.wording import describe_planted_bugs
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.target import history_file

OUTCOMES: Final = {"ok": Ok, "failed": Failed, "unknown": Indeterminate}
_JEPSENS_OUTCOMES: Final = {"fail": "failed", "info": "unknown"}
_COLOURS: Final = {"faults": "red", "run": "yellow", "trace": "cyan", "log": "dim"}
_OUTCOME_COLOURS: Final = {Ok: "", Failed: "dim", Indeterminate: "yellow"}
_OP_FILTERS: Final = {
    "keys": "--key",
    "processes": "--process",
    "nodes": "--node",
    "functions": "--f",
    "outcomes": "--outcome",
}
_FILTERS: Final = {
    **_OP_FILTERS,
    "who": "--who",
    "sources": "--only",
    "begin_s": "--from",
    "end_s": "--until",
    "around": "--around",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LogSelection:
    """The options of ``hearsay log`` as typed; a filter that is unset matches everything."""

    around: str | None = None
    within_ms: float | None = None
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

    @property
    def margin_ms(self) -> float:
        return MARGIN_NS / MS if self.within_ms is None else self.within_ms

    @property
    def is_unfiltered(self) -> bool:
        """Return whether no option but --within was given."""
        return self == LogSelection(within_ms=self.within_ms)

    def validate(self) -> None:
        """Raise ``BadInput`` if an option is wrong; the message names the option."""
        if self.around is not None and (self.begin_s, self.end_s) != (None, None):
            raise BadOption(
                "--around",
                "cannot be combined with --from and --until;"
                " use --within to set how much time to show before and after",
            )
        if self.begin_s is not None and self.end_s is not None and self.begin_s > self.end_s:
            raise BadOption("--from", f"{self.begin_s:g} s is later than --until, {self.end_s:g} s")

        # A misspelt value would select no line, as if nothing of that sort had happened.
        for source in self.sources:
            if source not in SOURCES:
                raise BadOption("--only", not_one_of(source, SOURCES))
        for outcome in self.outcomes:
            if outcome not in OUTCOMES and outcome not in _JEPSENS_OUTCOMES:
                raise BadOption("--outcome", not_one_of(outcome, OUTCOMES))

    def accepts_op(self, op: Op, window: Window | None) -> bool:
        # Each line is one filter, which passes if it is unset or if it matches.
        kinds = tuple(OUTCOMES[_JEPSENS_OUTCOMES.get(name, name)] for name in self.outcomes)
        return (
            (not self.keys or not set(keys_in(op.call)).isdisjoint(self.keys))
            and (not self.processes or op.process in self.processes)
            and (not self.nodes or op.node in self.nodes)
            and (not self.who or f"p{op.process}" in self.who or op.node in self.who)
            and (not self.functions or function_of(op.call) in self.functions)
            and (not kinds or isinstance(op.outcome, kinds))
            and (self.begin_s is None or op.completed >= self.begin_s * 1e9)
            and (self.end_s is None or op.invoked <= self.end_s * 1e9)
            and (window is None or window.includes(op))
        )

    def accepts_line(self, line: LogLine, window: Window | None) -> bool:
        return (
            (self.begin_s is None or line.at >= self.begin_s * 1e9)
            and (self.end_s is None or line.at <= self.end_s * 1e9)
            and (window is None or window.begin_ns <= line.at <= window.end_ns)
            # A line without a time has the time FOREVER, which would pass any --from.  Only
            # --from 0, which means the whole run, includes it.
            and (line.at != FOREVER or not self.begin_s)
            # A line about nobody, such as a note of the run, passes any --who.
            and (not self.who or not line.who or not _actors_of(line).isdisjoint(self.who))
            and (not self.sources or line.source in self.sources)
        )


def show_log(target: str, selection: LogSelection, store: Path, *, as_json: bool) -> ExitCode:
    """Print the selected part of a run or a file; the exit code is 0 whatever the verdict."""
    selection.validate()
    only_operations = _shows_only_operations(target, selection, store)

    # Without any filter, a failed run shows only what led to its failure.
    if selection.is_unfiltered and not (only_operations or as_json):
        run = RunStore(store).find(target)
        if narrative := _failure_narrative(run, selection.margin_ms):
            _print_narrative(run, narrative)
            return ExitCode.VALID

    if selection.within_ms is not None and selection.around is None:
        raise BadOption("--within", "it needs a moment to look around; add --around")
    if only_operations:
        _show_operations(target, replace(selection, sources=()), store, as_json=as_json)
    else:
        _show_lines(RunStore(store).find(target), selection, as_json=as_json)
    return ExitCode.VALID


def _shows_only_operations(target: str, selection: LogSelection, store: Path) -> bool:
    """Return whether only operations are selected; raise ``BadInput`` if ``--only`` disagrees."""
    implying_operations = [
        option for field, option in _OP_FILTERS.items() if getattr(selection, field)
    ]
    if history_file(target, store) is not None:
        implying_operations.append("a history file")
    other_sources = [source for source in selection.sources if source != "operations"]
    if implying_operations and other_sources:
        raise BadInput(
            f"--only {other_sources[0]}: with {implying_operations[0]}, only operations are shown"
        )
    return bool(implying_operations) or set(selection.sources) == {"operations"}


def _failure_narrative(run: RunDirectory, within_ms: float) -> Narrative | None:
    if not isinstance(verdict := run.read_verdict(), Invalid):
        return None
    journal = read_journal(run.journal)
    history = history_of(journal)
    traces = read_traces(run, journal)
    span = span_of_cause(verdict.anomalies[0], verdict, history)
    arrows = read_messages_near(run, journal, span.at_ns).arrows if span else ()
    return narrative_of(
        failure_of(verdict),
        run,
        history,
        journal.events,
        traces,
        arrows=arrows,
        margin_ns=round(within_ms * MS),
    )


def _print_narrative(run: RunDirectory, narrative: Narrative) -> None:
    console = Terminal()
    if planted := describe_planted_bugs([run.read_record().options.bug]):
        console.print(planted, style="bold")
    console.print(f"{narrative.title} (* marks the proof):", style="bold")
    _print(narrative.lines)
    console.print(AROUND_FAILURE_HINT, style="dim")


def _print(lines: Iterable[LogLine]) -> None:
    console = Terminal()
    for line in lines:
        at = "?" if line.at == FOREVER else f"{line.at / 1e9:.6f}"
        mark = "*" if line.is_proof else " "
        text = f"{mark}{at:>10} s  {line.source:10}  {line.who:5}  {line.text}"
        console.print(text, style="bold" if line.is_proof else _COLOURS.get(line.source))


def _show_lines(run: RunDirectory, selection: LogSelection, *, as_json: bool) -> None:
    log = read_run_log(run)
    require_known("--who", selection.who, (who for line in log for who in _actors_of(line)))

    window = None
    if selection.around is not None:
        history = history_of(read_journal(run.journal))
        window = window_around(selection.around, selection.margin_ms, run, history)
    lines = _select("line", log, LogSelection.accepts_line, selection, window, as_json=as_json)
    marked = frozenset() if window is None else window.ops
    shown = [
        replace(line, is_proof=True) if line.op in marked else line
        for line in lines[: selection.first]
    ]

    if as_json:
        for line in shown:
            print_json(asdict(line) | ({"at": None} if line.at == FOREVER else {}), indent=None)
        return
    _print(shown)

    # No interval of time includes the lines without a time, so say that they exist.
    untimed = sum(line.at == FOREVER for line in log)
    if untimed and all(line.at != FOREVER for line in lines):
        omitted = format_count(untimed, "log line")
        Terminal().print(f"({omitted} without a time; '--only log' shows them)", style="dim")


def _show_operations(target: str, selection: LogSelection, store: Path, *, as_json: bool) -> None:
    source = read_source(target, store)
    ops = source.history.ops
    _require_known_names(selection, ops)

    window = None
    if selection.around is not None:
        window = window_around(selection.around, selection.margin_ms, source.run, source.history)
    chosen = _select("operation", ops, LogSelection.accepts_op, selection, window, as_json=as_json)
    shown = chosen[: selection.first]

    if as_json:
        for op in shown:
            print_json(to_builtins(to_json(op)), indent=None)
    elif chosen:
        console = Terminal()
        omitted = len(chosen) - len(shown)
        if shown:
            console.print(_table(shown, frozenset() if window is None else window.ops))
        message = format_count(len(shown), "operation")
        console.print(message + (f", {omitted:,} more" if omitted else ""))


def _require_known_names(selection: LogSelection, ops: Sequence[Op]) -> None:
    """Raise ``BadInput`` if a filter names something that none of ``ops`` has."""
    require_known("--key", selection.keys, (key for op in ops for key in keys_in(op.call)))
    require_known("--process", selection.processes, (op.process for op in ops))
    require_known("--node", selection.nodes, (op.node for op in ops if op.node))
    actors = (name for op in ops for name in (f"p{op.process}", op.node))
    require_known("--who", selection.who, filter(None, actors))
    require_known("--f", selection.functions, (function_of(op.call) for op in ops))


def _select[Row: (Op, LogLine)](
    noun: str,
    rows: Sequence[Row],
    accepts: Callable[[LogSelection, Row, Window | None], bool],
    selection: LogSelection,
    window: Window | None,
    *,
    as_json: bool,
) -> list[Row]:
    """Return the rows that are wanted; if there are none, say which filter is to blame."""

    def select(candidate: LogSelection) -> list[Row]:
        # ``print_no_match`` also counts the rows with --around unset.
        candidate_window = None if candidate.around is None else window
        return [row for row in rows if accepts(candidate, row, candidate_window)]

    if not (chosen := select(selection)):
        print_no_match(noun, selection, _FILTERS, lambda other: len(select(other)), as_json=as_json)
    return chosen


def _actors_of(line: LogLine) -> set[str]:
    """Return the nodes and processes that a line is about; ``who`` joins them with commas."""
    return set(line.who.split(",")) - {""}


def _table(ops: Sequence[Op], marked: frozenset[int]) -> Table:
    clock = time_formatter_for(ops)
    has_times = clock is not event_number
    has_nodes = any(op.node for op in ops)
    table = Table(
        "op", "process", *(["node"] if has_nodes else []), "from", "to", "took ms", "call", "answer"
    )
    for op in ops:
        is_open = op.completed == FOREVER
        table.add_row(
            str(op.index),
            str(op.process),
            *([op.node] if has_nodes else []),
            clock(op.invoked),
            "?" if is_open else clock(op.completed),
            "" if is_open or not has_times else f"{(op.completed - op.invoked) / 1e6:.2f}",
            describe_call(op.call),
            Text(describe_outcome(op.call, op.outcome), style=_OUTCOME_COLOURS[type(op.outcome)]),
            style="bold reverse" if op.index in marked else "",
        )
    return table
