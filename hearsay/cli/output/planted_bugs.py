"""List the planted bugs, and tell the user when a run did not detect one."""

from __future__ import annotations

from rich.console import Console

from hearsay.base.exit_codes import ExitCode
from hearsay.checker.verdicts.verdict import Valid, Verdict
from hearsay.report.text import COLOURS
from hearsay.report.wording import describe_planted_bugs
from hearsay.store.verdict_file import verdict_name
from hearsay.worlds.world_choice import planted_bugs


def list_bugs(console: Console) -> ExitCode:
    """Print the name of each bug, and what it does."""
    for name, bug in planted_bugs().items():
        console.print(f"{name:20}  {bug.summary}")
    return ExitCode.VALID


def style_verdict(verdict: Verdict, message: str, bug: str | None) -> tuple[str, str]:
    """Return (text, rich style) for printing ``verdict``; ``message`` is its one-line summary.

    The text begins by naming a planted ``bug``.  A valid verdict means that the bug went unnoticed.
    The text then also says what triggers the bug, and has the colour of an inconclusive verdict.
    """
    style = f"bold {COLOURS[verdict_name(verdict)]}"
    if bug is None:
        return message, style
    if not isinstance(verdict, Valid):
        return f"{describe_planted_bugs([bug])}\n{message}", style
    return f"{describe_missed_bug(bug)}\n{message}", COLOURS["inconclusive"]


def describe_missed_bug(bug: str, where: str = "this run") -> str:
    """Return a message that says that a planted bug went undetected, and what triggers it.

    ``where`` names the runs that missed it, such as "any of these runs".
    """
    if bug not in planted_bugs():  # An earlier Hearsay has made the run.
        return f"The planted bug {bug} was not detected in {where}."
    needs = planted_bugs()[bug].docstring_part("Needs")
    return (
        f"The planted bug {bug} was not detected in {where}. It needs {needs};"
        f" 'hearsay simulate --bug {bug}' tries many runs."
    )
