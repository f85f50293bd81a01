"""Make one run against a real database, and compare its verdict with the expected one."""

from __future__ import annotations

import json
import math
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.base.exit_codes import ExitCode
from tests.commands import command
from tests.databases.record import Finding, Tries, system_argument, system_of, tries_needed
from tests.databases.servers import environment_for, require_version
from tests.processes import ROOT

STORES: Final = Path(tempfile.gettempdir(), f"hearsay-trials-{os.getuid()}")
"""Keeps the runs that did not end as expected."""

USUAL_TRIES: Final = tries_needed(runs=3, misses=0)
"""The tries for a violation whose rate was not measured."""


@dataclass(frozen=True, slots=True)
class Trial:
    """A run and its expected verdict.

    Attributes:
        arguments: The arguments of ``hearsay run``.
        found: A regular expression that must match in ``verdict.json``; "" if the run must be
            valid.
        server: A key of the track record's servers, whose version the run must then have.  By
            default, the server with the name of the system is installed, in whichever version.
        tries: The number of runs that may be needed to show ``found``.
    """

    arguments: str
    found: str = ""
    server: str = ""
    tries: int = USUAL_TRIES

    @property
    def system(self) -> str:
        return system_of(self.arguments)

    @property
    def is_light(self) -> bool:
        """Return whether it can share the machine: it needs little, and limits no latency."""
        return self.system == "maelstrom" and "stable-latency" not in self.arguments


def trial_of(finding: Finding, measured: Tries | None = None) -> Trial:
    tries = USUAL_TRIES if measured is None else measured.needed
    return Trial(finding.command, finding.found, finding.server, tries)


def control_of(finding: Finding) -> Trial:
    return Trial(finding.control, server=finding.control_server or finding.server)


@dataclass(frozen=True, slots=True)
class Result:
    """How one run of a ``Trial`` ended.

    Attributes:
        is_miss: True if it was checked, but did not show the violation.  Only then is another try
            fair: after an error, it would hide the error.
        seconds: The time of the run at which the violation showed; 0 if that is unknown.
        output: Its output, which names its seed and its directory.
    """

    is_expected: bool
    is_miss: bool
    seconds: int
    output: str

    @property
    def headline(self) -> str:
        """Return the line with the verdict."""
        prefixes = ("Valid", "Invalid", "Inconclusive", "hearsay:")
        return next((line for line in self.output.splitlines() if line.startswith(prefixes)), "")


def attempt(trial: Trial, *, keep: bool = False) -> Result:
    """Run ``trial`` with a new seed; keep the run if it surprises, or if ``keep`` says so."""
    if trial.server:
        require_version(trial.server, system_argument(trial.arguments))
    environment, store = environment_for(trial.server or trial.system), new_store(trial.system)
    done = subprocess.run(
        command("run", *shlex.split(trial.arguments), "--store", store),
        env=environment,
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    seconds = first_shown(trial.found, store) if trial.found else None
    is_expected = seconds is not None if trial.found else done.returncode == ExitCode.VALID
    is_checked = done.returncode in (ExitCode.VALID, ExitCode.INVALID, ExitCode.INCONCLUSIVE)
    if not keep and (is_expected or done.returncode == ExitCode.VALID):
        shutil.rmtree(store)
    is_miss = bool(trial.found) and is_checked and not is_expected
    return Result(is_expected, is_miss, seconds or 0, done.stdout + done.stderr)


def new_store(name: str) -> Path:
    STORES.mkdir(exist_ok=True)
    # Users' store paths can exceed the length limit of a Unix socket path, so this one does too.
    store = Path(tempfile.mkdtemp(prefix=f"{name}-".ljust(70, "x"), dir=STORES))
    store.chmod(0o755)  # If we are root, other users run the databases.
    return store


def first_shown(
    found: str, store: Path, under: Collection[str] = (), runs: str = "*/*"
) -> int | None:
    """Return the second of its run at which a violation in ``store`` first matched ``found``.

    With ``under``, only runs count that drew some of these kinds of faults, and no others.
    ``runs`` is a glob for the runs to look at.
    """
    times = []
    for file in store.glob(f"{runs}/verdict.json"):
        try:
            text = file.read_text(encoding="utf-8")
            if under and not set() < _sampled_kinds(file.parent) <= {*under}:
                continue
        except FileNotFoundError:  # A campaign deletes valid runs.
            continue
        verdict = json.loads(text)
        if verdict["verdict"] == "invalid" and re.search(found, text):
            every = [one for checker in verdict["checkers"] for one in checker.get("anomalies", ())]
            matching = [one for one in every if re.search(found, json.dumps(one))] or every
            known = [at for one in matching if (at := one.get("until") or one.get("at"))]
            times.append(math.ceil(min(known, default=0) / 1e9))
    return min(times, default=None)


def _sampled_kinds(run: Path) -> set[str]:
    options = json.loads((run / "run.json").read_bytes())["options"]
    return set() if options["schedule"] else {*options["faults"]}
