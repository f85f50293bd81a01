"""A SQLite index of the run store, for searching and pruning hundreds of thousands of runs.

The run directories are the source of truth; the table is a cache that ``refresh`` updates.  So code
that makes, checks or deletes runs can ignore the table, and it can be deleted at any time. A
*folder* holds the runs of one workload.  It is scanned again only if its modification time has
changed.  Writing a verdict inside a run does not change that time, so ``RunStore.record_verdict``
touches the folder.
"""

from __future__ import annotations

import os
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

from msgspec import Struct

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import confined
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    read_document,
)
from hearsay.base.wall_clock import utc_now
from hearsay.nemesis.kinds.kinds import (
    FAULT_KINDS,
    SAMPLE_NODES,
    is_usual_variant,
    names_in,
    templates_of,
    without_variant,
)
from hearsay.store.injected_faults import injected_faults
from hearsay.store.store import CAMPAIGNS, SCHEDULES, RunDirectory
from hearsay.workloads.aliases import WORKLOAD_ALIASES

FILE_NAME: Final = ".hearsay-index.sqlite"
SCHEMA_VERSION: Final = 8 + formats.RUN.version + formats.VERDICT.version
"""The version of the SQLite table of runs; a table of another version is rebuilt.

It grows with the formats that the rows are made of, because a run that an older Hearsay has listed
as unreadable may be readable now.
"""

UNCHECKED: Final = "not checked"
UNREADABLE: Final = "unreadable"
VERDICTS: Final = ("valid", "invalid", "inconclusive", UNCHECKED, UNREADABLE)
"""The possible values of ``RunSummary.verdict``."""

_RACY_NS: Final = 2_000_000_000
"""A folder's mtime is not trusted if it is this recent: a second change may get the same mtime.

The value is a guess.
"""

_BLOCK_BYTES: Final = 512
"""The unit of ``st_blocks``, in bytes."""

_BUSY_TIMEOUT_S: Final = 30.0
"""The time to wait for another process that has locked the index; a guess."""
_BATCH_SIZE: Final = 500
"""The number of rows that are read before they are written; a guess."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunSummary:
    """One run, as a row of the run store's index.

    Attributes:
        name: The run's path below the store: "register/20261128T101010Z-7".
        verdict: One of ``VERDICTS``.
        sentence: The verdict as a sentence, or why the run cannot be read.
        description: The same without the word for the verdict.
        found: "checker: kind" for each kind of anomaly.
        faults: The kinds of faults that its options request.
        injected_faults: The kinds of the faults that it had, as its journal names them.
        system: The system that was tested; empty if the run cannot be read.
        bug: The planted bug that its nodes had; empty for correct nodes.
        campaign: The campaign that it belongs to, or empty.
        size: The disk space that its files took when the row was made, in bytes.
    """

    name: str
    workload: str
    started: str
    seed: int
    nodes: int
    faults: tuple[str, ...]
    injected_faults: tuple[str, ...]
    system: str
    bug: str
    simulated: bool
    verdict: str
    sentence: str
    description: str
    found: tuple[str, ...]
    campaign: str
    size: int

    @property
    def title(self) -> str:
        """Return the name of the run's own directory, without the folders above it."""
        return self.name.rpartition("/")[2]


@dataclass(frozen=True, slots=True, kw_only=True)
class RunFilter:
    """Conditions on runs.  A run must meet all criteria that are not ``None``.

    Attributes:
        system: A system's name or file; the file's directory and ".py" may be left out.
        workload: One of our names includes the runs that were asked for by other tools' names.
        fault: A kind or variant of fault that was injected in the run, or "none".
        bug: The name of a bug; "none" for correct nodes, "any" for nodes with any bug.
        since, before: Prefixes of ISO timestamps ("2026-11-28", "2026-11-28T10"); the first is
            inclusive, the second is not.
        text: Must occur in the run's name, one-line verdict, anomalies, system, bug or campaign;
            case is ignored.
    """

    verdict: str | None = None
    system: str | None = None
    workload: str | None = None
    fault: str | None = None
    bug: str | None = None
    since: str | None = None
    before: str | None = None
    campaign: str | None = None
    text: str | None = None


