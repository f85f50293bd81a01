"""``hearsay.check``: check a history file, a stored run, or operations in memory.

``requested`` always holds the caller's options.  A ``CheckSpec`` is what they come to for one
history: the checkers to run, and the codec that reads its calls.  A ``Result`` is true only if it
is valid, so ``if not result`` means "invalid or inconclusive".
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from os import PathLike
from pathlib import Path
from textwrap import shorten
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec import UNSET, Raw

from hearsay.analysis.checker_choice.check_spec import (
    ABSENT,
    DEFAULT_CHECK_OPTIONS,
    IGNORED,
    UNKNOWN,
    CheckOptions,
    CheckSpec,
    check_spec_of,
)
from hearsay.analysis.checker_choice.hints import initial_state_hint, suggest_options
from hearsay.analysis.checks import Evidence, run_checks
from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.api.rivals import check_with_rivals, passed_deadline
from hearsay.base.errors import BadInput, BadOption, ReportError
from hearsay.base.files import confined, write_atomically
from hearsay.base.loading import import_path_of, instance_of
from hearsay.base.printable import printable_json
from hearsay.base.spelling import not_one_of
from hearsay.base.units import SECOND
from hearsay.checker.interface.base import Budget, Checker
from hearsay.checker.interface.function_checker import CheckerFunction, is_checker
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.weaker.conditions import WeakerChecker
from hearsay.checker.models.text import Text
from hearsay.checker.models.versioned_register import has_versioned_puts
from hearsay.checker.transactions.checker import TransactionChecker
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import (
    SHOWN_MAX,
    Inconclusive,
    Invalid,
    Valid,
    Verdict,
    combine,
    with_left_out,
)
from hearsay.histories.calls.call import Ok
from hearsay.histories.calls.user_calls import restore_calls
from hearsay.histories.calls.values import unpacking_hint
from hearsay.histories.cluster.event import Event, JournalHeader
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.in_memory import are_jepsen_entries, read_items
from hearsay.histories.formats.parsed import ParsedHistory
from hearsay.histories.formats.read import FORMATS, read_header, read_history
from hearsay.histories.formats.times import UNTIMED_NOTE, unit_note
from hearsay.histories.formats.traces import find_traces
from hearsay.histories.history import History
from hearsay.histories.initial_state import observes_only_initial_state
from hearsay.histories.journal.messages import MESSAGES_FILE, read_counts
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_call
from hearsay.histories.time_units import TIME_UNITS
from hearsay.options.limits import check_number, read_duration
from hearsay.report.result import Result
from hearsay.store.target import display_name, history_file, is_pipe, spool_if_pipe

if TYPE_CHECKING:
    from hearsay.store.store import RunDirectory
    from hearsay.workloads.base import Workload

COMPLETE_TRACES: Final = "complete-traces"
"""The ``--format`` for traces that have every kind of event, with every field."""

_NO_REGISTER: Final = (
    "this is not the history of a register: name a model with --model, or a workload with "
    "--workload"
)


def check(
    history: str | PathLike[str] | History | Iterable[object],
    *,
    model: str | Model[Any] | type[Model[Any]] | None = None,
    workload: str | Workload | type[Workload] | None = None,
    system: str | None = None,
    checkers: Iterable[Checker | CheckerFunction] = (),
    options: Mapping[str, object] | Sequence[str] = (),
    initial: object = UNSET,
    nil_reads: str | None = None,
    consistency_model: str | Sequence[str] = (),
    staleness_max: float | str | None = None,
    sequential_keys: bool = False,
    linearizable_keys: bool = False,
    format: str | None = None,  # noqa: A002  Users know it by this name.
    time_unit: str | None = None,
    rename: Mapping[str, str] | None = None,
    jobs: int = 1,
    budget: float | str = CHECK_SECONDS,
    report: bool | str | PathLike[str] | None = None,
    draw: str | PathLike[str] | None = None,
    store: str | PathLike[str] = "runs",
    command: str = "",
    progress: CheckProgress | None = None,
) -> Result:
    """Check a history, and return a verdict that is true only if the history is valid.

    ```python
    verdict = hearsay.check(
        [
            {"process": 0, "f": "write", "value": 1, "start": 0.0, "end": 0.1},
            {"process": 0, "f": "write", "value": 2, "start": 0.2},    # It timed out.
            {"process": 1, "f": "read", "value": 2, "start": 0.3, "end": 0.4},
        ],
        model="register",
    )
    assert verdict
    ```

    **A dict for each operation** has these fields; the dicts may come in any order.

    | field | meaning |
    |---|---|
    | `f` | the name of the call: "read", "write", "cas" ... |
    | `key`, `value` | its object, if there are several, and its argument; `[old, new]` for "cas" |
    | `result` | its answer; a read may give that as its `value` |
    | `start`, `end` | floats are seconds, integers nanoseconds; a `datetime` will do, too |
    | `outcome` | "ok", "fail" (it certainly had no effect) or "unknown" |
    | `error` | the reason why it is not ok |
    | `process` | the number or name of its client; by default each has a client of its own |

    The outcome is "unknown" if there is no `end` or there is an `error`, and otherwise "ok".
    Values are whatever JSON can hold, sets and bytes.  The fields may also have the other names
    that files have, in any letter case; see `hearsay docs histories`.

    **Jepsen's entries** are dicts, too, as in its files: one with the `type` "invoke", and a later
    one with "ok", "fail" or "info".

    Args:
        history: The path of a file in any format that `hearsay check` reads, or "-" for standard
            input; a stored run, by its directory or its name ("latest"); a directory with the
            traces of nodes (`n0.jsonl` ...), whose invariants are checked; a `History`; or `Op`
            objects or dicts.
        model: The model that the history must be linearizable against: a name such as "queue",
            "FILE.py:NAME", or a `Model` or its class.  The default is the
            workload of a run, or else "cas-register".
        workload: The workload whose checkers are used instead; it is given like `model`.
        system: For a stored run, the system whose workload and inspector check it, as "FILE.py".
            By default they are the run's, if you made it on this machine.
        checkers: Functions that take the `History` and yield its anomalies (see `Anomaly`), or
            instances of `Checker`.  They run in addition to a model or a workload, or else alone.
        options: The options of the workload, as for `--option`.
        initial: The contents of the objects at the beginning: one value for all, a dict by key,
            `None` if they were empty, or "unknown" to accept whatever was read first.
        nil_reads: The meaning of a read of null or "key does not exist", if the file leaves it
            open: "absent" or "ignored".  By default a history must be valid in both readings.
        consistency_model: For single objects "linearizable", "sequential", "regular", "safe",
            "monotonic-reads" or "bounded-staleness".  For transactions the isolation that they must
            have, such as "serializable"; or several.
        staleness_max: The seconds by which a read may be stale, for "bounded-staleness".
        sequential_keys: Assume that each register in transactions is sequentially consistent.
        linearizable_keys: Assume that each register in transactions is linearizable.
        format: The format of the file; by default it is detected.  For a directory of traces,
            "complete-traces" promises that they have every event with every field.
        time_unit: The unit of the times: "s", "ms", "us" or "ns"; by default it is guessed.
        rename: Names of calls in the history, each with the name to read it as.
        jobs: Search this many keys in parallel.
        budget: The verdict is inconclusive if checking takes longer than this: 30, or "5m".
        report: Write the HTML report to this path, or beside the file if it is `True`.  A stored
            run that is checked by its own options gets a new report and verdict unless it is
            `False`.
        draw: Write a picture (SVG) of each dependency cycle to this directory.
        store: The directory in which runs are looked up.
        command: The command line that the report quotes for checking again.
        progress: The command line passes its display here.

    Raises:
        BadInput: An option is wrong, or the history has calls that the model does not know.
        UserCodeFailed: Your model, workload or checker has an error; the message gives its line.
        MalformedHistory: The history is broken; the message names the line or item, and the field.
        UnreadableHistory: The file cannot be read.
    """
    seconds = read_duration("budget", budget)
    staleness_max = None if staleness_max is None else read_duration("staleness-max", staleness_max)
    _validate_options(format, time_unit, seconds, staleness_max)
    requested = CheckOptions(
        model=import_path_of(model, Model, "model"),
        model_object=instance_of(model, Model, "model"),
        checkers=_checker_functions(checkers),
        options=_settings(options),
        initial=_encode_initial(initial),
        nil_reads=nil_reads,
        staleness_max_seconds=staleness_max,
        jobs=jobs,
        consistency_models=_as_tuple(consistency_model),
        sequential_keys=sequential_keys,
        linearizable_keys=linearizable_keys,
    )
    requested = _with_workload(requested, workload)
    progress = progress or CheckProgress()
    check_budget = budget_of(seconds, progress)
    source = _source_of(history, Path(store))
    if system is not None and not isinstance(source, _RunName):
        raise BadOption("--system", "it works only for a stored run")

    has_history_options = requested != DEFAULT_CHECK_OPTIONS or bool(time_unit or rename or draw)
    run_verdicts: Mapping[str, Verdict] = {}
    if isinstance(source, _RunName):
        from hearsay.store.store import RunStore
        from hearsay.worlds.run_result import (
            analyze_run,
            user_workload_of,
            verdicts_without_workload,
        )

        runs = RunStore(Path(store))
        run = _with_system(runs.find(source.name), system, requested)
        if not has_history_options and not format:
            run_result = analyze_run(runs, run, check_budget, save=report is not False)
            if isinstance(report, str | PathLike):
                return _with_report(run_result, report)
            return run_result

        # With other options, the run's journal is checked like any file.
        if requested.model is None and requested.workload is None:
            requested = _with_workload(requested, user_workload_of(run))
        # Whatever is asked of the history, the invariants of the nodes must hold too.
        source = run.journal
        run_verdicts = verdicts_without_workload(run, check_budget)

    if isinstance(source, Path) and find_traces(source):
        from hearsay.api.check_traces import check_trace_directory

        if has_history_options or format in FORMATS:
            raise BadInput(f"{source} holds traces; options for histories do not apply")
        result = check_trace_directory(source, check_budget, are_complete=format == COMPLETE_TRACES)
        return _maybe_write_report(replace(result, command=command), report, source)
    if format == COMPLETE_TRACES:
        raise BadOption("--format", f"{format} needs a directory with the trace of each node")

    result = _check_operations(
        source,
        requested,
        check_budget,
        progress,
        file_format=format,
        time_unit=time_unit,
        rename=rename or {},
        draw=draw,
        run_verdicts=run_verdicts,
    )
    path = source if isinstance(source, Path) else Path("history")
    return _maybe_write_report(replace(result, command=command), report, path)


def _check_operations(
    source: Path | History | Sequence[object],
    requested: CheckOptions,
    budget: Budget,
    progress: CheckProgress,
    *,
    file_format: str | None,
    time_unit: str | None,
    rename: Mapping[str, str],
    draw: str | PathLike[str] | None,
    run_verdicts: Mapping[str, Verdict],
) -> Result:
    """Read and check a file or operations in memory.

    If the file is a stored run's journal, ``run_verdicts`` has what the run's other files show.
    """
    name = display_name(source) if isinstance(source, Path) else "history"
    with _open_source(source, requested, file_format, progress) as (spec, read):
        _refuse_ineffective(requested, spec, has_drawings=draw is not None)
        parsed = _read(name, partial(read, time_unit=time_unit), rename, spec)
    if requested.nil_reads is not None:
        _require_ambiguous_nil(source, parsed, spec)
    if spec.is_run and requested.workload is not None and spec.workload is not None:
        spec = _with_recorded_state(spec, requested, parsed.events)

    progress.on_check(len(parsed.history.ops))
    budget = replace(budget, bytes_max=budget.bytes_max // requested.jobs)
    check_reading = partial(_check_nil_readings, name, requested=requested, spec=spec)
    result = check_with_rivals(parsed, spec, budget, check_reading)
    if spec.is_default and not result and has_versioned_puts(parsed.history):
        raise BadInput(f"{name}: {_NO_REGISTER}; it fits --model versioned-kv")
    skipped = _skipped_warnings(parsed.events, spec, has_files=bool(run_verdicts))
    verdicts = {**result.verdicts, **run_verdicts}
    if "limits" in result.verdicts:
        # ``run_verdicts`` goes by the limits that the run had, and the user may have changed them.
        verdicts["limits"] = result.verdicts["limits"]
    result = replace(result, verdicts=verdicts, warnings=(*result.warnings, *skipped))

    # A program may have written Ok((5,)) for Ok(5).  No model finds such a history valid, but a
    # workload may: that of unique IDs does.
    has_handwritten_outcomes = not isinstance(source, Path) and parsed.format != "dicts"
    if has_handwritten_outcomes and (spec.workload or not result):
        _reject_wrapped_values(parsed.history, spec)
    if draw is not None:
        _draw_cycles(spec, result.history, replace(budget, on_violation=None), Path(draw))
    return result


@contextmanager
def _open_source(
    source: Path | History | Sequence[object],
    requested: CheckOptions,
    file_format: str | None,
    progress: CheckProgress,
) -> Iterator[tuple[CheckSpec, Callable[..., ParsedHistory]]]:
    """Yield how to check ``source``, which may name its workload, and a function that reads it."""
    if isinstance(source, Path):
        with spool_if_pipe(source) as file:
            spec = check_spec_of(requested, read_header(file))
            yield spec, partial(read_history, file, format=file_format, progress=progress.on_read)
    elif file_format is not None:
        raise BadOption("--format", "it only applies to files; leave it out")
    else:
        # Without a header, a history is checked by the rules of the tool that wrote it.
        header = None if are_jepsen_entries(source) else JournalHeader()
        spec = check_spec_of(requested, header)
        yield spec, partial(read_items, source)


def _refuse_ineffective(requested: CheckOptions, spec: CheckSpec, *, has_drawings: bool) -> None:
    """Raise ``BadInput`` if an option means nothing to the checkers of ``spec``."""
    if has_drawings and not _is_transactional(spec):
        raise BadInput(f"--draw works only for transactions, and {spec.name} has none")
    searches_keys = any(checker.linearized_model is not None for checker in spec.checkers)
    if requested.jobs > 1 and not searches_keys:
        raise BadOption(
            "--jobs", "only linearizability is checked in parallel, key by key; leave it out"
        )


def _require_ambiguous_nil(source: object, parsed: ParsedHistory, spec: CheckSpec) -> None:
    """Refuse ``--nil-reads`` unless the history has Jepsen's reads, whose nil is ambiguous."""
    known = spec.codec.vocabulary
    if "read" not in known.functions | known.steps and not known.has_user_calls:
        raise BadOption("--nil-reads", f"{spec.name} has no reads; leave the option out")
    is_jepsens = parsed.format.startswith("jepsen") or (
        isinstance(source, list) and are_jepsen_entries(source)
    )
    if not is_jepsens or _is_transactional(spec):
        where = "transactions" if is_jepsens else f"the format {parsed.format}"
        raise BadOption("--nil-reads", f"in {where}, nil always means absent; leave the option out")


