"""Find in a log why and where its program ended, and what is constant in a line."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import takewhile
from textwrap import dedent
from typing import Any, Final, NamedTuple

import msgspec

from hearsay.histories.cluster.assertions import is_sdk_banner

_TAIL_LINES: Final = 5
"""The fatal line is among this many last ones, as a program logs while it ends; a guess."""
_NORMALIZED_CHARS_MAX: Final = 200
"""Two lines count as the same if they agree in this many characters; a guess."""

_ESCAPE: Final = re.compile(
    r"\x1b\[[0-?]*[ -/]*[@-~]"  # Colours, and movements of the cursor.
    r"|\x1b[\]P_][^\a\x1b\n]*(?:\a|\x1b\\)"  # Titles and links.
    r"|\x1b[ -/]*[0-~]"  # The others, such as the choice of a character set.
)
_STACK_TRACE: Final = re.compile(
    r"\s|\W*$"  # The frames of most languages are indented.
    r"|goroutine \d|created by |runtime stack:|\[signal |exit status \d|\S+\([^()]*\)$"  # Go
    r"|Node\.js v|stack backtrace:|note: |Crash dump is"  # Node.js, Rust, Erlang
    r"|During handling of the above|The above exception was|Traceback \(most"  # Python
    r"|(Current t|T)hread 0x\w+ .*\(most recent|Extension modules: "  # Its faulthandler
    r"|hearsay: "  # Not the program's at all.
)
# Rust prints "panicked at src/x.rs:3:5:", and its message in the next line, which we prefer.
_FATAL: Final = re.compile(r"(?i:panic(?!ked at \S+:$)|fatal|critical|assert|exception)|Error\b")
_VARYING: Final = re.compile(
    r"(?<![\w/])/[^\s'\":,)]+"  # An absolute path.
    r"|[\w-]*\d[\w-]*"  # A number, or a word with one: n0, k17, 0x7f3a, 20ms.
    r"|\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|AM|PM)\b"
)
_ADJACENT_PLACEHOLDERS: Final = re.compile(r"#([^\w#]{0,3}#)+")
"""Matches "#:#:# #", which is what remains of a time and a node's name."""
_FRAME: Final = re.compile(
    r'\s*File ".*", line \d+,? in (\S+)$'  # Python
    r"|\s+at (?:async |new )?(?:\S+/)?([\w$.<>]+) ?\("  # Java, Node.js, .NET
    r"|(?:\S+/)?(\w\S*\.\S+?)(?:\([^()]*\))$"  # Go
    r"|\s+\d+: +(?:0x\w+ - )?(.*::.*?)(?:::h[0-9a-f]{16})?$"  # Rust
    r"|\s*#\d+ +0x\w+ in ([^\s(]+)"  # C and C++: sanitizers, gdb, libunwind
)
_LIBRARY_FRAME: Final = re.compile(
    r'/lib/python[\d.]+/(?!\w+-packages/)|"<frozen '
    r"|\bat (\S+/)?(java|jdk|sun|System)\.|\(node:"
    r"|^(runtime|log|go\.uber\.org/zap|github\.com/sirupsen)\b|\.(Panic|Fatal)\w*\("
    r"|[ <](std|core|alloc|__rustc)::| in (_|(abort|raise|gsignal)\b)"
)
"""Frames of runtimes and loggers, in which many different bugs end."""

# The names that loggers give to the fields of a JSON line; a dot leads into an object.
_MESSAGE_FIELDS: Final = ("message", "msg", "@message", "fields.message", "event")
_ERROR_FIELDS: Final = (
    "error",
    "err",
    "error.message",
    "err.message",
    "fields.error",
    "attr.error",
    "attr.error.errmsg",  # MongoDB
)
_LEVEL_FIELDS: Final = ("level", "levelname", "@level", "log.level", "severity", "s")
_STACK_FIELDS: Final = ("traceback", "exception", "exc_info", "stack_trace", "stack", "err.stack")
_FATAL_LEVELS: Final = ("fatal", "panic", "critical", "f", "60")
"""MongoDB writes "F", and pino and Bunyan write 60."""


class Frame(NamedTuple):
    """A line of a stack trace, and the function that it names."""

    line: str
    function: str


