"""Write down a shrunk live run for its user: a schedule, a command and a pytest test."""

from __future__ import annotations

import math
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from msgspec import structs
from msgspec.structs import asdict, replace

from hearsay.base.loading import is_import_path
from hearsay.base.printable import printable_json
from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.planning import toml_schedule
from hearsay.options.ineffective import without_ineffective
from hearsay.options.machine_settings import machine_settings
from hearsay.options.options import OPTIONS, RunOptions
from hearsay.planning.repeat_command import command_for, explicit_options
from hearsay.planning.system_file import system_for
from hearsay.shrinking.candidate import Candidate
from hearsay.shrinking.search import TrialCounts
from hearsay.store.project import source_file

# These numbers are guesses.
RUNS_MAX: Final = 30
"""The test asks for at most this many valid runs."""
_MISS_PROBABILITY: Final = 0.01
"""The accepted chance that the test passes although the bug is there."""
_EXTRA_S: Final = 5
_EXTRA_CALLS: Final = 200
"""An inconclusive run is repeated with this much more time, and at least this many more calls."""


def options_of(original: RunOptions, candidate: Candidate) -> RunOptions:
    """Return the options with which ``candidate`` is run; its schedule is not among them."""
    return replace(
        original,
        faults=tuple(dict.fromkeys(kind_of(step.fault) for step in candidate.steps)),
        at_once=None,
        at_events=False,
        at_leader=False,
        fault_time=None,
        failover_time_s=None,
        schedule=None,
        branches={},
        time_s=candidate.time_ns / 1e9,
        concurrency=candidate.client_count,
        overload=original.overload and candidate.client_count == original.concurrency,
        nodes=candidate.node_count,
    )


def describe_size(candidate: Candidate) -> str:
    """Return the size in words: "2 faults, 6.5 s, 3 clients, 3 nodes"."""
    return (
        f"{format_count(len(candidate.steps), 'fault')}, {candidate.time_ns / 1e9:g} s,"
        f" {format_count(candidate.client_count, 'client')},"
        f" {format_count(candidate.node_count, 'node')}"
    )


def command_of(options: RunOptions, schedule: Path) -> str:
    """Return the command that makes a run with these options and the faults in that file.

    Raises:
        BadInput: The system cannot be loaded with these options.
    """
    options = replace(options, schedule=str(schedule))
    return command_for(options, system_for(options))


def schedule_file(candidate: Candidate, anomaly: str, command: str) -> str:
    """Return the text of ``schedule.toml``."""
    comments = (f"Written by 'hearsay shrink'. This command shows {anomaly}:", command)
    head = "".join(f"# {line}\n" for comment in comments for line in comment.splitlines())
    return f"{head}\n{toml_schedule.write(candidate.schedule)}"


def runs_needed(counts: TrialCounts) -> int:
    """Return how many runs a test must make to find a bug that showed as often as in ``counts``."""
    # The rate errs on the low side, and is neither 0 nor 1, for which the formula has no answer.
    rate = max(counts.failures, 0.5) / (counts.completed + 2)
    return math.ceil(math.log(_MISS_PROBABILITY) / math.log(1 - rate))


