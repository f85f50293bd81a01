"""``hearsay runs``: list the runs in the store, or delete old ones."""

from __future__ import annotations

import json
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

from hearsay.base.durations import nanoseconds_in
from hearsay.base.errors import BadInput, BadOption, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.base.spelling import not_one_of
from hearsay.base.wall_clock import utc_now
from hearsay.cli.inspecting.no_match import say_no_match
from hearsay.cli.terminal import Terminal, print_text
from hearsay.histories.quantities import format_count
from hearsay.nemesis.kinds import FAULT_KINDS, why_unknown
from hearsay.report.text import COLOURS
from hearsay.runs.index import NOT_JUDGED, UNREADABLE, WORDS, RunFilter, RunIndex, RunSummary
from hearsay.runs.limits import not_a_bug, require_known
from hearsay.runs.prune import GIB, LARGE, MIB, prune
from hearsay.runs.system_table import BUILT_IN, SYSTEMS, bugs_of
from hearsay.workloads.catalogue import names_of_workloads

_ISO: Final = "%Y-%m-%dT%H:%M:%SZ"

KEEP: Final = 10
"""``--prune`` spares this many of the latest runs, unless told otherwise."""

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
    until: str | None = None
    campaign: str | None = None
    text: str | None = None
    limit: int = 0
    rebuild: bool = False
    prune: bool = False
    keep: int | None = None
    under_gib: float | None = None

    def filter(self) -> RunFilter:
        """Return the filter that the options describe.

        Raises:
            BadInput: An option is wrong; the message names the option.
        """
        for name, value in (("keep", self.keep), ("under", self.under_gib)):
            if value is not None and not self.prune:
                raise BadOption(f"--{name}", "works only with --prune")
        if self.prune and self.limit:
            raise BadOption(
                "--limit", "cannot be combined with --prune; use --keep N to keep the latest N runs"
            )
        if self.verdict is not None and self.verdict not in WORDS:
            raise BadOption("--verdict", not_one_of(self.verdict, WORDS))
        return RunFilter(
            verdict=self.verdict,
            system=self.system,
            workload=self.workload,
            fault=self.fault,
            bug=self.bug,
            since=None if self.since is None else moment("--since", self.since),
            until=None if self.until is None else moment("--until", self.until),
            campaign=self.campaign,
            text=self.text,
        )


