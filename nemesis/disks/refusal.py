"""Tell a node that refuses its damaged files from one that breaks because of them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from hearsay.histories.cluster.log_lines import fatal_line, message_of
from hearsay.system_under_test.interface.settings import Logs
from hearsay.system_under_test.programs.processes.child import CPU_FAULTS, UnexpectedExit
from hearsay.system_under_test.programs.processes.errors import ProcessFailed
from hearsay.system_under_test.programs.processes.linux import SIGNAL_EXIT_BASE

_CPU_FAULT: Final = re.compile(
    r"\bSIG(SEGV|BUS|ILL|FPE)\b(?! handler)|nil pointer dereference"
    r"|Segmentation fault|Bus error|Illegal instruction|Floating.point exception"
)
"""How Go, Java, a shell or a parent process reports one, before it exits in another way."""
_FAILED_ASSERTION: Final = re.compile(
    r"AssertionError|InvariantViolation|(?i:\bassert(ion)?\b.*\bfail|failed assertion)"
    r"|\] Check failed: "  # glog
)
_DAMAGE: Final = re.compile(
    r"corrupt|damage|checksum|crc|truncated|malformed|\btorn\b|unexpected (eof|end of)",
    re.IGNORECASE,
)


def reports_cpu_fault(line: str) -> bool:
    return _CPU_FAULT.search(line) is not None


def is_cpu_fault(end: UnexpectedExit | ProcessFailed) -> bool:
    """Return whether a process ended by a segmentation fault or the like, which is always a bug."""
    is_signalled = any(
        end.exit_status in (signal.name, SIGNAL_EXIT_BASE + signal) for signal in CPU_FAULTS
    )
    return is_signalled or any(map(reports_cpu_fault, end.last_log_lines))


def reports_bug(logs: Logs, line: str) -> bool:
    """Return whether a line of a node's log reports a bug, even if the node's files are damaged."""
    if reports_cpu_fault(line):
        return True
    # The system declares these lines as its way to refuse damaged files.
    if _matches(logs.damage_errors, line):
        return False
    if _FAILED_ASSERTION.search(line):
        return True
    # An alarm such as a panic is a proper refusal if its message names the damage.
    return _matches(logs.alarms, line) and not _DAMAGE.search(message_of(line))


def is_refusal(logs: Logs, end: UnexpectedExit | ProcessFailed) -> bool:
    """Return whether a node has ended in a way that is correct, given its damaged files."""
    line = fatal_line(end.last_log_lines)
    is_silent = end.exit_status == 0 and not line
    return not (is_silent or is_cpu_fault(end) or reports_bug(logs, line))


def _matches(patterns: Iterable[str], line: str) -> bool:
    return any(re.search(pattern, line) for pattern in patterns)
