"""Create the directory of a new campaign, or find that of one which can be resumed."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from operator import attrgetter
from pathlib import Path
from typing import Final

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.files import short_path
from hearsay.base.printable import printable
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    indented,
    require_known_version,
)
from hearsay.base.wall_clock import deadline_after, fresh_seed, utc_now
from hearsay.campaign.code_changes.changed_lines import ChangedLines
from hearsay.campaign.code_changes.code_under_test import code_under_test
from hearsay.campaign.failures.earlier_failures import EarlierFailure
from hearsay.campaign.records import (
    CampaignDirectory,
    CampaignLocked,
    CampaignRecord,
    read_campaign,
)
from hearsay.campaign.spec import Spec, choices_of, known_failures_of, raw_run_options
from hearsay.campaign.summary.summary import is_finished
from hearsay.campaign.workers.run_notes import RunNotes
from hearsay.store.provenance import git_commit
from hearsay.store.store import CAMPAIGNS, RunDirectory, RunStore, make_unique_dir

LOCK_WAIT_S: Final = 2.0
"""The workers of a killed campaign hold its lock until they have died, too; a guess."""
_LOCK_POLL_S: Final = 0.05
_RESUME_KEY: Final = attrgetter("text", "commit", "known", "subject", "changes")


def open_campaign(
    store: Path,
    file: Path | None,
    spec: Spec,
    text: str,
    *,
    resume: bool = False,
    seed: int | None = None,
    changes: ChangedLines | None = None,
    earlier: tuple[EarlierFailure, ...] = (),
    on_note: Callable[[str], None] = lambda _: None,
) -> tuple[CampaignDirectory, CampaignRecord]:
    """Create a campaign; or, if ``resume``, open an unfinished one with the same files and commit.

    Fresh seeds count up from ``seed``, if it is given.  ``on_note`` gets the reason why nothing is
    resumed, and the runs that killed campaigns have left.

    Raises:
        BadInput: The file of known failures, or an option of random runs, is wrong.
        EnvironmentFailure: The store cannot be written.
    """
    folder = store / CAMPAIGNS / spec.name
    now = utc_now()
    record = CampaignRecord(
        file=str(file or ""),
        text=text,
        spec=spec,
        first_fresh=fresh_seed() if seed is None else seed,
        started=now.strftime("%Y-%m-%dT%H:%M:%SZ"),
        commit=git_commit(),
        choices=choices_of(spec),
        known=known_failures_of(spec),
        subject=code_under_test(file, raw_run_options(spec)),
        changes=changes,
        earlier=earlier,
    )
    try:
        RunStore(store).make_folder(folder)
        if resume and (found := _find_resumable(folder, record, on_note)) is not None:
            return found
        for line in _left_by_killed_campaigns(store, folder):
            on_note(line)
        directory = CampaignDirectory(make_unique_dir(folder, now.strftime("%Y%m%dT%H%M%SZ")))
    except OSError as error:
        raise EnvironmentFailure(f"cannot write {folder}: {error.strerror}") from error
    directory.write(directory.record, indented(formats.CAMPAIGN, record))
    return directory, record


def _find_resumable(
    folder: Path, wanted: CampaignRecord, on_note: Callable[[str], None]
) -> tuple[CampaignDirectory, CampaignRecord] | None:
    """Find the latest campaign in ``folder`` that can be resumed, or return ``None``.

    It must be unfinished, have the same files and code as ``wanted``, and not be in use by another
    process.
    """
    campaigns = sorted((file.parent for file in folder.glob("*/campaign.json")), reverse=True)
    problems = []
    for path in campaigns:
        if is_finished(path):
            continue
        try:
            require_known_version(path / "summary.json", formats.SUMMARY)
            record = read_campaign(path)
            if _RESUME_KEY(record) == _RESUME_KEY(wanted):
                return _lock_if_not_rebuilt(path), record
            problems.append(
                f"{short_path(path)} had other files, options or code, or another Hearsay"
            )
        except (BadInput, CampaignLocked) as error:
            problems.append(str(error))

    if problems:
        on_note(f"A new campaign begins, because the unfinished one cannot go on: {problems[0]}.")
    else:
        on_note("There is nothing to resume, so a new campaign begins.")
    return None


def _left_by_killed_campaigns(store: Path, folder: Path) -> Iterator[str]:
    """Name the runs of killed campaigns that have shown a violation, or may show one.

    Only --resume would put them into a summary, but a nightly job always begins a new campaign.
    """
    for file in sorted(folder.glob("*/campaign.json")):
        if (file.parent / "summary.json").exists():
            continue
        with suppress(BadInput, EnvironmentFailure), CampaignDirectory(file.parent) as killed:
            results = killed.read_findings().by_task.values()
            invalid = (result.run for result in results if result.verdict == "invalid")
            under_way = (note.run for note in RunNotes(killed.path).read())
            runs = (RunDirectory(store / name) for name in dict.fromkeys((*invalid, *under_way)))
            if commands := [run.command("check") for run in runs if run.is_hearsay_run()]:
                yield (
                    f"The campaign {killed.name} was killed, and no summary has these failed or"
                    f" unchecked runs of it: {printable('; '.join(commands))}"
                )


def _lock_if_not_rebuilt(path: Path) -> CampaignDirectory:
    """Lock a campaign; raise ``BadInput`` if a program of its nodes has changed since it began.

    Git does not see that a server was rebuilt, and its version may be the same.
    """
    with ExitStack() as stack:
        directory = stack.enter_context(_lock_when_free(path))
        began_s = directory.record.stat().st_mtime
        results = directory.read_findings().by_task.values()
        for program in sorted({Path(file) for result in results for file in result.programs}):
            if program.exists() and program.stat().st_ctime > began_s:
                raise BadInput(f"{short_path(program)} has changed since {short_path(path)} began")
        stack.pop_all()
    return directory


def _lock_when_free(path: Path) -> CampaignDirectory:
    is_late = deadline_after(LOCK_WAIT_S)
    while True:
        try:
            return CampaignDirectory(path)
        except CampaignLocked:
            if is_late():
                raise
        time.sleep(_LOCK_POLL_S)  # noqa: TID251  flock cannot wait with a time limit.
