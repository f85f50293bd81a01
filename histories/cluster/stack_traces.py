"""Find the stack traces in a log, as the runtimes of the common languages print them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from hearsay.histories.cluster.log_lines import is_library_frame, message_of, stack_of

# These three numbers are guesses.
_TRACE_LINES_MAX: Final = 200
"""A trace is followed for at most this many lines."""
_INNERMOST_LINES: Final = 16
"""The location is sought in this many lines after an error, since a trace's end is unclear."""
_MESSAGE_LINES_MAX: Final = 5
"""The message of an exception may have this many lines, between its name and its first frame."""

_PYTHON_HEAD: Final = re.compile(r"Traceback \(most recent call last\):")
_PYTHON_ERROR: Final = re.compile(r"(?:[\w<>]+\.)*[A-Z]\w*[a-z]\w*(?:: |$)|\w+\.\w*error: ")
_ERROR_FIRST_HEAD: Final = re.compile(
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
            yield _json_trace(line, stack)._replace(line=index + 1)
        elif _PYTHON_HEAD.search(line):
            yield _python_trace(lines, index)
        elif _ERROR_FIRST_HEAD.search(line):
            yield _error_first_trace(lines, index)
        elif _AT_FRAME.match(line) and (head := _exception_before(lines, index)) is not None:
            frames = list(takewhile(_AT_FRAME.match, lines[index : index + _TRACE_LINES_MAX]))
            yield StackTrace(head + 1, lines[head].strip(), _location(frames))


def _json_trace(line: str, stack: Sequence[str]) -> StackTrace:
    """Return the trace of a line of JSON, which has the whole ``stack`` in one field."""
    fallback = StackTrace(line=1, error=message_of(line), location=_location(stack))
    return next(stack_traces(stack), fallback)


def _python_trace(lines: Sequence[str], head: int) -> StackTrace:
    """Read a trace that begins with "Traceback", and ends with its innermost frame and error."""
    rest = lines[head + 1 : head + _TRACE_LINES_MAX]
    # Other threads may have written lines in between.
    frames = list(takewhile(lambda later: not _PYTHON_ERROR.match(later), rest))
    error = rest[len(frames)] if len(frames) < len(rest) else lines[head]
    return StackTrace(head + 1, error.strip(), _location(frames[::-1]))


def _error_first_trace(lines: Sequence[str], head: int) -> StackTrace:
    trace = lines[head : head + _INNERMOST_LINES]
    message_lines = trace[:2] if _CONTINUED.search(lines[head]) else trace[:1]
    words = " ".join(message_lines).split()
    return StackTrace(head + 1, " ".join(words), _location(trace))


def _exception_before(lines: Sequence[str], frame: int) -> int | None:
    """Return the index of the exception whose first frame is at ``frame``, if there is one."""
    for index in reversed(range(max(frame - _MESSAGE_LINES_MAX, 0), frame)):
        line = lines[index].lstrip()
        if _AT_FRAME.match(lines[index]) or line.startswith(("Caused by:", "Suppressed:")):
            break  # The frame continues a trace that has been found already.
        if _EXCEPTION.search(line):
            return index
    return None


def _location(frames: Sequence[str]) -> str:
    """Return the file and line of the first of ``frames`` that is not in a runtime's own code."""
    for frame in frames:
        found = _LOCATION.search(frame)
        if found and not is_library_frame(frame) and not _RUNTIME_FILE.search(frame):
            return ":".join(filter(None, found.groups()))
    return ""
