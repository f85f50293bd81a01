"""Store runs on disk, one directory each, and find them by name.

::

    runs/<workload>/<UTC time>-<seed>/
      run.json  schedule.json  journal.jsonl  nodes/  verdict.json  report.html
    runs/campaigns/                     files of ``hearsay.campaign``
    runs/schedules/                     schedules that ``hearsay.run`` was given as objects
    runs/latest, runs/latest-failed     links, replaced atomically
    runs/.hearsay-index.sqlite          ``hearsay.store.index``; can be deleted at any time
    runs/.gitignore                     keeps the store out of the user's commits
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from threading import get_ident

import msgspec

from hearsay.base import mounts
from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import (
    confined,
    is_inside,
    read_input,
    short_path,
    wrap_os_errors,
    write_atomically,
)
from hearsay.base.shell_words import join_words
from hearsay.base.spelling import did_you_mean
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
    write_document,
)
from hearsay.checker.verdicts.verdict import Valid, Verdict, combine
from hearsay.histories.cluster.assertions import ASSERTIONS_SUFFIX
from hearsay.histories.journal.messages import MESSAGES_FILE
from hearsay.histories.text.formatting import natural_key
from hearsay.nemesis.errors import NemesisError
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.options.options import DEFAULT_STORE, RunOptions
from hearsay.store import own_runs
from hearsay.store.full_disk import describe_full_disk
from hearsay.store.record import RunRecord
from hearsay.store.verdict_file import read_verdicts

LATEST = "latest"
LATEST_FAILED = "latest-failed"
CAMPAIGNS = "campaigns"
"""The store's subdirectory for campaigns."""
SCHEDULES = "schedules"
"""Its subdirectory for schedules. All other subdirectories are named after workloads."""


