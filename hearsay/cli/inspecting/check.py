"""``hearsay check``: judge a history file, or judge a stored run again."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from textwrap import shorten
from types import MappingProxyType
from typing import Final

from hearsay.checker.base import Budget, Deadline
from hearsay.checker.linearizability.weaker.conditions import WeakerChecker
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdict import (
    Cause,
    Inconclusive,
    Invalid,
    Valid,
    Verdict,
    combine,
    leaving_out,
)
from hearsay.cli.terminal import Terminal, print_error, print_json, screen_width
from hearsay.cli.waiting import Waiting, waiting
from hearsay.errors import BadInput, ReportError
from hearsay.exit_codes import ExitCode, of_verdict
from hearsay.files import replace_file
from hearsay.garbage_collection import suspend_collection
from hearsay.histories.beginning import tells_only_beginning
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.read import FORMATS, Reading, opening_of, read_history
from hearsay.histories.formats.source import Progress
from hearsay.histories.formats.times import UNTIMED, unit_note
from hearsay.histories.history import History
from hearsay.histories.notation import describe_call
from hearsay.histories.time_units import UNITS
from hearsay.judging.check_spec import NOTHING_ASKED, CheckOptions, CheckSpec, check_spec_of
from hearsay.judging.hints import beginning_hint, options_for
from hearsay.judging.judge import checks_of_journal, judge
from hearsay.limits import not_one_of
from hearsay.report.text import (
    COLOURS,
    SCREEN_ROWS,
    explanation_lines,
    failure_lines,
    in_rows,
    rows_of,
)
from hearsay.runs.target import history_file
from hearsay.runs.verdict_file import encode_verdicts, sentence, word
from hearsay.wall_clock import deadline_after

EVIDENCE_SECONDS: Final = 10.0
"""The time for making the evidence of a violation smaller, once the verdict is certain."""

OPTIONS_FOR_RUNS: Final = ("--seconds", "--json", "--store", "--report")
"""The options of ``check`` that are allowed when the target is a stored run, not a file.

