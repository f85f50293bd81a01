"""Parse and replay transcripts: texts that list commands, each with its expected output.

A text is a list of stanzas separated by blank lines::

    # Any number of comment lines: the story.
    command word word ...
    ----
    expected output
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass


class TranscriptError(ValueError):
    """A transcript is malformed, or has a command that makes no sense."""


@dataclass(frozen=True, slots=True)
class Stanza:
    comments: tuple[str, ...]
    command: str
    expected: str

    @property
    def argv(self) -> list[str]:
        return self.command.split()


def parse(text: str) -> list[Stanza]:
    """Split a transcript at blank lines into stanzas: one command each, with its expected output.

    Raises:
        TranscriptError: A stanza is malformed; the message quotes it.
    """
    stanzas = []
    for block in text.strip().split("\n\n"):
        lines = block.strip("\n").split("\n")
        comments = tuple(line for line in lines if line.startswith("#"))
        rest = lines[len(comments) :]
        if not rest or (len(rest) > 1 and rest[1] != "----"):
            raise TranscriptError(f"expected a command, then '----', in:\n{block}")
        stanzas.append(Stanza(comments, rest[0], "\n".join(rest[2:])))
    return stanzas


def replay(text: str, handle: Callable[[Stanza], str]) -> str:
    """Pass every stanza of ``text`` to ``handle``; return the transcript with the actual output.

    Raises:
        TranscriptError: ``parse`` or ``handle`` raised it.
    """
    actual = []
    for stanza in parse(text):
        output = handle(stanza).rstrip("\n") or "ok"
        actual.append("\n".join([*stanza.comments, stanza.command, "----", output]))
    return "\n\n".join(actual) + "\n"
