"""The contents of ``track_record.toml``: what people claim, and below it what was measured.

Commands are the arguments of ``hearsay run`` or ``hearsay campaign``, with paths relative to the
repository.  Texts are Markdown, with links relative to ``docs/``.
"""

from __future__ import annotations

import fcntl
import json
import re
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

    The first number in ``name`` is the version.  ``go`` is a folder with a ``main.go``, which is
    built against the packages of Debian; the last of those is the library under test.
    """

    name: str
    debian: tuple[str, ...] = ()
    conda: str = ""
    pypi: str = ""
    go: str = ""

    @property
    def origin(self) -> str:
        """Say where the packages come from."""
        sources = {
            "Debian 13" if self.go else "Debian 12": " ".join(self.debian),
            "conda-forge": self.conda,
            "PyPI": self.pypi,
        }
        return ", ".join(f"{names} from {source}" for source, names in sources.items() if names)

    def has_version(self, described: str) -> bool:
        """Return whether a server that describes itself so is this one; 15.18 is a version 15."""
        wanted = _first_version(self.name)
        return _first_version(described)[: len(wanted)] == wanted


def _first_version(text: str) -> list[str]:
    found = re.search(r"(?:^|[ =])v?(\d+(\.\d+)*)", text)
    return found[1].split(".") if found else []


class Finding(_Entry, frozen=True, kw_only=True):
    """A violation that Hearsay has found or reproduced.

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
    """A finding that has no trial and no control; ``repeat`` says how to see it again.

    If it has a write-up, the track record shows ``repeat`` beside the server's version.  It must
    then be no command, which would test whichever version is installed.
    """

    group: Group
    server: str
    title: str
    source: str
    repeat: str


class Origin(_Entry, frozen=True, kw_only=True):
    """When, with which of Hearsay's commits and on which machine something was measured."""

    date: str
    commit: str
    machine: str

    def __str__(self) -> str:
        return f"on {self.date}, at commit {self.commit}, on {self.machine}"


class Tries(_Entry, frozen=True, kw_only=True):
    """Runs of a finding's command, and as many of its control.

    Attributes:
        seconds: For each run that showed the finding, the time of the run at which it did.
        valid: The number of valid controls.
    """

    runs: int
    seconds: tuple[int, ...]
    valid: int
    origin: Origin

    @property
    def needed(self) -> int:
        return tries_needed(runs=self.runs, misses=self.runs - len(self.seconds))


def tries_needed(*, runs: int, misses: int) -> int:
    """Return the number of tries that all miss with at most ``MISS_CHANCE``.

    A few runs say little about a rate, so every rate counts as far as it fits them (Laplace's
    rule of succession).  Three of three then need five tries, and two of three need eleven.
    """
    chance, tries = 1.0, 0
    while chance > MISS_CHANCE and tries < TRIES_MAX:
        chance *= (misses + tries + 1) / (runs + tries + 2)
        tries += 1
    return tries


class Searches(_Entry, frozen=True, kw_only=True):
    """Campaigns of ``budget_s`` that looked for a finding, one for each of the ``seeds``.

    ``seconds`` has the time on the clock after which it showed, for each campaign in which it did.
    """

    seeds: tuple[int, ...]
    budget_s: int
    seconds: tuple[int, ...]
    origin: Origin


class Measured(_Entry, frozen=True, kw_only=True):
    """The results of the findings, by their names."""

    tries: dict[str, Tries] = {}
    searches: dict[str, Searches] = {}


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


def system_argument(arguments: str) -> str:
    args = shlex.split(arguments)
    return args[args.index("--system") + 1]


def system_of(arguments: str) -> str:
    return Path(system_argument(arguments)).stem


def read(path: Path = FILE) -> Record:
    return msgspec.toml.decode(path.read_bytes(), type=Record)


def write(finding: str, result: Tries | Searches, path: Path = FILE) -> None:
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
