"""Translate a command line that was written for Maelstrom, to tell its user our spelling."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Final

_SPELLINGS: Final[Mapping[str, tuple[str, str]]] = {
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

_LOGS: Final = "a run keeps the nodes' logs and messages anyway"
_LEFT_OUT: Final[Mapping[str, str]] = {
    "--log-stderr": _LOGS,
    "--log-net-send": _LOGS,
    "--log-net-recv": _LOGS,
    "--nemesis-interval": "a fault begins about every 5 s, or when a file for --schedule says",
}


def translate(arguments: Sequence[str]) -> list[str]:
    """Return lines that give our command for the arguments of ``maelstrom``; none for others."""
    if not arguments or arguments[0] not in ("run", "test"):
        return []
    words = list[str]()
    remarks = list[str]()
    rest = list(arguments[1:])
    flags = {word.partition("=")[0] for word in rest}
    if flags.isdisjoint({*_SPELLINGS, *_LEFT_OUT}):
        return []
    while rest:
        word = rest.pop(0)
        flag, equals, value = word.partition("=")
        if flag not in _SPELLINGS and flag not in _LEFT_OUT:
            words.append(word)
            continue
        if not equals:
            value = rest.pop(0) if rest and not rest[0].startswith("-") else "VALUE"
        if flag in _LEFT_OUT:
            remarks.append(f"Leave out {flag}: {_LEFT_OUT[flag]}.")
        else:
            ours, prefix = _SPELLINGS[flag]
            words += ours, prefix + value
    if "--system" not in flags and "--set" in words:
        words[:0] = "--system", "maelstrom"
    command = shlex.join(("hearsay", "run", *words))
    return ["That is Maelstrom's spelling. Here the command is:", f"  {command}", *remarks]
