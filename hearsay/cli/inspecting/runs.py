"""``hearsay runs``: list the runs in the store, or delete old ones."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.table import Table
from rich.text import Text

from hearsay.base.durations import parse_nanos
from hearsay.base.errors import BadInput, BadOption, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.base.spelling import not_one_of
from hearsay.base.wall_clock import utc_now
from hearsay.cli.inspecting.no_match import print_no_match
from hearsay.cli.output.printing import print_json, print_text
from hearsay.cli.output.terminal import Terminal
from hearsay.histories.text.formatting import format_count
from hearsay.nemesis.kinds.kinds import FAULT_KINDS, unknown_kind_message
from hearsay.options.limits import require_known, unknown_bug_message
from hearsay.options.system_table import SYSTEMS
from hearsay.report.text import COLOURS
from hearsay.store.index import UNCHECKED, UNREADABLE, VERDICTS, RunFilter, RunIndex, RunSummary
from hearsay.store.prune import GIB, LARGE_STORE_BYTES, MIB, prune
from hearsay.workloads.catalogue import workload_names

_ISO: Final = "%Y-%m-%dT%H:%M:%SZ"

DEFAULT_KEEP: Final = 10
"""``--prune`` keeps this many of the latest runs, unless told otherwise."""

_FILTERS: Final = {name: f"--{name}" for name in RunFilter.__dataclass_fields__}

_FAULTS_MAX: Final = 3
"""A line of the table names at most this many kinds of faults; ``--json`` has all."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunsOptions:
    """The options of ``hearsay runs`` as they were typed."""

    verdict: str | None = None
    system: str | None = None
    workload: str | None = None
    fault: str | None = None
    bug: str | None = None
    since: str | None = None
    before: str | None = None
    campaign: str | None = None
    text: str | None = None
    limit: int = 0
    reindex: bool = False
    prune: bool = False
    keep_last: int | None = None
    under_gib: float | None = None

    def filter(self) -> RunFilter:
        """Return the filter that the options describe.

        Raises:
            BadInput: An option is wrong; the message names the option.
        """
        for name, value in (("keep-last", self.keep_last), ("under", self.under_gib)):
            if value is not None and not self.prune:
                raise BadOption(f"--{name}", "works only with --prune")
        if self.prune and self.limit:
            raise BadOption("--limit", "cannot be combined with --prune; use --keep-last N instead")
        if self.verdict is not None and self.verdict not in VERDICTS:
            raise BadOption("--verdict", not_one_of(self.verdict, VERDICTS))
        return RunFilter(
            verdict=self.verdict,
            system=self.system,
            workload=self.workload,
            fault=self.fault,
            bug=self.bug,
            since=None if self.since is None else parse_time_bound("--since", self.since),
            before=None if self.before is None else parse_time_bound("--before", self.before),
            campaign=self.campaign,
            text=self.text,
        )


