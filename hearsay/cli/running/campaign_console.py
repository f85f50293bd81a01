"""The console of a campaign, which must reach its end even if nothing can be printed any more."""

from __future__ import annotations

import io
import sys
from typing import IO, TextIO, cast

from hearsay.cli.output.streams import redirect_to_devnull
from hearsay.cli.output.terminal import Terminal


class CampaignConsole(Terminal):
    """A console that drops its output once the terminal is closed or the log's disk is full."""

    def __init__(self) -> None:
        super().__init__()
        self._output = _DroppingOutput(sys.stdout)
        self.file = cast("IO[str]", self._output)

    @property
    def failure(self) -> OSError | None:
        """Return the error since which the output is dropped, if there was one."""
        return self._output.failure


class _DroppingOutput(io.TextIOBase):
    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        self._is_terminal = stream.isatty()  # A closed one would deny it, and get no output.
        self.failure: OSError | None = None

    @property
    def encoding(self) -> str:  # type: ignore[override]
        return self._stream.encoding

    def isatty(self) -> bool:
        return self._is_terminal

    def write(self, text: str, /) -> int:
        try:
            self._stream.write(text)
            self._stream.flush()
        except OSError as error:
            self.failure = error
            redirect_to_devnull(self._stream.fileno())  # The stream's buffer is flushed at exit.
        return len(text)