def _with_recorded_state(
    spec: CheckSpec, requested: CheckOptions, events: Sequence[Event]
) -> CheckSpec:
    """Return ``spec`` with the checkers of a user's workload as its run has left it."""
    from hearsay.analysis.workload_state import with_recorded_state

    header = events[0]
    assert spec.workload is not None
    assert isinstance(header, JournalHeader)
    if (restored := with_recorded_state(spec.workload, events)) is spec.workload:
        return spec
    return check_spec_of(replace(requested, workload_object=restored), header)


def _with_system(run: RunDirectory, system: str | None, requested: CheckOptions) -> RunDirectory:
    """Return ``run`` with the inspector and the workload of ``system``, if the user names one."""
    if system is None:
        return run
    from hearsay.planning.system_file import code_overrides
    from hearsay.store.project import WITHOUT_WORKLOAD, resolve_for_looking

    # A model or workload that the user names replaces the run's own, which is then never loaded.
    unused = WITHOUT_WORKLOAD if requested.model or requested.workload else {}
    return resolve_for_looking(run, {**code_overrides(system, run), **unused})


def _maybe_write_report(
    result: Result, report: bool | str | PathLike[str] | None, source: Path
) -> Result:
    """Write the report if it is wanted: where ``report`` says, or else beside ``source``."""
    page = _report_path(source) if report is True else report
    return _with_report(result, page) if page else result


