"""``python -m tests.explore``: try all schedules of a small cluster."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rich.console import Console

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.wall_clock import deadline_after
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.kinds import kind_named
from hearsay.checker.verdicts.verdict import Inconclusive, Observations, Valid, Verdict
from hearsay.cli.output.planted_bugs import style_verdict
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.signals import interrupted_once
from hearsay.histories.text.formatting import format_count
from hearsay.options.limits import unknown_bug_message
from hearsay.report.text import COLOURS
from hearsay.store.verdict_file import exit_code_of, verdict_message
from tests.explore.macro_step import MacroStep
from tests.explore.schedule import (
    Stage,
    describe_step,
    format_schedule,
    parse_schedule,
)
from tests.explore.search import Explored, Scope, Search
from tests.zoo.catalogue import CATALOGUE

NODES: Final = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class ExploreOptions:
    """The options of ``python -m tests.explore`` as they were typed."""

    nodes: int | None
    entries: int
    terms: int
    crashes: int
    bug: str | None
    time: float
    states: int
    replay: str | None

    def scope(self) -> Scope:
        """Return the bounds of the search; raise ``BadInput`` if ``--bug`` names no known bug."""
        if self.bug is not None and self.bug not in CATALOGUE:
            raise BadInput(f"--bug: {unknown_bug_message(self.bug, CATALOGUE)}")
        mutant = None if self.bug is None else CATALOGUE[self.bug]
        return Scope(
            nodes=self.nodes or (NODES if mutant is None else mutant.nodes_min),
            entries=self.entries,
            terms=self.terms,
            crashes=self.crashes > 0,
            mutant=mutant,
        )


def run_explore(chosen: ExploreOptions) -> ExitCode:
    """Run the exhaustive search or replay one schedule; print the result, return the exit code."""
    console, scope = Terminal(), chosen.scope()
    if chosen.replay is not None:
        broken = _follow(console, scope, parse_schedule(chosen.replay, scope.nodes))
        message = f"Invalid: {', '.join(broken)}" if broken else "This schedule breaks no rule."
        console.print(message, style=f"bold {COLOURS['invalid' if broken else 'valid']}")
        return ExitCode.INVALID if broken else ExitCode.VALID
    explored = _explore(console, scope, chosen)
    if explored.broken:
        _print_violation(console, scope, explored)
        return ExitCode.INVALID
    verdict = _verdict(explored, is_full=explored.states >= chosen.states)
    message, style = style_verdict(verdict, verdict_message(verdict), chosen.bug)
    console.print(message, style=style)
    if isinstance(verdict, Valid):  # There is no run that could be explained later.
        console.print(f"  {verdict.note}")
    return exit_code_of(verdict)


def _explore(console: Console, scope: Scope, chosen: ExploreOptions) -> Explored:
    """Run the search, printing progress at each depth; on Ctrl-C, return the result so far."""
    is_late = deadline_after(chosen.time)
    latest = Explored(states=1, macro_steps=0, steps=0)

    def notify(explored: Explored) -> None:
        nonlocal latest
        latest = explored
        console.print(
            f"  {format_count(explored.steps, 'step')}: {format_count(explored.states, 'state')}",
            style="dim",
        )

    console.print(
        f"nodes: {scope.nodes}, terms: up to {scope.terms}, client writes: up to {scope.entries}"
    )
    with interrupted_once():
        try:
            return Search(scope).run(lambda states: is_late() or states >= chosen.states, notify)
        except KeyboardInterrupt:
            console.print("interrupted", style="yellow")
            return latest


def _verdict(explored: Explored, *, is_full: bool) -> Verdict:
    """Return the verdict of a search that found nothing.

    ``is_full`` says whether the search reached its limit of states.
    """
    seen = f"{explored.states:,} states, {explored.macro_steps:,} different message exchanges"
    if explored.complete:
        note = f"complete search: {seen}; all states reached within {explored.steps} steps"
        holds = f"no schedule within the bounds breaks a rule ({explored.states:,} states checked)"
        return Valid(Observations(used=explored.states, what="states"), note, holds=holds)
    cause = Cause.MEMORY_LIMIT if is_full else Cause.TIME_LIMIT
    return Inconclusive(cause, f"search complete only to depth {explored.steps}; it saw {seen}")


def _print_violation(console: Console, scope: Scope, explored: Explored) -> None:
    """Print the broken rule, the schedule that breaks it, and the command that shows it again."""
    console.print(f"Invalid: {explored.broken}", style=f"bold {COLOURS['invalid']}")
    if rule := kind_named(explored.broken).rule:
        console.print(f"  (the rule: {rule})")
    console.print(f"No shorter schedule breaks a rule. The search saw {explored.states:,} states.")
    broken = _follow(console, scope, explored.schedule)
    if broken:
        console.print(f"The trace and history checkers confirm the violation: {', '.join(broken)}")
    args = ["nox", "-s", "explore", "--", "--nodes", str(scope.nodes)]
    args += [] if scope.mutant is None else ["--bug", scope.mutant.name]
    console.print(f"again   {shlex.join([*args, '--replay', format_schedule(explored.schedule)])}")


def _follow(console: Console, scope: Scope, schedule: Sequence[MacroStep]) -> tuple[str, ...]:
    """Replay ``schedule``, printing each step; return the rules that it breaks."""
    stage = Stage(scope.nodes, None if scope.mutant is None else scope.mutant.name)
    for number, step in enumerate(schedule, 1):
        console.print(f"{number}. {describe_step(step)}", style="bold")
        for line in stage.play(step):
            console.print(f"   {line}")
    return stage.check()