ALL_RUNS: Final = RunFilter()


class _StoredAnomaly(Struct, frozen=True):
    kind: str


class _StoredCheck(Struct, frozen=True):
    checker: str
    anomalies: tuple[_StoredAnomaly, ...] = ()


class _StoredResult(Struct, frozen=True):
    """The parts of ``verdict.json`` that the index stores."""

    verdict: str
    sentence: str
    description: str = ""
    checkers: tuple[_StoredCheck, ...] = ()


_COLUMNS: Final = tuple(RunSummary.__dataclass_fields__)
# ``folder.changed`` is a folder's mtime at its last complete scan.  ``run.judged`` is the mtime of
# the run's ``verdict.json`` when its row was made, or 0 if it had none.  Both are in nanoseconds.
_SCHEMA: Final = f"""
create table folder (name text primary key, changed integer not null);
create table run ({", ".join(f"{name} not null" for name in _COLUMNS)},
    judged integer not null, primary key (name));
create index run_started on run (started, name);
create index run_verdict on run (verdict, started);
create index run_valid_last on run (verdict = 'valid', started desc, name desc);
create index run_workload on run (workload, started);
create index run_bug on run (bug, started) where bug != '';
create index run_campaign on run (campaign, started) where campaign != '';
"""


class RunIndex:
    """The index of one run store.  Searches see the runs as they were at the last ``refresh``."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._database = _connect(root)

    def close(self) -> None:
        self._database.close()

    # --- queries -----------------------------------------------------------------------

    def search(
        self,
        query: RunFilter = ALL_RUNS,
        *,
        limit: int = -1,
        offset: int = 0,
        valid_last: bool = False,
    ) -> list[RunSummary]:
        """Return at most ``limit`` runs, the newest first; a negative ``limit`` means all.

        If ``valid_last`` is set, valid runs come after all others.
        """
        condition, values = _where_clause(query)
        first = "verdict = 'valid', " if valid_last else ""
        rows = self._database.execute(
            f"select {', '.join(_COLUMNS)} from run where {condition}"  # noqa: S608  No user input.
            f" order by {first}started desc, name desc limit ? offset ?",
            (*values, limit, offset),
        )
        return [run for run in map(_from_row, rows) if _is_run_name(run.name)]

    def count(self, run_filter: RunFilter = ALL_RUNS) -> int:
        condition, values = _where_clause(run_filter)
        query = f"select count(*) from run where {condition}"  # noqa: S608  No user input.
        return int(self._database.execute(query, values).fetchone()[0])

    def size_bytes(self) -> int:
        """Return how many bytes all runs take on the disk."""
        return int(self._database.execute("select sum(size) from run").fetchone()[0] or 0)

    def distinct(self, column: str) -> tuple[str, ...]:
        """Return the distinct non-empty values of ``column``, sorted."""
        assert column in _COLUMNS, column
        query = f"select distinct {column} from run where {column} != '' order by 1"  # noqa: S608
        return tuple(str(row[0]) for row in self._database.execute(query))

    # --- keeping up --------------------------------------------------------------------

    def rebuild(self) -> int:
        """Read all directories again, and return the number of runs.

        Raises:
            EnvironmentFailure: As for ``refresh``.
        """
        with self._database:
            self._database.execute("delete from run")
            self._database.execute("delete from folder")
        return self.refresh()

    def refresh(self) -> int:
        """Bring the table up to date with the directories, and return how many rows changed.

        Raises:
            EnvironmentFailure: Another process keeps the table locked, or the disk is full.
        """
        now_ns = int(utc_now().timestamp() * 1e9)
        try:
            # Locked from the start, so that two processes do not read the same directories.
            self._database.execute("begin immediate")
            with self._database:
                return self._sync_folders(now_ns)
        except sqlite3.Error as error:
            raise EnvironmentFailure(f"{self._root / FILE_NAME}: {error}") from error

    def _sync_folders(self, now_ns: int) -> int:
        scanned_mtimes = dict(self._database.execute("select name, changed from folder"))
        on_disk = _folder_mtimes(self._root)
        changed_rows = 0
        for name in scanned_mtimes.keys() - on_disk.keys():
            self._database.execute("delete from folder where name = ?", (name,))
            changed_rows += self._delete(self._rows_of(name))

        for name, mtime_ns in on_disk.items():
            if scanned_mtimes.get(name) != mtime_ns:
                rows_in_folder, is_complete = self._sync_folder(name)
                changed_rows += rows_in_folder
                is_mtime_settled = mtime_ns < now_ns - _RACY_NS
                if is_complete and is_mtime_settled:
                    row = (name, mtime_ns)
                    self._database.execute("insert or replace into folder values (?, ?)", row)
        return changed_rows + self._sync_unchecked()

    def _sync_folder(self, folder: str) -> tuple[int, bool]:
        """Update the index to match the runs in ``folder``.

        Return the number of runs added, updated or removed, and a flag. The flag is false if a
        subdirectory or file in ``folder`` could not be indexed because it has no ``run.json`` yet.
        """
        known = self._rows_of(folder)
        complete = True
        to_read: list[str] = []
        try:
            entries = list(os.scandir(self._root / folder))
        except PermissionError, FileNotFoundError:  # It is lost+found, say, or was just deleted.
            entries, complete = [], False
        for entry in entries:
            name = f"{folder}/{entry.name}"
            if name in known:
                indexed_mtime_ns = known.pop(name)
                if indexed_mtime_ns != _verdict_mtime_ns(entry.path):
                    to_read.append(name)
            elif Path(entry.path, "run.json").is_file():
                to_read.append(name)
            else:
                complete = False
        # The rows that are left in ``known`` have no directory any more.
        return self._delete(known) + self._upsert(to_read), complete

    def _sync_unchecked(self) -> int:
        """Update the rows of runs that have got a verdict since they were indexed; count them.

        Normally ``RunStore.record_verdict`` touches the run's folder, and the new mtime triggers a
        rescan. This method covers a process that wrote a verdict but died before it touched the
        folder.
        """
        rows = self._database.execute("select name from run where judged = 0")
        names = [str(row[0]) for row in rows]
        return self._upsert([name for name in names if _verdict_mtime_ns(f"{self._root}/{name}")])

    def _rows_of(self, folder: str) -> dict[str, int]:
        """Map the name of each indexed run in ``folder`` to the indexed mtime of its verdict."""
        query = "select name, judged from run where name > ? and name < ?"
        # "0" follows "/" in ASCII, so this range is all names that begin with ``folder/``.
        return dict(self._database.execute(query, (f"{folder}/", f"{folder}0")))

    def _upsert(self, names: list[str]) -> int:
        placeholders = ", ".join("?" for _ in range(len(_COLUMNS) + 1))
        for start in range(0, len(names), _BATCH_SIZE):
            rows = [_row(self._root, name) for name in names[start : start + _BATCH_SIZE]]
            statement = f"insert or replace into run values ({placeholders})"  # noqa: S608  No user input.
            self._database.executemany(statement, rows)
        return len(names)

    def _delete(self, names: Iterable[str]) -> int:
        gone = [(name,) for name in names]
        self._database.executemany("delete from run where name = ?", gone)
        return len(gone)


def _connect(root: Path) -> sqlite3.Connection:
    """Open the index's SQLite file, recreating it if damaged; if unusable, index in memory."""
    path = root / FILE_NAME
    may_write = os.access(root, os.W_OK) and (not path.exists() or os.access(path, os.W_OK))
    # SQLite would use a journal or a log that it finds, and that may have come with a download.
    has_journal = any(root.glob(f"{FILE_NAME}-*"))
    if may_write and not has_journal and not path.is_symlink():
        for attempt in (1, 2):
            try:
                return _ensure_schema(
                    sqlite3.connect(path, timeout=_BUSY_TIMEOUT_S, check_same_thread=False)
                )
            except sqlite3.OperationalError:  # The file is locked, or cannot be opened or written.
                break
            except sqlite3.DatabaseError:  # It is damaged.
                if attempt == 1:
                    path.unlink(missing_ok=True)
    return _ensure_schema(sqlite3.connect(":memory:", check_same_thread=False))


