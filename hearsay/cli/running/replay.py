"""``hearsay replay``: repeat a stored run; compare the two, stop it early, or debug it."""

from __future__ import annotations

from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from rich.console import Console

from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.base import files, mounts
from hearsay.base.errors import BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import digest_of, short_path
from hearsay.checker.verdicts.failure import failure_of
from hearsay.checker.verdicts.verdict import Invalid, by_time
from hearsay.cli.output.planted_bugs import style_verdict
from hearsay.cli.output.printing import print_text
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.running.run import TerminalWatcher
from hearsay.histories.cluster.event import JournalHeader, main_phase_start_ns
from hearsay.histories.journal.journal import read_journal
from hearsay.histories.text.formatting import format_count, format_seconds
from hearsay.options.limits import check_number, read_duration
from hearsay.report.data import span_of
from hearsay.report.wording import shorten
from hearsay.store.store import RunDirectory, RunStore
from hearsay.system_under_test.programs.processes.child import describe_exit
from hearsay.worlds.live.deterministic.deterministic import replay_until
from hearsay.worlds.live.deterministic.guest import EXEC_TIMEOUT_S, ExecResult
from hearsay.worlds.live.deterministic.machine_record import read_machine
from hearsay.worlds.make_run import make_run
from hearsay.worlds.replay_diff import changes_since, first_difference
from hearsay.worlds.run_result import analyze_run
from hearsay.worlds.world_choice import can_simulate, simulated_system, world_of

_CHANGES_MAX: Final = 5


def replay_run(original: RunDirectory, store: Path, *, in_simulator: bool) -> ExitCode:
    """Make a run again, check it, and return its exit code; compare the two if they should agree.

    Args:
        in_simulator: If true, approximate a live run by a simulated one.

    Raises:
        BadInput: The run cannot be read, or ``in_simulator`` does not apply.
    """
    record = original.read_record()
    if in_simulator and record.is_simulated:
        raise BadOption(
            "--simulated", f"{original.path} is already a simulated run; leave out the option"
        )
    world = (
        simulated_system(record.options.system).simulator() if in_simulator else world_of(record)
    )
    console = Terminal()
    result = make_run(RunStore(store), world, world.plan_again(original), TerminalWatcher(console))
    replay, name = result.directory, original.path.name
    assert replay is not None

    if in_simulator:
        console.print(
            f"This simulation only approximates the live run {name}."
            f" To repeat the simulation exactly: {replay.command('replay')}"
        )
    elif record.is_exact:
        files_read = read_machine(replay).files if record.options.deterministic else None
        if _agrees_or_print_difference(original, replay, files_read, console):
            digest = digest_of(replay.journal)[:12]
            console.print(f"The replay is identical to {name} (journal {digest}).", style="bold")
    return result.exit_code


def debug_run(run: RunDirectory) -> ExitCode:
    """Repeat an invalid simulated run, and enter pdb before the step that caused its violation.

    Raises:
        BadInput: The run cannot be read, is of another kind, or has no such step.
    """
    record = run.read_record()
    if not can_simulate(record.options.system):
        raise BadOption("--pdb", "it needs a simulated run of the built-in cluster")
    if not record.is_simulated:
        command = run.command("shrink")
        raise BadOption(
            "--pdb", f"{run.path} is a live run; to look for a simulated one: {command}"
        )

    simulator = simulated_system(record.options.system).simulator()
    plan = simulator.plan_again(run)
    # The stored verdict will not do, because the code may have changed since.
    with TemporaryDirectory() as scratch:
        result = make_run(RunStore(Path(scratch)), simulator, plan, keep_valid=False)
    if not isinstance(verdict := result.overall, Invalid):
        raise BadOption(
            "--pdb", f"the replay of {run.path} is {result.word}: no step breaks a rule"
        )
    most_specific = failure_of(verdict).leading[-1]  # The wrong step, if that is known.
    step = simulator.step_to_blame(plan, most_specific, verdict.diagnosis_of(most_specific))
    if step is None:
        raise BadOption("--pdb", f"no step of a node is to blame; see {run.command('log')}")

    console = Terminal()
    message, style = style_verdict(verdict, result.message, result.options.bug)
    console.print(message, style=style)
    console.print(f"Stopping at {step.at_ns / 1e9:.6f} s, before {step.description}.")
    console.print("Type 'a' for its arguments, 's' to step into it, or 'q' to quit.", style="dim")
    step.debug()
    return result.exit_code