def moment(option: str, text: str) -> str:
    """Return the time that ``text`` means, as a prefix of an ISO timestamp.

    ``text`` is either such a prefix or a duration before now, such as "12h".

    Raises:
        BadInput: It is neither; the message names ``option``.
    """
    if (ago := nanoseconds_in(text)) is not None and ago >= 0:
        try:
            return (utc_now() - timedelta(microseconds=ago // 1_000)).strftime(_ISO)
        except OverflowError as error:
            raise BadOption(option, f"{text!r} is too long ago") from error
    if not _begins_a_time(text):
        raise BadOption(
            option, f"{text!r} is not a time such as 2026-11-28, 2026-11-28T10:15, 12h or 7d"
        )
    return text


def _begins_a_time(text: str) -> bool:
    whole = text + "0000-01-01T00:00:00Z"[len(text) :]
    try:
        datetime.strptime(whole, _ISO)  # noqa: DTZ007  Only to see if it parses.
    except ValueError:
        return False
    return len(text) >= len("2026")


def list_runs(chosen: RunsOptions, store: Path, *, as_json: bool) -> ExitCode:
    """List the selected runs, oldest first; with ``--prune``, delete them instead.

    Return 0, because nothing is judged.

    Raises:
        BadInput: An option is wrong, or there is no store.
    """
    which = chosen.filter()
    if not store.is_dir():
        raise BadInput(f"there is no store in {store}; 'hearsay run' makes one")
    with closing(RunIndex(store)) as index:
        if chosen.rebuild:
            index.rebuild()
        else:
            index.refresh()
        _require_names(which, index)
        found = index.search(which, limit=chosen.limit or -1)[::-1]
        if not found:
            say_no_match(
                "run", chosen, _FILTERS, lambda it: index.count(it.filter()), as_json=as_json
            )
        hint = _hint(store, index.size())
    if chosen.prune:
        return _prune(chosen, which, store, as_json=as_json)
    if as_json:
        print(json.dumps([_plain(store, run) for run in found], indent=2))
        return ExitCode.VALID
    if found:
        _print_table(found)
    if hint:
        Terminal().print(hint, style="yellow")
    return ExitCode.VALID


def _require_names(which: RunFilter, index: RunIndex) -> None:
    """Raise ``BadInput`` if a filter names an unknown system, workload, fault, bug or campaign.

    A name counts as known if Hearsay defines it or a stored run uses it.
    """
    workload = which.workload
    fault = which.fault
    bug = which.bug
    campaign = which.campaign
    if which.system and not index.count(RunFilter(system=which.system)):
        require_known("--system", [which.system], (*SYSTEMS, *index.values("system")))
    known = names_of_workloads()
    if workload and workload not in known and not index.count(RunFilter(workload=workload)):
        raise BadOption("--workload", not_one_of(workload, known))
    if fault and fault not in {*FAULT_KINDS, "none"} and not index.count(RunFilter(fault=fault)):
        raise BadOption("--fault", why_unknown(fault, FAULT_KINDS))
    if (
        bug
        and bug not in {*(bugs := bugs_of(BUILT_IN)), "none", "any"}
        and not index.count(RunFilter(bug=bug))
    ):
        raise BadOption("--bug", not_a_bug(bug, bugs))
    if campaign:
        require_known("--campaign", [campaign], index.values("campaign"))


def warn_if_large(store: Path, console: Console) -> None:
    """Print how to delete runs, if they use a lot of disk space."""
    with suppress(EnvironmentFailure), closing(RunIndex(store)) as index:
        index.refresh()
        if hint := _hint(store, index.size()):
            console.print(hint, style="yellow")


def _hint(store: Path, size: int) -> str:
    if size < LARGE:
        return ""
    return f"The runs in {store} take {_room(size)}. 'hearsay runs --prune' deletes old ones."


def _room(size: int) -> str:
    return f"{size / GIB:,.1f} GiB" if size >= GIB else f"{size / MIB:,.1f} MiB"


def _prune(chosen: RunsOptions, which: RunFilter, store: Path, *, as_json: bool) -> ExitCode:
    deleted = prune(
        store,
        which,
        keep=KEEP if chosen.keep is None else chosen.keep,
        size_max=round((chosen.under_gib or 0) * GIB),
    )
    if as_json:
        print(json.dumps([_plain(store, run) for run in deleted], indent=2))
        return ExitCode.VALID
    with closing(RunIndex(store)) as index:
        index.refresh()  # If the disk was full, ``prune`` updated only an index in memory.
        left = index.count()
        size = index.size()
        spared = Counter(run.verdict for run in index.search(which))
    freed = sum(run.size for run in deleted)
    print_text(
        f"Deleted {format_count(len(deleted), 'run')} ({_room(freed)}); "
        f"{format_count(left, 'run')} ({_room(size)}) remain."
    )
    for verdict in ("inconclusive", "invalid"):
        if spared[verdict] and which.verdict is None:
            print_text(
                f"Kept {format_count(spared[verdict], f'{verdict} run')}. To delete such runs, add"
                f" --keep 0 --verdict {verdict}."
            )
    if spared[UNREADABLE]:
        print_text(
            f"Kept {format_count(spared[UNREADABLE], 'folder')} that Hearsay cannot read as runs."
        )
    if spared[NOT_JUDGED]:
        print_text(
            f"Kept {format_count(spared[NOT_JUDGED], 'run')} without"
            " a verdict. Such runs may still be"
            " running, so --prune deletes them only after a day without changes."
        )
    return ExitCode.VALID


def _print_table(found: Sequence[RunSummary]) -> None:
    has_bugs = any(run.bug for run in found)
    table = Table(
        "run", "verdict", "system", "workload", "nodes", "faults", *(["bug"] if has_bugs else [])
    )
    for run in found:
        table.add_row(
            run.title,
            Text(run.verdict, style=COLOURS.get(run.verdict, "yellow")),
            *(() if run.verdict == UNREADABLE else _setup(run)),
        )
    Terminal().print(table)


def _setup(run: RunSummary) -> tuple[str, ...]:
    # ``--json`` has the whole path of a user's file, and the variable even if it is the usual one.
    system = Path(run.system or BUILT_IN).name.removesuffix(":system")
    return (
        system,
        run.workload,
        str(run.nodes),
        _faults(run.faults),
        *([run.bug] if run.bug else []),
    )


def _faults(kinds: Sequence[str]) -> str:
    if len(kinds) > _FAULTS_MAX:
        return f"{len(kinds)} kinds"
    return ", ".join(kinds) or "none"


def _plain(store: Path, run: RunSummary) -> dict[str, object]:
    return {
        "run": str((store / run.name).resolve()),
        "started": run.started,
        "seed": run.seed,
        "system": run.system or BUILT_IN,
        "workload": run.workload,
        "nodes": run.nodes,
        "faults": list(run.faults),
        "bug": run.bug or None,
        "simulated": run.simulated,
        "campaign": run.campaign or None,
        "verdict": None if run.verdict == NOT_JUDGED else run.verdict,
        "sentence": run.sentence or None,
        "found": list(run.found),
    }