@dataclass(frozen=True, slots=True)
class RunDirectory:
    """The files of one run.

    A run may come from a stranger, so no link out of it is followed.  Such files of nodes are
    omitted, and the properties raise ``BadInput``.  The exceptions are ``verdict`` and ``report``,
    which a new check must be able to replace; their readers look for links.

    Attributes:
        is_trusted: True if the code that its record names may be loaded: this command has made the
            run, or a function of ``project`` has examined it.
        local_options: The options that replace those of its record in this checkout, if any.
    """

    path: Path
    is_trusted: bool = field(default=False, compare=False)
    local_options: RunOptions | None = field(default=None, compare=False)

    @property
    def name(self) -> str:
        """Return the name of the run in its store, such as "register/20261128T021700Z-7"."""
        return f"{self.path.parent.name}/{self.path.name}"

    def command(self, verb: str, *options: str) -> str:
        """Return the command ``hearsay VERB`` for this run, as typed in the current directory."""
        is_in_default_store = self.path.resolve() == (DEFAULT_STORE / self.name).resolve()
        run = self.name if is_in_default_store else str(short_path(self.path))
        return join_words(("hearsay", verb, run, *options))

    @property
    def record(self) -> Path:
        return confined(self.path / "run.json")

    @property
    def schedule(self) -> Path:
        return confined(self.path / "schedule.json")

    @property
    def journal(self) -> Path:
        return confined(self.path / "journal.jsonl")

    @property
    def clients(self) -> Path:
        """Return the path of a live run's log of client requests (see ``client_log.py``)."""
        return confined(self.path / "clients.jsonl")

    @property
    def polls(self) -> Path:
        """Return the path of what the nodes answered to ``Replicated.status`` and ``log``."""
        return confined(self.path / "polls.jsonl")

    @property
    def messages(self) -> Path:
        """Return the path of the record of messages (see ``histories.journal.messages``)."""
        return confined(self.path / MESSAGES_FILE)

    @property
    def observations(self) -> Path:
        return confined(self.path / "observations.jsonl")

    @property
    def machine(self) -> Path:
        """Return the path of a deterministic run's settings and digests."""
        return confined(self.path / "machine.json")

    @property
    def bisection(self) -> Path:
        """Return the path of the result of ``hearsay bisect``."""
        return confined(self.path / "bisection.json")

    @property
    def verdict(self) -> Path:
        return self.path / "verdict.json"

    @property
    def report(self) -> Path:
        return self.path / "report.html"

    @property
    def shrunk(self) -> Path:
        """Return the path of the JSON file that holds a shrunk run's calls and faults."""
        return confined(self.path / "shrunk.json")

    @property
    def schedule_toml(self) -> Path:
        """Return the path of a shrunk live run's faults, as ``--schedule`` takes them."""
        return confined(self.path / "schedule.toml")

    @property
    def regression_test(self) -> Path:
        return confined(self.path / "test_shrunk.py")

    @property
    def nodes(self) -> Path:
        return self.path / "nodes"

    @property
    def trace_digests(self) -> Path:
        """Return the path of the file of trace checksums (see ``trace_digests.py``)."""
        return confined(self.path / "traces.json")

    def complete_traces(self) -> dict[str, Path]:
        """Return the path of each node's trace file, omitting nodes that wrote none."""
        found = self._glob_nodes("*/trace.jsonl")
        return {path.parent.name: path for path in found}

    def logs(self) -> dict[str, Path]:
        """Return the path of each node's log file, omitting nodes that have none."""
        return {path.parent.name: path for path in self._glob_nodes("*/server.log")}

    def partial_traces(self) -> dict[str, Path]:
        """Return the path of each ``Node.trace`` that was written to, by the name of its node."""
        found = self._glob_nodes("n*.jsonl")
        return {path.stem: path for path in found if path.stat().st_size}

    def assertions(self) -> list[Path]:
        """Return the files to which programs wrote their assertions, one for each start."""
        return self._glob_nodes(f"*{ASSERTIONS_SUFFIX}")

    def _glob_nodes(self, pattern: str) -> list[Path]:
        found = (path for path in self.nodes.glob(pattern) if is_inside(path, self.path))
        return sorted(found, key=lambda path: natural_key(str(path)))

    def file_stats(self) -> Iterator[os.stat_result]:
        """Yield ``os.lstat`` of every file of the run, skipping files deleted during the walk."""
        for folder, _, names in os.walk(self.path):
            for name in names:
                with suppress(FileNotFoundError):
                    yield os.lstat(f"{folder}/{name}")

    def is_hearsay_run(self) -> bool:
        """Return whether Hearsay made this folder: it is no link, and its ``run.json`` parses."""
        try:
            self.read_record()
        except BadInput:
            return False
        return not any(path.is_symlink() for path in (self.record, self.path, self.path.parent))

    def delete_node_data(self) -> None:
        """Delete what the nodes of a user's system have written, but no log and nothing linked."""
        for node in _entries(self.nodes):
            mounts.clear_directory(node, keep=list(node.glob("*.log")))

    def read_record(self) -> RunRecord:
        """Read ``run.json``; raise ``BadInput`` if it is missing, malformed or too new."""
        record = read_document(self.record, formats.RUN, RunRecord)
        if self.local_options is None:
            return record
        return msgspec.structs.replace(record, options=self.local_options, system_place="")

    def write_record(self, record: RunRecord) -> None:
        """Write ``run.json`` of a run that the user makes; raise ``OSError`` if that fails."""
        write_document(self.record, formats.RUN, record)
        own_runs.remember(self.record, record)

    def write_test(self, source: str) -> None:
        """Write the test of a shrunk run; raise ``OSError`` if that fails."""
        hide_from_pytest(self.regression_test)
        write_atomically(self.regression_test, source.encode())

    def copy_to(self, target: Path) -> None:
        """Copy the run, except for the sockets and pipes of its nodes; or raise ``OSError``."""
        shutil.copytree(self.path, target, symlinks=True, dirs_exist_ok=True, ignore=_special_files)

    def read_schedule(self) -> Schedule:
        """Read the planned faults; raise ``BadInput`` if there is no valid ``schedule.json``."""
        try:
            return schedules.decode(read_input(self.schedule))
        except (OSError, NemesisError) as error:
            raise BadInput(f"{self.schedule}: {error}") from error

    def read_verdict(self) -> Verdict | None:
        """Return the verdict of the whole run; ``None`` if it was not checked yet.

        Raises:
            BadInput: ``verdict.json`` is malformed or of an unknown version.
        """
        if not self.verdict.exists():
            return None
        return combine(read_verdicts(self.verdict).values())

    def has_failed(self) -> bool:
        """Return whether the run was checked, and is not valid."""
        try:
            return not isinstance(self.read_verdict(), Valid | None)
        except BadInput:
            return False