def parse_time_bound(option: str, text: str) -> str:
    """Return the time that ``text`` means, as a prefix of an ISO timestamp.

    ``text`` is either such a prefix or a duration before now, such as "12h".

    Raises:
        BadInput: It is neither; the message names ``option``.
    """
    if (ago_ns := parse_nanos(text)) is not None and ago_ns >= 0:
        try:
            return (utc_now() - timedelta(microseconds=ago_ns // 1_000)).strftime(_ISO)
        except OverflowError as error:
            raise BadOption(option, f"{text!r} is too long ago") from error
    if not _is_timestamp_prefix(text):
        raise BadOption(
            option, f"{text!r} is not a time such as 2026-11-28, 2026-11-28T10:15, 12h or 7d"
        )
    return text


def _is_timestamp_prefix(text: str) -> bool:
    padded = text + "0000-01-01T00:00:00Z"[len(text) :]  # "2026-11" becomes "2026-11-01T00:00:00Z".
    try:
        datetime.strptime(padded, _ISO)  # noqa: DTZ007  Only to see if it parses.
    except ValueError:
        return False
    return len(text) >= len("2026")


def list_runs(options: RunsOptions, store: Path, *, as_json: bool) -> ExitCode:
    """List the selected runs, oldest first; with ``--prune``, delete them instead.

    Return 0, because nothing is checked.

    Raises:
        BadInput: An option is wrong, or there is no store.
    """
    run_filter = options.filter()
    if not store.is_dir():
        raise BadInput(f"there are no runs in {store} yet; 'hearsay run' makes one")

    with closing(RunIndex(store)) as index:
        if options.reindex:
            index.rebuild()
        else:
            index.refresh()
        _require_names(run_filter, index)
        # The index returns the latest runs first, and takes a limit of -1 for none.
        runs = index.search(run_filter, limit=options.limit or -1)[::-1]
        if not runs:
            print_no_match(
                "run", options, _FILTERS, lambda other: index.count(other.filter()), as_json=as_json
            )
        hint = _prune_hint(store, index.size_bytes())

    if options.prune:
        return _prune(options, run_filter, store, as_json=as_json)
    if as_json:
        print_json([_to_json(store, run) for run in runs])
        return ExitCode.VALID
    if runs:
        _print_table(runs)
    if hint:
        Terminal().print(hint, style="yellow")
    return ExitCode.VALID


def _require_names(run_filter: RunFilter, index: RunIndex) -> None:
    """Raise ``BadInput`` if a filter names an unknown system, workload, fault, bug or campaign.

    A name counts as known if Hearsay defines it or a stored run uses it.
    """
    # A misspelt name would match no run, and the empty list would read like "nothing failed".
    system = run_filter.system
    if system and not index.count(RunFilter(system=system)):
        require_known("--system", [system], (*SYSTEMS, *index.distinct("system")))

    workload, known = run_filter.workload, workload_names()
    if workload and workload not in known and not index.count(RunFilter(workload=workload)):
        raise BadOption("--workload", not_one_of(workload, known))

    fault = run_filter.fault
    if fault and fault not in {*FAULT_KINDS, "none"} and not index.count(RunFilter(fault=fault)):
        raise BadOption("--fault", unknown_kind_message(fault, FAULT_KINDS))

    bug = run_filter.bug
    if bug and bug not in ("none", "any") and not index.count(RunFilter(bug=bug)):
        from hearsay.worlds.world_choice import planted_bugs  # noqa: PLC0415  It is slow.

        if bug not in planted_bugs():
            raise BadOption("--bug", unknown_bug_message(bug, planted_bugs()))

    if run_filter.campaign:
        require_known("--campaign", [run_filter.campaign], index.distinct("campaign"))


def warn_if_large(store: Path, console: Console) -> None:
    """Print how to delete runs, if they use a lot of disk space."""
    with suppress(EnvironmentFailure), closing(RunIndex(store)) as index:
        index.refresh()
        if hint := _prune_hint(store, index.size_bytes()):
            console.print(hint, style="yellow")


def _prune_hint(store: Path, size_bytes: int) -> str:
    if size_bytes < LARGE_STORE_BYTES:
        return ""
    return (
        f"The runs in {store} take {_format_size(size_bytes)}."
        " 'hearsay runs --prune' deletes old ones."
    )


def _format_size(size_bytes: int) -> str:
    return f"{size_bytes / GIB:,.1f} GiB" if size_bytes >= GIB else f"{size_bytes / MIB:,.1f} MiB"


def _prune(options: RunsOptions, run_filter: RunFilter, store: Path, *, as_json: bool) -> ExitCode:
    deleted = prune(
        store,
        run_filter,
        keep=DEFAULT_KEEP if options.keep_last is None else options.keep_last,
        max_bytes=round((options.under_gib or 0) * GIB),
    )
    if as_json:
        print_json([_to_json(store, run) for run in deleted])
        return ExitCode.VALID

    with closing(RunIndex(store)) as index:
        index.refresh()  # If the disk was full, ``prune`` updated only an index in memory.
        left = index.count()
        size_bytes = index.size_bytes()
        kept = Counter(run.verdict for run in index.search(run_filter))
    freed_bytes = sum(run.size for run in deleted)
    print_text(
        f"Deleted {format_count(len(deleted), 'run')} ({_format_size(freed_bytes)}); "
        f"{format_count(left, 'run')} ({_format_size(size_bytes)}) remain."
    )

    for verdict in ("inconclusive", "invalid"):
        if kept[verdict] and run_filter.verdict is None:
            print_text(
                f"Kept {format_count(kept[verdict], f'{verdict} run')}. To delete such runs, add"
                f" --keep-last 0 --verdict {verdict}."
            )
    if kept[UNREADABLE]:
        print_text(
            f"Kept {format_count(kept[UNREADABLE], 'folder')} that Hearsay cannot read as runs."
        )
    if kept[UNCHECKED]:
        print_text(
            f"Kept {format_count(kept[UNCHECKED], 'run')} without a verdict. Such runs may hold a"
            " violation, or still be running. To delete those that have not changed for a day, add"
            f" --keep-last 0 --verdict '{UNCHECKED}'."
        )
    return ExitCode.VALID


def _print_table(runs: Sequence[RunSummary]) -> None:
    has_bugs = any(run.bug for run in runs)
    table = Table(
        "run", "verdict", "system", "workload", "nodes", "faults", *(["bug"] if has_bugs else [])
    )
    for run in runs:
        table.add_row(
            run.title,
            Text(run.verdict, style=COLOURS.get(run.verdict, "yellow")),
            *(() if run.verdict == UNREADABLE else _config_cells(run)),
        )
    Terminal().print(table)


def _config_cells(run: RunSummary) -> tuple[str, ...]:
    # ``--json`` has the whole path of a user's file, and the variable even if it is the usual one.
    system = Path(run.system).name.removesuffix(":system")
    return (
        system,
        run.workload,
        str(run.nodes),
        _faults(run.injected_faults),
        *([run.bug] if run.bug else []),
    )


def _faults(kinds: Sequence[str]) -> str:
    if len(kinds) > _FAULTS_MAX:
        return f"{len(kinds)} kinds"
    return ", ".join(kinds) or "none"


def _to_json(store: Path, run: RunSummary) -> dict[str, object]:
    return {
        "run": str((store / run.name).resolve()),
        "started": run.started,
        "seed": run.seed,
        "system": run.system,
        "workload": run.workload,
        "nodes": run.nodes,
        "faults": list(run.faults),
        "injected_faults": list(run.injected_faults),
        "bug": run.bug or None,
        "simulated": run.simulated,
        "campaign": run.campaign or None,
        "verdict": None if run.verdict == UNCHECKED else run.verdict,
        "sentence": run.sentence or None,
        "found": list(run.found),
    }