def _report_path(source: Path) -> Path:
    """Return where the report of a file or of traces goes; a pipe's is in the current directory."""
    if source.is_dir() and find_traces(source):
        return source / "report.html"
    return Path(f"{source.name if is_pipe(source) else source}.report.html")


def _validate_options(
    format_: str | None, time_unit: str | None, seconds: float, staleness_max_s: float | None
) -> None:
    if format_ is not None and format_ not in (*FORMATS, COMPLETE_TRACES):
        raise BadOption("--format", not_one_of(format_, (*FORMATS, COMPLETE_TRACES)))
    if time_unit is not None and time_unit not in TIME_UNITS:
        raise BadOption("--time-unit", not_one_of(time_unit, TIME_UNITS))
    check_number("budget", seconds)
    check_number("staleness-max", staleness_max_s or 0)


def _with_workload(options: CheckOptions, workload: object) -> CheckOptions:
    if workload is None or isinstance(workload, str):
        return replace(options, workload=workload)
    from hearsay.workloads.base import Workload

    return replace(
        options,
        workload=import_path_of(workload, Workload, "workload"),
        workload_object=instance_of(workload, Workload, "workload"),
    )


def _checker_functions(checkers: Any) -> tuple[Checker | CheckerFunction, ...]:
    functions = tuple(checkers) if isinstance(checkers, Iterable) else (checkers,)
    if not all(map(is_checker, functions)):
        raise BadInput(f"checkers: {checkers!r:.60} is not a list of functions")
    return functions