class RunStore:
    """The runs below one directory."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def make_folder(self, folder: Path) -> None:
        """Create ``folder``, the store or a part of it, if it is missing; or raise ``OSError``.

        A new store hides itself from git. A folder that was there may hold the user's own files.
        """
        with suppress(FileExistsError):
            self.root.mkdir(parents=True)
            (self.root / ".gitignore").write_text("*\n")
        folder.mkdir(exist_ok=True, parents=True)

    def create(self, record: RunRecord) -> RunDirectory:
        """Create the directory of a new run, and write ``run.json`` into it.

        Raises:
            EnvironmentFailure: The directory cannot be created or written, or the disk is full.
        """
        stem = f"{record.started.replace('-', '').replace(':', '')}-{record.options.seed}"
        parent = self.root / record.options.workload
        try:
            self.make_folder(parent)
            _require_free_space(parent)
            run = RunDirectory(make_unique_dir(parent, stem).resolve(), is_trusted=True)
            run.nodes.mkdir()
            run.write_record(record)
        except OSError as error:
            raise EnvironmentFailure(
                f"cannot write runs below {self.root}: {error.strerror}"
            ) from error
        self._link(LATEST, run)
        return run

    def add_schedule(self, schedule: Schedule) -> Path:
        """Write a schedule to a file that commands can name; equal schedules share one.

        Raises:
            EnvironmentFailure: The file cannot be written.
        """
        text = schedules.encode(schedule)
        file = self.root / SCHEDULES / f"{sha256(text).hexdigest()[:16]}.json"
        with wrap_os_errors(file):
            self.make_folder(file.parent)
            write_atomically(file, text)
        return file

    def adopt(self, run: RunDirectory) -> RunDirectory:
        """Move a failed run here from another store; point ``latest`` and ``latest-failed`` at it.

        Raises:
            EnvironmentFailure: It cannot be moved.
        """
        parent = self.root / run.path.parent.name
        try:
            self.make_folder(parent)
            target = make_unique_dir(parent, run.path.name).resolve()
            run.copy_to(target)
            mounts.remove_tree(run.path)
        except OSError as error:
            raise EnvironmentFailure(
                f"cannot move {run.path} into {self.root}: {error.strerror}"
            ) from error
        moved = RunDirectory(target)
        self._link(LATEST, moved)
        self._link(LATEST_FAILED, moved)
        return moved

    def delete(self, run: RunDirectory) -> None:
        """Delete a run; if ``latest`` or ``latest-failed`` pointed to it, move the link.

        ``latest`` moves to the newest remaining run, and ``latest-failed`` to the newest failed
        one. A link is removed if there is no such run. A folder that is not ours is left alone.
        """
        if not run.is_hearsay_run():
            return
        mounts.remove_tree(run.path)

        for name in (LATEST, LATEST_FAILED):
            link = self.root / name
            if link.is_symlink() and not link.exists():
                link.unlink(missing_ok=True)
                remaining = filter(RunDirectory.is_hearsay_run, reversed(list(self.runs())))
                if name == LATEST_FAILED:
                    remaining = filter(RunDirectory.has_failed, remaining)
                if (newest := next(remaining, None)) is not None:
                    self._link(name, newest)

    def record_verdict(self, run: RunDirectory, verdict: Verdict) -> None:
        """Update the store after ``run`` was checked.

        Point ``latest-failed`` at the run unless it is valid. Touch the run's parent directory, so
        that ``RunIndex`` scans that directory again.
        """
        is_here = run.path.resolve().is_relative_to(self.root.resolve())
        if is_here and not isinstance(verdict, Valid):
            self._link(LATEST_FAILED, run)
        with suppress(OSError):  # The store may be read-only.
            os.utime(run.path.parent)

    def find(self, name: str) -> RunDirectory:
        """Return the run that ``name`` means.

        It may be a path, "WORKLOAD/RUN" within the store, just "RUN", or a link such as "latest".

        Raises:
            BadInput: There is no such run, or more than one.
        """
        for candidate in (Path(name), self.root / name):
            if (candidate / "run.json").is_file():
                return RunDirectory(candidate.resolve())
        matches = [run for run in self.runs() if run.path.name == name]
        if len(matches) == 1:
            return matches[0]

        problem = "no such run" if not matches else f"{len(matches)} runs have that name"
        suggestion = did_you_mean(name, (LATEST, LATEST_FAILED))
        suggestion = f"; {suggestion}" if suggestion and name not in (LATEST, LATEST_FAILED) else ""
        raise BadInput(f"{name}: {problem} in {self.root} ('hearsay runs' lists all){suggestion}")

    def runs(self) -> Iterator[RunDirectory]:
        """Yield every run, oldest first."""
        found = {path.parent.resolve() for path in self.root.glob("*/*/run.json")}
        for path in sorted(found, key=lambda path: (path.name, path)):
            yield RunDirectory(path)

    def _link(self, name: str, run: RunDirectory) -> None:
        link = self.root / name
        if link.exists() and not link.is_symlink():
            return  # Somebody else's file or folder has this name.
        temporary = self.root / f".{name}.{os.getpid()}.{get_ident()}"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(os.path.relpath(run.path, self.root.resolve()))
        temporary.replace(link)


def hide_from_pytest(path: Path) -> None:
    """Keep a pytest without our plugin from collecting ``path``; or raise ``OSError``."""
    write_atomically(path.with_name("conftest.py"), f'collect_ignore = ["{path.name}"]\n'.encode())


def _special_files(folder: str, names: list[str]) -> list[str]:
    paths = (Path(folder, name) for name in names)
    return [path.name for path in paths if path.is_socket() or path.is_fifo()]


def _is_folder(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _entries(path: Path) -> list[Path]:
    """Return the contents of a folder, or nothing if ``path`` is a link or a file."""
    return list(path.iterdir()) if _is_folder(path) else []


def _require_free_space(folder: Path) -> None:
    """Raise ``EnvironmentFailure`` now if the disk is nearly full, rather than in mid-run."""
    if problem := describe_full_disk(folder):
        raise EnvironmentFailure(problem)


def make_unique_dir(parent: Path, stem: str) -> Path:
    """Create the folder ``stem`` in ``parent``, adding a number if the name is taken."""
    attempt = 1
    while True:
        path = parent / (stem if attempt == 1 else f"{stem}-{attempt}")
        try:
            path.mkdir()
        except FileExistsError:
            attempt += 1
        else:
            return path