def _ensure_schema(database: sqlite3.Connection) -> sqlite3.Connection:
    try:
        with database:
            if database.execute("pragma user_version").fetchone()[0] != SCHEMA_VERSION:
                database.execute("begin immediate")
                # Another process may have rebuilt the tables while we waited for the lock.
                if database.execute("pragma user_version").fetchone()[0] != SCHEMA_VERSION:
                    for table in ("folder", "run"):
                        database.execute(f"drop table if exists {table}")
                    for statement in filter(str.strip, _SCHEMA.split(";")):
                        database.execute(statement)
                    database.execute(f"pragma user_version = {SCHEMA_VERSION}")
    except sqlite3.Error:
        database.close()
        raise
    return database


def _folder_mtimes(root: Path) -> dict[str, int]:
    """Return the folders that may hold runs, by name, with their modification times."""
    try:
        entries = list(os.scandir(root))
    except OSError:
        return {}
    return {
        entry.name: entry.stat().st_mtime_ns
        for entry in sorted(entries, key=lambda entry: entry.name)
        if entry.is_dir(follow_symlinks=False)
        and entry.name not in (CAMPAIGNS, SCHEDULES)
        and not entry.name.startswith(".")
    }


def _verdict_mtime_ns(run: str) -> int:
    """Return the mtime of the run's ``verdict.json`` in nanoseconds, or 0 if there is no such file.

    This is called for many runs, so it uses ``os.stat``, which is faster than ``Path.stat``.
    """
    try:
        return os.stat(f"{run}/verdict.json").st_mtime_ns  # noqa: PTH116
    except OSError:
        return 0


