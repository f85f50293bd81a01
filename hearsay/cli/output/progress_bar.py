"""Progress bars: for checking a history, and for building the kernel or unpacking an image."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

from hearsay.analysis.progress import CheckProgress
from hearsay.base import progress
from hearsay.cli.output.terminal import Terminal
from hearsay.histories.formats.syntax.text_file import sources_of


class ProgressBar(CheckProgress):
    """A bar that shows how much of a file was read, and then pulses while the file is checked."""

    def __init__(self, path: Path | None, explain_label: str) -> None:
        self._explain_label = explain_label
        self.progress = Progress(
            TextColumn("{task.description}", markup=False),
            BarColumn(),
            TimeElapsedColumn(),
            console=Terminal(stderr=True),
            transient=True,
        )
        if path is None:
            self._task = self.progress.add_task("checking", total=None)
            return
        size_bytes = sum(source.size_bytes() for source in sources_of(path))
        self._task = self.progress.add_task(f"reading {path.name}", total=size_bytes)

    def on_read(self, size: int) -> None:
        """Advance the bar by ``size`` bytes."""
        self.progress.advance(self._task, size)

    def on_check(self, operations: int) -> None:
        """Replace the progress bar by a pulsing one, since the time for checking is unknown."""
        self.progress.update(self._task, visible=False)
        self._task = self.progress.add_task(f"checking {operations:,} operations", total=None)

    def on_explain(self) -> None:
        """Say the verdict while the bar goes on pulsing."""
        self.progress.update(self._task, description=self._explain_label)


@contextmanager
def stage_bar() -> Iterator[progress.Progress]:
    """Show a bar for each stage of some work; without a terminal, print each stage once."""
    console = Terminal(stderr=True)
    columns = (TextColumn("{task.description}"), BarColumn(), TimeElapsedColumn())
    with Progress(
        *columns, console=console, transient=True, disable=not console.is_terminal
    ) as bar:

        def show(stage: str, fraction: float | None) -> None:
            if not bar.tasks or bar.tasks[0].description != stage:
                for task in bar.task_ids:
                    bar.remove_task(task)
                bar.add_task(stage, total=None if fraction is None else 1)
                if not console.is_terminal:
                    console.print(stage)
            bar.update(bar.task_ids[0], completed=fraction)

        yield show