def _settings(options: Mapping[str, object] | Sequence[str]) -> tuple[str, ...]:
    if isinstance(options, Mapping):
        return tuple(f"{name}={value}" for name, value in options.items())
    return _as_tuple(options)


def _as_tuple(texts: str | Sequence[str] | None) -> tuple[str, ...]:
    return (texts,) if isinstance(texts, str) else tuple(texts or ())


def _encode_initial(initial: object) -> str | None:
    """Return ``initial`` as the text of ``--initial``; a ``msgspec.Raw`` is that text already."""
    if initial is UNSET:
        return None
    if initial == UNKNOWN:
        return UNKNOWN
    if isinstance(initial, Raw):
        return bytes(initial).decode()
    try:
        # Sets become lists.  Bytes would become a text, which no read equals, so they are refused.
        return printable_json(msgspec.to_builtins(initial, builtin_types=(bytes,)))
    except TypeError as error:
        raise BadOption("--initial", str(error)) from error


class _RunName(msgspec.Struct, frozen=True):
    name: str


def _source_of(history: object, store: Path) -> Path | _RunName | History | Sequence[object]:
    """Return the file, the name of the run, or the operations that ``history`` stands for."""
    if isinstance(history, str | PathLike):
        return history_file(str(history), store) or _RunName(str(history))
    if isinstance(history, History):
        return history
    if isinstance(history, Mapping | bytes) or not isinstance(history, Iterable):
        raise BadInput(
            f"history: {history!r:.60} is not a path, a History, or a list of Op objects or dicts"
        )
    return list(history)