def _row(root: Path, name: str) -> tuple[object, ...]:
    run = RunDirectory(root / name)
    mtime_ns = _verdict_mtime_ns(str(run.path))
    summary = _read_summary(run, name)
    return (*(_to_sql(getattr(summary, column)) for column in _COLUMNS), mtime_ns)


def _read_summary(run: RunDirectory, name: str) -> RunSummary:
    folder = name.partition("/")[0]
    size_bytes = sum(file.st_blocks * _BLOCK_BYTES for file in run.file_stats())
    try:
        record = run.read_record()
        result = _read_result(run)
    except BadInput as error:
        return RunSummary(
            name=name,
            workload=folder,
            started="",
            seed=0,
            nodes=0,
            faults=(),
            injected_faults=(),
            system="",
            bug="",
            simulated=False,
            verdict=UNREADABLE,
            sentence=str(error),
            description=str(error),
            found=(),
            campaign="",
            size=size_bytes,
        )
    options = record.options
    return RunSummary(
        name=name,
        workload=options.workload_alias or options.workload,
        started=record.started,
        seed=options.seed,
        nodes=options.nodes,
        faults=options.faults,
        injected_faults=injected_faults(run),
        system=options.system,
        bug=options.bug or "",
        simulated=record.is_simulated,
        verdict=result.verdict,
        sentence=result.sentence,
        description=result.description,
        found=_anomaly_labels(result.checkers),
        campaign=record.campaign,
        size=size_bytes,
    )


def _read_result(run: RunDirectory) -> _StoredResult:
    if not run.verdict.exists():
        return _StoredResult(verdict=UNCHECKED, sentence="")
    return read_document(confined(run.verdict), formats.VERDICT, _StoredResult)


def _anomaly_labels(checkers: tuple[_StoredCheck, ...]) -> tuple[str, ...]:
    named = (
        f"{check.checker}: {anomaly.kind}" for check in checkers for anomaly in check.anomalies
    )
    return tuple(dict.fromkeys(named))


def _to_sql(value: object) -> object:
    """Convert a field to its SQLite value: a tuple becomes text, other values stay as they are.

    Each element gets a newline on both sides, so that SQL's ``instr`` can match whole elements.
    """
    return "\n".join(("", *map(str, value), "")) if isinstance(value, tuple) else value