def decode_log(data: bytes, errors: str = "replace") -> str:
    """Return a program's output as a person sees it.  All that read a log decode it with this."""
    return without_escapes(data.decode("utf-8", errors))


def without_escapes(text: str) -> str:
    """Return ``text`` without colour codes and a terminal's other escape sequences."""
    return _ESCAPE.sub("", text) if "\x1b" in text else text


def fatal_line(lines: Sequence[str], *, fall_back_to_last: bool = True) -> str:
    """Return the line among a program's last ``lines`` that tells why it ended; "" if none does.

    It is the first JSON line with a fatal level, since later errors come from shutting down.
    Failing that, stack traces are left out.  Of the last few other lines, it is the last one with a
    word like "panic" or "fatal".  If none has one, it is the very last, provided that
    ``fall_back_to_last``.
    """
    plain = [line for line in dedent("\n".join(lines)).splitlines() if not is_sdk_banner(line)]
    for line in plain:
        if _field(_parse_json(line), _LEVEL_FIELDS).lower() in _FATAL_LEVELS:
            return line

    messages = [line for line in plain if not _STACK_TRACE.match(line)]
    for line in reversed(messages[-_TAIL_LINES:]):
        if _has_fatal_keyword(line):
            return line
    return messages[-1] if messages and fall_back_to_last else ""


def message_of(line: str) -> str:
    """Return the message of a JSON log line, with its error; or any other line as it is.

    ``{"level": "fatal", "msg": "cannot open", "error": "bad CRC"}`` gives "cannot open: bad CRC".
    """
    record = _parse_json(line)
    if not (message := _field(record, _MESSAGE_FIELDS)):
        return line
    error = _field(record, _ERROR_FIELDS)
    return " ".join((message if error in message else f"{message}: {error}").split())


def crash_frame(lines: Sequence[str]) -> Frame | None:
    """Return the program's innermost frame in the stack trace that comes with its fatal line."""
    if not (fatal := fatal_line(lines)):
        return None
    if stack := stack_of(fatal):
        return crash_frame(stack.splitlines())

    index = max(number for number, line in enumerate(lines) if fatal in line)
    # Python prints the stack before the error, innermost last; all others after it.
    before = takewhile(lambda line: line.startswith(" "), reversed(lines[:index]))
    python_frames = [line for line in before if line.lstrip().startswith("File ")]
    for line in (*python_frames, *lines[index + 1 :]):
        if (found := _FRAME.match(line)) and not is_library_frame(line):
            function = next(filter(None, found.groups()))
            return None if function == "<module>" else Frame(line, function)
    return None


def stack_of(line: str) -> str:
    """Return the stack trace in a JSON log line; "" if it has none."""
    return _field(_parse_json(line), _STACK_FIELDS)


def is_library_frame(line: str) -> bool:
    """Return whether this line of a stack trace is in a runtime or a logger."""
    return _LIBRARY_FRAME.search(line) is not None


def normalize_line(line: str) -> str:
    """Return ``line`` with "#" for what differs between runs: numbers, dates and absolute paths.

    "12:00:01 n2: no entry 0x1f in /data/log" becomes "#: no entry # in #".
    """
    text = _VARYING.sub("#", line)
    text = _ADJACENT_PLACEHOLDERS.sub("#", " ".join(text.split()))
    return "".join(filter(str.isprintable, text))[:_NORMALIZED_CHARS_MAX].strip()


def _has_fatal_keyword(line: str) -> bool:
    """Return whether the message of a line, or its stack trace, has a word like "fatal"."""
    return any(map(_FATAL.search, (message_of(line), stack_of(line))))


def _parse_json(line: str) -> dict[str, Any]:
    """Return the fields of a JSON log line; any other line has none."""
    try:
        return msgspec.json.decode(line, type=dict[str, Any])
    except ValueError, RecursionError:  # msgspec's errors are ValueErrors, too.
        return {}


def _field(record: dict[str, Any], names: Sequence[str]) -> str:
    """Return the first of these fields that is a text or a number; "" if there is none."""
    for name in names:
        nested: Any = record
        for part in name.split("."):
            nested = nested.get(part) if isinstance(nested, dict) else None
        # A name such as "log.level" may be a field as it stands, or a path into an object.
        if (value := record.get(name, nested)) and isinstance(value, str | int):
            return str(value)
    return ""