class _RenameMap(dict[str, str]):
    """Maps old function names to new ones; ``unused`` holds the old names never looked up."""

    def __init__(self, renamed: Mapping[str, str]) -> None:
        super().__init__(renamed)
        self.unused = set(renamed)

    def get(self, name: str, default: str) -> str:  # type: ignore[override]  # Always given a default.
        self.unused.discard(name)
        return super().get(name, default)


def _read(
    path: str, read: Callable[..., ParsedHistory], rename: Mapping[str, str], spec: CheckSpec
) -> ParsedHistory:
    """Read a history as ``spec`` says.  If its calls do not fit, the error suggests options."""
    renamed = _RenameMap(rename)
    read = partial(read, rename=renamed)
    try:
        parsed = read(spec.codec)
    except MalformedHistory as error:
        if error.field == "f" and (suggested := suggest_options(read)):
            if spec.is_default:
                raise BadInput(f"{path}: {_NO_REGISTER}; it fits {suggested}") from error
            raise BadInput(f"{error}; as it is, the file fits {suggested}") from error
        raise
    if renamed.unused:
        raise BadOption("--rename", f"no operation in {path} is named {min(renamed.unused)!r}")

    known = spec.codec.vocabulary
    for op in parsed.history.first_of_each_function():
        if not known.allows(op.call):
            call = shorten(describe_call(op.call), 100, placeholder=" ...")
            if not spec.is_default:
                raise BadInput(
                    f"{path}: op {op.index} is {call!r}, but {spec.name} knows only {known}"
                )
            hint = f"; it fits {suggested}" if (suggested := suggest_options(read)) else ""
            raise BadInput(f"{path}: op {op.index} is {call!r}, so {_NO_REGISTER}{hint}")
    return parsed


