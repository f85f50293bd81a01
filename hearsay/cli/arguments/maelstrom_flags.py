"""Translate a command line that was written for Maelstrom, to tell its user our spelling."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

_MAELSTROM_FLAGS: Final[Mapping[str, tuple[str, str]]] = {
    "-w": ("--workload", ""),
    "--node-count": ("--nodes", ""),
    "--time-limit": ("--time", ""),
    "--nemesis": ("--faults", ""),
    "--test-count": ("--repeat", ""),
    "--consistency-models": ("--consistency-model", ""),
    "--bin": ("--set", "bin="),
    "--latency": ("--set", "latency="),
    "--latency-dist": ("--set", "latency-dist="),
    "--topology": ("--set", "topology="),
    "--availability": ("--option", "availability="),
    "--key-count": ("--option", "keys-active="),
    "--max-txn-length": ("--option", "micro-max="),
    "--max-writes-per-key": ("--option", "writes-per-key="),
}
"""For each flag of Maelstrom, our flag and what stands before the value."""

_LOGS_REASON: Final = "a run keeps the nodes' logs and messages anyway"
_UNSUPPORTED_FLAGS: Final[Mapping[str, str]] = {
    "--log-stderr": _LOGS_REASON,
    "--log-net-send": _LOGS_REASON,
    "--log-net-recv": _LOGS_REASON,
    "--nemesis-interval": "a fault begins about every 5 s, or when a file for --schedule says",
}


def translate_maelstrom_args(arguments: Sequence[str]) -> list[str]:
    """Return lines that give our command for the arguments of ``maelstrom``; none for others."""
    if not arguments or arguments[0] not in ("run", "test"):
        return []
    argv = list[str]()
    notes = list[str]()
    rest = list(arguments[1:])
    flags = {arg.partition("=")[0] for arg in rest}
    if flags.isdisjoint({*_MAELSTROM_FLAGS, *_UNSUPPORTED_FLAGS}):
        return []
    while rest:
        arg = rest.pop(0)
        flag, equals, value = arg.partition("=")
        if flag not in _MAELSTROM_FLAGS and flag not in _UNSUPPORTED_FLAGS:
            argv.append(arg)
            continue
        if not equals:
            value = rest.pop(0) if rest and not rest[0].startswith("-") else "VALUE"
        if flag in _UNSUPPORTED_FLAGS:
            notes.append(f"Leave out {flag}: {_UNSUPPORTED_FLAGS[flag]}.")
        else:
            our_flag, prefix = _MAELSTROM_FLAGS[flag]
            argv += our_flag, prefix + value
    if "--system" not in flags and "--set" in argv:
        argv[:0] = "--system", "maelstrom"
    command = shlex.join(("hearsay", "run", *argv))
    return ["That is Maelstrom's spelling. Here the command is:", f"  {command}", *notes]
