"""The contents of ``track_record.toml``: what people claim, and below it what was measured.

Commands are the arguments of ``hearsay run`` or ``hearsay campaign``, with paths relative to the
repository.  Texts are Markdown, with links relative to ``docs/``.
"""

from __future__ import annotations

import fcntl
import json
import shlex
from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec import Struct

FILE: Final = Path(__file__).with_name("track_record.toml")
_DIVIDER: Final = "writes everything below this line.\n"

MISS_CHANCE: Final = 0.01
"""The chance that we accept for a finding to stay hidden in all its tries."""
TRIES_MAX: Final = 40

Group = Literal["new", "known", "limit"]
"""A new bug, a known bug, or a documented limit."""


class _Entry(Struct, frozen=True, forbid_unknown_fields=True):
    pass


class Server(_Entry, frozen=True, kw_only=True):
    """A version of a system, and the packages of Debian, conda-forge or PyPI that have it.

    ``go`` is a folder with a ``main.go``, which is built against the packages of Debian.
    """

    name: str
    debian: tuple[str, ...] = ()
    conda: str = ""
    pypi: str = ""
    go: str = ""


class Finding(_Entry, frozen=True, kw_only=True):
    """A violation that Hearsay has found.

    Attributes:
        name: Selects it in ``nox -s databases -- NAME``.
        group: Its section of the track record.
        server: A key of ``Record.servers``.
        title: What goes wrong, in a few words.
        source: Where it was published or is documented.
        story: One to three sentences about its cause.
        found: A regular expression that matches in the ``verdict.json`` of a run that shows it.
        control: A command that differs as little as possible, and must be valid.
        control_server: The control's server, if it is another one.
        campaign: The system and its settings, for a campaign without a file; "" to try none.
        under: If another bug of the system looks the same, the kinds of faults that tell them
            apart.  A run of the campaign counts only if it has no others.
        history: A file in ``docs/databases/histories`` that shows it.
        workload: The ``--workload`` that checks that file, unless it is a stock one.
    """

    name: str
    group: Group
    server: str
    title: str
    source: str
    story: str
    command: str
    found: str
    control: str
    control_server: str = ""
    campaign: str = ""
    under: tuple[str, ...] = ()
    history: str = ""
    workload: str = ""


class Sighting(_Entry, frozen=True, kw_only=True):
    """A finding that has no trial and no control; ``repeat`` says how to see it again."""

    group: Group
    server: str
    title: str
    source: str
    repeat: str


class Tries(_Entry, frozen=True, kw_only=True):
    """Runs of a finding's command, and as many of its control.

    Attributes:
        seconds: For each run that showed the finding, the time of the run at which it did.
        valid: The number of valid controls.
    """

    runs: int
    seconds: tuple[int, ...]
    valid: int

    @property
    def needed(self) -> int:
        """Return the number of tries that all miss with at most ``MISS_CHANCE``.

        A few runs say little about a rate, so every rate counts as far as it fits them (Laplace's
        rule of succession).  Three of three then need five tries, and two of three need eleven.
        """
        misses, chance, tries = self.runs - len(self.seconds), 1.0, 0
        while chance > MISS_CHANCE and tries < TRIES_MAX:
            chance *= (misses + tries + 1) / (self.runs + tries + 2)
            tries += 1
        return tries


class Search(_Entry, frozen=True, kw_only=True):
    """A campaign that looked for a finding: it ended after ``seconds``, at once if it found it."""

    is_found: bool
    seconds: int


class Measured(_Entry, frozen=True, kw_only=True):
    """The results of the findings, by their names."""

    tries: dict[str, Tries] = {}
    searches: dict[str, Search] = {}


class Record(_Entry, frozen=True, kw_only=True):
    """The whole file."""

    servers: dict[str, Server]
    finding: tuple[Finding, ...] = ()
    sighting: tuple[Sighting, ...] = ()
    measured: Measured = Measured()

    def findings(self, names: list[str]) -> list[Finding]:
        """Return the findings with these names or systems, or all if there are no names."""
        return [
            finding
            for finding in self.finding
            if not names or {finding.name, system_of(finding.command)} & {*names}
        ]


def system_of(arguments: str) -> str:
    args = shlex.split(arguments)
    return Path(args[args.index("--system") + 1]).stem


def read(path: Path = FILE) -> Record:
    return msgspec.toml.decode(path.read_bytes(), type=Record)


def write(finding: str, result: Tries | Search, path: Path = FILE) -> None:
    """Replace one result of a finding; other processes may do so at the same time."""
    name = f"{'tries' if isinstance(result, Tries) else 'searches'}.{_toml(finding)} = "
    with path.open("r+", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        written, divider, measured = file.read().partition(_DIVIDER)
        lines = [line for line in measured.splitlines()[1:] if not line.startswith(name)]
        lines = sorted([*lines, name + _toml(msgspec.to_builtins(result))])
        file.seek(0)
        file.write("\n".join([f"{written}{divider}[measured]", *lines, ""]))
        file.truncate()


def _toml(value: object) -> str:
    if isinstance(value, dict):
        return f"{{ {', '.join(f'{key} = {_toml(item)}' for key, item in value.items())} }}"
    return json.dumps(value)