def _reject_wrapped_values(history: History, spec: CheckSpec) -> None:
    """Raise ``MalformedHistory`` for an ``Ok((5,))`` that stands for ``Ok(5)``."""
    from hearsay.workloads.shapes import SentValue, intended_answer, sent_value_kinds, shapes_of

    shapes = shapes_of(spec.workload.answers) if spec.workload else {}
    initial_values = spec.initial.values() if isinstance(spec.initial, Mapping) else [spec.initial]
    # A user's model or an initial value may hold lists that no call has sent.
    has_other_lists = spec.user_model or any(isinstance(value, tuple) for value in initial_values)
    is_text = any(isinstance(getattr(checker, "model", None), Text) for checker in spec.checkers)

    # ``Ok((5,))`` is right if the call returns a list with one element.  So it counts as a mistake
    # only if no such list can exist, to judge by the values that were sent.
    def first_wrapped(senders: Iterable[Op]) -> tuple[Op, Ok] | None:
        """Return the first answer that must be wrapped, if only ``senders`` sent values."""
        if is_text:  # Appends to a text never make a list.
            sent = {SentValue.SCALAR}
        else:
            sent = {kind for op in senders for kind in sent_value_kinds(op.call)}
        if has_other_lists:
            sent.add(SentValue.LIST_OR_NIL)

        for op in history.ops:
            if isinstance(op.outcome, Ok) and len(values := op.outcome.values) == 1:
                is_short = isinstance(values[0], tuple) and len(values[0]) <= 1
                if is_short and (intended := intended_answer(shapes, op.call, op.outcome, sent)):
                    return op, intended
        return None

    # A few calls are usually enough to show that all is well, and looking at all takes long.
    if first_wrapped(history.first_of_each_function()) and (found := first_wrapped(history.ops)):
        op, intended = found
        problem = f"{op.outcome!r:.200} is no answer to {describe_call(op.call)}"
        raise MalformedHistory(f"op {op.index}: {problem}; {unpacking_hint(intended)}", op=op.index)


def _check_nil_readings(
    path: str, parsed: ParsedHistory, requested: CheckOptions, spec: CheckSpec, budget: Budget
) -> Result:
    """Check a file both with and without its reads of nil, which are ambiguous in Jepsen's files.

    Suppose that a read returns nil after a write of 1.  Either the key has vanished, or the test
    records nil for a read that says nothing.  ``parsed.history`` leaves such reads out, and
    ``parsed.with_nil_reads`` counts them.  If only the former is valid, the result is inconclusive.
    """
    if not parsed.with_nil_reads or requested.nil_reads == IGNORED:
        return _check_alternatives(path, parsed, requested, spec, budget)

    (history, left_out), *others = parsed.with_nil_reads
    counted = replace(parsed, history=history, left_out=left_out, alternatives=tuple(others))
    # A file that is valid with these reads is valid without them, so one check is mostly enough.
    without_shrinking = replace(budget, on_violation=passed_deadline)
    with_nil = _check_alternatives(path, counted, requested, spec, without_shrinking)
    if with_nil:  # It is valid.
        return with_nil
    without_nil = _check_alternatives(path, parsed, requested, spec, budget)
    if not without_nil:  # It is not valid even without these reads.
        return without_nil

    # One initial value for all keys may be a mere default, as in Knossos's own histories: they are
    # checked from 0, but the store answered nil until the first write.  Nothing vanished there.
    has_default = spec.initial is not None and not isinstance(spec.initial, Mapping)
    from_empty = replace(spec, initial=None)
    if has_default and _check_alternatives(path, counted, requested, from_empty, without_shrinking):
        return without_nil

    detail = (
        'the history is valid if its reads of null or "key does not exist" are ignored, but'
        f" {with_nil.word} if they count; add --nil-reads {ABSENT} if they mean that the key was"
        f" absent, or --nil-reads {IGNORED} if they carry no information"
    )
    undecided = Inconclusive(Cause.INCOMPLETE_EVIDENCE, detail)
    return replace(without_nil, verdicts={**without_nil.verdicts, "nil-reads": undecided})