def replay_and_inspect(original: RunDirectory, store: Path, until: str, command: str) -> ExitCode:
    """Replay a deterministic run up to ``until``, keep the nodes' files, and run ``command``."""
    console = Terminal()
    at_ns = parse_until_ns(original, store, until)
    if until != "failure":
        _check_until(original, at_ns, has_command=bool(command))

    target = RunDirectory(original.path / f"until-{at_ns / 1e9:.6f}s")
    with files.wrap_os_errors(target.path):
        mounts.remove_tree(target.path)
        target.path.mkdir()
    with console.status(f"replaying up to {format_seconds(at_ns)}"):
        command_result, files_read = replay_until(original, at_ns, command, target)

    is_same = _agrees_or_print_difference(original, target, files_read, console, until_ns=at_ns)
    identical = "; until then the replay is identical to the original" if is_same else ""
    console.print(f"Stopped at {format_seconds(at_ns)}{identical}.", style="bold")
    console.print(f"files   {short_path(target.nodes)}")

    if command_result is not None and command_result.output:
        print_text(command_result.output.removesuffix("\n"))
    if command and (problem := _command_problem(command_result)):
        console.print(f"The command {problem}.", style="yellow")
        return ExitCode.ENVIRONMENT
    return ExitCode.VALID if is_same else ExitCode.INCONCLUSIVE


def _command_problem(result: ExecResult | None) -> str:
    """Say how the command of ``--exec`` failed; else ""."""
    if result is None:
        return "gave no result: the replay ended before it did"
    if result.exit_code is None:
        return f"did not end within {EXEC_TIMEOUT_S:g} s"
    return "" if result.exit_code == 0 else describe_exit(result.exit_code)


def parse_until_ns(run: RunDirectory, store: Path, until: str) -> int:
    """Return the time that ``--until`` means, in the journal's nanoseconds."""
    if until == "failure":
        result = analyze_run(
            RunStore(store), run, budget_of(CHECK_SECONDS, CheckProgress()), save=False
        )
        if not isinstance(verdict := result.overall, Invalid):
            raise BadOption("--until", f"{run.path.name} shows no violation; give a time")
        if (span := span_of(min(verdict.anomalies, key=by_time), result.history)) is None:
            raise BadOption("--until", "the violation has no single moment; give a time")
        return span.ended_ns

    until_s = read_duration("until", until)
    check_number("until", until_s)
    return round(until_s * 1e9)


def _check_until(run: RunDirectory, at_ns: int, *, has_command: bool) -> None:
    events = read_journal(run.journal).events
    times_ns = (event.time for event in events if not isinstance(event, JournalHeader))
    end_ns = max(times_ns, default=0)
    if at_ns > end_ns:
        raise BadOption("--until", f"the run ended at {format_seconds(end_ns)}")
    if has_command and at_ns < (ready_ns := main_phase_start_ns(events)):
        raise BadOption(
            "--exec", f"the nodes were ready only at {format_seconds(ready_ns)}; stop later"
        )


def _agrees_or_print_difference(
    original: RunDirectory,
    replay: RunDirectory,
    files_read: dict[str, str] | None,
    console: Console,
    *,
    until_ns: int | None = None,
) -> bool:
    """Return whether two runs agree; if they do not, say where and why.

    ``files_read`` has the digests of the files that a deterministic replay has read.  It is
    ``None`` for a simulated replay, in which only a change of the code can make a difference.
    """
    if (difference := first_difference(original, replay, until_ns)) is None:
        return True
    file, line, original_line, replay_line = difference
    message = f"The replay differs from {original.path.name}, first in line {line:,} of {file}:"
    console.print(message, style="bold yellow")
    console.print(f"  original  {shorten(original_line)}\n  replay    {shorten(replay_line)}")

    changes = ["the code"] if files_read is None else list(changes_since(original, files_read))
    for change in changes[:_CHANGES_MAX]:
        console.print(f"  changed   {change}")
    if more := changes[_CHANGES_MAX:]:
        console.print(f"  and {format_count(len(more), 'more file')}")
    if not changes:
        console.print(
            "Neither the kernel nor a file has changed; see 'hearsay docs deterministic' for what"
            " else can."
        )
    return False