def _from_row(row: Iterable[object]) -> RunSummary:
    values = dict(zip(_COLUMNS, row, strict=True))
    for column in ("faults", "injected_faults", "found"):
        values[column] = tuple(filter(None, str(values[column]).split("\n")))
    values["simulated"] = bool(values["simulated"])
    return RunSummary(**values)  # type: ignore[arg-type]  # We stored these types ourselves.


def _is_run_name(name: str) -> bool:
    """Return whether ``name`` has the form FOLDER/RUN, and so cannot lead out of the store.

    The index may have come with a downloaded store, and pruning deletes the runs that it names.
    """
    parts = name.split("/")
    return len(parts) == 2 and {"", ".", ".."}.isdisjoint(parts)


class _Condition(NamedTuple):
    """An SQL expression, and the values of its question marks."""

    sql: str
    values: tuple[str, ...] = ()


def _where_clause(query: RunFilter) -> _Condition:
    conditions = list(_conditions(query))
    sql = " and ".join(condition.sql for condition in conditions) or "1"
    return _Condition(sql, tuple(value for condition in conditions for value in condition.values))


def _conditions(query: RunFilter) -> Iterator[_Condition]:
    comparisons = {
        "verdict = ?": query.verdict,
        "campaign = ?": query.campaign,
        "started >= ?": query.since,
        "started < ?": query.before,
    }
    for sql, value in comparisons.items():
        if value is not None:
            yield _Condition(sql, (value,))

    if query.system is not None:
        yield _system_condition(query.system)
    if query.workload is not None:
        yield _workload_condition(query.workload)
    if query.bug is not None:
        yield _bug_condition(query.bug)
    if query.fault is not None:
        yield _fault_condition(query.fault)
    if query.text is not None:
        yield _text_condition(query.text)


def _system_condition(system: str) -> _Condition:
    # The slash and the colon mark both ends of the file in "path/FILE.py:NAME".
    name = f"/{system.lstrip('./')}"
    contains_sql = "instr('/' || system || ':', ?)"
    return _Condition(f"({contains_sql} or {contains_sql})", (f"{name}:", f"{name}.py:"))


def _workload_condition(workload: str) -> _Condition:
    aliases = [name for name, alias in WORKLOAD_ALIASES.items() if alias.workload == workload]
    return _Condition(f"workload in (?{', ?' * len(aliases)})", (workload, *aliases))


def _bug_condition(bug: str) -> _Condition:
    if bug == "none":
        return _Condition("bug = ''")
    if bug == "any":
        return _Condition("bug != ''")
    return _Condition("bug = ?", (bug,))


def _fault_condition(fault: str) -> _Condition:
    if fault == "none":
        return _Condition("injected_faults = ?", (str(_to_sql(())),))

    stock = templates_of(fault, SAMPLE_NODES, FAULT_KINDS) if fault in FAULT_KINDS else ()
    journal_names = names_in(stock)
    is_variant = fault != without_variant(fault)
    if not is_variant or not journal_names or fault in journal_names:
        # A kind also finds its variants.
        any_of = "(instr(injected_faults, ?) or instr(injected_faults, ?))"
        return _Condition(any_of, (f"\n{fault}\n", f"\n{fault}:"))

    # A journal calls the faults of "kill:rolling" just "kill", so only the options tell the two
    # apart.  They may also request a variant through its kind, as "kill" does "kill:once".
    requested_as = [fault, without_variant(fault)] if is_usual_variant(fault) else [fault]
    requested = _has_any("faults", requested_as)
    injected = _has_any("injected_faults", journal_names)
    had_it = _has_any("injected_faults", [fault])
    sql = f"({requested.sql} and {injected.sql} or {had_it.sql})"
    return _Condition(sql, (*requested.values, *injected.values, *had_it.values))


def _has_any(column: str, elements: Sequence[str]) -> _Condition:
    any_of = " or ".join([f"instr({column}, ?)"] * len(elements))
    return _Condition(f"({any_of})", tuple(str(_to_sql((element,))) for element in elements))


def _text_condition(text: str) -> _Condition:
    columns = ("name", "sentence", "found", "system", "bug", "campaign")
    any_of = " or ".join(f"instr(lower({column}), ?)" for column in columns)
    return _Condition(f"({any_of})", (text.lower(),) * len(columns))