def _check_alternatives(
    path: str, parsed: ParsedHistory, requested: CheckOptions, spec: CheckSpec, budget: Budget
) -> Result:
    """Check a file; it is invalid only if it is so in every sensible way to read it."""
    best = _check_history(path, parsed, requested, spec, budget)
    for history, left_out in parsed.alternatives:
        if best:  # It is valid.
            break
        other = replace(parsed, history=history, left_out=left_out)
        result = _check_history(path, other, requested, spec, budget)
        if not isinstance(combine(result.verdicts.values()), Invalid):
            best = result
    return best


def _check_history(
    path: str, parsed: ParsedHistory, requested: CheckOptions, spec: CheckSpec, budget: Budget
) -> Result:
    history = spec.add_initial_state(parsed.history)
    # A journal that still lies in its run's folder has the file of messages beside it.
    is_in_run = spec.is_run and Path(path).name == "journal.jsonl"
    checkers = (
        replace(checker, timed=parsed.timed) if isinstance(checker, WeakerChecker) else checker
        for checker in spec.checkers
    )
    evidence = Evidence(
        history=history,
        events=parsed.events,
        checkers=tuple(map(spec.wrap_for_unknown_initial, checkers)),
        workload=spec.workload,
        limits=spec.limits,
        counts=read_counts(confined(Path(path).parent / MESSAGES_FILE)) if is_in_run else None,
    )
    verdicts = _verdicts(path, parsed, evidence, spec, budget)
    if requested.staleness_max_seconds is not None and parsed.timed and not parsed.time_unit:
        parsed = replace(parsed, notes=(*parsed.notes, unit_note("ns")))
        verdicts |= _unknown_unit(history, requested.staleness_max_seconds)

    is_given = requested.initial is not None or bool(parsed.history.initial.contents)
    return Result(
        verdicts=verdicts,
        metrics=evidence.metrics,
        history=restore_calls(history, spec.user_model, *requested.checkers),
        events=parsed.events,
        notes=_notes(verdicts, parsed, spec, has_initial_state=is_given),
        warnings=() if parsed.torn is None else (f"{path}: {parsed.torn}",),
        _title=Path(path).name,
        _configuration=_configuration(path, parsed, spec),
        _is_timed=parsed.timed,
        _checkers=spec.checkers,
    )


def _unknown_unit(history: History, staleness_max_s: float) -> dict[str, Verdict]:
    """Return an inconclusive verdict if the unit that we assume makes every read fresh enough.

    Times from 10 to 60 without a unit count as nanoseconds, and then no read is a second too old.
    """
    began_ns = [op.invoked for op in history.ops]
    if not began_ns or began_ns[-1] - began_ns[0] >= staleness_max_s * SECOND:
        return {}
    detail = (
        "the file does not say the unit of its times, and in nanoseconds the whole history is"
        " shorter than the bound on staleness; add --time-unit"
    )
    return {"time-unit": Inconclusive(Cause.INCOMPLETE_EVIDENCE, detail)}


def _configuration(path: str, parsed: ParsedHistory, spec: CheckSpec) -> dict[str, object]:
    """Return the rows of the report's table that says how the history was read and checked."""
    rows: dict[str, object] = {"file": path, "format": parsed.format, "checked by": spec.name}
    rows |= {f"left out: {reason}": count for reason, count in parsed.left_out}
    if parsed.notes:
        rows["notes"] = " ".join(parsed.notes)
    return rows


def _verdicts(
    path: str, parsed: ParsedHistory, evidence: Evidence, spec: CheckSpec, budget: Budget
) -> dict[str, Verdict]:
    def nothing_to_check(reason: str) -> dict[str, Verdict]:
        nothing = {spec.checkers[0].name: Inconclusive(Cause.NOTHING_TO_CHECK, reason)}
        return {**nothing, **run_checks(replace(evidence, checkers=(), limits=()), budget)}

    if not parsed.history.ops:
        return nothing_to_check(f"{path} holds no operations")

    verdicts = run_checks(evidence, budget)
    is_invalid = isinstance(combine(verdicts.values()), Invalid)
    # If an initial state was added, that may be all that the reads have seen.
    has_added_state = evidence.history is not parsed.history
    if has_added_state and not is_invalid and (why := _why_nothing_to_check(parsed.history, spec)):
        return nothing_to_check(why)

    if spec.is_run and is_invalid:
        from hearsay.analysis.diagnosis.diagnosis import add_diagnoses, diagnose_by_faults

        diagnose = partial(diagnose_by_faults, evidence.history)
        verdicts = {name: add_diagnoses(verdict, diagnose) for name, verdict in verdicts.items()}
    return {name: with_left_out(verdict, parsed.left_out) for name, verdict in verdicts.items()}