``--report`` has no effect there: every run gets a report.
"""

_NO_REGISTER: Final = (
    "this is not the history of a register: name a model with --model, or a workload with "
    "--workload"
)


class _Renamed(dict[str, str]):
    """Maps old function names to new ones; ``unused`` holds the old names never looked up."""

    def __init__(self, renamed: Mapping[str, str]) -> None:
        super().__init__(renamed)
        self.unused = set(renamed)

    def get(self, name: str, default: str) -> str:  # type: ignore[override]  # Always given a default.
        self.unused.discard(name)
        return super().get(name, default)


@dataclass(frozen=True, slots=True, kw_only=True)
class FileOptions:
    """The options for reading and judging a history file, as the user typed them.

    Attributes:
        asked: The model or workload to judge it by, with its options.
        format: One of ``FORMATS``; ``None`` means that it is detected.
        time_unit: A key of ``UNITS``, for the times in the file; ``None`` means that it is guessed.
        renamed: Function names that the file uses, each with the name to read it as.
        draw: The directory for pictures of dependency cycles.
        report: The command line as typed, which the HTML report quotes; "" means "write no report".
        explain: The ``hearsay explain`` command to suggest when the output is cut to one screen; ""
            means "print everything".
        typed: The names of all options that were typed.
    """

    asked: CheckOptions = NOTHING_ASKED
    format: str | None = None
    time_unit: str | None = None
    renamed: Mapping[str, str] = field(default_factory=lambda: MappingProxyType({}))
    draw: Path | None = None
    report: str = ""
    explain: str = ""
    typed: tuple[str, ...] = ()

    def require_none(self, target: str) -> None:
        """Raise ``BadInput`` if the user typed an option that works only for history files.

        Call this if ``target``, the argument of the command, names a stored run and not a file.
        """
        if foreign := [option for option in self.typed if option not in OPTIONS_FOR_RUNS]:
            raise BadInput(
                f"{foreign[0]}: works only for history files, and {target} is not a file; to judge"
                " a run with different options, give the path of its journal.jsonl"
            )


def check_target(
    target: str, options: FileOptions, seconds: float, store: Path, *, as_json: bool
) -> ExitCode:
    """Judge ``target``: a history file if there is one of that name, else a run."""
    budget = Budget(deadline=deadline_after(seconds))
    if (file := history_file(target, store)) is not None:
        return check_file(file, options, budget, as_json=as_json)
    options.require_none(target)
    from hearsay.cli.inspecting.check_run import check_run

    return check_run(target, store, budget, as_json=as_json)


def check_file(path: Path, options: FileOptions, budget: Budget, *, as_json: bool) -> ExitCode:
    """Judge a history file, dividing the memory budget among the parallel jobs.

    Raises:
        BadInput: An option is wrong, or the file has calls that its model or workload does not
            know.
        HistoryError: The file cannot be read, or is not a history.
    """
    if options.format is not None and options.format not in FORMATS:
        raise BadInput(f"--format: {not_one_of(options.format, FORMATS)}")
    if options.time_unit is not None and options.time_unit not in UNITS:
        raise BadInput(f"--time-unit: {not_one_of(options.time_unit, UNITS)}")
    budget = replace(budget, bytes_max=budget.bytes_max // max(options.asked.jobs, 1))
    spec = check_spec_of(options.asked, opening_of(path))
    if options.draw is not None and not _is_of_transactions(spec):
        raise BadInput(f"--draw works only for transactions, and {spec.name} has none")
    with suspend_collection(), waiting(path) as wait:
        reading = _read(path, options, spec, wait.read)
        history = spec.add_initial_state(reading.history)
        wait.judging(len(history.ops))
        reporting_budget = replace(budget, explaining=partial(_explaining, wait))
        verdicts = _verdicts(path, reading, history, spec, reporting_budget)
        if options.draw is not None:
            draw_cycles(spec, history, budget, options.draw)
    last = []
    if options.report:
        last.append(
            _write_report(
                path, reading, history, verdicts, judged_by=spec.name, command=options.report
            )
        )
    if as_json:
        print_json(encode_verdicts(verdicts).decode())
        for line in (*(note for note in reading.notes if note != UNTIMED), *last):
            print_error(line)
    else:
        is_beginning_given = options.asked.initial is not None or _is_written(spec, verdicts)
        remarks = _remarks(verdicts, reading, is_beginning_given=is_beginning_given)
        _say(verdicts, history, [*remarks, *last], options.explain)
    return of_verdict(combine(verdicts.values()))


def _explaining(wait: Waiting) -> Deadline:
    wait.explaining()
    return deadline_after(EVIDENCE_SECONDS)


def _write_report(
    path: Path,
    reading: Reading,
    history: History,
    verdicts: Mapping[str, Verdict],
    *,
    judged_by: str,
    command: str,
) -> str:
    """Write the report; return a line that says where it is, or why there is none."""
    from hearsay.report.from_file import write_file_report

    try:
        report = write_file_report(
            path, reading, history, verdicts, judged_by=judged_by, command=command
        )
    except ReportError as error:
        return f"report  none ({error})"
    return f"report  {report}"


def _read(path: Path, options: FileOptions, spec: CheckSpec, progress: Progress) -> Reading:
    """Read a file as ``spec`` says.  If its calls do not fit, the error suggests options.

    Raises:
        BadInput, HistoryError: See ``check_file``.
    """
    renamed = _Renamed(options.renamed)
    read = partial(
        read_history, path, format=options.format, rename=renamed, time_unit=options.time_unit
    )
    try:
        reading = read(spec.codec, progress=progress)
    except MalformedHistory as error:
        if error.field == "f" and (fitting := options_for(read)):
            if spec.is_default:
                raise BadInput(f"{path}: {_NO_REGISTER}; it fits {fitting}") from error
            raise BadInput(f"{error}; as it is, the file fits {fitting}") from error
        raise
    if reading.torn is not None:
        print_error(f"warning: {path}: {reading.torn}")
    if renamed.unused:
        raise BadInput(f"--rename: no operation in {path} is named {min(renamed.unused)!r}")
    known = spec.codec.vocabulary
    for op in reading.history.first_of_each_function():
        if not known.knows(op.call):
            call = shorten(describe_call(op.call), 100, placeholder=" ...")
            if not spec.is_default:
                raise BadInput(
                    f"{path}: op {op.index} is {call!r}, but {spec.name} knows only {known}"
                )
            fit = f"; it fits {fitting}" if (fitting := options_for(read)) else ""
            raise BadInput(f"{path}: op {op.index} is {call!r}, so {_NO_REGISTER}{fit}")
    if options.asked.staleness_max_seconds is not None and reading.timed and not reading.time_unit:
        return replace(reading, notes=(*reading.notes, unit_note("ns")))
    return reading


def _verdicts(
    path: Path, reading: Reading, history: History, spec: CheckSpec, budget: Budget
) -> dict[str, Verdict]:
    if not reading.history.ops:
        nothing = Inconclusive(Cause.NOTHING_TO_CHECK, f"{path} holds no operations")
        return {spec.checkers[0].name: nothing}
    if history is not reading.history and (why := _only_initial(reading.history, spec)):
        return {spec.checkers[0].name: Inconclusive(Cause.NOTHING_TO_CHECK, why)}
    checkers = [
        replace(each, timed=reading.timed) if isinstance(each, WeakerChecker) else each
        for each in spec.checkers
    ]
    verdicts = {each.name: judge(spec.from_beginning(each), history, budget) for each in checkers}
    if spec.is_run:
        checks = checks_of_journal(reading.events, reading.history, {})
        verdicts |= {name: check() for name, check in checks.items()}
        if isinstance(combine(verdicts.values()), Invalid):
            from hearsay.judging.diagnosis import add_diagnoses, diagnose_by_faults

            diagnose = partial(diagnose_by_faults, history)
            verdicts = {name: add_diagnoses(each, diagnose) for name, each in verdicts.items()}
    return {name: leaving_out(verdict, reading.left_out) for name, verdict in verdicts.items()}


def _only_initial(history: History, spec: CheckSpec) -> str:
    """Return a message if nothing can be checked because reads saw only initial values.

    Otherwise return "".
    """
    if not history.observations():
        return "no operation saw anything, except for the contents that --initial gives"
    if spec.is_initial_unknown and tells_only_beginning(history):
        return (
            "--initial unknown accepts each key's first read, and there is no later read to check"
        )
    return ""


def _say(verdicts: Mapping[str, Verdict], history: History, last: list[str], explain: str) -> None:
    """Print the verdict, its explanation, and then the lines in ``last``.

    If ``explain`` names a command that prints the full explanation, cut the output to one screen of
    a terminal.
    """
    verdict = combine(verdicts.values())
    console = Terminal()
    width = screen_width(console)
    said, lines = sentence(verdict), list(explanation_lines(verdicts, history))
    if explain and console.is_terminal and rows_of([said, *lines, *last], width) > SCREEN_ROWS:
        said = in_rows(said, 4, width) if isinstance(verdict, Invalid) else said
        left = SCREEN_ROWS - rows_of([said, *last], width)
        lines = failure_lines(verdicts, history, explain, width=width, rows_max=left)
    console.print(said, style=f"bold {COLOURS[word(verdict)]}")
    for line in (*lines, *last):
        console.print(line)


def _remarks(
    verdicts: Mapping[str, Verdict], reading: Reading, *, is_beginning_given: bool
) -> list[str]:
    """Return the notes on how the file was read, and a hint if initial values may be at fault.

    ``is_beginning_given`` is true if the initial values are not in doubt, for example because the
    user gave ``--initial``.
    """
    if isinstance(combine(verdicts.values()), Valid):
        return [note for note in reading.notes if note != UNTIMED]  # No event numbers are shown.
    hint = "" if is_beginning_given else beginning_hint(reading.history)
    return [remark for remark in (hint, *reading.notes) if remark]


def _is_written(spec: CheckSpec, verdicts: Mapping[str, Verdict]) -> bool:
    """Return whether this is a history of transactions in which every value read was also written.

    Such a history needs no hint to use ``--initial``. A read may come before its write in the file,
    but only because files of transactions are often not in order of time.
    """
    return _is_of_transactions(spec) and not any(
        anomaly.kind == "garbage-read"
        for verdict in verdicts.values()
        if isinstance(verdict, Invalid)
        for anomaly in verdict.anomalies
    )


def _is_of_transactions(spec: CheckSpec) -> bool:
    return any(isinstance(checker, TransactionChecker) for checker in spec.checkers)


def draw_cycles(spec: CheckSpec, history: History, budget: Budget, folder: Path) -> None:
    """Write an SVG picture of each dependency cycle into ``folder``.

    Raises:
        BadInput: The folder cannot be written.
    """
    from hearsay.checker.transactions.drawing import draw

    (checker,) = (each for each in spec.checkers if isinstance(each, TransactionChecker))
    judgement = checker.judgement(history, budget)
    cycles = [
        (finding.kind, picture)
        for finding in judgement.findings
        for picture in draw(finding, judgement.words)
    ]
    try:
        folder.mkdir(parents=True, exist_ok=True)
        for number, (kind, picture) in enumerate(cycles, start=1):
            replace_file(folder / f"{number:02}-{kind}.svg", picture.encode())
    except OSError as error:
        raise BadInput(f"--draw {folder}: {error.strerror}") from error
