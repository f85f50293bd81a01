"""The progress bar that ``hearsay.cli.check_progress`` shows."""

from __future__ import annotations

from pathlib import Path

from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

from hearsay.cli.terminal import Terminal
from hearsay.histories.formats.text_file import sources_of
from hearsay.library.progress import CheckProgress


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
            self._task = self.progress.add_task("judging", total=None)
            return
        size_bytes = sum(source.size_bytes() for source in sources_of(path))
        self._task = self.progress.add_task(f"reading {path.name}", total=size_bytes)

    def on_read(self, size: int) -> None:
        """Advance the bar by ``size`` bytes."""
        self.progress.advance(self._task, size)

    def on_check(self, operations: int) -> None:
        """Replace the progress bar by a pulsing one, since the time for checking is unknown."""
        self.progress.update(self._task, visible=False)
        self._task = self.progress.add_task(f"judging {operations:,} operations", total=None)

    def on_explain(self) -> None:
        """Say the verdict while the bar goes on pulsing."""
        self.progress.update(self._task, description=self._explain_label)