def _skipped_warnings(
    events: Sequence[Event], spec: CheckSpec, *, has_files: bool
) -> Iterator[str]:
    """Name the checks of a run that were not made, if ``events`` is its journal."""
    header = next(iter(events), None)
    if not isinstance(header, JournalHeader) or not header.workload:
        return
    if not spec.is_run:
        yield f"skipped the checkers of the run's own workload, {header.workload}"
    if header.file_checks and not has_files:
        names = ", ".join(header.file_checks)
        yield (
            f"these checks were skipped, because they need the nodes' files: {names}; check the"
            " run's folder instead"
        )


def _why_nothing_to_check(history: History, spec: CheckSpec) -> str:
    """Return a message if nothing can be checked because reads saw only initial values.

    Otherwise return "".
    """
    if not history.observations():
        return "no operation returned anything but the initial values"
    if spec.is_initial_unknown and observes_only_initial_state(history):
        return (
            "--initial unknown accepts each key's first read, and there is no later read to check"
        )
    return ""


def _notes(
    verdicts: Mapping[str, Verdict],
    parsed: ParsedHistory,
    spec: CheckSpec,
    *,
    has_initial_state: bool,
) -> tuple[str, ...]:
    """Return the notes on how the file was read, and a hint if initial values may be at fault.

    ``has_initial_state`` is true if the user or the file gave the initial values.
    """
    verdict, hint = combine(verdicts.values()), ""
    if isinstance(verdict, Valid):
        return tuple(note for note in parsed.notes if note != UNTIMED_NOTE)  # No events are shown.
    if isinstance(verdict, Invalid) and not has_initial_state:
        proof = (index for anomaly in verdict.anomalies for index in anomaly.evidence[-SHOWN_MAX:])
        evidence = map(parsed.history.op, dict.fromkeys(proof))
        # Files of transactions are often not in order of time.
        hint = initial_state_hint(
            parsed.history, evidence, in_real_time=not _is_transactional(spec)
        )
    return tuple(text for text in (hint, *parsed.notes) if text)


def _is_transactional(spec: CheckSpec) -> bool:
    return any(checker.isolation_levels for checker in spec.checkers)


def _draw_cycles(spec: CheckSpec, history: History, budget: Budget, folder: Path) -> None:
    """Write an SVG picture of each dependency cycle into ``folder``.

    Raises:
        BadInput: The folder cannot be written.
    """
    from hearsay.checker.transactions.anomalies import dependency_of
    from hearsay.report.html.cycles import cycle_svg

    (checker,) = (checker for checker in spec.checkers if isinstance(checker, TransactionChecker))
    result = checker.analyze(history, budget)
    columns = result.inferred.columns
    cycles: list[tuple[str, str]] = []
    for finding in result.findings:
        names = {int(columns.index[row]): f"T{n}" for n, row in enumerate(finding.txns, start=1)}
        # A finding that rules out both orders of two writes has a cycle for each order.
        for steps in filter(None, (finding.edges, *finding.alternatives)):
            cycle = [dependency_of(columns, step) for step in steps]
            cycles.append((finding.kind, cycle_svg(cycle, history, names, finding.description)))

    try:
        folder.mkdir(parents=True, exist_ok=True)
        for number, (kind, svg) in enumerate(cycles, start=1):
            write_atomically(folder / f"{number:02}-{kind}.svg", f"{svg}\n".encode())
    except OSError as error:
        raise BadInput(f"--draw {folder}: {error.strerror}") from error


def _with_report(result: Result, path: str | PathLike[str]) -> Result:
    try:
        return replace(result, report=result.write_report(path))
    except ReportError as error:  # The verdict stands even without a report.
        return replace(result, no_report=str(error))
