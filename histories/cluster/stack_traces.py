"""Find the stack traces in a log, as the runtimes of the common languages print them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from hearsay.histories.cluster.log_lines import is_library_frame, message_of, stack_of

_TRACE_LINES_MAX: Final = 200
_INNERMOST_LINES: Final = 16
"""The end of most traces is hard to recognize, but their innermost frames come first."""
_MESSAGE_LINES_MAX: Final = 5
"""The message of an exception may have this many lines, between its name and its first frame."""

_PYTHON_HEAD: Final = re.compile(r"Traceback \(most recent call last\):")
_PYTHON_ERROR: Final = re.compile(r"(?:[\w<>]+\.)*[A-Z]\w*[a-z]\w*(?:: |$)|\w+\.\w*error: ")
_HEAD: Final = re.compile(
    r"^(?:panic|fatal error): |http: panic serving |^Fatal Python error: "  # Go, Python
    r"|^thread .* panicked at "  # Rust
    r"|^\*\* (?:exception |Reason for termination|\(\w[\w.]*\) )"  # Erlang, Elixir
    r"|^ *exception (?:error|exit|throw): |[{ ]init terminating in |^escript: exception "  # Erlang
    r"|^terminate called |^libc\+\+abi: terminating|Assertion .* failed|\] Check failed: "  # C++
    r"|ERROR: \w+Sanitizer|^\*\*\* SIG[A-Z]+ "  # C and C++
    r"|^\S+\.rb:\d+:in "  # Ruby
)
"""The first line of a trace that begins with its error."""
_CONTINUED: Final = re.compile(r"(?:panicked at \S+:|termination =+|instance of '.*')\s*$")
"""The end of such a line, if the message follows in the next one."""
_AT_FRAME: Final = re.compile(r"\s+at \S.*(?:\)|:\d+|:line \d+)(?: \{| ~?\[.*\])?$")
"""A frame of Java, Node.js or .NET.  These print the exception before its frames."""
_EXCEPTION: Final = re.compile(r"Exception|Error|Throwable")
_LOCATION: Final = re.compile(
    r'File "(?:[^"]*/)?([^"/]+)", line (\d+)'  # Python
    r'|\{file,"(?:[^"]*/)?([^"/]+)"\},\s*\{line,(\d+)'  # Erlang
    r"|([\w$-]+\.(?:java|kt|scala|clj|[cm]?js|ts|cs|go|rs|erl|exs?|rb|cc|cpp|[ch]))"
    r"(?::|:line |, line )(\d+)"
)
_RUNTIME_FILE: Final = re.compile(r"/src/(?:runtime|net/http)/|/rustc/|\bnode:")


class StackTrace(NamedTuple):
    """A stack trace in a log.

    Attributes:
        line: The number of its first line in the log, from 1.
        error: The line with the exception, such as "KeyError: 'x'".
        location: The innermost place in the program's own source, such as "store.py:31"; or "".
    """

    line: int
    error: str
    location: str


def stack_traces(lines: Sequence[str]) -> Iterator[StackTrace]:
    """Yield the stack traces among the ``lines`` of a log, also those inside lines of JSON."""
    for index, line in enumerate(lines):
        if line.startswith("{") and "\\n" in line and (stack := stack_of(line).splitlines()):
            # A line of JSON has the whole trace in one field.
            plain = StackTrace(line=0, error=message_of(line), location=_location(stack))
            yield next(stack_traces(stack), plain)._replace(line=index + 1)
        elif _PYTHON_HEAD.search(line):
            rest = lines[index + 1 : index + _TRACE_LINES_MAX]
            # Other threads may have written lines in between.
            frames = list(takewhile(lambda later: not _PYTHON_ERROR.match(later), rest))
            error = rest[len(frames)] if len(frames) < len(rest) else line
            yield StackTrace(index + 1, error.strip(), _location(frames[::-1]))
        elif _HEAD.search(line):
            trace = lines[index : index + _INNERMOST_LINES]
            message = trace[: 2 if _CONTINUED.search(line) else 1]
            yield StackTrace(index + 1, " ".join(" ".join(message).split()), _location(trace))
        elif _AT_FRAME.match(line):
            head = _exception_before(lines, index)
            if head < 0:
                continue
            frames = list(takewhile(_AT_FRAME.match, lines[index : index + _TRACE_LINES_MAX]))
            yield StackTrace(head + 1, lines[head].strip(), _location(frames))


def _exception_before(lines: Sequence[str], frame: int) -> int:
    """Return the index of the exception whose first frame is at ``frame``; -1 if there is none."""
    for index in range(frame - 1, max(frame - 1 - _MESSAGE_LINES_MAX, -1), -1):
        line = lines[index].lstrip()
        if _AT_FRAME.match(lines[index]) or line.startswith(("Caused by:", "Suppressed:")):
            break  # The frame continues a trace that has been found already.
        if _EXCEPTION.search(line):
            return index
    return -1


def _location(frames: Sequence[str]) -> str:
    """Return the file and line of the first of ``frames`` that is not in a runtime's own code."""
    for frame in frames:
        found = _LOCATION.search(frame)
        if found and not is_library_frame(frame) and not _RUNTIME_FILE.search(frame):
            return ":".join(filter(None, found.groups()))
    return ""