def pytest_file(
    options: RunOptions,
    candidate: Candidate,
    anomaly: str,
    counts: TrialCounts,
    folder: Path,
    *,
    is_local: bool = True,
) -> str:
    """Return a test that fails while the bug exists, and that may be moved anywhere.

    It names the user's files relative to ``folder``, so it works in another checkout, too.  With
    ``is_local``, it also has the absolute path, as a last resort: it may lie outside the project.

    Raises:
        BadInput: The system cannot be loaded with these options.
    """
    if _needs_current_directory(options):
        folder = Path.cwd()
    runs = min(RUNS_MAX, runs_needed(counts))
    given = dict(_run_kwargs(options, folder))
    options_source = "".join(
        f"    {name}={_python_expression(value, folder)},\n" for name, value in given.items()
    )

    anchor = _anchor_file(options, given, folder)
    schedule = _escape_for_triple_quotes(toml_schedule.write(candidate.schedule))
    name = re.sub(r"[^a-z0-9]+", "_", anomaly.lower().partition(": ")[2])[:60].strip("_")
    loop, machine_argument = "for _ in range(2 * RUNS):", ""
    if options.deterministic:
        settings = asdict(machine_settings(options.machine, options.seed))
        seed = settings.pop("seed")
        loop = (
            "# The first seed replays the run that failed; but a change to the system changes that"
            f" run.\n    for seed in range({seed}, {seed} + 2 * RUNS):"
            f"\n        machine = dict({_literal(settings)}, seed=seed)"
        )
        machine_argument = ", machine=machine"
    longer_s = math.ceil(options.time_s + max(_EXTRA_S, _EXTRA_CALLS / options.rate_hz))
    local_folder_source = f", Path({_literal(str(folder))})" if is_local else ""
    return f'''"""Written by Hearsay: this test fails for as long as the bug exists.

It starts real servers. To leave out such tests: pytest -m "not hearsay"
"""

from pathlib import Path

import pytest


def project():
    """Return the folder to which the paths in OPTIONS are relative."""
    folders = (*Path(__file__).resolve().parents, Path.cwd(){local_folder_source})
    return next((one for one in folders if (one / {_literal(anchor)}).exists()), Path.cwd())


SIGNATURE = {_literal(anomaly)}
RUNS = {runs}  # It showed in {counts.failures} of {format_count(counts.completed, "run")}.
OPTIONS = dict(
{options_source})
SCHEDULE = """\\
{schedule}"""


@pytest.mark.hearsay(**OPTIONS)
def test_no_{name}_anomaly(hearsay_live, tmp_path, monkeypatch):
    monkeypatch.chdir(project())
    schedule = tmp_path / "schedule.toml"
    schedule.write_text(SCHEDULE, encoding="utf-8")
    inconclusive, valid = None, 0
    {loop}
        run = hearsay_live.judge(schedule=schedule{machine_argument})
        if not run and not run.anomalies:
            # A few calls can prove a violation, but a valid run needs more of them.
            run = hearsay_live.judge(schedule=schedule{machine_argument}, time={longer_s})
        if run.anomalies:
            how = "as before" if SIGNATURE in run.signatures else "in another way than before"
            pytest.fail(f"{{run}}\\nIt fails {{how}} ({{SIGNATURE}}).", pytrace=False)
        if not run:
            inconclusive = run
        elif (valid := valid + 1) == RUNS:
            return
    pytest.fail(f"too few runs were valid to rule out {{SIGNATURE}}: {{inconclusive}}")
'''


def _anchor_file(options: RunOptions, given: dict[str, Any], folder: Path) -> str:
    """Return one of the user's files, by which the test finds the project's folder."""
    code = (
        source_file(name) for name in (given["system"], given["workload"]) if is_import_path(name)
    )
    files = (*code, *(text.removeprefix(f"{folder}/") for text in options.settings.values()))
    return next((file for file in files if _is_within(folder, file)), ".")


def _escape_for_triple_quotes(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"""', r"\"" * 3)


def _needs_current_directory(options: RunOptions) -> bool:
    """Return whether the system's module, or a setting, names a file from the current directory."""
    # Nobody can tell which settings are paths, so any that names an existing file counts as one.
    paths = [text for text in options.settings.values() if not text.startswith("/")]
    is_module = is_import_path(options.system) and ".py" not in options.system
    if is_module:
        paths.append(source_file(options.system))
    return any(map(os.path.exists, paths))


def _run_kwargs(options: RunOptions, folder: Path) -> Iterator[tuple[str, Any]]:
    """Yield the arguments of ``hearsay.run``, but none that has the same default in any system."""
    import_path = options.workload_place
    # A workload that the system lists, as in "SYSTEM.workloads[bank]", needs only its name.
    workload = options.workload
    if import_path is not None and not import_path.endswith("]"):
        workload = import_path
    yield "system", options.system.removeprefix(f"{folder}/")
    yield "workload", options.workload_alias or workload.removeprefix(f"{folder}/")
    yield "nodes", options.nodes

    # The test's fixture has a default time of its own, so the time is always stated.
    explicit = {"time", *explicit_options(options, system_for(options))}
    effective = without_ineffective(structs.asdict(options))
    for option in OPTIONS.values():
        if option.name in ("system", "workload", "nodes", "faults", "machine"):
            continue  # The test states these elsewhere.
        value = effective.get(option.field, option.default)
        is_set = value not in (option.default, {}) or option.name in explicit
        if is_set:
            name = option.plural if option.name == "option" else option.identifier
            yield name, f"{value}ms" if option.name == "timeout" else value


def _is_within(folder: Path, file: str) -> bool:
    with suppress(OSError):  # A setting may be too long for the name of a file.
        return not Path(file).is_absolute() and (folder / file).is_file()
    return False


def _python_expression(value: object, folder: Path) -> str:
    """Return an expression for ``value``, in which absolute paths follow the project."""
    if isinstance(value, dict):
        items = (
            f"{_literal(name)}: {_python_expression(item, folder)}" for name, item in value.items()
        )
        return f"{{{', '.join(items)}}}"
    if isinstance(value, str) and value.startswith(f"{folder}/"):
        return f"str(project() / {_literal(value.removeprefix(f'{folder}/'))})"
    return _literal(value)


def _literal(value: object) -> str:
    return repr(value) if isinstance(value, bool) else printable_json(value)
