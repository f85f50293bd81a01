"""Translate a command line that was written for Maelstrom, to tell its user our spelling."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from hearsay.base.shell_words import join_words


class _OurFlag(NamedTuple):
    """Hearsay's flag, and the text that goes before its value, as in ``--set bin=VALUE``."""

    name: str
    prefix: str = ""


_MAELSTROM_FLAGS: Final[Mapping[str, _OurFlag]] = {
    "-w": _OurFlag("--workload"),
    "--node-count": _OurFlag("--nodes"),
    "--time-limit": _OurFlag("--time"),
    "--nemesis": _OurFlag("--faults"),
    "--test-count": _OurFlag("--repeat"),
    "--consistency-models": _OurFlag("--consistency-model"),
    "--bin": _OurFlag("--set", "bin="),
    "--latency": _OurFlag("--set", "latency="),
    "--latency-dist": _OurFlag("--set", "latency-dist="),
    "--topology": _OurFlag("--set", "topology="),
    "--availability": _OurFlag("--option", "availability="),
    "--key-count": _OurFlag("--option", "keys-active="),
    "--max-txn-length": _OurFlag("--option", "micro-max="),
    "--max-writes-per-key": _OurFlag("--option", "writes-per-key="),
}

_PLACEHOLDER: Final = "VALUE"
"""This is shown where the user gave no value."""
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
    flags = {arg.partition("=")[0] for arg in arguments[1:]}
    if flags.isdisjoint({*_MAELSTROM_FLAGS, *_UNSUPPORTED_FLAGS}):
        return []

    argv, notes = _translate(arguments[1:])
    has_maelstrom_settings = "--set" in argv  # Flags such as --bin have become settings.
    if "--system" not in flags and has_maelstrom_settings:
        argv = ["--system", "maelstrom", *argv]
    command = join_words(("hearsay", "run", *argv))
    return ["That is Maelstrom's spelling. Here the command is:", f"  {command}", *notes]


def _translate(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return our arguments, and a note on each flag that has no counterpart."""
    argv = list[str]()
    notes = list[str]()
    rest = list(arguments)
    while rest:
        arg = rest.pop(0)
        flag, equals, value = arg.partition("=")
        if flag not in _MAELSTROM_FLAGS and flag not in _UNSUPPORTED_FLAGS:
            argv.append(arg)
            continue

        if not equals:
            has_value = bool(rest) and not rest[0].startswith("-")
            value = rest.pop(0) if has_value else _PLACEHOLDER
        if flag in _UNSUPPORTED_FLAGS:
            notes.append(f"Leave out {flag}: {_UNSUPPORTED_FLAGS[flag]}.")
        else:
            ours = _MAELSTROM_FLAGS[flag]
            argv += ours.name, ours.prefix + value
    return argv, notes
